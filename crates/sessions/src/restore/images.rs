//! Decides when a heap gets an image, and creates it by squashing the heap's deltas.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use base::erased::{TrackerExt as _, spawn_blocking};
use cluster::proto::PutImage;
use cluster::proto::command::Kind;
use cluster::state::LowDisk;
use process_image::fold::DeltaFolder;
use stored_data::internal_error::RecordKey;
use stored_data::proposal::Proposal;
use supervisor::session::HeapFile;
use supervisor::{Engine, EngineId};

use super::memory_budget::HeapSizeLimit;
use super::{
    Link, memory_bytes, reserve_delta, restore_to_file, single_encoded_delta, unavailable,
};
use crate::warm::Chain;
use crate::{Error, HeapId, Inner, Sessions};

/// Minimum number of deltas before a new image is due, unless the deltas are large.
const IMAGE_DELTAS_MIN: u64 = 1024;
/// The cost of restoring one delta (a row read plus its changed pages), expressed in bytes of an image.
const IMAGE_BYTES_PER_DELTA: u64 = 4 << 10;
/// A new image is also due when the total size of the deltas exceeds both this value and the last image.
const IMAGE_DELTA_BYTES_MIN: u64 = 6 << 20;
/// Time limit for creating and storing an image.
const IMAGE_TIMEOUT: Duration = Duration::from_secs(120);

impl Sessions {
    /// Creates an image of `heap` in the background if enough deltas have accumulated since the last image.
    pub(crate) fn fold_if_due(&self, heap: HeapId, chain: &Chain) {
        let image = &chain.image;
        let deltas = chain.deltas - image.deltas.load(Ordering::Relaxed);
        let bytes = chain.bytes - image.delta_bytes.load(Ordering::Relaxed);
        let is_due = is_image_due(deltas, bytes, image.bytes.load(Ordering::Relaxed));
        // An image that finds no memory stays due, so the next run asks again.
        if !is_due
            || !self.inner.memory.has_room(chain.bytes)
            || image.is_making.swap(true, Ordering::Relaxed)
        {
            return;
        }
        let (sessions, image) = (self.clone(), Arc::clone(image));
        let (deltas, delta_bytes) = (chain.deltas, chain.bytes);
        self.inner.tasks.spawn_boxed(async move {
            let made = sessions.inner.make_image(heap, LowDisk::Refuse).await;
            // Reset the counters even on failure, so that the next attempt waits as long as it would after an image.
            image.deltas.store(deltas, Ordering::Relaxed);
            image.delta_bytes.store(delta_bytes, Ordering::Relaxed);
            match made {
                Ok(bytes) => {
                    image.bytes.store(bytes, Ordering::Relaxed);
                    tracing::debug!(%heap, bytes, "stored an image");
                }
                Err(error) => tracing::warn!(%heap, %error, "failed to create an image"),
            }
            image.is_making.store(false, Ordering::Relaxed);
        });
    }
}

impl Inner {
    /// Squashes the deltas that lead to `heap`, followed by `then`, into one delta from the engine's base image.
    pub(crate) async fn image(
        &self,
        heap: HeapId,
        then: Option<bytes::Bytes>,
    ) -> Result<(EngineId, Vec<u8>), Error> {
        let (engine, mut links, _) = self.chain(Some(heap)).await?;
        // The heap that `then` produces has no id yet. Squashing does not need one, so reuse the parent's.
        links.extend(then.map(|encoded| Link::encoded(heap, encoded)));
        self.squash(&engine, Vec::new(), links).await
    }

    /// Squashes `links` into one delta from the state that `base` leads to.
    async fn squash(
        &self,
        engine: &[u8],
        base: Vec<Link>,
        links: Vec<Link>,
    ) -> Result<(EngineId, Vec<u8>), Error> {
        let engine = Arc::clone(self.workers(engine).await?.engine());
        let (id, capacity) = (engine.id(), self.restore_budget.largest);
        let _budget = self
            .restore_budget
            .take(memory_bytes(&base).saturating_add(memory_bytes(&links)))
            .await;
        let scratch = self.scratch.clone();
        let encoded =
            spawn_blocking(move || squash_links(&engine, &base, links, capacity, &scratch)).await;
        Ok((id, encoded.expect("folding does not panic")?))
    }

    /// Creates a heap's image unless it has one, and checks that the heap can be restored from it.
    pub(crate) async fn ensure_image(&self, heap: HeapId) -> Result<(), Error> {
        let state = self.cluster.state();
        if state.image(&heap.0).await?.is_none() {
            // The trim that needs this image frees more space than the image takes.
            Box::pin(self.make_image(heap, LowDisk::Allow)).await?;
        }
        let image = state
            .image(&heap.0)
            .await?
            .ok_or(Error::HeapNotFound { heap })?;
        let (_, mut links, _) = self
            .chain(HeapId::from_record(
                RecordKey::Image(&heap.0),
                "base_heap",
                &image.base_heap,
            )?)
            .await?;
        let encoded = self.blob(heap, &image.blob).await?;
        links.push(Link::encoded(heap, encoded));
        let engine = Arc::clone(self.workers(&image.engine_id).await?.engine());
        self.fold(engine, links).await.map(drop)
    }

