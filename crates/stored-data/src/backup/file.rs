//! Reads backup files. All functions block.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use cluster::archive::SnapshotSummary;
use cluster::proto::backup_record::Record;
use cluster::proto::{BackupHeader, BackupLosses, BackupRecord};
use cluster::state::{SnapshotFile, SnapshotWriter};
use common::util::record_file::{Decoder, FileError};
use storage::{BlobId, LocalBlobs};

use super::{Error, Source, scratch};
use crate::blobs::BLOB_BYTES_MAX;

pub(super) const MAGIC: [u8; 8] = *b"mcpv8bak";
/// Size of the chunks into which the state and blobs are split.
pub(super) const CHUNK_BYTES: usize = 1 << 20;

/// Maximum size of a record: one chunk plus framing.
pub(super) const RECORD_BYTES_MAX: usize = CHUNK_BYTES + 4096;

/// A summary of a backup's contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The cluster id, in hex.
    pub cluster_id: String,
    /// Index of the last log entry that the backup includes.
    pub index: u64,
    /// The hash of the state, in hex.
    pub state_hash: String,
    /// When the backup was taken, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// The mcp-v8 version that took the backup.
    pub version: String,
    /// Number of blobs.
    pub blobs: u64,
    /// Total size of the blobs, in bytes.
    pub blob_bytes: u64,
    /// The blobs of which the cluster had no copy, whether or not anything needs them.
    pub omitted: Vec<BlobId>,
    /// What the backup lacks, if it is partial.
    pub losses: Option<BackupLosses>,
}

/// A part of a backup. Parts are read in file order.
pub(super) enum Part {
    /// The complete state snapshot.
    State(Box<(SnapshotFile, SnapshotSummary)>),
    /// A complete blob, verified against its id.
    Blob(BlobId, Vec<u8>),
}

/// Reads a backup, passes each part to `take`, and finally checks that the backup is complete. The state snapshot is
/// written into `directory`, which must exist.
pub(super) fn read(
    source: &Source,
    directory: &Path,
    mut take: impl FnMut(Part) -> Result<(), Error>,
) -> Result<Summary, Error> {
    let mut records = Records::open(source.path())?;
    let Some(Record::Header(header)) = records.next()? else {
        return Err(FileError::Damaged.into());
    };
    let at = |source| Error::Io {
        path: directory.to_owned(),
        source,
    };
    let mut writer = SnapshotWriter::create(directory).map_err(at)?;
    let mut record = records.next()?;
    while let Some(Record::State(chunk)) = record {
        writer.write(&chunk).map_err(at)?;
        record = records.next()?;
    }
    let state = writer.finish().map_err(at)?;
    let contents = SnapshotSummary::of(&state)?;
    let mut missing: BTreeSet<Vec<u8>> = contents.blobs.iter().map(|it| it.hash.clone()).collect();
    let mut summary = summary(&header, &contents);
    take(Part::State(Box::new((state, contents))))?;
    while let Some(Record::Blob(blob)) = record {
        let size = usize::try_from(blob.size).map_err(|_| FileError::Damaged)?;
        record = records.next()?;
        if blob.omitted {
            missing.remove(&blob.hash);
            summary
                .omitted
                .push(BlobId::try_from(&blob.hash[..]).map_err(|_| FileError::Damaged)?);
            continue;
        }
        let mut bytes = match blob.beside {
            true => {
                let id = BlobId::try_from(&blob.hash[..]).map_err(|_| FileError::Damaged)?;
                source.shared(id)?
            }
            false => Vec::new(),
        };
        while let Some(Record::Data(data)) = record {
            if bytes.len() + data.len() > size {
                return Err(FileError::Damaged.into());
            }
            bytes.extend_from_slice(&data);
            record = records.next()?;
        }
        let id = BlobId::of(&bytes);
        if id.0[..] != blob.hash || bytes.len() != size {
            return Err(FileError::Damaged.into());
        }
        missing.remove(&blob.hash);
        summary.blobs += 1;
        summary.blob_bytes += blob.size;
        take(Part::Blob(id, bytes))?;
    }
    if let Some(Record::Losses(losses)) = record {
        summary.losses = Some(losses);
        record = records.next()?;
    }
    match record {
        Some(Record::End(end)) => records.end(&end.sha256)?,
        _ => return Err(FileError::Damaged.into()),
    }
    match missing.first() {
        None => Ok(summary),
        Some(hash) => {
            let id = BlobId::try_from(&hash[..]).map_err(|_| FileError::Damaged)?;
            Err(Error::Incomplete { id })
        }
    }
}

