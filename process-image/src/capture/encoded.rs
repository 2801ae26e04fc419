//! From two processes to the bytes of a delta. Many pages are read, compared and packed a part at a time, on all
//! cores, and are never in memory together.

use std::time::Instant;

use super::{Child, KnownPages, Parent, delta, is_zeros, outline};
use crate::cores;
use crate::delta::parts::PART_BYTES;
use crate::delta::{Hashed, pack};
use crate::ids::EngineId;
use crate::layout::PAGE;
use crate::page_set::PageSet;
use crate::process::ScanError;

const PART_PAGES: u64 = (PART_BYTES / PAGE) as u64;

/// What a run has changed.
#[derive(Debug)]
pub struct Encoded {
    /// The delta.
    pub bytes: Vec<u8>,
    /// The SHA-256 of these bytes.
    pub sha256: [u8; 32],
    /// The pages that it drops.
    pub dropped: PageSet,
    /// The pages that it changes.
    pub changed: PageSet,
    /// Some pages of the child, for the time when it is a parent.
    pub known: KnownPages,
}

/// What was found in some of the child's own pages.
struct Compared {
    changed: PageSet,
    zeros: PageSet,
    frame: Option<Vec<u8>>,
}

/// The [`delta`] between two processes that wait, as bytes.
///
/// # Errors
/// When they can't be read, past the deadline, or when the child has more than `pages_max` pages of its own.
pub fn encoded(
    engine: EngineId,
    parent: Parent<'_>,
    child: Child<'_>,
    pages_max: u64,
    deadline: Instant,
) -> Result<Encoded, ScanError> {
    let own = child.unshared(pages_max)?;
    if own.count() <= 2 * PART_PAGES {
        let own = child.own_pages(pages_max, deadline)?;
        let (delta, known) = delta(engine, parent, child, own, deadline)?;
        let Hashed { bytes, sha256 } = delta.hashed();
        return Ok(Encoded {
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
    let mut delta = outline(engine, parent, child, changed, &zeros);
    let frames: Vec<Vec<u8>> = parts.into_iter().filter_map(|it| it.frame).collect();
    let Hashed { bytes, sha256 } = if delta.is_large() {
        delta.encode_parts(frames)
    } else {
        // Much was touched and little changed: that has a shorter form.
        delta.xor =
            zstd::bulk::decompress(&frames.concat(), delta.changed.count() as usize * PAGE)?;
        delta.hashed()
    };
    Ok(Encoded {
        bytes,
        sha256,
        dropped: delta.dropped,
        changed: delta.changed,
        known: KnownPages::default(),
    })
}

/// Holds pages of the child against the parent's; their `bytes` are used up.
fn compare(
    parent: Parent<'_>,
    pages: &PageSet,
    bytes: &mut [[u8; PAGE]],
    deadline: Instant,
) -> Result<Compared, ScanError> {
    let zeros = pages.pages().zip(&*bytes).filter(|(_, it)| is_zeros(it));
    let zeros: PageSet = zeros.map(|(page, _)| page).collect();
    let in_both = pages.difference(&zeros).intersection(parent.present);
    let mut places = pages.pages().enumerate();
    parent.memory.read(&in_both, deadline, |page, old| {
        let (index, _) = places.find(|(_, it)| *it == page).expect("one of them");
        bytes[index]
            .iter_mut()
            .zip(old)
            .for_each(|(new, old)| *new ^= old);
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
    Ok(Compared {
        changed,
        zeros,
        frame,
    })
}
