//! A state in a file, which any number of processes can become.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, PoisonError};

use process_image::fold::Folded;
use process_image::layout::PAGE;
use process_image::{ImageHeader, PageSet, cores};

use crate::workers::engine::Engine;
use crate::workers::sealed_file::seal;

/// So many are summed at once, and stay in a processor's cache meanwhile.
const SUMMED_PAGES: u64 = 64;

/// Has holes for the pages that are as in the base image, until a process needs them.
#[derive(Debug)]
pub struct HeapFile {
    pub(super) header: ImageHeader,
    /// The pages that are as in the base image.
    pub(super) as_base: PageSet,
    file: Option<File>,
    /// Those of them that are in the file, once that is sealed or on a disk.
    filled: Mutex<Option<PageSet>>,
}

impl HeapFile {
    /// One in memory is sealed when the first process maps it.
    pub fn new(folded: Folded) -> Arc<Self> {
        Arc::new(Self {
            header: folded.header,
            as_base: folded.as_before,
            file: Some(folded.file),
            filled: Mutex::new(None),
        })
    }

    /// One that is never written again, for a file that can't be sealed. Made of a process, it has all pages that a fork
    /// of the zygote lacks; those of the base image only if it `is_whole`.
    pub(super) fn on_disk(
        folded: Folded,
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

    pub(super) fn file(&self) -> &File {
        self.file.as_ref().expect("it is taken only at the end")
    }

    /// How much room it takes beside the base image.
    pub fn bytes(&self) -> u64 {
        self.pages() * PAGE as u64
    }

    /// How many pages it has beside those of the base image.
    pub fn pages(&self) -> u64 {
        self.header.in_file().difference(&self.as_base).count()
    }

    /// Makes it ready for a process that `lacks` some pages of the base image. Forks of one zygote lack the same.
    pub(super) fn complete(&self, engine: &Engine, lacks: &PageSet) -> io::Result<()> {
        let mut filled = self.filled.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(filled) = &*filled {
            return match lacks.difference(filled).is_empty() {
                true => Ok(()),
                false => Err(io::Error::other("the file lacks pages, and is sealed")),
            };
        }
        self.fill(engine, lacks)?;
        if !self.header.mapped().is_empty() {
            // A write to the file would show in each page that a process has not written itself.
            seal(self.file())?;
            *filled = Some(lacks.clone());
        }
        Ok(())
    }

    /// Copies pages of the base image to where the file has holes for them.
    fn fill(&self, engine: &Engine, pages: &PageSet) -> io::Result<()> {
        let base = engine.base();
        for range in pages.ranges() {
            // What follows each other in memory does so in every image that has all of it.
            let bytes = (range.end - range.start) as usize * PAGE;
            let from = base.offset_of(range.start).expect("it is as there") as usize;
            let to = self.header.offset_of(range.start).expect("a page of it");
            let bytes = &engine.base_bytes()[from..from + bytes];
            self.file().write_all_at(bytes, to)?;
        }
        Ok(())
    }

    /// A checksum for each part of what it has beside the base image. It blocks.
    ///
    /// # Errors
    /// When it can't be read.
    pub fn checksums(&self) -> io::Result<Vec<u32>> {
        let offsets = self
            .header
            .places_of(&self.header.in_file().difference(&self.as_base));
        let parts = offsets.chunks(SUMMED_PAGES);
        cores::map(parts.len(), |buffer: &mut Vec<u8>, part| {
            buffer.resize(parts[part].count() as usize * PAGE, 0);
            let mut rest = &mut buffer[..];
            for range in parts[part].ranges() {
                let these = rest.split_off_mut(..(range.end - range.start) as usize * PAGE);
                let these = these.expect("there is room for all");
                self.file()
                    .read_exact_at(these, range.start * PAGE as u64)?;
            }
            Ok(crc32fast::hash(buffer))
        })
    }
}

impl Drop for HeapFile {
    /// Who closes it last gives its pages back, which takes a while.
    fn drop(&mut self) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let file = self.file.take();
            drop(runtime.spawn_blocking(move || drop(file)));
        }
    }
}
