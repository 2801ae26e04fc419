//! Recognises a misspelled name in a restriction, which would otherwise restrict nothing.

use crate::util::wildcard;

/// In a shorter name, one changed letter often gives another word.
const EDITED_LETTERS_MIN: usize = 4;
const NAME_BYTES_MAX: usize = 128;

/// Converts `camelCase`, `kebab-case` and `UPPER_CASE`.
pub(super) fn snake_case(name: &str) -> String {
    let mut converted = String::new();
    let mut follows_lowercase = false;
    for letter in name.chars() {
        if follows_lowercase && letter.is_ascii_uppercase() {
            converted.push('_');
        }
        follows_lowercase = letter.is_ascii_lowercase();
        converted.push(if letter == '-' {
            '_'
        } else {
            letter.to_ascii_lowercase()
        });
    }
    converted
}

/// Whether `written`, in which `*` stands for any text, would match `name` in another letter case, or with one letter
/// added, removed or swapped with the next. A replaced letter does not count, because `get` is not `set`.
pub fn resembles(written: &str, name: &str) -> bool {
    let (written, name) = (snake_case(written), snake_case(name));
    if wildcard::matches(&written, &name) {
        return true;
    }
    let letters = written.bytes().filter(u8::is_ascii_alphabetic).count();
    if letters < EDITED_LETTERS_MIN || written.len().max(name.len()) > NAME_BYTES_MAX {
        return false;
    }
    let without = |text: &str, index: usize| [&text[..index], &text[index + 1..]].concat();
    let swapped = |index: usize| {
        let pair = written
            .get(index..index + 2)
            .filter(|pair| pair.bytes().all(|byte| byte.is_ascii_alphabetic()))?;
        Some(
            [
                &written[..index],
                &pair[1..],
                &pair[..1],
                &written[index + 2..],
            ]
            .concat(),
        )
    };
    let mut corrections = letter_positions(&written)
        .flat_map(|index| [Some(without(&written, index)), swapped(index)])
        .flatten();
    corrections.any(|corrected| wildcard::matches(&corrected, &name))
        || letter_positions(&name).any(|index| wildcard::matches(&written, &without(&name, index)))
}

/// Like [`resembles`], but `written` may also have the `.*` of a regular expression, or the server's name in front, as
/// in other clients' `mcp__github__delete_item`.
pub(super) fn resembles_tool(written: &str, server: &str, tool: &str) -> bool {
    let glob = snake_case(written).replace(".*", "*");
    let prefixed = glob.strip_prefix("mcp__").unwrap_or(&glob);
    let unprefixed = prefixed
        .strip_prefix(snake_case(server).as_str())
        .and_then(|rest| {
            ["__", "_", ".", "/", ":"]
                .into_iter()
                .find_map(|separator| rest.strip_prefix(separator))
        });
    resembles(written, tool)
        || resembles(&glob, tool)
        || unprefixed.is_some_and(|glob| resembles(glob, tool))
}

/// Omits the first letter, because `lock` is not `block`.
fn letter_positions(text: &str) -> impl Iterator<Item = usize> {
    let bytes = text.bytes().enumerate().skip(1);
    bytes.filter_map(|(index, byte)| byte.is_ascii_alphabetic().then_some(index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_slips_but_not_other_words() {
        for written in [
            "delte_*",
            "deleet_*",
            "deletee_item",
            "deleteItem",
            "DELETE-*",
            "delete_items",
        ] {
            assert!(resembles(written, "delete_item"), "{written}");
        }
        for (written, name) in [
            ("set_item", "get_item"),
            ("lock_*", "block_user"),
            ("add_*", "address"),
            ("shop2", "shop"),
            ("éé_aéaa", "aéé"),
        ] {
            assert!(!resembles(written, name), "{written}");
        }
    }
}
