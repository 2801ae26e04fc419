//! Captures and encodes the delta between two processes. A large delta is read, compared and compressed in parallel
//! parts, so its pages are never all in memory at once.

use std::time::Instant;

use super::{CachedPages, Child, Parent, delta, delta_without_contents, is_zeros};
use crate::cores;
use crate::delta::parts::PART_BYTES;
use crate::delta::{HashedDelta, pack};
use crate::ids::EngineId;
use crate::layout::PAGE;
use crate::page_set::PageSet;
use crate::process::ScanError;

const PART_PAGES: u64 = (PART_BYTES / PAGE) as u64;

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

/// The result of comparing one part of the child's unshared pages with the parent.
struct PartComparison {
    changed: PageSet,
    zeros: PageSet,
    frame: Option<Vec<u8>>,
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
    deadline: Instant,
) -> Result<CapturedDelta, ScanError> {
    let own = child.unshared(pages_max)?;
    if own.count() <= 2 * PART_PAGES {
        let own = child.own_pages(pages_max, deadline)?;
        let (delta, known) = delta(engine, parent, child, own, deadline)?;
        let HashedDelta { bytes, sha256 } = delta.encode_with_hash();
        return Ok(CapturedDelta {
            bytes,
            sha256,
            dropped: delta.dropped,
            changed: delta.changed,
            known,
        });
    }
    let parts = own.chunks(PART_PAGES);
    let parts = cores::map(parts.len(), |buffer: &mut Vec<u8>, index| {
        let pages = &parts[index];
        *buffer = child
            .memory
            .read_own_into(std::mem::take(buffer), pages, deadline)?;
        compare(parent, pages, buffer.as_chunks_mut().0, deadline)
    })?;
    let changed = parts.iter().flat_map(|it| it.changed.pages()).collect();
    let zeros = parts.iter().flat_map(|it| it.zeros.pages()).collect();
    let mut delta = delta_without_contents(engine, parent, child, changed, &zeros);
    let frames: Vec<Vec<u8>> = parts.into_iter().filter_map(|it| it.frame).collect();
    let HashedDelta { bytes, sha256 } = if delta.is_large() {
        delta.encode_parts(frames)
    } else {
        // Many pages were touched but few changed, so use the more compact sparse encoding.
        delta.xor =
            zstd::bulk::decompress(&frames.concat(), delta.changed.count() as usize * PAGE)?;
        delta.encode_with_hash()
    };
    Ok(CapturedDelta {
        bytes,
        sha256,
        dropped: delta.dropped,
        changed: delta.changed,
        known: CachedPages::default(),
    })
}

/// Compares pages of the child with the parent's. `bytes` holds the child's contents and is overwritten.
fn compare(
    parent: Parent<'_>,
    pages: &PageSet,
    bytes: &mut [[u8; PAGE]],
    deadline: Instant,
) -> Result<PartComparison, ScanError> {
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
    parent.memory.read(&unknown, deadline, |page, old| {
        let (index, _) = places
            .find(|(_, it)| *it == page)
            .expect("the page is in this part");
        xor(index, old);
    })?;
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
    let frame = (count > 0).then(|| pack(bytes[..count].as_flattened()));
    Ok(PartComparison {
        changed,
        zeros,
        frame,
    })
}
