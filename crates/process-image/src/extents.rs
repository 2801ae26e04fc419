//! Chooses which parts of a state a process maps from a file instead of reading.

use worker_protocol::layout::ARENA_START;

use crate::image::ImageHeader;
use crate::layout::PAGE;
use crate::mapping_table::Protection;
use crate::page_set::PageSet;

/// Maximum run of absent pages that one extent may span. Such pages use memory in the file once they are touched.
const GAP_PAGES_MAX: u64 = 64;

/// Maximum number of extents. Even with a full worker table, this stays far below the kernel's limit on mappings.
const EXTENTS_MAX: usize = 4096;

/// The minimum size of an extent in a large program. It has megabytes in small or sparse extents, which each of its
/// sessions would otherwise copy.
const LARGE_PROGRAM_PAGES_MIN: u64 = 8;
/// How many times as long as its present pages an extent of a large program may be.
const LARGE_PROGRAM_SPAN_FACTOR_MAX: u64 = 8;

/// Thresholds for mapping pages from a file. Each mapping adds a small cost to every run of the session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extents {
    /// Minimum number of present pages in one extent.
    pub pages_min: u64,
    /// Minimum number of pages in all extents combined.
    pub together_min: u64,
    /// Whether an extent may span absent pages without limit, and so be mostly empty.
    pub allows_sparse: bool,
    /// Minimum number of pages of compiled code for mapping code too. The file must then allow executable mappings.
    pub code_pages_min: u64,
}

impl Extents {
    /// Maps extents of at least 128 KiB if they total at least 1 MiB. Reading that much adds about 1 ms to a restore.
    pub const LARGE: Self = Self {
        pages_min: 32,
        together_min: 256,
        allows_sparse: false,
        // Only a large WebAssembly program, such as the Python interpreter, has 4 MiB of code.
        code_pages_min: 1024,
    };
    /// For a file on disk, whose file system may be mounted with `noexec`.
    pub const ON_DISK: Self = Self {
        code_pages_min: u64::MAX,
        ..Self::LARGE
    };
    /// For the base image of stateless runs. Its heap has many gaps that no run touches, and an extent for each
    /// part between them would add two mappings to every fork.
    pub const BASE_IMAGE: Self = Self {
        allows_sparse: true,
        ..Self::LARGE
    };
    /// Maps nothing, so all pages are read.
    pub const NONE: Self = Self {
        pages_min: u64::MAX,
        together_min: u64::MAX,
        allows_sparse: false,
        code_pages_min: u64::MAX,
    };

    /// Selects the extents and lays out the file for them. An extent is writable arena memory, normally with at least
    /// half of its pages present. It excludes the `shared` pages, which all processes of the engine have in common,
    /// except in a large program, whose own pages are interleaved with them. The file must get those before it is mapped.
    pub(crate) fn lay_out(self, header: ImageHeader, shared: &PageSet) -> ImageHeader {
        let code = header.table().pages_with(Protection::CODE);
        let own_code = header.present().intersection(&code).difference(shared);
        let maps_code = own_code.count() >= self.code_pages_min;
        let is_large_program = maps_code && own_code.count() >= Self::LARGE.code_pages_min;
        let none = PageSet::new();
        let shared = if is_large_program { &none } else { shared };
        let span_factor_max = if is_large_program {
            LARGE_PROGRAM_SPAN_FACTOR_MAX
        } else {
            2
        };
        let pages_min = if is_large_program {
            self.pages_min.min(LARGE_PROGRAM_PAGES_MIN)
        } else {
            self.pages_min
        };
        let mut writable = PageSet::new();
        for it in header.table().mappings() {
            let is_mappable = it.protection == Protection::READ_WRITE
                || (maps_code && it.protection == Protection::CODE);
            if is_mappable && it.start >= ARENA_START as u64 {
                writable.push_range(it.start / PAGE as u64..it.end / PAGE as u64);
            }
        }
        let own = header.present().difference(shared).intersection(&writable);
        let empty = writable.difference(header.present());
        let near = own.ranges().chunk_by(|range, next| {
            let gap = range.end..next.start;
            let found = empty
                .ranges()
                .binary_search_by_key(&gap.start, |it| it.start);
            (self.allows_sparse || gap.end - gap.start <= GAP_PAGES_MAX)
                && found.is_ok_and(|at| empty.ranges()[at] == gap)
        });
        let worthy = near.filter_map(|ranges| {
            let extent = ranges[0].start..ranges[ranges.len() - 1].end;
            let pages: u64 = ranges.iter().map(|it| it.end - it.start).sum();
            let is_dense = span_factor_max * pages >= extent.end - extent.start;
            (pages >= pages_min && (is_dense || self.allows_sparse)).then_some(extent)
        });
        let mut mapped = PageSet::new();
        worthy
            .take(EXTENTS_MAX)
            .for_each(|it| mapped.push_range(it));
        match mapped.count() >= self.together_min {
            true => header.with_mapped(mapped),
            false => header,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ENGINE, bounds};
    use crate::{Mapping, MappingTable, StateId};

    #[test]
    fn extents_span_small_gaps_and_nothing_else() {
        let first = (ARENA_START / PAGE) as u64;
        let set = |pages: &[u64]| pages.iter().map(|it| first + it).collect::<PageSet>();
        let (read, write) = (Protection::READ, Protection::READ_WRITE);
        let mappings = [
            (0, 8, write),
            (8, 9, read),
            (9, 12, write),
            (13, 300, write),
        ];
        let mappings = mappings.map(|(start, end, protection)| Mapping {
            start: (first + start) * PAGE as u64,
            end: (first + end) * PAGE as u64,
            protection,
        });
        let table = MappingTable::check(mappings.to_vec(), &bounds()).expect("good");
        let present = set(&[0, 2, 3, 4, 5, 7, 8, 9, 10, 13, 100, 110, 200, 201]);
        let header = ImageHeader::laid_out(ENGINE, StateId([1; 32]), table, present).expect("good");
        let extents = Extents {
            pages_min: 2,
            together_min: 0,
            ..Extents::LARGE
        };
        let sparse = Extents {
            allows_sparse: true,
            ..extents
        };
        let sparse = sparse.lay_out(header.clone(), &set(&[4]));
        let expected = [0..4, 5..8, 9..11, 13..202].into_iter().flatten();
        assert_eq!(*sparse.mapped(), set(&expected.collect::<Vec<_>>()));
        let header = extents.lay_out(header, &set(&[4]));
        assert_eq!(
            *header.mapped(),
            set(&[0, 1, 2, 3, 5, 6, 7, 9, 10, 200, 201])
        );
        for page in header.present().pages() {
            let rank = header
                .in_file()
                .rank(page)
                .expect("the page is in the file");
            assert_eq!(header.offset_of(page), Some((1 + rank) * PAGE as u64));
        }
        let places = header.file_pages_of(&set(&[1, 2, 13, 100, 201]));
        assert_eq!(places, PageSet::from_iter([2, 3, 12, 13, 16]));
    }
}
