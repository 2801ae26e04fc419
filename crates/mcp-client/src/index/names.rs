//! Tool names: their spellings, and suggestions for wrong ones.

use std::collections::{HashMap, HashSet};

/// Longer names are compared by their start, because the edit distance takes quadratic time.
const COMPARED_CHARS_MAX: usize = 64;
/// Minimum similarity, from 0 to 1, of a name that is worth suggesting.
const SIMILARITY_MIN: f64 = 0.5;

/// Whether two names are spellings of the same name. `get-sum` is not a JavaScript identifier, so code may write
/// `get_sum`. [`common::config::ToolPattern`] must treat the same spellings as equal, or one could avoid a rule.
pub fn is_same(first: &str, second: &str) -> bool {
    let normalize = |byte| if byte == b'-' { b'_' } else { byte };
    first
        .bytes()
        .map(normalize)
        .eq(second.bytes().map(normalize))
}

/// The names that are spellings of another name in the list, such as `get-item` beside `get_item`.
pub fn ambiguous<'a>(names: impl IntoIterator<Item = &'a str>) -> HashSet<String> {
    let mut spellings: HashMap<String, HashSet<&str>> = HashMap::new();
    for name in names {
        spellings
            .entry(name.replace('-', "_"))
            .or_default()
            .insert(name);
    }
    let groups = spellings.into_values().filter(|group| group.len() > 1);
    groups.flatten().map(str::to_owned).collect()
}

/// Removes the differences between `perPage`, `per_page` and `per-page`.
fn letters(name: &str) -> String {
    let kept = name.chars().filter(|it| it.is_alphanumeric());
    kept.take(COMPARED_CHARS_MAX)
        .flat_map(char::to_lowercase)
        .collect()
}

/// How alike two names are, from 0 to 1.
fn similarity(wrong: &str, candidate: &str) -> f64 {
    let by_edits = strsim::normalized_damerau_levenshtein(wrong, candidate);
    let is_part = wrong.len().min(candidate.len()) >= 3
        && (candidate.contains(wrong) || wrong.contains(candidate));
    match is_part {
        true => SIMILARITY_MIN + by_edits / 2.0,
        false => by_edits,
    }
}

/// Returns the candidate whose name is most like `wrong`, if any is similar enough. The first of equals wins.
pub fn nearest<T>(
    wrong: &str,
    candidates: impl IntoIterator<Item = T>,
    name: impl Fn(&T) -> &str,
) -> Option<T> {
    let wrong = letters(wrong);
    let scored = candidates
        .into_iter()
        .map(|it| (similarity(&wrong, &letters(name(&it))), it));
    let similar = scored.filter(|(score, _)| *score >= SIMILARITY_MIN);
    similar.min_by(|a, b| b.0.total_cmp(&a.0)).map(|(_, it)| it)
}

/// Whether `written` is almost certainly a misspelling of `declared`.
pub(super) fn is_misspelling(written: &str, declared: &str) -> bool {
    let (written, declared) = (letters(written), letters(declared));
    let edits_max = usize::from(declared.len() >= 4);
    strsim::damerau_levenshtein(&written, &declared) <= edits_max
}

pub(super) fn is_identifier(name: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || it == '_' || it == '$';
    name.starts_with(|it: char| !it.is_ascii_digit()) && name.chars().all(is_allowed)
}

/// The JavaScript that reads the property `name`.
pub fn accessor(name: &str) -> String {
    match is_identifier(name) {
        true => format!(".{name}"),
        false => format!("[{}]", serde_json::Value::from(name)),
    }
}
