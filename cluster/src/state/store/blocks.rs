//! Packs index entries into blocks, each of which is one sled row.
//!
//! sled keeps a few hundred bytes in memory for every leaf of at most 16 rows, whether or not the leaf is cached. With
//! a row for each entry, the indexes would cost more memory than all tables together.
//!
//! A block's key is an inclusive upper bound of its entries' keys, so a forward seek finds the block of any entry.
//!
//! ```text
//! entry  key_bytes u16  value_bytes u16  key  value     (little-endian, in key order)
//! ```

use std::collections::VecDeque;

use bytes::Bytes;

use super::StoreError;

/// A larger block is split. A change to one entry rewrites its block, so this trades disk writes for memory.
const BLOCK_BYTES_MAX: usize = 1536;
const LENGTHS_BYTES: usize = 4;
/// The bound of the last block. Every entry's key starts with a zero byte.
const LAST_BOUND: &[u8] = &[1];

/// A block's bound and contents.
pub(super) type Block = (Bytes, Bytes);
/// A key with its new value, or with `None` for a deletion.
pub(super) type Update = (Bytes, Option<Bytes>);

/// Stored blocks.
pub(super) trait BlockSource {
    /// Returns the first block whose bound is at least `key`.
    fn block_of(&self, key: &[u8]) -> Result<Option<Block>, StoreError>;
}

/// An encoded entry.
#[derive(Clone, Copy)]
struct Entry<'a> {
    key: &'a [u8],
    value: &'a [u8],
}

impl<'a> Entry<'a> {
    /// Removes the first entry from `block`.
    fn take(block: &mut &'a [u8]) -> Result<Self, StoreError> {
        let [key_low, key_high, value_low, value_high, rest @ ..] = *block else {
            return Err(StoreError::IndexDamaged);
        };
        let key_end = *key_low as usize | (*key_high as usize) << 8;
        let end = key_end + (*value_low as usize | (*value_high as usize) << 8);
        if end > rest.len() {
            return Err(StoreError::IndexDamaged);
        }
        *block = &rest[end..];
        Ok(Self {
            key: &rest[..key_end],
            value: &rest[key_end..end],
        })
    }

    fn append_to(self, block: &mut Vec<u8>) {
        for part in [self.key, self.value] {
            let length = u16::try_from(part.len()).expect("names and labels are bounded");
            block.extend_from_slice(&length.to_le_bytes());
        }
        block.extend_from_slice(self.key);
        block.extend_from_slice(self.value);
    }
}

/// Returns an entry's value.
pub(super) fn get(source: &impl BlockSource, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
    let Some((_, block)) = source.block_of(key)? else {
        return Ok(None);
    };
    let mut rest = &block[..];
    while !rest.is_empty() {
        let entry = Entry::take(&mut rest)?;
        if entry.key == key {
            return Ok(Some(block.slice_ref(entry.value)));
        }
    }
    Ok(None)
}

/// Iterates over the entries in `from..to`. Each block is sought anew, so a concurrent split hides no entry.
pub(super) struct Range<'a, S> {
    source: &'a S,
    from: Vec<u8>,
    to: Vec<u8>,
    ready: VecDeque<(Bytes, Bytes)>,
}

impl<'a, S: BlockSource> Range<'a, S> {
    pub fn new(source: &'a S, from: &[u8], to: &[u8]) -> Self {
        Self {
            source,
            from: from.to_vec(),
            to: to.min(LAST_BOUND).to_vec(),
            ready: VecDeque::new(),
        }
    }

    fn read_block(&mut self) -> Result<(), StoreError> {
        let from = std::mem::replace(&mut self.from, LAST_BOUND.to_vec());
        let Some((bound, block)) = self.source.block_of(&from)? else {
            return Ok(());
        };
        let mut rest = &block[..];
        while !rest.is_empty() {
            let entry = Entry::take(&mut rest)?;
            if entry.key >= &from[..] && entry.key < &self.to[..] {
                self.ready
                    .push_back((block.slice_ref(entry.key), block.slice_ref(entry.value)));
            }
        }
        self.from = [&bound[..], &[0]].concat();
        Ok(())
    }
}

impl<S: BlockSource> Iterator for Range<'_, S> {
    type Item = Result<(Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.ready.is_empty() && self.from < self.to {
            if let Err(error) = self.read_block() {
                return Some(Err(error));
            }
        }
        self.ready.pop_front().map(Ok)
    }
}

