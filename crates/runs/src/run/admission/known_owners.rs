//! Tracks the owners that may submit runs, so that admission can reserve run slots for them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::state::CallerKeys;
use common::caller::Owner;
use tokio::sync::watch;

use super::recent_owners::RecentOwners;

/// How long an owner without an API key, who uses tokens, is remembered after a run.
const REMEMBERED_FOR: Duration = Duration::from_secs(24 * 3600);

/// The owners who have an API key or a recent run. `admin` is left out, because a cluster of one team also has it.
#[derive(Default)]
pub(super) struct KnownOwners {
    pub keys: Option<watch::Receiver<Arc<CallerKeys>>>,
    recent: RecentOwners,
}

impl KnownOwners {
    pub fn note(&mut self, owner: &Owner, now: Instant) {
        if !owner.is_admin() {
            self.recent.note(owner, now);
        }
    }

    pub fn has_others(&self, owner: &Owner, now: Instant) -> bool {
        self.recent.others_active(owner, now, REMEMBERED_FOR)
            || self.keys.as_ref().is_some_and(|keys| {
                keys.borrow()
                    .owners()
                    .iter()
                    .any(|other| other != owner.record())
            })
    }
}
