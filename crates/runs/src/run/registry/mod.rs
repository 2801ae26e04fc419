//! The executions that callers can look up, bounded by count, age and size.
//!
//! * `retained`: the order in which finished executions are evicted.

mod retained;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use common::config::RunConfig;
use sessions::Scope;

use self::retained::{Measure, RetainedExecution, RetainedExecutions};
use super::error::Error;
use super::id::ExecutionId;
use super::key::{Digest, Key};
use super::record::ExecutionRecord;
use super::types::{ListCursor, ListPage};

/// All executions known to this node.
pub(super) struct Registry {
    executions_max: usize,
    kept_bytes_max: u64,
    execution_ttl: Duration,
    /// Executions with an idempotency key are retained for at least the key's guaranteed lifetime.
    keyed_ttl: Duration,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    by_id: HashMap<ExecutionId, Arc<ExecutionRecord>>,
    by_order: BTreeMap<u64, Arc<ExecutionRecord>>,
    keys: HashMap<Key, (Digest, Arc<ExecutionRecord>)>,
    /// For each scope, the latest finished execution whose idempotency key only this node knows.
    uncommitted: HashMap<Scope, ExecutionId>,
    orders: u64,
    retained: RetainedExecutions,
    retained_bytes: u64,
    unfinished: usize,
}

/// The result of an insertion.
pub(super) enum Inserted<T> {
    /// A new execution and the result of its admission.
    New(Arc<ExecutionRecord>, T),
    /// The existing execution with the same idempotency key.
    Known(Arc<ExecutionRecord>),
}

