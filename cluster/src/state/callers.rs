//! In-memory index of API keys, because every authenticated request looks one up.

use std::collections::{BTreeSet, HashMap};

use super::store::{Store, StoreError};
use super::table::Table;
use crate::proto::KeyRecord;

/// All API key records, indexed by key hash.
#[derive(Clone, Debug, Default)]
pub struct CallerKeys {
    by_hash: HashMap<[u8; 32], KeyRecord>,
    owners: BTreeSet<String>,
}

impl CallerKeys {
    /// Loads all key records from the store.
    pub(super) fn load(store: &Store) -> Result<Self, StoreError> {
        let mut keys = HashMap::new();
        let mut owners = BTreeSet::new();
        let mut fault = None;
        let (from, to) = (Table::Keys.key(&[]), Table::Keys.end());
        store.scan(&from, &to, |row, value| {
            let read = prost::Message::decode(value);
            let record: KeyRecord = match read {
                Ok(record) => record,
                Err(source) => {
                    fault = Some(StoreError::malformed(&row, source));
                    return false;
                }
            };
            if !record.owner.is_empty() {
                owners.insert(record.owner.clone());
            }
            if let Ok(hash) = record.hash[..].try_into() {
                keys.insert(hash, record);
            }
            true
        })?;
        fault.map_or(
            Ok(Self {
                by_hash: keys,
                owners,
            }),
            Err,
        )
    }

    /// Looks up a key record by hash.
    pub fn get(&self, hash: &[u8; 32]) -> Option<&KeyRecord> {
        self.by_hash.get(hash)
    }

    /// Whether no key exists.
    pub fn is_empty(&self) -> bool {
        self.by_hash.is_empty()
    }

    /// The owners that have a key, except `admin`.
    pub fn owners(&self) -> &BTreeSet<String> {
        &self.owners
    }

    /// Returns all key records, sorted by name.
    pub fn by_name(&self) -> Vec<KeyRecord> {
        let mut keys: Vec<_> = self.by_hash.values().cloned().collect();
        keys.sort_by(|one, other| one.name.cmp(&other.name));
        keys
    }
}
