//! One side of a forwarded connection, and the relay between two sides.

use std::io;
use std::pin::{Pin, pin};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Sink, SinkExt as _, StreamExt as _, sink, stream};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio_util::io::ReaderStream;
use tokio_util::sync::CancellationToken;

/// Maximum size of a chunk, and thus of a WebSocket message.
pub const CHUNK_BYTES_MAX: usize = 64 << 10;
/// How long a server's response is still passed on after the server has stopped reading.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The chunks that one side sends.
pub type ChunkSource<'a> = BoxStream<'a, io::Result<Bytes>>;
/// Takes the chunks for one side, and waits while that side is not reading.
pub type ChunkSink<'a> = Pin<Box<dyn Sink<Bytes, Error = io::Error> + Send + 'a>>;

/// One side of a connection. An empty chunk ends its direction, so that a broken transport is never taken for an end.
pub struct Pipe<'a> {
    /// What this side sends. After the empty chunk, a server's stream ends once the server has received everything.
    pub source: ChunkSource<'a>,
    /// What this side receives.
    pub sink: ChunkSink<'a>,
}

impl<'a> Pipe<'a> {
    /// Wraps a byte stream, such as a socket.
    pub fn of_socket(socket: impl AsyncRead + AsyncWrite + Send + 'a) -> Self {
        let (reader, writer) = tokio::io::split(socket);
        let end = stream::iter([Ok(Bytes::new())]);
        let source = ReaderStream::with_capacity(reader, CHUNK_BYTES_MAX).chain(end);
        let sink = sink::unfold(writer, |mut writer, chunk: Bytes| async move {
            if chunk.is_empty() {
                // This fails if the peer has already closed the connection, and then the peer needs no notice.
                let _ = writer.shutdown().await;
            } else {
                writer.write_all(&chunk).await?;
                writer.flush().await?;
            }
            Ok::<_, io::Error>(writer)
        });
        Self {
            source: source.boxed(),
            sink: Box::pin(sink),
        }
    }
}

/// Passes chunks in both directions until both have ended.
///
/// # Errors
/// Either side broke off, so some bytes may not have arrived.
pub async fn relay(mut client: Pipe<'_>, mut server: Pipe<'_>) -> io::Result<()> {
    let response_ended = CancellationToken::new();
    let request = async {
        loop {
            let chunk = next_chunk(&mut client.source).await?;
            let is_end = chunk.is_empty();
            if let Err(error) = server.sink.send(chunk).await {
                // A server may respond and close without reading the whole request.
                let ended = response_ended.cancelled();
                let _ = tokio::time::timeout(LAST_RESPONSE_TIMEOUT, ended).await;
                return Err(error);
            }
            if is_end {
                break;
            }
        }
        // Notice a client that disconnects while it waits for the response.
        let disconnected = pin!(require_silence(&mut client.source));
        let outcome = response_ended.run_until_cancelled(disconnected).await;
        if !response_ended.is_cancelled() {
            outcome.transpose()?;
        }
        Ok(())
    };
    let response = async {
        loop {
            let chunk = next_chunk(&mut server.source).await?;
            let is_end = chunk.is_empty();
            client.sink.send(chunk).await?;
            if is_end {
                break;
            }
        }
        response_ended.cancel();
        require_silence(&mut server.source).await
    };
    tokio::try_join!(response, request).map(drop)
}

async fn next_chunk(source: &mut ChunkSource<'_>) -> io::Result<Bytes> {
    source.next().await.unwrap_or_else(|| {
        let reason = "the connection was closed before the end of its data";
        Err(io::Error::new(io::ErrorKind::UnexpectedEof, reason))
    })
}

/// Waits for the end of a stream whose direction has ended.
async fn require_silence(source: &mut ChunkSource<'_>) -> io::Result<()> {
    match source.next().await.transpose()? {
        None => Ok(()),
        Some(_) => Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "a message followed the empty message that ended its direction",
        )),
    }
}
