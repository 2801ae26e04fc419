//! Converts a request body into durable packs.

use std::io::{self, BufReader, Read};
use std::pin::Pin;
use std::time::Duration;

use base::erased::spawn_blocking;
use bytes::Bytes;
use common::caller::Owner;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use stored_data::blobs::ReferenceGuard;
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::io::StreamReader;
use tokio_util::sync::CancellationToken;

use super::{Error, archive};
use crate::gzip;
use crate::gzip::GzipReader;
use crate::workspace::{FileInputs, FilePath, Packer, Workspaces};

/// An upload is aborted if no data arrives for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// Data being uploaded to a workspace.
pub struct Upload {
    /// Whether the body is a single file or an archive.
    pub form: UploadFormat,
    /// The body's length in bytes, if the caller declared it.
    pub length: Option<u64>,
    /// Whether the body was compressed for the transfer, and must be stored decompressed.
    pub is_gzip_encoded: bool,
    /// The streamed request body.
    pub body: BoxStream<'static, io::Result<Bytes>>,
}

/// The format of an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadFormat {
    /// The contents of one file.
    File,
    /// A tar archive, optionally compressed with gzip.
    Archive,
}

impl Upload {
    /// Stores the contents durably. Returns the changes to apply at `path`, and a guard that protects the new blobs.
    pub(super) async fn store(
        self,
        all: &Workspaces,
        owner: &Owner,
        path: FilePath,
    ) -> Result<(FileInputs, ReferenceGuard), Error> {
        let bytes_max = all.bytes_max();
        if self.form == UploadFormat::File && self.length > Some(bytes_max) {
            return Err(Error::TooLarge { bytes_max });
        }
        let body = Body {
            bytes: Box::pin(StreamReader::new(self.body)),
            runtime: Handle::current(),
            stop: CancellationToken::new(),
        };
        let _stops = body.stop.clone().drop_guard();
        let (full, packs) = mpsc::channel(1);
        let encoding = all.pack_encoding();
        let packing = spawn_blocking(move || {
            let mut packer = Packer::new(encoding, |pack| {
                full.blocking_send(pack).map_err(io::Error::other)
            });
            let body: Box<dyn Read> = match self.is_gzip_encoded {
                true => Box::new(GzipReader::new(BufReader::new(body))),
                false => Box::new(body),
            };
            if self.form == UploadFormat::Archive {
                archive::read(decompressed(body)?, &path, bytes_max, &mut packer)?;
            } else if packer.add_file(path, body.take(bytes_max + 1), None, None)? > bytes_max {
                return Err(Error::TooLarge { bytes_max });
            }
            Ok(packer.finish()?)
        });
        let mut packs = ReceiverStream::new(packs);
        let stored = all.store_packs(owner, packs.by_ref().map(Ok).boxed()).await;
        if matches!(stored, Err(sessions::Error::OverQuota(_))) {
            // A client that is still sending would see a broken connection instead of the error.
            while packs.next().await.is_some() {}
        }
        let references = stored?;
        Ok((packing.await.expect("packing does not panic")?, references))
    }
}

/// A blocking reader over an async request body.
struct Body {
    bytes: Pin<Box<dyn AsyncRead + Send>>,
    runtime: Handle,
    /// Cancelled when the request is abandoned.
    stop: CancellationToken,
}

/// Decompresses an archive if it starts like a gzip file.
fn decompressed(mut archive: Box<dyn Read>) -> io::Result<Box<dyn Read>> {
    let mut start = [0; gzip::MAGIC.len()];
    archive.read_exact(&mut start)?;
    let whole = Read::chain(io::Cursor::new(start), archive);
    Ok(match start {
        gzip::MAGIC => Box::new(GzipReader::new(BufReader::new(whole))),
        _ => Box::new(whole),
    })
}

impl Read for Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = async { tokio::time::timeout(IDLE_TIMEOUT, self.bytes.read(buffer)).await? };
        let read = self.runtime.block_on(self.stop.run_until_cancelled(read));
        read.unwrap_or(Err(io::ErrorKind::ConnectionAborted.into()))
    }
}
