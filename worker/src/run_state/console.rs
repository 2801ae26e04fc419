//! Buffers console output and sends it to the node.

use worker_protocol::{Console, ConsoleLine, from_worker};

use crate::address_space::clock;
use crate::channel;

/// Up to this much output in one period, each write is sent immediately. It is then visible while the code computes,
/// and is not lost if the run is killed.
const EAGER_BYTES: usize = 64 << 10;
const EAGER_PERIOD_NS: i64 = 250_000_000;
/// What a write counts besides its text. It bounds the frames of code that writes single bytes.
const WRITE_COST_BYTES: usize = 16;
/// Beyond [`EAGER_BYTES`], the buffer is flushed when it reaches this size.
const BATCH_BYTES: usize = 16 << 10;
/// Beyond [`EAGER_BYTES`], the buffer is also flushed when the last flush was this long ago.
const BATCH_NS: i64 = 5_000_000;

/// Batches console output while a run prints a lot.
#[derive(Default)]
pub struct ConsoleBuffer {
    lines: Vec<ConsoleLine>,
    bytes: usize,
    period_bytes: usize,
    period_start_ns: i64,
    flushed_ns: i64,
}

impl ConsoleBuffer {
    /// Forgets the previous run, whose clock may have been another machine's.
    pub fn begin_run(&mut self) {
        (self.period_bytes, self.period_start_ns, self.flushed_ns) = (0, 0, 0);
    }

    /// Adds a line or a chunk, and flushes the buffer if a threshold is reached.
    pub fn push(&mut self, line: ConsoleLine) {
        let bytes = line.text.len() + WRITE_COST_BYTES;
        self.bytes += bytes;
        self.period_bytes += bytes;
        self.lines.push(line);
        if self.period_bytes > EAGER_BYTES {
            let now_ns = clock::monotonic_ns();
            if now_ns - self.period_start_ns >= EAGER_PERIOD_NS {
                (self.period_bytes, self.period_start_ns) = (0, now_ns);
            } else if self.bytes < BATCH_BYTES && now_ns - self.flushed_ns < BATCH_NS {
                return;
            }
            self.flushed_ns = now_ns;
        }
        self.flush();
    }

    /// Sends the buffered output.
    pub fn flush(&mut self) {
        if self.lines.is_empty() {
            return;
        }
        let lines = std::mem::take(&mut self.lines);
        channel::send(from_worker::Frame::Console(Console { lines }));
        self.bytes = 0;
    }
}
