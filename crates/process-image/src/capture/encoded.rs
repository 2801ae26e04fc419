//! Captures and encodes the delta between two processes. A large delta is read, compared and compressed in parallel
//! parts, so its pages are never all in memory at once.

use std::cell::RefCell;
use std::time::Instant;

use super::{CachedPages, Child, Parent, delta, delta_without_contents, is_zeros};
use crate::cores;
use crate::delta::parts::PART_BYTES;
use crate::delta::{Delta, HashedDelta, SparseEncoder, pack};
use crate::ids::EngineId;
use crate::layout::PAGE;
use crate::page_set::PageSet;
use crate::process::ScanError;

const PART_PAGES: u64 = (PART_BYTES / PAGE) as u64;
/// A chunk of this size and the parent's pages for it stay in the CPU's cache.
const CHUNK_PAGES: u64 = 32;
/// More pages than this are captured on all cores.
const STREAMED_PAGES_MAX: u64 = 3 * PART_PAGES;
/// How much of an unshared page a run usually changes at most, on average.
const TYPICAL_CHANGED_BYTES: usize = PAGE / 4;

thread_local! {
    /// Kept between captures, because the allocator returns idle memory to the kernel.
    static CHUNK_BUFFERS: RefCell<Buffers> = RefCell::default();
}

/// The memory in which pages are compared.
#[derive(Default)]
struct Buffers {
    /// The child's pages, and then the XOR of the changed ones.
    pages: Vec<u8>,
    /// One chunk of the parent's pages.
    parent_pages: Vec<u8>,
}

/// The encoded delta of a run, with a summary of its changes.
#[derive(Debug)]
pub struct CapturedDelta {
    /// The encoded delta.
    pub bytes: Vec<u8>,
    /// The SHA-256 of `bytes`.
    pub sha256: [u8; 32],
    /// The pages that the delta drops.
    pub dropped: PageSet,
    /// The pages that the delta changes.
    pub changed: PageSet,
    /// Pages of the child to cache for when it becomes a parent.
    pub known: CachedPages,
}

impl CapturedDelta {
    fn new(encoded: HashedDelta, delta: Delta, known: CachedPages) -> Self {
        Self {
            bytes: encoded.bytes,
            sha256: encoded.sha256,
            dropped: delta.dropped,
            changed: delta.changed,
            known,
        }
    }
}

/// The result of comparing one part of the child's unshared pages with the parent.
struct PartComparison {
    changed: PageSet,
    zeros: PageSet,
}

/// Computes and encodes the [`delta`] between two idle processes.
///
/// # Errors
/// Fails if a process cannot be read, the deadline passes, or the child has more than `pages_max` unshared pages.
pub fn encoded(
    engine: EngineId,
    parent: Parent<'_>,
    child: Child<'_>,
    pages_max: u64,
    has_large_program: bool,
    deadline: Instant,
) -> Result<CapturedDelta, ScanError> {
    let own = child.unshared(pages_max)?;
    if own.count() <= CachedPages::pages_max(has_large_program) as u64 {
        let own = child.own_pages(pages_max, deadline)?;
        let (delta, known) = delta(engine, parent, child, own, deadline)?;
        Ok(CapturedDelta::new(delta.encode_with_hash(), delta, known))
    } else if own.count() <= STREAMED_PAGES_MAX {
        streamed(engine, parent, child, CHUNK_PAGES, deadline)
    } else {
        in_parallel(engine, parent, child, deadline)
    }
}

/// Reads, compares and encodes one chunk at a time. Fresh memory for all pages would cost more than the work on them.
pub(super) fn streamed(
    engine: EngineId,
    parent: Parent<'_>,
    child: Child<'_>,
    chunk_pages: u64,
    deadline: Instant,
) -> Result<CapturedDelta, ScanError> {
    let mut buffers = CHUNK_BUFFERS.take();
    let page_count = child.scan.unshared.count() as usize;
    let mut encoder = SparseEncoder::with_capacity(page_count * TYPICAL_CHANGED_BYTES);
    let mut comparisons = Vec::new();
    for pages in child.scan.unshared.chunks(chunk_pages) {
        comparisons.push(compare(parent, child, &pages, &mut buffers, deadline)?);
        encoder.push(&buffers.pages);
    }
    CHUNK_BUFFERS.set(buffers);
    let mut delta = combine(engine, parent, child, &comparisons);
    let encoded = if delta.is_large() {
        delta.xor = encoder.into_pages(delta.changed.count() as usize * PAGE);
        delta.encode_with_hash()
    } else {
        delta.encode_sparse(encoder)
    };
    Ok(CapturedDelta::new(encoded, delta, CachedPages::default()))
}

