//! The conditions that the leader checks before it appends a write, and before it acknowledges one.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::watch;

use crate::command::Command;
use crate::node::disk::Disk;
use crate::proto::command::Kind;
use crate::state::{Archiving, CommandPolicy, StateReader};

/// How often a write that waits for the archive checks whether it still has to.
const MEMBERSHIP_CHECK_PERIOD: Duration = Duration::from_millis(250);

/// When a caller's write is acknowledged only after its entry is archived outside the nodes.
#[derive(Clone, Debug)]
pub struct ArchiveWait {
    /// The last log index that is archived.
    pub archived_index: watch::Receiver<u64>,
    /// Writes wait while the cluster has at most this many voters.
    pub voters_max: usize,
}

/// The leader's conditions for writes: disk space and, optionally, archiving. Cheap to clone.
#[derive(Clone)]
pub(crate) struct WritePolicy {
    disk: Disk,
    outside: Option<ArchiveWait>,
    state: StateReader,
}

/// How the leader handles a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteHandling {
    /// Reject the write for lack of disk space.
    NoRoom,
    /// Acknowledge the write once it is applied.
    Taken,
    /// A caller relies on the write: acknowledge it only once it is also archived.
    Promised,
}

impl WritePolicy {
    /// Requires free space on `disk` and, if `outside` is set, that callers' writes are archived before the reply.
    pub fn new(disk: Disk, outside: Option<ArchiveWait>, state: StateReader) -> Self {
        Self {
            disk,
            outside,
            state,
        }
    }

    /// Whether callers' writes wait for the archive. During a membership change, the smaller set of voters decides.
    pub fn waits_for_archive(&self) -> bool {
        self.outside.as_ref().is_some_and(|outside| {
            let stored = self.state.membership();
            let sets = stored.membership().get_joint_config();
            sets.iter().map(BTreeSet::len).min().unwrap_or(0) <= outside.voters_max
        })
    }

    /// The most that one owner may store, if the disks are nearly low.
    pub fn owner_share_bytes(&self) -> Option<u64> {
        self.disk.owner_share_bytes()
    }

    /// Decides how to handle a write. Decodes the command only if the decision depends on its kind.
    pub fn classify(&self, command: &Command) -> WriteHandling {
        let is_tight = self.disk.may_refuse_writes();
        let waits = self.waits_for_archive();
        if !is_tight && !waits {
            return WriteHandling::Taken;
        }
        let kind = command.decode().ok().and_then(|command| command.kind);
        if is_tight && self.disk.refuses(kind.as_ref()) {
            WriteHandling::NoRoom
        } else if waits && kind.is_some_and(|kind| requires_archiving(&kind)) {
            WriteHandling::Promised
        } else {
            WriteHandling::Taken
        }
    }

    /// Waits until the log is archived up to `index`. The caller must apply its own timeout.
    pub async fn wait_archived(&self, index: u64) {
        let Some(outside) = &self.outside else { return };
        let mut archived = outside.archived_index.clone();
        // Once the cluster has enough voters, the archiver returns to its period, and the write has its copies.
        while self.waits_for_archive() {
            let reached = async { archived.wait_for(|kept| *kept >= index).await.is_ok() };
            match tokio::time::timeout(MEMBERSHIP_CHECK_PERIOD, reached).await {
                Ok(true) => return,
                // The archiver stopped with the node, so the entry can never be confirmed.
                Ok(false) => std::future::pending().await,
                Err(_) => {}
            }
        }
    }
}

fn requires_archiving(kind: &Kind) -> bool {
    CommandPolicy::of(kind).archiving == Archiving::Wait
}
