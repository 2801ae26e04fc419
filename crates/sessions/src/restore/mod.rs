//! Restores a heap into a process from the nearest image and the deltas after it. An image is stored as a single delta
//! from the engine's base image, so the memory that all sessions have in common is stored only once. The image
//! of a heap that descends from a template is a delta from the template's heap.
//!
//! * `images`: creates images.
//! * `mapped`, `heap_cache`: heaps in local files, which open without reading deltas.
//! * `overlay`: restores on top of a template's file.
//! * `renewals`: remaps heaps that have grown, between runs.
//! * `memory_budget`: the memory that concurrent restores share.

pub(super) mod heap_cache;
mod images;
pub(super) mod mapped;
pub(super) mod memory_budget;
mod overlay;
pub(super) mod renewals;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use base::erased::{TrackerExt as _, spawn_blocking};
use cluster::node::DiskLevel;
use cluster::proto::CommitRecord;
use common::util::error_chain::error_chain;
use futures::future::OptionFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use process_image::Extents;
use process_image::fold::{DeltaFolder, FoldError, FoldedState, StateRestorer};
use storage::BlobId;
use stored_data::history_packs::StoredDelta;
use stored_data::internal_error::{BrokenInvariant, RecordKey};
use supervisor::memory_budget::{RestoreTurn, Urgency};
use supervisor::session::{HeapFile, Origin, Session, SessionError, StateLimits};
use supervisor::{Engine, Workers};

use self::memory_budget::{HeapSizeLimit, NO_MEMORY};
use super::warm::{Chain, EvictedProcess, WarmProcess};
use super::{Error, HeapId, Inner};

/// If a delta takes this much memory, restores of its heap are serialized, so that later ones map the first one's file.
const SHARED_RESTORE_BYTES_MIN: u64 = 8 << 20;
/// Number of commits read per batch, which is at most 16 MiB.
const COMMITS_AT_ONCE: usize = 256;
/// Maximum number of delta blobs fetched concurrently.
const BLOBS_AT_ONCE: usize = 4;

/// A delta and the heap that it produces.
struct Link {
    heap: HeapId,
    delta: StoredDelta,
}

impl Link {
    fn encoded(heap: HeapId, encoded: bytes::Bytes) -> Self {
        let delta = StoredDelta::Encoded(encoded);
        Self { heap, delta }
    }

    fn fold_into(self, folder: &mut DeltaFolder<'_>, engine: &Engine) -> Result<(), Error> {
        let folded = self
            .delta
            .fold_into(folder, HeapId::state(Some(self.heap)), engine.bounds());
        folded.map_err(|error| fold_error(self.heap, error))
    }
}

/// Returns the delta of a chain that has only one. As an image, it keeps its blob, whereas encoding it again would
/// split it differently.
fn single_encoded_delta(links: &[Link]) -> Option<Vec<u8>> {
    if let [only] = links
        && let StoredDelta::Encoded(encoded) = &only.delta
    {
        return Some(encoded.to_vec());
    }
    None
}

impl Inner {
    /// Opens a process that holds `heap`, or the engine's base image if `heap` is `None`. `engine` may be omitted when
    /// a heap is given, because the heap determines it.
    pub(super) async fn open(
        &self,
        engine: Option<&[u8]>,
        heap: Option<HeapId>,
    ) -> Result<WarmProcess, Error> {
        self.open_in_turn(engine, heap, None).await
    }

