//! Matches names against patterns whose only special character is `*`.
//!
//! `globset` would need escapes for the rest of its syntax, and would compile a regular expression for each pattern
//! that a caller sends.

/// Whether `name` matches `pattern`, in which `*` stands for any text.
pub fn matches(pattern: &str, name: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    let (middle, suffix) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(prefix);
    let Some(inner) = inner.and_then(|inner| inner.strip_suffix(suffix)) else {
        return false;
    };
    let mut parts = middle.split('*');
    let remainder = parts.try_fold(inner, |text, part| Some(text.split_once(part)?.1));
    remainder.is_some()
}
