//! Searches sessions by text or label, and sorts them by last use.
//!
//! Several indexes can answer a search, and only reading them shows which one is selective. The search therefore
//! advances one *plan* for each of them in turn, and ends with the first that finishes.

use std::collections::{BTreeMap, HashSet};

use base::erased::boxed;
use base::names::Name;
use bytes::Bytes;

use super::indexes::{KeyRange, name_at};
use super::{StateReader, read_record};
use crate::proto::{CommitRecord, SessionRecord};
use crate::state::index::keys::{self, Index, join};
use crate::state::store::{Store, StoreError};
use crate::state::table::{self, Table};

/// A plan's turn ends once it has cost as much as reading this many index entries.
const TURN_COST: usize = 4096;
/// The cost of looking up a session, relative to that of an index entry.
const LOOKUP_COST: usize = 64;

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

/// A range of one index.
struct Walk {
    range: KeyRange,
    index: Index,
    /// The position of the listed name in each key.
    name_at: usize,
    /// The number of further matches after which the rest is irrelevant. `None` if the order is not that of the results.
    wanted: Option<usize>,
}

/// Walks that together find all results.
type Plan = Vec<Walk>;

struct Searcher<'a> {
    store: &'a Store,
    search: &'a SessionSearch,
    words: Vec<String>,
    limit: usize,
    after: Option<Bytes>,
    /// The best matches so far, by their position.
    found: BTreeMap<Bytes, SessionMatch>,
}

impl SessionSearch {
    /// A key that sorts like the results.
    fn position(&self, session: &SessionMatch) -> Bytes {
        let listed = keys::listed_name(&session.name);
        if self.is_recent_first {
            join(&keys::latest_first(session.used_ms), &listed)
        } else {
            listed
        }
    }
}

