//! Captures images and deltas from live processes.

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
pub use encoded::{CapturedDelta, encoded};

/// An error while capturing a process.
#[derive(Debug, thiserror::Error)]
pub enum CaptureError {
    /// Reading the process failed.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// Writing the image failed.
    #[error(transparent)]
    Image(#[from] ImageError),
}

/// The state that a delta is computed against, with an idle process in that state.
#[derive(Clone, Copy, Debug)]
pub struct Parent<'a> {
    /// The state's id.
    pub state: StateId,
    /// The process's memory.
    pub memory: &'a ProcessMemory,
    /// The process's mappings.
    pub table: &'a MappingTable,
    /// The state's pages according to its image and deltas, which excludes all-zero pages.
    pub present: &'a PageSet,
    /// Pages cached when the state was captured. They take precedence over the process's memory.
    pub known: &'a CachedPages,
}

/// Cached contents of some pages of an idle process.
///
/// A small run usually changes the same few dozen pages as the previous run, and reading them takes most of its time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CachedPages {
    pages: PageSet,
    bytes: Vec<u8>,
}

impl CachedPages {
    /// Maximum number of pages cached per process (1 MiB).
    const PAGES_MAX: usize = 256;
    /// The maximum for a [large program](crate::Backing::has_large_program), whose smallest runs write more (3 MiB).
    const LARGE_PROGRAM_PAGES_MAX: usize = 768;

    fn pages_max(has_large_program: bool) -> usize {
        if has_large_program {
            Self::LARGE_PROGRAM_PAGES_MAX
        } else {
            Self::PAGES_MAX
        }
    }

    /// Returns the number of cached pages.
    pub fn count(&self) -> u64 {
        self.pages.count()
    }

    /// Copies the first `PAGES_MAX` pages.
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

/// An idle process that has finished its run.
#[derive(Clone, Copy, Debug)]
pub struct Child<'a> {
    /// The memory of the process, which was forked from the parent process.
    pub memory: &'a ProcessMemory,
    /// The process's mappings.
    pub table: &'a MappingTable,
    /// The process's present and unshared pages.
    pub scan: &'a Scan,
}

impl Child<'_> {
    /// Reads all pages that the process does not share with its parent. After this, the process may safely fork.
    ///
    /// # Errors
    /// Fails if the process cannot be read, the deadline passes, or more than `pages_max` pages are unshared.
    pub fn own_pages(&self, pages_max: u64, deadline: Instant) -> Result<CachedPages, ScanError> {
        let pages = self.unshared(pages_max)?;
        Ok(CachedPages {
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

/// Computes the delta from `parent` to `child`, given the child's unshared pages in `own`. The parent must not have
/// changed since the fork. Also returns pages to cache for when the child becomes a parent.
///
/// # Errors
/// Fails if the parent cannot be read or the deadline passes.
pub fn delta(
    engine: EngineId,
    parent: Parent<'_>,
    child: Child<'_>,
    own: CachedPages,
    deadline: Instant,
) -> Result<(Delta, CachedPages), ScanError> {
    let in_both = own.pages.intersection(parent.present);
    let unknown = in_both.difference(&parent.known.pages);
    let before = parent.memory.read_own(&unknown, deadline)?;
    let mut before = unknown.pages().zip(before.as_chunks().0).peekable();
    let mut known_before = parent.known.iter().peekable();
    let [mut changed, mut zeros] = [PageSet::new(), PageSet::new()];
    // For each changed page: its index in `own` and its previous contents.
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
    let delta = delta_without_contents(engine, parent, child, changed, &zeros);
    let (xor, known) = xor_changed_pages(own, &differing);
    Ok((Delta { xor, ..delta }, known))
}

/// Builds a delta with an empty `xor`. `changed` and `zeros` are the child's changed and all-zero unshared pages.
fn delta_without_contents(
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

/// Returns the changed pages XORed with their previous contents and concatenated, along with the pages to cache.
fn xor_changed_pages(
    own: CachedPages,
    differing: &[(usize, &[u8; PAGE])],
) -> (Vec<u8>, CachedPages) {
    let pages = own.bytes.as_chunks::<PAGE>().0;
    if pages.len() <= CachedPages::LARGE_PROGRAM_PAGES_MAX {
        let mut xor = Vec::with_capacity(differing.len() * PAGE);
        for (index, old) in differing {
            let both = pages[*index].iter().zip(*old);
            xor.extend(both.map(|(new, old)| new ^ old));
        }
        return (xor, own);
    }
    // XOR in place, because a run's unshared pages can take up much of the machine's memory.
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

/// Captures the complete state of an idle process as an image.
///
/// Memory is read twice: an image starts with its page list, which omits all-zero pages, and those can only be found by
/// reading them.
///
/// # Errors
/// Fails if the process cannot be read, the deadline passes, or the image cannot be written.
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

/// Returns whether a page is all zeros. Such a page is treated as absent even if the kernel has allocated it.
fn is_zeros(bytes: &[u8; PAGE]) -> bool {
    static ZEROS: [u8; PAGE] = [0; PAGE];
    *bytes == ZEROS
}

#[cfg(test)]
mod tests;
