//! The deltas that a restore of a warm process's state would read, which decide when an image is due.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// The number and size of the deltas that lead to a state.
#[derive(Default)]
pub struct Chain {
    /// Number of deltas, including those that were restored when the process was opened.
    pub deltas: u64,
    /// Total stored size of the deltas, in bytes.
    pub bytes: u64,
    /// The deltas that the last image covers, or would have covered if creating it failed.
    pub image: Arc<Image>,
}

/// The last image of a chain.
#[derive(Default)]
pub struct Image {
    /// Number of deltas that the image covers.
    pub deltas: AtomicU64,
    /// Total size of the covered deltas, in bytes.
    pub delta_bytes: AtomicU64,
    /// Stored size of the image in bytes, or 0 for the engine's base image.
    pub bytes: AtomicU64,
    /// Whether a new image is being created.
    pub is_making: AtomicBool,
}

impl Chain {
    /// Returns an independent copy for another process that starts from this state.
    pub fn branch(&self) -> Self {
        let image = Image::default();
        let bytes = self.image.bytes.load(Ordering::Relaxed);
        image.bytes.store(bytes, Ordering::Relaxed);
        let since =
            |all: u64, before: &AtomicU64| all.saturating_sub(before.load(Ordering::Relaxed));
        Self {
            deltas: since(self.deltas, &self.image.deltas),
            bytes: since(self.bytes, &self.image.delta_bytes),
            image: Arc::new(image),
        }
    }
}
