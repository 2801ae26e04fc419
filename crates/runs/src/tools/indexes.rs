//! Caches the [`ToolIndex`] of each catalog, so that a schema is compiled once and not for every call.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use common::caller::Owner;
use mcp_client::Catalog;
use mcp_client::index::ToolIndex;

/// The indexes of the catalogs that connections currently hold, oldest first.
#[derive(Default)]
pub(super) struct Indexes(Mutex<Vec<Entry>>);

struct Entry {
    catalog: Weak<Catalog>,
    server: String,
    /// An owner that has used the catalog. A shared server has an entry for each.
    owner: Owner,
    index: Arc<ToolIndex>,
}

impl Indexes {
    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the index of a catalog that `owner` got from `server`.
    pub fn of(&self, owner: &Owner, server: &str, catalog: &Arc<Catalog>) -> Arc<ToolIndex> {
        let mut entries = self.entries();
        let is_same = |it: &&Entry| it.catalog.as_ptr() == Arc::as_ptr(catalog);
        if let Some(entry) = entries.iter().filter(is_same).find(|it| it.owner == *owner) {
            return Arc::clone(&entry.index);
        }
        let index = match entries.iter().find(is_same) {
            Some(entry) => Arc::clone(&entry.index),
            None => Arc::new(ToolIndex::new(server, catalog)),
        };
        entries.retain(|it| it.catalog.strong_count() > 0);
        entries.push(Entry {
            catalog: Arc::downgrade(catalog),
            server: server.to_owned(),
            owner: owner.clone(),
            index: Arc::clone(&index),
        });
        index
    }

    /// Removes the indexes of closed connections.
    pub fn remove_unused(&self) {
        self.entries()
            .retain(|entry| entry.catalog.strong_count() > 0);
    }

    /// The latest index that `owner` got from `server`, if that connection still has the same tools.
    pub fn latest(&self, owner: &Owner, server: &str) -> Option<Arc<ToolIndex>> {
        let entries = self.entries();
        let mut current = entries
            .iter()
            .rev()
            .filter(|it| it.catalog.strong_count() > 0);
        let entry = current.find(|it| it.owner == *owner && it.server == server)?;
        Some(Arc::clone(&entry.index))
    }
}
