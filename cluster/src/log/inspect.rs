//! Read-only inspection of a log directory, for operators.

use std::path::{Path, PathBuf};
use std::vec;

use super::error::OpenError;
use super::format::{BatchParse, Record, SEGMENT_HEADER_BYTES, parse_batch};
use super::recovery::{load, torn_bytes, was_synced};
use super::segment;

/// A record and its location.
#[derive(Clone, Debug, PartialEq)]
pub struct InspectedRecord {
    /// The number of the record's segment.
    pub segment: u64,
    /// The record's offset in the segment file.
    pub offset: u64,
    /// The decoded record.
    pub record: Record,
}

/// Iterates over all records of a log directory in write order, including superseded ones.
/// A torn tail in the last segment is skipped.
pub struct Inspection {
    directory: PathBuf,
    segments: vec::IntoIter<u64>,
    records: vec::IntoIter<InspectedRecord>,
}

/// Starts reading a log. This writes nothing and takes no lock, so on a running node it may miss a batch that is
/// being written.
///
/// # Errors
/// Fails if the directory cannot be listed.
pub fn inspect(directory: &Path) -> Result<Inspection, OpenError> {
    Ok(Inspection {
        directory: directory.to_owned(),
        segments: segment::list(directory)?.into_iter(),
        records: Vec::new().into_iter(),
    })
}

/// Whether recovery would reject the log of a running node. Blocks while it reads all segments.
pub(crate) fn is_damaged(directory: &Path) -> bool {
    let find = || match verify(directory) {
        Err(OpenError::Corrupt { segment, offset }) => Some((segment, offset)),
        // A purge can delete a segment at any time.
        _ => None,
    };
    // A batch that is being written looks damaged, but not twice.
    find().is_some_and(|first| find() == Some(first))
}

fn verify(directory: &Path) -> Result<(), OpenError> {
    let mut previous_end = None;
    for sequence in segment::list(directory)? {
        let segment = segment::segment_path(directory, sequence);
        let (header, data) = load(&segment, sequence)?;
        if previous_end.is_some_and(|end| end != header.base) {
            return Err(OpenError::Corrupt { segment, offset: 0 });
        }
        let mut offset = SEGMENT_HEADER_BYTES;
        while let BatchParse::Batch(batch) = parse_batch(&data, offset, &header) {
            offset = batch.next;
        }
        if was_synced(&header, &data, offset..offset + torn_bytes(&data, offset)) {
            return Err(OpenError::Corrupt { segment, offset });
        }
        previous_end = Some(header.position(offset));
    }
    Ok(())
}

impl Inspection {
    fn load(&self, sequence: u64) -> Result<Vec<InspectedRecord>, OpenError> {
        let path = segment::segment_path(&self.directory, sequence);
        let (header, data) = load(&path, sequence)?;
        let mut inspected = Vec::new();
        let mut offset = SEGMENT_HEADER_BYTES;
        loop {
            match parse_batch(&data, offset, &header) {
                BatchParse::Nothing => return Ok(inspected),
                BatchParse::Senseless { offset } => {
                    return Err(OpenError::Corrupt {
                        segment: path,
                        offset,
                    });
                }
                BatchParse::Batch(batch) => {
                    offset = batch.next;
                    inspected.extend(batch.records.into_iter().map(|(offset, record)| {
                        InspectedRecord {
                            segment: sequence,
                            offset,
                            record,
                        }
                    }));
                }
            }
        }
    }
}

impl Iterator for Inspection {
    type Item = Result<InspectedRecord, OpenError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(inspected) = self.records.next() {
                return Some(Ok(inspected));
            }
            let sequence = self.segments.next()?;
            match self.load(sequence) {
                Ok(records) => self.records = records.into_iter(),
                Err(error) => return Some(Err(error)),
            }
        }
    }
}