impl Searcher<'_> {
    fn plans(&self) -> Vec<Plan> {
        let search = self.search;
        let mut plans = Vec::new();
        if search.is_recent_first {
            plans.push(self.plan_by_use());
        }
        for (name, value) in &search.labels {
            plans.push(self.plan_by_name(Index::SessionLabels, &keys::session_label(name, value)));
        }
        if plans.is_empty() || !self.words.is_empty() || !search.prefix.is_empty() {
            plans.push(self.plan_by_name(Index::SessionTexts, &Index::SessionTexts.key(&[])));
        }
        plans
    }

    fn ordered(&self, range: KeyRange, prefix: &[u8]) -> KeyRange {
        range.after(self.after.as_ref().map(|after| join(prefix, after)))
    }

    fn plan_by_use(&self) -> Plan {
        let owners = match &self.search.owner {
            Some(owner) => vec![Some(owner.as_str())],
            None => vec![Some(""), None],
        };
        let prefixes = owners.into_iter().map(keys::session_uses);
        prefixes
            .map(|prefix| Walk {
                range: self.ordered(KeyRange::with_prefix(&prefix), &prefix),
                index: Index::SessionUses,
                name_at: prefix.len() + 8,
                wanted: Some(self.limit),
            })
            .collect()
    }

    fn plan_by_name(&self, index: Index, prefix: &[u8]) -> Plan {
        let search = self.search;
        let owner = search.owner.as_deref().unwrap_or_default();
        let mut starts = vec![keys::listed_name(&Name::new(owner, &search.prefix))];
        if search.owner.is_none() {
            starts.push(Bytes::from_static(&[1]));
        }
        let is_ordered = !search.is_recent_first;
        let ranges = starts
            .iter()
            .map(|start| KeyRange::with_prefix(&join(prefix, start)));
        ranges
            .map(|range| Walk {
                range: if is_ordered {
                    self.ordered(range, prefix)
                } else {
                    range
                },
                index,
                name_at: prefix.len(),
                wanted: is_ordered.then_some(self.limit),
            })
            .collect()
    }

    fn run(mut self) -> Result<Vec<SessionMatch>, StoreError> {
        let mut plans = self.plans();
        loop {
            for plan in &mut plans {
                while let Some(walk) = plan.last_mut() {
                    if !self.take_turn(walk)? {
                        break;
                    }
                    plan.pop();
                }
                if plan.is_empty() {
                    // A session that is used during the search may have been found at two positions.
                    let mut names = HashSet::new();
                    let found = self.found.into_values();
                    return Ok(found
                        .filter(|session| names.insert(session.name.clone()))
                        .collect());
                }
            }
        }
    }

    /// Returns whether the walk has finished.
    fn take_turn(&mut self, walk: &mut Walk) -> Result<bool, StoreError> {
        let mut cost = 0;
        let mut failure = None;
        let KeyRange { from, to } = walk.range.clone();
        let store = self.store;
        store.scan(&from, &to, |key, value| {
            cost += 1;
            match self.consider(walk, &key, &value, &mut cost) {
                Ok(false) => {}
                Ok(true) => walk.wanted = walk.wanted.map(|wanted| wanted.saturating_sub(1)),
                Err(error) => failure = Some(error),
            }
            if cost >= TURN_COST {
                walk.range.from = join(&key, &[0]);
            }
            failure.is_none() && cost < TURN_COST && walk.wanted != Some(0)
        })?;
        failure.map_or(Ok(cost < TURN_COST || walk.wanted == Some(0)), Err)
    }

    /// Returns whether an entry's session matches.
    fn consider(
        &mut self,
        walk: &Walk,
        key: &[u8],
        value: &[u8],
        cost: &mut usize,
    ) -> Result<bool, StoreError> {
        let search = self.search;
        // The stored name follows the first byte of the listed name.
        let name = name_at(key, walk.name_at + 1);
        if !name.plain().starts_with(&search.prefix)
            || search
                .owner
                .as_ref()
                .is_some_and(|owner| owner != name.owner())
            || walk.index == Index::SessionTexts && !self.has_words(&name, value)
        {
            return Ok(false);
        }
        if walk.index != Index::SessionTexts && !self.words.is_empty() {
            *cost += LOOKUP_COST;
            let text = self
                .store
                .get(&Index::SessionTexts.key(&[&key[walk.name_at..]]))?;
            if !self.has_words(&name, &text.unwrap_or_default()) {
                return Ok(false);
            }
        }
        let indexed_ms = key[..walk.name_at]
            .last_chunk()
            .filter(|_| walk.index == Index::SessionUses)
            .map(|time| u64::MAX - u64::from_be_bytes(*time));
        let used_ms = match indexed_ms {
            Some(used_ms) if search.labels.is_empty() => used_ms,
            _ => {
                *cost += LOOKUP_COST;
                let Some(session) = self.session_with_labels(&name)? else {
                    return Ok(false);
                };
                match indexed_ms {
                    Some(used_ms) => used_ms,
                    None => {
                        let head: Option<CommitRecord> =
                            read_record(self.store, &table::commit(&session.heap_id))?;
                        session.last_used_ms(head.as_ref())
                    }
                }
            }
        };
        let session = SessionMatch { name, used_ms };
        let position = search.position(&session);
        if self.after.as_ref().is_some_and(|after| position <= after) {
            return Ok(false);
        }
        self.found.insert(position, session);
        if self.found.len() > self.limit {
            self.found.pop_last();
        }
        Ok(true)
    }

    fn has_words(&self, name: &Name, labels_text: &[u8]) -> bool {
        if self.words.is_empty() {
            return true;
        }
        let text = name.plain().to_lowercase() + &String::from_utf8_lossy(labels_text);
        self.words.iter().all(|word| text.contains(word))
    }

    fn session_with_labels(&self, name: &Name) -> Result<Option<SessionRecord>, StoreError> {
        let Some(id) = self.store.get(&table::session_name(name.as_stored()))? else {
            return Ok(None);
        };
        let session: Option<SessionRecord> = read_record(self.store, &table::session(&id))?;
        Ok(session.filter(|session| {
            let mut labels = self.search.labels.iter();
            labels.all(|(label, value)| session.labels.get(label) == Some(value))
        }))
    }
}

impl StateReader {
    /// Returns up to `limit` sessions that match a search.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn search_sessions(
        &self,
        search: SessionSearch,
        limit: usize,
    ) -> Result<Vec<SessionMatch>, StoreError> {
        self.read_index(Table::SessionNames, move |store| {
            let text = search.text.to_lowercase();
            let searcher = Searcher {
                store,
                search: &search,
                words: text.split_whitespace().map(str::to_owned).collect(),
                limit,
                after: search.after.as_ref().map(|last| search.position(last)),
                found: BTreeMap::new(),
            };
            searcher.run()
        })
        .await
    }
}
