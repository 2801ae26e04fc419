//! Chooses the most compact text that shows a run's result to a model.
//!
//! The console's format quotes and escapes strings, spreads objects over many lines, and stops after 100 items. JSON
//! has none of these problems, but loses `undefined` and the names of classes such as `Map`.

use std::borrow::Cow;

use serde_json::value::RawValue;

/// Precedes JSON that is shown although it loses something, because the console's format would lose more.
const LOSSY_JSON_NOTE: &str = "(as JSON, which omits class names and undefined)";

/// Precedes JSON that loses only `undefined`.
const UNDEFINED_NOTE: &str =
    "(as JSON, which omits undefined fields and shows undefined items as null)";

/// What the console prints in place of the parts of a value that it leaves out.
const ABBREVIATIONS: [&str; 4] = [" more item", " more character", "[Object]", "[Array]"];
/// The console's labels that say nothing that JSON would not.
const NEUTRAL_LABELS: [&str; 5] = [
    "[Object: null prototype]",
    "[Object]",
    "[Array]",
    "more items",
    "more item",
];

/// Returns a string as it is, plain data as JSON, and any other value in the console's format.
pub fn compact<'a>(json: Option<&'a RawValue>, console_text: &'a str) -> Cow<'a, str> {
    let Some(json) = json.map(RawValue::get) else {
        return console_text.into();
    };
    if json.starts_with('"') && console_text.starts_with(['\'', '"', '`']) {
        return match serde_json::from_str::<String>(json) {
            Ok(text) if !text.trim().is_empty() => text.into(),
            // Without quotes, a blank string would be invisible.
            _ => json.into(),
        };
    }
    if !json.starts_with(['[', '{']) {
        return console_text.into();
    }
    if is_plain_data(console_text, false) {
        return json.into();
    }
    if UNDEFINED_NOTE.len() + json.len() < console_text.len() && is_plain_data(console_text, true) {
        return format!("{UNDEFINED_NOTE}\n{json}").into();
    }
    match ABBREVIATIONS.iter().any(|it| console_text.contains(it)) {
        true => format!("{LOSSY_JSON_NOTE}\n{json}").into(),
        false => console_text.into(),
    }
}

/// Whether a value in the console's format consists only of what JSON can represent.
fn is_plain_data(console_text: &str, allows_undefined: bool) -> bool {
    let mut open_brackets = Vec::new();
    let mut rest = console_text;
    while let Some(first) = rest.chars().next() {
        let label = NEUTRAL_LABELS.iter().find(|it| rest.starts_with(**it));
        let length = match (label, first) {
            (Some(label), _) => label.len(),
            (_, '\'' | '"' | '`') => quoted_length(rest, first),
            (_, '[' | '{') => {
                open_brackets.push(first);
                1
            }
            (_, ']' | '}') => {
                open_brackets.pop();
                1
            }
            // JSON omits the named properties of an array.
            (_, ':') if open_brackets.last() == Some(&'{') => 1,
            (_, ' ' | '\n' | ',' | '.' | '+' | '-') => 1,
            // A number or a date.
            (_, '0'..='9') => {
                length_while(rest, |it| it.is_ascii_alphanumeric() || ".:+-".contains(it))
            }
            _ => {
                let length = length_while(rest, |it| it.is_alphanumeric() || "_$".contains(it));
                let (word, after) = rest.split_at(length);
                let is_key = length > 0 && after.starts_with(':');
                let is_value = matches!(word, "true" | "false" | "null")
                    || (allows_undefined && word == "undefined");
                if !is_key && !is_value {
                    return false;
                }
                length
            }
        };
        rest = &rest[length..];
    }
    true
}

fn length_while(text: &str, accepts: impl Fn(char) -> bool) -> usize {
    text.find(|it| !accepts(it)).unwrap_or(text.len())
}

/// The length of the string literal that `text` starts with.
fn quoted_length(text: &str, quote: char) -> usize {
    let mut chars = text.char_indices().skip(1);
    while let Some((at, char)) = chars.next() {
        if char == quote {
            return at + 1;
        }
        if char == '\\' {
            chars.next();
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(json: &str, console_text: &str) -> String {
        let json = RawValue::from_string(json.to_owned()).unwrap();
        compact(Some(&json), console_text).into_owned()
    }

    #[test]
    fn strings_are_unquoted_unless_blank() {
        assert_eq!(text(r#""a\nb""#, r"'a\nb'"), "a\nb");
        assert_eq!(text(r#""""#, "''"), r#""""#);
        assert_eq!(
            text(r#""http://a/""#, "URL { href: 'http://a/' }"),
            "URL { href: 'http://a/' }"
        );
    }

    #[test]
    fn plain_data_is_json() {
        for console_text in [
            "[ 1, -2.5e+30, true, null, ... 50 more items ]",
            r#"{ undefined: 'it\'s NaN', 'a b': "Map(1) {", c: [Object] }"#,
            "[\n  [Object: null prototype] { at: 2026-01-02T03:04:05.678Z }\n]",
        ] {
            assert_eq!(text("[0]", console_text), "[0]", "{console_text}");
        }
    }

    #[test]
    fn values_that_json_would_lose_keep_the_console_format() {
        for console_text in [
            "{ a: undefined }",
            "[ NaN, -Infinity ]",
            "{ a: Map(1) { 1 => 2 } }",
            "{ a: [Function: a] }",
            "[ <2 empty items> ]",
            "[ /a/ ]",
            "[ 'a', index: 0 ]",
            "Point { x: 1 }",
        ] {
            assert_eq!(text("[0]", console_text), console_text);
        }
        assert_eq!(compact(None, "undefined"), "undefined");
    }

    #[test]
    fn json_with_a_note_replaces_an_abbreviated_console_format() {
        let shown = text("[0]", "[ Point { x: 1 }, ... 1 more item ]");
        assert_eq!(shown, format!("{LOSSY_JSON_NOTE}\n[0]"));
    }

    #[test]
    fn scanner_accepts_any_text() {
        let alphabet: Vec<char> = "'\"`\\[]{}: ,.é𝄞a1<".chars().collect();
        let mut state = 1_u64;
        for _ in 0..2000 {
            let mut next = || {
                state = state
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1);
                alphabet[(state >> 33) as usize % alphabet.len()]
            };
            let console_text: String = (0..8).map(|_| next()).collect();
            let shown = text("[0]", &console_text);
            assert!(shown == "[0]" || shown == console_text, "{console_text}");
        }
    }
}
