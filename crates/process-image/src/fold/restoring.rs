//! Folds encoded deltas into a state's file without fully decompressing large deltas in memory.
//!
//! A page is the XOR, in any order, of all changes since it was last dropped. Small deltas are therefore folded
//! immediately, while large ones stay compressed until the file is laid out. Their parts are then decompressed in
//! parallel and XORed onto the file.

use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use zstd::bulk::Decompressor;

use super::{DeltaFolder, FoldError, FoldedState, PageLocation, xor_into};
use crate::cores;
use crate::delta::parts::{self, Part};
use crate::delta::{Delta, DeltaLimits, TokenDelta};
use crate::extents::Extents;
use crate::ids::StateId;
use crate::image::ImageError;
use crate::layout::PAGE;
use crate::page_set::PageSet;

/// A [`DeltaFolder`] that accepts encoded deltas and defers large ones until it writes the file.
pub struct StateRestorer<'a> {
    folding: DeltaFolder<'a>,
    packed: Vec<DeferredDelta<'a>>,
}

/// A large delta whose decompression is deferred.
struct DeferredDelta<'a> {
    bytes: &'a [u8],
    parts: Vec<Part<'a>>,
    /// The delta's pages that no later delta has dropped.
    live: PageSet,
}

/// Per-thread scratch space, reused between parts.
#[derive(Default)]
struct Buffers {
    zstd: Decompressor<'static>,
    part: Vec<u8>,
    before: Vec<u8>,
}

impl<'a> StateRestorer<'a> {
    /// Continues from the current state of `folding`.
    pub fn new(folding: DeltaFolder<'a>) -> Self {
        let packed = Vec::new();
        Self { folding, packed }
    }

    /// Applies an encoded delta. `state` is the id of the resulting state.
    ///
    /// # Errors
    /// Fails if the delta is invalid or does not apply to the current state, or the image cannot be read. Corruption in
    /// a large delta may only be detected by [`Self::write`].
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
        self.drop_deferred(&delta.dropped);
        let Some(parts) = parts else {
            return self.folding.add(state, delta);
        };
        self.folding.apply_metadata(state, &delta)?;
        let live = delta.changed;
        self.packed.push(DeferredDelta { bytes, parts, live });
        Ok(())
    }

    /// Applies a delta from a history pack.
    ///
    /// # Errors
    /// The same as for [`DeltaFolder::add_tokens`].
    pub fn add_tokens(&mut self, state: StateId, tokens: TokenDelta<'_>) -> Result<(), FoldError> {
        self.drop_deferred(&tokens.without_pages()?.dropped);
        self.folding.add_tokens(state, tokens)
    }

    fn drop_deferred(&mut self, dropped: &PageSet) {
        for packed in &mut self.packed {
            if dropped
                .ranges()
                .iter()
                .any(|range| packed.live.overlaps(range))
            {
                packed.live = packed.live.difference(dropped);
            }
        }
    }

    /// Returns the memory that the changed pages use now or will use once decompressed, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let folded = self.folding.changed.keys().copied().collect();
        self.folding.memory_bytes() + self.live().difference(&folded).count() * PAGE as u64
    }

    fn live(&self) -> PageSet {
        self.packed
            .iter()
            .fold(PageSet::new(), |all, it| all.union(&it.live))
    }

    /// Writes the changed pages to an empty file, like [`DeltaFolder::write`].
    ///
    /// # Errors
    /// Fails if the image cannot be read, the file cannot be written, or a large delta is corrupt.
    pub fn write(self, file: File, extents: Extents) -> Result<FoldedState, FoldError> {
        self.write_in_steps(file, extents, &|| Ok(()))
    }

    /// Like [`Self::write`], and calls `before_step` before each part of a large delta. It may block, or end the work.
    ///
    /// # Errors
    /// The same as for [`Self::write`], or that of `before_step`.
    pub fn write_in_steps(
        mut self,
        file: File,
        extents: Extents,
        before_step: &(dyn Fn() -> std::io::Result<()> + Sync),
    ) -> Result<FoldedState, FoldError> {
        // Image pages that only large deltas change are first written with the image's contents, as the base for the
        // XOR.
        for page in self.live().intersection(&self.folding.kept).pages() {
            if let Entry::Vacant(entry) = self.folding.changed.entry(page) {
                let bytes = self.folding.base.read(page).map_err(ImageError::from)?;
                entry.insert(PageLocation::Own(Box::new(
                    bytes.try_into().expect("the slice is one page long"),
                )));
            }
        }
        let mut written: PageSet = self.folding.changed.keys().copied().collect();
        let folded = self.folding.write(file, extents)?;
        for packed in &self.packed {
            // The checksum is verified as one more parallel work item. The file is only returned if it matches.
            cores::map(1 + packed.parts.len(), |buffers, index| match index {
                0 => Ok(parts::verify_checksum(packed.bytes)?),
                _ => {
                    before_step().map_err(ImageError::from)?;
                    let part = &packed.parts[index - 1];
                    apply(part, &packed.live, &written, &folded, buffers)
                }
            })?;
            written = written.union(&packed.live);
        }
        Ok(folded)
    }
}

/// XORs the `live` pages of a part onto the file. Pages not in `written` are still zero, so they are not read first.
fn apply(
    part: &Part<'_>,
    live: &PageSet,
    written: &PageSet,
    folded: &FoldedState,
    buffers: &mut Buffers,
) -> Result<(), FoldError> {
    let live = part.pages.intersection(live);
    if live.is_empty() {
        return Ok(());
    }
    part.unpack(&mut buffers.zstd, &mut buffers.part)?;
    let places = |range: &std::ops::Range<u64>| {
        let at = part
            .pages
            .rank(range.start)
            .expect("the page is in the part") as usize
            * PAGE;
        let offset = folded
            .header
            .offset_of(range.start)
            .expect("the page is in the state");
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
