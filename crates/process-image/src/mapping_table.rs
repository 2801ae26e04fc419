//! A worker's memory mappings, with their validation and encoding.

use std::ops::Range;

use crate::codec::{Malformed, Reader, put_number};
use crate::layout::{PAGE, REGION_END, REGION_START};
use crate::page_set::PageSet;

const PAGE_BYTES: u64 = PAGE as u64;

/// A mapping's access rights: any combination of read, write and execute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Protection(u8);

impl Protection {
    /// No access. The addresses are only reserved.
    pub const NONE: Self = Self(0);
    /// Read-only access.
    pub const READ: Self = Self(1);
    /// Read and write access.
    pub const READ_WRITE: Self = Self(3);
    /// All access rights, which V8 gives to compiled code.
    pub const CODE: Self = Self(7);

    /// Converts from the kernel's `PROT_*` bits. Returns `None` if any bit other than read, write or execute is set.
    pub fn from_bits(bits: u64) -> Option<Self> {
        u8::try_from(bits).ok().filter(|bits| *bits < 8).map(Self)
    }

    /// Returns the kernel's `PROT_*` bits.
    pub fn bits(self) -> u64 {
        u64::from(self.0)
    }

    /// Returns whether the memory is both writable and executable.
    pub fn is_write_and_execute(self) -> bool {
        self.0 & 6 == 6
    }

    /// Returns whether the memory may be executed.
    pub fn is_executable(self) -> bool {
        self.0 & 4 != 0
    }
}

/// A range of private, anonymous memory with a single protection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mapping {
    /// The start address.
    pub start: u64,
    /// The end address (exclusive).
    pub end: u64,
    /// The access rights.
    pub protection: Protection,
}

/// Limits on the location and number of an engine's mappings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The executable's writable segments, which are allowed in addition to the worker's region.
    pub segments: Vec<Range<u64>>,
    /// The only range in which memory may be both writable and executable.
    pub code: Range<u64>,
    /// Maximum number of mappings.
    pub mappings_max: usize,
}

/// The reason that a mapping table is invalid. `index` is zero-based.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MappingError {
    /// The encoding is malformed.
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The table has more than [`Bounds::mappings_max`] mappings.
    #[error("{count} mappings, more than the limit of {mappings_max}")]
    TooMany {
        /// The number of mappings.
        count: u64,
        /// The limit.
        mappings_max: usize,
    },
    /// A mapping is empty or not page-aligned.
    #[error("mapping {index}: {start:#x}–{end:#x} is empty or not page-aligned")]
    Unaligned {
        /// The mapping's index.
        index: usize,
        /// The start address.
        start: u64,
        /// The end address (exclusive).
        end: u64,
    },
    /// A mapping starts before the previous one ends.
    #[error("mapping {index}: {start:#x} is below the end of the previous mapping")]
    Order {
        /// The mapping's index.
        index: usize,
        /// The start address.
        start: u64,
    },
    /// A mapping is not entirely within the worker's region or one of the executable's segments.
    #[error("mapping {index}: {start:#x}–{end:#x} is outside the worker's address ranges")]
    Outside {
        /// The mapping's index.
        index: usize,
        /// The start address.
        start: u64,
        /// The end address (exclusive).
        end: u64,
    },
    /// A mapping outside [`Bounds::code`] is both writable and executable.
    #[error("mapping {index}: {start:#x} is writable and executable outside the code range")]
    WriteAndExecute {
        /// The mapping's index.
        index: usize,
        /// The start address.
        start: u64,
    },
    /// A mapping has unknown protection bits.
    #[error("mapping {index}: invalid protection bits {bits}")]
    Protection {
        /// The mapping's index.
        index: usize,
        /// The protection bits.
        bits: u64,
    },
}

/// A validated list of mappings: sorted, disjoint and within their [`Bounds`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MappingTable(Vec<Mapping>);

