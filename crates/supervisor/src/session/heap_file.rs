//! A heap stored in a file, which any number of processes can load.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, PoisonError};

use process_image::fold::{DeltaFolder, FoldedState};
use process_image::layout::PAGE;
use process_image::{ImageHeader, PageSet, StateId, cores};

use crate::engine::Engine;
use crate::engine::sealed_file::seal;

/// Pages per checksum. Few enough to stay in the CPU cache while they are hashed.
const PAGES_PER_CHECKSUM: u64 = 64;

/// A heap in a sparse file. Pages that match the base image are holes until a process needs them.
#[derive(Debug)]
pub struct HeapFile {
    pub(super) header: ImageHeader,
    /// The pages that match the base image.
    pub(super) as_base: PageSet,
    file: Option<File>,
    /// The base image pages that were copied into the file. Set once the file is sealed or on disk.
    filled: Mutex<Option<PageSet>>,
}

impl HeapFile {
    /// Wraps an in-memory file. It is sealed when the first process maps it.
    pub fn new(folded: FoldedState) -> Arc<Self> {
        Arc::new(Self {
            header: folded.header,
            as_base: folded.as_before,
            file: Some(folded.file),
            filled: Mutex::new(None),
        })
    }

    /// Wraps a file on disk, which cannot be sealed and is never written again. It was copied from a process, so it has
    /// every page that a fork of the zygote lacks. The base image's pages are added only if `is_whole` is set.
    pub(super) fn on_disk(
        folded: FoldedState,
        engine: &Engine,
        is_whole: bool,
    ) -> io::Result<Arc<Self>> {
        let made = Self::new(folded);
        let filled = match is_whole {
            true => made.as_base.clone(),
            false => PageSet::new(),
        };
        made.fill(engine, &filled)?;
        made.file().set_len(made.header.file_bytes())?;
        *made.filled.lock().unwrap_or_else(PoisonError::into_inner) = Some(filled);
        Ok(made)
    }

    /// Adds the base image's pages to a folded state, so that its file can be read like an image. Blocks.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn into_image(folded: FoldedState, engine: &Engine) -> io::Result<(ImageHeader, File)> {
        let whole = Self::on_disk(folded, engine, true)?;
        Ok((whole.header.clone(), whole.file().try_clone()?))
    }

    /// The id of the state in the file.
    pub fn state(&self) -> StateId {
        self.header.state()
    }

    /// Calls `body` with a folder that starts from this heap.
    ///
    /// # Errors
    /// The base image cannot be opened.
    pub fn fold<T>(
        &self,
        engine: &Engine,
        body: impl FnOnce(DeltaFolder<'_>) -> T,
    ) -> io::Result<T> {
        let header = self.header.with_engine(engine.id());
        let base_file = engine.image_file()?;
        let folder = DeltaFolder::new(&header, self.file(), engine.bounds());
        Ok(body(folder.with_holes(
            &self.as_base,
            engine.base(),
            &base_file,
        )))
    }

    pub(super) fn file(&self) -> &File {
        self.file.as_ref().expect("taken only on drop")
    }

    /// Size in bytes, excluding pages that match the base image.
    pub fn bytes(&self) -> u64 {
        self.pages() * PAGE as u64
    }

    /// Number of pages, excluding those that match the base image and are not mapped.
    pub fn pages(&self) -> u64 {
        let holes = self.as_base.difference(self.header.mapped());
        self.header.in_file().difference(&holes).count()
    }

    /// Copies in the base image pages that a process `lacks`. All forks of one zygote lack the same pages.
    pub(super) fn complete(&self, engine: &Engine, lacks: &PageSet) -> io::Result<()> {
        let mut filled = self.filled.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(filled) = &*filled {
            return match lacks.difference(filled).is_empty() {
                true => Ok(()),
                false => Err(io::Error::other(
                    "the heap file is missing pages but is already sealed",
                )),
            };
        }
        self.fill(engine, lacks)?;
        if !self.header.mapped().is_empty() {
            // A write to the file would be visible in every page that a process has not written itself.
            seal(self.file())?;
            *filled = Some(lacks.clone());
        }
        Ok(())
    }

    /// Copies pages of the base image into their holes in the file.
    fn fill(&self, engine: &Engine, pages: &PageSet) -> io::Result<()> {
        let base = engine.base();
        for range in pages.ranges() {
            // Pages that are contiguous in memory are contiguous in any image that contains them all.
            let bytes = (range.end - range.start) as usize * PAGE;
            let from = base
                .offset_of(range.start)
                .expect("the page is in the base image") as usize;
            let to = self
                .header
                .offset_of(range.start)
                .expect("the page is in the heap file");
            let bytes = &engine.base_bytes()[from..from + bytes];
            self.file().write_all_at(bytes, to)?;
        }
        Ok(())
    }

    /// Computes a checksum for each chunk of the pages that differ from the base image. Blocks.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn checksums(&self) -> io::Result<Vec<u32>> {
        let offsets = self
            .header
            .file_pages_of(&self.header.in_file().difference(&self.as_base));
        let parts = offsets.chunks(PAGES_PER_CHECKSUM);
        cores::map(parts.len(), |buffer: &mut Vec<u8>, part| {
            buffer.resize(parts[part].count() as usize * PAGE, 0);
            let mut rest = &mut buffer[..];
            for range in parts[part].ranges() {
                let these = rest.split_off_mut(..(range.end - range.start) as usize * PAGE);
                let these = these.expect("the buffer fits all ranges");
                self.file()
                    .read_exact_at(these, range.start * PAGE as u64)?;
            }
            Ok(crc32fast::hash(buffer))
        })
    }
}

impl Drop for HeapFile {
    /// Closes the file on a blocking thread, because the last close frees its pages, which is slow.
    fn drop(&mut self) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let file = self.file.take();
            drop(runtime.spawn_blocking(move || drop(file)));
        }
    }
}
