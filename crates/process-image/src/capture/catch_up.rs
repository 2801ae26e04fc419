//! Brings a parent process up to date after a small run by writing the changed pages into it, which avoids a fork.

use std::io;

use worker_protocol::layout::TABLE_START;

use super::{CachedPages, CapturedDelta};
use crate::layout::PAGE;
use crate::mapping_table::MappingTable;
use crate::page_set::PageSet;
use crate::process::{Backing, ProcessMemory, Scan};

/// Maximum number of unshared pages that a run left unchanged or dropped. Every unshared page is compared after each
/// run, written or not. Above this limit a fork is cheaper, because it shares all pages again.
const IDLE_PAGES_MAX: u64 = 96;

/// Maximum number of file-backed page table entries that the parent may have and a fork would not inherit. Every scan
/// walks these entries, so above this limit the parent is not reused.
const SHED_PAGES_MAX: u64 = 1024;

/// Both limits are this many times as high for a [large program](Backing::has_large_program), whose forks cost more.
const LARGE_PROGRAM_FACTOR: u64 = 8;

/// The pages that must be written into a parent process to give it the same state as its child.
#[derive(Debug)]
pub struct CatchUp {
    changed: PageSet,
    dropped: PageSet,
}

impl CatchUp {
    /// Plans the update from the parent's backing and the run's scan and delta. Returns `None` if a fork would be
    /// cheaper, or if the run changed a mapping. The worker must signal mapping changes by writing to its table's first
    /// page.
    pub fn of(parent: &Backing, scan: &Scan, encoded: &CapturedDelta) -> Option<Self> {
        let (apart, changed) = (scan.unshared.count(), encoded.changed.count());
        let factor = if parent.has_large_program {
            LARGE_PROGRAM_FACTOR
        } else {
            1
        };
        let cached_max = CachedPages::pages_max(parent.has_large_program) as u64;
        let is_small = apart + encoded.dropped.count() <= cached_max
            && apart - changed + encoded.dropped.count() <= factor * IDLE_PAGES_MAX
            && parent.shed_pages <= factor * SHED_PAGES_MAX;
        let has_same_mappings = !scan.unshared.contains((TABLE_START / PAGE) as u64);
        (is_small && has_same_mappings).then(|| Self {
            changed: encoded.changed.clone(),
            dropped: encoded.dropped.clone(),
        })
    }

    /// Returns whether the update writes to memory that is executable according to `table`.
    pub fn writes_code(&self, table: &MappingTable) -> bool {
        let mappings = table.mappings();
        self.changed
            .pages()
            .chain(self.dropped.pages())
            .any(|page| {
                let index = mappings.partition_point(|it| it.end <= page * PAGE as u64);
                mappings
                    .get(index)
                    .is_some_and(|it| it.protection.is_executable())
            })
    }

    /// Writes the changes into the parent, which must be idle and not yet reaped. `known` holds the child's pages.
    ///
    /// # Errors
    /// Fails if the kernel rejects the write. The parent's memory is then inconsistent.
    pub fn apply(&self, known: &CachedPages, parent: &ProcessMemory) -> io::Result<()> {
        let changed = self.changed.ranges().iter().map(|range| {
            let at = known
                .pages
                .rank(range.start)
                .expect("all pages of a small run are cached");
            let bytes = &known.bytes[at as usize * PAGE..];
            (
                range.start,
                &bytes[..(range.end - range.start) as usize * PAGE],
            )
        });
        // An all-zero page is equivalent to an absent one.
        let dropped = self.dropped.pages().map(|page| (page, &[0; PAGE][..]));
        parent.write(changed.chain(dropped))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_worth(unshared: PageSet, changed: u64, dropped: u64) -> bool {
        let encoded = CapturedDelta {
            bytes: Vec::new(),
            sha256: [0; 32],
            changed: unshared.pages().take(changed as usize).collect(),
            dropped: (1000..1000 + dropped).collect(),
            known: CachedPages::default(),
        };
        let present = unshared.clone();
        CatchUp::of(&Backing::default(), &Scan { present, unshared }, &encoded).is_some()
    }

    #[test]
    fn catches_up_only_small_runs_with_unchanged_mappings() {
        assert!(is_worth((0..50).collect(), 34, 2));
        assert!(is_worth((0..256).collect(), 200, 0));
        assert!(
            !is_worth((0..256).collect(), 200, 1),
            "the pages exceed the cache"
        );
        assert!(
            !is_worth((0..150).collect(), 34, 0),
            "too many unshared pages are unchanged"
        );
        assert!(!is_worth((0..50).collect(), 34, 100));
        let table = (TABLE_START / PAGE) as u64;
        assert!(!is_worth([1, table].into_iter().collect(), 1, 0));
    }
}
