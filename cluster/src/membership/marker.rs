//! The marker file `node.json`, which stores a data directory's identity and membership state.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use base::files::sync_directory;
use base::ids::{ClusterId, DirectoryId, NodeName};
use serde::{Deserialize, Serialize};

/// The file format that this version reads and writes.
const FORMAT: u32 = 1;
const FILE: &str = "node.json";

/// The content of `node.json`. It is replaced as a whole, durably.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Marker {
    format: u32,
    /// A random id that distinguishes this directory from others that were used under the same node name.
    pub directory_id: DirectoryId,
    /// The node that owns the directory.
    pub name: NodeName,
    /// The time of the last start, in milliseconds since 1970. Strictly increasing.
    pub incarnation: u64,
    /// The node's membership state.
    pub standing: MembershipState,
    /// Whether the node, as a learner, requests promotion to voter once it has caught up.
    pub wants_vote: bool,
    /// Whether the node joined as a compute node. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compute: bool,
    /// Whether the node was removed from its cluster, or found one while it was empty, and has not joined it yet.
    /// Such a node never forms a cluster. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
}

/// A node's membership state, as stored in its data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "is")]
pub enum MembershipState {
    /// The node does not belong to a cluster yet.
    Empty,
    /// A restore into the directory is running, or was interrupted.
    Restoring,
    /// The node is forming a cluster, and not all planned members have accepted the plan yet.
    Forming(Plan),
    /// The node accepted a founder's plan, and waits until all other planned members have accepted it too.
    Adopted {
        /// The cluster.
        cluster_id: ClusterId,
        /// The node's id in the cluster.
        node: u64,
        /// The founder, which is the only node that may revise the plan.
        from: NodeName,
        /// See [`Marker::founding_level`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        founding_level: Option<u32>,
    },
    /// The node is a member, and its Raft instance may vote.
    Member {
        /// The cluster.
        cluster_id: ClusterId,
        /// The node's id in the cluster.
        node: u64,
        /// Whether the Raft log was created, so that a missing log means data loss.
        #[serde(default)]
        log_begun: bool,
        /// See [`Marker::founding_level`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        founding_level: Option<u32>,
    },
}

impl MembershipState {
    /// The state of a member that has no log yet.
    pub fn member(cluster_id: ClusterId, node: u64, founding_level: Option<u32>) -> Self {
        Self::Member {
            cluster_id,
            node,
            log_begun: false,
            founding_level,
        }
    }
}

/// The initial membership of the cluster that this node is forming.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The new cluster's id.
    pub cluster_id: ClusterId,
    /// The cluster ids of earlier plans that were abandoned before any node voted.
    pub supersedes: Vec<ClusterId>,
    /// All initial members, including this node, ordered by id.
    pub members: Vec<PlannedMember>,
    /// See [`Marker::founding_level`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founding_level: Option<u32>,
}

/// An initial member of a planned cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedMember {
    /// The node's id: its position in `--peers` sorted by name, starting at 1.
    pub node: u64,
    /// The node's name.
    pub name: NodeName,
    /// The host:port of the node's cluster port, or empty if it has none.
    pub address: String,
    /// The id of the node's data directory.
    pub directory_id: DirectoryId,
}

/// `node.json` cannot be read, written or parsed.
#[derive(Debug, thiserror::Error)]
pub enum MarkerError {
    /// A file system operation failed.
    #[error("can't {action} {path}: {source}", path = path.display())]
    Io {
        /// The operation: "read" or "write".
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The file's content is invalid.
    #[error("{path} is damaged: {source}", path = path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// The parse error, with its position.
        source: serde_json::Error,
    },
    /// The file has the format of another version.
    #[error("{path} has format {found}; this version reads format {FORMAT}", path = path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// The format number in the file.
        found: u32,
    },
}

impl Marker {
    /// Creates the marker for a new data directory.
    pub fn new(name: NodeName) -> Self {
        Self {
            format: FORMAT,
            directory_id: DirectoryId::random(),
            name,
            incarnation: 0,
            standing: MembershipState::Empty,
            wants_vote: true,
            compute: false,
            removed: false,
        }
    }

