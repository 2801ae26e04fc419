//! The URL standard's parser. Each parser state is a function that takes the remaining input.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};

use super::host;
use super::record::{Path, Url, default_port, is_special};

/// The input is not a valid URL or URL component.
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidUrl;

const FRAGMENT: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');
const QUERY: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'#').add(b'<').add(b'>');
const SPECIAL_QUERY: &AsciiSet = &QUERY.add(b'\'');
const PATH: &AsciiSet = &QUERY.add(b'?').add(b'^').add(b'`').add(b'{').add(b'}');
const USERINFO: &AsciiSet = &PATH
    .add(b'/')
    .add(b':')
    .add(b';')
    .add(b'=')
    .add(b'@')
    .add(b'[')
    .add(b'\\')
    .add(b']')
    .add(b'|');

pub(super) fn encoded(text: &str, set: &'static AsciiSet) -> String {
    Cow::from(utf8_percent_encode(text, set)).into_owned()
}

pub(super) fn userinfo(text: &str) -> String {
    encoded(text, USERINFO)
}

/// Removes tabs and line breaks, which the standard ignores so that a long URL can be wrapped.
pub(super) fn without_breaks(text: &str) -> Cow<'_, str> {
    // Unlike a search, the minimum is computed with vector instructions.
    if text.bytes().fold(u8::MAX, u8::min) < b' ' {
        text.replace(['\t', '\n', '\r'], "").into()
    } else {
        text.into()
    }
}

/// Returns whether `text` is a Windows drive letter, such as `C:` or `C|`.
fn is_drive_letter(text: &str) -> bool {
    matches!(text.as_bytes(), [letter, b':' | b'|'] if letter.is_ascii_alphabetic())
}

/// Returns whether `segment` is a normalized drive letter, such as `C:`.
fn is_drive(segment: &str) -> bool {
    is_drive_letter(segment) && segment.ends_with(':')
}

fn starts_with_drive_letter(text: &str) -> bool {
    text.get(..2).is_some_and(is_drive_letter)
        && matches!(
            text.as_bytes().get(2),
            None | Some(b'/' | b'\\' | b'?' | b'#')
        )
}

fn is_double_dot(segment: &str) -> bool {
    ["..", ".%2e", "%2e.", "%2e%2e"]
        .iter()
        .any(|dots| segment.eq_ignore_ascii_case(dots))
}

fn is_single_dot(segment: &str) -> bool {
    segment == "." || segment.eq_ignore_ascii_case("%2e")
}

/// Splits off a leading scheme and its colon. Returns the lowercase scheme and the remaining input.
pub(super) fn split_scheme(text: &str) -> Option<(String, &str)> {
    let (scheme, rest) = text.split_once(':')?;
    let is_scheme = scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte));
    is_scheme.then(|| (scheme.to_ascii_lowercase(), rest))
}

impl Url {
    /// Parses an absolute URL, or a reference relative to `base`.
    pub fn parse(text: &str, base: Option<&Self>) -> Result<Self, InvalidUrl> {
        let text = text.trim_matches(|character| character <= ' ');
        let text = without_breaks(text);
        let mut url = Self::default();
        let Some((scheme, rest)) = split_scheme(&text) else {
            url.parse_reference(&text, base.ok_or(InvalidUrl)?)?;
            return Ok(url);
        };
        url.scheme = scheme;
        let base = base.filter(|base| base.scheme == url.scheme);
        if url.scheme == "file" {
            url.parse_file(rest, base)?;
        } else if url.is_special() {
            match base {
                Some(base) if !rest.starts_with("//") => url.parse_relative(rest, base)?,
                _ => url.parse_authority(rest.trim_start_matches(['/', '\\']))?,
            }
        } else if let Some(rest) = rest.strip_prefix("//") {
            url.parse_authority(rest)?;
        } else if let Some(rest) = rest.strip_prefix('/') {
            url.parse_path(rest);
        } else {
            url.parse_opaque_path(rest);
        }
        Ok(url)
    }

    fn parse_reference(&mut self, text: &str, base: &Self) -> Result<(), InvalidUrl> {
        if base.is_opaque() {
            let fragment = text.strip_prefix('#').ok_or(InvalidUrl)?;
            self.clone_from(base);
            self.set_fragment(fragment);
            return Ok(());
        }
        self.scheme.clone_from(&base.scheme);
        match self.scheme.as_str() {
            "file" => self.parse_file(text, Some(base)),
            _ => self.parse_relative(text, base),
        }
    }

