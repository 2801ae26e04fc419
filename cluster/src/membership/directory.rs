//! The data directory, which belongs to one node and is locked by one process at a time.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use base::files::create_directory;
use base::ids::NodeName;

use super::marker::{Marker, MarkerError, MembershipState};

/// A data directory that this process has locked.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    marker: Marker,
    // Held for as long as the process uses the directory.
    _lock: File,
}

/// The directory can't be used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// A file system operation failed.
    #[error("can't use {path} as the data directory: {source}", path = path.display())]
    Io {
        /// The directory, or a file in it.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// Another process holds the lock.
    #[error("{path} is in use by another process", path = path.display())]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The directory belongs to another node.
    #[error(
        "{path} belongs to node {found}, not to {expected}: give this node its own directory, or \
         start it with --node-id {found}",
        path = path.display()
    )]
    Swapped {
        /// The directory.
        path: PathBuf,
        /// The node name stored in the directory.
        found: NodeName,
        /// The name that this node was started with.
        expected: NodeName,
    },
    /// The directory has data but no `node.json` to identify its node.
    #[error(
        "{path} contains {entry} but no node.json, so its node cannot be identified: restore node.json, or \
        start with an empty directory (to readmit a cluster member, run \
         `mcp-v8 admin members replace NAME`)",
        path = path.display()
    )]
    Unmarked {
        /// The directory.
        path: PathBuf,
        /// The subdirectory that was found.
        entry: &'static str,
    },
    /// The directory belongs to a member that joined in the other role.
    #[error(
        "{path} belongs to a member that joined with --compute={compute}: start it with that setting, or remove the \
         member and use an empty directory",
        path = path.display()
    )]
    OtherRole {
        /// The directory.
        path: PathBuf,
        /// Whether the member is a compute node.
        compute: bool,
    },
    /// `node.json` cannot be read or written.
    #[error(transparent)]
    Marker(#[from] MarkerError),
}

impl Directory {
    /// Locks the directory, creating it if needed. Without `name`, an existing directory keeps its stored name and a
    /// new directory gets a random one.
    ///
    /// # Errors
    /// The directory belongs to another node, is locked, has data but no valid `node.json`, or cannot be accessed.
    pub fn open(path: &Path, name: Option<&NodeName>) -> Result<Self, DirectoryError> {
        let io_error = |path: &Path| {
            let path = path.to_owned();
            move |source| DirectoryError::Io { path, source }
        };
        create_directory(path).map_err(io_error(path))?;
        let lock_path = path.join("LOCK");
        let lock = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&lock_path)
            .map_err(io_error(&lock_path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(DirectoryError::InUse {
                    path: path.to_owned(),
                });
            }
            Err(TryLockError::Error(source)) => {
                return Err(DirectoryError::Io {
                    path: lock_path,
                    source,
                });
            }
        }
        let marker = match Marker::read(path)? {
            Some(marker) => marker,
            None => {
                for entry in ["raft", "state", "blobs"] {
                    if path.join(entry).exists() {
                        return Err(DirectoryError::Unmarked {
                            path: path.to_owned(),
                            entry,
                        });
                    }
                }
                let marker = Marker::new(name.cloned().unwrap_or_else(random_name));
                marker.write(path)?;
                marker
            }
        };
        if let Some(expected) = name.filter(|name| **name != marker.name) {
            return Err(DirectoryError::Swapped {
                path: path.to_owned(),
                found: marker.name,
                expected: expected.clone(),
            });
        }
        Ok(Self {
            path: path.to_owned(),
            marker,
            _lock: lock,
        })
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The contents of `node.json`.
    pub fn marker(&self) -> &Marker {
        &self.marker
    }

    /// Starts a new incarnation, which is greater than all earlier ones even if the clock went backwards.
    ///
    /// # Errors
    /// The marker can't be written.
    pub fn begin_incarnation(&mut self, now_ms: u64) -> Result<u64, MarkerError> {
        let incarnation = now_ms.max(self.marker.incarnation + 1);
        self.update(|marker| marker.incarnation = incarnation)?;
        Ok(incarnation)
    }

    /// Stores the node's membership state.
    ///
    /// # Errors
    /// The marker can't be written.
    pub fn set_membership_state(&mut self, status: MembershipState) -> Result<(), MarkerError> {
        self.update(|marker| {
            marker.removed &= marker.standing != MembershipState::Empty;
            marker.standing = status;
        })
    }

    /// Records that the node's removal from the cluster is committed.
    pub(crate) fn mark_removed(&mut self) -> Result<(), MarkerError> {
        self.update(|marker| marker.removed = true)
    }

