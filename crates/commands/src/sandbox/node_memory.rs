//! Enters a command in the node's memory budget, and notices when it loses a process for lack of that memory.

use std::sync::Arc;

use supervisor::memory_budget::{ClaimKind, Consumer, MemoryClaim, MemoryUsage};

use super::running::Control;
use super::types::CommandSpec;

/// The claim of one command, or of one kept sandbox.
pub(super) struct CommandMemory {
    claim: MemoryClaim,
    /// A command's own cgroup counts its kills exactly, whereas the node's counter includes those of other commands.
    has_own_cgroup: bool,
    /// The kernel's kills up to the previous check. It counts a kill before the victim's memory is gone.
    earlier_kills: u64,
    last_kills: u64,
    last_bytes: u64,
}

impl Consumer for Control {
    fn stop(&self) {
        self.kill();
    }
}

impl CommandMemory {
    pub fn new(spec: &CommandSpec, is_kept: bool, has_own_cgroup: bool) -> Option<Self> {
        let (budget, owner) = spec.memory.as_ref()?;
        let kind = if is_kept {
            ClaimKind::Kept
        } else {
            ClaimKind::Command
        };
        let kills = budget.kernel_kills();
        Some(Self {
            claim: budget.claim(owner, kind),
            has_own_cgroup,
            earlier_kills: kills,
            last_kills: kills,
            last_bytes: 0,
        })
    }

    /// Reports a measurement. Returns whether the kernel has killed one of the processes, which a pipeline would hide.
    pub fn check(&mut self, usage: MemoryUsage, control: &Arc<Control>) -> bool {
        self.claim.report(usage, || Some(Arc::clone(control) as _));
        self.has_lost_process(usage.bytes)
    }

    /// Returns whether the command, whose processes have exited, was ended by the budget or the kernel.
    pub fn finish(mut self) -> bool {
        self.claim.detach() || self.has_lost_process(0)
    }

    /// The kernel does not name its victim, but it picks a large process, so the victim's command shrinks.
    fn has_lost_process(&mut self, bytes: u64) -> bool {
        if self.has_own_cgroup {
            return false;
        }
        let budget = self.claim.budget();
        let kills = budget.kernel_kills();
        let freed_bytes = self.last_bytes.saturating_sub(bytes);
        let is_victim = kills > self.earlier_kills && budget.is_large(freed_bytes);
        self.earlier_kills = std::mem::replace(&mut self.last_kills, kills);
        self.last_bytes = bytes;
        is_victim
    }
}
