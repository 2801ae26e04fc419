//! The follower's side of a snapshot transfer: writes the chunks to a file, which is kept only if it is complete.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::erased::spawn_blocking;
use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tonic::{Code, Status};

use super::ConvertError;
use crate::proto::snapshot_chunk::Part;
use crate::proto::{SnapshotBegin, SnapshotChunk};
use crate::state::{SnapshotFile, SnapshotWriter};

/// How long an installation may read no row. It also waits for a compaction to end, and syncs the new database.
const INSTALL_STALL_TIMEOUT: Duration = Duration::from_secs(600);

/// Receiving a snapshot failed.
#[derive(Debug, thiserror::Error)]
pub enum ReceiveError {
    /// The sender stopped sending chunks.
    #[error("no snapshot chunk arrived for {waited:?}")]
    Idle {
        /// How long the receiver waited for the next chunk.
        waited: Duration,
    },
    /// The installation stopped making progress.
    #[error("the snapshot's installation made no progress for {INSTALL_STALL_TIMEOUT:?}")]
    Stalled,
    /// The connection failed.
    #[error("the snapshot stream failed: {0}")]
    Broken(Box<Status>),
    /// The stream ended before the snapshot was complete.
    #[error("the snapshot was truncated after {received} of {announced} bytes")]
    Cut {
        /// The number of bytes received.
        received: u64,
        /// The size that the sender announced, in bytes.
        announced: u64,
    },
    /// The sender sent more data than it announced.
    #[error("the snapshot exceeds its announced size of {announced} bytes")]
    TooLong {
        /// The size that the sender announced, in bytes.
        announced: u64,
    },
    /// The received data does not match the sender's digest.
    #[error("the snapshot's SHA-256 digest does not match its data")]
    WrongDigest,
    /// A chunk was empty or arrived out of order.
    #[error("the snapshot's parts are out of order")]
    OutOfOrder,
    /// The snapshot header is malformed.
    #[error("the snapshot header is malformed: {0}")]
    Begin(#[from] ConvertError),
    /// Writing the snapshot file failed.
    #[error("cannot write the snapshot: {0}")]
    Write(#[from] io::Error),
}

impl From<&ReceiveError> for Status {
    fn from(error: &ReceiveError) -> Self {
        let code = match error {
            ReceiveError::Idle { .. } | ReceiveError::Stalled => Code::DeadlineExceeded,
            ReceiveError::Broken(_) => Code::Aborted,
            ReceiveError::Cut { .. } | ReceiveError::WrongDigest => Code::DataLoss,
            ReceiveError::TooLong { .. } | ReceiveError::OutOfOrder | ReceiveError::Begin(_) => {
                Code::InvalidArgument
            }
            // Usually a full disk. This code makes the sender back off before retrying.
            ReceiveError::Write(_) => Code::ResourceExhausted,
        };
        Self::new(code, error.to_string())
    }
}

/// Reads the next part, or returns `None` at the end of the stream.
pub(super) async fn next(
    chunks: &mut (impl Stream<Item = Result<SnapshotChunk, Status>> + Unpin),
    idle: Duration,
) -> Result<Option<Part>, ReceiveError> {
    match timeout(idle, chunks.next()).await {
        Err(_) => Err(ReceiveError::Idle { waited: idle }),
        Ok(None) => Ok(None),
        Ok(Some(Err(status))) => Err(ReceiveError::Broken(Box::new(status))),
        Ok(Some(Ok(chunk))) => chunk.part.map(Some).ok_or(ReceiveError::OutOfOrder),
    }
}

/// Reads the snapshot header, which must be the first part.
pub(super) async fn begin(
    chunks: &mut (impl Stream<Item = Result<SnapshotChunk, Status>> + Unpin),
    idle: Duration,
) -> Result<SnapshotBegin, ReceiveError> {
    match next(chunks, idle).await? {
        Some(Part::Begin(begin)) => Ok(begin),
        _ => Err(ReceiveError::OutOfOrder),
    }
}

/// Waits for an installation for as long as the result of `rows_read` keeps changing.
pub(super) async fn await_install<T>(
    rows_read: impl Fn() -> u64,
    install: impl Future<Output = T>,
) -> Result<T, ReceiveError> {
    let mut install = std::pin::pin!(install);
    loop {
        let before = rows_read();
        match timeout(INSTALL_STALL_TIMEOUT, &mut install).await {
            Ok(result) => return Ok(result),
            Err(_) if rows_read() == before => return Err(ReceiveError::Stalled),
            Err(_) => {}
        }
    }
}

enum WriterMessage {
    Data(Bytes),
    End { digest: Vec<u8> },
}

/// Receives everything after the header. No file is left behind on failure, or if this future is dropped.
pub(super) async fn receive(
    chunks: &mut (impl Stream<Item = Result<SnapshotChunk, Status>> + Unpin),
    announced: u64,
    directory: &Path,
    idle: Duration,
) -> Result<SnapshotFile, ReceiveError> {
    // A blocking thread owns and writes the file, and deletes it if the end marker never arrives.
    let (pieces, queue) = mpsc::channel(2);
    let directory: PathBuf = directory.to_owned();
    let written = spawn_blocking(move || write(&directory, announced, queue));
    let fed = feed(chunks, &pieces, idle).await;
    drop(pieces);
    let written = written.await.map_err(io::Error::other)?;
    // A writer failure also stops the feed, so report it as the cause. Truncation is only a symptom of a feed error.
    match (fed, written) {
        (Err(error), Ok(_) | Err(ReceiveError::Cut { .. })) => Err(error),
        (_, written) => written,
    }
}

async fn feed(
    chunks: &mut (impl Stream<Item = Result<SnapshotChunk, Status>> + Unpin),
    pieces: &mpsc::Sender<WriterMessage>,
    idle: Duration,
) -> Result<(), ReceiveError> {
    while let Some(part) = next(chunks, idle).await? {
        let (chunk, is_last) = match part {
            Part::Begin(_) => return Err(ReceiveError::OutOfOrder),
            Part::Data(data) => (WriterMessage::Data(data), false),
            Part::End(end) => (WriterMessage::End { digest: end.digest }, true),
        };
        let is_gone = pieces.send(chunk).await.is_err();
        if is_last || is_gone {
            break;
        }
    }
    Ok(())
}

fn write(
    directory: &Path,
    announced: u64,
    mut queue: mpsc::Receiver<WriterMessage>,
) -> Result<SnapshotFile, ReceiveError> {
    let mut writer = SnapshotWriter::create(directory)?;
    while let Some(chunk) = queue.blocking_recv() {
        match chunk {
            WriterMessage::Data(data) => {
                if writer.size() + data.len() as u64 > announced {
                    return Err(ReceiveError::TooLong { announced });
                }
                writer.write(&data)?;
            }
            WriterMessage::End { digest } => {
                if writer.size() != announced {
                    break;
                }
                let file = writer.finish()?;
                return if file.digest()[..] == digest[..] {
                    Ok(file)
                } else {
                    Err(ReceiveError::WrongDigest)
                };
            }
        }
    }
    Err(ReceiveError::Cut {
        received: writer.size(),
        announced,
    })
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_installation_times_out_only_without_progress() {
        let started = Instant::now();
        let slow = await_install(
            || started.elapsed().as_secs(),
            sleep(20 * INSTALL_STALL_TIMEOUT),
        );
        assert!(slow.await.is_ok());

        let started = Instant::now();
        let stuck = await_install(
            || started.elapsed().as_secs().min(5),
            std::future::pending::<()>(),
        );
        assert!(matches!(stuck.await, Err(ReceiveError::Stalled)));
        assert_eq!(started.elapsed(), 2 * INSTALL_STALL_TIMEOUT);
    }
}