    /// Gives the directory of a removed member a new identity, and deletes its log and state. The blobs stay: they are
    /// addressed by content, and may be the last copies after a forced removal.
    pub(crate) fn reset_if_removed(&mut self) -> Result<(), DirectoryError> {
        if !self.marker.removed || self.marker.node().is_none() {
            return Ok(());
        }
        tracing::info!(
            "this node is no longer a member: discarding its log and state to join again"
        );
        crate::own_names::remove_log_and_state(&self.path).map_err(|source| {
            DirectoryError::Io {
                path: self.path.clone(),
                source,
            }
        })?;
        // The marker changes last, so that an interrupted reset is repeated.
        let mut fresh = Marker::new(self.marker.name.clone());
        fresh.incarnation = self.marker.incarnation;
        fresh.removed = true;
        Ok(self.update(|marker| *marker = fresh)?)
    }

    /// Records the role of an empty node, or checks that a member is started in the role that it joined with.
    pub(crate) fn set_role(&mut self, compute: bool) -> Result<(), DirectoryError> {
        if self.marker.standing != MembershipState::Empty && self.marker.compute != compute {
            return Err(DirectoryError::OtherRole {
                path: self.path.clone(),
                compute: self.marker.compute,
            });
        }
        Ok(self.update(|marker| marker.compute = compute)?)
    }

    /// Stores whether the node should request promotion to voter.
    ///
    /// # Errors
    /// The marker can't be written.
    pub fn set_wants_vote(&mut self, wants_vote: bool) -> Result<(), MarkerError> {
        self.update(|marker| marker.wants_vote = wants_vote)
    }

    fn update(&mut self, change: impl FnOnce(&mut Marker)) -> Result<(), MarkerError> {
        let mut changed = self.marker.clone();
        change(&mut changed);
        if changed != self.marker {
            changed.write(&self.path)?;
            self.marker = changed;
        }
        Ok(())
    }
}

fn random_name() -> NodeName {
    let id = base::ids::RandomId::random().to_string();
    format!("node-{}", &id[..8])
        .parse()
        .expect("letters, digits and '-' form a valid name")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    #[test]
    fn directory_is_bound_to_its_node() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("data");
        let first = Directory::open(&path, Some(&name("n1"))).unwrap();
        let id = first.marker().directory_id;
        assert!(matches!(
            Directory::open(&path, Some(&name("n1"))),
            Err(DirectoryError::InUse { .. })
        ));
        drop(first);
        let again = Directory::open(&path, None).unwrap();
        assert_eq!(again.marker().directory_id, id);
        drop(again);
        let error = Directory::open(&path, Some(&name("n2"))).unwrap_err();
        assert!(error.to_string().contains("--node-id n1"), "{error}");
    }

    #[test]
    fn data_without_a_marker_is_refused() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("raft")).unwrap();
        let error = Directory::open(root.path(), None).unwrap_err();
        assert!(error.to_string().contains("members replace"), "{error}");
    }

    #[test]
    fn only_a_removed_member_is_reset() {
        let root = tempfile::tempdir().unwrap();
        let mut directory = Directory::open(root.path(), None).unwrap();
        let member = MembershipState::member(base::ids::ClusterId::random(), 4, None);
        directory.set_membership_state(member.clone()).unwrap();
        let [log, blob] =
            ["raft/00000000000000000001.log", "blobs/data"].map(|entry| root.path().join(entry));
        fs::create_dir_all(&log).unwrap();
        fs::create_dir_all(&blob).unwrap();
        let before = directory.marker().clone();
        directory.reset_if_removed().unwrap();
        assert!(directory.set_role(true).is_err());
        assert!(log.exists());
        assert_eq!(directory.marker(), &before);

        directory.mark_removed().unwrap();
        directory.reset_if_removed().unwrap();
        directory.set_role(true).unwrap();
        assert!(!log.exists() && blob.exists());
        assert_ne!(directory.marker().directory_id, before.directory_id);
        assert_eq!(directory.marker().standing, MembershipState::Empty);
        directory.set_membership_state(member).unwrap();
        assert!(!directory.marker().removed);
    }

    #[test]
    fn incarnations_always_increase() {
        let root = tempfile::tempdir().unwrap();
        let mut directory = Directory::open(root.path(), None).unwrap();
        assert_eq!(directory.begin_incarnation(1000).unwrap(), 1000);
        assert_eq!(directory.begin_incarnation(500).unwrap(), 1001);
        drop(directory);
        let mut directory = Directory::open(root.path(), None).unwrap();
        assert_eq!(directory.begin_incarnation(500).unwrap(), 1002);
    }
}
