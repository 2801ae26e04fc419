//! Queries for what depends on an engine. Their cost follows the size of the result.

use base::erased::boxed;
use base::names::Name;
use bytes::Bytes;
use prost::Message;

use super::indexes::suffixes;
use super::{Page, StateReader, read_record};
use crate::proto::{SessionRecord, TagRecord, TaskRecord};
use crate::state::index::keys::{self, Index};
use crate::state::store::{Store, StoreError};
use crate::state::table::{self, Table};

/// How many rows depend on an engine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EngineCounts {
    /// The sessions in the engine.
    pub sessions: u64,
    /// The tags that point at its heaps.
    pub tags: u64,
    /// The unfinished durable programs that started in it.
    pub programs: u64,
}

/// Reads the records whose keys in `table` are the suffixes of an index's entries. Only the last page can be short, so
/// the last record of any other serves as a cursor.
fn records<M: Message + Default>(
    store: &Store,
    prefix: &Bytes,
    table: Table,
    mut after: Option<Bytes>,
    limit: usize,
) -> Result<Page<M>, StoreError> {
    let limit = limit.min(super::PAGE_ROWS_MAX);
    let mut rows = Vec::new();
    loop {
        let page = suffixes(store, prefix, after.as_deref(), limit - rows.len())?;
        for suffix in page.rows {
            let key = match table {
                Table::SessionNames => store
                    .get(&table.key(&[&suffix]))?
                    .map(|id| table::session(&id)),
                _ => Some(table.key(&[&suffix])),
            };
            // A record may be deleted after its entry was read.
            if let Some(key) = key {
                rows.extend(read_record(store, &key)?);
            }
            after = Some(suffix);
        }
        if !page.more || rows.len() == limit {
            return Ok(Page {
                rows,
                more: page.more,
            });
        }
    }
}

impl StateReader {
    async fn indexed_records<M: Message + Default + 'static>(
        &self,
        prefix: Bytes,
        table: Table,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Page<M>, StoreError> {
        let after = after.map(|after| Bytes::copy_from_slice(after.as_bytes()));
        self.read_index(table, move |store| {
            records(store, &prefix, table, after.clone(), limit)
        })
        .await
    }

    /// Counts what depends on an engine, without reading any row.
    ///
    /// # Errors
    /// Fails if the indexes are incomplete and cannot be built.
    #[boxed]
    pub async fn engine_counts(&self, engine: &[u8]) -> Result<EngineCounts, StoreError> {
        let state = self
            .read_index(Table::Tasks, |store| Ok(store.index_state()))
            .await?;
        let count = |index| state.count(&keys::of_engine(index, engine));
        Ok(EngineCounts {
            sessions: count(Index::EngineSessions),
            tags: count(Index::EngineTags),
            programs: count(Index::EnginePrograms),
        })
    }

    /// Lists an engine's sessions in name order, starting after `after`. One that is moving may show its new engine.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn engine_sessions(
        &self,
        engine: &[u8],
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<SessionRecord>, StoreError> {
        let prefix = keys::of_engine(Index::EngineSessions, engine);
        self.indexed_records(
            prefix,
            Table::SessionNames,
            after.map(Name::as_stored),
            limit,
        )
        .await
    }

    /// Lists the first tags that point at an engine's heaps, in name order.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn engine_tags(
        &self,
        engine: &[u8],
        limit: usize,
    ) -> Result<Page<TagRecord>, StoreError> {
        let prefix = keys::of_engine(Index::EngineTags, engine);
        self.indexed_records(prefix, Table::Tags, None, limit).await
    }

    /// Lists an engine's unfinished durable programs in id order, starting after `after`.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn engine_programs(
        &self,
        engine: &[u8],
        after: Option<&str>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        let prefix = keys::of_engine(Index::EnginePrograms, engine);
        self.indexed_records(prefix, Table::Tasks, after, limit)
            .await
    }

    /// Lists the unfinished tasks that start from a session or a heap and have taken no step, in id order, starting
    /// after `after`. [`Self::task_engine`] gives the engine that each would need now.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn unstarted_tasks(
        &self,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        self.indexed_records(Index::UnstartedTasks.key(&[]), Table::Tasks, after, limit)
            .await
    }

    /// Lists the first unfinished durable programs that started in a session, in id order.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn session_programs(
        &self,
        session_id: &[u8],
        limit: usize,
    ) -> Result<Page<TaskRecord>, StoreError> {
        self.indexed_records(
            keys::session_programs(session_id),
            Table::Tasks,
            None,
            limit,
        )
        .await
    }
}
