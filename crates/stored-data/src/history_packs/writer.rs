//! Builds one history pack, makes it durable, and points its commits at it.

use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::{CommitRecord, HistoryPack, PackHistory, PackedCommit};
use cluster::state::{PACKED_COMMITS_MAX, PAGE_ROWS_MAX};
use prometheus::IntCounter;
use prost::Message as _;

use super::sources::{CONTENTS_BYTES_MAX, PackSources};
use super::{Error, format, in_background};
use crate::blobs::Blobs;
use crate::proposal::Proposal;

/// Time limit for storing a pack and committing its command. It is far below the grace period of new blobs.
const WRITE_TIMEOUT: Duration = Duration::from_secs(30);
/// A pack below this fraction of the target size is merged into the next one of its session. Otherwise a session that
/// runs rarely would have one blob per run, and its restore would have to download them all.
const SMALL_PACK_DIVISOR: usize = 16;
/// Nor is a pack of this many commits merged, however well they compress, because every member rewrites their rows.
const SMALL_PACK_COMMITS: usize = 64;

/// Writes history packs. Cheap to clone.
#[derive(Clone)]
pub struct PackWriter {
    /// The cluster whose commits are packed.
    pub cluster: Cluster,
    /// Where the packs are stored.
    pub blobs: Blobs,
    /// The target size of a pack.
    pub pack_bytes: usize,
    /// Counts the commits that were packed.
    pub packed_runs: IntCounter,
}

impl PackWriter {
    /// Packs `heap` and its unpacked ancestors of the same session. Returns the newest one that did not fit.
    #[boxed]
    pub(crate) async fn pack_chain(&self, heap: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        // The guard precedes the reads, so that an erasure can wait for a pack with commits that it has deleted.
        let _references = self.blobs.reference_guard();
        let PackSources {
            mut commits,
            absorbed_deltas,
            previous,
        } = self.sources(heap).await?;
        if commits.is_empty() {
            return Ok(None);
        }
        let count = commits.len() as u64;
        let mut replaces = Vec::new();
        if let Some(previous) = &previous
            && let Some(earlier) = self.small_pack_of(previous).await
            && commits.len() + earlier.len() <= PACKED_COMMITS_MAX
            && commits.iter().chain(&earlier).map(PackedCommit::encoded_len).sum::<usize>() <= CONTENTS_BYTES_MAX
            // Another leader may have packed these commits meanwhile, with a delta that this one could not read.
            && earlier.iter().all(|packed| commits.iter().all(|commit| commit.heap_id != packed.heap_id))
        {
            commits.extend(earlier);
            replaces.clone_from(&previous.history_pack);
        }
        self.write(HistoryPack { commits }, replaces, absorbed_deltas)
            .await?;
        self.packed_runs.inc_by(count);
        let rest = previous.filter(|commit| !commit.is_packed());
        Ok(rest.map(|commit| commit.heap_id))
    }

    /// Replaces a pack with one that omits the payloads of deleted commits.
    #[boxed]
    pub async fn rewrite(&self, pack: &[u8]) -> Result<(), Error> {
        let _references = self.blobs.reference_guard();
        let commits = self.live_commits(pack).await?;
        self.write(HistoryPack { commits }, pack.to_vec(), Vec::new())
            .await
    }

    /// Rewrites every pack that holds the payload of a deleted commit.
    #[boxed]
    pub async fn rewrite_all_sparse(&self) -> Result<(), Error> {
        let mut after = Vec::new();
        loop {
            let packs = self
                .cluster
                .state()
                .sparse_packs(&after, PAGE_ROWS_MAX)
                .await?;
            if packs.is_empty() {
                return Ok(());
            }
            for pack in packs {
                match self.rewrite(&pack).await {
                    Err(Error::Blob(error)) if error.is_loss() => {
                        tracing::warn!(%error, "cannot rewrite a lost history pack");
                    }
                    result => result?,
                }
                after = pack;
            }
        }
    }

    /// Returns the contents of a commit's pack if it should be merged. Merging is optional, so errors are ignored.
    async fn small_pack_of(&self, commit: &CommitRecord) -> Option<Vec<PackedCommit>> {
        // Many unrelated chains can start at a heap that belongs to no session, such as a template's.
        if !commit.is_packed() || (commit.session_id.is_empty() && commit.references > 1) {
            return None;
        }
        let blob = self
            .cluster
            .state()
            .blob(&commit.history_pack)
            .await
            .ok()??;
        if blob.size > (self.pack_bytes / SMALL_PACK_DIVISOR) as u64 {
            return None;
        }
        let commits = self.live_commits(&commit.history_pack).await.ok()?;
        (commits.len() < SMALL_PACK_COMMITS).then_some(commits)
    }

    /// Returns the payloads in a pack whose commits still point at it.
    async fn live_commits(&self, pack: &[u8]) -> Result<Vec<PackedCommit>, Error> {
        let mut live = Vec::new();
        for payload in format::read(&self.blobs, pack).await?.commits {
            let commit = self.cluster.state().commit(&payload.heap_id).await?;
            if commit.is_some_and(|commit| commit.history_pack == pack) {
                live.push(payload);
            }
        }
        Ok(live)
    }

    async fn write(
        &self,
        pack: HistoryPack,
        replaces: Vec<u8>,
        absorbed_deltas: Vec<Vec<u8>>,
    ) -> Result<(), Error> {
        let (encoded, pack) = in_background(move || (format::encode(&pack), pack)).await?;
        let deadline = Instant::now() + WRITE_TIMEOUT;
        let mut blob = Vec::new();
        if !pack.commits.is_empty() {
            let id = Box::pin(self.blobs.put(encoded.ok_or(Error::Malformed)?, deadline)).await?;
            blob = id.0.to_vec();
            // The command deletes the only other copy of acknowledged runs.
            if format::read(&self.blobs, &blob).await? != pack {
                return Err(Error::Malformed);
            }
        }
        let command = Kind::PackHistory(PackHistory {
            blob,
            heaps: pack
                .commits
                .into_iter()
                .map(|commit| commit.heap_id)
                .collect(),
            replaces,
            absorbed_deltas,
        });
        Proposal::internal(&self.cluster, command, deadline)
            .unless_isolated()
            .applied_locally()
            .commit(|refused| Error::Refused(refused.reason()))
            .await?;
        Ok(())
    }
}
