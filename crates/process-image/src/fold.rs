//! Folding: applies a chain of deltas to an image to produce the final state.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::FileExt;

use crate::delta::{Delta, DeltaError, TableChange, TokenDelta};
use crate::extents::Extents;
use crate::ids::{EngineId, StateId};
use crate::image::{ImageError, ImageHeader};
use crate::layout::PAGE;
use crate::mapping_table::{Bounds, MappingTable};
use crate::page_set::PageSet;

mod huge_pages;
mod of_process;
mod overlay;
mod restoring;

use huge_pages::HugePages;
pub use overlay::Overlay;
pub use restoring::StateRestorer;

/// Number of pages read from the base image at once. It is small because a run's changes are scattered.
const READ_PAGES: u64 = 4;

/// Maximum number of pages per write, which is the kernel's limit on buffers per call (`IOV_MAX`).
const WRITE_PAGES: usize = 1024;

/// A delta with at least this many pages, most of them not changed before, has its buffer retained instead of copied.
const LARGE_PAGES: u64 = 16;

/// An error while folding deltas.
#[derive(Debug, thiserror::Error)]
pub enum FoldError {
    /// Reading or writing the image failed.
    #[error(transparent)]
    Image(#[from] ImageError),
    /// The delta is invalid or does not match the current state.
    #[error("the delta does not apply")]
    Delta(#[from] DeltaError),
    /// The delta has a different parent state.
    #[error("the delta applies to {parent}, not to {state}")]
    Chain {
        /// The delta's parent state.
        parent: StateId,
        /// The current state.
        state: StateId,
    },
    /// The delta belongs to a different engine.
    #[error("the delta belongs to engine {found}, not to {expected}")]
    Engine {
        /// The delta's engine.
        found: EngineId,
        /// The image's engine.
        expected: EngineId,
    },
}

/// Accumulates deltas on top of an image.
///
/// Holds one copy of each changed page in memory. Unchanged pages stay in the image file.
pub struct DeltaFolder<'a> {
    state: StateId,
    table: MappingTable,
    present: PageSet,
    /// Image pages that were never dropped. Those not in `changed` still have the image's contents.
    kept: PageSet,
    changed: BTreeMap<u64, PageLocation>,
    /// The retained buffers of large deltas, whose pages are updated in place.
    large: Vec<Vec<u8>>,
    /// Number of pages in `large` that have since been dropped.
    gone: usize,
    base: BasePages<'a>,
    bounds: &'a Bounds,
}

/// A folded state in a file, ready to be loaded by a process that already has the original image.
#[derive(Debug)]
pub struct FoldedState {
    /// The header that the state's image would have, without the page checksum.
    pub header: ImageHeader,
    /// Holds the pages at the offsets that `header` gives, with holes for the pages in `as_before`.
    pub file: File,
    /// The pages that are unchanged from the original image.
    pub as_before: PageSet,
}

impl FoldedState {
    /// Writes all pages of an image to an empty file, laid out so that a process can map `extents` from it.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn of_image(
        (image, bytes): (&ImageHeader, &[u8]),
        (file, extents): (File, Extents),
    ) -> io::Result<Self> {
        let as_before = PageSet::new();
        let header = extents.lay_out(image.clone(), &as_before);
        if let Some(huge) = HugePages::of(&file, &header, &as_before) {
            huge.allocate_all();
        }
        let folded = Self {
            header,
            file,
            as_before,
        };
        let pages_bytes = image.present().count() as usize * PAGE;
        folded.put(image.present(), &bytes[bytes.len() - pages_bytes..])?;
        Ok(folded)
    }

    /// Writes `pages`, whose contents are concatenated in `bytes`, to their offsets in the file.
    fn put(&self, pages: &PageSet, mut bytes: &[u8]) -> io::Result<()> {
        for range in pages.ranges() {
            let (these, rest) = bytes.split_at((range.end - range.start) as usize * PAGE);
            let offset = self
                .header
                .offset_of(range.start)
                .expect("the page is in the state");
            self.file.write_all_at(these, offset)?;
            bytes = rest;
        }
        Ok(())
    }
}

/// The location of a changed page's contents.
enum PageLocation {
    /// At byte offset `at` in the retained buffer with index `number`.
    Large {
        number: usize,
        at: usize,
    },
    Own(Box<[u8; PAGE]>),
}

impl PageLocation {
    fn bytes<'a>(&'a self, large: &'a [Vec<u8>]) -> &'a [u8] {
        match self {
            Self::Large { number, at } => &large[*number][*at..*at + PAGE],
            Self::Own(bytes) => bytes.as_slice(),
        }
    }

