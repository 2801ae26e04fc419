//! An in-memory index of sessions, for searching them by text or label, sorting them by last use and expiring them.
//!
//! The first search builds the index, so a node that nobody searches pays nothing. Afterwards, applying an entry only
//! notes which rows changed, and the next search reads those rows again.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use base::names::Name;
use bytes::Bytes;
use prost::Message as _;

use super::store::{Store, StoreError};
use super::table::{self, Table};
use crate::proto::{CommitRecord, SessionRecord};

/// Maximum number of changed rows to track. Beyond it, the next search rebuilds the index.
const CHANGES_MAX: usize = 65_536;

/// The conditions and order of a search for sessions.
#[derive(Clone, Debug, Default)]
pub struct SessionSearch {
    /// The owner as stored in records, or `None` for all owners.
    pub owner: Option<String>,
    /// The prefix of the name, without its owner.
    pub prefix: String,
    /// Words that must all occur in the session's name or labels, ignoring case.
    pub text: String,
    /// The labels that the session must have.
    pub labels: BTreeMap<String, String>,
    /// Whether the most recently used session comes first. Otherwise, sessions are sorted by name.
    pub is_recent_first: bool,
    /// The last result of the previous page.
    pub after: Option<SessionMatch>,
}

/// A search result, which also identifies its position among the results.
#[derive(Clone, Debug)]
pub struct SessionMatch {
    /// The session's name.
    pub name: Name,
    /// The time of its last use, in milliseconds since the Unix epoch.
    pub used_ms: u64,
}

impl SessionSearch {
    fn sort_key<'a>(&self, session: &'a SessionMatch) -> (Reverse<u64>, bool, &'a Name) {
        let used_ms = if self.is_recent_first {
            session.used_ms
        } else {
            0
        };
        // As in other lists, `admin` comes before the other owners.
        (
            Reverse(used_ms),
            !session.name.owner().is_empty(),
            &session.name,
        )
    }
}

/// The keys of the session rows that changed since the last search. `None` means that the index must be rebuilt.
#[derive(Default)]
pub(super) struct SessionChanges(Mutex<Option<HashSet<Bytes>>>);

impl SessionChanges {
    /// Notes changed rows. The changes must already be readable.
    pub fn record(&self, keys: &[Bytes]) {
        let mut tracked = self.lock();
        let Some(changed) = tracked.as_mut() else {
            return;
        };
        changed.extend(keys.iter().cloned());
        if changed.len() > CHANGES_MAX {
            *tracked = None;
        }
    }

    /// Makes the next search rebuild the index.
    pub fn invalidate(&self) {
        *self.lock() = None;
    }

    fn lock(&self) -> MutexGuard<'_, Option<HashSet<Bytes>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct IndexedSession {
    position: SessionMatch,
    lowercase_text: String,
    labels: BTreeMap<String, String>,
    /// 0 if the session has no timeout of its own, or is in use.
    idle_secs: u64,
}

/// All sessions, by row key.
#[derive(Default)]
pub(super) struct SessionIndex(HashMap<Bytes, IndexedSession>);

impl SessionIndex {
    /// Brings the index up to date. Blocks on the disk.
    pub fn refresh(&mut self, store: &Store, changes: &SessionChanges) -> Result<(), StoreError> {
        // Tracking restarts before any row is read, so a concurrent change is read again next time.
        let changed = changes.lock().replace(HashSet::new());
        let result = match changed {
            Some(keys) => keys.into_iter().try_for_each(|key| {
                let row = store.get(&key)?;
                self.update(store, key, row)
            }),
            None => self.rebuild(store),
        };
        result.inspect_err(|_| changes.invalidate())
    }

    fn rebuild(&mut self, store: &Store) -> Result<(), StoreError> {
        self.0.clear();
        let mut result = Ok(());
        store.scan(
            &Table::Sessions.key(&[]),
            &Table::Sessions.end(),
            |key, row| {
                result = self.update(store, key, Some(row));
                result.is_ok()
            },
        )?;
        result
    }

    fn update(&mut self, store: &Store, key: Bytes, row: Option<Bytes>) -> Result<(), StoreError> {
        let Some(row) = row else {
            self.0.remove(&key);
            return Ok(());
        };
        let record =
            SessionRecord::decode(row).map_err(|source| StoreError::malformed(&key, source))?;
        let head_key = table::commit(&record.heap_id);
        let head = store.get(&head_key)?.map(CommitRecord::decode).transpose();
        let head = head.map_err(|source| StoreError::malformed(&head_key, source))?;
        let name = Name::from_stored(&record.name);
        let mut text = name.plain().to_owned();
        for (label, value) in &record.labels {
            text.extend([" ", label.as_str(), "=", value.as_str()]);
        }
        let idle_secs = if record.is_held() {
            0
        } else {
            record.idle_secs
        };
        let session = IndexedSession {
            lowercase_text: text.to_lowercase(),
            position: SessionMatch {
                name,
                used_ms: record.last_used_ms(head.as_ref()),
            },
            labels: record.labels,
            idle_secs,
        };
        self.0.insert(key, session);
        Ok(())
    }

    /// Returns the names of the sessions whose own idle timeout has passed. The list has no limit but the size of this
    /// index, because the caller may have to skip any number of them.
    pub fn expired(&self, now_ms: u64) -> Vec<Name> {
        self.0
            .values()
            .filter(|session| {
                let unused_ms = now_ms.saturating_sub(session.position.used_ms);
                session.idle_secs > 0 && unused_ms > session.idle_secs.saturating_mul(1000)
            })
            .map(|session| session.position.name.clone())
            .collect()
    }

    /// Returns the first `limit` results.
    pub fn search(&self, search: &SessionSearch, limit: usize) -> Vec<SessionMatch> {
        let text = search.text.to_lowercase();
        let words: Vec<&str> = text.split_whitespace().collect();
        let after = search.after.as_ref().map(|last| search.sort_key(last));
        let mut found = Vec::new();
        for session in self.0.values() {
            let name = &session.position.name;
            let key = search.sort_key(&session.position);
            if after.is_none_or(|after| key > after)
                && search
                    .owner
                    .as_deref()
                    .is_none_or(|owner| owner == name.owner())
                && name.plain().starts_with(&search.prefix)
                && search
                    .labels
                    .iter()
                    .all(|(label, value)| session.labels.get(label) == Some(value))
                && words
                    .iter()
                    .all(|word| session.lowercase_text.contains(*word))
            {
                found.push((key, &session.position));
            }
        }
        if found.len() > limit {
            found.select_nth_unstable_by_key(limit, |(key, _)| *key);
            found.truncate(limit);
        }
        found.sort_unstable_by_key(|(key, _)| *key);
        found
            .into_iter()
            .map(|(_, position)| position.clone())
            .collect()
    }
}

impl SessionRecord {
    /// Whether an agent or a waiting task keeps the session from expiring.
    pub(crate) fn is_held(&self) -> bool {
        !self.agent.is_empty() || !self.waiting_tasks.is_empty()
    }

    /// The time of the session's creation or its latest claim, reset or run, whichever is last. `head` is the commit
    /// of its heap.
    pub fn last_used_ms(&self, head: Option<&CommitRecord>) -> u64 {
        let committed_ms = head.map_or(0, |commit| commit.committed_ms);
        self.created_ms
            .max(self.claimed_ms)
            .max(self.reset_ms)
            .max(committed_ms)
    }
}
