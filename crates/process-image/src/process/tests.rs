//! Tests for scanning and reading the memory of real forks.

#[path = "../../../../tests/it/support/skip.rs"]
mod skip;

use super::*;
use crate::testing::live::{Memory, PAGES, test_deadline, this_process};

fn relative(memory: &Memory, set: &PageSet) -> Vec<u64> {
    set.pages().map(|page| page - memory.number(0)).collect()
}

#[test]
fn written_pages_are_unshared() {
    let memory = Memory::new(1);
    let table = memory.table_of(0..PAGES);
    let child = memory.fork(|memory| {
        memory.write(4, 9);
        memory.write(7, 9);
        memory.advise(10, libc::MADV_DONTNEED);
    });
    let scan = child.scan(&table);
    let mut expected: Vec<u64> = (0..PAGES as u64)
        .step_by(2)
        .filter(|page| *page != 10)
        .collect();
    expected.insert(4, 7);
    assert_eq!(relative(&memory, &scan.present), expected);
    assert_eq!(relative(&memory, &scan.unshared), [4, 7]);
}

/// A page that was dropped and then only read maps the kernel's zero page. Like an unchanged page it is present and not
/// exclusive, but its contents are gone.
#[test]
fn dropped_then_read_page_is_absent() {
    let memory = Memory::new(2);
    let child = memory.fork(|memory| {
        memory.advise(2, libc::MADV_DONTNEED);
        assert!(memory.read(2) == 0);
        // This page was never present.
        assert!(memory.read(3) == 0);
    });
    let scan = child.scan(&memory.table_of(0..6));
    assert_eq!(relative(&memory, &scan.present), [0, 4]);
    assert_eq!(relative(&memory, &scan.unshared), [0; 0]);
}

/// One call scans all nearby mappings, but pages that are not in the table must still be ignored.
#[test]
fn ignores_pages_between_mappings() {
    let memory = Memory::new(40);
    let scan = this_process().scan(&memory.table(&[0..3, 7..11]), 4, test_deadline());
    let scan = scan.expect("readable");
    assert_eq!(relative(&memory, &scan.present), [0, 2, 8, 10]);
}

/// An inaccessible page keeps its contents.
#[test]
fn inaccessible_page_is_present() {
    let memory = Memory::new(3);
    let child = memory.fork(|memory| {
        memory.write(2, 5);
        memory.make_inaccessible(2);
    });
    let scan = child.scan(&memory.table_of(0..6));
    assert_eq!(relative(&memory, &scan.present), [0, 2, 4]);
    let mut read = Vec::new();
    let one = [memory.number(2)].into_iter().collect();
    child
        .memory()
        .read(&one, test_deadline(), |page, bytes| {
            read.push((page, bytes[99]))
        })
        .expect("ptrace access ignores page protection");
    assert_eq!(read, [(memory.number(2), 5)]);
}

/// Scans respect the page limit, and both scans and reads respect the deadline.
#[test]
fn enforces_limits() {
    let memory = Memory::new(4);
    let table = memory.table_of(0..PAGES);
    let process = this_process();
    let pages = PAGES as u64 / 2;
    assert_eq!(
        process
            .scan(&table, pages, test_deadline())
            .expect("accepted")
            .present
            .count(),
        pages
    );
    assert!(matches!(
        process.scan(&table, pages - 1, test_deadline()),
        Err(ScanError::TooManyPages { .. })
    ));
    let past = Instant::now();
    assert!(matches!(
        process.scan(&table, pages, past),
        Err(ScanError::Deadline)
    ));
    let one = [memory.number(0)].into_iter().collect();
    assert!(matches!(
        process.read(&one, past, |_, _| ()),
        Err(ScanError::Deadline)
    ));
}

#[test]
fn reading_unmapped_page_fails() {
    let nothing = [1].into_iter().collect();
    let read = this_process().read(&nothing, test_deadline(), |_, _| ());
    assert!(matches!(read, Err(ScanError::Io(_))));
}

/// Batched reads must match plain reads for a few pages, scattered pages, and more pages than fit in one call.
#[test]
fn batched_read_matches_plain_read() {
    let (memory, other) = (Memory::new(13), Memory::new(14));
    let fork = memory.fork(|memory| {
        (0..PAGES).for_each(|page| memory.write(page, page as u8));
        (0..PAGES).for_each(|page| other.write(page, 99 - page as u8));
    });
    let pages = |memory: &Memory| memory.number(0)..memory.number(PAGES);
    let sets: [PageSet; 4] = [
        PageSet::new(),
        pages(&memory).skip(5).chain(pages(&other)).collect(),
        pages(&memory).chain(pages(&other)).step_by(2).collect(),
        pages(&memory).take(3).collect(),
    ];
    let theirs = fork.memory();
    for pages in &sets {
        let at_once = theirs.read_own(pages, test_deadline()).expect("readable");
        let mut one_by_one = Vec::new();
        let read = theirs.read(pages, test_deadline(), |_, bytes| {
            one_by_one.extend_from_slice(bytes)
        });
        read.expect("readable");
        assert_eq!(at_once.len() as u64, pages.count() * PAGE as u64);
        assert!(at_once == one_by_one);
    }
    drop(fork);
    let read = theirs.read_own(&sets[3], test_deadline());
    assert!(
        matches!(read, Err(ScanError::Io(_))),
        "the process has exited"
    );
}

