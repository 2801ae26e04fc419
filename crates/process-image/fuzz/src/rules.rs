//! Assertions on decoded images, deltas and load plans.

use std::ops::Range;

use process_image::layout::{PAGE, REGION_END, REGION_START};
use process_image::{Bounds, Delta, ImageHeader, Mapping, PageSet};
use worker_protocol::{Step, StepKind};

const PAGE_BYTES: u64 = PAGE as u64;

/// Returns whether a range lies within the worker's region or one of its segments.
fn is_owned(bytes: &Range<u64>, bounds: &Bounds) -> bool {
    let region = REGION_START..REGION_END;
    let mut owned = bounds.segments.iter().chain([&region]);
    owned.any(|range| bytes.start >= range.start && bytes.end <= range.end)
}

fn is_page_aligned(bytes: &Range<u64>) -> bool {
    let ends = [bytes.start, bytes.end];
    bytes.start < bytes.end && ends.iter().all(|it| it.is_multiple_of(PAGE_BYTES))
}

/// Checks that the protection is valid, and that only the code range is both writable and executable.
fn check_protection(bits: u64, bytes: &Range<u64>, bounds: &Bounds) {
    assert!(bits <= 7, "invalid protection bits {bits}");
    let is_code = bytes.start >= bounds.code.start && bytes.end <= bounds.code.end;
    assert!(
        bits & 2 == 0 || bits & 4 == 0 || is_code,
        "{bytes:x?} is writable and executable"
    );
}

/// Checks that the mappings are within the count limit, page-aligned, sorted, disjoint and owned by the worker, and
/// that only code is both writable and executable.
pub fn mappings(mappings: &[Mapping], bounds: &Bounds) {
    assert!(mappings.len() <= bounds.mappings_max);
    for mapping in mappings {
        let bytes = mapping.start..mapping.end;
        assert!(
            is_page_aligned(&bytes),
            "{bytes:x?} is empty or not page-aligned"
        );
        assert!(is_owned(&bytes, bounds), "{bytes:x?} is out of bounds");
        check_protection(mapping.protection.bits(), &bytes, bounds);
    }
    for pair in mappings.windows(2) {
        assert!(pair[0].end <= pair[1].start, "{pair:x?} overlap");
    }
}

/// Checks that the ranges are sorted, non-empty and non-adjacent, and total at most `pages_max` pages.
pub fn pages(pages: &PageSet, pages_max: u64) {
    let mut count = 0_u64;
    for range in pages.ranges() {
        assert!(range.start < range.end, "{range:x?} is empty");
        count = count.checked_add(range.end - range.start).expect("a count");
    }
    for pair in pages.ranges().windows(2) {
        assert!(pair[0].end < pair[1].start, "{pair:x?} touch or overlap");
    }
    assert!(count <= pages_max, "{count} pages");
    assert_eq!(pages.count(), count);
}

/// Checks that every page lies in a mapping.
pub fn mapped(mappings: &[Mapping], pages: &PageSet) {
    for page in pages.pages() {
        let address = page * PAGE_BYTES;
        let mut holders = mappings.iter();
        assert!(
            holders.any(|it| it.start <= address && address < it.end),
            "page {page:#x} is not mapped"
        );
    }
}

/// Checks that the pages are stored contiguously after the header.
pub fn offsets(header: &ImageHeader, header_bytes: u64) {
    assert!(header_bytes.is_multiple_of(PAGE_BYTES));
    let mut next = header_bytes;
    for page in header.present().pages() {
        assert_eq!(header.offset_of(page), Some(next), "page {page:#x}");
        next += PAGE_BYTES;
    }
    assert_eq!(header.file_bytes(), next);
}