/// Returns the changes to blocks that carry out changes to entries, which must be in key order.
pub(super) fn rewrite(
    source: &impl BlockSource,
    mut updates: &[Update],
) -> Result<Vec<Update>, StoreError> {
    let mut blocks = Vec::new();
    while let Some((first, _)) = updates.first() {
        let found = source.block_of(first)?;
        let (bound, old) = found.unwrap_or((Bytes::from_static(LAST_BOUND), Bytes::new()));
        let own;
        (own, updates) = updates.split_at(updates.partition_point(|(key, _)| *key <= bound));
        split(bound, merge(&old, own)?.into(), &mut blocks)?;
    }
    Ok(blocks)
}

fn merge(mut old: &[u8], updates: &[Update]) -> Result<Vec<u8>, StoreError> {
    let mut merged = Vec::with_capacity(BLOCK_BYTES_MAX);
    for (key, value) in updates {
        let key = &key[..];
        let start = old;
        let mut kept_bytes = 0;
        while !old.is_empty() {
            let mut rest = old;
            let entry = Entry::take(&mut rest)?;
            if entry.key >= key {
                if entry.key == key {
                    old = rest;
                }
                break;
            }
            kept_bytes += LENGTHS_BYTES + entry.key.len() + entry.value.len();
            old = rest;
        }
        merged.extend_from_slice(&start[..kept_bytes]);
        if let Some(value) = value {
            Entry { key, value }.append_to(&mut merged);
        }
    }
    merged.extend_from_slice(old);
    Ok(merged)
}

/// Divides entries into blocks of similar size. The last one keeps `bound`, or is deleted if there are no entries.
fn split(bound: Bytes, mut entries: Bytes, blocks: &mut Vec<Update>) -> Result<(), StoreError> {
    while entries.len() > BLOCK_BYTES_MAX {
        let target_bytes = entries.len() / entries.len().div_ceil(BLOCK_BYTES_MAX);
        let mut rest = &entries[..];
        let mut last = Entry::take(&mut rest)?;
        while entries.len() - rest.len() < target_bytes {
            last = Entry::take(&mut rest)?;
        }
        if rest.is_empty() {
            break;
        }
        let first_bound = Bytes::copy_from_slice(last.key);
        let first_bytes = entries.len() - rest.len();
        blocks.push((first_bound, Some(entries.split_to(first_bytes))));
    }
    blocks.push((bound, (!entries.is_empty()).then_some(entries)));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    impl BlockSource for BTreeMap<Bytes, Bytes> {
        fn block_of(&self, key: &[u8]) -> Result<Option<Block>, StoreError> {
            let mut blocks = self.range(Bytes::copy_from_slice(key)..);
            Ok(blocks
                .next()
                .map(|(bound, block)| (bound.clone(), block.clone())))
        }
    }

    fn update_all(map: &mut BTreeMap<Bytes, Bytes>, updates: Vec<Update>) {
        for (key, value) in updates {
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 48, ..ProptestConfig::default() })]
        #[test]
        fn blocks_behave_like_a_map(
            batches in vec(btree_map(any::<u8>(), proptest::option::of(prop_oneof![9 => 0..80_usize, 1 => 0..4000_usize]), 0..120), 1..8),
            from: u8,
            to: u8,
        ) {
            let key = |number: u8| Bytes::from(vec![0, number]);
            let mut blocks = BTreeMap::new();
            let mut model = BTreeMap::new();
            for batch in batches {
                let updates: Vec<Update> = batch
                    .into_iter()
                    .map(|(number, length)| (key(number), length.map(|length| vec![number; length].into())))
                    .collect();
                let rewritten = rewrite(&blocks, &updates).unwrap();
                update_all(&mut blocks, rewritten);
                update_all(&mut model, updates);
                let all: Vec<_> = Range::new(&blocks, &[0], &[9]).map(Result::unwrap).collect();
                prop_assert_eq!(&all, &Vec::from_iter(model.clone()));
                let part: Vec<_> = Range::new(&blocks, &key(from), &key(to)).map(Result::unwrap).collect();
                let expected: Vec<_> = all.into_iter().filter(|(found, _)| (key(from)..key(to)).contains(found)).collect();
                prop_assert_eq!(part, expected);
                prop_assert_eq!(get(&blocks, &key(from)).unwrap(), model.get(&key(from)).cloned());
            }
        }
    }

    #[test]
    fn a_truncated_block_is_an_error() {
        let blocks = BTreeMap::from([(
            Bytes::from_static(LAST_BOUND),
            Bytes::from_static(&[9, 0, 0, 0, 0]),
        )]);
        assert!(matches!(get(&blocks, &[0]), Err(StoreError::IndexDamaged)));
    }
}
