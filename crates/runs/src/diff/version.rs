//! Files as git sees them, and changes to them.

use bytes::Bytes;

use crate::workspace::Entry;

/// What git distinguishes of a file's type and mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FileKind {
    /// A file that is not executable.
    Regular,
    /// A file that its owner may execute.
    Executable,
    /// A symbolic link.
    Link,
}

impl FileKind {
    /// The kind of a workspace's file or link.
    pub fn of_entry(entry: &Entry) -> Self {
        match entry.target {
            Some(_) => Self::Link,
            None => Self::of_mode(entry.mode),
        }
    }

    /// The kind of a regular file with this mode.
    pub fn of_mode(mode: u32) -> Self {
        match mode & 0o100 {
            0 => Self::Regular,
            _ => Self::Executable,
        }
    }

    /// The mode that git stores.
    pub fn git_mode(self) -> u32 {
        match self {
            Self::Regular => 0o100_644,
            Self::Executable => 0o100_755,
            Self::Link => 0o120_000,
        }
    }

    /// The kind that git stores with this mode, or `None` for another mode, such as a submodule's.
    pub fn of_git_mode(mode: u32) -> Option<Self> {
        let kinds = [Self::Regular, Self::Executable, Self::Link];
        kinds.into_iter().find(|kind| kind.git_mode() == mode)
    }
}

/// The contents of a file, or the target of a link. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FileVersion {
    /// The file's type and mode.
    pub kind: FileKind,
    /// The contents, or the link's target.
    pub bytes: Bytes,
}

/// A file that was added, changed or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileChange {
    /// The path, relative to the root of the tree.
    pub path: String,
    /// The old version, or `None` if the file was added.
    pub before: Option<FileVersion>,
    /// The new version, or `None` if the file was deleted.
    pub after: Option<FileVersion>,
}

impl FileChange {
    /// The change that undoes this one.
    pub fn reversed(&self) -> Self {
        Self {
            path: self.path.clone(),
            before: self.after.clone(),
            after: self.before.clone(),
        }
    }

    /// The size of the larger side.
    pub fn bytes(&self) -> u64 {
        let sides = self.before.iter().chain(&self.after);
        sides.map(|side| side.bytes.len() as u64).max().unwrap_or(0)
    }
}