    /// Reads the marker. Returns `None` if the file does not exist.
    ///
    /// # Errors
    /// The file is unreadable, malformed or in an unsupported format.
    pub fn read(directory: &Path) -> Result<Option<Self>, MarkerError> {
        let path = directory.join(FILE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => {
                return Err(MarkerError::Io {
                    action: "read",
                    path,
                    source,
                });
            }
        };
        let marker: Self = match serde_json::from_slice(&text) {
            Ok(marker) => marker,
            Err(source) => return Err(MarkerError::Malformed { path, source }),
        };
        if marker.format != FORMAT {
            return Err(MarkerError::Format {
                path,
                found: marker.format,
            });
        }
        Ok(Some(marker))
    }

    /// Replaces the file atomically. On return, the new content survives a power loss.
    ///
    /// # Errors
    /// A file system operation failed. The file then has either the old or the new content.
    pub fn write(&self, directory: &Path) -> Result<(), MarkerError> {
        let path = directory.join(FILE);
        let text = serde_json::to_vec_pretty(self).expect("the marker serializes to JSON");
        replace(directory, &path, &text).map_err(|source| MarkerError::Io {
            action: "write",
            path,
            source,
        })
    }

    /// The cluster that the node belongs to or is about to form.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        match &self.standing {
            MembershipState::Empty | MembershipState::Restoring => None,
            MembershipState::Forming(plan) => Some(plan.cluster_id),
            MembershipState::Adopted { cluster_id, .. }
            | MembershipState::Member { cluster_id, .. } => Some(*cluster_id),
        }
    }

    /// The lowest feature level among the founding members, while they differ and some may not have reported theirs
    /// (`founding_level.rs`).
    pub fn founding_level(&self) -> Option<u32> {
        match &self.standing {
            MembershipState::Empty | MembershipState::Restoring => None,
            MembershipState::Forming(plan) => plan.founding_level,
            MembershipState::Adopted { founding_level, .. }
            | MembershipState::Member { founding_level, .. } => *founding_level,
        }
    }

    /// The node's id, once it is a member.
    pub fn node(&self) -> Option<u64> {
        match &self.standing {
            MembershipState::Member { node, .. } => Some(*node),
            _ => None,
        }
    }
}

fn replace(directory: &Path, path: &Path, text: &[u8]) -> io::Result<()> {
    let fresh = path.with_extension("json.new");
    let mut file = File::create(&fresh)?;
    file.write_all(text)?;
    file.sync_all()?;
    fs::rename(&fresh, path)?;
    // The rename is durable only after the directory is synced.
    sync_directory(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marker_round_trips() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(Marker::read(directory.path()).unwrap(), None);
        let mut marker = Marker::new("n1".parse().unwrap());
        marker.standing = MembershipState::Forming(Plan {
            cluster_id: ClusterId::random(),
            supersedes: vec![ClusterId::random()],
            members: vec![PlannedMember {
                node: 1,
                name: "n1".parse().unwrap(),
                address: "127.0.0.1:1".into(),
                directory_id: marker.directory_id,
            }],
            founding_level: Some(11),
        });
        marker.write(directory.path()).unwrap();
        assert_eq!(
            Marker::read(directory.path()).unwrap(),
            Some(marker.clone())
        );
        marker.standing = MembershipState::Member {
            cluster_id: ClusterId::random(),
            node: 7,
            log_begun: true,
            founding_level: None,
        };
        marker.write(directory.path()).unwrap();
        assert_eq!(Marker::read(directory.path()).unwrap(), Some(marker));
    }

    #[test]
    fn rejects_invalid_marker() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE);
        for text in ["", "{", "{}", "[1]"] {
            fs::write(&path, text).unwrap();
            assert!(matches!(
                Marker::read(directory.path()),
                Err(MarkerError::Malformed { .. })
            ));
        }
        Marker::new("n1".parse().unwrap())
            .write(directory.path())
            .unwrap();
        let later = fs::read_to_string(&path)
            .unwrap()
            .replace("\"format\": 1", "\"format\": 2");
        fs::write(&path, later).unwrap();
        assert!(matches!(
            Marker::read(directory.path()),
            Err(MarkerError::Format { found: 2, .. })
        ));
    }
}