impl MappingTable {
    /// Validates untrusted mappings.
    ///
    /// # Errors
    /// Fails if there are too many mappings, or on the first one that is empty, unaligned, out of order or out of
    /// bounds.
    pub fn check(mappings: Vec<Mapping>, bounds: &Bounds) -> Result<Self, MappingError> {
        if mappings.len() > bounds.mappings_max {
            return Err(MappingError::TooMany {
                count: mappings.len() as u64,
                mappings_max: bounds.mappings_max,
            });
        }
        let mut last_end = 0;
        for (index, mapping) in mappings.iter().enumerate() {
            let Mapping {
                start,
                end,
                protection,
            } = *mapping;
            let whole = start.is_multiple_of(PAGE_BYTES) && end.is_multiple_of(PAGE_BYTES);
            if !whole || start >= end {
                return Err(MappingError::Unaligned { index, start, end });
            }
            if start < last_end {
                return Err(MappingError::Order { index, start });
            }
            last_end = end;
            let is_inside = |range: &Range<u64>| range.start <= start && end <= range.end;
            let region = REGION_START..REGION_END;
            if !is_inside(&region) && !bounds.segments.iter().any(is_inside) {
                return Err(MappingError::Outside { index, start, end });
            }
            if protection.is_write_and_execute() && !is_inside(&bounds.code) {
                return Err(MappingError::WriteAndExecute { index, start });
            }
        }
        Ok(Self(mappings))
    }

    /// Returns the mappings in ascending order.
    pub fn mappings(&self) -> &[Mapping] {
        &self.0
    }

    /// Returns the ranges of mapped page numbers, with adjacent mappings merged.
    pub fn pages(&self) -> Vec<Range<u64>> {
        let mut pages: Vec<Range<u64>> = Vec::with_capacity(self.0.len());
        for mapping in &self.0 {
            let (start, end) = (mapping.start / PAGE_BYTES, mapping.end / PAGE_BYTES);
            match pages.last_mut() {
                Some(last) if last.end == start => last.end = end,
                _ => pages.push(start..end),
            }
        }
        pages
    }

    /// Returns the pages that have exactly this protection.
    pub fn pages_with(&self, protection: Protection) -> PageSet {
        let mut set = PageSet::new();
        for mapping in &self.0 {
            if mapping.protection == protection {
                set.push_range(mapping.start / PAGE_BYTES..mapping.end / PAGE_BYTES);
            }
        }
        set
    }

    /// Returns the mapped pages as a set.
    pub(crate) fn page_set(&self) -> PageSet {
        let mut set = PageSet::new();
        self.pages().into_iter().for_each(|it| set.push_range(it));
        set
    }

    /// Returns the first page of `pages` that is not mapped.
    pub fn first_unmapped(&self, pages: &PageSet) -> Option<u64> {
        let mapped = self.pages();
        pages.ranges().iter().find_map(|range| {
            let index = mapped.partition_point(|it| it.end <= range.start);
            match mapped.get(index) {
                Some(it) if it.start <= range.start && range.end <= it.end => None,
                Some(it) if it.start <= range.start => Some(it.end),
                _ => Some(range.start),
            }
        })
    }
}

/// Encodes sorted, disjoint mappings: their count, then for each mapping the preceding gap and its length (both in
/// pages) and its protection bits.
pub(crate) fn encode_mappings(mappings: &[Mapping], bytes: &mut Vec<u8>) {
    put_number(bytes, mappings.len() as u64);
    let mut end = 0;
    for mapping in mappings {
        put_number(bytes, (mapping.start - end) / PAGE_BYTES);
        put_number(bytes, (mapping.end - mapping.start) / PAGE_BYTES);
        put_number(bytes, mapping.protection.bits());
        end = mapping.end;
    }
}

