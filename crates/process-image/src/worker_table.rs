//! Reads the mapping table that a worker maintains in its own memory.

use std::io;
use std::ops::Range;

use worker_protocol::layout::{
    STACK_BYTES, STACK_START, TABLE_BYTES, TABLE_ENTRY_BYTES, TABLE_HEADER_BYTES, TABLE_START,
};

use crate::mapping_table::{Bounds, Mapping, MappingError, MappingTable, Protection};
use crate::process::ProcessMemory;

/// An error while reading a worker's mapping table.
#[derive(Debug, thiserror::Error)]
pub enum TableError {
    /// Reading the process failed.
    #[error("cannot read the process's memory")]
    Io(#[from] io::Error),
    /// The mappings are invalid.
    #[error(transparent)]
    Mappings(#[from] MappingError),
    /// A mapping has unknown protection bits.
    #[error("invalid protection bits {bits:#x}")]
    Protection {
        /// The protection bits.
        bits: u64,
    },
}

impl ProcessMemory {
    /// Reads an idle worker's mapping table and adds the mappings that it omits: the global variables
    /// (`bounds.segments`), the stack and the table itself. The table is untrusted, like all data from a worker, so it
    /// is validated.
    ///
    /// # Errors
    /// Fails if the process cannot be read or its table is invalid.
    pub fn table(&self, bounds: &Bounds) -> Result<MappingTable, TableError> {
        let mut length = [0; 8];
        self.read_at(&mut length, TABLE_START as u64)?;
        let count = u64::from_le_bytes(length);
        let mappings_max = bounds.mappings_max;
        if count > mappings_max as u64 {
            return Err(MappingError::TooMany {
                count,
                mappings_max,
            }
            .into());
        }
        let mut bytes = vec![0; count as usize * TABLE_ENTRY_BYTES];
        self.read_at(&mut bytes, (TABLE_START + TABLE_HEADER_BYTES) as u64)?;
        let fixed = |range: Range<u64>| Mapping {
            start: range.start,
            end: range.end,
            protection: Protection::READ_WRITE,
        };
        let of = |start: usize, bytes: usize| start as u64..(start + bytes) as u64;
        let mut mappings: Vec<Mapping> = bounds.segments.iter().cloned().map(fixed).collect();
        mappings.push(fixed(of(STACK_START, STACK_BYTES)));
        mappings.push(fixed(of(TABLE_START, TABLE_BYTES)));
        for entry in bytes.chunks_exact(TABLE_ENTRY_BYTES) {
            let word = |index: usize| {
                let bytes = entry[index * 8..].first_chunk();
                u64::from_le_bytes(*bytes.expect("three words"))
            };
            let bits = word(2);
            mappings.push(Mapping {
                start: word(0),
                end: word(1),
                protection: Protection::from_bits(bits).ok_or(TableError::Protection { bits })?,
            });
        }
        Ok(MappingTable::check(mappings, bounds)?)
    }
}
