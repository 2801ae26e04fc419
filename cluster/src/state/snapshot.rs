//! The snapshot file format.
//!
//! All numbers are little-endian.
//!
//! ```text
//! snapshot  "mcpv8snp"  version u32  header_bytes u32  header (SnapshotHeader)  rows  end
//! row       key_bytes u32 (never 0)  value_bytes u32  key  value
//! end       0 u32  state hash (32 bytes)
//! ```
//!
//! The file's digest is sent separately and checked by the receiver. The state hash is recomputed from the rows as
//! they are read.

use std::fs::File;
use std::io::{BufReader, Read as _};
use std::sync::Arc;

use prost::Message as _;

use super::hash::StateHash;
use super::progress::Operation;
use super::snapshot_file::{SnapshotFile, SnapshotWriter};
use super::snapshots::Snapshot;
use super::store::{Header, SnapshotFault, StateView, Store, StoreError};
use super::table::Table;
use crate::proto;
use crate::types::SnapshotMeta;

const MAGIC: [u8; 8] = *b"mcpv8snp";
const VERSION: u32 = 1;
/// Maximum header size in bytes, enough for a very large membership.
const HEADER_BYTES_MAX: u32 = 16 << 20;
/// Maximum size of a key or a value in bytes, above that of any valid row.
const ROW_BYTES_MAX: u32 = 1 << 20;
/// Size of each write to the file, in bytes.
const CHUNK_BYTES: usize = 1 << 20;

/// Writes a snapshot of the current state. Fails with `NoRoom` or `NoInodes` if the disk has too little free space.
pub(super) fn write(store: &Arc<Store>) -> Result<Snapshot, StoreError> {
    let into = store.snapshots();
    let view = store.view()?;
    let meta = SnapshotMeta {
        last_log_id: view.header.last_applied,
        last_membership: view.header.membership.clone(),
    };
    let operation = store
        .operations
        .start("writing a snapshot", view.header.rows(), "rows");
    let mut writer = SnapshotWriter::create(into.path()).map_err(|error| {
        if base::files::is_out_of_space(&error) {
            StoreError::NoInodes
        } else {
            error.into()
        }
    })?;
    write_parts(view, &operation, |part| {
        // Never fill the disk: the log needs the remaining space.
        into.require_free_space(part.len() as u64)?;
        Ok(writer.write(part)?)
    })
    .map_err(|error| match error {
        // Require 25% more than was written this time, so that only a few attempts can fail.
        StoreError::NoRoom { needed_bytes } => StoreError::NoRoom {
            needed_bytes: writer.size() / 4 * 5 + needed_bytes,
        },
        error => error,
    })?;
    Ok(Snapshot {
        meta,
        snapshot: writer.finish()?,
    })
}

fn write_parts(
    mut view: StateView,
    operation: &Operation,
    mut write: impl FnMut(&[u8]) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let header = proto::SnapshotHeader {
        last_applied: view.header.last_applied.as_ref().map(Into::into),
        membership: Some((&view.header.membership).into()),
        rows: view.header.counts.values().sum(),
    }
    .encode_to_vec();
    let mut chunk = Vec::with_capacity(CHUNK_BYTES + (64 << 10));
    chunk.extend_from_slice(&MAGIC);
    chunk.extend_from_slice(&VERSION.to_le_bytes());
    put_length(&mut chunk, header.len());
    chunk.extend_from_slice(&header);
    for row in &mut view {
        operation.advance(1);
        let (key, value) = row?;
        put_length(&mut chunk, key.len());
        put_length(&mut chunk, value.len());
        chunk.extend_from_slice(&key);
        chunk.extend_from_slice(&value);
        if chunk.len() >= CHUNK_BYTES {
            write(&chunk)?;
            chunk.clear();
        }
    }
    put_length(&mut chunk, 0);
    chunk.extend_from_slice(&view.header.hash.to_bytes());
    write(&chunk)
}

fn put_length(chunk: &mut Vec<u8>, length: usize) {
    let length = u32::try_from(length).expect("row and header sizes are bounded");
    chunk.extend_from_slice(&length.to_le_bytes());
}

/// Reads and verifies a whole snapshot. Returns its log index, state hash and blob records.
pub fn read_snapshot(
    file: &SnapshotFile,
) -> Result<(u64, StateHash, Vec<proto::BlobRecord>), StoreError> {
    let mut reader = SnapshotReader::open(file)?;
    let meta = reader.meta()?;
    let (mut hash, mut blobs) = (StateHash::default(), Vec::new());
    while let Some((key, value)) = reader.next_row()? {
        hash.add(&key, &value);
        if Table::of(&key) == Some(Table::Blobs) {
            let record = proto::BlobRecord::decode(&value[..]);
            blobs.push(record.map_err(|source| StoreError::malformed(&key, source))?);
        }
    }
    reader.check_hash(hash)?;
    Ok((meta.last_log_id.map_or(0, |it| it.index), hash, blobs))
}

/// Reads the blob records of a snapshot, in hash order, without holding them all in memory.
pub struct SnapshotBlobs {
    reader: SnapshotReader,
    count: u64,
    remaining: u64,
}

