//! Stores the contents of changed files in packs, or finds them in the packs of the session's other files.

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use super::contents::read_data;
use super::index::{Children, Indexed};
use super::{CheckoutError, Job};

/// A later checkout reads the files in order and caches only a few packs. A small file is therefore stored again, if
/// reusing it would return to a pack that precedes this many others.
const RECENT_PACKS_MAX: usize = 8;
const SMALL_FILE_BYTES_MAX: u64 = 256 << 10;

/// A range of a file in a pack.
#[derive(Debug)]
pub(super) struct PackedExtent {
    pub start: u64,
    pub length: usize,
    pub pack: Arc<str>,
    pub offset: usize,
}

/// Where a file's data is stored. Unset until its packs are complete, or if a part is only in the worker's memory.
pub(super) type Location = Arc<OnceLock<Box<[PackedExtent]>>>;

/// Concatenated files, which are cut into packs.
#[derive(Default)]
struct PackStream {
    /// The stored packs, with their ranges of the stream.
    packs: Vec<(Range<usize>, Arc<str>)>,
    pending: Vec<u8>,
    files: Vec<StreamedFile>,
}

struct StreamedFile {
    location: Location,
    /// The position in the file of each range of the stream.
    ranges: Vec<(u64, Range<usize>)>,
}

#[derive(Default)]
pub(super) struct PackWriter {
    /// Installed packages get packs of their own, which are then identical in sessions whose sources differ.
    dependencies: PackStream,
    other_files: PackStream,
    /// The files that the checkout had when the command started, by tag.
    earlier_files: HashMap<Arc<str>, Location>,
    /// The answers of `PackStore::retain`.
    retained: HashMap<Arc<str>, bool>,
    recent_packs: VecDeque<Arc<str>>,
    stored_bytes: u64,
}

impl PackWriter {
    pub fn add_earlier_files(&mut self, children: &Children) {
        for child in children.values() {
            match child {
                Indexed::Directory(directory) => self.add_earlier_files(&directory.children),
                Indexed::File(file) if file.location.get().is_some() => {
                    self.earlier_files
                        .insert(Arc::clone(&file.tag), Arc::clone(&file.location));
                }
                _ => {}
            }
        }
    }

    /// Returns the location of an earlier file with the same contents.
    pub fn reuse(&mut self, job: &mut Job<'_>, tag: &str, size: u64) -> Option<Location> {
        let location = self.earlier_files.get(tag)?;
        for PackedExtent { pack, .. } in location.get()? {
            if self.recent_packs.contains(pack) {
                self.recent_packs.retain(|recent| recent != pack);
            } else if size <= SMALL_FILE_BYTES_MAX && self.retained.contains_key(pack) {
                return None;
            }
            let is_retained = self
                .retained
                .entry(Arc::clone(pack))
                .or_insert_with(|| job.packs.retain(pack));
            if !*is_retained {
                return None;
            }
            self.recent_packs.push_front(Arc::clone(pack));
            self.recent_packs.truncate(RECENT_PACKS_MAX);
        }
        Some(Arc::clone(location))
    }

    /// Stores a file that is in `directory`. [`Self::finish`] sets the location.
    pub fn write(
        &mut self,
        job: &mut Job<'_>,
        directory: &str,
        file: &File,
        size: u64,
    ) -> Result<Location, CheckoutError> {
        let stream = if is_in_package(directory) {
            &mut self.dependencies
        } else {
            &mut self.other_files
        };
        let mut ranges: Vec<(u64, Range<usize>)> = Vec::new();
        read_data(file, size, |start, bytes| {
            job.check_cancelled()?;
            self.stored_bytes += bytes.len() as u64;
            job.check_bytes(self.stored_bytes)?;
            let end = stream.stored_end() + stream.pending.len();
            match ranges.last_mut() {
                Some((last_start, last)) if *last_start + last.len() as u64 == start => {
                    last.end += bytes.len()
                }
                _ => ranges.push((start, end..end + bytes.len())),
            }
            stream.pending.extend_from_slice(bytes);
            while stream.pending.len() >= job.packs.pack_bytes_max() {
                stream.store_pack(job)?;
            }
            Ok(())
        })?;
        let location = Location::default();
        stream.files.push(StreamedFile {
            location: Arc::clone(&location),
            ranges,
        });
        Ok(location)
    }

    pub fn finish(self, job: &mut Job<'_>) -> io::Result<()> {
        for mut stream in [self.dependencies, self.other_files] {
            while !stream.pending.is_empty() {
                stream.store_pack(job)?;
            }
            for file in &stream.files {
                let extents = file
                    .ranges
                    .iter()
                    .flat_map(|(start, range)| stream.extents(*start, range));
                file.location.get_or_init(|| extents.collect());
            }
        }
        Ok(())
    }
}

impl PackStream {
    fn stored_end(&self) -> usize {
        self.packs.last().map_or(0, |(range, _)| range.end)
    }

    fn store_pack(&mut self, job: &mut Job<'_>) -> io::Result<()> {
        let (id, length) = job.packs.store_prefix(&self.pending)?;
        let start = self.stored_end();
        self.packs.push((start..start + length, id.into()));
        self.pending.drain(..length);
        Ok(())
    }

    fn extents(
        &self,
        file_start: u64,
        wanted: &Range<usize>,
    ) -> impl Iterator<Item = PackedExtent> {
        let first = self
            .packs
            .partition_point(|(range, _)| range.end <= wanted.start);
        let overlapping = self.packs[first..]
            .iter()
            .take_while(|(range, _)| range.start < wanted.end);
        overlapping.map(move |(range, pack)| {
            let start = range.start.max(wanted.start);
            PackedExtent {
                start: file_start + (start - wanted.start) as u64,
                length: range.end.min(wanted.end) - start,
                pack: Arc::clone(pack),
                offset: start - range.start,
            }
        })
    }
}

/// Hidden directories such as `node_modules/.vite` hold a tool's state, which differs between sessions.
fn is_in_package(directory: &str) -> bool {
    ["/node_modules/", "/site-packages/"]
        .iter()
        .filter_map(|parent| directory.rsplit_once(parent))
        .any(|(_, rest)| !rest.starts_with('.'))
}
