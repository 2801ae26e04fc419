//! Restores a descendant of a large template on top of the template's file, which all such processes share. A full
//! restore would decompress the template again, into memory of its own.

use std::sync::Arc;

use base::erased::{boxed, spawn_blocking};
use cluster::node::Cluster;
use process_image::fold::Overlay;
use supervisor::memory_budget::RestoreTurn;
use supervisor::session::{HeapFile, Origin, Session};
use supervisor::{Engine, EngineId};

use super::images::squash_onto;
use super::{Link, largest_bytes, memory_bytes, single_encoded_delta, unavailable};
use crate::warm::WarmProcess;
use crate::{Error, HeapId, Inner};

/// A smaller template is restored quickly enough with each descendant.
const TEMPLATE_BYTES_MIN: u64 = 32 << 20;
/// An overlay may have this fraction of its template's size. Its pages are anonymous, so every run pays for them.
const OVERLAY_DIVISOR: u64 = 4;
/// An overlay is in memory as folded pages, as a plan and in its process.
const OVERLAY_COPIES: u64 = 3;

/// A template whose descendants are restored as overlays.
struct LargeTemplate {
    heap: HeapId,
    overlay_bytes_max: u64,
}

impl LargeTemplate {
    async fn of(cluster: &Cluster, descendant: HeapId) -> Option<Self> {
        let base = cluster
            .state()
            .commit(&descendant.0)
            .await
            .ok()??
            .template?;
        let heap = HeapId::from_bytes(&base.heap_id)?;
        (heap != descendant && base.memory_bytes >= TEMPLATE_BYTES_MIN).then_some(Self {
            heap,
            overlay_bytes_max: base.memory_bytes / OVERLAY_DIVISOR,
        })
    }
}

/// Whether the session's heap is likely to be restored as an overlay, so that a copy on disk would not help.
#[boxed]
pub(super) async fn fits_overlay(cluster: &Cluster, session: &Session) -> bool {
    let Some(file) = session
        .file()
        .filter(|_| session.engine().supports_overlays())
    else {
        return false;
    };
    let template = LargeTemplate::of(cluster, HeapId(session.state().0)).await;
    template.is_some_and(|template| {
        template.heap.0 == file.state().0 && session.memory_bytes() <= template.overlay_bytes_max
    })
}

impl Inner {
    /// Returns `None` unless `heap` is close enough to a large template.
    #[boxed]
    pub(super) async fn open_overlay(
        &self,
        heap: HeapId,
        turn: &mut Option<RestoreTurn<'_>>,
    ) -> Result<Option<WarmProcess>, Error> {
        let Some(template) = LargeTemplate::of(&self.cluster, heap).await else {
            return Ok(None);
        };
        let bytes_max = template.overlay_bytes_max;
        let (engine, links, chain) = self
            .chain_since(Some(template.heap), Some(heap), turn)
            .await?;
        let workers = self.workers(&engine).await?;
        let engine = Arc::clone(workers.engine());
        if !engine.supports_overlays() || largest_bytes(&links) > bytes_max {
            return Ok(None);
        }
        // Other restores find a new file only once a process maps it, so its creator holds the lock until then.
        let restore_lock = self.warm.mapped.lock_restore(template.heap).await;
        let (file, restore_lock) = if let Some(local) = self.warm.mapped.get(template.heap) {
            drop(restore_lock);
            (local.file, None)
        } else {
            let (_, links, _) = self.chain(Some(template.heap)).await?;
            let folded = self.fold(Arc::clone(&engine), links).await?;
            tracing::info!(template = %template.heap, "restored a template for a descendant");
            (HeapFile::new(folded), Some(restore_lock))
        };
        let budget = self
            .restore_budget
            .take(OVERLAY_COPIES * memory_bytes(&links).min(bytes_max))
            .await;
        let base = Arc::clone(&file);
        let folded = spawn_blocking(move || fold_overlay(&engine, &base, links, bytes_max));
        let Some(overlay) = folded.await.expect("folding does not panic")? else {
            return Ok(None);
        };
        let opened = Session::open(
            &workers,
            Origin::Overlaid(file, Box::new(overlay)),
            self.limits,
        )
        .await;
        let session = opened.map_err(|error| unavailable(&error))?;
        let process = self.warm.track(session, chain);
        drop(budget);
        if let Some(restore_lock) = restore_lock {
            drop(restore_lock);
            // A task's process ends whenever it parks. Without an idle one, each wake-up would fold the template again.
            if let Err(error) = Box::pin(self.keep_warm(template.heap)).await {
                tracing::debug!(template = %template.heap, %error, "cannot keep a template warm");
            }
        }
        Ok(Some(process))
    }

    /// Returns the large template of `heap`, and one delta from it to `heap`. Returns `None` unless a process maps that
    /// template, and on any failure, because the template's blobs remain as a fallback.
    #[boxed]
    pub(super) async fn squash_on_template(
        &self,
        heap: HeapId,
    ) -> Option<(HeapId, (EngineId, Vec<u8>))> {
        let template = LargeTemplate::of(&self.cluster, heap).await?.heap;
        let local = self.warm.mapped.get(template)?;
        let (_, links, _) = self
            .chain_since(Some(template), Some(heap), &mut None)
            .await
            .ok()?;
        if let Some(encoded) = single_encoded_delta(&links) {
            return Some((template, (local.engine, encoded)));
        }
        let engine = Arc::clone(self.workers(&local.engine.0).await.ok()?.engine());
        let capacity = self.restore_budget.largest;
        let _budget = self.restore_budget.take(memory_bytes(&links)).await;
        let file = local.file;
        let squashed = spawn_blocking(move || {
            file.fold(&engine, |folder| {
                squash_onto(folder, &engine, links, capacity)
            })
        });
        let image = squashed.await.expect("folding does not panic").ok()?.ok()?;
        Some((template, (local.engine, image)))
    }
}

/// Applies `links` to the heap in `base`. Returns `None` if they change more than `bytes_max`.
fn fold_overlay(
    engine: &Engine,
    base: &HeapFile,
    links: Vec<Link>,
    bytes_max: u64,
) -> Result<Option<Overlay>, Error> {
    let folded = base.fold(engine, |mut folder| {
        for link in links {
            link.fold_into(&mut folder, engine)?;
            if folder.overlay_bytes() > bytes_max {
                return Ok(None);
            }
        }
        folder
            .into_overlay()
            .map(Some)
            .map_err(|error| unavailable(&error))
    });
    folded.map_err(|error| unavailable(&error))?
}
