//! What an erasure covers, and what it waits for.

use base::chat_names::account_of;
use base::names::Name;
use sha2::{Digest as _, Sha256};

use crate::proto::{ErasureKind, ErasurePhase, ErasureRecord, ErasureTarget};

/// Maximum number of session ids in a target. Older sessions of the name are found through the reflog.
pub(super) const SESSION_IDS_MAX: usize = 32;
/// Maximum number of holders that a report lists.
pub(super) const HOLDERS_MAX: usize = 10;

impl ErasureTarget {
    /// Everything that an owner has.
    pub fn of_owner(owner: &str) -> Self {
        Self {
            kind: ErasureKind::Owner.into(),
            owner: owner.to_owned(),
            ..Self::default()
        }
    }

    /// The session that has a name, and the deleted sessions that had it.
    pub fn of_session(name: &Name) -> Self {
        Self {
            kind: ErasureKind::Session.into(),
            session_digest: Sha256::digest(name.as_stored()).to_vec(),
            ..Self::of_owner(name.owner())
        }
    }

    /// A task, or a schedule with its occurrences.
    pub fn of_task(owner: &str, id: &str) -> Self {
        Self {
            kind: ErasureKind::Task.into(),
            task: id.to_owned(),
            ..Self::of_owner(owner)
        }
    }

    /// Whether the target is this owner as a whole. An owner includes its people in Open WebUI.
    pub fn covers_owner(&self, owner: &str) -> bool {
        self.kind() == ErasureKind::Owner
            && (self.owner == owner || self.owner == account_of(owner))
    }

    /// Whether the target is the session with this name, or its owner.
    pub fn covers_session(&self, name: &Name) -> bool {
        self.covers_owner(name.owner())
            || (self.owner == name.owner()
                && self.session_digest[..] == Sha256::digest(name.as_stored())[..])
    }

    /// Whether the target lists this session id.
    pub fn covers_session_id(&self, id: &[u8]) -> bool {
        self.session_ids.iter().any(|listed| listed == id)
    }

    /// Whether the target is this task, or the schedule that created it.
    pub fn covers_task(&self, id: &str) -> bool {
        self.kind() == ErasureKind::Task
            && id
                .strip_prefix(self.task.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    }

    /// A nonzero hash that is the same in every erasure of this target. It is stored, so it must never change.
    pub(super) fn mark(&self) -> u64 {
        let hash: [u8; 32] = Sha256::new()
            .chain_update(&self.owner)
            .chain_update([0_u8])
            .chain_update(&self.task)
            .chain_update([0_u8])
            .chain_update(&self.session_digest)
            .finalize()
            .into();
        u64::from_be_bytes(std::array::from_fn(|index| hash[index])) | 1
    }
}

impl ErasureRecord {
    /// Whether the node must now stop the target's runs and evict it from its caches.
    pub fn awaits_caches(&self, node: u64) -> bool {
        self.phase() > ErasurePhase::Deleting && self.pending_caches.contains(&node)
    }

    /// Whether the node must now clean its disk.
    pub fn awaits_disk(&self, node: u64) -> bool {
        self.phase() == ErasurePhase::Cleaning
            && self.pending_disks.contains(&node)
            && !self.pending_caches.contains(&node)
    }

    /// Whether the leader must now clean the bucket.
    pub fn awaits_bucket(&self) -> bool {
        self.phase() == ErasurePhase::Cleaning && self.pending_bucket
    }
}
