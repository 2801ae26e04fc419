//! The WebSocket of a forwarded connection, for the node and for the command line.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{SplitSink, SplitStream};
use futures::{FutureExt as _, SinkExt as _, StreamExt as _, sink, stream};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use runs::ports::{CHUNK_BYTES_MAX, Pipe, relay};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

/// An idle socket is pinged this often, so that proxies leave it open and a vanished peer is noticed.
const PING_PERIOD: Duration = Duration::from_secs(15);
/// How long a client may take to read the rest of a complete connection. Closing the socket earlier could reset it.
const LINGER_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a peer gets to read why its connection was aborted.
const ABORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The space that RFC 6455 leaves for the reason in a close frame.
const REASON_BYTES_MAX: usize = 123;

type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Why the node ends a connection that is still working.
#[derive(Clone, Copy, Debug)]
pub(super) enum Interruption {
    /// The key was revoked, or the key or token has expired.
    CredentialEnded,
    /// The session now belongs to another owner.
    Transferred,
    /// The node is stopping.
    Stopping,
}

impl Interruption {
    fn frame(self) -> CloseFrame {
        match self {
            Self::CredentialEnded => close_frame(
                CloseCode::Policy,
                "the key or token was revoked or has expired; connect again with a valid one",
            ),
            Self::Transferred => close_frame(
                CloseCode::Policy,
                "the session was transferred to another owner",
            ),
            Self::Stopping => close_frame(CloseCode::Away, "the node is stopping; connect again"),
        }
    }
}

/// The node closed the socket with an error.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct Aborted {
    /// Whether the caller has lost access to the session.
    pub is_access_lost: bool,
    reason: String,
}

/// A WebSocket whose handshake is complete.
pub(crate) struct PortSocket {
    role: Role,
    writer: SplitSink<Socket, Message>,
    reader: SplitStream<Socket>,
}

impl PortSocket {
    /// Wraps an upgraded connection.
    pub async fn new(upgraded: Upgraded, role: Role) -> Self {
        let config = WebSocketConfig::default()
            .read_buffer_size(CHUNK_BYTES_MAX)
            .write_buffer_size(0)
            // Bounds the pongs for a peer that pings without reading.
            .max_write_buffer_size(4 * CHUNK_BYTES_MAX)
            .max_frame_size(Some(CHUNK_BYTES_MAX))
            .max_message_size(Some(CHUNK_BYTES_MAX));
        let socket = Socket::from_raw_socket(TokioIo::new(upgraded), role, Some(config)).await;
        let (writer, reader) = socket.split();
        Self {
            role,
            writer,
            reader,
        }
    }

