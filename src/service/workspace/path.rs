use std::fmt;
use std::str::FromStr;

/// The most bytes of a path in the workspace: those that Linux has, less `/workspace/` and the end.
const BYTES_MAX: usize = 4095 - "/workspace/".len();
const NAME_BYTES_MAX: usize = 255;

/// A path in a workspace, from there: names with `/` between them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(try_from = "String")]
pub struct FilePath(String);

/// The text is no such path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MalformedPath {
    /// It leads nowhere, or to somewhere else.
    #[error(
        "a path begins in the workspace and has a name between any two slashes, which is neither `.` nor `..`"
    )]
    Names,
    /// It is too long.
    #[error("a path has at most {BYTES_MAX} bytes, and each name in it {NAME_BYTES_MAX}")]
    Long,
}

impl FilePath {
    /// The workspace itself.
    pub fn workspace() -> Self {
        Self(String::new())
    }

    /// What a path means that begins here. `.` and doubled slashes mean nothing, as in archives.
    ///
    /// # Errors
    /// It leads somewhere else, or is too long.
    pub fn join(&self, path: &str) -> Result<Self, MalformedPath> {
        if path.starts_with('/') {
            return Err(MalformedPath::Names);
        }
        let names = self.0.split('/').chain(path.split('/'));
        let names: Vec<_> = names.filter(|name| !matches!(*name, "" | ".")).collect();
        match names.is_empty() {
            true => Ok(Self::workspace()),
            false => names.join("/").parse(),
        }
    }

    /// As it is written from the workspace on.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for FilePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for FilePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl TryFrom<String> for FilePath {
    type Error = MalformedPath;

    /// As code would write it, too.
    fn try_from(text: String) -> Result<Self, MalformedPath> {
        Self::workspace().join(text.strip_prefix("/workspace/").unwrap_or(&text))
    }
}

impl FromStr for FilePath {
    type Err = MalformedPath;

    /// A slash at the end is no part of it: people write directories so.
    fn from_str(text: &str) -> Result<Self, MalformedPath> {
        let path = text.strip_suffix('/').unwrap_or(text);
        if path.len() > BYTES_MAX || path.split('/').any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(MalformedPath::Long);
        }
        let is_name = |name: &str| !matches!(name, "" | "." | "..") && !name.contains('\0');
        match path.split('/').all(is_name) {
            true => Ok(Self(path.to_owned())),
            false => Err(MalformedPath::Names),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_stays_in_the_workspace() {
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