/// Checks that every step of a plan stays within the worker's memory and within the file.
pub fn steps(header: &ImageHeader, steps: &[Step], bounds: &Bounds) {
    let (last, steps) = steps.split_last().expect("a last step");
    assert_eq!(
        (last.kind, last.start, last.bytes),
        (StepKind::Resume, 0, 0)
    );
    for step in steps {
        let end = step.start.checked_add(step.bytes).expect("an address");
        let bytes = step.start..end;
        assert!(
            is_page_aligned(&bytes),
            "{step:x?} is empty or not page-aligned"
        );
        assert!(is_owned(&bytes, bounds), "{step:x?} is out of bounds");
        match step.kind {
            StepKind::Map | StepKind::Protect => check_protection(step.value, &bytes, bounds),
            StepKind::Read | StepKind::MapFile => {
                let end = step.value.checked_add(step.bytes).expect("an offset");
                assert!(step.value >= PAGE_BYTES && step.value.is_multiple_of(PAGE_BYTES));
                assert!(
                    end <= header.file_bytes(),
                    "{step:x?} reads past the end of the file"
                );
            }
            StepKind::Unmap | StepKind::Drop | StepKind::Receive => assert_eq!(step.value, 0),
            StepKind::Resume => panic!("Resume must be the last step"),
        }
    }
}

/// Checks the plan for a newly started process: starting from empty memory, it must produce the image's mappings and
/// only read into memory that is writable at that point.
pub fn plan_for_new_process(header: &ImageHeader, plan: &[Step], bounds: &Bounds) {
    steps(header, plan, bounds);
    let mut made: Vec<(Range<u64>, u64)> = Vec::new();
    let mut read = 0;
    for (index, step) in plan.iter().enumerate() {
        let bytes = step.start..step.start + step.bytes;
        match step.kind {
            StepKind::Unmap => assert_eq!((index, bytes), (0, REGION_START..REGION_END)),
            StepKind::Map => made.push((bytes, step.value)),
            StepKind::Protect => {
                let mut same = made.iter_mut().filter(|(range, _)| *range == bytes);
                same.next().expect("a mapping").1 = step.value;
            }
            StepKind::Read | StepKind::MapFile => {
                read += step.bytes / PAGE_BYTES;
                for address in bytes.step_by(PAGE) {
                    let mut holders = made.iter().filter(|(range, _)| range.contains(&address));
                    assert_eq!(holders.next().map(|(_, bits)| *bits), Some(3), "{step:x?}");
                }
            }
            StepKind::Drop => panic!("a new process has no pages to drop"),
            StepKind::Receive => panic!("only an overlay sends pages"),
            StepKind::Resume => {}
        }
    }
    assert_eq!(read, header.present().count());
    let wanted = header.table().mappings().iter();
    let wanted = wanted.map(|it| (it.start..it.end, it.protection.bits()));
    assert!(
        made.into_iter().eq(wanted),
        "the plan's mappings differ from the image's"
    );
}

/// Checks the invariants of a delta that do not depend on its parent.
pub fn delta(delta: &Delta, bounds: &Bounds, pages_max: u64) {
    pages(&delta.changed, pages_max);
    pages(&delta.dropped, u64::MAX);
    assert_eq!(delta.xor.len() as u64, delta.changed.count() * PAGE_BYTES);
    assert_eq!(delta.pages().count() as u64, delta.changed.count());
    assert!(delta.table.removed.is_sorted_by(|one, next| one < next));
    assert!(delta.table.removed.len() <= bounds.mappings_max);
    assert!(delta.table.added.len() <= bounds.mappings_max);
}

/// Checks that `after` equals `before` minus the dropped pages plus the changed pages.
pub fn successor(delta: &Delta, before: &PageSet, after: &PageSet) {
    for page in delta.dropped.pages() {
        assert!(before.contains(page) && !after.contains(page), "{page:#x}");
    }
    for page in delta.changed.pages() {
        assert!(after.contains(page), "{page:#x}");
    }
    for page in before.difference(&delta.dropped).pages() {
        assert!(after.contains(page), "{page:#x}");
    }
    let known = before.union(&delta.changed);
    assert!(after.pages().all(|page| known.contains(page)));
}
