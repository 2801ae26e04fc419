//! The newline-delimited JSON transport used on the standard streams.
//!
//! The SDK silently drops a line that is not JSON, so the sender waits forever. This transport answers every line
//! except notifications, which have no response.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base::erased;
use bytes::Bytes;
use common::byte_budget::Hold;
use rmcp::RoleServer;
use rmcp::model::{ClientJsonRpcMessage, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinHandle;

use super::connection::Connection;
use super::intake::{self, Incoming, Message, Refusal};
use super::line_reader::{Line, LineReader};
use super::reply_parts::{Chunks, give_way};
use crate::mcp::error::error_data;

/// Maximum number of messages queued for the handler.
const MESSAGES_MAX: usize = 32;
/// How long closing waits for the client to read the rest of a line.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The connection to one client over a pair of streams.
pub(super) struct LineTransport {
    messages: mpsc::Receiver<ClientJsonRpcMessage>,
    writer: Arc<Mutex<LineWriter>>,
    reader: JoinHandle<()>,
    connection: Connection,
}

impl LineTransport {
    /// Starts a task that reads lines until the stream ends or the transport is dropped.
    pub fn new(
        lines: LineReader<impl AsyncRead + Send + Unpin + 'static>,
        writer: impl AsyncWrite + Send + Unpin + 'static,
        connection: Connection,
    ) -> Self {
        let (taken, messages) = mpsc::channel(MESSAGES_MAX);
        let writer = Arc::new(Mutex::new(LineWriter {
            stream: Box::new(writer),
            unsent: Bytes::new(),
            later: Chunks::default(),
        }));
        let inlet = Inlet {
            connection: connection.clone(),
            taken,
            writer: Arc::clone(&writer),
        };
        let reader = erased::spawn(async move {
            inlet.read(lines).await;
        });
        Self {
            messages,
            writer,
            reader,
            connection,
        }
    }
}

impl Transport<RoleServer> for LineTransport {
    type Error = io::Error;

    fn send(
        &mut self,
        message: ServerJsonRpcMessage,
    ) -> impl Future<Output = io::Result<()>> + Send + 'static {
        let writer = Arc::clone(&self.writer);
        let line = self.connection.encode("", &message, "\n");
        async move { write(&writer, line).await }
    }

    async fn receive(&mut self) -> Option<ClientJsonRpcMessage> {
        self.connection.reply_parts.discard_ended();
        self.messages.recv().await
    }

    async fn close(&mut self) -> io::Result<()> {
        self.reader.abort();
        let mut writer = self.writer.lock().await;
        // A client that no longer reads must not delay the shutdown.
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, writer.finish_line()).await;
        // Shut down the writer so that the client sees the end of the stream immediately.
        writer.stream.shutdown().await
    }
}

impl Drop for LineTransport {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

/// Passes the client's messages to the SDK. Its methods return `None` once either side has gone.
struct Inlet {
    connection: Connection,
    taken: mpsc::Sender<ClientJsonRpcMessage>,
    writer: Arc<Mutex<LineWriter>>,
}

impl Inlet {
    async fn read(&self, mut lines: LineReader<impl AsyncRead + Unpin>) -> Option<()> {
        loop {
            let line = lines.next().await.ok()??;
            let (messages, bytes) = match self.parse(line).await {
                Ok(parsed) => parsed,
                Err(refusal) => (vec![Err(refusal)], Hold::default()),
            };
            for message in messages {
                match message {
                    Ok(message) => self.pass(message, bytes.clone()).await?,
                    Err(refusal) => self.refuse(refusal).await?,
                }
            }
        }
    }

    /// Returns the messages of a line, and its bytes in the budget.
    async fn parse(&self, line: Line) -> Result<(Vec<Result<Message, Refusal>>, Hold), Refusal> {
        let Line { text, outlines } = line;
        let text = match text {
            Ok(text) if text.trim_ascii().is_empty() => return Ok(Default::default()),
            Ok(text) => text,
            Err(error) => return Err(Refusal::of(outlines, error)),
        };
        let bytes = self.connection.hold(text.len()).await;
        let bytes = bytes.map_err(|over| Refusal::of(outlines, error_data(&over)))?;
        let messages = match intake::read(&self.connection.owner, text).await? {
            Incoming::One(message) => vec![Ok(message)],
            Incoming::Batch(messages) => messages,
        };
        Ok((messages, bytes))
    }

