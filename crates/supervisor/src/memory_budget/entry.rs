//! What the ledger knows about one user of memory.

use std::sync::Arc;
use std::time::Instant;

use common::caller::Owner;

/// The processes behind a claim. The methods only send signals.
pub trait Consumer: Send + Sync {
    /// Kills the processes.
    fn stop(&self);

    /// Suspends or resumes the processes, if they support that.
    fn set_paused(&self, _is_paused: bool) {}
}

/// What a claim is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimKind {
    /// A worker process.
    Run,
    /// A shell command, which cannot be paused.
    Command,
    /// Processes that stay between commands. Nothing waits for their end.
    Kept,
    /// Work inside the node, such as folding a heap.
    Restore,
}

/// A measurement of a claim's processes.
#[derive(Clone, Copy, Debug)]
pub struct MemoryUsage {
    /// The memory that stopping them would free.
    pub bytes: u64,
    /// Their own limit.
    pub bytes_max: u64,
    /// Whether their work has had no effect so far, and so can be repeated.
    pub may_repeat: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// It has no process to stop: it is about to start, or is being committed.
    Unattached,
    Running,
    Paused,
    /// The node is reading the process, which no longer grows.
    Capturing,
    /// The process has been killed, and its memory is being freed.
    Stopped,
    /// It has waited since this time for its reservation.
    Waiting(Instant),
}

pub(super) struct Entry {
    pub owner: Owner,
    pub kind: ClaimKind,
    pub stage: Stage,
    pub consumer: Option<Arc<dyn Consumer>>,
    pub usage: MemoryUsage,
    /// The memory of the session that the run was forked from.
    pub session_bytes: u64,
    /// The memory that it waits for, or was granted.
    pub reserved_bytes: u64,
    pub stops: u32,
    /// The stops that no other large user of memory explains.
    pub lone_stops: u32,
}

impl Entry {
    pub fn new(owner: Owner, kind: ClaimKind) -> Self {
        Self {
            owner,
            kind,
            stage: Stage::Unattached,
            consumer: None,
            usage: MemoryUsage {
                bytes: 0,
                bytes_max: 0,
                may_repeat: false,
            },
            session_bytes: 0,
            reserved_bytes: 0,
            stops: 0,
            lone_stops: 0,
        }
    }

    pub fn bytes(&self) -> u64 {
        self.usage.bytes + self.session_bytes
    }

    pub fn is_waiting(&self) -> bool {
        matches!(self.stage, Stage::Waiting(_))
    }

    pub fn can_stop(&self) -> bool {
        matches!(
            self.stage,
            Stage::Running | Stage::Paused | Stage::Capturing
        )
    }

    /// The memory that was granted, and that the kernel does not count yet.
    pub fn promised_bytes(&self) -> u64 {
        if self.is_waiting() {
            return 0;
        }
        self.reserved_bytes.saturating_sub(self.bytes())
    }

    /// How much a growing process may add soon: as much again, within its limit.
    pub fn growth_bytes(&self) -> u64 {
        if self.kind == ClaimKind::Kept || !matches!(self.stage, Stage::Running | Stage::Paused) {
            return 0;
        }
        let usage = self.usage;
        usage.bytes.min(usage.bytes_max.saturating_sub(usage.bytes))
    }

    /// Queues a stopped run for twice what it had reached. A run at its limit needs a quarter more for its delta.
    pub fn queue_repeat(&mut self, now: Instant) {
        let bytes_max = self
            .usage
            .bytes_max
            .saturating_add(self.usage.bytes_max / 4);
        let expected = (2 * self.usage.bytes).min(bytes_max) + self.session_bytes;
        self.reserved_bytes = self.reserved_bytes.max(expected);
        self.usage.bytes = 0;
        self.session_bytes = 0;
        self.stage = Stage::Waiting(now);
    }

    /// Moves to a stage in which the process, if it has one, is not suspended.
    pub fn enter(&mut self, stage: Stage) {
        if self.stage == Stage::Paused {
            self.signal(|consumer| consumer.set_paused(false));
        }
        self.stage = stage;
    }

    pub fn pause(&mut self) {
        if self.stage == Stage::Running && self.kind == ClaimKind::Run {
            self.signal(|consumer| consumer.set_paused(true));
            self.stage = Stage::Paused;
        }
    }

    pub fn stop(&mut self) {
        self.signal(|consumer| consumer.stop());
        self.stage = Stage::Stopped;
    }

    fn signal(&self, send: impl FnOnce(&dyn Consumer)) {
        if let Some(consumer) = &self.consumer {
            send(&**consumer);
        }
    }
}