/// Unwritten file pages and shared mappings cannot be part of a state, because absent pages in them do not read as
/// zeros.
#[test]
fn rejects_file_backed_and_shared_pages() {
    let memory = Memory::new(5);
    let map = |page: usize, flags: i32, file: i32| {
        // SAFETY: this only replaces pages that the test owns.
        let mapped = unsafe {
            let protection = libc::PROT_READ | libc::PROT_WRITE;
            let flags = flags | libc::MAP_FIXED;
            libc::mmap(
                memory.address(page) as *mut _,
                PAGE,
                protection,
                flags,
                file,
                0,
            )
        };
        assert_eq!(mapped as u64, memory.address(page));
    };
    let program = File::open("/proc/self/exe").expect("this program");
    map(2, libc::MAP_PRIVATE, program.as_raw_fd());
    map(4, libc::MAP_SHARED | libc::MAP_ANONYMOUS, -1);
    let scans = |pages: std::ops::Range<usize>| {
        let (process, table) = (this_process(), memory.table_of(pages));
        [
            process.scan(&table, 1000, test_deadline()),
            process.scan_by_pagemap(&table, 1000, test_deadline()),
        ]
    };
    let refused = |page: usize| {
        for found in scans(page..page + 1) {
            let Err(ScanError::NotPrivate { start, pages: 1 }) = found else {
                panic!("{found:?}");
            };
            assert_eq!(start, memory.address(page));
        }
    };
    // The pages have not been accessed yet, so the kernel does not report them.
    assert!(scans(2..5).iter().all(Result::is_ok));
    memory.read(2);
    refused(2);
    memory.write(4, 1);
    refused(4);
    // Once written, a page of a private file mapping belongs to the process.
    memory.write(2, 1);
    for found in scans(2..3) {
        assert_eq!(relative(&memory, &found.expect("private").present), [2]);
    }
}

/// Scans with both methods and checks that they agree. They differ only for shared all-zero pages, which the pagemap
/// fallback omits: see [`pagemap_fallback_omits_shared_zero_pages`].
fn scanned_twice(memory: &ProcessMemory, table: &MappingTable) -> Scan {
    let scan = memory
        .scan(table, 1000, test_deadline())
        .expect("it can be read");
    let fallback = memory.scan_by_pagemap(table, 1000, test_deadline());
    assert_eq!(fallback.expect("it can be read"), scan);
    scan
}

/// The pagemap fallback must agree with `PAGEMAP_SCAN` for every kind of page change.
#[test]
fn pagemap_fallback_matches_scan() {
    let memory = Memory::new(12);
    let child = memory.fork(|memory| {
        // Changed, rewritten with the same bytes, new, new and all zeros, and zeroed.
        memory.write(0, 9);
        memory.write(2, 3);
        memory.write(5, 1);
        memory.write(7, 0);
        memory.write(14, 0);
        // Dropped, dropped then read, dropped then written, and read without ever being present.
        memory.advise(8, libc::MADV_DONTNEED);
        memory.advise(10, libc::MADV_DONTNEED);
        memory.read(10);
        memory.advise(12, libc::MADV_DONTNEED);
        memory.write(12, 1);
        memory.read(17);
        // Inaccessible, changed then made inaccessible, and unmapped.
        memory.make_inaccessible(20);
        memory.write(22, 1);
        memory.make_inaccessible(22);
        memory.unmap(24);
    });
    let mut present: Vec<u64> = (0..PAGES as u64)
        .filter(|page| page % 2 == 0 && ![8, 10, 24].contains(page))
        .chain([5, 7])
        .collect();
    present.sort_unstable();
    // Scan with one mapping for everything, then with a gap at the unmapped page.
    for table in [
        memory.table_of(0..PAGES),
        memory.table(&[0..24, 25..40, 40..PAGES]),
    ] {
        let scan = scanned_twice(&child.memory(), &table);
        assert_eq!(relative(&memory, &scan.present), present);
        assert_eq!(
            relative(&memory, &scan.unshared),
            [0, 2, 5, 7, 12, 14, 22],
            "unshared pages"
        );
    }
    // Mapped pages that are not in the table are ignored.
    let scan = scanned_twice(&child.memory(), &memory.table(&[4..6, 10..15]));
    assert_eq!(relative(&memory, &scan.present), [4, 5, 12, 14]);
    assert_eq!(relative(&memory, &scan.unshared), [5, 12, 14]);
}