    async fn pass(&self, message: Message, bytes: Hold) -> Option<()> {
        let id = message.id.clone();
        let is_notification = message.method.is_some() && id.is_none();
        match self.connection.accept(message, bytes).await {
            Ok(message) => self.taken.send(message).await.ok(),
            // Ignore an unknown notification, because the client expects no response.
            Err(_) if is_notification => Some(()),
            Err(rejection) => self.refuse(Refusal::new(id, rejection.error())).await,
        }
    }

    async fn refuse(&self, refusal: Refusal) -> Option<()> {
        let lines = Bytes::from(refusal.lines());
        write(&self.writer, lines.into()).await.ok()
    }
}

async fn write(writer: &Mutex<LineWriter>, line: Chunks) -> io::Result<()> {
    let mut writer = writer.lock().await;
    writer.finish_line().await?;
    writer.later = line;
    writer.finish_line().await?;
    writer.stream.flush().await
}

/// Writes whole lines, although the SDK drops a pending write when the client cancels its request.
struct LineWriter {
    /// Boxed, because the SDK's service loop is compiled once per transport type.
    stream: Box<dyn AsyncWrite + Send + Unpin>,
    /// The part of the current chunk that has not been written.
    unsent: Bytes,
    /// The rest of the current line.
    later: Chunks,
}

impl LineWriter {
    async fn finish_line(&mut self) -> io::Result<()> {
        loop {
            self.stream.write_all_buf(&mut self.unsent).await?;
            // Also frees the last chunk, and with it the line's share of the budget.
            let next = self.later.next();
            let is_last = next.is_none();
            self.unsent = next.unwrap_or_default();
            if is_last {
                return Ok(());
            }
            give_way(&self.unsent).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use rmcp::model::RequestId;
    use serde_json::Value;
    use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader, duplex};

    use super::*;

    fn transport(
        reader: impl AsyncRead + Send + Unpin + 'static,
        writer: impl AsyncWrite + Send + Unpin + 'static,
    ) -> LineTransport {
        let connection = Connection::new(Default::default(), Default::default());
        LineTransport::new(LineReader::new(reader, 100), writer, connection)
    }

    #[tokio::test]
    async fn a_dropped_write_leaves_no_partial_line() {
        let (mut client, server) = duplex(4);
        let mut transport = transport(tokio::io::empty(), server);
        let dropped = write(&transport.writer, Bytes::from("first line\n").into()).now_or_never();
        assert!(dropped.is_none());
        let mut received = String::new();
        let sending = async {
            write(&transport.writer, Bytes::from("second\n").into()).await?;
            transport.close().await
        };
        tokio::try_join!(sending, client.read_to_string(&mut received)).unwrap();
        assert_eq!(received, "first line\nsecond\n");
    }

    #[tokio::test]
    async fn every_line_but_a_notification_gets_an_answer() {
        let (client, server) = duplex(1 << 16);
        let (reader, writer) = tokio::io::split(server);
        let mut lines = transport(reader, writer);
        let (answers, mut client) = tokio::io::split(client);
        let mut answers = BufReader::new(answers).lines();
        let mut answer = async |line: &[u8]| -> Value {
            client.write_all(line).await.unwrap();
            client.write_all(b"\n").await.unwrap();
            serde_json::from_str(&answers.next_line().await.unwrap().unwrap()).unwrap()
        };
        let long = format!(r#"{{"method":"{}","id":3}}"#, "x".repeat(100));
        for (line, id, code) in [
            (b"hello".as_slice(), Value::Null, -32700),
            (b"{\"id\": 1,}", Value::Null, -32700),
            (b"\xFC", Value::Null, -32700),
            (b"{\"id\": 1}", 1.into(), -32600),
            (b"{\"method\":\"\xFC\",\"id\":2}", 2.into(), -32700),
            (long.as_bytes(), 3.into(), -32600),
            (b"[1]", Value::Null, -32600),
        ] {
            let answer = answer(line).await;
            assert_eq!(answer["error"]["code"], code, "{answer}");
            assert_eq!(
                answer.get("id").cloned().unwrap_or_default(),
                id,
                "{answer}"
            );
        }
        let ping = br#"{"jsonrpc":"2.0","id":7,"method":"ping"}"#;
        client.write_all(b"\n\xEF\xBB\xBF").await.unwrap();
        client.write_all(ping).await.unwrap();
        client.write_all(b"\r\n").await.unwrap();
        let message = lines.receive().await.unwrap();
        let ClientJsonRpcMessage::Request(request) = message else {
            panic!("{message:?}");
        };
        assert_eq!(request.id, RequestId::Number(7));
        drop((client, answers));
        assert!(lines.receive().await.is_none());
    }
}