    async fn make_image(&self, heap: HeapId, low_disk: LowDisk) -> Result<u64, Error> {
        let deadline = Instant::now() + IMAGE_TIMEOUT;
        // This node may not have applied the heap's commit yet.
        self.cluster.linearizable(deadline).await?;
        let (base, (engine_id, image)) =
            if let Some((template, squashed)) = self.squash_on_template(heap).await {
                (Some(template), squashed)
            } else {
                let template = self
                    .template_base(Some(heap))
                    .await?
                    .filter(|base| *base != heap);
                let (engine, mut base, _) = self.chain(Some(heap)).await?;
                let template_at = base.iter().position(|link| Some(link.heap) == template);
                let links = base.split_off(template_at.map_or(0, |at| at + 1));
                (
                    base.last().map(|link| link.heap),
                    self.squash(&engine, base, links).await?,
                )
            };
        let size = image.len() as u64;
        let _references = self.blobs.reference_guard();
        // An erasure may have deleted the heap meanwhile. From here on, it waits for the guard.
        if self.cluster.state().commit(&heap.0).await?.is_none() {
            return Err(Error::HeapNotFound { heap });
        }
        let blob = self.blobs.put_image(image.into(), low_disk, deadline).await;
        let put = PutImage {
            heap_id: heap.0.to_vec(),
            blob: blob.map_err(Error::not_durable)?.0.to_vec(),
            size,
            engine_id: engine_id.0.to_vec(),
            base_heap: HeapId::to_record(base),
            for_trim: low_disk == LowDisk::Allow,
        };
        Proposal::internal(&self.cluster, Kind::PutImage(put), deadline)
            .applied_locally()
            .commit(|refused| Error::refused(refused, ""))
            .await?;
        Ok(size)
    }
}

/// Returns whether restoring the deltas since the last image costs as much as restoring that image. Images are retained
/// as long as their history, so each must be justified by deltas of comparable cost. That limits image storage to a few
/// KiB per run, however large the heap is.
fn is_image_due(deltas: u64, delta_bytes: u64, image_bytes: u64) -> bool {
    deltas >= IMAGE_DELTAS_MIN.max(image_bytes / IMAGE_BYTES_PER_DELTA)
        || delta_bytes > IMAGE_DELTA_BYTES_MIN.max(image_bytes)
}

/// Squashes `links` into one delta from the state after `base`, which is the base image if `base` is empty.
fn squash_links(
    engine: &Engine,
    base: &[Link],
    links: Vec<Link>,
    capacity: HeapSizeLimit,
    scratch: &Path,
) -> Result<Vec<u8>, Error> {
    if let Some(encoded) = single_encoded_delta(&links) {
        return Ok(encoded);
    }
    let start = match base {
        [] => engine
            .image_file()
            .map(|file| (engine.base().with_engine(engine.id()), file)),
        _ => HeapFile::into_image(
            restore_to_file(engine, base, capacity, scratch, &|| Ok(()))?,
            engine,
        ),
    };
    let (base, image) = start.map_err(|error| unavailable(&error))?;
    squash_onto(
        DeltaFolder::new(&base, &image, engine.bounds()),
        engine,
        links,
        capacity,
    )
}

/// Squashes `links` into one delta from the state that `folding` starts at.
pub(super) fn squash_onto(
    mut folding: DeltaFolder<'_>,
    engine: &Engine,
    links: Vec<Link>,
    capacity: HeapSizeLimit,
) -> Result<Vec<u8>, Error> {
    let mut bytes_max = 0;
    for link in links {
        reserve_delta(&mut bytes_max, &link, capacity, || folding.memory_bytes())?;
        link.fold_into(&mut folding, engine)?;
    }
    Ok(folding
        .squash()
        .map_err(|error| unavailable(&error))?
        .encode())
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn image_is_due_when_deltas_cost_as_much() {
        assert!(!is_image_due(1023, MIB, 0));
        assert!(is_image_due(1024, MIB, 0));
        assert!(!is_image_due(1, 6 * MIB, 0));
        assert!(is_image_due(1, 7 * MIB, 0));
        // A large heap that changes little.
        assert!(!is_image_due(25_599, 99 * MIB, 100 * MIB));
        assert!(is_image_due(25_600, 99 * MIB, 100 * MIB));
        assert!(is_image_due(2, 101 * MIB, 100 * MIB));
    }

    #[test]
    fn images_take_a_few_kib_for_each_run() {
        for image_bytes in [MIB, 100 * MIB, 10_000 * MIB] {
            let (mut stored, mut since) = (image_bytes, 0);
            const RUNS: u64 = 3_000_000;
            for _ in 0..RUNS {
                since += 1;
                if is_image_due(since, since * 100, image_bytes) {
                    stored += image_bytes;
                    since = 0;
                }
            }
            assert!(
                stored - image_bytes <= RUNS * IMAGE_BYTES_PER_DELTA,
                "{stored}"
            );
        }
    }
}
