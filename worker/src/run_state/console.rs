//! Buffers console output and sends it to the node.

use worker_protocol::{Console, ConsoleLine, LineJoiner, from_worker};

use crate::address_space::clock;
use crate::channel;

/// Up to this much output, each line is sent immediately, so that nothing is lost if the run is killed.
const EAGER_BYTES: usize = 64 << 10;
/// Beyond [`EAGER_BYTES`], the buffer is flushed when it reaches this size.
const BATCH_BYTES: usize = 16 << 10;
/// Beyond [`EAGER_BYTES`], the buffer is also flushed when the last flush was this long ago.
const BATCH_NS: i64 = 5_000_000;
/// See [`LineJoiner::new`]. The unfinished lines count towards the run's memory.
const LINE_SPLIT_BYTES: usize = 1 << 20;

/// Batches console lines once a run has printed a lot.
#[derive(Default)]
pub struct ConsoleBuffer {
    lines: Vec<ConsoleLine>,
    bytes: usize,
    sent_bytes: usize,
    flushed_ns: i64,
    /// Set during a run whose node does not accept output chunks.
    joiner: Option<LineJoiner>,
}

impl ConsoleBuffer {
    /// Prepares for a run on a node that may be too old to join output chunks.
    pub fn begin_run(&mut self, accepts_chunks: bool) {
        self.joiner = (!accepts_chunks).then(|| LineJoiner::new(LINE_SPLIT_BYTES));
    }

    /// Sends all remaining output.
    pub fn end_run(&mut self) {
        if let Some(mut joiner) = self.joiner.take() {
            joiner.finish(&mut |line| self.lines.push(whole_line(line)));
        }
        self.flush();
    }

    /// Adds a line or a chunk, and flushes the buffer if a threshold is reached.
    pub fn push(&mut self, line: ConsoleLine) {
        self.bytes += line.text.len() + 1;
        match &mut self.joiner {
            Some(joiner) => joiner.push(line, &mut |line| self.lines.push(whole_line(line))),
            None => self.lines.push(line),
        }
        let due = self.sent_bytes + self.bytes <= EAGER_BYTES
            || self.bytes >= BATCH_BYTES
            || clock::monotonic_ns() - self.flushed_ns >= BATCH_NS;
        if due {
            self.flush();
        }
    }

    /// Sends the buffered lines.
    pub fn flush(&mut self) {
        if self.lines.is_empty() {
            return;
        }
        let lines = std::mem::take(&mut self.lines);
        channel::send(from_worker::Frame::Console(Console { lines }));
        self.sent_bytes += self.bytes;
        self.bytes = 0;
        if self.sent_bytes > EAGER_BYTES {
            self.flushed_ns = clock::monotonic_ns();
        }
    }
}

/// A node that does not accept chunks gets an unfinished line as a whole one.
fn whole_line(line: ConsoleLine) -> ConsoleLine {
    ConsoleLine {
        is_chunk: false,
        ..line
    }
}
