//! Interrupts a transaction before each of its renames: by a crash, an edit, or another node that takes the lock.

use std::cell::{Cell, RefCell};
use std::fs;
use std::io::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::fs::RenameFlags;
use rustix::io::Errno;

use super::{Tree, apply, assert_holds, changes, file, project, take_lock, tree};
use crate::projects::Error;
use crate::projects::directory::ProjectDirectory;
use crate::projects::lock::{Contender, LOCK_DIRECTORY};

type Fault = (usize, Box<dyn FnOnce()>);

thread_local! {
    /// Each fault with the number of renames between it and the previous one.
    static FAULTS: RefCell<Vec<Fault>> = const { RefCell::new(Vec::new()) };
    /// Whether to behave like a file system without the flags of `renameat2`.
    static LACKS_FLAGS: Cell<bool> = const { Cell::new(false) };
}

struct Crash;

pub fn before_rename(flags: RenameFlags) -> Result<(), Errno> {
    let due = FAULTS.with_borrow_mut(|faults| {
        let (renames, _) = faults.first_mut()?;
        if *renames == 0 {
            return Some(faults.remove(0).1);
        }
        *renames -= 1;
        None
    });
    if let Some(fault) = due {
        fault();
    }
    if LACKS_FLAGS.get() && !flags.is_empty() {
        return Err(Errno::INVAL);
    }
    Ok(())
}

fn inject(renames: usize, fault: impl FnOnce() + 'static) {
    FAULTS.with_borrow_mut(|faults| faults.push((renames, Box::new(fault))));
}

fn crash() {
    resume_unwind(Box::new(Crash));
}

/// Returns `None` after a crash.
fn survive<T>(work: impl FnOnce() -> T) -> Option<T> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(result) => Some(result),
        Err(panic) if panic.is::<Crash>() => None,
        Err(panic) => resume_unwind(panic),
    }
}

fn before() -> Tree {
    tree(&[
        ("a", "1\n2\n3\n"),
        ("b", "b\n"),
        ("c/d", "d\n"),
        ("gone", "g\n"),
    ])
}

fn after() -> Tree {
    tree(&[("a", "one\n2\n3\n"), ("b/e/f", "f\n"), ("c", "c\n")])
}

fn append(path: &Path, line: &str) {
    let mut file = fs::File::options()
        .append(true)
        .create(true)
        .open(path)
        .unwrap();
    file.write_all(line.as_bytes()).unwrap();
}

fn recover(shop: &Arc<ProjectDirectory>) {
    while survive(|| apply(shop, &[]).unwrap()).is_none() {}
    assert!(!shop.path.join(LOCK_DIRECTORY).exists());
}

/// Runs a scenario on a new project for each point, until the scenario ends before its last fault.
fn at_each_point(scenario: impl Fn(usize, &Arc<ProjectDirectory>)) -> usize {
    for point in 0.. {
        println!("point {point}, lacks flags: {}", LACKS_FLAGS.get());
        // In memory, the many syncs cost nothing.
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        scenario(point, &project(root.path(), "shop", &before()));
        if !FAULTS.take().is_empty() {
            return point;
        }
    }
    unreachable!("a transaction has few renames")
}

fn on_both_file_systems(test: impl Fn(usize)) {
    for lacks_flags in [false, true] {
        LACKS_FLAGS.set(lacks_flags);
        let points = at_each_point(|point, shop| {
            inject(point, || {});
            apply(shop, &changes(&before(), &after())).unwrap();
            assert_holds(shop, &after(), "no fault");
        });
        assert!(points > 10);
        (0..points).for_each(&test);
    }
}

#[test]
fn a_crash_is_rolled_back_even_if_the_recovery_crashes() {
    on_both_file_systems(|first| {
        at_each_point(|second, shop| {
            inject(first, crash);
            inject(second, crash);
            assert!(survive(|| apply(shop, &changes(&before(), &after()))).is_none());
            let mut expected = before();
            if shop.path.join("a").exists() {
                append(&shop.path.join("a"), "later\n");
                expected.insert("a".to_owned(), file("1\n2\n3\nlater\n"));
            } else {
                assert!(LACKS_FLAGS.get(), "a replaced file must never be missing");
            }
            recover(shop);
            assert_holds(shop, &expected, &format!("crash at {first}"));
        });
    });
}

#[test]
fn concurrent_edits_are_never_lost() {
    on_both_file_systems(|first| {
        for crashes in [false, true] {
            at_each_point(|second, shop| {
                let edit = |line: &'static str| {
                    let root = shop.path.clone();
                    move || {
                        for name in ["a", "gone"] {
                            append(&root.join(name), &format!("{line} of {name}\n"));
                        }
                    }
                };
                inject(first, edit("first"));
                if crashes {
                    inject(0, crash);
                }
                inject(second, edit("second"));
                let result = survive(|| apply(shop, &changes(&before(), &after())));
                recover(shop);

                let entries = fs::read_dir(&shop.path).unwrap();
                let text: String = entries
                    .filter_map(|entry| fs::read_to_string(entry.unwrap().path()).ok())
                    .collect();
                let mut lines = vec!["first of a", "first of gone", "2\n3\n"];
                if FAULTS.with_borrow(Vec::is_empty) {
                    lines.extend(["second of a", "second of gone"]);
                }
                let is_applied = matches!(result, Some(Ok(_)));
                lines.push(if is_applied { "one\n" } else { "g\n" });
                for line in lines {
                    assert!(
                        text.contains(line),
                        "edit at {first}: {line:?} is not in {text:?}"
                    );
                }
                assert_eq!(shop.path.join("b/e/f").exists(), is_applied);
            });
        }
    });
}

#[test]
fn a_frozen_node_cannot_write_after_a_takeover() {
    on_both_file_systems(|point| {
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let shop = project(root.path(), "shop", &before());
        let theirs = tree(&[("a", "theirs\n"), ("b", "b\n"), ("gone", "g\n")]);
        let their_changes = changes(&before(), &theirs);
        let other = Arc::clone(&shop);
        inject(point, move || drop(apply(&other, &their_changes).unwrap()));
        let result = apply(&shop, &changes(&before(), &after()));
        assert!(matches!(result, Err(Error::Busy)), "{point}: {result:?}");
        assert_holds(&shop, &theirs, &format!("frozen at {point}"));
    });
}

#[test]
fn a_holder_keeps_the_lock_while_it_sends_heartbeats() {
    let root = tempfile::tempdir().unwrap();
    let shop = project(root.path(), "shop", &before());
    let lock = take_lock(&shop);
    let mut contender = Contender::new(shop);
    let start = Instant::now();
    let mut wins_at = |seconds| {
        contender
            .try_lock(start + Duration::from_secs(seconds))
            .unwrap()
            .is_some()
    };
    assert!(!wins_at(0) && !wins_at(9));
    lock.heartbeat().unwrap();
    assert!(!wins_at(11) && !wins_at(20) && lock.is_held());
    assert!(wins_at(21) && !lock.is_held());
}
