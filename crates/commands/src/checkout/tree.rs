//! The format in which a worker and its node exchange file trees. Call journals store it, so serialized names must
//! not change.

use serde::{Deserialize, Serialize};

/// Maximum number of directory levels below the workspace. Each level of a walk holds a file descriptor.
pub const DEPTH_MAX: usize = 128;
/// Maximum number of names in a checkout, excluding caches.
pub const ENTRIES_MAX: usize = 100_000;
/// Maximum size of one file, including its holes.
pub(super) const FILE_BYTES_MAX: u64 = 1 << 47;

/// A whole file tree, or the part of one that has changed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tree {
    /// The ids of the packs that the extents refer to by index.
    pub packs: Vec<String>,
    /// Each directory precedes its children. The entries at depth 0 are `workspace`, `tmp` and `home`.
    pub entries: Vec<Entry>,
    /// The renames that have led to `entries`, in order. Only a live checkout uses them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<Move>,
}

/// A rename. Its paths start with an entry of depth 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// Increases with each rename in the session.
    pub sequence: u64,
    /// The old path.
    pub from: String,
    /// The new path.
    pub to: String,
}

/// One name in a [`Tree`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The number of directories above the entry.
    pub depth: usize,
    /// The name within its directory.
    pub name: String,
    /// What the name refers to.
    pub kind: EntryKind,
}

/// What a name in a [`Tree`] refers to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntryKind {
    /// A directory.
    Directory {
        /// The permission bits.
        mode: u32,
        /// Whether all children are listed, so that any other name must be removed.
        is_complete: bool,
    },
    /// A regular file.
    File(FileEntry),
    /// Another name for an earlier file.
    HardLink {
        /// That file's [`FileEntry::link_group`].
        group: u64,
    },
    /// A symbolic link. The node never follows it.
    Symlink {
        /// The link's target.
        target: String,
    },
    /// Whatever the receiver already has under this name.
    Unchanged {},
    /// Nothing.
    Removed {},
}

/// What the name of an entry referred to before a command changed it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replaced {
    /// The entry's index in its [`Tree`].
    pub entry: usize,
    /// The permission bits of a directory.
    pub mode: Option<u32>,
    /// The size of a file, and otherwise 0.
    #[serde(skip)]
    pub size: u64,
}

/// A regular file in a [`Tree`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEntry {
    /// The permission bits.
    pub mode: u32,
    /// The modification time, in milliseconds since the Unix epoch.
    pub modified_ms: i64,
    /// The size, including holes.
    pub size: u64,
    /// Identifies the contents, if their hash is known.
    pub tag: Option<String>,
    /// The data in ascending order; the gaps are holes. `None` if only the mode or the time has changed.
    pub extents: Option<Vec<Extent>>,
    /// Set if the file has several names.
    pub link_group: Option<u64>,
}

/// A range of a file: its start, its length, the index of its pack, and its offset in that pack. Without a pack, the
/// offset is in the body that accompanies the tree.
pub type Extent = (u64, usize, Option<usize>, usize);
