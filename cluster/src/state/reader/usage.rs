//! Measures the cluster's data by kind. Writes continue during the scan, so the result is approximate under load.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::ControlFlow;
use std::sync::Arc;

use base::names::Name;
use bytes::Bytes;

use super::history_sizes::HistorySizes;
use super::{PAGE_ROWS_MAX, StateReader, decode, visit_rows};
use crate::proto::{
    BlobRecord, CommitRecord, DiskUsageReply, EngineRecord, ImageRecord, NamedBytes, PackageRecord,
    SessionRecord,
};
use crate::state::machine::blocking;
use crate::state::store::{Store, StoreError};
use crate::state::table::{self, Table};

const RUNS: &str = "runs";
const FILES: &str = "files";
const IMAGES: &str = "images";
const PACKAGES: &str = "packages";
const ENGINES: &str = "engines";
const TASKS: &str = "tasks_and_agents";
const TAGS: &str = "tags";
const UNREFERENCED: &str = "unreferenced_blobs";
const OTHER: &str = "other";
const KINDS: [&str; 9] = [
    RUNS,
    FILES,
    IMAGES,
    PACKAGES,
    ENGINES,
    TASKS,
    TAGS,
    UNREFERENCED,
    OTHER,
];

/// There is one for each blob, so it is small.
struct BlobUsage {
    /// The start of the hash. A collision only misattributes one blob.
    prefix: u64,
    bytes: u64,
    references: u32,
    /// A position in [`KINDS`].
    kind: u8,
}

fn prefix_of(hash: &[u8]) -> Option<u64> {
    hash.first_chunk().copied().map(u64::from_be_bytes)
}

fn position_of(kind: &str) -> u8 {
    let position = KINDS.iter().position(|known| *known == kind);
    position.expect("every kind is listed") as u8
}

struct UsageScanner<'a> {
    store: &'a Store,
    /// In hash order.
    blobs: Vec<BlobUsage>,
}

impl StateReader {
    /// Fills in the fields that describe the cluster's data.
    pub(crate) async fn usage(&self, sessions_max: usize) -> Result<DiskUsageReply, StoreError> {
        let store = Arc::clone(&self.0.store);
        blocking(move || {
            let mut scanner = UsageScanner::new(&store)?;
            Ok(DiskUsageReply {
                data: scanner.bytes_by_kind()?,
                reclaimable_bytes: scanner.reclaimable_bytes()?,
                sessions: largest_sessions(&store, sessions_max.min(PAGE_ROWS_MAX))?,
                ..DiskUsageReply::default()
            })
        })
        .await
    }
}

fn for_each_row(
    store: &Store,
    table: Table,
    mut visit: impl FnMut(&[u8], Bytes) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    visit_rows(store, &table.key(&[]), |key, value| {
        visit(key, value).map(ControlFlow::Continue)
    })
}

fn run_blobs(commit: &CommitRecord) -> [&Vec<u8>; 3] {
    [
        &commit.delta_blob,
        &commit.record_blob,
        &commit.history_pack,
    ]
}

impl<'a> UsageScanner<'a> {
    fn new(store: &'a Store) -> Result<Self, StoreError> {
        let mut blobs = Vec::new();
        for_each_row(store, Table::Blobs, |key, value| {
            let BlobRecord {
                hash,
                size,
                references,
                ..
            } = decode(key, value)?;
            // Tasks and agents are the only users of blobs that `classify` does not decode.
            let kind = if references == 0 { UNREFERENCED } else { TASKS };
            blobs.push(BlobUsage {
                prefix: prefix_of(&hash).unwrap_or_default(),
                bytes: size,
                references: u32::try_from(references).unwrap_or(u32::MAX),
                kind: position_of(kind),
            });
            Ok(())
        })?;
        Ok(Self { store, blobs })
    }

    fn blob(&mut self, hash: &[u8]) -> Option<&mut BlobUsage> {
        let position = self
            .blobs
            .binary_search_by_key(&prefix_of(hash)?, |blob| blob.prefix);
        self.blobs.get_mut(position.ok()?)
    }

