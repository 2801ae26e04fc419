//! The writer thread. It batches queued operations into one write and one sync, then acknowledges them in order.

use std::collections::VecDeque;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::time::Instant;

use openraft::storage::IOFlushed;
use tracing::error;

use super::error::{LogError, Operation};
use super::format::{BATCH_HEADER_BYTES, BatchEncoder, SegmentHeader};
use super::recovery::OpenSegment;
use super::replay::Replay;
use super::segment::{Directory, Failure, during};
use super::shared::{AckSender, Op, Shared, Work};
use crate::types::{LogId, TypeConfig, Vote};

/// Size at which a batch is split, in bytes. This bounds memory use and the latency of the first callers.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// Number of zero bytes written ahead of the log. Writing to space that is only preallocated makes every sync commit
/// file system metadata; overwriting zeros halves the sync time.
const ZERO_AHEAD_BYTES: u64 = 256 << 10;

/// The summary of the log's state that is written at the start of each segment.
#[derive(Clone, Debug, Default)]
pub(super) struct LogSummary {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
}

impl From<&Replay> for LogSummary {
    fn from(replay: &Replay) -> Self {
        Self {
            vote: replay.vote,
            committed: replay.committed,
            purged: replay.index.purged().cloned(),
            last: replay.index.last().cloned(),
        }
    }
}

/// A caller that is waiting for the batch to become durable.
enum Ack {
    Flushed(IOFlushed<TypeConfig>),
    Done(AckSender),
}

impl Ack {
    fn send(self, result: Result<(), LogError>) {
        match self {
            Self::Flushed(flushed) => flushed.io_completed(result.map_err(Into::into)),
            // The caller may have stopped waiting.
            Self::Done(done) => drop(done.send(result)),
        }
    }
}

/// An update to publish to readers once the batch is written.
enum IndexUpdate {
    Entry { index: u64, offset: u64 },
    Truncated,
}

/// The writer thread's state.
pub(super) struct Writer {
    shared: Arc<Shared>,
    directory: Directory,
    /// The segments, oldest first. Writes go to the last one.
    segments: VecDeque<OpenSegment>,
    segment_bytes: u64,
    /// The offset of the next batch in the last segment.
    offset: u64,
    /// The offset up to which the last segment is known to have been zero-filled.
    zeroed: u64,
    /// The position before which all data is known to be durable.
    synced: u64,
    /// The summary as of the last written batch. `building` also includes the batch being built.
    written: LogSummary,
    building: LogSummary,
    encoder: BatchEncoder,
    steps: Vec<IndexUpdate>,
    acks: Vec<Ack>,
    permits: usize,
    purged: bool,
    /// The callers that wait for a trim, and whether one of them asked for a new segment.
    trim_acks: Vec<Ack>,
    seals: bool,
}

/// Whether a batch is synced immediately or together with the next one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sync {
    Now,
    WithNext,
}

impl Writer {
    pub(super) fn new(
        shared: Arc<Shared>,
        directory: Directory,
        segments: Vec<OpenSegment>,
        segment_bytes: u64,
        offset: u64,
        facts: LogSummary,
    ) -> Result<Self, Failure> {
        let mut writer = Self {
            shared,
            directory,
            segments: VecDeque::new(),
            segment_bytes,
            offset,
            zeroed: offset,
            synced: 0,
            building: facts.clone(),
            written: facts,
            encoder: BatchEncoder::new(),
            steps: Vec::new(),
            acks: Vec::new(),
            permits: 0,
            purged: false,
            trim_acks: Vec::new(),
            seals: false,
        };
        if segments.is_empty() {
            writer.begin_segment(0)?;
        } else {
            let mut state = writer.shared.lock();
            for held in &segments {
                state.memory.begin_segment(held);
            }
            drop(state);
            writer.segments = segments.into();
            writer.synced = writer.position();
        }
        writer.update_disk_metric();
        Ok(writer)
    }

    /// Returns the position of the next batch.
    pub(super) fn position(&self) -> u64 {
        self.segments
            .back()
            .map_or(0, |held| held.header.position(self.offset))
    }

    /// Runs until the log is closed or fails.
    pub(super) fn run(mut self) {
        let shared = self.shared.clone();
        if let Err((operation, source)) = self.work() {
            error!(%operation, error = %source, "the raft log failed");
            let failed = LogError::Failed {
                operation,
                source: Arc::new(source),
            };
            let queued = shared.fail(&failed);
            let acks = std::mem::take(&mut self.acks);
            acks.into_iter()
                .chain(self.trim_acks.drain(..))
                .chain(queued.into_iter().filter_map(Op::into_ack))
                .for_each(|ack| ack.send(Err(failed.clone())));
        }
        // Dropping the writer releases the directory lock.
        drop(self);
        shared.ended.cancel();
    }

