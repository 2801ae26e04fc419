//! Recovers the log after a clean or unclean shutdown.
//!
//! Each batch is one write followed by one `fdatasync`, and is acknowledged only after the sync. A power loss can
//! therefore only damage data written since the last sync. Any of its blocks may be missing, so an intact batch may
//! even follow a broken one. At the first offset without an intact batch, recovery distinguishes three cases:
//!
//! * Another segment follows. It was created after this one was synced, and records where this one ended. If that is
//!   not this offset, durable data has been lost: [`OpenError::Corrupt`].
//! * A later batch header in the last segment has a `synced` value past this offset, so the data here was durable:
//!   also [`OpenError::Corrupt`]. Such a header is trusted even if the rest of its batch is broken.
//! * Otherwise this is a torn tail, which was never acknowledged. The rest of the segment is zeroed and synced before
//!   the log is used, so that an intact batch from the tail can never reappear after new batches.
//!
//! A missing segment is [`OpenError::Missing`], and leaves all files as they are. The next segment shows that entries
//! before it are absent, and the end mark of the previous one shows that it was not the last.
//!
//! One case cannot be detected: damage to the newest batches, which no later header covers, looks like a torn tail.
//! The writer adds such a header as soon as it is idle, so this only affects data written just before a crash, and only
//! if the disk loses data that it reported as durable.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;

use super::error::{OpenError, Operation};
use super::format::{
    BATCH_ALIGNMENT, BatchHeader, BatchParse, HeaderError, Record, SEGMENT_HEADER_BYTES,
    SegmentHeader, end_mark, parse_batch,
};
use super::replay::Replay;
use super::segment::{self, Directory, at, during};

/// An open segment file.
#[derive(Debug)]
pub(super) struct OpenSegment {
    pub(super) header: SegmentHeader,
    pub(super) file: Arc<File>,
    pub(super) file_bytes: u64,
    /// The highest entry index ever written to this segment.
    pub(super) entries_upto: Option<u64>,
}

impl OpenSegment {
    /// Durably records that another segment follows. `offset` is the end of this one's batches.
    pub(super) fn write_end_mark(&self, offset: u64) -> Result<(), segment::Failure> {
        self.file
            .write_all_at(&end_mark(&self.header), offset)
            .map_err(during(Operation::Write))?;
        self.file.sync_data().map_err(during(Operation::Sync))
    }
}

/// The result of recovery.
#[derive(Debug)]
pub(super) struct RecoveredLog {
    pub(super) replay: Replay,
    /// The segments, oldest first.
    pub(super) segments: Vec<OpenSegment>,
    /// The offset of the next batch in the last segment.
    pub(super) offset: u64,
    /// The size of the discarded torn tail, in bytes.
    pub(super) torn_bytes: u64,
}

/// Reads a whole segment and validates its header.
pub(super) fn load(path: &Path, sequence: u64) -> Result<(SegmentHeader, Bytes), OpenError> {
    let data = std::fs::read(path)
        .map_err(during(Operation::Read))
        .map_err(at(path))?;
    let corrupt = || OpenError::Corrupt {
        segment: path.to_owned(),
        offset: 0,
    };
    match SegmentHeader::decode(&data) {
        Ok(header) if header.sequence == sequence => Ok((header, data.into())),
        Ok(_) | Err(HeaderError::Damaged) => Err(corrupt()),
        Err(HeaderError::Version(version)) => Err(OpenError::Version {
            segment: path.to_owned(),
            version,
        }),
    }
}