    fn bytes_mut<'a>(&'a mut self, large: &'a mut [Vec<u8>]) -> &'a mut [u8] {
        match self {
            Self::Large { number, at } => &mut large[*number][*at..*at + PAGE],
            Self::Own(bytes) => bytes.as_mut_slice(),
        }
    }
}

/// Writes the buffers consecutively from `offset` with vectored writes, which avoids copying them.
fn write_all_at(file: &File, mut pages: &mut [IoSlice<'_>], mut offset: u64) -> io::Result<()> {
    while !pages.is_empty() {
        let written = match rustix::io::retry_on_intr(|| rustix::io::pwritev(file, pages, offset))?
        {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => written,
        };
        IoSlice::advance_slices(&mut pages, written);
        offset += written as u64;
    }
    Ok(())
}

fn xor_into(bytes: &mut [u8], other: &[u8]) {
    let both = bytes.iter_mut().zip(other);
    both.for_each(|(byte, other)| *byte ^= other);
}

impl<'a> DeltaFolder<'a> {
    /// Starts from the state of an image, given its header and file.
    pub fn new(header: &'a ImageHeader, image: &'a File, bounds: &'a Bounds) -> Self {
        Self {
            state: header.state(),
            table: header.table().clone(),
            present: header.present().clone(),
            kept: header.present().clone(),
            changed: BTreeMap::new(),
            large: Vec::new(),
            gone: 0,
            base: BasePages::new(header, image),
            bounds,
        }
    }

    /// Applies a delta. `state` is the id of the resulting state.
    ///
    /// # Errors
    /// Fails if the delta does not apply to the current state or the image cannot be read. `self` is then unusable.
    pub fn add(&mut self, state: StateId, delta: Delta) -> Result<(), FoldError> {
        self.apply_metadata(state, &delta)?;
        Ok(self.apply_contents(delta).map_err(ImageError::from)?)
    }

    /// Like [`Self::add`], but writes only the changed words.
    ///
    /// # Errors
    /// The same as for [`Self::add`], or the tokens are malformed.
    pub fn add_tokens(&mut self, state: StateId, tokens: TokenDelta<'_>) -> Result<(), FoldError> {
        let delta = tokens.without_pages()?;
        self.apply_metadata(state, &delta)?;
        let mut words = tokens.words();
        for page in delta.changed.pages() {
            let location = match self.changed.entry(page) {
                Entry::Occupied(entry) => entry.into_mut(),
                Entry::Vacant(entry) => {
                    let mut contents = Box::new([0; PAGE]);
                    if self.kept.contains(page) {
                        contents.copy_from_slice(self.base.read(page).map_err(ImageError::from)?);
                    }
                    entry.insert(PageLocation::Own(contents))
                }
            };
            words
                .apply_page(page, location.bytes_mut(&mut self.large))
                .map_err(DeltaError::from)?;
        }
        Ok(words.finish().map_err(DeltaError::from)?)
    }

    /// Does everything that [`Self::add`] does, except for updating the contents of the changed pages.
    fn apply_metadata(&mut self, state: StateId, delta: &Delta) -> Result<(), FoldError> {
        let expected = self.base.header.engine();
        if delta.engine != expected {
            let found = delta.engine;
            return Err(FoldError::Engine { found, expected });
        }
        if delta.parent != self.state {
            let (parent, state) = (delta.parent, self.state);
            return Err(FoldError::Chain { parent, state });
        }
        (self.table, self.present) = delta.apply(&self.table, &self.present, self.bounds)?;
        self.state = state;
        for page in delta.dropped.pages() {
            if let Some(PageLocation::Large { .. }) = self.changed.remove(&page) {
                self.gone += 1;
            }
        }
        if 2 * self.gone * PAGE > self.large.iter().map(Vec::len).sum() {
            self.copy_large();
        }
        // If a dropped page reappears, it starts from zeros instead of the image's contents.
        self.kept = self.kept.difference(&delta.dropped);
        Ok(())
    }

    /// Returns the memory used by the changed pages, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let own = |place: &&PageLocation| matches!(place, PageLocation::Own(_));
        let own = self.changed.values().filter(own).count() * PAGE;
        let large = self.large.iter().map(Vec::len);
        (own + large.sum::<usize>()) as u64
    }

    fn apply_contents(&mut self, delta: Delta) -> io::Result<()> {
        let is_large = delta.changed.count() >= LARGE_PAGES && self.is_mostly_new(&delta.changed);
        let mut xor = delta.xor;
        for (number, page) in delta.changed.pages().enumerate() {
            let at = number * PAGE;
            let bytes = &mut xor[at..at + PAGE];
            match self.changed.entry(page) {
                Entry::Occupied(entry) => {
                    xor_into(entry.into_mut().bytes_mut(&mut self.large), bytes);
                }
                Entry::Vacant(entry) => {
                    if self.kept.contains(page) {
                        xor_into(bytes, self.base.read(page)?);
                    }
                    entry.insert(match is_large {
                        true => PageLocation::Large {
                            number: self.large.len(),
                            at,
                        },
                        false => PageLocation::Own(Box::new(
                            (&*bytes).try_into().expect("the slice is one page long"),
                        )),
                    });
                }
            }
        }
        if is_large {
            self.large.push(xor);
        }
        Ok(())
    }

    /// Copies the remaining pages out of the retained buffers and frees them. Called once most of their pages are
    /// dropped.
    fn copy_large(&mut self) {
        for place in self.changed.values_mut() {
            if let PageLocation::Large { .. } = place {
                let bytes = place.bytes(&self.large).try_into();
                *place = PageLocation::Own(Box::new(bytes.expect("the slice is one page long")));
            }
        }
        self.large.clear();
        self.gone = 0;
    }

    fn is_mostly_new(&self, pages: &PageSet) -> bool {
        let new = pages
            .pages()
            .filter(|page| !self.changed.contains_key(page));
        2 * new.count() as u64 > pages.count()
    }

    /// Writes the changed pages to an empty file, laid out so that a process can map `extents` from it.
    ///
    /// # Errors
    /// Fails if the header would be too large or the file cannot be written.
    pub fn write(self, file: File, extents: Extents) -> Result<FoldedState, ImageError> {
        let engine = self.base.header.engine();
        let header = ImageHeader::laid_out(engine, self.state, self.table, self.present)?;
        let changed = self.changed.keys().copied().collect();
        let as_before = self.kept.difference(&changed);
        let header = extents.lay_out(header, &as_before);
        if let Some(huge) = HugePages::of(&file, &header, &as_before) {
            huge.allocate_all();
        }
        let (mut pending, mut start) = (Vec::new(), 0);
        for (page, place) in &self.changed {
            let offset = header.offset_of(*page).expect("changed pages are present");
            if offset != start + (pending.len() * PAGE) as u64 || pending.len() == WRITE_PAGES {
                write_all_at(&file, &mut pending, start)?;
                pending.clear();
                start = offset;
            }
            pending.push(IoSlice::new(place.bytes(&self.large)));
        }
        write_all_at(&file, &mut pending, start)?;
        Ok(FoldedState {
            as_before,
            header,
            file,
        })
    }

    /// Returns a single delta from the image to the current state. Pages that equal the image's are omitted.
    ///
    /// # Errors
    /// Fails if the image cannot be read.
    pub fn squash(mut self) -> Result<Delta, ImageError> {
        let header = self.base.header;
        let mut changed = PageSet::new();
        let mut xor = Vec::with_capacity(self.changed.len() * PAGE);
        for (page, place) in &self.changed {
            let start = xor.len();
            xor.extend_from_slice(place.bytes(&self.large));
            if header.present().contains(*page) {
                let bytes = &mut xor[start..];
                xor_into(bytes, self.base.read(*page)?);
                if bytes.iter().all(|byte| *byte == 0) {
                    xor.truncate(start);
                    continue;
                }
            }
            changed.push(*page);
        }
        Ok(Delta {
            engine: header.engine(),
            parent: header.state(),
            table: TableChange::between(header.table(), &self.table),
            dropped: header.present().difference(&self.present),
            changed,
            xor,
        })
    }
}

