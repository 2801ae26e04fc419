//! A test harness that drives a state machine directly, without Raft.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use cluster::command::Command;
use cluster::proto;
use cluster::state::{LEVEL, SnapshotFile, StateHash, StateMachine, StateOptions, StateReader};
use cluster::types::{Entry, EntryPayload, SnapshotMeta};
use openraft::storage::{RaftSnapshotBuilder as _, RaftStateMachine as _};

use super::generator::log_id;

pub struct StateHarness {
    machine: StateMachine,
    pub reader: StateReader,
}

impl StateHarness {
    /// Opens the state in a directory. Uses small merge batches, so that tests exercise many of them.
    pub fn open(directory: &Path) -> Result<Self, String> {
        Self::open_at_level(directory, LEVEL)
    }

    /// Opens the state as a binary that supports the given feature level.
    pub fn open_at_level(directory: &Path, level: u32) -> Result<Self, String> {
        Self::with(StateOptions {
            level,
            ..StateOptions::new(directory)
        })
    }

    /// Opens the state with custom options, overriding the merge settings.
    pub fn with(options: StateOptions) -> Result<Self, String> {
        let options = StateOptions {
            merge_bytes: 16 << 10,
            merge_delay: Duration::from_millis(2),
            ..options
        };
        let opened = StateMachine::open(options);
        let (machine, reader) = opened.map_err(|error| format!("{error}: {error:?}"))?;
        Ok(Self { machine, reader })
    }

    pub async fn apply(&mut self, entries: Vec<Entry>) {
        self.try_apply(entries).await.expect("apply the entries");
    }

    /// Applies a command as the next log entry.
    pub async fn apply_command(&mut self, command: &proto::Command) {
        let entry = Entry {
            log_id: log_id(self.next()),
            payload: EntryPayload::Normal(Command::encode(command)),
        };
        self.apply(vec![entry]).await;
    }

    pub async fn try_apply(&mut self, entries: Vec<Entry>) -> std::io::Result<()> {
        let stream = futures::stream::iter(entries.into_iter().map(|entry| Ok((entry, None))));
        self.machine.apply(stream).await
    }

    pub async fn snapshot(&mut self) -> (SnapshotMeta, SnapshotFile) {
        let mut builder = self.machine.get_snapshot_builder().await;
        let built = builder.build_snapshot().await.expect("build a snapshot");
        (built.meta, built.snapshot)
    }

    pub async fn install(&mut self, (meta, file): &(SnapshotMeta, SnapshotFile)) {
        let installed = self.try_install((meta, file)).await;
        installed.expect("install the snapshot");
    }

    pub async fn try_install(
        &mut self,
        (meta, file): (&SnapshotMeta, &SnapshotFile),
    ) -> std::io::Result<()> {
        self.machine.install_snapshot(meta, file.clone()).await
    }

    /// Returns the first index that has not been applied.
    pub fn next(&self) -> u64 {
        self.reader.applied().map_or(0, |last| last.index + 1)
    }

    /// Returns the first index whose changes are not on disk.
    pub fn next_synced(&self) -> u64 {
        self.reader.synced().map_or(0, |last| last.index + 1)
    }

    pub fn hash(&self) -> StateHash {
        match self.reader.applied() {
            Some(last) => self
                .reader
                .hash_at(last.index)
                .expect("the latest hash is retained"),
            None => StateHash::default(),
        }
    }

    /// Closes and reopens the state, flushing first if `flushed` is set.
    pub async fn reopened(self, directory: &Path, flushed: bool) -> Self {
        self.close(directory, flushed).await;
        Self::open(directory).expect("reopen the state")
    }

    /// Closes the state, flushing first if `flushed` is set.
    pub async fn close(self, directory: &Path, flushed: bool) {
        if flushed {
            self.reader.flush().await.expect("flush the state");
        }
        drop(self);
        // sled's threads briefly outlive its handle. Wait for the last of them to release the lock.
        let current = std::fs::read_to_string(directory.join("state/CURRENT"));
        let current = current.expect("read CURRENT");
        let data = directory.join("state").join(current.trim()).join("db");
        let data = File::open(data).expect("open the database file");
        data.lock().expect("lock the database file");
    }
}
