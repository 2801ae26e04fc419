//! Restores an archive into an empty directory, which becomes the first node of a new cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use base::clock::now_ms;
use base::erased::{boxed, spawn_blocking};
use base::ids::{ClusterId, NodeName};
use base::names::Writer;
use bytes::Bytes;

use super::{LogChunk, RestoreError};
use crate::command::Command;
use crate::log::{LogOptions, LogStore};
use crate::membership::{Directory, DirectoryError, MembershipState};
use crate::proto::command::Kind;
use crate::proto::reply::Outcome;
use crate::proto::{self, BlobRecord, PinImport, PutBlob, RemoveNode};
use crate::state::{
    RestoreHold, SnapshotFile, SnapshotWriter, StateHash, StateMachine, StateOptions, StateReader,
    command_level, task_pause_command,
};
use crate::types::{Entry, EntryPayload, LeaderId, LogId, Member, Membership, Vote};

/// A restore in progress. The directory is unusable until [`Restore::finish`] succeeds, and an interrupted restore must
/// be restarted from the beginning.
pub struct Restore {
    directory: Directory,
    machine: StateMachine,
    state: StateReader,
    cluster_id: ClusterId,
    tasks: RestoredTasks,
}

/// Which tasks and schedules of a new cluster wait for `mcp-v8 admin tasks resume`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoredTasks {
    /// None. This repeats no call only if the restored state has every write of the old cluster.
    Continue,
    /// Those that are unfinished in the restored state.
    Hold,
    /// All, including new ones.
    PauseAll,
}

impl RestoredTasks {
    /// The choice for a state that may lack writes.
    pub fn of_incomplete_state(pauses_all: bool) -> Self {
        if pauses_all {
            Self::PauseAll
        } else {
            Self::Hold
        }
    }
}

/// A blob that is stored on the new node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalBlob {
    /// The blob's hash.
    pub hash: Vec<u8>,
    /// The blob's size in bytes.
    pub size: u64,
}

/// The result of a completed restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoredCluster {
    /// The id of the new cluster.
    pub cluster_id: ClusterId,
    /// The id of the new cluster's only node.
    pub node: u64,
    /// The index of the last entry of the old log.
    pub index: u64,
    /// The hash of the state as of that entry.
    pub hash: StateHash,
    /// Whether the state has unfinished tasks that wait for an operator.
    pub holds_tasks: bool,
}

impl Restore {
    /// Returns whether a cluster can be restored into the directory: it is missing, empty, or an unfinished restore.
    ///
    /// # Errors
    /// Fails if the directory's marker file cannot be read.
    pub fn is_possible(directory: &Path) -> Result<bool, RestoreError> {
        let marker = crate::membership::Marker::read(directory)?;
        Ok(marker.is_none_or(|marker| is_empty(&marker.standing)))
    }

    /// Locks an empty directory and starts a restore in it. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the directory already belongs to a node, is in use, or cannot be written.
    pub fn begin(path: &Path, name: Option<&NodeName>) -> Result<Self, RestoreError> {
        let mut directory = Directory::open(path, name).map_err(|error| match error {
            // That error's remedy, the other node's name, would not help a restore.
            DirectoryError::Swapped { path, .. } => RestoreError::NotEmpty {
                path,
                cluster_id: None,
            },
            other => other.into(),
        })?;
        if !is_empty(&directory.marker().standing) {
            return Err(RestoreError::NotEmpty {
                path: path.to_owned(),
                cluster_id: directory.marker().cluster_id(),
            });
        }
        directory.set_membership_state(MembershipState::Restoring)?;
        crate::own_names::remove_log_and_state(path).map_err(at(path))?;
        let (machine, state) = StateMachine::open(StateOptions::new(path))?;
        Ok(Self {
            directory,
            machine,
            state,
            cluster_id: ClusterId::random(),
            tasks: RestoredTasks::Hold,
        })
    }

    /// Sets which tasks and schedules of the new cluster wait for an operator.
    #[must_use]
    pub fn with_tasks(self, tasks: RestoredTasks) -> Self {
        Self { tasks, ..self }
    }

    /// Returns the id that the new cluster will have.
    pub fn cluster_id(&self) -> ClusterId {
        self.cluster_id
    }

    /// Creates a file to receive a snapshot.
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub fn snapshot_file(&self) -> Result<SnapshotWriter, RestoreError> {
        let path = self.path("snapshots");
        SnapshotWriter::create(&path).map_err(at(&path))
    }

    /// Installs a snapshot as the initial state.
    ///
    /// # Errors
    /// Fails if the snapshot is corrupt, or on an I/O error.
    #[boxed]
    pub async fn install_snapshot(&self, file: SnapshotFile) -> Result<(), RestoreError> {
        let meta = StateMachine::meta(&file)?;
        Ok(self.machine.install(&meta, file).await?)
    }

