//! Runs independent work items in parallel, within a process-wide thread budget.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

/// Maximum number of threads. More would only contend for memory bandwidth and wait for each other.
const THREADS_MAX: usize = 8;

/// Number of helper threads that may still be started, shared by all callers.
static AVAILABLE_THREADS: LazyLock<AtomicUsize> = LazyLock::new(|| {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    AtomicUsize::new(cores.min(THREADS_MAX) - 1)
});

/// A permit for one helper thread, released on drop.
struct ThreadPermit;

impl ThreadPermit {
    fn take() -> Option<Self> {
        let taken = AVAILABLE_THREADS.fetch_update(Relaxed, Relaxed, |free| free.checked_sub(1));
        taken.ok().map(|_| Self)
    }
}

impl Drop for ThreadPermit {
    fn drop(&mut self) {
        AVAILABLE_THREADS.fetch_add(1, Relaxed);
    }
}

/// Calls `work` for each index below `count` and returns the results in index order. Each thread reuses one scratch
/// value `S` for all of its items. The calling thread also does work, and does all of it if no helper is available.
///
/// # Errors
/// Returns the error of `work` with the lowest index. No new item is started after an error.
pub fn map<S: Default, T: Send, E: Send>(
    count: usize,
    work: impl Fn(&mut S, usize) -> Result<T, E> + Sync,
) -> Result<Vec<T>, E> {
    let next = AtomicUsize::new(0);
    let share = || {
        let (mut own, mut done) = (S::default(), Vec::new());
        loop {
            let index = next.fetch_add(1, Relaxed);
            if index >= count {
                return done;
            }
            let result = work(&mut own, index);
            if result.is_err() {
                next.store(count, Relaxed);
            }
            done.push((index, result));
        }
    };
    let rights: Vec<ThreadPermit> = (1..count).map_while(|_| ThreadPermit::take()).collect();
    let mut all = thread::scope(|scope| {
        let start = |_| thread::Builder::new().spawn_scoped(scope, share).ok();
        let helpers: Vec<_> = rights.iter().filter_map(start).collect();
        let mut all = share();
        for helper in helpers {
            all.extend(helper.join().expect("the work does not panic"));
        }
        all
    });
    all.sort_unstable_by_key(|(index, _)| *index);
    all.into_iter().map(|(_, result)| result).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preserves_order_and_returns_first_error() {
        let below = |end| {
            map(
                5000,
                |(): &mut (), it| if it < end { Ok(it) } else { Err(it) },
            )
        };
        assert_eq!(below(5000), Ok((0..5000).collect()));
        assert_eq!(below(77), Err(77));
    }
}