impl SnapshotBlobs {
    /// Verifies a whole snapshot, and counts its rows in `operation`. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the snapshot is corrupt or cannot be read.
    pub fn open(file: &SnapshotFile, operation: &Operation) -> Result<Self, StoreError> {
        let mut reader = SnapshotReader::open(file)?;
        reader.meta()?;
        let mut hash = StateHash::default();
        let mut count = 0;
        while let Some((key, value)) = reader.next_row()? {
            hash.add(&key, &value);
            count += u64::from(Table::of(&key) == Some(Table::Blobs));
            operation.advance(1);
        }
        reader.check_hash(hash)?;
        let mut reader = SnapshotReader::open(file)?;
        reader.meta()?;
        Ok(Self {
            reader,
            count,
            remaining: count,
        })
    }

    /// Returns the number of all blob records.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Reads up to `limit` more records. Blocks on disk I/O.
    ///
    /// # Errors
    /// Fails if the snapshot is corrupt or cannot be read.
    pub fn read(&mut self, limit: usize) -> Result<Vec<proto::BlobRecord>, StoreError> {
        let mut records = Vec::new();
        while self.remaining > 0 && records.len() < limit {
            let (key, value) = self.reader.next_row()?.ok_or(SnapshotFault::Length)?;
            if Table::of(&key) == Some(Table::Blobs) {
                let record = proto::BlobRecord::decode(&value[..]);
                records.push(record.map_err(|source| StoreError::malformed(&key, source))?);
                self.remaining -= 1;
            }
        }
        Ok(records)
    }
}

/// A key and its value.
type Row = (Vec<u8>, Vec<u8>);

/// Reads a snapshot file sequentially.
pub(super) struct SnapshotReader {
    file: BufReader<File>,
    last_key: Vec<u8>,
    /// The number of rows, once the header has been read.
    rows: u64,
    source: SnapshotFile,
}

impl SnapshotReader {
    /// Opens the snapshot at its start.
    pub fn open(snapshot: &SnapshotFile) -> Result<Self, StoreError> {
        let file = BufReader::with_capacity(CHUNK_BYTES, snapshot.open()?);
        Ok(Self {
            file,
            last_key: Vec::new(),
            rows: 0,
            source: snapshot.clone(),
        })
    }

    /// Reads the header and checks it against `meta`. The returned header has no rows counted or hashed yet.
    pub fn header(&mut self, meta: &SnapshotMeta) -> Result<Header, StoreError> {
        if self.meta()? != *meta {
            return Err(SnapshotFault::Header.into());
        }
        Ok(Header {
            last_applied: meta.last_log_id,
            membership: meta.last_membership.clone(),
            ..Header::default()
        })
    }

    /// Reads the header and returns the snapshot's log position and membership.
    pub fn meta(&mut self) -> Result<SnapshotMeta, StoreError> {
        let mut magic = [0; 8];
        self.fill(&mut magic)?;
        if magic != MAGIC || self.length()? != VERSION {
            return Err(SnapshotFault::NoSnapshot.into());
        }
        let bytes = self.bytes(HEADER_BYTES_MAX, SnapshotFault::Length)?;
        let message = proto::SnapshotHeader::decode(&bytes[..]);
        let message = message.map_err(|_| SnapshotFault::Header)?;
        self.rows = message.rows;
        let last_log_id = message.last_applied.map(TryInto::try_into).transpose()?;
        let membership = message.membership.map(TryInto::try_into).transpose()?;
        Ok(SnapshotMeta {
            last_log_id,
            last_membership: membership.unwrap_or_default(),
        })
    }

    /// Returns the number of rows that the header announces.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Reads the next row, or returns `None` after the last one.
    pub fn next_row(&mut self) -> Result<Option<Row>, StoreError> {
        let key_bytes = self.length()?;
        if key_bytes == 0 {
            return Ok(None);
        }
        let value_bytes = self.length()?;
        if key_bytes > ROW_BYTES_MAX || value_bytes > ROW_BYTES_MAX {
            return Err(SnapshotFault::Row.into());
        }
        let key = self.exactly(key_bytes)?;
        let value = self.exactly(value_bytes)?;
        if Table::of(&key).is_none() || key <= self.last_key {
            return Err(SnapshotFault::Row.into());
        }
        self.last_key.clone_from(&key);
        self.source.count_read_row();
        Ok(Some((key, value)))
    }

    /// Checks that the stored hash equals `found` and that no data follows it. Call this after the last row.
    pub fn check_hash(mut self, found: StateHash) -> Result<(), StoreError> {
        let mut bytes = [0; 32];
        self.fill(&mut bytes)?;
        let written = StateHash::try_from(&bytes[..])?;
        if written != found {
            return Err(SnapshotFault::Hash { found, written }.into());
        }
        let mut more = [0];
        match self.file.read(&mut more)? {
            0 => Ok(()),
            _ => Err(SnapshotFault::Length.into()),
        }
    }

    fn length(&mut self) -> Result<u32, StoreError> {
        let mut bytes = [0; 4];
        self.fill(&mut bytes)?;
        Ok(u32::from_le_bytes(bytes))
    }

    fn bytes(&mut self, most: u32, fault: SnapshotFault) -> Result<Vec<u8>, StoreError> {
        let length = self.length()?;
        if length > most {
            return Err(fault.into());
        }
        self.exactly(length)
    }

    fn exactly(&mut self, length: u32) -> Result<Vec<u8>, StoreError> {
        let mut bytes = vec![0; length as usize];
        self.fill(&mut bytes)?;
        Ok(bytes)
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), StoreError> {
        self.file
            .read_exact(bytes)
            .map_err(|error| match error.kind() {
                std::io::ErrorKind::UnexpectedEof => SnapshotFault::Length.into(),
                _ => StoreError::from(error),
            })
    }
}