fn in_parallel(
    engine: EngineId,
    parent: Parent<'_>,
    child: Child<'_>,
    deadline: Instant,
) -> Result<CapturedDelta, ScanError> {
    let parts = child.scan.unshared.chunks(PART_PAGES);
    let parts = cores::map(parts.len(), |buffers: &mut Buffers, index| {
        let comparison = compare(parent, child, &parts[index], buffers, deadline)?;
        let frame = (!buffers.pages.is_empty()).then(|| pack(&buffers.pages));
        Ok::<_, ScanError>((comparison, frame))
    })?;
    let (comparisons, frames): (Vec<_>, Vec<_>) = parts.into_iter().unzip();
    let frames: Vec<Vec<u8>> = frames.into_iter().flatten().collect();
    let mut delta = combine(engine, parent, child, &comparisons);
    let encoded = if delta.is_large() {
        delta.encode_parts(frames)
    } else {
        // Many pages were touched but few changed, so use the more compact sparse encoding.
        delta.xor =
            zstd::bulk::decompress(&frames.concat(), delta.changed.count() as usize * PAGE)?;
        delta.encode_with_hash()
    };
    Ok(CapturedDelta::new(encoded, delta, CachedPages::default()))
}

/// Builds the delta of all parts, without its page data.
fn combine(
    engine: EngineId,
    parent: Parent<'_>,
    child: Child<'_>,
    parts: &[PartComparison],
) -> Delta {
    let changed = parts.iter().flat_map(|part| part.changed.pages()).collect();
    let zeros = parts.iter().flat_map(|part| part.zeros.pages()).collect();
    delta_without_contents(engine, parent, child, changed, &zeros)
}

/// Compares pages of the child with the parent's. Leaves the XOR of the changed pages in `buffers`.
fn compare(
    parent: Parent<'_>,
    child: Child<'_>,
    pages: &PageSet,
    buffers: &mut Buffers,
    deadline: Instant,
) -> Result<PartComparison, ScanError> {
    let buffer = &mut buffers.pages;
    *buffer = child
        .memory
        .read_own_into(std::mem::take(buffer), pages, deadline)?;
    let bytes = buffer.as_chunks_mut::<PAGE>().0;
    let zeros = pages.pages().zip(&*bytes).filter(|(_, it)| is_zeros(it));
    let zeros: PageSet = zeros.map(|(page, _)| page).collect();
    let in_both = pages.difference(&zeros).intersection(parent.present);
    let mut xor = |index: usize, old: &[u8; PAGE]| {
        let both = bytes[index].iter_mut().zip(old);
        both.for_each(|(new, old)| *new ^= old);
    };
    for (page, old) in parent.known.iter().filter(|(it, _)| in_both.contains(*it)) {
        xor(
            pages.rank(page).expect("the page is in this part") as usize,
            old,
        );
    }
    let unknown = in_both.difference(&parent.known.pages);
    let mut places = pages.pages().enumerate();
    for chunk in unknown.chunks(CHUNK_PAGES) {
        let reused = std::mem::take(&mut buffers.parent_pages);
        buffers.parent_pages = parent.memory.read_own_into(reused, &chunk, deadline)?;
        for (page, old) in chunk.pages().zip(buffers.parent_pages.as_chunks().0) {
            let (index, _) = places
                .find(|(_, candidate)| *candidate == page)
                .expect("the page is in this part");
            xor(index, old);
        }
    }
    let (mut changed, mut count) = (PageSet::new(), 0);
    for (index, page) in pages.pages().enumerate() {
        if !is_zeros(&bytes[index]) {
            changed.push(page);
            if count < index {
                bytes.copy_within(index..=index, count);
            }
            count += 1;
        }
    }
    buffer.truncate(count * PAGE);
    Ok(PartComparison { changed, zeros })
}