    fn work(&mut self) -> Result<(), Failure> {
        let mut taken = Vec::new();
        loop {
            // If no later header marks the last batch as synced, write one when idle (see `recovery`).
            let vouched = self.synced != self.position();
            let work = self.shared.next(&mut taken, !vouched);
            let (committed, sync) = match work {
                Work::Write(committed) => (committed, Sync::Now),
                Work::Idle(committed) if committed.is_none() && vouched => continue,
                Work::Idle(committed) => (committed, Sync::WithNext),
                Work::Stop(committed) => {
                    self.committed(committed);
                    return self.flush(Sync::Now);
                }
            };
            let mut ops = taken.drain(..);
            while let Some(op) = ops.next() {
                if let Err(failure) = self.add(op) {
                    // The remaining operations fail with the same error.
                    self.acks.extend(ops.filter_map(Op::into_ack));
                    return Err(failure);
                }
            }
            drop(ops);
            self.committed(committed);
            self.flush(sync)?;
            if !self.trim_acks.is_empty() {
                self.trim()?;
            }
        }
    }

    fn committed(&mut self, committed: Option<Option<LogId>>) {
        if let Some(committed) = committed {
            self.encoder.committed(committed.as_ref());
            self.building.committed = committed;
        }
    }

    fn add(&mut self, op: Op) -> Result<(), Failure> {
        match op {
            Op::Append {
                entries,
                flushed,
                permits,
            } => {
                for entry in &entries {
                    if self.encoder.len() >= BATCH_BYTES_MAX
                        && let Err(failure) = self.flush(Sync::Now)
                    {
                        self.acks.push(Ack::Flushed(flushed));
                        return Err(failure);
                    }
                    let offset = self.encoder.entry(entry);
                    let index = entry.log_id.index;
                    self.steps.push(IndexUpdate::Entry { index, offset });
                    // A new segment can start between two batches of one append, and must name the entry before it.
                    self.building.last = Some(entry.log_id);
                }
                self.permits += permits;
                self.acks.push(Ack::Flushed(flushed));
            }
            Op::Vote(vote, done) => {
                self.encoder.vote(&vote);
                self.building.vote = Some(vote);
                self.acks.push(Ack::Done(done));
            }
            Op::Truncate(last, done) => {
                self.encoder.truncate_after(last.as_ref());
                self.building.last = last;
                self.steps.push(IndexUpdate::Truncated);
                self.acks.push(Ack::Done(done));
            }
            Op::Purge(upto) => {
                self.encoder.purge(&upto);
                if (self.building.last.as_ref()).is_none_or(|last| last.index < upto.index) {
                    self.building.last = Some(upto);
                }
                self.building.purged = Some(upto);
                self.purged = true;
            }
            Op::Trim { seals, done } => {
                self.seals |= seals;
                self.trim_acks.push(Ack::Done(done));
            }
        }
        Ok(())
    }

    /// Performs the requested trims. They follow the whole batch, because the committed index is its last record.
    fn trim(&mut self) -> Result<(), Failure> {
        let active = self.segments.back().expect("there is always a segment");
        if std::mem::take(&mut self.seals) && active.entries_upto.is_some() {
            self.begin_segment(0)?;
        }
        self.remove_purged()?;
        for ack in self.trim_acks.drain(..) {
            ack.send(Ok(()));
        }
        Ok(())
    }

    /// Writes the current batch and publishes it to readers. With `Sync::Now`, also syncs and acknowledges it.
    fn flush(&mut self, sync: Sync) -> Result<(), Failure> {
        let bytes = self.encoder.len() as u64;
        let capacity = self.segments.back().map_or(0, |held| held.file_bytes);
        if self.offset + bytes + BATCH_HEADER_BYTES as u64 > capacity {
            self.begin_segment(bytes)?;
        }
        let position = self.position();
        let held = self.segments.back_mut().expect("there is always a segment");
        let batch_bytes = self
            .encoder
            .finish(held.header.salt, position, self.synced)
            .len();
        let end = self.offset + batch_bytes as u64;
        if end > self.zeroed {
            self.zeroed = (end + ZERO_AHEAD_BYTES).min(held.file_bytes);
            let zeros = usize::try_from(self.zeroed - end).expect("the padding fits in a usize");
            self.encoder.pad(zeros);
        }
        held.file
            .write_all_at(self.encoder.bytes(), self.offset)
            .map_err(during(Operation::Write))?;
        let file = held.file.clone();
        let entries = self.steps.iter().filter_map(|step| match step {
            IndexUpdate::Entry { index, .. } => Some(*index),
            IndexUpdate::Truncated => None,
        });
        held.entries_upto = held.entries_upto.max(entries.max());
        self.offset = end;
        self.written = self.building.clone();
        if sync == Sync::Now {
            let began = Instant::now();
            file.sync_data().map_err(during(Operation::Sync))?;
            self.shared.metrics.record_sync(began.elapsed());
            self.synced = self.position();
            for ack in self.acks.drain(..) {
                ack.send(Ok(()));
            }
        }
        self.shared
            .metrics
            .record_batch(self.steps.len(), batch_bytes);
        self.publish(position);
        self.encoder.clear();
        self.shared.release(std::mem::take(&mut self.permits));
        if std::mem::take(&mut self.purged) {
            self.remove_purged()?;
        }
        Ok(())
    }