    /// Like [`Self::open`]. With a `turn`, a large heap first waits until the node has room for its run.
    #[tracing::instrument(name = "restore", level = "debug", skip_all)]
    pub(super) async fn open_in_turn(
        &self,
        engine: Option<&[u8]>,
        heap: Option<HeapId>,
        mut turn: Option<RestoreTurn<'_>>,
    ) -> Result<WarmProcess, Error> {
        match (engine, heap) {
            (Some(engine), _) => self.refuse_suspended(engine)?,
            (None, Some(heap)) => self.refuse_suspended_heap(heap).await?,
            (None, None) => {}
        }
        self.evict_excess(1);
        let started = Instant::now();
        if let Some(process) = Box::pin(self.open_file(engine, heap, started)).await {
            return Ok(process);
        }
        if let Some(heap) = heap {
            match self.open_overlay(heap, &mut turn).await {
                Ok(Some(process)) => {
                    self.metrics.restored(started.elapsed());
                    return Ok(process);
                }
                Ok(None) => {}
                // A full restore depends on no local file, and reports any other cause again.
                Err(error) => {
                    tracing::debug!(%heap, %error, "cannot restore on the template's file")
                }
            }
        }
        let (heap_engine, links, chain) = self.chain_since(None, heap, &mut turn).await?;
        let mut _restore_lock = None;
        if let Some(large) = heap.filter(|_| largest_bytes(&links) >= SHARED_RESTORE_BYTES_MIN) {
            _restore_lock = Some(self.warm.mapped.lock_restore(large).await);
            if let Some(process) = Box::pin(self.open_file(engine, heap, started)).await {
                return Ok(process);
            }
        }
        let workers = self.workers(engine.unwrap_or(&heap_engine)).await?;
        let origin = if links.is_empty() {
            Origin::Base
        } else {
            Origin::Folded(HeapFile::new(
                self.fold(Arc::clone(workers.engine()), links).await?,
            ))
        };
        let opened = Session::open(&workers, origin, self.limits).await;
        let session = opened.map_err(|error| open_error(heap, &error))?;
        self.metrics.restored(started.elapsed());
        tracing::debug!(
            heap = heap.map(tracing::field::display),
            deltas = chain.deltas,
            took_ms = started.elapsed().as_millis(),
            "opened a session process"
        );
        Ok(self.warm.track(session, chain))
    }

    /// Like [`Self::open`] without a heap, for a durable program. Most programs finish without a step.
    #[tracing::instrument(name = "restore", level = "debug", skip_all)]
    pub(super) async fn open_for_program(&self, engine: &[u8]) -> Result<WarmProcess, Error> {
        self.evict_excess(1);
        let started = Instant::now();
        let workers = self.workers(engine).await?;
        let opened = Session::open_shared(&workers, self.limits).await;
        let session = opened.map_err(|error| unavailable(&error))?;
        self.metrics.restored(started.elapsed());
        Ok(self.warm.track(session, Chain::default()))
    }

    /// Opens a process from a local heap file. Returns `None` on any failure, because the blobs remain as a fallback.
    async fn open_file(
        &self,
        engine: Option<&[u8]>,
        heap: Option<HeapId>,
        started: Instant,
    ) -> Option<WarmProcess> {
        let heap = heap?;
        let (found, check) = match self.warm.mapped.get(heap) {
            Some(found) => (found, None),
            None => (self.heap_cache.get(heap)).map(|(found, check)| (found, Some(check)))?,
        };
        let (file, engine) = (found.file, engine.unwrap_or(&found.engine.0));
        let opened = async {
            let workers = self.workers(engine).await.ok()?;
            let opened = Session::open(&workers, Origin::Folded(file), self.limits).await;
            let report = |error: &SessionError| {
                tracing::debug!(%heap, error = error_chain(error), "cannot use the heap's local file");
            };
            opened.inspect_err(report).ok()
        };
        // The file may have outlived a heap that was garbage collected.
        let is_known = async { matches!(self.cluster.state().commit(&heap.0).await, Ok(Some(_))) };
        let (opened, is_whole, is_known) =
            tokio::join!(opened, OptionFuture::from(check), is_known);
        let session = opened?;
        if is_whole == Some(false) || !is_known {
            session.close().await;
            return None;
        }
        let process = self.warm.track(session, found.chain);
        self.metrics.restored_from_file(started.elapsed());
        Some(process)
    }

