//! In-memory changes that have not been written to the database yet.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use crate::state::index::keys::is_entry;
use crate::state::table::Table;

/// Estimated memory overhead per row in bytes, for tree nodes and two shared slices.
const ROW_BYTES: usize = 128;

struct Slot {
    value: Option<Bytes>,
    /// Whether a lower layer had this row when it was first changed in this overlay.
    below: bool,
}

/// The latest values of recently changed rows.
#[derive(Default)]
pub(in crate::state) struct Overlay {
    slots: BTreeMap<Bytes, Slot>,
    bytes: usize,
    commit_bytes: usize,
    index_bytes: usize,
}

fn size(key: &Bytes, value: Option<&Bytes>) -> usize {
    ROW_BYTES + key.len() + value.map_or(0, Bytes::len)
}

fn commit_size(key: &Bytes, value: Option<&Bytes>) -> usize {
    match (Table::of(key), value) {
        (Some(Table::Commits), Some(value)) => value.len(),
        _ => 0,
    }
}

fn index_size(key: &Bytes, value: Option<&Bytes>) -> usize {
    if is_entry(key) { size(key, value) } else { 0 }
}

impl Overlay {
    /// Sets or deletes a row. `was` is whether the row existed just before this change.
    ///
    /// A row that is created and deleted within one overlay is never written to disk.
    pub fn change(&mut self, key: Bytes, was: bool, value: Option<Bytes>) {
        let below = match self.slots.get(&key) {
            None => was,
            Some(slot) => {
                self.bytes -= size(&key, slot.value.as_ref());
                self.commit_bytes -= commit_size(&key, slot.value.as_ref());
                self.index_bytes -= index_size(&key, slot.value.as_ref());
                slot.below
            }
        };
        if value.is_none() && !below {
            self.slots.remove(&key);
            return;
        }
        self.bytes += size(&key, value.as_ref());
        self.commit_bytes += commit_size(&key, value.as_ref());
        self.index_bytes += index_size(&key, value.as_ref());
        self.slots.insert(key, Slot { value, below });
    }

    /// Returns a row's latest value. `Some(None)` means that it was deleted, and `None` that it is unchanged here.
    pub fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        self.slots.get(key).map(|slot| slot.value.clone())
    }

    /// Removes and returns a table's rows that are not in the database. Takes none if together they exceed `bytes_max`.
    pub fn take_new(&mut self, table: Table, bytes_max: usize) -> Vec<(Bytes, Bytes)> {
        let (from, to) = (table.key(&[]), table.end());
        let rows = self.slots.range(from..to);
        let new = rows.filter(|(_, slot)| !slot.below);
        let new = new.filter_map(|(key, slot)| Some((key.clone(), slot.value.clone()?)));
        let new: Vec<(Bytes, Bytes)> = new.collect();
        let bytes: usize = new.iter().map(|(key, value)| key.len() + value.len()).sum();
        if bytes > bytes_max {
            return Vec::new();
        }
        for (key, _) in &new {
            self.change(key.clone(), true, None);
        }
        new
    }

    /// Iterates over the changes in the range `from..to`.
    pub fn range(&self, from: &[u8], to: &[u8]) -> impl Iterator<Item = (&Bytes, &Option<Bytes>)> {
        // `BTreeMap` panics on a range that ends before it starts.
        let to = to.max(from);
        self.slots
            .range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)))
            .map(|(key, slot)| (key, &slot.value))
    }

    /// Iterates over all changes.
    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, &Option<Bytes>)> {
        self.slots.iter().map(|(key, slot)| (key, &slot.value))
    }

    /// Returns the estimated memory use, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the part of [`Overlay::bytes`] that the values of commit rows take.
    pub fn commit_bytes(&self) -> usize {
        self.commit_bytes
    }

    /// Returns the part of [`Overlay::bytes`] that index entries take.
    pub fn index_bytes(&self) -> usize {
        self.index_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn take_new_takes_all_new_rows_or_none() {
        let row = |number: u8| Table::Settlements.key(&[&[number]]);
        let value = || Some(Bytes::from_static(b"answer"));
        let mut overlay = Overlay::default();
        overlay.change(row(1), true, value());
        overlay.change(row(2), false, value());
        overlay.change(row(3), true, None);
        overlay.change(row(4), false, value());
        overlay.change(Table::Tags.key(&[b"tag"]), false, value());

        assert!(overlay.take_new(Table::Settlements, 15).is_empty());
        assert_eq!(overlay.iter().count(), 5);

        let taken = overlay.take_new(Table::Settlements, 16);
        let keys: Vec<_> = taken.iter().map(|(key, _)| key.clone()).collect();
        assert_eq!(keys, [row(2), row(4)]);
        assert_eq!(overlay.iter().count(), 3);
        assert_eq!(overlay.get(&row(2)), None);
        assert_eq!(
            overlay.get(&row(3)),
            Some(None),
            "the deletion must still be pending"
        );
    }
}
