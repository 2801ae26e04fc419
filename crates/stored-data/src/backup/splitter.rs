//! Splits a backup stream into separately stored blobs and a file that references them.

use std::collections::VecDeque;

use bytes::Bytes;
use cluster::proto::backup_record::Record;
use cluster::proto::{BackupBlob, BackupEnd, BackupHeader, BackupLosses, BackupRecord};
use common::util::record_file::{Decoder, Encoder, FileError};
use storage::BlobId;

use super::Error;
use super::file::{MAGIC, RECORD_BYTES_MAX};

/// One output of the split.
pub(super) enum SplitOutput {
    /// The next bytes of the backup file.
    File(Bytes),
    /// A complete blob. The file record that references it comes next.
    Blob(BlobId, Bytes),
}

/// Splits a backup stream incrementally.
pub(super) struct BackupSplitter {
    decoder: Decoder,
    encoder: Encoder,
    header: Option<BackupHeader>,
    losses: Option<BackupLosses>,
    /// The blob being received, and its data so far.
    coming: Option<(BackupBlob, Vec<u8>)>,
    sorted: VecDeque<SplitOutput>,
    ended: bool,
}

impl BackupSplitter {
    pub fn new() -> Self {
        Self {
            decoder: Decoder::new(MAGIC, RECORD_BYTES_MAX),
            encoder: Encoder::new(MAGIC),
            header: None,
            losses: None,
            coming: None,
            sorted: VecDeque::new(),
            ended: false,
        }
    }

    /// Appends input bytes.
    pub fn push(&mut self, chunk: &[u8]) {
        self.decoder.push(chunk);
    }

    /// The backup's header, once it has been received.
    pub fn header(&self) -> Option<&BackupHeader> {
        self.header.as_ref()
    }

    /// What a partial backup lacks, once it has ended.
    pub fn losses(&self) -> Option<&BackupLosses> {
        self.losses.as_ref()
    }

    /// Whether the whole backup has been received and all output has been returned.
    pub fn has_ended(&self) -> bool {
        self.ended && self.sorted.is_empty()
    }

    /// Returns the next output, or `None` if more input is needed or the backup has ended.
    ///
    /// # Errors
    /// The input is not a backup, or is damaged.
    pub fn next(&mut self) -> Result<Option<SplitOutput>, Error> {
        while self.sorted.is_empty() && !self.ended {
            let Some(record) = self.decoder.read::<BackupRecord>()? else {
                return Ok(None);
            };
            self.split_record(record.record.ok_or(FileError::Damaged)?)?;
        }
        Ok(self.sorted.pop_front())
    }

    fn split_record(&mut self, record: Record) -> Result<(), Error> {
        if let Record::Data(data) = &record {
            let (_, bytes) = self.coming.as_mut().ok_or(FileError::Damaged)?;
            bytes.extend_from_slice(data);
            return Ok(());
        }
        if let Some((blob, bytes)) = self.coming.take() {
            let id = BlobId::of(&bytes);
            if id.0[..] != blob.hash || bytes.len() as u64 != blob.size {
                return Err(FileError::Damaged.into());
            }
            self.sorted.push_back(SplitOutput::Blob(id, bytes.into()));
            let beside = true;
            self.write(Record::Blob(BackupBlob { beside, ..blob }));
        }
        match record {
            Record::Blob(blob) if !blob.beside && !blob.omitted => {
                self.coming = Some((blob, Vec::new()))
            }
            Record::Header(header) => {
                self.header = Some(header.clone());
                self.write(Record::Header(header));
            }
            Record::Losses(losses) => {
                self.losses = Some(losses.clone());
                self.write(Record::Losses(losses));
            }
            Record::End(end) => {
                self.decoder.check_end(&end.sha256)?;
                let sha256 = self.encoder.sha256();
                self.write(Record::End(BackupEnd { sha256 }));
                self.ended = true;
            }
            record => self.write(record),
        }
        Ok(())
    }

    fn write(&mut self, record: Record) {
        let record = Some(record);
        let bytes = self.encoder.record(&BackupRecord { record });
        self.sorted.push_back(SplitOutput::File(bytes));
    }
}
