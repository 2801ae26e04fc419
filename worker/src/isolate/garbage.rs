//! When the garbage of a session goes.
//!
//! V8 collects all of a heap only once it has grown by tens of megabytes: to a program that lives on, garbage costs
//! nothing. A session's process is forked for each run, looked through after it, and kept in images, so there every
//! page has a price, whatever is in it.

use worker_protocol::{Collecting, from_worker};

use super::{Isolate, limits, young};
use crate::address_space::mappings;
use crate::channel;

/// V8's objects may grow by so much since the last collection, or by half of what that left: a collection takes as
/// long as many small runs.
const OBJECTS_GROWTH_BYTES: usize = 1 << 20;
/// The same for the memory of ArrayBuffers, which are large and often written anew.
const BUFFERS_GROWTH_BYTES: usize = 8 << 20;

/// V8 tells how much there is only after it has put away the memory that it is about to fill, and to take some again
/// it writes a dozen pages. So it is asked when it has got more memory since, and else once in so many runs.
const RUNS_UNASKED_MAX: u32 = 16;

/// What there was after a collection.
#[derive(Clone, Copy, Debug, Default)]
pub struct Collected {
    pub objects_bytes: usize,
    buffers_bytes: usize,
}

/// When V8 was asked last.
#[derive(Clone, Copy, Debug, Default)]
pub struct Asked {
    runs_since: u32,
    mapped_bytes: u64,
}

impl Asked {
    /// Whether it is time to ask again, after one more run.
    fn is_due(&mut self, mapped_bytes: u64) -> bool {
        self.runs_since += 1;
        let is_due = self.runs_since >= RUNS_UNASKED_MAX || self.mapped_bytes != mapped_bytes;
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
    /// Collects all garbage when much may have come together, and says so before.
    pub fn collect_garbage_if_due(&mut self) {
        let is_young_large = young::take_large();
        if !self.asked.is_due(mappings::mapped_bytes()) && !is_young_large {
            return;
        }
        let (now, before) = (self.heap(), self.collected);
        if is_young_large
            || is_due(
                now.objects_bytes,
                before.objects_bytes,
                OBJECTS_GROWTH_BYTES,
            )
            || is_due(
                now.buffers_bytes,
                before.buffers_bytes,
                BUFFERS_GROWTH_BYTES,
            )
        {
            channel::send(from_worker::Frame::Collecting(Collecting {}));
            // `low_memory_notification` collects everything at least twice, and forgets compiled code. This does it
            // a second time only where that is quick and promises much.
            self.scope
                .memory_pressure_notification(v8::MemoryPressureLevel::Critical);
            self.collected = self.heap();
        }
    }

    /// Takes what there is for what a collection has left.
    pub fn garbage_is_collected(&mut self) {
        self.collected = self.heap();
    }

    /// What only a collection of the whole heap makes smaller: V8 cleans its young generation by itself.
    fn heap(&mut self) -> Collected {
        let spaces = 0..self.scope.number_of_heap_spaces();
        let spaces = spaces.filter_map(|index| self.scope.get_heap_space_statistics(index));
        let old = spaces.filter(|space| !space.space_name().to_bytes().starts_with(b"new_"));
        Collected {
            objects_bytes: old.map(|space| space.space_used_size()).sum(),
            buffers_bytes: limits::array_buffer_bytes(),
        }
    }
}

fn is_due(bytes: usize, collected_bytes: usize, growth_bytes: usize) -> bool {
    bytes > collected_bytes + growth_bytes.max(collected_bytes / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn v8_is_asked_when_it_has_got_memory_and_now_and_then() {
        let mut asked = Asked::default();
        assert!(asked.is_due(5));
        assert!((1..RUNS_UNASKED_MAX).all(|_| !asked.is_due(5)));
        assert!(asked.is_due(5));
        assert!(!asked.is_due(5));
        assert!(asked.is_due(6));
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
