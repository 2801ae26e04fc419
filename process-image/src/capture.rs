//! From live processes to images and deltas.

use std::io::{Seek, Write};
use std::time::Instant;

use crate::delta::{Delta, TableChange};
use crate::ids::{EngineId, StateId};
use crate::image::{ImageError, ImageHeader, ImageWriter};
use crate::layout::PAGE;
use crate::mapping_table::MappingTable;
use crate::page_set::PageSet;
use crate::process::{ProcessMemory, Scan, ScanError};

mod catch_up;
mod encoded;

pub use catch_up::CatchUp;
pub use encoded::{Encoded, encoded};

/// Why nothing was captured.
#[derive(Debug, thiserror::Error)]
pub enum CaptureError {
    /// The process can't be read.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// The image can't be written.
    #[error(transparent)]
    Image(#[from] ImageError),
}

/// A state and a process that waits in it.
#[derive(Clone, Copy, Debug)]
pub struct Parent<'a> {
    /// The state's name.
    pub state: StateId,
    /// The process.
    pub memory: &'a ProcessMemory,
    /// Its mappings.
    pub table: &'a MappingTable,
    /// The state's pages: what its image or the deltas before say, so without pages of zeros.
    pub present: &'a PageSet,
    /// Pages of it that were read when it was a child: they need not be read again.
    pub known: &'a KnownPages,
}

/// Some pages of a process that waits, as they were read.
///
/// A small run changes the same few dozen pages as the one before it, and most of its time goes into reading
/// them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownPages {
    pages: PageSet,
    bytes: Vec<u8>,
}

impl KnownPages {
    /// So many are kept of one process: 1 MiB.
    const PAGES_MAX: usize = 256;

    /// How many there are.
    pub fn count(&self) -> u64 {
        self.pages.count()
    }

    /// The first ones, as many as are kept.
    fn first(&self) -> Self {
        Self {
            pages: self.pages.pages().take(Self::PAGES_MAX).collect(),
            bytes: self.bytes[..Self::PAGES_MAX * PAGE].to_vec(),
        }
    }

    fn iter(&self) -> impl Iterator<Item = (u64, &[u8; PAGE])> {
        self.pages.pages().zip(self.bytes.as_chunks().0)
    }
}

/// A process that waits after its run.
#[derive(Clone, Copy, Debug)]
pub struct Child<'a> {
    /// The process, forked from the parent's.
    pub memory: &'a ProcessMemory,
    /// Its mappings.
    pub table: &'a MappingTable,
    /// Its pages.
    pub scan: &'a Scan,
}

impl Child<'_> {
    /// All that the process does not share with the one that it was forked from. Once this is read, it may fork
    /// itself.
    ///
    /// # Errors
    /// When it can't be read, past the deadline, or when there are more than `pages_max` such pages.
    pub fn own_pages(&self, pages_max: u64, deadline: Instant) -> Result<KnownPages, ScanError> {
        let pages = self.unshared(pages_max)?;
        Ok(KnownPages {
            pages: pages.clone(),
            bytes: self.memory.read_own(pages, deadline)?,
        })
    }

    fn unshared(&self, pages_max: u64) -> Result<&PageSet, ScanError> {
        let pages = &self.scan.unshared;
        if pages.count() > pages_max {
            return Err(ScanError::TooManyPages { pages_max });
        }
        Ok(pages)
    }
}

