//! Tracks the reads and writes of one log entry.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use crate::state::StoreError;
use crate::state::table::Table;

/// A read-only view of the rows before an entry is applied.
pub trait View {
    /// Returns a row's value.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;
    /// Returns up to `limit` keys in the range `from..to`, in order.
    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Bytes>, StoreError>;
}

/// A change to one row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The row's key.
    pub key: Bytes,
    /// The previous value, or `None` if the row is new.
    pub old: Option<Bytes>,
    /// The new value, or `None` if the row was deleted.
    pub new: Option<Bytes>,
}

impl Change {
    /// Returns whether the row is a node record.
    pub fn is_of_node(&self) -> bool {
        Table::of(&self.key) == Some(Table::Nodes)
    }

    /// Returns whether the row holds the highest level applied.
    pub fn is_of_level(&self) -> bool {
        Table::of(&self.key) == Some(Table::Meta) && self.key == crate::state::table::level()
    }

    /// Returns whether the row holds the unfinished erasures.
    pub fn is_of_erasures(&self) -> bool {
        self.key == crate::state::table::pending_erasures()
    }

    /// Returns whether the row is an API key record.
    pub fn is_of_key(&self) -> bool {
        Table::of(&self.key) == Some(Table::Keys)
    }

    /// Returns whether the row is an engine record.
    pub fn is_of_engine(&self) -> bool {
        Table::of(&self.key) == Some(Table::Engines)
    }

    /// Returns whether the row is a template record.
    pub fn is_of_template(&self) -> bool {
        Table::of(&self.key) == Some(Table::Templates)
    }

    /// Returns whether the row is an agent or a session record.
    pub fn is_watched(&self) -> bool {
        matches!(Table::of(&self.key), Some(Table::Agents | Table::Sessions))
    }

    /// Returns whether the row is a task record.
    pub fn is_of_task(&self) -> bool {
        Table::of(&self.key) == Some(Table::Tasks)
    }
}

struct TouchedRow {
    old: Option<Bytes>,
    new: Option<Option<Bytes>>,
}

impl TouchedRow {
    fn value(&self) -> &Option<Bytes> {
        self.new.as_ref().unwrap_or(&self.old)
    }
}

/// Buffers the rows that one entry reads and writes. Each row is read from the view at most once.
pub struct Transaction<'a, V> {
    view: &'a V,
    touched: BTreeMap<Bytes, TouchedRow>,
}

impl<'a, V: View> Transaction<'a, V> {
    /// Starts an empty transaction.
    pub fn new(view: &'a V) -> Self {
        Self {
            view,
            touched: BTreeMap::new(),
        }
    }

    fn touch(&mut self, key: &Bytes) -> Result<&mut TouchedRow, StoreError> {
        if !self.touched.contains_key(key) {
            let old = self.view.get(key)?;
            self.touched
                .insert(key.clone(), TouchedRow { old, new: None });
        }
        Ok(self
            .touched
            .get_mut(key)
            .expect("the row was touched above"))
    }

    /// Returns a row's value, including this transaction's writes.
    pub fn get(&mut self, key: &Bytes) -> Result<Option<Bytes>, StoreError> {
        Ok(self.touch(key)?.value().clone())
    }

    /// Returns whether this transaction has read or written the row.
    pub fn was_read(&self, key: &Bytes) -> bool {
        self.touched.contains_key(key)
    }

    /// Returns whether the row exists.
    pub fn contains(&mut self, key: &Bytes) -> Result<bool, StoreError> {
        Ok(self.touch(key)?.value().is_some())
    }

    /// Reads a row and decodes it as a record.
    pub fn record<M: Message + Default>(&mut self, key: &Bytes) -> Result<Option<M>, StoreError> {
        match self.get(key)? {
            None => Ok(None),
            Some(value) => M::decode(value)
                .map(Some)
                .map_err(|source| StoreError::malformed(key, source)),
        }
    }

    /// Returns up to `limit` keys in the range `from..to`, ignoring this transaction's writes.
    pub fn keys_before(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
    ) -> Result<Vec<Bytes>, StoreError> {
        self.view.keys(from, to, limit)
    }

    /// Writes a record.
    pub fn put<M: Message>(&mut self, key: Bytes, record: &M) -> Result<(), StoreError> {
        self.put_bytes(key, record.encode_to_vec().into())
    }

    /// Writes a row.
    pub fn put_bytes(&mut self, key: Bytes, value: Bytes) -> Result<(), StoreError> {
        self.touch(&key)?.new = Some(Some(value));
        Ok(())
    }

    /// Inserts a record without looking up the old value. The caller must know that the row does not exist.
    pub fn add<M: Message>(&mut self, key: Bytes, record: &M) {
        let touched = TouchedRow {
            old: None,
            new: Some(Some(record.encode_to_vec().into())),
        };
        let before = self.touched.insert(key, touched);
        assert!(
            before.is_none(),
            "a new row must not have been touched before"
        );
    }

    /// Removes a row, if there is one.
    pub fn delete(&mut self, key: &Bytes) -> Result<(), StoreError> {
        self.touch(key)?.new = Some(None);
        Ok(())
    }

    /// Discards all writes made so far.
    pub fn discard_writes(&mut self) {
        for touched in self.touched.values_mut() {
            touched.new = None;
        }
    }

    /// Returns the changed rows in key order.
    pub fn finish(self) -> Vec<Change> {
        self.touched
            .into_iter()
            .filter_map(|(key, touched)| {
                let new = touched.new?;
                (new != touched.old).then_some(Change {
                    key,
                    old: touched.old,
                    new,
                })
            })
            .collect()
    }
}
