//! Tracks which blob records have changed, so that the blob service need not scan them all.

use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::table;

/// Tracking stops after this many unread changes.
const CHANGES_MAX: usize = 65_536;

/// The hashes of the changed records, or `None` if changes were missed.
#[derive(Default)]
pub(super) struct BlobChanges(Mutex<Option<HashSet<Bytes>>>);

impl BlobChanges {
    /// Notes the keys of changed rows. The changes must already be readable.
    pub fn record(&self, keys: &[Bytes]) {
        if keys.is_empty() {
            return;
        }
        let prefix_bytes = table::blob(&[]).len();
        let mut tracked = self.lock();
        if let Some(changed) = tracked.as_mut() {
            changed.extend(keys.iter().map(|key| key.slice(prefix_bytes..)));
        }
        tracked.take_if(|changed| changed.len() > CHANGES_MAX);
    }

    pub fn invalidate(&self) {
        *self.lock() = None;
    }

    pub fn take(&self) -> Option<HashSet<Bytes>> {
        self.lock().replace(HashSet::new())
    }

    fn lock(&self) -> MutexGuard<'_, Option<HashSet<Bytes>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
