//! Gaps between like mappings. The kernel copies each mapping for a fork and takes it apart at its end, which costs as
//! much as a dozen pages; and V8 leaves a gap beside most of what it aligns.

use core::ops::Range;

use super::layout::ARENA_START;
use super::mappings::{map_fixed, protect, with_table};
use super::table::Entry;

const READ: usize = libc::PROT_READ as usize;
const READ_WRITE: usize = (libc::PROT_READ | libc::PROT_WRITE) as usize;
/// A larger one stays: it may be used again.
const GAP_BYTES_MAX: usize = 4 << 20;

/// What lies between two mappings, and the protection that makes one of the three.
#[derive(Debug, PartialEq, Eq)]
enum Gap {
    /// Nobody has these addresses, and nobody gets them afterwards.
    Free(Range<usize>, usize),
    /// Reserved, between constants: to read zeros there does no harm. What guards writable memory stays.
    Reserved(Range<usize>),
}

/// Joins the mappings that there are, where that changes nothing for their owners.
///
/// # Panics
/// When the kernel refuses.
pub fn close() {
    while let Some(gap) = with_table(|table| first(table.entries())) {
        let closed = match gap {
            Gap::Free(gap, protection) => map_fixed(gap.start, gap.len(), protection, false),
            Gap::Reserved(gap) => protect(gap.start, gap.len(), READ),
        };
        assert!(closed >= 0, "a gap can't be closed: errno {}", -closed);
    }
}

fn first(entries: &[Entry]) -> Option<Gap> {
    let arena = &entries[entries.partition_point(|it| it.start < ARENA_START)..];
    (1..arena.len()).find_map(|at| {
        let (before, here) = (&arena[at - 1], &arena[at]);
        let is_reserved = here.protection == 0 && before.protection == READ;
        let after = arena.get(at + usize::from(is_reserved))?;
        let gap = before.end..after.start;
        let are_like =
            before.protection == after.protection && matches!(after.protection, READ | READ_WRITE);
        match are_like && (1..=GAP_BYTES_MAX).contains(&gap.len()) {
            true if is_reserved => (gap == (here.start..here.end)).then_some(Gap::Reserved(gap)),
            true => Some(Gap::Free(gap, after.protection)),
            false => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address_space::layout::PAGE;

    fn at(page: usize) -> usize {
        ARENA_START + page * PAGE
    }

    fn first_of(mappings: &[(usize, usize, usize)]) -> Option<Gap> {
        let entry = |&(start, end, protection): &(usize, usize, usize)| Entry {
            start: at(start),
            end: at(end),
            protection,
        };
        first(&mappings.iter().map(entry).collect::<Vec<_>>())
    }

    #[test]
    fn gaps_between_like_mappings_are_found_and_no_guard_is() {
        let free = first_of(&[(0, 1, READ), (2, 3, READ_WRITE), (5, 6, READ_WRITE)]);
        assert_eq!(free, Some(Gap::Free(at(3)..at(5), READ_WRITE)));
        let reserved = first_of(&[(0, 1, READ), (1, 2, 0), (2, 3, READ)]);
        assert_eq!(reserved, Some(Gap::Reserved(at(1)..at(2))));
        assert_eq!(
            first_of(&[(0, 1, READ_WRITE), (1, 2, 0), (2, 3, READ_WRITE)]),
            None
        );
        assert_eq!(first_of(&[(0, 1, READ), (1, 2, 0), (3, 4, READ)]), None);
        assert_eq!(first_of(&[(0, 1, READ), (2000, 2001, READ)]), None);
    }
}