    /// Relays a client's socket to `server`, and tells the client how the connection ended. A transfer also ends the
    /// server, so `is_transferred` is awaited if the connection breaks.
    pub(super) async fn serve(
        mut self,
        server: Pipe<'_>,
        interruption: impl Future<Output = Interruption>,
        is_transferred: impl Future<Output = bool>,
    ) {
        let mut interruption = std::pin::pin!(interruption);
        let frame = tokio::select! {
            biased;
            interruption = &mut interruption => interruption.frame(),
            outcome = self.relay(server) => match outcome {
                Ok(()) => {
                    tokio::select! {
                        () = self.close(close_frame(CloseCode::Normal, ""), LINGER_TIMEOUT) => {}
                        _ = interruption => {}
                    }
                    return;
                }
                Err(_) if is_transferred.await => Interruption::Transferred.frame(),
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    close_frame(CloseCode::Protocol, &error.to_string())
                }
                Err(error) => close_frame(CloseCode::Error, &error.to_string()),
            },
        };
        tracing::debug!(reason = %frame.reason, "a forwarded connection was aborted");
        self.close(frame, ABORT_TIMEOUT).await;
    }

    /// Relays `client` to the node, until the node confirms that everything has arrived.
    ///
    /// # Errors
    /// Either side broke off. The error wraps an [`Aborted`] if the node gave a reason.
    pub async fn forward(mut self, client: Pipe<'_>) -> io::Result<()> {
        let outcome = self.relay(client).await;
        // Sends the reply to the node's close frame, or a close frame of its own.
        let _ = timeout(ABORT_TIMEOUT, self.writer.close()).await;
        outcome
    }

    async fn relay(&mut self, other: Pipe<'_>) -> io::Result<()> {
        let role = self.role;
        let (sender, chunks) = mpsc::channel(1);
        let sink = sink::unfold(sender, |sender, chunk: Bytes| async move {
            let sent = sender.send(chunk).await;
            sent.map(|()| sender).map_err(|_| connection_lost())
        });
        let source = stream::unfold(&mut self.reader, move |reader| async move {
            let chunk = read_chunk(reader, role).await.transpose()?;
            Some((chunk, reader))
        });
        let own = Pipe {
            source: source.boxed(),
            sink: Box::pin(sink),
        };
        let relayed = Box::pin(match role {
            Role::Server => relay(own, other),
            Role::Client => relay(other, own),
        });
        let written = write_chunks(&mut self.writer, chunks);
        if role == Role::Client {
            // After a failed write, the reader still finds the node's reason.
            let written = written.then(|_| std::future::pending());
            return tokio::select! {
                outcome = relayed => outcome,
                outcome = written => outcome,
            };
        }
        let mut written = std::pin::pin!(written);
        tokio::select! {
            biased;
            outcome = relayed => match outcome {
                Ok(()) => written.await,
                Err(error) => {
                    // The client still gets what the server sent before the failure.
                    let _ = timeout(ABORT_TIMEOUT, written).await;
                    Err(error)
                }
            },
            outcome = &mut written => outcome,
        }
    }

    /// Sends a close frame, and reads until the peer has closed too.
    async fn close(&mut self, frame: CloseFrame, patience: Duration) {
        let handshake = async {
            let _ = self.writer.send(Message::Close(Some(frame))).await;
            while let Some(Ok(_)) = self.reader.next().await {}
        };
        let _ = timeout(patience, handshake).await;
    }
}

/// Returns the next chunk, or `None` if the node has closed the socket normally.
async fn read_chunk(reader: &mut SplitStream<Socket>, role: Role) -> io::Result<Option<Bytes>> {
    let invalid = |reason: String| io::Error::new(io::ErrorKind::InvalidData, reason);
    loop {
        return match reader.next().await {
            Some(Ok(Message::Binary(chunk))) => Ok(Some(chunk)),
            Some(Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_))) => continue,
            Some(Ok(Message::Text(_))) => Err(invalid("send binary messages, not text".into())),
            Some(Ok(Message::Close(Some(frame)))) if role == Role::Client => {
                if frame.code == CloseCode::Normal {
                    return Ok(None);
                }
                Err(io::Error::other(Aborted {
                    is_access_lost: frame.code == CloseCode::Policy,
                    reason: frame.reason.to_string(),
                }))
            }
            Some(Err(Error::Capacity(_))) => Err(invalid(format!(
                "a message may have at most {CHUNK_BYTES_MAX} bytes"
            ))),
            Some(Ok(Message::Close(_)) | Err(_)) | None => Err(connection_lost()),
        };
    }
}

/// Sends the chunks, and a ping after each silent period.
async fn write_chunks(
    writer: &mut SplitSink<Socket, Message>,
    mut chunks: mpsc::Receiver<Bytes>,
) -> io::Result<()> {
    loop {
        let message = match timeout(PING_PERIOD, chunks.recv()).await {
            Ok(Some(chunk)) => Message::Binary(chunk),
            Ok(None) => return Ok(()),
            Err(_) => Message::Ping(Bytes::new()),
        };
        writer.send(message).await.map_err(|_| connection_lost())?;
    }
}

fn connection_lost() -> io::Error {
    io::Error::other("the WebSocket was closed before the end of its data")
}

fn close_frame(code: CloseCode, reason: &str) -> CloseFrame {
    CloseFrame {
        code,
        reason: reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].into(),
    }
}
