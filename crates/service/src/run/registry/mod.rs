//! The executions that callers can look up, bounded by count, age and size.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use common::config::RunConfig;

use super::key::{Digest, Key};
use super::record::{ExecutionRecord, Retention};
use super::{Error, ExecutionId, ListCursor, ListPage};
use crate::sessions::Scope;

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
    /// Finished executions whose caller has received the result, in order of completion.
    answered: VecDeque<RetainedExecution>,
    /// Finished executions that a caller will fetch later, or that have an idempotency key.
    awaited: VecDeque<RetainedExecution>,
    kept_bytes: u64,
    unfinished: usize,
}

struct RetainedExecution {
    record: Arc<ExecutionRecord>,
    expires: Instant,
    bytes: u64,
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
        while table.by_id.len() > self.executions_max && table.evict_oldest(&mut evicted) {}
        drop(table);
        Ok(Inserted::New(record, admitted))
    }

    /// Calls `action` unless an execution has this key. No execution is inserted during the call.
    pub fn unless_known<T>(&self, key: &Key, action: impl FnOnce() -> T) -> Option<T> {
        let table = self.table();
        (!table.keys.contains_key(key)).then(action)
    }

    /// Whether a run with an idempotency key ended in this scope without a commit, and is still retained.
    pub fn has_uncommitted_key(&self, scope: Scope) -> bool {
        self.table().uncommitted.contains_key(&scope)
    }

    /// Records that an execution has finished. Its size now counts toward the limit, and its retention period starts.
    pub fn finished(&self, record: &Arc<ExecutionRecord>, kept_bytes: u64) {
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
        let keyed = record.key.is_some();
        let ttl = if keyed {
            self.keyed_ttl
        } else {
            self.execution_ttl
        };
        let kept = RetainedExecution {
            record: Arc::clone(record),
            expires: Instant::now() + ttl,
            bytes: kept_bytes,
        };
        table.kept_bytes += kept_bytes;
        if keyed || record.retention == Retention::Awaited {
            table.awaited.push_back(kept);
        } else {
            table.answered.push_back(kept);
        }
        while (table.kept_bytes > self.kept_bytes_max || table.by_id.len() > self.executions_max)
            && table.evict_oldest(&mut evicted)
        {}
        drop(table);
    }

    /// Removes the executions whose retention period has passed.
    pub fn expire(&self, now: Instant) {
        let mut evicted = Vec::new();
        let mut table = self.table();
        while table
            .answered
            .front()
            .is_some_and(|kept| kept.expires <= now)
        {
            let kept = table.answered.pop_front();
            table.forget(kept, &mut evicted);
        }
        // This queue mixes two retention periods, so every entry must be checked. Only the periodic sweep does this,
        // and the queue is bounded.
        let awaited = std::mem::take(&mut table.awaited);
        for kept in awaited {
            if kept.expires <= now {
                table.forget(Some(kept), &mut evicted);
            } else {
                table.awaited.push_back(kept);
            }
        }
        drop(table);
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
        let records: Vec<_> = self.table().by_order.values().cloned().collect();
        records
            .into_iter()
            .filter(|record| !record.status().is_final())
            .collect()
    }

    pub fn unfinished_count(&self) -> usize {
        self.table().unfinished
    }

    /// The number of executions, and the memory used by the finished ones.
    pub fn size(&self) -> (usize, u64) {
        let table = self.table();
        (table.by_id.len(), table.kept_bytes)
    }
}

impl Table {
    /// Evicts the execution that finished first, preferring those whose caller has the result. It is moved to
    /// `evicted`, so that it is freed after the lock is released. Returns false if there is nothing to evict.
    fn evict_oldest(&mut self, evicted: &mut Vec<RetainedExecution>) -> bool {
        let kept = self
            .answered
            .pop_front()
            .or_else(|| self.awaited.pop_front());
        let some = kept.is_some();
        self.forget(kept, evicted);
        some
    }

    fn forget(&mut self, kept: Option<RetainedExecution>, evicted: &mut Vec<RetainedExecution>) {
        let Some(kept) = kept else {
            return;
        };
        self.kept_bytes -= kept.bytes;
        self.by_id.remove(&kept.record.id);
        self.by_order.remove(&kept.record.order);
        if let Some(key) = &kept.record.key {
            if let Some(scope) = key.scope
                && self.uncommitted.get(&scope) == Some(&kept.record.id)
            {
                self.uncommitted.remove(&scope);
            }
            // A released key may belong to another execution by now.
            if self
                .keys
                .get(key)
                .is_some_and(|(_, holder)| holder.id == kept.record.id)
            {
                self.keys.remove(key);
            }
        }
        evicted.push(kept);
    }
}

#[cfg(test)]
mod tests;
