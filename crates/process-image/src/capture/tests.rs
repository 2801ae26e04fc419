//! Tests for capturing images and deltas from real forks.

use std::io::{Cursor, Write as _};

use super::*;
use crate::fold::DeltaFolder;
use crate::testing::live::{ForkedChild, Memory, PAGES, test_deadline, this_process};
use crate::testing::{ENGINE, bounds, whole_image};

const FIRST: StateId = StateId([1; 32]);
const SECOND: StateId = StateId([2; 32]);

fn image_of(state: StateId, process: Child<'_>) -> (ImageHeader, Vec<u8>) {
    let out = Cursor::new(Vec::new());
    let (header, out) = image(ENGINE, state, process, test_deadline(), out).expect("readable");
    (header, out.into_inner())
}

/// Runs `work` in a fork and checks that the parent's image plus the delta equals the fork's image.
fn assert_delta_reproduces_fork(
    memory: &Memory,
    after: &MappingTable,
    work: impl FnOnce(&Memory),
) -> Delta {
    let before = memory.table_of(0..PAGES);
    let ours = this_process();
    let scan = ours
        .scan(&before, 1000, test_deadline())
        .expect("its own memory");
    let (header, bytes) = image_of(
        FIRST,
        Child {
            memory: &ours,
            table: &before,
            scan: &scan,
        },
    );

    let fork: ForkedChild = memory.fork(work);
    let (theirs, scan) = (fork.memory(), fork.scan(after));
    let child = Child {
        memory: &theirs,
        table: after,
        scan: &scan,
    };
    let parent = Parent {
        state: FIRST,
        memory: &ours,
        table: &before,
        present: header.present(),
        known: &CachedPages::default(),
    };
    let own = child.own_pages(1000, test_deadline()).expect("readable");
    let (delta, known) =
        delta(ENGINE, parent, child, own.clone(), test_deadline()).expect("readable");
    // The cached pages must match the child's memory. A fully cached parent must give the same delta without any reads.
    for (page, bytes) in known.iter() {
        theirs
            .read(&[page].into_iter().collect(), test_deadline(), |_, read| {
                assert_eq!(read, bytes)
            })
            .expect("readable");
    }
    let mut all = CachedPages {
        pages: header.present().clone(),
        bytes: Vec::new(),
    };
    ours.read(header.present(), test_deadline(), |_, bytes| {
        all.bytes.extend_from_slice(bytes)
    })
    .expect("readable");
    for known in [parent.known, &all] {
        let parent = Parent { known, ..parent };
        let streamed =
            encoded::streamed(ENGINE, parent, child, 3, test_deadline()).expect("readable");
        assert!(
            streamed.bytes == delta.encode(),
            "streaming produced a different delta"
        );
    }
    let parent = Parent {
        known: &all,
        ..parent
    };
    let (again, _) = super::delta(ENGINE, parent, child, own, test_deadline()).expect("readable");
    assert!(again == delta, "cached pages produced a different delta");

    let mut file = tempfile::tempfile().expect("a temporary file");
    file.write_all(&bytes).expect("write succeeds");
    let bounds = bounds();
    let mut folding = DeltaFolder::new(&header, &file, &bounds);
    folding.add(SECOND, delta.clone()).expect("it applies");
    assert!(
        whole_image(folding, &header, &file) == image_of(SECOND, child).1,
        "the folded image differs from the fork's image"
    );
    delta
}

#[test]
fn an_idle_fork_changes_nothing() {
    let memory = Memory::new(8);
    let delta = assert_delta_reproduces_fork(&memory, &memory.table_of(0..PAGES), |_| ());
    assert!(delta.changed.is_empty() && delta.dropped.is_empty());
}