/// By how much a process with these pages of its own differs from the one it was forked from, which still waits as
/// it was then; and some of the pages, for the time when it is a parent itself.
///
/// # Errors
/// When the parent can't be read, or past the deadline.
pub fn delta(
    engine: EngineId,
    parent: Parent<'_>,
    child: Child<'_>,
    own: KnownPages,
    deadline: Instant,
) -> Result<(Delta, KnownPages), ScanError> {
    let in_both = own.pages.intersection(parent.present);
    let unknown = in_both.difference(&parent.known.pages);
    let mut before = Vec::with_capacity(unknown.count() as usize * PAGE);
    parent.memory.read(&unknown, deadline, |_, bytes| {
        before.extend_from_slice(bytes);
    })?;
    let mut before = unknown.pages().zip(before.as_chunks().0).peekable();
    let mut known_before = parent.known.iter().peekable();
    let [mut changed, mut zeros] = [PageSet::new(), PageSet::new()];
    // Which of the pages changed, and from what.
    let mut differing = Vec::new();
    for (index, (page, new)) in own.iter().enumerate() {
        while known_before.next_if(|(number, _)| *number < page).is_some() {}
        let old = known_before
            .next_if(|(number, _)| *number == page)
            .filter(|_| parent.present.contains(page))
            .or_else(|| before.next_if(|(number, _)| *number == page));
        let old = old.map_or(&[0; PAGE], |(_, old)| old);
        if is_zeros(new) {
            zeros.push(page);
        } else if old != new {
            changed.push(page);
            differing.push((index, old));
        }
    }
    let delta = outline(engine, parent, child, changed, &zeros);
    let (xor, known) = xored(own, &differing);
    Ok((Delta { xor, ..delta }, known))
}

/// A delta but for its `xor`, from those of the child's own pages that have changed and those that are zeros.
fn outline(
    engine: EngineId,
    parent: Parent<'_>,
    child: Child<'_>,
    changed: PageSet,
    zeros: &PageSet,
) -> Delta {
    Delta {
        engine,
        parent: parent.state,
        table: TableChange::between(parent.table, child.table),
        dropped: parent
            .present
            .difference(&child.scan.present.difference(zeros)),
        changed,
        xor: Vec::new(),
    }
}

/// What changed, each page XORed with what it was before, side by side; and what is kept of all pages.
fn xored(own: KnownPages, differing: &[(usize, &[u8; PAGE])]) -> (Vec<u8>, KnownPages) {
    let pages = own.bytes.as_chunks::<PAGE>().0;
    if pages.len() <= KnownPages::PAGES_MAX {
        let mut xor = Vec::with_capacity(differing.len() * PAGE);
        for (index, old) in differing {
            let both = pages[*index].iter().zip(*old);
            xor.extend(both.map(|(new, old)| new ^ old));
        }
        return (xor, own);
    }
    // In place: what a run has of its own may be a good part of the machine's memory.
    let known = own.first();
    let mut xor = own.bytes;
    let pages = xor.as_chunks_mut::<PAGE>().0;
    for (place, (index, old)) in differing.iter().enumerate() {
        pages.copy_within(index..=index, place);
        let both = pages[place].iter_mut().zip(*old);
        both.for_each(|(new, old)| *new ^= old);
    }
    xor.truncate(differing.len() * PAGE);
    (xor, known)
}

/// The whole of a process that waits.
///
/// Everything is read twice, since an image begins with the list of its pages, and only their bytes
/// tell which of them are zeros.
///
/// # Errors
/// When the process can't be read, past the deadline, or when the image can't be written.
pub fn image<W: Write + Seek>(
    engine: EngineId,
    state: StateId,
    process: Child<'_>,
    deadline: Instant,
    out: W,
) -> Result<(ImageHeader, W), CaptureError> {
    let mut present = PageSet::new();
    process
        .memory
        .read(&process.scan.present, deadline, |page, bytes| {
            if !is_zeros(bytes) {
                present.push(page);
            }
        })?;
    let table = process.table.clone();
    let mut writer = ImageWriter::new(out, engine, state, table, present.clone())?;
    let mut written = Ok(());
    process.memory.read(&present, deadline, |_, bytes| {
        if written.is_ok() {
            written = writer.write(bytes);
        }
    })?;
    written?;
    Ok(writer.finish()?)
}

/// A page of zeros counts as not there, whatever the kernel keeps of it.
fn is_zeros(bytes: &[u8; PAGE]) -> bool {
    bytes
        .as_chunks::<8>()
        .0
        .iter()
        .all(|word| u64::from_ne_bytes(*word) == 0)
}

#[cfg(test)]
mod tests;
