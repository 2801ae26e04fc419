//! The replies that did not fit into their owner's share, and had to be kept anyway.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::caller::Owner;

/// Kept apart from the shares, so that one owner's debt takes nothing from another's share.
#[derive(Clone, Debug, Default)]
pub(super) struct Debts(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    limit_bytes: AtomicUsize,
    /// The sum of `by_owner`. It changes only under that lock.
    total_bytes: AtomicUsize,
    by_owner: Mutex<HashMap<Owner, usize>>,
    repaid: Notify,
}

/// One reply's debt, which is repaid on drop.
#[derive(Debug)]
pub(super) struct Debt {
    debts: Debts,
    owner: Owner,
    bytes: usize,
}

impl Debts {
    pub fn set_limit(&self, limit_bytes: usize) {
        if self.0.limit_bytes.swap(limit_bytes, Ordering::Relaxed) < limit_bytes {
            self.0.repaid.notify_waiters();
        }
    }

    pub fn total(&self) -> usize {
        self.0.total_bytes.load(Ordering::Relaxed)
    }

    pub fn add(&self, owner: Owner, bytes: usize) -> Debt {
        let mut by_owner = self.by_owner();
        *by_owner.entry(owner.clone()).or_default() += bytes;
        self.0.total_bytes.fetch_add(bytes, Ordering::Relaxed);
        Debt {
            debts: self.clone(),
            owner,
            bytes,
        }
    }

    /// Whether all debts together exceed the limit, and this owner's exceed an equal part of it.
    pub fn is_overdrawn(&self, owner: &Owner) -> bool {
        let limit_bytes = self.0.limit_bytes.load(Ordering::Relaxed);
        if self.total() <= limit_bytes {
            return false;
        }
        let by_owner = self.by_owner();
        let own_bytes = by_owner.get(&owner.account());
        own_bytes.is_some_and(|&own_bytes| own_bytes > limit_bytes / by_owner.len())
    }

    /// Waits until the owner is not overdrawn.
    pub async fn repaid(&self, owner: &Owner) {
        loop {
            let mut repaid = pin!(self.0.repaid.notified());
            repaid.as_mut().enable();
            if !self.is_overdrawn(owner) {
                return;
            }
            repaid.await;
        }
    }

    fn by_owner(&self) -> MutexGuard<'_, HashMap<Owner, usize>> {
        let by_owner = self.0.by_owner.lock();
        by_owner.unwrap_or_else(PoisonError::into_inner)
    }
}

impl Debt {
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Debt {
    fn drop(&mut self) {
        let shared = &self.debts.0;
        let mut by_owner = self.debts.by_owner();
        let own_bytes = by_owner.get_mut(&self.owner).expect("a debt is recorded");
        *own_bytes -= self.bytes;
        if *own_bytes == 0 {
            by_owner.remove(&self.owner);
        }
        shared.total_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        drop(by_owner);
        shared.repaid.notify_waiters();
    }
}