impl Registry {
    pub fn new(config: &RunConfig) -> Self {
        let execution_ttl = Duration::from_secs(config.execution_ttl_secs);
        let idempotency_ttl = Duration::from_secs(config.idempotency_ttl_secs);
        Self {
            executions_max: config.executions_max,
            kept_bytes_max: config.kept_bytes_max,
            execution_ttl,
            keyed_ttl: execution_ttl.max(idempotency_ttl),
            table: Mutex::default(),
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the execution with this idempotency key, or creates one if it is admitted. Concurrent requests with the
    /// same key yield one execution.
    pub fn insert<T>(
        &self,
        key: Option<(Key, Digest)>,
        admit: impl FnOnce() -> Result<T, Error>,
        make: impl FnOnce(&T, u64, Option<Key>) -> ExecutionRecord,
    ) -> Result<Inserted<T>, Error> {
        let mut evicted = Vec::new();
        let mut table = self.table();
        if let Some((key, digest)) = &key
            && let Some((known, record)) = table.keys.get(key)
        {
            return if known == digest {
                Ok(Inserted::Known(Arc::clone(record)))
            } else {
                Err(Error::IdempotencyConflict { id: record.id })
            };
        }
        let admitted = admit()?;
        table.orders += 1;
        let order = table.orders;
        let record = Arc::new(make(
            &admitted,
            order,
            key.as_ref().map(|(key, _)| key.clone()),
        ));
        if let Some((key, digest)) = key {
            table.keys.insert(key, (digest, Arc::clone(&record)));
        }
        table.by_id.insert(record.id, Arc::clone(&record));
        table.by_order.insert(order, Arc::clone(&record));
        table.unfinished += 1;
        self.evict_excess(&mut table, &mut evicted);
        drop(table);
        Ok(Inserted::New(record, admitted))
    }

    /// Calls `action` unless an execution has this key. No execution is inserted during the call.
    pub(crate) fn unless_known<T>(&self, key: &Key, action: impl FnOnce() -> T) -> Option<T> {
        let table = self.table();
        (!table.keys.contains_key(key)).then(action)
    }

    /// Whether a run with an idempotency key ended in this scope without a commit, and is still retained.
    pub(crate) fn has_uncommitted_key(&self, scope: Scope) -> bool {
        self.table().uncommitted.contains_key(&scope)
    }

    /// Records that an execution has finished. Its size now counts toward the limit, and its retention period starts.
    pub fn finished(&self, record: &Arc<ExecutionRecord>, retained_bytes: u64) {
        let mut evicted = Vec::new();
        let mut table = self.table();
        table.unfinished -= 1;
        if record.may_run_again()
            && let Some(key) = &record.key
        {
            // Nothing ran, so a retry with the same key may run the code.
            table.keys.remove(key);
        } else if let Some(scope) = record.key.as_ref().and_then(|key| key.scope)
            && !record.is_committed.load(Ordering::Relaxed)
        {
            table.uncommitted.insert(scope, record.id);
        }
        let ttl = if record.key.is_some() {
            self.keyed_ttl
        } else {
            self.execution_ttl
        };
        let retained = RetainedExecution {
            record: Arc::clone(record),
            expires: Instant::now() + ttl,
            bytes: retained_bytes,
        };
        table.retained_bytes += retained_bytes;
        table.retained.push(retained);
        self.evict_excess(&mut table, &mut evicted);
        drop(table);
    }

    fn evict_excess(&self, table: &mut Table, evicted: &mut Vec<RetainedExecution>) {
        while table.retained_bytes > self.kept_bytes_max && table.evict(Measure::Bytes, evicted) {}
        while table.by_id.len() > self.executions_max && table.evict(Measure::Count, evicted) {}
    }

    /// Stops answering retries with this execution. It can still be looked up by its id.
    pub(crate) fn release_key(&self, record: &ExecutionRecord) {
        self.table().release_key(record);
    }

    /// Removes the executions whose retention period has passed.
    pub fn expire(&self, now: Instant) {
        let mut evicted = Vec::new();
        let mut table = self.table();
        for retained in table.retained.take_expired(now) {
            table.forget(retained, &mut evicted);
        }
        drop(table);
    }

    /// Removes those of the executions that have finished, and returns whether all are gone.
    pub fn remove(&self, ids: &HashSet<ExecutionId>) -> bool {
        let mut evicted = Vec::new();
        let mut table = self.table();
        for retained in table
            .retained
            .take_matching(|record| ids.contains(&record.id))
        {
            table.forget(retained, &mut evicted);
        }
        !ids.iter().any(|id| table.by_id.contains_key(id))
    }

    /// All executions, oldest first.
    pub fn all(&self) -> Vec<Arc<ExecutionRecord>> {
        self.table().by_order.values().cloned().collect()
    }

    pub fn get(&self, id: &ExecutionId) -> Result<Arc<ExecutionRecord>, Error> {
        let found = self.table().by_id.get(id).cloned();
        found.ok_or(Error::NotFound { id: *id })
    }

    /// Returns a page of records, newest first, and the cursor for the next page.
    pub fn list(&self, page: &ListPage) -> (Vec<Arc<ExecutionRecord>>, Option<ListCursor>) {
        /// Number of records examined per acquisition of the lock.
        const CHUNK: usize = 256;
        let mut before = page.after.map_or(u64::MAX, |cursor| cursor.0);
        let mut found = Vec::new();
        loop {
            let chunk: Vec<_> = {
                let table = self.table();
                let older = table.by_order.range(..before).rev();
                older
                    .take(CHUNK)
                    .map(|(_, record)| Arc::clone(record))
                    .collect()
            };
            let whole = chunk.len() == CHUNK;
            for record in chunk {
                if found.len() == page.limit {
                    return (found, Some(ListCursor(before)));
                }
                before = record.order;
                let is_wanted = page.status.is_none_or(|status| record.status() == status)
                    && page
                        .owner
                        .as_ref()
                        .is_none_or(|owner| record.owner == *owner);
                if is_wanted {
                    found.push(record);
                }
            }
            if !whole {
                return (found, None);
            }
        }
    }

    /// The executions that have not finished.
    pub fn unfinished(&self) -> Vec<Arc<ExecutionRecord>> {
        self.all()
            .into_iter()
            .filter(|record| !record.status().is_final())
            .collect()
    }

    pub(crate) fn unfinished_count(&self) -> usize {
        self.table().unfinished
    }

    /// The number of executions, and the memory used by the finished ones.
    pub fn size(&self) -> (usize, u64) {
        let table = self.table();
        (table.by_id.len(), table.retained_bytes)
    }
}

impl Table {
    /// Moves an execution to `evicted`, so that it is freed after the lock is released. Returns false if there is
    /// nothing to evict.
    fn evict(&mut self, measure: Measure, evicted: &mut Vec<RetainedExecution>) -> bool {
        let Some(retained) = self.retained.pop(measure) else {
            return false;
        };
        self.forget(retained, evicted);
        true
    }

    fn forget(&mut self, retained: RetainedExecution, evicted: &mut Vec<RetainedExecution>) {
        self.retained_bytes -= retained.bytes;
        self.by_id.remove(&retained.record.id);
        self.by_order.remove(&retained.record.order);
        self.release_key(&retained.record);
        evicted.push(retained);
    }

    fn release_key(&mut self, record: &ExecutionRecord) {
        if let Some(key) = &record.key {
            if let Some(scope) = key.scope
                && self.uncommitted.get(&scope) == Some(&record.id)
            {
                self.uncommitted.remove(&scope);
            }
            // A released key may belong to another execution by now.
            if self
                .keys
                .get(key)
                .is_some_and(|(_, holder)| holder.id == record.id)
            {
                self.keys.remove(key);
            }
        }
    }
}

#[cfg(test)]
mod tests;
