//! Verifies that a process's memory matches its image and deltas.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::time::Instant;

use crate::delta::Delta;
use crate::fold::Overlay;
use crate::image::ImageHeader;
use crate::layout::PAGE;
use crate::mapping_table::MappingTable;
use crate::page_set::PageSet;
use crate::process::{ProcessMemory, ScanError};

/// An in-memory copy of a state, built from an image and its deltas, to compare with the process that should be in that
/// state. It uses as much memory as the state, so it is meant for tests and debugging.
#[derive(Clone, Debug, Default)]
pub struct Shadow {
    pages: Pages,
    /// Whether the process in this state has been verified against this copy.
    is_proven: bool,
}

type Pages = BTreeMap<u64, Box<[u8; PAGE]>>;

impl Shadow {
    /// Loads an image. `reader` must be positioned at its first page.
    ///
    /// # Errors
    /// Fails if the pages cannot be read.
    pub fn of_image(header: &ImageHeader, reader: &mut impl Read) -> io::Result<Self> {
        let mut pages = BTreeMap::new();
        for page in header.in_file().pages() {
            let mut bytes = [0; PAGE];
            reader.read_exact(&mut bytes)?;
            if header.present().contains(page) {
                pages.insert(page, Box::new(bytes));
            }
        }
        Ok(Self {
            pages,
            is_proven: false,
        })
    }

    /// Applies an overlay to the image that was loaded.
    pub fn overlay(&mut self, overlay: &Overlay) {
        self.pages
            .retain(|page, _| overlay.header.present().contains(*page));
        let contents = overlay
            .bytes
            .as_chunks::<PAGE>()
            .0
            .iter()
            .copied()
            .map(Box::new);
        self.pages.extend(overlay.changed.pages().zip(contents));
    }

    /// Applies `delta`. The caller must have checked with [`Shadow::differences`] that the result matches the process.
    pub fn apply(&mut self, delta: &Delta) {
        for page in delta.dropped.pages() {
            self.pages.remove(&page);
        }
        self.pages.extend(self.changed(delta));
        self.is_proven = true;
    }

    /// Returns the pages in which an idle process differs from this state, after applying `delta` if one is given.
    ///
    /// Reads all of the process's memory, including shared pages. It only skips pages that use the same physical frame
    /// as `parent`, the already verified process in this state. The kernel only exposes frame numbers to root.
    ///
    /// # Errors
    /// Fails if the process cannot be read or the deadline passes.
    pub fn differences(
        &self,
        delta: Option<&Delta>,
        memory: &ProcessMemory,
        parent: Option<&ProcessMemory>,
        table: &MappingTable,
        deadline: Instant,
    ) -> Result<Vec<u64>, ScanError> {
        // Read every page that the kernel reports as file-backed, instead of trusting a recorded backing.
        let (scan, _) = memory.scan_with_files(table, u64::MAX, deadline)?;
        let mut present = scan.present;
        let changed = delta.map(|delta| self.changed(delta)).unwrap_or_default();
        let nothing = PageSet::new();
        let dropped = delta.map_or(&nothing, |delta| &delta.dropped);
        let mut same = PageSet::new();
        if let Some(parent) = parent.filter(|_| self.is_proven) {
            for page in memory.same_frames(parent, &present)?.pages() {
                let is_kept = self.pages.contains_key(&page) && !dropped.contains(page);
                if is_kept && !changed.contains_key(&page) {
                    same.push(page);
                }
            }
            present = present.difference(&same);
        }
        let mut dropped = dropped.pages().peekable();
        let mut changed = changed.iter().peekable();
        let mut same = same.pages().peekable();
        let mut is_read = |page: &u64| {
            while same.next_if(|it| it < page).is_some() {}
            same.next_if_eq(page).is_none()
        };
        let mut kept = self
            .pages
            .iter()
            .filter(|(page, _)| is_read(page))
            .peekable();
        // Yields the next expected page up to `up_to` by merging the two ascending lists.
        let mut next = |up_to: u64| loop {
            let from_kept = kept.peek().map_or(u64::MAX, |(page, _)| **page);
            let from_changed = changed.peek().map_or(u64::MAX, |(page, _)| **page);
            if from_kept.min(from_changed) > up_to || from_kept & from_changed == u64::MAX {
                return None;
            }
            if from_changed <= from_kept {
                if from_changed == from_kept {
                    kept.next();
                }
                return changed.next().map(|(page, bytes)| (*page, bytes));
            }
            while dropped.next_if(|page| *page < from_kept).is_some() {}
            let it = kept.next().map(|(page, bytes)| (*page, bytes));
            if dropped.next_if_eq(&from_kept).is_none() {
                return it;
            }
        };
        let mut different = Vec::new();
        memory.read(&present, deadline, |page, bytes| {
            let same = loop {
                match next(page) {
                    Some((number, ours)) if number == page => break ours[..] == bytes[..],
                    Some((missing, _)) => different.push(missing),
                    None => break *bytes == [0; PAGE],
                }
            };
            if !same {
                different.push(page);
            }
        })?;
        while let Some((missing, _)) = next(u64::MAX) {
            different.push(missing);
        }
        Ok(different)
    }

    /// Returns the new contents of the pages that `delta` changes.
    fn changed(&self, delta: &Delta) -> Pages {
        let after = delta.pages().map(|(page, xor)| {
            let mut bytes = *xor;
            if let Some(before) = self.pages.get(&page) {
                let both = bytes.iter_mut().zip(before.iter());
                both.for_each(|(byte, before)| *byte ^= before);
            }
            (page, Box::new(bytes))
        });
        after.collect()
    }
}

#[cfg(test)]
mod tests;
