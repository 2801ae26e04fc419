//! Folds deltas into their changed pages alone, so that a process can share the file of the state that they start from.

use std::fs::File;

use super::{BasePages, DeltaFolder};
use crate::image::{ImageError, ImageHeader};
use crate::layout::PAGE;
use crate::page_set::PageSet;

/// A state, given as its differences from an image.
#[derive(Debug)]
pub struct Overlay {
    /// The state's id, mappings and present pages.
    pub header: ImageHeader,
    /// The present pages that do not come from the image.
    pub changed: PageSet,
    /// Their contents, in ascending order.
    pub(crate) bytes: Vec<u8>,
}

impl<'a> DeltaFolder<'a> {
    /// Declares that the image's file lacks the pages in `holes`, which equal those of another image.
    #[must_use]
    pub fn with_holes(
        mut self,
        holes: &'a PageSet,
        other: &'a ImageHeader,
        other_file: &'a File,
    ) -> Self {
        self.base.holes = Some((holes, Box::new(BasePages::new(other, other_file))));
        self
    }

    /// Returns the size that the [overlay](Self::into_overlay) would have now.
    pub fn overlay_bytes(&self) -> u64 {
        (self.changed.len() * PAGE) as u64
    }

    /// Returns the current state as an overlay on the image.
    ///
    /// # Errors
    /// Fails if the header would be too large.
    pub fn into_overlay(self) -> Result<Overlay, ImageError> {
        let mut bytes = Vec::with_capacity(self.changed.len() * PAGE);
        for location in self.changed.values() {
            bytes.extend_from_slice(location.bytes(&self.large));
        }
        let engine = self.base.header.engine();
        Ok(Overlay {
            header: ImageHeader::laid_out(engine, self.state, self.table, self.present)?,
            changed: self.changed.into_keys().collect(),
            bytes,
        })
    }
}
