//! The file format of an exported session. See `session_file.proto`.

use bytes::Bytes;
use cluster::proto::session_file_record::Record;
use cluster::proto::{HostList, SessionFileEnd, SessionFileRecord};
use common::util::record_file::{Decoder, Encoder, FileError};
use common::util::repeated_fields::RepeatedField;

const MAGIC: [u8; 8] = *b"mcpv8ses";
/// Every repeated field and map in [`SessionFileRecord`].
const REPEATED_FIELDS: &[RepeatedField] = &[
    RepeatedField::of::<(String, String)>(&[1, 5]), // `labels`
    RepeatedField::packed::<u64>(&[2, 4]),          // `constants_used`
    RepeatedField::of::<Vec<u8>>(&[3, 7]),          // `packs`
    RepeatedField::packed::<u64>(&[3, 9, 1]),       // `contributors`
    RepeatedField::of::<HostList>(&[6, 1]),         // `allow_net`
    RepeatedField::of::<String>(&[6, 1, 1]),
    RepeatedField::of::<HostList>(&[6, 2]), // `allow_tools`
    RepeatedField::of::<String>(&[6, 2, 1]),
];

/// Encodes a session file.
pub(crate) struct SessionEncoder(Encoder);

impl SessionEncoder {
    pub fn new() -> Self {
        Self(Encoder::new(MAGIC))
    }

    /// Encodes the next record.
    pub fn record(&mut self, record: Record) -> Bytes {
        self.0.record(&SessionFileRecord {
            record: Some(record),
        })
    }

    /// Encodes the final record, which holds the file's checksum.
    pub fn end(mut self) -> Bytes {
        let sha256 = self.0.sha256();
        self.record(Record::End(SessionFileEnd { sha256 }))
    }
}

/// Decodes a session file.
pub(crate) struct SessionDecoder(Decoder);

impl SessionDecoder {
    /// Creates a decoder. It buffers a whole record in memory, so `record_bytes_max` bounds the record size.
    pub fn new(record_bytes_max: usize) -> Self {
        Self(Decoder::new(MAGIC, record_bytes_max).with_bounded_fields(REPEATED_FIELDS))
    }

    /// Appends bytes to the input buffer.
    pub fn push(&mut self, bytes: &[u8]) {
        self.0.push(bytes);
    }

    /// Returns whether the input buffer is empty, with no partial record left.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the next record once it has fully arrived. Verifies the checksum in the final record.
    pub fn next(&mut self) -> Result<Option<Record>, FileError> {
        let Some(record) = self.0.read::<SessionFileRecord>()? else {
            return Ok(None);
        };
        let record = record.record.ok_or(FileError::Damaged)?;
        if let Record::End(end) = &record {
            self.0.check_end(&end.sha256)?;
        }
        Ok(Some(record))
    }
}