    fn bytes_by_kind(&mut self) -> Result<Vec<NamedBytes>, StoreError> {
        let mut totals = BTreeMap::from(KINDS.map(|kind| (kind, 0)));
        for table in Table::ALL {
            for_each_row(self.store, table, |key, value| {
                let bytes = (key.len() + value.len()) as u64;
                *totals.entry(self.classify(table, key, value)?).or_default() += bytes;
                Ok(())
            })?;
        }
        for blob in &self.blobs {
            *totals.entry(KINDS[usize::from(blob.kind)]).or_default() += blob.bytes;
        }
        Ok(KINDS
            .map(|kind| NamedBytes {
                name: kind.to_owned(),
                bytes: totals[kind],
            })
            .into())
    }

    /// Returns a row's kind, and labels the blobs that it references.
    fn classify(
        &mut self,
        table: Table,
        key: &[u8],
        value: Bytes,
    ) -> Result<&'static str, StoreError> {
        Ok(match table {
            Table::Commits => {
                let commit: CommitRecord = decode(key, value)?;
                self.label(&commit.packs, FILES);
                self.label(run_blobs(&commit), RUNS)
            }
            Table::Images => self.label([&decode::<ImageRecord>(key, value)?.blob], IMAGES),
            Table::Packages => self.label(&decode::<PackageRecord>(key, value)?.packs, PACKAGES),
            Table::Engines => {
                let engine: EngineRecord = decode(key, value)?;
                self.label([&engine.worker_blob, &engine.base_image_blob], ENGINES)
            }
            Table::Tasks | Table::Agents | Table::AgentEvents => TASKS,
            Table::Tags => TAGS,
            _ => OTHER,
        })
    }

    fn label<'b>(
        &mut self,
        hashes: impl IntoIterator<Item = &'b Vec<u8>>,
        kind: &'static str,
    ) -> &'static str {
        for hash in hashes {
            if let Some(blob) = self.blob(hash) {
                blob.kind = position_of(kind);
            }
        }
        kind
    }

    /// Follows garbage collection from each unreferenced heap to the ancestors and blobs that it would release.
    fn reclaimable_bytes(mut self) -> Result<u64, StoreError> {
        let mut row_bytes = 0;
        let mut released: HashMap<Vec<u8>, u64> = HashMap::new();
        for_each_row(self.store, Table::LooseHeaps, |key, _| {
            let mut heap = table::time_of(key).unwrap_or_default().1.to_vec();
            while let Some(row) = self.store.get(&table::commit(&heap))? {
                let bytes = row.len() as u64;
                let commit: CommitRecord = decode(&table::commit(&heap), row)?;
                if commit.references > released.get(&heap).copied().unwrap_or(0) {
                    break;
                }
                row_bytes += bytes;
                self.release_blobs(&heap, &commit)?;
                released.remove(&heap);
                heap = commit.parent;
                *released.entry(heap.clone()).or_default() += 1;
            }
            Ok(())
        })?;
        let unreferenced = self.blobs.iter().filter(|blob| blob.references == 0);
        Ok(row_bytes + unreferenced.map(|blob| blob.bytes).sum::<u64>())
    }

    fn release_blobs(&mut self, heap: &[u8], commit: &CommitRecord) -> Result<(), StoreError> {
        let key = table::image(heap);
        let image: ImageRecord = decode(&key, self.store.get(&key)?.unwrap_or_default())?;
        for hash in commit
            .packs
            .iter()
            .chain(run_blobs(commit))
            .chain([&image.blob])
        {
            if let Some(blob) = self.blob(hash) {
                blob.references = blob.references.saturating_sub(1);
            }
        }
        Ok(())
    }
}

fn largest_sessions(store: &Store, count: usize) -> Result<Vec<NamedBytes>, StoreError> {
    let mut sizes = HistorySizes::default();
    let mut largest = BTreeSet::new();
    for_each_row(store, Table::Sessions, |key, value| {
        let session: SessionRecord = decode(key, value)?;
        let name = Name::from_stored(&session.name).display_with_owner();
        largest.insert((Reverse(sizes.measure(store, session.heap_id)?), name));
        if largest.len() > count {
            largest.pop_last();
        }
        Ok(())
    })?;
    Ok(largest
        .into_iter()
        .map(|(Reverse(bytes), name)| NamedBytes { name, bytes })
        .collect())
}
