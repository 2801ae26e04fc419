//! Conditional requests for files (RFC 9110, section 13).

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::http::{HeaderMap, HeaderName, header};
use runs::workspace::{Conditions, ContentTag, TagMatch};

use crate::api::Problem;

/// Parses the `If-Match` and `If-None-Match` headers.
pub fn conditions(headers: &HeaderMap) -> Result<Conditions, Problem> {
    Ok(Conditions {
        if_match: tags(headers, &header::IF_MATCH, false)?,
        if_none_match: tags(headers, &header::IF_NONE_MATCH, true)?,
    })
}

/// Parses the entity tags of a header. Weak tags are ignored unless `weak` is set. A proxy may weaken a tag, and a weak
/// tag is still enough to show that a file has not changed.
fn tags(headers: &HeaderMap, name: &HeaderName, weak: bool) -> Result<Option<TagMatch>, Problem> {
    let mut tags = Vec::new();
    for value in headers.get_all(name) {
        let malformed = || {
            let detail =
                format!("{name} must be `*` or a comma-separated list of quoted entity tags");
            Problem::invalid(name.as_str(), detail)
        };
        let text = value.to_str().map_err(|_| malformed())?;
        if text.trim() == "*" {
            return Ok(Some(TagMatch::Any));
        }
        for tag in text.split(',').map(str::trim).filter(|tag| !tag.is_empty()) {
            let strong = tag.strip_prefix("W/");
            let bare = strong
                .unwrap_or(tag)
                .strip_prefix('"')
                .and_then(|tag| tag.strip_suffix('"'));
            let bare = bare.ok_or_else(malformed)?;
            if strong.is_none() || weak {
                tags.push(bare.to_owned().into());
            }
        }
    }
    Ok(headers.contains_key(name).then_some(TagMatch::OneOf(tags)))
}

/// The result of evaluating the preconditions of a read request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadPrecondition {
    /// Send the file.
    File,
    /// The client's copy is current: respond with 304.
    NotModified,
    /// `If-Match` failed: the client expects a different version of the file.
    Another,
}

/// Evaluates the conditional headers of a read request against the file's tag and modification time.
pub fn evaluate_preconditions(
    headers: &HeaderMap,
    modified_ms: u64,
    tag: &ContentTag,
) -> Result<ReadPrecondition, Problem> {
    let parsed = conditions(headers)?;
    if parsed.if_match.is_some_and(|tags| !tags.has(tag)) {
        return Ok(ReadPrecondition::Another);
    }
    let has_it = match parsed.if_none_match {
        Some(tags) => tags.has(tag),
        None => date(headers, &header::IF_MODIFIED_SINCE)
            .is_some_and(|since| modified_time(modified_ms) <= since),
    };
    Ok(match has_it {
        true => ReadPrecondition::NotModified,
        false => ReadPrecondition::File,
    })
}

/// Whether `If-Range` is absent or matches the file, in which case the `Range` header applies.
pub fn if_range_matches(headers: &HeaderMap, modified_ms: u64, tag: &ContentTag) -> bool {
    let Some(parsed) = headers.get(header::IF_RANGE) else {
        return true;
    };
    parsed.as_bytes() == format!("\"{tag}\"").as_bytes()
        || date(headers, &header::IF_RANGE).is_some_and(|date| date == modified_time(modified_ms))
}

fn date(headers: &HeaderMap, name: &HeaderName) -> Option<SystemTime> {
    httpdate::parse_http_date(headers.get(name)?.to_str().ok()?).ok()
}

/// A file's modification time, truncated to the one-second precision of HTTP dates.
pub fn modified_time(ms: u64) -> SystemTime {
    // The last second that an HTTP date can represent (the end of the year 9999).
    const LAST: u64 = 253_402_300_799;
    UNIX_EPOCH + Duration::from_secs((ms / 1000).min(LAST))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_map(lines: &[(&'static str, &str)]) -> HeaderMap {
        let line = |(name, value): &(&'static str, &str)| {
            (HeaderName::from_static(name), value.parse().expect("text"))
        };
        lines.iter().map(line).collect()
    }

    #[test]
    fn evaluates_read_preconditions() {
        let modified_ms = 1_000_500;
        let tag = ContentTag::from("982d9e3e".to_owned());
        let (same, weak) = (format!("\"x\", \"{tag}\""), format!("W/\"{tag}\""));
        let since = |secs| httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(secs));
        for (lines, wanted) in [
            (vec![], ReadPrecondition::File),
            (vec![("if-match", "*")], ReadPrecondition::File),
            (vec![("if-match", &same[..])], ReadPrecondition::File),
            (vec![("if-match", &weak[..])], ReadPrecondition::Another),
            (vec![("if-match", "\"x\"")], ReadPrecondition::Another),
            (
                vec![("if-none-match", &weak[..])],
                ReadPrecondition::NotModified,
            ),
            (vec![("if-none-match", "\"x\"")], ReadPrecondition::File),
            (
                vec![("if-modified-since", &since(1000)[..])],
                ReadPrecondition::NotModified,
            ),
            (
                vec![("if-modified-since", &since(999)[..])],
                ReadPrecondition::File,
            ),
        ] {
            let found = evaluate_preconditions(&header_map(&lines), modified_ms, &tag)
                .expect("well formed");
            assert_eq!(found, wanted, "{lines:?}");
        }
        assert!(
            evaluate_preconditions(&header_map(&[("if-match", "x")]), modified_ms, &tag).is_err()
        );
    }
}