    /// Evicts idle processes until `more` new ones fit. They are stopped in the background.
    pub(super) fn evict_excess(&self, more: usize) {
        for victim in self.warm.take_excess(more) {
            self.tasks.spawn_boxed(self.close_evicted(victim, true));
        }
        self.metrics.warm(self.warm.count(), self.warm.bytes());
    }

    /// Stops an evicted process. With `may_cache`, its heap is first written to the heap cache if that is worthwhile.
    pub(super) fn close_evicted(
        &self,
        victim: EvictedProcess,
        may_cache: bool,
    ) -> impl Future<Output = ()> + use<> {
        let EvictedProcess {
            session,
            chain,
            owner,
        } = victim;
        let heap = HeapId(session.state().0);
        let may_cache = may_cache
            && self.warm.mapped.get(heap).is_none()
            && self.cluster.disk_level() == DiskLevel::Roomy;
        let cache = Arc::clone(&self.heap_cache);
        let cluster = self.cluster.clone();
        let shortfall = self.memory.watch_shortfall();
        let is_wanted = move || {
            let shortfall = *shortfall.borrow();
            shortfall.bytes == 0 || shortfall.urgency == Urgency::Low
        };
        async move {
            if may_cache && !overlay::fits_overlay(&cluster, &session).await {
                cache.put(&session, chain, owner, is_wanted).await;
                // An erasure may have searched the cache before the write began.
                if matches!(cluster.state().commit(&heap.0).await, Ok(None)) {
                    cache.remove(heap);
                }
            }
            session.close().await;
        }
    }

    /// Returns the heap's engine, the deltas that lead to the heap (oldest first), and their totals.
    async fn chain(&self, heap: Option<HeapId>) -> Result<(Vec<u8>, Vec<Link>, Chain), Error> {
        self.chain_since(None, heap, &mut None).await
    }

    /// Like [`Self::chain`], without the deltas that lead to `ancestor`. Fails if an image bypasses it.
    async fn chain_since(
        &self,
        ancestor: Option<HeapId>,
        heap: Option<HeapId>,
        turn: &mut Option<RestoreTurn<'_>>,
    ) -> Result<(Vec<u8>, Vec<Link>, Chain), Error> {
        let state = self.cluster.state();
        let mut engine = Vec::new();
        let mut links = Vec::new();
        let mut chain = Chain::default();
        // The totals decide when an image is due, so they exclude what a new image would not replace.
        let mut is_counted = true;
        let template = self.template_base(heap).await?;
        // Small runs wait for a template, so it does not queue behind large sessions.
        turn.take_if(|_| heap == template);
        let budget = &self.restore_budget;
        let mut next = heap;
        while let Some(heap) = next.filter(|_| next != ancestor) {
            let mut image_error = None;
            if let Some(image) = state.image(&heap.0).await? {
                let _claim = Box::pin(budget.before_read(image.size, turn)).await?;
                match self.blob(heap, &image.blob).await {
                    Ok(encoded) => {
                        engine = image.engine_id;
                        if std::mem::take(&mut is_counted) && Some(heap) != template {
                            let bytes = encoded.len() as u64;
                            chain.image.bytes.store(bytes, Ordering::Relaxed);
                        }
                        links.push(Link::encoded(heap, encoded));
                        next = HeapId::from_record(
                            RecordKey::Image(&heap.0),
                            "base_heap",
                            &image.base_heap,
                        )?;
                        continue;
                    }
                    // The deltas lead to the same state, only more slowly.
                    Err(error) => {
                        tracing::warn!(%heap, %error, "cannot read an image; restoring from deltas instead");
                        image_error = Some(error);
                    }
                }
            }
            let mut commits = state.commits_since_image(&heap.0, COMMITS_AT_ONCE).await?;
            let oldest = commits.last().ok_or(Error::HeapNotFound { heap })?;
            engine.clone_from(&oldest.engine_id);
            next = HeapId::parent_of(oldest)?;
            if let Some(ancestor) = ancestor
                && let Some(position) = commits
                    .iter()
                    .position(|commit| commit.heap_id == ancestor.0)
            {
                next = Some(ancestor);
                commits.truncate(position);
            }
            if let Some(position) = commits.iter().position(CommitRecord::requires_image) {
                if let Some(error) = image_error.filter(|_| position == 0) {
                    return Err(error);
                }
                // The history was trimmed during this walk, so the image exists now.
                next = Some(HeapId::of_commit(&commits[position])?);
                commits.truncate(position);
            }
            let bytes = self.delta_blob_bytes(&commits).await?;
            let _claim = Box::pin(budget.before_read(bytes, turn)).await?;
            let read = stream::iter(commits).map(|record| async move {
                let heap = HeapId::of_commit(&record)?;
                let delta = self.delta(heap, record).await?;
                Ok::<_, Error>(Link { heap, delta })
            });
            let mut read = read.buffered(BLOBS_AT_ONCE);
            while let Some(link) = read.try_next().await? {
                is_counted &= Some(link.heap) != template;
                if is_counted {
                    chain.deltas += 1;
                    chain.bytes += link.delta.encoded_bytes();
                }
                links.push(link);
            }
        }
        if let Some(heap) = ancestor.filter(|_| next.is_none()) {
            return Err(Error::HeapNotFound { heap });
        }
        links.reverse();
        Ok((engine, links, chain))
    }

