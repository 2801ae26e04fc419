//! When a session's heap is worth being mapped anew.
//!
//! Each run pays for each entry of its process's page tables: the fork copies it, the node looks at it, the end takes
//! it apart. A page that is only in a file has none.

use process_image::Backing;

/// Less is not felt: 6 MiB.
const PAGES_MIN: u64 = 1536;

/// To copy a page into a file costs about as much as to carry it through so many runs.
const RUNS_PER_COPY: u64 = 16;

/// When a heap should be mapped anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// When nobody would wait for it.
    WhenIdle,
    /// Also if a run has to wait: those before it have lost twice as much as it takes.
    Now,
}

/// What a process carries beyond what it began with.
#[derive(Debug)]
pub struct Burden {
    mapped_pages: u64,
    /// What no file takes from it.
    floor: u64,
    pages: u64,
    /// `pages`, summed over the runs.
    paid: u64,
}

impl Burden {
    /// That of a process which has just been entered.
    pub fn new(backing: &Backing) -> Self {
        Self {
            mapped_pages: backing.mapped.count(),
            floor: backing.anonymous_pages,
            pages: 0,
            paid: 0,
        }
    }

    /// Takes note of a run that was kept.
    pub fn ran(&mut self, backing: &Backing) {
        // What was unmapped costs no time, but its memory comes back only with the whole file.
        let stale = self.mapped_pages - backing.mapped.count();
        let all = backing.anonymous_pages + backing.carried_pages + stale;
        self.pages = all.saturating_sub(self.floor);
        if self.pages >= PAGES_MIN {
            self.paid = self.paid.saturating_add(self.pages);
        }
    }

    /// Puts up with what there is: it is due again when it has grown.
    pub fn bear(&mut self) {
        self.floor += std::mem::take(&mut self.pages);
        self.paid = 0;
    }

    /// Whether it is worth a copy of a state of so many pages.
    pub fn due(&self, state_pages: u64) -> Option<Due> {
        if self.pages < PAGES_MIN {
            None
        } else if self.paid >= 2 * RUNS_PER_COPY * state_pages {
            Some(Due::Now)
        } else {
            (self.paid.max(self.pages * RUNS_PER_COPY) >= state_pages).then_some(Due::WhenIdle)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_has_grown_is_due_and_soon_overdue() {
        let with = |anonymous_pages| Backing {
            anonymous_pages,
            ..Backing::default()
        };
        let mut burden = Burden::new(&with(3000));
        (0..1000).for_each(|_| burden.ran(&with(4000)));
        assert_eq!(burden.due(4000), None);
        burden.ran(&with(50_000));
        assert_eq!(burden.due(50_000), Some(Due::WhenIdle));
        assert_eq!(burden.due(5_000_000), None);
        (0..40).for_each(|_| burden.ran(&with(50_000)));
        assert_eq!(burden.due(50_000), Some(Due::Now));
        burden.bear();
        burden.ran(&with(50_000));
        assert_eq!(burden.due(50_000), None);
    }
}
