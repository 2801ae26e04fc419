//! Decides when to collect garbage between the runs of a session.
//!
//! V8 runs a full collection only after the heap has grown by tens of megabytes, because garbage costs a long-lived
//! process little. A session process, however, is forked for each run, scanned afterwards and stored in images, so
//! every page has a cost, even if it contains only garbage.

pub(super) mod v8_heap;

use worker_protocol::{Collecting, from_worker};

use super::{Isolate, young_generation};
use crate::address_space::mappings;
use crate::channel;
use crate::run_state::array_buffers;

/// A run that alone adds this much to the old objects is collected before its capture, so that its garbage is not
/// stored. This threshold and the next two are at least half of the size after the last full collection.
const RUN_GROWTH_BYTES: usize = 1 << 20;
/// The growth over many runs at which an idle session is collected. That garbage is stored already, and a collection
/// moves live objects, which are then stored again.
const OBJECTS_GROWTH_BYTES: usize = 6 << 20;
/// The threshold for ArrayBuffers, which are large and often rewritten.
const BUFFERS_GROWTH_BYTES: usize = 8 << 20;
/// A session that is never idle may exceed `OBJECTS_GROWTH_BYTES` by this much before a run waits for the collection.
const OVERDUE_BYTES: usize = 4 << 20;

/// A scavenge is due when the young generation has grown by this much. Capturing less costs no more than a scavenge.
const YOUNG_GROWTH_BYTES: usize = 192 << 10;
/// More survivors than this are promoted at once, because a later run would move them and store them a second time.
/// Fewer stay young, where they are cheap to free if the next run replaces them.
const SURVIVOR_BYTES_MAX: usize = 16 << 10;

/// To report heap statistics, V8 releases its current allocation area, and acquiring a new one dirties a dozen pages.
/// Statistics are therefore read only when the mapped size has changed, and otherwise once in this many runs.
const STATS_INTERVAL_RUNS: u32 = 16;

/// The sizes of the heap's parts.
#[derive(Clone, Copy, Debug, Default)]
struct HeapSize {
    old_bytes: usize,
    young_bytes: usize,
    buffers_bytes: usize,
}

/// The earlier sizes that a heap's growth is measured from.
#[derive(Clone, Copy, Debug, Default)]
pub struct HeapGrowth {
    /// The size of each part after its last collection.
    collected: HeapSize,
    /// The size of the old objects after the last run that read the statistics.
    previous_old_bytes: usize,
}

impl HeapGrowth {
    fn starting_at(size: HeapSize) -> Self {
        Self {
            collected: size,
            previous_old_bytes: size.old_bytes,
        }
    }

    /// Whether a full collection must precede the capture of the run that has grown the heap to `size`.
    fn is_collection_urgent(&self, size: HeapSize) -> bool {
        let collected = self.collected;
        let run_growth_bytes = size.old_bytes.saturating_sub(self.previous_old_bytes);
        is_due(
            collected.old_bytes + run_growth_bytes,
            collected.old_bytes,
            RUN_GROWTH_BYTES,
        ) || is_due(
            size.old_bytes.saturating_sub(OVERDUE_BYTES),
            collected.old_bytes,
            OBJECTS_GROWTH_BYTES,
        ) || is_due(
            size.buffers_bytes,
            collected.buffers_bytes,
            BUFFERS_GROWTH_BYTES,
        )
    }

    fn is_collection_due(&self) -> bool {
        is_due(
            self.previous_old_bytes,
            self.collected.old_bytes,
            OBJECTS_GROWTH_BYTES,
        )
    }
}

/// Tracks when the heap statistics were last read.
#[derive(Clone, Copy, Debug, Default)]
pub struct StatsThrottle {
    runs_since: u32,
    mapped_bytes: u64,
}

impl StatsThrottle {
    /// Counts one more run, and returns whether the statistics should be read again.
    fn is_due(&mut self, mapped_bytes: u64) -> bool {
        self.runs_since += 1;
        let is_due = self.runs_since >= STATS_INTERVAL_RUNS || self.mapped_bytes != mapped_bytes;
        if is_due {
            *self = Self {
                runs_since: 0,
                mapped_bytes,
            };
        }
        is_due
    }
}

