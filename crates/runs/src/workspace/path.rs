//! Validated paths inside a session's workspace or its `/tmp`.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

/// Maximum length of a workspace path in bytes: Linux's `PATH_MAX` minus `/workspace/` and the terminating NUL.
const BYTES_MAX: usize = 4095 - "/workspace/".len();
const NAME_BYTES_MAX: usize = 255;

/// In Python, this is a link to the workspace unless it is a mount.
pub(crate) const DATA_DIRECTORY: &str = "/mnt/data";
const TMP: &str = "/tmp";
/// Workers of all engines resolve paths against `/workspace`, so this is the serialized form of `/tmp`.
const RELATIVE_TMP: &str = "../tmp";

/// A path relative to the workspace root, or an absolute path in `/tmp`. `parse` accepts only the former.
#[derive(Clone)]
pub struct FilePath {
    text: String,
    /// Only the check of a request reads this. It is neither compared nor serialized.
    was_in_data_directory: bool,
}

/// The text is not a valid workspace path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedPath {
    /// The path is outside the session's directories, or has an empty or invalid component.
    #[error(
        "a path must be relative to the workspace or start with /workspace or /tmp, and no component may be empty, `.` or `..`"
    )]
    Names,
    /// The path or one of its components is too long.
    #[error("a path can be at most {BYTES_MAX} bytes, and each component at most {NAME_BYTES_MAX}")]
    Long,
}

impl FilePath {
    fn new(text: String) -> Self {
        Self {
            text,
            was_in_data_directory: false,
        }
    }

    /// Parses a path in `files` or `return_files`, where `/mnt/data` can also stand for the workspace.
    ///
    /// # Errors
    /// Fails if the path is in another directory, has an invalid component, or is too long.
    pub fn of_run_request(text: String) -> Result<Self, MalformedPath> {
        match text.strip_prefix(DATA_DIRECTORY) {
            Some(rest) if rest.is_empty() || rest.starts_with('/') => Ok(Self {
                was_in_data_directory: true,
                ..Self::workspace().join(rest.trim_start_matches('/'))?
            }),
            _ => Self::try_from(text),
        }
    }

    pub(crate) fn was_in_data_directory(&self) -> bool {
        self.was_in_data_directory
    }

    /// The workspace root.
    pub fn workspace() -> Self {
        Self::new(String::new())
    }

    /// Parses a relative path, or an absolute one in `/workspace` or `/tmp`.
    ///
    /// # Errors
    /// Fails if the path is in another directory, has an invalid component, or is too long.
    pub fn of_request(text: &str) -> Result<Self, MalformedPath> {
        if text.starts_with('/') {
            Self::try_from(text.to_owned())
        } else {
            text.parse()
        }
    }

    /// Whether the path is `/tmp` or below it.
    pub(crate) fn is_in_tmp(&self) -> bool {
        self.text.starts_with('/')
    }

    /// The path as code and commands see it.
    pub fn absolute(&self) -> String {
        if self.is_in_tmp() {
            self.text.clone()
        } else {
            format!("/workspace/{self}")
        }
    }

    /// Appends a relative path. `.` and repeated slashes are ignored, as in archives.
    ///
    /// # Errors
    /// Fails if the path is absolute, contains `..` or NUL, or is too long.
    pub fn join(&self, path: &str) -> Result<Self, MalformedPath> {
        if path.starts_with('/') {
            return Err(MalformedPath::Names);
        }
        let names = self.text.split('/').chain(path.split('/'));
        let names: Vec<_> = names.filter(|name| !matches!(*name, "" | ".")).collect();
        if names.is_empty() {
            return Ok(Self::workspace());
        }
        let mut joined: Self = names.join("/").parse()?;
        if self.is_in_tmp() {
            joined.text.insert(0, '/');
        }
        Ok(joined)
    }

    /// The path relative to the workspace root, or the absolute path in `/tmp`.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl PartialEq for FilePath {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for FilePath {}

impl PartialOrd for FilePath {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for FilePath {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text.cmp(&other.text)
    }
}

impl fmt::Display for FilePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for FilePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

impl TryFrom<String> for FilePath {
    type Error = MalformedPath;

    /// Also accepts the absolute paths that code uses, and the serialized form.
    fn try_from(text: String) -> Result<Self, MalformedPath> {
        for (prefix, root) in [("/workspace", ""), (TMP, TMP), (RELATIVE_TMP, TMP)] {
            if let Some(rest) = text.strip_prefix(prefix)
                && (rest.is_empty() || rest.starts_with('/'))
            {
                return Self::new(root.to_owned()).join(rest.trim_start_matches('/'));
            }
        }
        Self::workspace().join(&text)
    }
}

impl<'de> serde::Deserialize<'de> for FilePath {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::of_run_request(String::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

impl serde::Serialize for FilePath {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.text.strip_prefix(TMP) {
            Some(rest) => serializer.serialize_str(&format!("{RELATIVE_TMP}{rest}")),
            None => serializer.serialize_str(&self.text),
        }
    }
}

impl FromStr for FilePath {
    type Err = MalformedPath;

    /// Ignores a trailing slash, which people often write for directories.
    fn from_str(text: &str) -> Result<Self, MalformedPath> {
        let path = text.strip_suffix('/').unwrap_or(text);
        if path.len() > BYTES_MAX || path.split('/').any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(MalformedPath::Long);
        }
        let is_name = |name: &str| !matches!(name, "" | "." | "..") && !name.contains('\0');
        match path.split('/').all(is_name) {
            true => Ok(Self::new(path.to_owned())),
            false => Err(MalformedPath::Names),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepted_paths_stay_in_their_root_and_survive_serialization() {
        let names = ["", ".", "..", "tmp", "tmpx", "workspace", "a"];
        let mut accepted = 0;
        for number in 0..names.len().pow(4) {
            let text = [0, 1, 2, 3]
                .map(|digit| names[number / names.len().pow(digit) % names.len()])
                .join("/");
            let Ok(path) = FilePath::of_request(&text) else {
                continue;
            };
            accepted += 1;
            let expected = std::path::Path::new("/workspace").join(&text);
            assert_eq!(std::path::Path::new(&path.absolute()), expected);
            assert!(
                expected.starts_with("/workspace") || expected.starts_with("/tmp"),
                "{text}"
            );
            assert!(!text.contains(".."), "{text}");
            let json = serde_json::to_string(&path).unwrap();
            assert_eq!(serde_json::from_str::<FilePath>(&json).unwrap(), path);
        }
        // Four names, three with a trailing slash, and two roots followed by anything but `..`.
        assert_eq!(accepted, 256 + 64 + 2 * 36);
    }

    #[test]
    fn rejects_paths_outside_workspace() {
        for good in ["a", "a/b.c", "..a/b..", "ä ö", "a:b", "out/"] {
            let path: FilePath = good.parse().expect(good);
            assert_eq!(path.as_str(), good.trim_end_matches('/'));
        }
        for wrong in ["", "/", "/a", "a//b", "..", "a/../b", "./a", "a/.", "a\0"] {
            assert_eq!(
                wrong.parse::<FilePath>(),
                Err(MalformedPath::Names),
                "{wrong}"
            );
        }
        for long in ["x".repeat(256), "x/".repeat(3000)] {
            assert_eq!(long.parse::<FilePath>(), Err(MalformedPath::Long));
        }
    }
}
