//! Range requests for files (RFC 9110, section 14).
//!
//! The `headers` crate drops a suffix that is longer than the file, and does not compare other ranges with its length.

use std::ops::Range;

use axum::http::{HeaderMap, header};

/// The part of a file that a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestedRange {
    /// The whole file. Also used for malformed and multi-range requests, which a server may ignore.
    All,
    /// A single byte range.
    Bytes(Range<u64>),
    /// An unsatisfiable range: it is empty or starts past the end of the file.
    Missing,
}

/// Resolves the `Range` header against a file of `length` bytes.
pub fn requested_range(headers: &HeaderMap, length: u64) -> RequestedRange {
    let range = headers.get(header::RANGE).and_then(|it| it.to_str().ok());
    let Some((first, last)) = range
        .and_then(|range| range.trim().strip_prefix("bytes="))
        .and_then(|range| range.split_once('-'))
    else {
        return RequestedRange::All;
    };
    let number = |text: &str| text.trim().parse::<u64>();
    let (first, end) = match (number(first), number(last)) {
        (Ok(first), Ok(last)) if first <= last => (first, last.saturating_add(1)),
        (Ok(first), Err(_)) if last.trim().is_empty() => (first, length),
        (Err(_), Ok(0)) if first.trim().is_empty() => return RequestedRange::Missing,
        (Err(_), Ok(count)) if first.trim().is_empty() => (length.saturating_sub(count), length),
        _ => return RequestedRange::All,
    };
    match first < length {
        true => RequestedRange::Bytes(first..end.min(length)),
        false => RequestedRange::Missing,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_single_byte_ranges() {
        let of = |range: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::RANGE, range.parse().expect("text"));
            requested_range(&headers, 10)
        };
        assert_eq!(of("bytes=0-0"), RequestedRange::Bytes(0..1));
        assert_eq!(of("bytes=7-"), RequestedRange::Bytes(7..10));
        assert_eq!(of("bytes=7-99"), RequestedRange::Bytes(7..10));
        assert_eq!(of("bytes=-3"), RequestedRange::Bytes(7..10));
        assert_eq!(of("bytes=-99"), RequestedRange::Bytes(0..10));
        for missing in ["bytes=10-", "bytes=10-12", "bytes=-0"] {
            assert_eq!(of(missing), RequestedRange::Missing, "{missing}");
        }
        for other in ["bytes=0-1,3-4", "bytes=5-2", "lines=1-2", "bytes=x-"] {
            assert_eq!(of(other), RequestedRange::All, "{other}");
        }
        assert_eq!(requested_range(&HeaderMap::new(), 10), RequestedRange::All);
    }
}