    /// Applies a log chunk, skipping entries that the state already includes.
    ///
    /// # Errors
    /// Fails if the chunk is corrupt or entries are missing before it.
    #[boxed]
    pub async fn apply_chunk(&self, bytes: &Bytes) -> Result<(), RestoreError> {
        let mut entries = LogChunk::entries(bytes)?;
        let next = self.state.applied().map_or(0, |applied| applied.index + 1);
        entries.retain(|entry| entry.log_id.index >= next);
        match entries.first() {
            None => Ok(()),
            Some(first) if first.log_id.index > next => Err(RestoreError::Gap {
                applied: next.saturating_sub(1),
                next: first.log_id.index,
            }),
            Some(_) => {
                self.machine.apply_batch(entries).await?;
                Ok(())
            }
        }
    }

    /// Returns all blob records of the state restored so far.
    ///
    /// # Errors
    /// Fails if the state cannot be read.
    pub async fn blobs(&self) -> Result<Vec<BlobRecord>, RestoreError> {
        super::survivor::blobs(&self.state).await
    }

    /// Returns a reader for the state restored so far.
    pub fn state(&self) -> &StateReader {
        &self.state
    }

    /// Makes this node, at `address`, the only member of a new cluster. Removes all old nodes and their pins, and
    /// records this node as the only holder of the blobs in `held`.
    ///
    /// # Errors
    /// Fails if no state was restored, if the state rejects the changes, or on an I/O error.
    pub async fn finish(
        mut self,
        address: String,
        held: Vec<LocalBlob>,
    ) -> Result<RestoredCluster, RestoreError> {
        let last = self.state.applied().ok_or(RestoreError::Nothing)?;
        let (_, hash) = self.state.scan_hash().await?;
        let node = self.state.next_node().await?;
        let leader_id = LeaderId {
            term: last.leader_id.term + 1,
            node_id: node,
        };
        let member = Member {
            name: self.directory.marker().name.to_string(),
            address,
        };
        let members = Membership::new(
            vec![BTreeSet::from([node])],
            BTreeMap::from([(node, member)]),
        );
        let members = members.expect("the only voter is a member");
        let removed = self.state.known_nodes().into_iter();
        let removed = removed.map(|record| Kind::RemoveNode(RemoveNode { node: record.id }));
        let held = held.into_iter().map(|held| {
            Kind::PutBlob(PutBlob {
                hash: held.hash,
                size: held.size,
                holders: vec![node],
                in_bucket: false,
                only: true,
                fence_index: 0,
                for_trim: false,
                is_compressed_pack: false,
            })
        });
        // Every backup contains its own pin, which would block erasures and purges until its lease expired.
        let pins = self.state.import_pins().await?.pins;
        let releases: Vec<Kind> = pins
            .into_iter()
            .map(|pin| {
                Kind::PinImport(PinImport {
                    id: pin.id,
                    release: true,
                    ..PinImport::default()
                })
            })
            .collect();
        let pause = (self.tasks == RestoredTasks::PauseAll).then(|| task_pause_command(true));
        let hold = match self.tasks {
            RestoredTasks::Continue => None,
            _ => self.state.hold_of_unfinished_tasks().await?,
        };
        let commands = removed
            .chain(held)
            .chain(releases)
            .chain(pause)
            .chain(hold.is_some().then(|| RestoreHold::command(hold)))
            .chain([crate::leader::Downtime::of_restore(now_ms()).to_command()])
            .map(|kind| {
                let command = proto::Command {
                    time_ms: now_ms(),
                    level: command_level(&kind, Writer::default()),
                    kind: Some(kind),
                    ..proto::Command::default()
                };
                EntryPayload::Normal(Command::encode(&command))
            });
        let payloads = std::iter::once(EntryPayload::Membership(members)).chain(commands);
        let entries: Vec<Entry> = (last.index + 1..)
            .zip(payloads)
            .map(|(index, payload)| Entry {
                log_id: LogId { leader_id, index },
                payload,
            })
            .collect();
        for reply in self.machine.apply_batch(entries).await? {
            if let Some(Outcome::Refused(refused)) = reply.outcome {
                let reason = refused.reason;
                return Err(RestoreError::Refused { reason });
            }
        }
        self.state.flush().await?;
        self.begin_log(leader_id).await?;
        let cluster_id = self.cluster_id;
        self.directory
            .set_membership_state(MembershipState::Member {
                cluster_id,
                node,
                log_begun: true,
                founding_level: None,
            })?;
        Ok(RestoredCluster {
            cluster_id,
            node,
            index: last.index,
            hash,
            holds_tasks: hold.is_some(),
        })
    }

    /// Creates an empty log whose term and index continue after the restored state.
    async fn begin_log(&self, leader_id: LeaderId) -> Result<(), RestoreError> {
        let path = self.path("raft");
        let opened = spawn_blocking(|| LogStore::open(LogOptions::new(path)));
        let log = opened.await.expect("opening the log does not panic")?;
        log.save_vote(Vote::new(leader_id.term, leader_id.node_id))
            .await?;
        if let Some(applied) = self.state.applied() {
            log.purge(applied)?;
        }
        log.close().await;
        Ok(())
    }

    fn path(&self, part: &str) -> PathBuf {
        self.directory.path().join(part)
    }
}

fn is_empty(status: &MembershipState) -> bool {
    matches!(status, MembershipState::Empty | MembershipState::Restoring)
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> RestoreError {
    let path = path.to_owned();
    move |source| RestoreError::Io { path, source }
}
