//! Decides when a session's heap is worth remapping from a new file.
//!
//! Every run pays for every page table entry of its process: the fork copies it, the node scans it, and the exit tears
//! it down. An untouched page of a mapped file has no entry.

use process_image::Backing;

/// Overhead below this (6 MiB) is not noticeable.
const PAGES_MIN: u64 = 1536;

/// Below this overhead (16 MiB), a session is remapped only once it has paid for `SMALL_OVERHEAD_COPIES` copies. Most
/// sessions end before that, and a file takes more memory than the pages that it replaces.
const SMALL_OVERHEAD_PAGES: u64 = 4096;
const SMALL_OVERHEAD_COPIES: u64 = 8;

/// Copying a page into a file costs about as much as carrying it through this many runs.
const RUNS_PER_COPY: u64 = 16;

/// A [large program](Backing::has_large_program) may have this fraction of its file's size in anonymous pages,
/// because remapping would replace a file that sessions share with a private one.
const WORKING_SET_DIVISOR: u64 = 3;

/// Growth by this much (32 MiB) makes a small run a quarter slower.
const LARGE_GROWTH_PAGES: u64 = 8192;

/// Whether one run has grown a state so much that it should be remapped at once. The growth must be at least half of the
/// previous size, so that the copy is cheaper than the run's own capture.
pub fn is_large_growth(pages_before: u64, pages_after: u64) -> bool {
    pages_after >= pages_before + LARGE_GROWTH_PAGES.max(pages_before / 2)
}

/// How urgently a heap should be remapped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemapUrgency {
    /// When the session is idle, so that no run waits.
    WhenIdle,
    /// Even if a run has to wait: earlier runs have already lost twice the time that remapping takes.
    Now,
}

/// Tracks the pages that a process has accumulated since it loaded its image.
#[derive(Debug)]
pub struct PageOverhead {
    mapped_pages: u64,
    /// Number of pages that remapping would not remove.
    floor: u64,
    pages: u64,
    /// The sum of `pages` over all runs in which it was noticeable.
    paid: u64,
}

impl PageOverhead {
    /// Starts tracking a process that has just loaded its image.
    pub fn new(backing: &Backing) -> Self {
        let mapped_pages = backing.mapped.count();
        let working_set_pages = if backing.has_large_program {
            mapped_pages / WORKING_SET_DIVISOR
        } else {
            0
        };
        Self {
            mapped_pages,
            floor: backing.anonymous_pages + working_set_pages,
            pages: 0,
            paid: 0,
        }
    }

    /// Declares that remapping would remove this many of the pages that the process has loaded.
    pub fn lower_baseline(&mut self, pages: u64) {
        self.floor = self.floor.saturating_sub(pages);
    }

    /// Records a committed run.
    pub fn record_run(&mut self, backing: &Backing) {
        // Unmapped file pages cost no time, but their memory is freed only with the whole file.
        let stale = self.mapped_pages - backing.mapped.count();
        // A large program would soon read the same pages of a new file.
        let carried = if backing.has_large_program {
            0
        } else {
            backing.carried_pages
        };
        let all = backing.anonymous_pages + carried + stale;
        self.pages = all.saturating_sub(self.floor);
        if self.pages >= PAGES_MIN {
            self.paid = self.paid.saturating_add(self.pages);
        }
    }

    /// Accepts the current overhead as the baseline, so that remapping is not due until it grows again.
    pub fn reset_baseline(&mut self) {
        self.floor += std::mem::take(&mut self.pages);
        self.paid = 0;
    }

    /// Whether the overhead justifies copying a state of `state_pages` pages.
    pub fn due(&self, state_pages: u64) -> Option<RemapUrgency> {
        if self.pages < PAGES_MIN {
            None
        } else if self.pages < SMALL_OVERHEAD_PAGES {
            (self.paid >= SMALL_OVERHEAD_COPIES * RUNS_PER_COPY * state_pages)
                .then_some(RemapUrgency::Now)
        } else if self.paid >= 2 * RUNS_PER_COPY * state_pages {
            Some(RemapUrgency::Now)
        } else {
            (self.paid.max(self.pages * RUNS_PER_COPY) >= state_pages)
                .then_some(RemapUrgency::WhenIdle)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_growth_is_relative_to_the_previous_size() {
        assert!(is_large_growth(2000, 12_000));
        assert!(!is_large_growth(2000, 8000));
        assert!(!is_large_growth(100_000, 110_000));
        assert!(!is_large_growth(100_000, 2000));
    }

    #[test]
    fn a_large_program_keeps_its_working_set() {
        let mut backing = Backing {
            mapped: (0..60_000).collect(),
            has_large_program: true,
            ..Backing::default()
        };
        let mut overhead = PageOverhead::new(&backing);
        backing.carried_pages = 30_000;
        (0..1000).for_each(|_| overhead.record_run(&backing));
        assert_eq!(overhead.due(60_000), None);
        backing.anonymous_pages = 30_000;
        overhead.record_run(&backing);
        assert_eq!(overhead.due(80_000), Some(RemapUrgency::WhenIdle));
    }

    #[test]
    fn a_small_overhead_waits_until_it_has_cost_several_copies() {
        let mut backing = Backing::default();
        let mut overhead = PageOverhead::new(&backing);
        backing.anonymous_pages = 2000;
        (0..319).for_each(|_| overhead.record_run(&backing));
        assert_eq!(overhead.due(5000), None);
        overhead.record_run(&backing);
        assert_eq!(overhead.due(5000), Some(RemapUrgency::Now));
    }

    #[test]
    fn growth_makes_remapping_due_then_urgent() {
        let with = |anonymous_pages| Backing {
            anonymous_pages,
            ..Backing::default()
        };
        let mut overhead = PageOverhead::new(&with(3000));
        (0..1000).for_each(|_| overhead.record_run(&with(4000)));
        assert_eq!(overhead.due(4000), None);
        overhead.record_run(&with(50_000));
        assert_eq!(overhead.due(50_000), Some(RemapUrgency::WhenIdle));
        assert_eq!(overhead.due(5_000_000), None);
        (0..40).for_each(|_| overhead.record_run(&with(50_000)));
        assert_eq!(overhead.due(50_000), Some(RemapUrgency::Now));
        overhead.reset_baseline();
        overhead.record_run(&with(50_000));
        assert_eq!(overhead.due(50_000), None);
    }
}
