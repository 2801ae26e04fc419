//! The standard's URL record, with its getters and serialization.
//!
//! No library is suitable. The `url` crate follows an older version of the standard. Ada, which Node uses, needs a
//! second C++ runtime that cannot be linked alongside V8's.

use std::fmt;

const TYPICAL_HREF_BYTES: usize = 112;

/// A parsed URL. The components are stored percent-encoded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Url {
    pub(super) scheme: String,
    pub(super) username: String,
    pub(super) password: String,
    pub(super) host: Option<String>,
    pub(super) port: Option<u16>,
    pub(super) path: Path,
    pub(super) query: Option<String>,
    pub(super) fragment: Option<String>,
}

/// The path of a URL, which follows the host, or the scheme if there is no host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Path {
    /// The path of a URL such as `mailto:` or `data:`. A relative path cannot be resolved against it.
    Opaque(String),
    /// The segments of a hierarchical path, each of which follows a slash.
    Segments(Vec<String>),
}

impl Default for Path {
    fn default() -> Self {
        Self::Segments(Vec::new())
    }
}

impl Path {
    fn append_to(&self, target: &mut String) {
        match self {
            Self::Opaque(text) => target.push_str(text),
            Self::Segments(segments) => target.extend(segments.iter().flat_map(|part| ["/", part])),
        }
    }
}

/// Returns the scheme's default port, or `None` for `file` and non-special schemes.
pub(super) fn default_port(scheme: &str) -> Option<u16> {
    match scheme {
        "http" | "ws" => Some(80),
        "https" | "wss" => Some(443),
        "ftp" => Some(21),
        _ => None,
    }
}

/// Returns whether the scheme is special. Such URLs always have a host and treat backslashes as slashes.
pub(super) fn is_special(scheme: &str) -> bool {
    scheme == "file" || default_port(scheme).is_some()
}

impl Url {
    pub(super) fn is_special(&self) -> bool {
        is_special(&self.scheme)
    }

    pub(super) fn is_opaque(&self) -> bool {
        matches!(self.path, Path::Opaque(_))
    }

    pub(super) fn has_credentials(&self) -> bool {
        !self.username.is_empty() || !self.password.is_empty()
    }

    /// Returns whether the URL can have credentials and a port: it has a non-empty host and is not a `file` URL.
    pub(super) fn has_authority(&self) -> bool {
        self.scheme != "file" && self.host.as_ref().is_some_and(|host| !host.is_empty())
    }

    /// Returns the scheme followed by a colon.
    pub fn protocol(&self) -> String {
        format!("{}:", self.scheme)
    }

    /// Returns the username.
    pub fn username(&self) -> &str {
        &self.username
    }

    /// Returns the password.
    pub fn password(&self) -> &str {
        &self.password
    }

    /// Returns the host, including the port if there is one.
    pub fn host(&self) -> String {
        let host = self.hostname();
        match self.port {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        }
    }

    /// Returns the host without the port.
    pub fn hostname(&self) -> &str {
        self.host.as_deref().unwrap_or_default()
    }

    /// Returns the port, or an empty string if it is absent or the default.
    pub fn port(&self) -> String {
        self.port.map_or_else(String::new, |port| port.to_string())
    }

    /// Returns the path, including the leading slash of a hierarchical path.
    pub fn pathname(&self) -> String {
        let mut path = String::new();
        self.path.append_to(&mut path);
        path
    }

    /// Returns `?query`, or an empty string if the query is absent or empty.
    pub fn search(&self) -> String {
        with_delimiter('?', self.query.as_deref())
    }

    /// Returns `#fragment`, or an empty string if the fragment is absent or empty.
    pub fn hash(&self) -> String {
        with_delimiter('#', self.fragment.as_deref())
    }

    /// Returns the serialized origin, or "null" for an opaque origin.
    pub fn origin(&self) -> String {
        if self.scheme == "blob"
            && let Path::Opaque(inner) = &self.path
        {
            let inner = Self::parse(inner, None).ok();
            let inner = inner.filter(|inner| matches!(inner.scheme.as_str(), "http" | "https"));
            return inner.map_or_else(|| "null".to_owned(), |inner| inner.origin());
        }
        match default_port(&self.scheme) {
            Some(_) => format!("{}://{}", self.scheme, self.host()),
            None => "null".to_owned(),
        }
    }
}

fn with_delimiter(mark: char, text: Option<&str>) -> String {
    match text {
        None | Some("") => String::new(),
        Some(text) => format!("{mark}{text}"),
    }
}

impl Url {
    /// Serializes the URL.
    pub fn href(&self) -> String {
        let mut href = String::with_capacity(TYPICAL_HREF_BYTES);
        href.extend([&self.scheme, ":"]);
        if let Some(host) = &self.host {
            href.push_str("//");
            if self.has_credentials() {
                href.push_str(&self.username);
                if !self.password.is_empty() {
                    href.extend([":", &self.password]);
                }
                href.push('@');
            }
            href.push_str(host);
            if self.port.is_some() {
                href.extend([":", &self.port()]);
            }
        } else if let Path::Segments(segments) = &self.path
            && segments.len() > 1
            && segments[0].is_empty()
        {
            // Without this prefix, the path's leading `//` would be parsed as the start of a host.
            href.push_str("/.");
        }
        self.path.append_to(&mut href);
        if let Some(query) = &self.query {
            href.extend(["?", query]);
        }
        if let Some(fragment) = &self.fragment {
            href.extend(["#", fragment]);
        }
        href
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.href())
    }
}
