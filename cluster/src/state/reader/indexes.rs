//! Waits for the local indexes, builds them, and reads ranges of their entries.

use std::sync::Arc;

use base::erased::boxed;
use base::names::Name;
use bytes::Bytes;

use super::{PAGE_ROWS_MAX, Page, StateReader};
use crate::proto::OperationProgress;
use crate::state::index::IndexState;
use crate::state::index::keys::join;
use crate::state::machine::blocking;
use crate::state::store::{Store, StoreError};
use crate::state::table::{self, Table};

/// The keys in `from..to`.
#[derive(Clone)]
pub(super) struct KeyRange {
    pub from: Bytes,
    pub to: Bytes,
}

impl KeyRange {
    pub fn with_prefix(prefix: &Bytes) -> Self {
        Self {
            from: prefix.clone(),
            to: table::end_of_prefix(prefix),
        }
    }

    /// Omits the keys up to and including `last`.
    pub fn after(mut self, last: Option<Bytes>) -> Self {
        if let Some(last) = last {
            self.from = self.from.max(join(&last, &[0]));
        }
        self
    }

    /// Reads the first `limit` keys.
    pub fn keys(&self, store: &Store, limit: usize) -> Result<Page<Bytes>, StoreError> {
        let limit = limit.min(PAGE_ROWS_MAX);
        let mut keys = Vec::new();
        store.scan(&self.from, &self.to, |key, _| {
            keys.push(key);
            keys.len() <= limit
        })?;
        let more = keys.len() > limit;
        keys.truncate(limit);
        Ok(Page { rows: keys, more })
    }
}

/// Reads the first `limit` keys with a prefix that follow `after`. The prefix is omitted from both.
pub(super) fn suffixes(
    store: &Store,
    prefix: &Bytes,
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Page<Bytes>, StoreError> {
    let range = KeyRange::with_prefix(prefix).after(after.map(|after| join(prefix, after)));
    Ok(range
        .keys(store, limit)?
        .map(|key| key.slice(prefix.len()..)))
}

/// The stored name that ends a key.
pub(super) fn name_at(key: &[u8], start: usize) -> Name {
    Name::from_stored(&String::from_utf8_lossy(
        key.get(start..).unwrap_or_default(),
    ))
}

impl StateReader {
    /// Completes the indexes. Returns at once if they are complete.
    ///
    /// # Errors
    /// Fails if the database cannot be read or written, a row is corrupt, or the disk is full.
    #[boxed]
    pub async fn build_indexes(&self) -> Result<(), StoreError> {
        self.wait_indexed(Table::Commits).await
    }

    /// Whether the indexes of sessions, tags and tasks are complete, so that queries for them do not wait.
    pub fn has_list_indexes(&self) -> bool {
        self.0.store.is_indexed(Table::Tasks)
    }

    /// Returns the progress of the build, or `None` if the indexes are complete.
    pub(crate) fn index_progress(&self) -> Option<OperationProgress> {
        Some(OperationProgress {
            name: "building the indexes".to_owned(),
            done: self.0.store.index_state().cursor?.rows_done,
            total: IndexState::rows_to_read(&self.counts()),
            unit: "rows".to_owned(),
        })
    }

    /// Every caller takes turns at the build, so none depends on a background task.
    async fn wait_indexed(&self, source: Table) -> Result<(), StoreError> {
        while !self.0.store.is_indexed(source) {
            // Waiting callers must not occupy blocking threads.
            let turn = Arc::clone(&self.0.index_builder).lock_owned().await;
            let store = Arc::clone(&self.0.store);
            blocking(move || {
                let _turn = turn;
                store.build_index_step()
            })
            .await?;
        }
        Ok(())
    }

    /// Runs a query once the indexes of `source` are complete.
    pub(super) async fn read_index<T: Send + 'static>(
        &self,
        source: Table,
        query: impl Fn(&Store) -> Result<T, StoreError> + Send + Sync + 'static,
    ) -> Result<T, StoreError> {
        let query = Arc::new(query);
        loop {
            let installs = self.0.store.installs();
            self.wait_indexed(source).await?;
            let store = Arc::clone(&self.0.store);
            let query = Arc::clone(&query);
            let result = blocking(move || query(&store)).await;
            // A snapshot arrives without indexes, so the result may lack anything.
            if self.0.store.installs() == installs {
                return result;
            }
        }
    }
}
