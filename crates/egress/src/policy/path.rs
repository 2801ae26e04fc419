//! Matches URL paths against a prefix, allowing for the different ways in which servers decode paths.

use std::borrow::Cow;

use percent_encoding::percent_decode_str;

pub(super) const DECODE_PASSES_MAX: usize = 4;

/// A path prefix in canonical form: unreserved characters are decoded, and other escapes use uppercase hex digits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PathPrefix(String);

impl PathPrefix {
    /// Canonicalizes a rule's path.
    pub fn new(path: &str) -> Self {
        Self(canonical(path))
    }

    /// The canonical form.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether `path` equals the prefix or is below it. `/a` covers `/a` and `/a/b` but not `/ab`; `/a/` excludes `/a`.
    ///
    /// A path that some server could interpret as directory traversal (`/a/..%2Fb`) is never covered.
    pub fn covers(&self, path: &str) -> bool {
        let path = canonical(path);
        let Some(rest) = path.strip_prefix(&self.0) else {
            return false;
        };
        let ends = |text: &str| text.ends_with('/') || text.ends_with("%2F");
        let begins = rest.is_empty() || rest.starts_with('/') || rest.starts_with("%2F");
        (begins || ends(&self.0)) && !may_traverse(&path)
    }
}

fn canonical(path: &str) -> String {
    let mut text = String::with_capacity(path.len());
    let mut rest = path;
    while let Some((before, after)) = rest.split_once('%') {
        text += before;
        let byte = after
            .get(..2)
            .and_then(|it| u8::from_str_radix(it, 16).ok());
        match byte {
            Some(byte) if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) => {
                text.push(byte.into());
                rest = &after[2..];
            }
            Some(_) => {
                text.push('%');
                text += &after[..2].to_ascii_uppercase();
                rest = &after[2..];
            }
            None => {
                text.push('%');
                rest = after;
            }
        }
    }
    text + rest
}

/// Whether a server could find a `.` or `..` segment in the path after decoding it one or more times. A path with
/// implausibly many layers of encoding also counts.
pub(super) fn may_traverse(path: &str) -> bool {
    let mut path = Cow::Borrowed(path);
    for _ in 0..DECODE_PASSES_MAX {
        let parts = path.split(['/', '\\']);
        // Some servers first strip the parameters after a semicolon.
        let mut names = parts.map(|part| part.split(';').next().unwrap_or_default());
        if names.any(|name| name == "." || name == "..") {
            return true;
        }
        let decoded = percent_decode_str(&path).decode_utf8_lossy().into_owned();
        if decoded.len() == path.len() {
            return false;
        }
        path = Cow::Owned(decoded);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_prefix_and_rejects_traversal() {
        let table = [
            ("/", "/", true),
            ("/", "/anything", true),
            ("/repos/acme", "/repos/acme", true),
            ("/repos/acme", "/repos/acme/", true),
            ("/repos/acme", "/repos/acme/x/y", true),
            ("/repos/acme", "/repos/acme-too", false),
            ("/repos/acme", "/repos", false),
            ("/repos/acme", "/Repos/acme", false),
            ("/repos/acme/", "/repos/acme/x", true),
            ("/repos/acme/", "/repos/acme", false),
            ("/repos/acme", "/repos/%61cme/x", true),
            ("/repos/%61cme", "/repos/acme/x", true),
            ("/projects/a%2Fb", "/projects/a%2fb/issues", true),
            ("/projects/a%2F", "/projects/a%2Fb", true),
            ("/projects/a", "/projects/a%2Fb", true),
            ("/projects/a/", "/projects/a%2Fb", false),
            ("/a", "/a/..%2Fb", false),
            ("/a", "/a/%2e%2e%2fb", false),
            ("/a", "/a/..%5Cb", false),
            ("/a", "/a/%252e%252e%252fb", false),
            ("/a", "/a/%25252525252e", false),
            ("/a", "/a/..;/b", false),
            ("/a", "/a/..;x=1/b", false),
            ("/a", "/a/...", true),
            ("/a", "/a/b..c", true),
            ("/a", "/a/%", true),
            ("/a", "/a/%zz%2", true),
            ("/a", "/a/%C3%A9", true),
            ("/a", "/a/%FF", true),
        ];
        for (prefix, path, covers) in table {
            let prefix = PathPrefix::new(prefix);
            assert_eq!(prefix.covers(path), covers, "{prefix:?} {path}");
        }
    }
}
