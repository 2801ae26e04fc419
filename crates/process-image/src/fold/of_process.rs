//! Writes a state's file by copying pages from an idle process in that state.

use std::fs::File;
use std::io;
use std::time::Instant;

use super::{FoldedState, HugePages};
use crate::capture::{CaptureError, Parent};
use crate::extents::Extents;
use crate::ids::EngineId;
use crate::image::{ImageError, ImageHeader};
use crate::layout::PAGE;
use crate::page_set::PageSet;

/// Number of pages copied between two checks for cancellation.
const COPIED_PAGES: u64 = 256;

impl FoldedState {
    /// Writes to an empty file what folding all of the process's deltas would produce. `as_before` is the set of pages
    /// that none of those deltas changed.
    ///
    /// # Errors
    /// Fails if the process cannot be read, the file cannot be written, the deadline passes, or `is_wanted` returns
    /// false.
    pub fn of_process(
        process: Parent<'_>,
        (engine, as_before): (EngineId, PageSet),
        (file, extents): (File, Extents),
        deadline: Instant,
        is_wanted: impl Fn() -> bool,
    ) -> Result<Self, CaptureError> {
        let (table, present) = (process.table.clone(), process.present.clone());
        let header = ImageHeader::laid_out(engine, process.state, table, present)?;
        let own = process.present.difference(&as_before);
        let folded = Self {
            header: extents.lay_out(header, &as_before),
            file,
            as_before,
        };
        let huge = HugePages::of(&folded.file, &folded.header, &folded.as_before);
        let (mut bytes, mut reached) = (Vec::new(), 0);
        for pages in own.chunks(COPIED_PAGES) {
            if !is_wanted() {
                return Err(ImageError::Io(io::ErrorKind::Interrupted.into()).into());
            }
            if let Some((huge, last)) = huge.as_ref().zip(pages.pages().last()) {
                let end = folded
                    .header
                    .offset_of(last)
                    .expect("the page is in the state")
                    + PAGE as u64;
                huge.allocate_within(std::mem::replace(&mut reached, end)..end);
            }
            bytes.clear();
            let append = |_, page: &[u8; PAGE]| bytes.extend_from_slice(page);
            process.memory.read(&pages, deadline, append)?;
            folded.put(&pages, &bytes).map_err(ImageError::from)?;
        }
        Ok(folded)
    }
}