impl Isolate<'_, '_, '_> {
    /// Collects the generations that have grown enough, after notifying the node.
    pub fn collect_garbage_if_due(&mut self) {
        let has_filled = young_generation::has_filled();
        if !self.asked.is_due(mappings::mapped_bytes()) && !has_filled {
            return;
        }
        let mut size = self.heap();
        let is_scavenge_due = has_filled
            || size.young_bytes >= self.growth.collected.young_bytes + YOUNG_GROWTH_BYTES;
        if !is_scavenge_due && !self.growth.is_collection_urgent(size) {
            self.growth.previous_old_bytes = size.old_bytes;
            return;
        }
        channel::send(from_worker::Frame::Collecting(Collecting {}));
        // The second scavenge promotes the survivors of the first.
        for _ in 0..2 {
            if self.growth.is_collection_urgent(size) {
                break;
            }
            young_generation::collect_and_release(self.scope);
            size = self.heap();
            self.growth.collected.young_bytes = size.young_bytes;
            if size.young_bytes <= SURVIVOR_BYTES_MAX {
                break;
            }
            size.old_bytes += size.young_bytes;
        }
        if self.growth.is_collection_urgent(size) {
            self.collect_all_garbage();
        } else {
            self.growth.previous_old_bytes = size.old_bytes;
        }
    }

    /// Whether the node should order a full collection if the session pauses before its next run.
    pub fn is_idle_collection_due(&self) -> bool {
        self.growth.is_collection_due()
    }

    /// Runs a full collection.
    pub fn collect_all_garbage(&mut self) {
        // `low_memory_notification` runs at least two full collections and discards compiled code. This call runs
        // a second collection only if that is fast and likely to free a lot.
        self.scope
            .memory_pressure_notification(v8::MemoryPressureLevel::Critical);
        self.reset_gc_baseline();
    }

    /// Records the current heap size as the baseline after a collection.
    pub fn reset_gc_baseline(&mut self) {
        self.growth = HeapGrowth::starting_at(self.heap());
    }

    fn heap(&mut self) -> HeapSize {
        let mut size = HeapSize {
            buffers_bytes: array_buffers::used_bytes(),
            ..HeapSize::default()
        };
        let spaces = 0..self.scope.number_of_heap_spaces();
        for space in spaces.filter_map(|index| self.scope.get_heap_space_statistics(index)) {
            if space.space_name().to_bytes().starts_with(b"new_") {
                size.young_bytes += space.space_used_size();
            } else {
                size.old_bytes += space.space_used_size();
            }
        }
        size
    }
}

fn is_due(bytes: usize, collected_bytes: usize, growth_bytes: usize) -> bool {
    bytes > collected_bytes + growth_bytes.max(collected_bytes / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stats_are_read_on_growth_and_periodically() {
        let mut asked = StatsThrottle::default();
        assert!(asked.is_due(5));
        assert!((1..STATS_INTERVAL_RUNS).all(|_| !asked.is_due(5)));
        assert!(asked.is_due(5));
        assert!(!asked.is_due(5));
        assert!(asked.is_due(6));
    }

    #[test]
    fn only_sudden_or_overdue_growth_is_collected_before_the_capture() {
        let old = |megabytes: usize| HeapSize {
            old_bytes: megabytes << 20,
            ..HeapSize::default()
        };
        let mut growth = HeapGrowth::starting_at(old(6));
        assert!(growth.is_collection_urgent(old(10)));
        for megabytes in 7..=16 {
            assert!(!growth.is_collection_urgent(old(megabytes)));
            growth.previous_old_bytes = megabytes << 20;
            assert_eq!(growth.is_collection_due(), megabytes > 12);
        }
        assert!(growth.is_collection_urgent(old(17)));
    }

    #[test]
    fn a_small_heap_may_grow_by_a_megabyte_and_a_large_one_by_half() {
        const MB: usize = 1 << 20;
        assert!(!is_due(MB, 0, MB));
        assert!(is_due(MB + 1, 0, MB));
        assert!(!is_due(150 * MB, 100 * MB, MB));
        assert!(is_due(150 * MB + 1, 100 * MB, MB));
    }
}
