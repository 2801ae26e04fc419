//! Memory that V8 is about to fill. To fetch its pages in one call costs half as much as a fault for each.

use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::layout::PAGE;
use super::written_pages;

/// V8's heap consists of pieces of this size, each at a multiple of it.
const PIECE: usize = 256 << 10;
/// A run that takes no more may not fill them, and each page that is there is read when a session's run is kept.
const UNFETCHED: usize = 4;

static TAKEN: AtomicUsize = AtomicUsize::new(0);

/// A run begins.
pub fn begin_run() {
    // A small run writes no page for it.
    if TAKEN.load(Relaxed) > 0 {
        TAKEN.store(0, Relaxed);
    }
}

/// Takes note of a fresh, writable mapping. For a piece V8 maps as much as is sure to hold one, and gives the rest back.
pub(super) fn mapped(start: usize, bytes: usize) {
    if bytes == 2 * PIECE - PAGE && TAKEN.fetch_add(1, Relaxed) >= UNFETCHED {
        let piece = start.next_multiple_of(PIECE);
        written_pages::fetch_inside(piece..piece + PIECE);
    }
}
