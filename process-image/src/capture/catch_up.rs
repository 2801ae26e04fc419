//! From the process before a small run to the one after it, by writing what the run has changed.

use std::io;

use worker_protocol::layout::TABLE_START;

use super::{Encoded, KnownPages};
use crate::layout::PAGE;
use crate::page_set::PageSet;
use crate::process::{Backing, ProcessMemory, Scan};

/// Pages that two processes no longer share are compared after each run of either, written or not. With so many that
/// a run has left as they were, a fork is cheaper: it shares all again.
const IDLE_PAGES_MAX: u64 = 96;

/// A process with entries for more pages that a fork would be rid of is no spare: each look at it goes over them.
const SHED_PAGES_MAX: u64 = 1024;

/// What the parent of a run lacks to be the same process.
#[derive(Debug)]
pub struct CatchUp {
    changed: PageSet,
    dropped: PageSet,
}

impl CatchUp {
    /// For a parent with this backing and a run with this scan and delta, in a worker that tells when it changes a
    /// mapping. Nothing where it has, or where a fork would cost less.
    pub fn of(parent: &Backing, scan: &Scan, encoded: &Encoded) -> Option<Self> {
        let (apart, changed) = (scan.unshared.count(), encoded.changed.count());
        let is_small = apart + encoded.dropped.count() <= KnownPages::PAGES_MAX as u64
            && apart - changed + encoded.dropped.count() <= IDLE_PAGES_MAX
            && parent.shed_pages <= SHED_PAGES_MAX;
        let has_same_mappings = !scan.unshared.contains((TABLE_START / PAGE) as u64);
        (is_small && has_same_mappings).then(|| Self {
            changed: encoded.changed.clone(),
            dropped: encoded.dropped.clone(),
        })
    }

    /// Writes it to the parent, which waits and has not been reaped; `known` are the pages that were read of the run.
    ///
    /// # Errors
    /// When the kernel refuses. The parent is in no state then.
    pub fn apply(&self, known: &KnownPages, parent: &ProcessMemory) -> io::Result<()> {
        let changed = self.changed.ranges().iter().map(|range| {
            let at = known
                .pages
                .rank(range.start)
                .expect("all of a small run is known");
            let bytes = &known.bytes[at as usize * PAGE..];
            (
                range.start,
                &bytes[..(range.end - range.start) as usize * PAGE],
            )
        });
        // A page of zeros is as good as none.
        let dropped = self.dropped.pages().map(|page| (page, &[0; PAGE][..]));
        parent.write(changed.chain(dropped))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_worth(unshared: PageSet, changed: u64, dropped: u64) -> bool {
        let encoded = Encoded {
            bytes: Vec::new(),
            sha256: [0; 32],
            changed: unshared.pages().take(changed as usize).collect(),
            dropped: (1000..1000 + dropped).collect(),
            known: KnownPages::default(),
        };
        let present = unshared.clone();
        CatchUp::of(&Backing::default(), &Scan { present, unshared }, &encoded).is_some()
    }

    #[test]
    fn only_small_runs_in_the_same_mappings_are_caught_up_with() {
        assert!(is_worth((0..50).collect(), 34, 2));
        assert!(is_worth((0..256).collect(), 200, 0));
        assert!(
            !is_worth((0..256).collect(), 200, 1),
            "not all of it is known"
        );
        assert!(
            !is_worth((0..150).collect(), 34, 0),
            "they have grown apart"
        );
        assert!(!is_worth((0..50).collect(), 34, 100));
        let table = (TABLE_START / PAGE) as u64;
        assert!(!is_worth([1, table].into_iter().collect(), 1, 0));
    }
}
