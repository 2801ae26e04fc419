//! Reads the commits for one history pack, and converts their deltas to tokens.

use bytes::Bytes;
use cluster::proto::{CommitRecord, PackedCommit};
use cluster::state::PACKED_COMMITS_MAX;
use futures::{StreamExt as _, stream};
use process_image::{Delta, TokenDelta};
use prost::Message as _;
use storage::BlobId;

use super::writer::PackWriter;
use super::{Error, in_background};

/// Number of commits per read of the state.
const COMMITS_AT_ONCE: usize = 32;
const BLOBS_AT_ONCE: usize = 4;
/// A larger delta stays in its own blob, which is as large as a pack already.
const ABSORBED_BYTES_MAX: u64 = 2 << 20;
/// A pack takes no further commit once its uncompressed contents have this size. It also limits one delta's tokens.
pub(super) const CONTENTS_BYTES_MAX: usize = 8 << 20;
/// A delta stays encoded if its tokens are this many times as large, because a restore holds all its deltas in memory.
/// The usual factor is 3.
const EXPANSION_MAX: usize = 12;

/// Consecutive commits of one session and owner, newest first.
#[derive(Default)]
pub(super) struct PackSources {
    pub commits: Vec<PackedCommit>,
    /// The heaps whose deltas were read from their own blobs.
    pub absorbed_deltas: Vec<Vec<u8>>,
    /// The commit before them, if it has the same session and owner.
    pub previous: Option<CommitRecord>,
}

impl PackWriter {
    /// Reads `heap` and as many of its unpacked ancestors as fit in one pack.
    pub(super) async fn sources(&self, heap: &[u8]) -> Result<PackSources, Error> {
        let (records, previous) = self.unpacked_chain(heap).await?;
        if records.is_empty() {
            return Ok(PackSources::default());
        }
        let records: Vec<CommitRecord> = stream::iter(records)
            .map(
                |(mut record, is_absorbed): (CommitRecord, bool)| async move {
                    // A delta that cannot be read keeps its blob, so that it does not hold up the others.
                    if is_absorbed
                        && let Ok(id) = BlobId::try_from(&record.delta_blob[..])
                        && let Ok(delta) = Box::pin(self.blobs.get(id)).await
                    {
                        record.delta = delta.into();
                    }
                    record
                },
            )
            .buffered(BLOBS_AT_ONCE)
            .collect()
            .await;
        in_background(move || convert(records, previous)).await
    }

    /// Returns the size of a delta's blob if a pack should replace that blob, and otherwise 0.
    pub(super) async fn absorbable_bytes(&self, delta_blob: &[u8]) -> usize {
        if !delta_blob.is_empty()
            && let Ok(Some(blob)) = self.cluster.state().blob(delta_blob).await
            // A blob that is also an image would be stored twice.
            && blob.references == 1
            && blob.size <= ABSORBED_BYTES_MAX
        {
            return blob.size as usize;
        }
        0
    }

    /// Returns the rows for one pack, each with whether it gives up its delta's blob, and the row before them.
    async fn unpacked_chain(
        &self,
        heap: &[u8],
    ) -> Result<(Vec<(CommitRecord, bool)>, Option<CommitRecord>), Error> {
        let state = self.cluster.state();
        let mut records = Vec::new();
        let mut bytes = 0;
        let mut first_author = None;
        let mut next = heap.to_vec();
        while !next.is_empty() {
            let batch = state.commits_since_image(&next, COMMITS_AT_ONCE).await?;
            next.clear();
            for commit in batch {
                let author = (commit.session_id.clone(), commit.owner.clone());
                if *first_author.get_or_insert_with(|| author.clone()) != author {
                    return Ok((records, None));
                }
                let is_full = bytes >= 2 * self.pack_bytes || records.len() == PACKED_COMMITS_MAX;
                if is_full || commit.is_packed() {
                    return Ok((records, Some(commit)));
                }
                let blob_bytes = self.absorbable_bytes(&commit.delta_blob).await;
                // The backlog starts a new chain after a commit that has nothing to pack.
                if commit.inline_bytes() + blob_bytes == 0 {
                    return Ok((records, Some(commit)));
                }
                bytes += commit.inline_bytes() + blob_bytes;
                next.clone_from(&commit.parent);
                records.push((commit, blob_bytes > 0));
            }
        }
        Ok((records, None))
    }
}

fn convert(records: Vec<CommitRecord>, previous: Option<CommitRecord>) -> PackSources {
    let mut sources = PackSources {
        previous,
        ..PackSources::default()
    };
    let mut contents_bytes = 0;
    for record in records {
        if contents_bytes >= CONTENTS_BYTES_MAX {
            sources.previous = Some(record);
            break;
        }
        if !record.delta_blob.is_empty() && !record.delta.is_empty() {
            sources.absorbed_deltas.push(record.heap_id.clone());
        }
        let tokens = tokens_of(&record);
        let commit = PackedCommit {
            heap_id: record.heap_id,
            delta: if tokens.is_some() {
                Vec::new()
            } else {
                record.delta
            },
            code: record.code,
            reply: record.reply,
            delta_tokens: tokens.unwrap_or_default(),
        };
        contents_bytes += commit.encoded_len();
        sources.commits.push(commit);
    }
    sources
}

/// Converts a commit's delta, if its tokens reproduce it and are not too large.
fn tokens_of(record: &CommitRecord) -> Option<Vec<Bytes>> {
    // Reading a blob has verified its hash already.
    let is_inline = record.delta_blob.is_empty();
    if is_inline && !Delta::has_valid_checksum(&record.delta, |bytes| BlobId::of(bytes).0) {
        return None;
    }
    let streams = TokenDelta::streams_of(&record.delta)?;
    let token_bytes: usize = streams.iter().map(Vec::len).sum();
    if token_bytes > CONTENTS_BYTES_MAX.min(EXPANSION_MAX * record.delta.len()) {
        return None;
    }
    // A node has compressed the delta of a session's run, but an import can come from any compressor.
    if record.session_id.is_empty()
        && TokenDelta(streams.each_ref().map(Vec::as_slice))
            .encode()
            .ok()?
            != record.delta
    {
        return None;
    }
    Some(streams.map(Bytes::from).into())
}

#[cfg(test)]
mod tests {
    use process_image::layout::{PAGE, REGION_START};
    use process_image::{EngineId, PageSet, StateId, TableChange};

    use super::*;

    #[test]
    fn a_damaged_inline_delta_gets_no_tokens() {
        let delta = Delta {
            engine: EngineId([1; 32]),
            parent: StateId([2; 32]),
            table: TableChange::default(),
            dropped: PageSet::new(),
            changed: PageSet::from_iter([REGION_START / PAGE as u64]),
            xor: vec![3; PAGE],
        };
        let mut record = CommitRecord {
            session_id: vec![4],
            delta: delta.encode(),
            ..CommitRecord::default()
        };
        assert!(tokens_of(&record).is_some());
        record.delta[50] ^= 1;
        assert!(tokens_of(&record).is_none());
    }
}