#[test]
fn captures_every_kind_of_page_change() {
    let memory = Memory::new(9);
    let after = memory.table(&[0..20, 21..PAGES]);
    let delta = assert_delta_reproduces_fork(&memory, &after, |memory| {
        memory.write(0, 200);
        // Rewriting the same bytes unshares the page without changing it.
        memory.write(2, 3);
        // Two new pages, one of them all zeros.
        memory.write(5, 1);
        memory.write(7, 0);
        // Pages that are dropped, dropped then read, dropped then written, and zeroed.
        memory.advise(8, libc::MADV_DONTNEED);
        memory.advise(10, libc::MADV_DONTNEED);
        memory.read(10);
        memory.advise(12, libc::MADV_DONTNEED);
        memory.write(12, 1);
        memory.write(14, 0);
        memory.unmap(20);
        memory.make_inaccessible(22);
    });
    let relative =
        |set: &PageSet| -> Vec<u64> { set.pages().map(|page| page - memory.number(0)).collect() };
    assert_eq!(relative(&delta.changed), [0, 5, 12]);
    assert_eq!(relative(&delta.dropped), [8, 10, 14, 20]);
    assert_eq!((delta.table.removed.len(), delta.table.added.len()), (1, 2));
}

/// Applies 500 random changes across 20 forks.
#[test]
fn random_changes() {
    let memory = Memory::new(10);
    let mut random = crate::testing::Random(0x5851_f42d_4c95_7f2d);
    println!("seed {:#x}", random.0);
    for _ in 0..20 {
        // Generate the changes before forking, because the fork must not allocate.
        let changes: [(u64, usize, u8); 25] = std::array::from_fn(|_| {
            (
                random.below(4),
                random.below(PAGES as u64) as usize,
                random.below(3) as u8,
            )
        });
        assert_delta_reproduces_fork(&memory, &memory.table_of(0..PAGES), |memory| {
            for (kind, page, byte) in changes {
                match kind {
                    0 => drop(memory.advise(page, libc::MADV_DONTNEED)),
                    1 => drop(memory.read(page)),
                    _ => memory.write(page, byte),
                }
            }
        });
    }
}

#[test]
fn rejects_too_many_unshared_pages() {
    let memory = Memory::new(11);
    let table = memory.table_of(0..PAGES);
    let fork = memory.fork(|memory| (0..8).for_each(|page| memory.write(page, 77)));
    let (theirs, scan) = (fork.memory(), fork.scan(&table));
    let child = Child {
        memory: &theirs,
        table: &table,
        scan: &scan,
    };
    let refused = child.own_pages(7, test_deadline());
    assert!(matches!(
        refused,
        Err(ScanError::TooManyPages { pages_max: 7 })
    ));
    let own = child.own_pages(8, test_deadline()).expect("they fit");
    assert_eq!(own.pages.count(), 8);
}

/// Covers both paths of `xor_changed_pages`: a few pages are XORed into a new buffer, and many are XORed in place.
#[test]
fn xors_small_and_large_sets_and_caches_first_pages() {
    const MAX: usize = CachedPages::LARGE_PROGRAM_PAGES_MAX;
    for pages in [3, MAX, MAX + 3] {
        let own = CachedPages {
            pages: (5..5 + pages as u64).collect(),
            bytes: (0..pages * PAGE).map(|at| (at / PAGE + at) as u8).collect(),
        };
        let old = [7; PAGE];
        let differing: Vec<_> = (0..pages)
            .filter(|index| index % 3 != 1)
            .map(|index| (index, &old))
            .collect();
        let bytes = own.bytes.as_chunks::<PAGE>().0;
        let expected: Vec<u8> = differing
            .iter()
            .flat_map(|(index, _)| bytes[*index].map(|byte| byte ^ 7))
            .collect();
        let (xor, kept) = xor_changed_pages(own.clone(), &differing);
        assert!(xor == expected, "{pages} pages");
        let cached = if pages <= MAX {
            pages
        } else {
            CachedPages::PAGES_MAX
        };
        assert_eq!(kept.iter().count(), cached);
        assert!(kept.iter().eq(own.iter().take(cached)));
    }
}