/// A buffered reader for the pages of an image file.
struct BasePages<'a> {
    header: &'a ImageHeader,
    file: &'a File,
    buffer: Vec<u8>,
    /// The byte range of the file that `buffer` holds.
    buffered: Range<u64>,
    /// The pages that the file lacks, and their reader.
    holes: Option<(&'a PageSet, Box<Self>)>,
}

impl<'a> BasePages<'a> {
    fn new(header: &'a ImageHeader, file: &'a File) -> Self {
        Self {
            header,
            file,
            buffer: Vec::new(),
            buffered: 0..0,
            holes: None,
        }
    }

    fn read(&mut self, page: u64) -> io::Result<&[u8]> {
        if let Some((holes, reader)) = &mut self.holes
            && holes.contains(page)
        {
            return reader.read(page);
        }
        let offset = self
            .header
            .offset_of(page)
            .expect("the page is in the image");
        if !self.buffered.contains(&offset) {
            self.buffered = 0..0;
            self.buffer.resize(READ_PAGES as usize * PAGE, 0);
            // The file may end after this page.
            let pages = self.file.read_at(&mut self.buffer, offset)? / PAGE;
            if pages == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.buffered = offset..offset + (pages * PAGE) as u64;
        }
        let start = (offset - self.buffered.start) as usize;
        Ok(&self.buffer[start..start + PAGE])
    }
}

#[cfg(test)]
mod tests;
