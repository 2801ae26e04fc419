//! From encoded deltas to the file of a state, without having large ones in memory.
//!
//! A page is the XOR of all that deltas have said of it since it was last dropped, in any order. So small deltas are
//! folded as they come, and large ones stay packed until the file is laid out: then they are unpacked a part at a
//! time, on all cores, onto what it has.

use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use zstd::bulk::Decompressor;

use super::{FoldError, Folded, Folding, Place, xor_into};
use crate::cores;
use crate::delta::parts::{self, Part};
use crate::delta::{Delta, DeltaLimits};
use crate::extents::Extents;
use crate::ids::StateId;
use crate::image::ImageError;
use crate::layout::PAGE;
use crate::page_set::PageSet;

/// A [`Folding`] that ends in a file.
pub struct Restoring<'a> {
    folding: Folding<'a>,
    packed: Vec<Packed<'a>>,
}

/// A large delta that waits.
struct Packed<'a> {
    bytes: &'a [u8],
    parts: Vec<Part<'a>>,
    /// Its pages that no later one has dropped.
    live: PageSet,
}

/// What a thread keeps from part to part.
#[derive(Default)]
struct Buffers {
    zstd: Decompressor<'static>,
    part: Vec<u8>,
    before: Vec<u8>,
}

impl<'a> Restoring<'a> {
    /// Goes on from what is folded.
    pub fn new(folding: Folding<'a>) -> Self {
        let packed = Vec::new();
        Self { folding, packed }
    }

    /// Goes on to the state that an encoded delta makes, which has this name.
    ///
    /// # Errors
    /// As [`Delta::decode`] and [`Folding::add`]. What is wrong with a large one may be told only by [`Self::write`].
    pub fn add(
        &mut self,
        state: StateId,
        bytes: &'a [u8],
        limits: &DeltaLimits,
    ) -> Result<(), FoldError> {
        let bounds = self.folding.bounds;
        let (delta, parts) = match parts::split(bytes, limits, bounds) {
            Some((delta, parts)) => (delta, Some(parts)),
            None => (Delta::decode(bytes, limits, bounds)?, None),
        };
        for packed in &mut self.packed {
            if delta
                .dropped
                .ranges()
                .iter()
                .any(|it| packed.live.meets(it))
            {
                packed.live = packed.live.difference(&delta.dropped);
            }
        }
        let Some(parts) = parts else {
            return self.folding.add(state, delta);
        };
        self.folding.follow(state, &delta)?;
        let live = delta.changed;
        self.packed.push(Packed { bytes, parts, live });
        Ok(())
    }

    /// How much memory the changed pages take or will take, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let folded = self.folding.changed.keys().copied().collect();
        self.folding.memory_bytes() + self.live().difference(&folded).count() * PAGE as u64
    }

    fn live(&self) -> PageSet {
        self.packed
            .iter()
            .fold(PageSet::new(), |all, it| all.union(&it.live))
    }

    /// As [`Folding::write`].
    ///
    /// # Errors
    /// When the file can't be written, or a large delta is damaged.
    pub fn write(mut self, file: File, extents: Extents) -> Result<Folded, FoldError> {
        // Pages of the image that only large deltas change are written as they are there.
        for page in self.live().intersection(&self.folding.kept).pages() {
            if let Entry::Vacant(entry) = self.folding.changed.entry(page) {
                let bytes = self.folding.base.read(page).map_err(ImageError::from)?;
                entry.insert(Place::Own(Box::new(bytes.try_into().expect("a page's"))));
            }
        }
        let mut written: PageSet = self.folding.changed.keys().copied().collect();
        let folded = self.folding.write(file, extents)?;
        for packed in &self.packed {
            // The checksum is one more piece of the work; nobody gets the file unless it is right.
            cores::map(1 + packed.parts.len(), |buffers, index| match index {
                0 => Ok(parts::check(packed.bytes)?),
                _ => apply(
                    &packed.parts[index - 1],
                    &packed.live,
                    &written,
                    &folded,
                    buffers,
                ),
            })?;
            written = written.union(&packed.live);
        }
        Ok(folded)
    }
}

/// XORs the `live` pages of a part onto the file, which has zeros but for those that are `written`.
fn apply(
    part: &Part<'_>,
    live: &PageSet,
    written: &PageSet,
    folded: &Folded,
    buffers: &mut Buffers,
) -> Result<(), FoldError> {
    let live = part.pages.intersection(live);
    if live.is_empty() {
        return Ok(());
    }
    part.unpack(&mut buffers.zstd, &mut buffers.part)?;
    let places = |range: &std::ops::Range<u64>| {
        let at = part.pages.rank(range.start).expect("a page of the part") as usize * PAGE;
        let offset = folded
            .header
            .offset_of(range.start)
            .expect("a page of the state");
        (at..at + (range.end - range.start) as usize * PAGE, offset)
    };
    let failed = |error: io::Error| FoldError::Image(error.into());
    for (bytes, offset) in live.intersection(written).ranges().iter().map(places) {
        buffers.before.resize(bytes.len(), 0);
        folded
            .file
            .read_exact_at(&mut buffers.before, offset)
            .map_err(failed)?;
        xor_into(&mut buffers.part[bytes], &buffers.before);
    }
    for (bytes, offset) in live.ranges().iter().map(places) {
        folded
            .file
            .write_all_at(&buffers.part[bytes], offset)
            .map_err(failed)?;
    }
    Ok(())
}