/// Applies 200 random changes across 10 forks.
#[test]
fn pagemap_fallback_matches_scan_for_random_changes() {
    let memory = Memory::new(19);
    let mut random = crate::testing::Random(0x2127_599b_f432_5c37);
    println!("seed {:#x}", random.0);
    for _ in 0..10 {
        // Generate the changes before forking, because the fork must not allocate.
        let changes: [(u64, usize); 20] =
            std::array::from_fn(|_| (random.below(4), random.below(PAGES as u64) as usize));
        let child = memory.fork(|memory| {
            for (kind, page) in changes {
                match kind {
                    0 => drop(memory.advise(page, libc::MADV_DONTNEED)),
                    1 => drop(memory.read(page)),
                    2 => memory.write(page, 1),
                    _ => memory.write(page, 0),
                }
            }
        });
        scanned_twice(&child.memory(), &memory.table_of(0..PAGES));
    }
}

/// A changed page loses its exclusive flag when it is swapped out, but must still be reported as unshared.
#[test]
fn a_page_that_was_swapped_out_is_unshared() {
    let memory = Memory::new(15);
    let child = memory.fork(|memory| {
        memory.write(4, 9);
        memory.write(7, 9);
        memory.advise(4, libc::MADV_PAGEOUT);
        memory.advise(7, libc::MADV_PAGEOUT);
    });
    let theirs = child.memory();
    let mut entry = [0; 8];
    let at = memory.number(4) * 8;
    let read = theirs.pagemap.read_exact_at(&mut entry, at);
    read.expect("a child can be read");
    let is_swapped = u64::from_le_bytes(entry) & SWAPPED != 0;
    println!("swapped out: {is_swapped}");
    let scan = scanned_twice(&theirs, &memory.table_of(0..10));
    assert_eq!(relative(&memory, &scan.present), [0, 2, 4, 6, 7, 8]);
    assert_eq!(relative(&memory, &scan.unshared), [4, 7]);
    let mut found = Vec::new();
    let read = theirs.read(&scan.unshared, test_deadline(), |_, bytes| {
        found.push(bytes[99])
    });
    read.expect("a child can be read");
    assert_eq!(found, [9, 9]);
}

/// A guard page looks swapped out, whatever the parent holds there, and cannot be read. It must cause an error instead
/// of being treated as unchanged.
#[test]
fn a_guarded_page_is_unshared_and_can_not_be_read() {
    const MADV_GUARD_INSTALL: i32 = 102;
    let memory = Memory::new(18);
    if memory.advise(PAGES - 1, MADV_GUARD_INSTALL) != 0 {
        return skip::skip("guard pages need Linux 6.13");
    }
    let child = memory.fork(|memory| {
        memory.advise(4, MADV_GUARD_INSTALL);
    });
    let scan = scanned_twice(&child.memory(), &memory.table_of(0..8));
    assert_eq!(relative(&memory, &scan.present), [0, 2, 4, 6]);
    assert_eq!(relative(&memory, &scan.unshared), [4]);
    let read = child
        .memory()
        .read(&scan.unshared, test_deadline(), |_, _| ());
    assert!(matches!(read, Err(ScanError::Io(_))), "{read:?}");
}

/// `PAGEMAP_SCAN` reports an all-zero page written by the parent as present. The fallback cannot distinguish it from
/// the kernel's zero page and omits it. Both results describe the same state.
#[test]
fn pagemap_fallback_omits_shared_zero_pages() {
    let memory = Memory::new(16);
    memory.write(3, 0);
    let child = memory.fork(|_| ());
    let (theirs, table) = (child.memory(), memory.table_of(0..6));
    let scan = child.scan(&table);
    assert_eq!(relative(&memory, &scan.present), [0, 2, 3, 4]);
    let fallback = theirs.scan_by_pagemap(&table, 1000, test_deadline());
    let fallback = fallback.expect("a child can be read");
    assert_eq!(relative(&memory, &fallback.present), [0, 2, 4]);
    assert_eq!(fallback.unshared, scan.unshared);
}

#[test]
fn pagemap_fallback_enforces_limits() {
    let memory = Memory::new(17);
    let table = memory.table_of(0..PAGES);
    let pages = PAGES as u64 / 2;
    let child = memory.fork(|memory| {
        memory.write(2, 9);
        memory.advise(4, libc::MADV_DONTNEED);
        memory.read(4);
    });
    let theirs = child.memory();
    let scan = |pages_max, deadline| theirs.scan_by_pagemap(&table, pages_max, deadline);
    // A page that might be the kernel's zero page must be read, so it counts against the limit.
    let found = scan(pages, test_deadline()).expect("accepted");
    assert_eq!(found.present.count(), pages - 1);
    for pages_max in [0, 1, pages - 1] {
        let found = scan(pages_max, test_deadline());
        let refused =
            matches!(found, Err(ScanError::TooManyPages { pages_max: it }) if it == pages_max);
        assert!(refused, "{found:?}");
    }
    assert!(matches!(
        scan(pages, Instant::now()),
        Err(ScanError::Deadline)
    ));
}
