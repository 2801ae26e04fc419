//! Folding: an image and the deltas after it make the last state.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::FileExt;

use crate::delta::{Delta, DeltaError, TableChange};
use crate::extents::Extents;
use crate::ids::{EngineId, StateId};
use crate::image::{ImageError, ImageHeader};
use crate::layout::PAGE;
use crate::mapping_table::{Bounds, MappingTable};
use crate::page_set::PageSet;

mod huge_pages;
mod of_process;
mod restoring;

use huge_pages::HugePages;
pub use restoring::Restoring;

/// How many pages of the old image are read at once: what a run changes lies here and there.
const READ_PAGES: u64 = 4;

/// So many pages are written at once: as many pieces as the kernel takes.
const WRITE_PAGES: usize = 1024;

/// The bytes of a delta with so many pages, most of them new, are kept and not copied.
const LARGE_PAGES: u64 = 16;

/// Why nothing was folded.
#[derive(Debug, thiserror::Error)]
pub enum FoldError {
    /// The image can't be read or written.
    #[error(transparent)]
    Image(#[from] ImageError),
    /// The delta does not fit.
    #[error("the delta does not apply")]
    Delta(#[from] DeltaError),
    /// The delta is one of another state.
    #[error("the delta applies to {parent}, not to {state}")]
    Chain {
        /// The state that it applies to.
        parent: StateId,
        /// The state that there is.
        state: StateId,
    },
    /// The delta is one of another engine.
    #[error("the delta is one of engine {found}, not of {expected}")]
    Engine {
        /// Its engine.
        found: EngineId,
        /// The image's.
        expected: EngineId,
    },
}

/// A state in the making: an image, and the deltas that were added.
///
/// Takes memory for the pages that the deltas change, once, and not for those of the image.
pub struct Folding<'a> {
    state: StateId,
    table: MappingTable,
    present: PageSet,
    /// The pages that were never dropped: those that are not in `changed` are as in the image.
    kept: PageSet,
    changed: BTreeMap<u64, Place>,
    /// The bytes of large deltas, in which pages stay where they are.
    large: Vec<Vec<u8>>,
    /// Pages in there that were dropped since.
    gone: usize,
    base: BasePages<'a>,
    bounds: &'a Bounds,
}

/// A state that a process can become which has the image before it.
#[derive(Debug)]
pub struct Folded {
    /// What the state's own image would say of itself, but for the checksum of its pages.
    pub header: ImageHeader,
    /// Has the pages where the header says, and holes for those of `as_before`.
    pub file: File,
    /// The pages that are as in the image that was folded.
    pub as_before: PageSet,
}

impl Folded {
    /// All of an image with its bytes, in an empty file from which a process is to map `extents`.
    ///
    /// # Errors
    /// When that can't be written.
    pub fn of_image(
        (image, bytes): (&ImageHeader, &[u8]),
        (file, extents): (File, Extents),
    ) -> io::Result<Self> {
        let as_before = PageSet::new();
        let header = extents.lay_out(image.clone(), &as_before);
        if let Some(huge) = HugePages::of(&file, &header, &as_before) {
            huge.get_all();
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

    /// Writes pages of the state, whose bytes stand side by side, to their places.
    fn put(&self, pages: &PageSet, mut bytes: &[u8]) -> io::Result<()> {
        for range in pages.ranges() {
            let (these, rest) = bytes.split_at((range.end - range.start) as usize * PAGE);
            let offset = self.header.offset_of(range.start).expect("a page of it");
            self.file.write_all_at(these, offset)?;
            bytes = rest;
        }
        Ok(())
    }
}

/// Where a changed page's bytes are.
enum Place {
    /// In those of a large delta, from here on.
    Large {
        number: usize,
        at: usize,
    },
    Own(Box<[u8; PAGE]>),
}

impl Place {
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

/// Writes pages from where they are, one behind the other.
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

impl<'a> Folding<'a> {
    /// The state of an image, whose file this is.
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

    /// Goes on to the state that a delta makes, which has this name.
    ///
    /// # Errors
    /// When the delta does not follow on what there is, or the image can't be read. The folding is of no use then.
    pub fn add(&mut self, state: StateId, delta: Delta) -> Result<(), FoldError> {
        self.follow(state, &delta)?;
        Ok(self.change(delta).map_err(ImageError::from)?)
    }

    /// All of [`Self::add`] but the contents of the pages that change.
    fn follow(&mut self, state: StateId, delta: &Delta) -> Result<(), FoldError> {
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
            if let Some(Place::Large { .. }) = self.changed.remove(&page) {
                self.gone += 1;
            }
        }
        if 2 * self.gone * PAGE > self.large.iter().map(Vec::len).sum() {
            self.copy_large();
        }
        // A page that comes back later starts from zeros again.
        self.kept = self.kept.difference(&delta.dropped);
        Ok(())
    }

    /// How much memory the changed pages take, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let own = |place: &&Place| matches!(place, Place::Own(_));
        let own = self.changed.values().filter(own).count() * PAGE;
        let large = self.large.iter().map(Vec::len);
        (own + large.sum::<usize>()) as u64
    }

    fn change(&mut self, delta: Delta) -> io::Result<()> {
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
                        true => Place::Large {
                            number: self.large.len(),
                            at,
                        },
                        false => {
                            Place::Own(Box::new((&*bytes).try_into().expect("these are a page's")))
                        }
                    });
                }
            }
        }
        if is_large {
            self.large.push(xor);
        }
        Ok(())
    }

    /// Most of what the large deltas had is gone: what is left is copied, so that they can go.
    fn copy_large(&mut self) {
        for place in self.changed.values_mut() {
            if let Place::Large { .. } = place {
                let bytes = place.bytes(&self.large).try_into();
                *place = Place::Own(Box::new(bytes.expect("these are a page's")));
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

    /// Writes what is not as in the image to an empty file, from which a process is to map `extents`.
    ///
    /// # Errors
    /// When it can't be written.
    pub fn write(self, file: File, extents: Extents) -> Result<Folded, ImageError> {
        let engine = self.base.header.engine();
        let header = ImageHeader::laid_out(engine, self.state, self.table, self.present)?;
        let changed = self.changed.keys().copied().collect();
        let as_before = self.kept.difference(&changed);
        let header = extents.lay_out(header, &as_before);
        if let Some(huge) = HugePages::of(&file, &header, &as_before) {
            huge.get_all();
        }
        let (mut pending, mut start) = (Vec::new(), 0);
        for (page, place) in &self.changed {
            let offset = header.offset_of(*page).expect("what changed is there");
            if offset != start + (pending.len() * PAGE) as u64 || pending.len() == WRITE_PAGES {
                write_all_at(&file, &mut pending, start)?;
                pending.clear();
                start = offset;
            }
            pending.push(IoSlice::new(place.bytes(&self.large)));
        }
        write_all_at(&file, &mut pending, start)?;
        Ok(Folded {
            as_before,
            header,
            file,
        })
    }

    /// The one delta that leads from the image to the state: all that is as in the image is left out.
    ///
    /// # Errors
    /// When the image can't be read.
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

/// The pages of an image file, read some at a time.
struct BasePages<'a> {
    header: &'a ImageHeader,
    file: &'a File,
    buffer: Vec<u8>,
    /// Where in the file the buffer's bytes stand.
    buffered: Range<u64>,
}

impl<'a> BasePages<'a> {
    fn new(header: &'a ImageHeader, file: &'a File) -> Self {
        Self {
            header,
            file,
            buffer: Vec::new(),
            buffered: 0..0,
        }
    }

    fn read(&mut self, page: u64) -> io::Result<&[u8]> {
        let offset = self
            .header
            .offset_of(page)
            .expect("the page was kept from the image");
        if !self.buffered.contains(&offset) {
            let last = self
                .header
                .present()
                .ranges()
                .last()
                .expect("there is a page")
                .end
                - 1;
            let end = self.header.offset_of(last).expect("the last page") + PAGE as u64;
            let end = end.min(offset + READ_PAGES * PAGE as u64);
            self.buffered = 0..0;
            self.buffer.resize((end - offset) as usize, 0);
            self.file.read_exact_at(&mut self.buffer, offset)?;
            self.buffered = offset..end;
        }
        let start = (offset - self.buffered.start) as usize;
        Ok(&self.buffer[start..start + PAGE])
    }
}

#[cfg(test)]
mod tests;