    /// Returns the size of the deltas that `commits` keep in blobs.
    async fn delta_blob_bytes(&self, commits: &[CommitRecord]) -> Result<u64, Error> {
        let mut bytes = 0;
        for commit in commits {
            if !commit.delta_blob.is_empty() {
                let record = self.cluster.state().blob(&commit.delta_blob).await?;
                bytes += record.map_or(0, |record| record.size);
            }
        }
        Ok(bytes)
    }

    /// Applies `links` to the engine's base image, within the memory budget of restores.
    async fn fold(&self, engine: Arc<Engine>, links: Vec<Link>) -> Result<FoldedState, Error> {
        let scratch = self.scratch.clone();
        let capacity = self.restore_budget.largest;
        let _budget = self.restore_budget.take(memory_bytes(&links)).await;
        let memory = self.memory.clone();
        let before_step = move || {
            if memory.wait_before_step() {
                Ok(())
            } else {
                Err(io::Error::new(io::ErrorKind::OutOfMemory, NO_MEMORY))
            }
        };
        let folded = spawn_blocking(move || {
            restore_to_file(&engine, &links, capacity, &scratch, &before_step)
        });
        folded.await.expect("folding does not panic")
    }

    /// Reads a blob that the commit of `heap` references.
    pub(super) async fn blob(&self, heap: HeapId, blob: &[u8]) -> Result<bytes::Bytes, Error> {
        let id = BlobId::try_from(blob)
            .map_err(|cause| RecordKey::Commit(&heap.0).invalid("blob", cause))?;
        let read = self.blobs.get(id).await;
        read.map_err(|error| match error.is_loss() {
            true => damaged(heap, &error),
            false => unavailable(&error),
        })
    }
}

/// Opens a process from the encoded deltas of consecutive heaps, without a node.
pub(super) async fn open_deltas(
    workers: &Workers,
    deltas: Vec<(HeapId, bytes::Bytes)>,
    limits: StateLimits,
) -> Result<Session, Error> {
    let heap = deltas.last().map(|(heap, _)| *heap);
    let engine = Arc::clone(workers.engine());
    let restore = move || {
        let link = |(heap, encoded)| Link::encoded(heap, encoded);
        let links: Vec<_> = deltas.into_iter().map(link).collect();
        restore_to_file(
            &engine,
            &links,
            HeapSizeLimit::UNLIMITED,
            &std::env::temp_dir(),
            &|| Ok(()),
        )
    };
    let origin = if heap.is_some() {
        let folded = spawn_blocking(restore).await;
        Origin::Folded(HeapFile::new(folded.map_err(|error| unavailable(&error))??))
    } else {
        Origin::Base
    };
    let opened = Session::open(workers, origin, limits).await;
    opened.map_err(|error| open_error(heap, &error))
}

