//! Keeps the pool within its limits by evicting idle processes.

use common::caller::Owner;
use supervisor::EngineId;
use supervisor::session::Session;

use super::idle_index::{Cursor, IdleProcess, ProcessKey};
use super::{Chain, WarmPool, WarmProcess};
use crate::eviction::Shortage;

/// From this number on, processes that were restored only for an inspection are evicted first.
const INSPECTED_MAX: usize = 4;

/// A process that no longer counts toward the warm limits, and has yet to be closed.
pub struct EvictedProcess {
    pub session: Session,
    pub chain: Chain,
    pub owner: Owner,
}

impl From<WarmProcess> for EvictedProcess {
    fn from(process: WarmProcess) -> Self {
        Self {
            chain: process.chain.branch(),
            session: process.session,
            owner: process.owner,
        }
    }
}

impl WarmPool {
    /// Removes and returns idle processes that hold about `bytes`.
    pub fn take_bytes(&self, bytes: u64, includes_templates: bool) -> Vec<EvictedProcess> {
        let is_eligible = |idle: &IdleProcess| includes_templates || !idle.is_template;
        let target = self.bytes().saturating_sub(bytes);
        let mut victims = Vec::new();
        while self.bytes() > target
            && let Some(victim) = self.take_eligible(Shortage::Bytes, &is_eligible)
        {
            victims.push(victim.into());
        }
        victims
    }

    /// Removes and returns idle processes until `more` new ones fit within the limits.
    pub fn take_excess(&self, more: usize) -> Vec<EvictedProcess> {
        let mut excess = Vec::new();
        while let Some(shortage) = Shortage::of(
            self.count() + more > self.processes_max,
            self.bytes() > self.config.warm_mb_max << 20,
        ) {
            let Some(victim) = self
                .take_surplus_inspection()
                .or_else(|| self.take_victim(shortage, |_| true))
            else {
                // The remaining processes are all busy, so the limit is exceeded until they finish.
                break;
            };
            excess.push(victim.into());
        }
        excess
    }

    /// Keeps a reader who browses a history from evicting all sessions.
    fn take_surplus_inspection(&self) -> Option<WarmProcess> {
        self.take_idle(&self.idle.oldest_inspected(INSPECTED_MAX)?)
    }

    /// Removes the next process in eviction order, among the idle ones whose engine matches `is_eligible`.
    pub fn take_victim(
        &self,
        shortage: Shortage,
        is_eligible: impl Fn(EngineId) -> bool,
    ) -> Option<WarmProcess> {
        self.take_eligible(shortage, &|idle| is_eligible(idle.engine))
    }

    fn take_eligible(
        &self,
        shortage: Shortage,
        is_eligible: &dyn Fn(&IdleProcess) -> bool,
    ) -> Option<WarmProcess> {
        let mut cursor = Cursor::default();
        loop {
            let victim = self.idle.next_victim(shortage, &mut cursor, is_eligible)?;
            if let Some(process) = self.take_idle(&victim) {
                return Some(process);
            }
        }
    }

    /// Returns `None` if the process is in use, or its session is locked by a run that waits for a run slot.
    fn take_idle(&self, idle: &IdleProcess) -> Option<WarmProcess> {
        match idle.key {
            ProcessKey::Branch(heap) => self.branches().remove(&(heap, idle.used)),
            ProcessKey::Session(id) => {
                let mut slots = self.slots();
                let slot = slots.get(&id)?;
                let process = slot.take_process()?;
                if slot.is_idle() {
                    slots.remove(&id);
                }
                Some(process)
            }
        }
    }
}