/// Replays all segments, clears a torn tail, and syncs the recovered data.
pub(super) fn recover(directory: &Directory) -> Result<RecoveredLog, OpenError> {
    let in_directory = at(directory.path());
    directory.remove_unfinished().map_err(&in_directory)?;
    let all = segment::list(directory.path())?;
    let (obsolete, sequences) = split_at_last_gap(&all);
    let missing = |sequence| OpenError::Missing {
        segment: directory.segment_path(sequence),
    };
    // The segments that have a successor but no end mark, as after a crash, with the offsets of their ends.
    let mut unmarked = Vec::new();
    let mut recovered = RecoveredLog {
        replay: Replay::default(),
        segments: Vec::new(),
        offset: SEGMENT_HEADER_BYTES,
        torn_bytes: 0,
    };
    // The position at which the previous segment ended.
    let mut end: Option<u64> = None;
    for (nth, &sequence) in sequences.iter().enumerate() {
        let path = directory.segment_path(sequence);
        let corrupt = |offset| OpenError::Corrupt {
            segment: path.clone(),
            offset,
        };
        let (header, data) = load(&path, sequence)?;
        if end.is_some_and(|end| end != header.base) {
            // The previous segment ended too early.
            let before = &recovered.segments[nth - 1].header;
            return Err(OpenError::Corrupt {
                segment: directory.segment_path(before.sequence),
                offset: recovered.offset,
            });
        }
        let (offset, entries_upto) =
            replay_segment(&mut recovered.replay, &header, &data).map_err(corrupt)?;
        if offset == SEGMENT_HEADER_BYTES {
            // The first batch is synced before the file is renamed, so it cannot be torn.
            return Err(corrupt(offset));
        }
        let file = segment::open(&path, true)?;
        let rest = data.get(offset as usize..).unwrap_or_default();
        let has_end_mark = rest.starts_with(&end_mark(&header));
        if nth + 1 < sequences.len() {
            unmarked.extend((!has_end_mark).then_some((nth, offset)));
        } else if has_end_mark {
            return Err(missing(sequence + 1));
        } else {
            let torn = torn_bytes(&data, offset);
            if was_synced(&header, &data, offset..offset + torn) {
                return Err(corrupt(offset));
            }
            wipe(&file, offset, torn).map_err(at(&path))?;
            recovered.torn_bytes = torn;
            // The data just read may exist only in the page cache, but it is treated as durable from now on.
            file.sync_all()
                .map_err(during(Operation::Sync))
                .map_err(at(&path))?;
        }
        end = Some(header.position(offset));
        recovered.offset = offset;
        recovered.segments.push(OpenSegment {
            header,
            file: Arc::new(file),
            file_bytes: data.len() as u64,
            entries_upto,
        });
    }
    if recovered.replay.lacks_entries() {
        return Err(missing(sequences.first().map_or(1, |first| first - 1)));
    }
    for &sequence in obsolete {
        directory
            .remove(sequence)
            .map_err(at(&directory.segment_path(sequence)))?;
    }
    // An end mark must not become durable before the name of the next segment.
    directory.sync().map_err(&in_directory)?;
    for (nth, offset) in unmarked {
        let held = &recovered.segments[nth];
        held.write_end_mark(offset)
            .map_err(at(&directory.segment_path(held.header.sequence)))?;
    }
    Ok(recovered)
}

/// Separates the segments before a gap from the live ones. Segments are deleted oldest first, but a crash can undo an
/// older deletion and not a newer one. The gap may also be a lost file, so only the replay can show that the segments
/// before it are obsolete.
fn split_at_last_gap(sequences: &[u64]) -> (&[u64], &[u64]) {
    let gap = sequences
        .windows(2)
        .rposition(|pair| pair[0] + 1 != pair[1]);
    sequences.split_at(gap.map_or(0, |before| before + 1))
}

/// Replays a segment's intact batches. Returns their end offset and the highest entry index, or fails with the offset
/// of a record that is undecodable or contradicts earlier records.
fn replay_segment(
    replay: &mut Replay,
    header: &SegmentHeader,
    data: &Bytes,
) -> Result<(u64, Option<u64>), u64> {
    let mut offset = SEGMENT_HEADER_BYTES;
    let mut entries_upto = None;
    loop {
        match parse_batch(data, offset, header) {
            BatchParse::Nothing => return Ok((offset, entries_upto)),
            BatchParse::Senseless { offset } => return Err(offset),
            BatchParse::Batch(batch) => {
                for (at, record) in batch.records {
                    if let Record::Entry(entry) = &record {
                        entries_upto = entries_upto.max(Some(entry.log_id.index));
                    }
                    replay.apply(header.position(at), record).map_err(|_| at)?;
                }
                offset = batch.next;
            }
        }
    }
}

/// Returns the length of the torn tail: the bytes from `offset` through the last non-zero byte.
pub(super) fn torn_bytes(data: &[u8], offset: u64) -> u64 {
    // Most of a segment is usually still zeros, so compare whole blocks.
    const ZEROS: [u8; 4096] = [0; 4096];
    let tail = usize::try_from(offset)
        .ok()
        .and_then(|offset| data.get(offset..))
        .unwrap_or_default();
    let zeros: usize = tail
        .rchunks(ZEROS.len())
        .take_while(|block| ZEROS.starts_with(block))
        .map(<[u8]>::len)
        .sum();
    tail[..tail.len() - zeros]
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(0, |last| last as u64 + 1)
}

/// Returns whether a batch header within the torn range shows that the start of that range was durable.
pub(super) fn was_synced(header: &SegmentHeader, data: &Bytes, torn: Range<u64>) -> bool {
    let position = header.position(torn.start);
    torn.step_by(BATCH_ALIGNMENT as usize)
        .filter_map(|offset| BatchHeader::decode(data, offset, header))
        .any(|batch| batch.synced > position)
}

/// Overwrites `torn` bytes at `offset` with zeros.
fn wipe(file: &File, offset: u64, torn: u64) -> Result<(), segment::Failure> {
    if torn > 0 {
        file.write_all_at(&vec![0; torn as usize], offset)
            .map_err(during(Operation::Write))?;
    }
    Ok(())
}