/// Decodes the output of [`encode_mappings`]. The caller must still check the result against the engine's bounds.
pub(crate) fn decode_mappings(
    reader: &mut Reader<'_>,
    mappings_max: usize,
) -> Result<Vec<Mapping>, MappingError> {
    let count = reader.number()?;
    if count > mappings_max as u64 {
        return Err(MappingError::TooMany {
            count,
            mappings_max,
        });
    }
    // Each mapping takes at least three bytes, which bounds the allocation.
    let mut mappings = Vec::with_capacity((count as usize).min(reader.remaining() / 3));
    let mut last_end = 0_u64;
    for index in 0..count as usize {
        let (gap, length, bits) = (reader.number()?, reader.number()?, reader.number()?);
        // Saturating is safe, because an address that overflows is out of bounds anyway.
        let start = last_end.saturating_add(gap.saturating_mul(PAGE_BYTES));
        let end = start.saturating_add(length.saturating_mul(PAGE_BYTES));
        if end > REGION_END {
            return Err(MappingError::Outside { index, start, end });
        }
        let protection =
            Protection::from_bits(bits).ok_or(MappingError::Protection { index, bits })?;
        mappings.push(Mapping {
            start,
            end,
            protection,
        });
        last_end = end;
    }
    Ok(mappings)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bounds() -> Bounds {
        Bounds {
            segments: std::iter::once(0x40_0000..0x50_0000).collect(),
            code: REGION_START + 0x10_0000..REGION_START + 0x20_0000,
            mappings_max: 4,
        }
    }

    fn mapping(start: u64, pages: u64, bits: u64) -> Mapping {
        Mapping {
            start,
            end: start.wrapping_add(pages * PAGE_BYTES),
            protection: Protection::from_bits(bits).expect("a protection"),
        }
    }

    fn check(mappings: &[Mapping]) -> Result<MappingTable, MappingError> {
        MappingTable::check(mappings.to_vec(), &bounds())
    }

    #[test]
    fn accepts_mappings_in_region_and_segments() {
        let good = [
            mapping(0x40_0000, 0x100, 3),
            mapping(REGION_START, 1, 1),
            mapping(REGION_START + 0x10_0000, 0x100, 7),
            mapping(REGION_END - PAGE_BYTES, 1, 0),
        ];
        let table = check(&good).expect("good");
        assert_eq!(table.mappings(), good);
        let mut bytes = Vec::new();
        encode_mappings(&good, &mut bytes);
        let mut reader = Reader::new(&bytes);
        assert_eq!(decode_mappings(&mut reader, 4).expect("good"), good);
        reader.end().expect("all read");
        assert!(matches!(
            decode_mappings(&mut Reader::new(&bytes), 3),
            Err(MappingError::TooMany {
                count: 4,
                mappings_max: 3
            })
        ));
    }

    #[test]
    fn rejects_invalid_mappings() {
        let region = mapping(REGION_START, 2, 3);
        let outside = |mapping| {
            matches!(
                check(&[mapping]),
                Err(MappingError::Outside { index: 0, .. })
            )
        };
        assert!(outside(mapping(0x40_0000 - PAGE_BYTES, 2, 3)));
        assert!(outside(mapping(0x50_0000 - PAGE_BYTES, 2, 3)));
        assert!(outside(mapping(REGION_START - PAGE_BYTES, 2, 3)));
        assert!(outside(mapping(REGION_END - PAGE_BYTES, 2, 3)));
        assert!(outside(mapping(0, 1, 3)));
        let unaligned = |start, end| {
            let protection = Protection::READ;
            let found = check(&[Mapping {
                start,
                end,
                protection,
            }]);
            matches!(found, Err(MappingError::Unaligned { index: 0, .. }))
        };
        assert!(unaligned(REGION_START + 1, REGION_START + PAGE_BYTES));
        assert!(unaligned(REGION_START, REGION_START + 1));
        assert!(unaligned(REGION_START, REGION_START));
        assert!(unaligned(REGION_START + PAGE_BYTES, REGION_START));
        let overlap = [region, mapping(REGION_START + PAGE_BYTES, 2, 3)];
        assert!(matches!(
            check(&overlap),
            Err(MappingError::Order { index: 1, .. })
        ));
        let executable = [mapping(REGION_START, 1, 7)];
        assert!(matches!(
            check(&executable),
            Err(MappingError::WriteAndExecute { index: 0, .. })
        ));
        let many: Vec<_> = (0..5)
            .map(|n| mapping(REGION_START + n * 2 * PAGE_BYTES, 1, 3))
            .collect();
        assert!(matches!(
            check(&many),
            Err(MappingError::TooMany { count: 5, .. })
        ));
        assert_eq!(Protection::from_bits(8), None);
        assert_eq!(Protection::from_bits(1 << 32), None);
    }

    #[test]
    fn pages_lie_in_mappings_of_any_protection() {
        let first = REGION_START / PAGE_BYTES;
        let table = check(&[
            mapping(REGION_START, 2, 3),
            mapping(REGION_START + 2 * PAGE_BYTES, 2, 0),
            mapping(REGION_START + 6 * PAGE_BYTES, 1, 3),
        ])
        .expect("good");
        let unmapped = |pages: &[u64]| {
            let set = pages.iter().map(|page| first + page).collect();
            table.first_unmapped(&set).map(|page| page - first)
        };
        assert_eq!(unmapped(&[0, 1, 2, 3, 6]), None);
        assert_eq!(unmapped(&[2, 3, 4]), Some(4));
        assert_eq!(unmapped(&[5, 6]), Some(5));
        assert_eq!(unmapped(&[7]), Some(7));
    }
}