/// Returns the memory that the deltas need in the worst case, where no two of them change the same page.
fn memory_bytes(links: &[Link]) -> u64 {
    let bytes = links.iter().map(|link| link.delta.memory_bytes());
    bytes.fold(0, u64::saturating_add)
}

fn largest_bytes(links: &[Link]) -> u64 {
    let bytes = links.iter().map(|link| link.delta.memory_bytes());
    bytes.max().unwrap_or(0)
}

/// Adds a delta to `bytes_max`, the upper bound on the memory needed so far. Fails if that exceeds the node's limit.
fn reserve_delta(
    bytes_max: &mut u64,
    link: &Link,
    capacity: HeapSizeLimit,
    counted: impl FnOnce() -> u64,
) -> Result<(), Error> {
    let delta_bytes = link.delta.memory_bytes();
    *bytes_max = delta_bytes.saturating_add(*bytes_max);
    if capacity.fits(*bytes_max).is_err() {
        // Deltas often change the same pages. An exact count has to visit every page, so it is only done here.
        *bytes_max = delta_bytes.saturating_add(counted());
    }
    capacity.fits(*bytes_max)
}

/// Applies `links` and writes the resulting heap to a private, unnamed file.
fn restore_to_file(
    engine: &Engine,
    links: &[Link],
    capacity: HeapSizeLimit,
    scratch: &Path,
    before_step: &(dyn Fn() -> io::Result<()> + Sync),
) -> Result<FoldedState, Error> {
    let (file, extents) = if engine.maps_files() {
        let file = Engine::heap_file().map_err(|error| unavailable(&error))?;
        (file, Extents::LARGE)
    } else {
        // This engine copies the whole file into the process, so an in-memory file would double the memory use.
        let file = tempfile::tempfile_in(scratch).map_err(|error| Error::Unavailable {
            reason: format!("{}: {error}", scratch.display()).into(),
        })?;
        (file, Extents::NONE)
    };
    let base = engine.base().with_engine(engine.id());
    let image = engine.image_file().map_err(|error| unavailable(&error))?;
    let mut restoring = StateRestorer::new(DeltaFolder::new(&base, &image, engine.bounds()));
    let mut bytes_max = 0;
    for link in links {
        reserve_delta(&mut bytes_max, link, capacity, || restoring.memory_bytes())?;
        let added = link
            .delta
            .restore_into(&mut restoring, HeapId::state(Some(link.heap)));
        added.map_err(|error| fold_error(link.heap, error))?;
    }
    let heap = links
        .last()
        .ok_or(BrokenInvariant("a restore has no deltas"))?
        .heap;
    restoring
        .write_in_steps(file, extents, before_step)
        .map_err(|error| fold_error(heap, error))
}

fn fold_error(heap: HeapId, error: FoldError) -> Error {
    match error {
        // A local I/O error, such as a full disk, does not mean that the commits are damaged.
        FoldError::Image(error) => unavailable(&error),
        error => damaged(heap, &error),
    }
}

fn unavailable(error: &dyn std::error::Error) -> Error {
    let reason = error_chain(error).into();
    Error::Unavailable { reason }
}

fn damaged(heap: HeapId, error: &dyn std::error::Error) -> Error {
    let reason = error_chain(error).into();
    Error::Damaged { heap, reason }
}

fn open_error(heap: Option<HeapId>, error: &SessionError) -> Error {
    match (error, heap) {
        (SessionError::Image(_), Some(heap)) => damaged(heap, error),
        _ => unavailable(error),
    }
}