    fn publish(&mut self, position: u64) {
        let end = self.position();
        let mut state = self.shared.lock();
        for step in self.steps.drain(..) {
            match step {
                IndexUpdate::Entry { index, offset } => {
                    state.memory.wrote_entry(index, position + offset)
                }
                IndexUpdate::Truncated => state.memory.wrote_truncation(),
            }
        }
        state.memory.wrote_batch(end);
    }

    /// Starts a new segment, whose first batch summarizes the earlier segments.
    fn begin_segment(&mut self, batch_bytes: u64) -> Result<(), Failure> {
        let base = self.position();
        if let Some(held) = self.segments.back()
            && self.synced != base
        {
            held.file.sync_data().map_err(during(Operation::Sync))?;
        }
        let sequence = match self.segments.back() {
            Some(held) => held.header.sequence + 1,
            None => 1,
        };
        let mut salt = [0; 8];
        getrandom::fill(&mut salt).expect("the kernel provides random bytes");
        let salt = u64::from_le_bytes(salt);
        let header = SegmentHeader {
            sequence,
            base,
            salt,
        };
        let mut facts = BatchEncoder::new();
        if let Some(last) = &self.written.last {
            facts.log_end(last);
        }
        if let Some(purged) = &self.written.purged {
            facts.purge(purged);
        }
        if let Some(vote) = &self.written.vote {
            facts.vote(vote);
        }
        if self.written.committed.is_some() {
            facts.committed(self.written.committed.as_ref());
        }
        let mut start = header.encode().to_vec();
        start.extend_from_slice(facts.finish(salt, base, base));
        let offset = start.len() as u64;
        // The pending batch must fit, even if it exceeds the configured segment size.
        let least = offset + batch_bytes + 2 * BATCH_HEADER_BYTES as u64;
        let file_bytes = self.segment_bytes.max(least);
        let file = self.directory.create(&header, &start, file_bytes)?;
        if let Some(previous) = self.segments.back() {
            previous.write_end_mark(self.offset)?;
        }
        let held = OpenSegment {
            header,
            file,
            file_bytes,
            entries_upto: None,
        };
        self.offset = offset;
        self.zeroed = offset;
        self.shared.lock().memory.begin_segment(&held);
        self.segments.push_back(held);
        self.synced = self.position();
        self.update_disk_metric();
        Ok(())
    }

    /// Deletes segments whose entries are all purged. The purge record is already durable.
    fn remove_purged(&mut self) -> Result<(), Failure> {
        let purged = self.written.purged.as_ref().map(|purged| purged.index);
        // Entries after the last one were truncated, so no purge of an idle log would ever reach them.
        let last = self.written.last.as_ref().map(|last| last.index);
        let mut removed = false;
        while self.segments.len() > 1 && self.segments[0].entries_upto.min(last) <= purged {
            let held = self
                .segments
                .pop_front()
                .expect("there are at least two segments");
            self.shared
                .lock()
                .memory
                .drop_segments_before(held.header.sequence + 1);
            self.directory.remove(held.header.sequence)?;
            removed = true;
        }
        if removed {
            self.directory.sync()?;
            self.update_disk_metric();
        }
        Ok(())
    }

    fn update_disk_metric(&self) {
        let bytes = self.segments.iter().map(|held| held.file_bytes).sum();
        self.shared.metrics.set_disk_bytes(bytes);
    }
}

impl Op {
    fn into_ack(self) -> Option<Ack> {
        match self {
            Self::Append { flushed, .. } => Some(Ack::Flushed(flushed)),
            Self::Vote(_, done) | Self::Truncate(_, done) | Self::Trim { done, .. } => {
                Some(Ack::Done(done))
            }
            Self::Purge(_) => None,
        }
    }
}