    /// Strips a leading slash. In a special URL, a backslash counts as a slash.
    pub(super) fn strip_slash<'t>(&self, text: &'t str) -> Option<&'t str> {
        let is_slash = |character| character == '/' || (character == '\\' && self.is_special());
        text.strip_prefix(is_slash)
    }

    fn parse_relative(&mut self, text: &str, base: &Self) -> Result<(), InvalidUrl> {
        if let Some(rest) = self.strip_slash(text) {
            if let Some(rest) = self.strip_slash(rest) {
                return self.parse_authority(match self.is_special() {
                    true => rest.trim_start_matches(['/', '\\']),
                    false => rest,
                });
            }
            self.take_authority(base);
            self.parse_path(rest);
            return Ok(());
        }
        self.take_authority(base);
        self.path.clone_from(&base.path);
        if text.is_empty() || text.starts_with(['?', '#']) {
            self.query.clone_from(&base.query);
            self.parse_query_and_fragment(text);
        } else {
            self.shorten_path();
            self.parse_path(text);
        }
        Ok(())
    }

    fn take_authority(&mut self, base: &Self) {
        self.username.clone_from(&base.username);
        self.password.clone_from(&base.password);
        self.host.clone_from(&base.host);
        self.port = base.port;
    }

    fn parse_file(&mut self, text: &str, base: Option<&Self>) -> Result<(), InvalidUrl> {
        self.host = Some(String::new());
        if let Some(rest) = self.strip_slash(text) {
            if let Some(rest) = self.strip_slash(rest) {
                return self.parse_file_host(rest);
            }
            if let Some(base) = base {
                self.host.clone_from(&base.host);
                let drive = base.segments().first().filter(|first| is_drive(first));
                if let Some(drive) = drive
                    && !starts_with_drive_letter(rest)
                {
                    self.path = Path::Segments(vec![drive.clone()]);
                }
            }
            self.parse_path(rest);
            return Ok(());
        }
        if let Some(base) = base {
            self.host.clone_from(&base.host);
            if text.is_empty() || text.starts_with(['?', '#']) {
                self.path.clone_from(&base.path);
                self.query.clone_from(&base.query);
                self.parse_query_and_fragment(text);
                return Ok(());
            }
            if !starts_with_drive_letter(text) {
                self.path.clone_from(&base.path);
                self.shorten_path();
            }
        }
        self.parse_path(text);
        Ok(())
    }

    fn parse_file_host(&mut self, text: &str) -> Result<(), InvalidUrl> {
        let (host, rest) = text.split_at(self.authority_end(text));
        if is_drive_letter(host) {
            self.parse_path(text);
            return Ok(());
        }
        self.set_file_host(host)?;
        self.parse_path_start(rest);
        Ok(())
    }

    pub(super) fn set_file_host(&mut self, text: &str) -> Result<(), InvalidUrl> {
        let host = match text {
            "" => String::new(),
            text => host::parse(text, true)?,
        };
        self.host = Some(if host == "localhost" {
            String::new()
        } else {
            host
        });
        Ok(())
    }

    /// Returns the index at which the path, query or fragment starts.
    pub(super) fn authority_end(&self, text: &str) -> usize {
        let is_end = |character| match character {
            '/' | '?' | '#' => true,
            '\\' => self.is_special(),
            _ => false,
        };
        text.find(is_end).unwrap_or(text.len())
    }

    fn parse_authority(&mut self, text: &str) -> Result<(), InvalidUrl> {
        let (authority, rest) = text.split_at(self.authority_end(text));
        let mut address = authority;
        if let Some((credentials, host)) = authority.rsplit_once('@') {
            let (username, password) = credentials.split_once(':').unwrap_or((credentials, ""));
            (self.username, self.password) = (userinfo(username), userinfo(password));
            address = host;
            if host.is_empty() {
                return Err(InvalidUrl);
            }
        }
        let (host, port) = split_port(address);
        if host.is_empty() && (self.is_special() || port.is_some()) {
            return Err(InvalidUrl);
        }
        self.host = Some(host::parse(host, self.is_special())?);
        if let Some(port) = port
            && !port.is_empty()
        {
            self.set_port_number(port)?;
        }
        self.parse_path_start(rest);
        Ok(())
    }

    /// Sets the port from decimal digits. The scheme's default port is stored as `None`.
    pub(super) fn set_port_number(&mut self, digits: &str) -> Result<(), InvalidUrl> {
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(InvalidUrl);
        }
        let port = match digits.trim_start_matches('0') {
            "" => 0,
            digits => digits.parse().map_err(|_| InvalidUrl)?,
        };
        self.port = Some(port).filter(|port| default_port(&self.scheme) != Some(*port));
        Ok(())
    }

    fn parse_path_start(&mut self, text: &str) {
        if !self.is_special() && (text.is_empty() || text.starts_with(['?', '#'])) {
            self.parse_query_and_fragment(text);
        } else {
            self.parse_path(self.strip_slash(text).unwrap_or(text));
        }
    }

    /// Parses the path, followed by the query and fragment. `text` excludes the path's leading slash.
    fn parse_path(&mut self, text: &str) {
        let (path, rest) = text.split_at(text.find(['?', '#']).unwrap_or(text.len()));
        self.push_segments(path);
        self.parse_query_and_fragment(rest);
    }

    /// Percent-encodes the segments of `text` and appends them to the path, resolving `.` and `..`.
    pub(super) fn push_segments(&mut self, text: &str) {
        let is_special = self.is_special();
        let is_slash = |character| character == '/' || (character == '\\' && is_special);
        let mut segments = text.split(is_slash).peekable();
        while let Some(segment) = segments.next() {
            let is_last = segments.peek().is_none();
            let mut segment = encoded(segment, PATH);
            if is_double_dot(&segment) {
                self.shorten_path();
            } else if !is_single_dot(&segment) {
                if self.scheme == "file" && self.segments().is_empty() && is_drive_letter(&segment)
                {
                    segment.replace_range(1.., ":");
                }
                self.segments_mut().push(segment);
                continue;
            }
            if is_last {
                self.segments_mut().push(String::new());
            }
        }
    }

    fn segments(&self) -> &[String] {
        match &self.path {
            Path::Segments(segments) => segments,
            Path::Opaque(_) => &[],
        }
    }

    pub(super) fn segments_mut(&mut self) -> &mut Vec<String> {
        if self.is_opaque() {
            self.path = Path::default();
        }
        match &mut self.path {
            Path::Segments(segments) => segments,
            Path::Opaque(_) => unreachable!("an opaque path was replaced above"),
        }
    }

    /// Removes the last path segment, unless it is the drive letter of a `file` URL.
    fn shorten_path(&mut self) {
        let is_at_drive = matches!(self.segments(), [only] if is_drive(only));
        if self.scheme != "file" || !is_at_drive {
            self.segments_mut().pop();
        }
    }

    fn parse_opaque_path(&mut self, text: &str) {
        let (path, rest) = text.split_at(text.find(['?', '#']).unwrap_or(text.len()));
        // Encode a trailing space, which would otherwise be lost if the query and fragment were removed.
        let path = match path.strip_suffix(' ') {
            Some(path) if !rest.is_empty() => encoded(path, CONTROLS) + "%20",
            _ => encoded(path, CONTROLS),
        };
        self.path = Path::Opaque(path);
        self.parse_query_and_fragment(rest);
    }

    /// Parses `?query#fragment`. A component that is absent from `text` is left unchanged.
    fn parse_query_and_fragment(&mut self, text: &str) {
        let (before, fragment) = match text.split_once('#') {
            Some((before, fragment)) => (before, Some(fragment)),
            None => (text, None),
        };
        if let Some(query) = before.strip_prefix('?') {
            self.set_query(query);
        }
        if let Some(fragment) = fragment {
            self.set_fragment(fragment);
        }
    }

    pub(super) fn set_query(&mut self, text: &str) {
        let set = if self.is_special() {
            SPECIAL_QUERY
        } else {
            QUERY
        };
        self.query = Some(encoded(text, set));
    }

    pub(super) fn set_fragment(&mut self, text: &str) {
        self.fragment = Some(encoded(text, FRAGMENT));
    }
}

/// Splits `host:port`, ignoring the colons inside a bracketed IPv6 address.
pub(super) fn split_port(text: &str) -> (&str, Option<&str>) {
    let mut is_inside = false;
    for (at, character) in text.char_indices() {
        match character {
            '[' => is_inside = true,
            ']' => is_inside = false,
            ':' if !is_inside => return (&text[..at], Some(&text[at + 1..])),
            _ => {}
        }
    }
    (text, None)
}

/// Returns whether one scheme may replace the other, which requires that both or neither are special.
pub(super) fn are_compatible_schemes(one: &str, other: &str) -> bool {
    is_special(one) == is_special(other)
}
