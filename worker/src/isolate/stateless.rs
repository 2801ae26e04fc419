//! Executes a run in a process that exits afterwards, and whose memory is therefore never captured.

use worker_protocol::{Done, Run};

use super::Isolate;
use crate::address_space::{heap, huge_pool};

impl Isolate<'_, '_, '_> {
    /// Like [`Self::run`], with new memory from huge pages. The process must not park again.
    pub fn run_stateless(&mut self, run: &Run) -> Done {
        if let Some(limits) = &run.limits {
            // The size of both semi-spaces, which is a sixteenth of the run's memory.
            huge_pool::enable(2 * limits.young_bytes as usize);
            heap::shorten_chunk();
        }
        let mut done = self.run(run, true);
        // The parser alone can take one slot.
        done.is_large = huge_pool::touched_bytes() > huge_pool::SLOT_BYTES;
        done
    }
}