/// Reads a backup's header without verifying it.
pub(super) fn header(path: &Path) -> Result<BackupHeader, Error> {
    match Records::open(path)?.next()? {
        Some(Record::Header(header)) => Ok(header),
        _ => Err(FileError::Damaged.into()),
    }
}

/// Returns what a backup lacks, or `None` if it claims to be complete.
pub(super) fn losses(path: &Path) -> Result<Option<BackupLosses>, Error> {
    let mut records = Records::open(path)?;
    loop {
        match records.next()? {
            Some(Record::Losses(losses)) => return Ok(Some(losses)),
            Some(Record::End(_)) => return Ok(None),
            _ => {}
        }
    }
}

/// Copies the `wanted` blobs that are intact in the file itself to `into`, and removes them from the set. A damaged
/// file is read as far as possible.
pub(super) fn extract_blobs(
    path: &Path,
    wanted: &mut BTreeSet<BlobId>,
    into: &LocalBlobs,
) -> Result<(), Error> {
    let mut records = Records::open(path)?;
    let mut current = None::<(BlobId, Vec<u8>)>;
    while !wanted.is_empty() {
        let record = records.next();
        if let Ok(Some(Record::Data(data))) = &record {
            if let Some((_, bytes)) = current
                .as_mut()
                .filter(|(_, bytes)| bytes.len() < BLOB_BYTES_MAX)
            {
                bytes.extend_from_slice(data);
            }
            continue;
        }
        if let Some((id, bytes)) = current
            .take()
            .filter(|(id, bytes)| BlobId::of(bytes) == *id)
        {
            into.put_blocking(&id, &bytes)?;
            wanted.remove(&id);
        }
        match record {
            Ok(Some(Record::Blob(blob))) => {
                let id = BlobId::try_from(&blob.hash[..]).ok();
                current = id
                    .filter(|id| wanted.contains(id))
                    .map(|id| (id, Vec::new()));
            }
            Ok(Some(Record::End(_))) | Err(Error::File(_)) => break,
            Ok(_) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Lists the ids of a backup's blobs without verifying them.
pub(super) fn blob_ids(path: &Path) -> Result<Vec<BlobId>, Error> {
    let mut records = Records::open(path)?;
    let mut names = Vec::new();
    loop {
        match records.next()? {
            Some(Record::Blob(blob)) => {
                names.push(BlobId::try_from(&blob.hash[..]).map_err(|_| FileError::Damaged)?);
            }
            Some(Record::End(_)) => return Ok(names),
            _ => {}
        }
    }
}

/// Reads and verifies a whole backup, and returns its summary.
///
/// # Errors
/// The file is unreadable, damaged, truncated or not a backup, or one of its blobs is missing.
pub fn verify(source: &Source) -> Result<Summary, Error> {
    read(source, scratch()?.path(), |_| Ok(()))
}

fn summary(header: &BackupHeader, contents: &SnapshotSummary) -> Summary {
    Summary {
        cluster_id: common::util::hex::encode(&header.cluster_id),
        index: contents.index,
        state_hash: common::util::hex::encode(&contents.hash.to_bytes()),
        created_ms: header.created_ms,
        version: header.version.clone(),
        blobs: 0,
        blob_bytes: 0,
        omitted: Vec::new(),
        losses: None,
    }
}

struct Records<'a> {
    path: &'a Path,
    file: File,
    decoder: Decoder,
    piece: Vec<u8>,
}

impl<'a> Records<'a> {
    fn open(path: &'a Path) -> Result<Self, Error> {
        let file = File::open(path).map_err(|source| Error::Io {
            path: path.to_owned(),
            source,
        })?;
        Ok(Self {
            path,
            file,
            decoder: Decoder::new(MAGIC, RECORD_BYTES_MAX),
            piece: vec![0; CHUNK_BYTES],
        })
    }

    fn next(&mut self) -> Result<Option<Record>, Error> {
        loop {
            if let Some(record) = self.decoder.read::<BackupRecord>()? {
                return Ok(record.record);
            }
            let read = self.file.read(&mut self.piece);
            let bytes = read.map_err(|source| Error::Io {
                path: self.path.to_owned(),
                source,
            })?;
            if bytes == 0 {
                return Err(FileError::Damaged.into());
            }
            self.decoder.push(&self.piece[..bytes]);
        }
    }

    /// Checks the end record's hash of all preceding data, and that nothing follows it.
    fn end(mut self, sha256: &[u8]) -> Result<(), Error> {
        self.decoder.check_end(sha256)?;
        let more = self.file.read(&mut self.piece);
        let more = more.map_err(|source| Error::Io {
            path: self.path.to_owned(),
            source,
        })?;
        match more == 0 && self.decoder.is_empty() {
            true => Ok(()),
            false => Err(FileError::Damaged.into()),
        }
    }
}
