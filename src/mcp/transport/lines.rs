//! The newline-delimited JSON transport used on the standard streams.
//!
//! The SDK silently drops a line that is not JSON, so the sender waits forever. This transport answers every line
//! except notifications, which have no response.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base::erased;
use bytes::Bytes;
use common::util::{json_text, text};
use rmcp::RoleServer;
use rmcp::model::{ClientJsonRpcMessage, ErrorData, JsonRpcError, RequestId, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader,
};
use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinHandle;

use super::envelope::{Envelope, is_batch, not_a_message, require_valid_names};

/// Maximum length of a line.
const LINE_BYTES_MAX: u64 = 16 << 20;
/// Maximum number of messages queued for the handler.
const MESSAGES_MAX: usize = 32;
/// How long closing waits for the client to read the rest of a line.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The connection to one client over a pair of streams.
pub(super) struct LineTransport {
    messages: mpsc::Receiver<ClientJsonRpcMessage>,
    writer: Arc<Mutex<LineWriter>>,
    reader: JoinHandle<()>,
}

impl LineTransport {
    /// Starts a task that reads lines until the stream ends or the transport is dropped.
    pub fn new(
        reader: impl AsyncRead + Send + Unpin + 'static,
        writer: impl AsyncWrite + Send + Unpin + 'static,
    ) -> Self {
        let (taken, messages) = mpsc::channel(MESSAGES_MAX);
        let writer = Arc::new(Mutex::new(LineWriter {
            stream: Box::new(writer),
            unsent: Bytes::new(),
        }));
        let reader = erased::spawn(read(BufReader::new(reader), taken, Arc::clone(&writer)));
        Self {
            messages,
            writer,
            reader,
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
        async move {
            let line = serde_json::to_vec(&message)?;
            write(&writer, line).await
        }
    }

    async fn receive(&mut self) -> Option<ClientJsonRpcMessage> {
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

async fn read(
    mut reader: impl AsyncBufRead + Unpin,
    taken: mpsc::Sender<ClientJsonRpcMessage>,
    writer: Arc<Mutex<LineWriter>>,
) {
    let mut line = Vec::new();
    loop {
        line.clear();
        let mut bounded = (&mut reader).take(LINE_BYTES_MAX);
        match bounded.read_until(b'\n', &mut line).await {
            // A last line without a newline is incomplete and is discarded.
            Ok(_) if line.last() == Some(&b'\n') => {}
            Ok(read) if read as u64 == LINE_BYTES_MAX => {
                if !skip_line(&mut reader).await {
                    return;
                }
                let message = format!("the line exceeds the limit of {LINE_BYTES_MAX} bytes");
                let error = ErrorData::invalid_request(message, None);
                if refuse(&writer, None, error).await.is_err() {
                    return;
                }
                continue;
            }
            _ => return,
        }
        if line.trim_ascii().is_empty() {
            continue;
        }
        let answered = match messages(&line) {
            Ok(messages) => {
                for message in messages {
                    if taken.send(message).await.is_err() {
                        return;
                    }
                }
                Ok(())
            }
            Err((id, error)) => refuse(&writer, id, error).await,
        };
        if answered.is_err() {
            return;
        }
    }
}

/// Skips the rest of a line. Returns false if the stream ends or fails first.
async fn skip_line(reader: &mut (impl AsyncBufRead + Unpin)) -> bool {
    loop {
        let Ok(read) = reader.fill_buf().await else {
            return false;
        };
        let end = memchr::memchr(b'\n', read);
        let length = end.map_or(read.len(), |end| end + 1);
        reader.consume(length);
        if end.is_some() || length == 0 {
            return end.is_some();
        }
    }
}

/// Parses a line as one message, or as a batch (version 2025-03-26). An error carries the request id, if known.
fn messages(line: &[u8]) -> Result<Vec<ClientJsonRpcMessage>, (Option<RequestId>, ErrorData)> {
    let text = text::decode(line).map_err(|error| {
        (
            None,
            ErrorData::parse_error(format!("cannot decode the line: {error}"), None),
        )
    })?;
    require_valid_names(&text)?;
    let text = json_text::for_serde(&text);
    if is_batch(text.as_bytes()) {
        return serde_json::from_str(&text).map_err(|error| {
            let message = format!("not a list of JSON-RPC messages: {error}");
            (None, ErrorData::invalid_request(message, None))
        });
    }
    let envelope = Envelope::parse(text.as_bytes()).map_err(|error| (None, error))?;
    match serde_json::from_str(&text) {
        Ok(message) => Ok(vec![message]),
        // Ignore an unknown notification, because the client expects no response.
        Err(_) if envelope.method.is_some() && envelope.id.is_none() => Ok(Vec::new()),
        Err(_) => Err((envelope.id, not_a_message())),
    }
}

async fn refuse(
    writer: &Mutex<LineWriter>,
    id: Option<RequestId>,
    error: ErrorData,
) -> io::Result<()> {
    write(writer, serde_json::to_vec(&JsonRpcError::new(id, error))?).await
}

async fn write(writer: &Mutex<LineWriter>, mut line: Vec<u8>) -> io::Result<()> {
    line.push(b'\n');
    let mut writer = writer.lock().await;
    writer.finish_line().await?;
    writer.unsent = line.into();
    writer.finish_line().await?;
    writer.stream.flush().await
}

/// Writes whole lines, although the SDK drops a pending write when the client cancels its request.
struct LineWriter {
    /// Boxed, because the SDK's service loop is compiled once per transport type.
    stream: Box<dyn AsyncWrite + Send + Unpin>,
    /// The part of the current line that has not been written.
    unsent: Bytes,
}

impl LineWriter {
    async fn finish_line(&mut self) -> io::Result<()> {
        self.stream.write_all_buf(&mut self.unsent).await
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use serde_json::Value;
    use tokio::io::duplex;

    use super::*;

    #[tokio::test]
    async fn a_dropped_write_leaves_no_partial_line() {
        let (mut client, server) = duplex(4);
        let mut transport = LineTransport::new(tokio::io::empty(), server);
        let dropped = write(&transport.writer, b"first line".to_vec()).now_or_never();
        assert!(dropped.is_none());
        let mut received = String::new();
        let sending = async {
            write(&transport.writer, b"second".to_vec()).await?;
            transport.close().await
        };
        tokio::try_join!(sending, client.read_to_string(&mut received)).unwrap();
        assert_eq!(received, "first line\nsecond\n");
    }

    #[tokio::test]
    async fn every_line_but_a_notification_gets_an_answer() {
        let (client, server) = duplex(1 << 16);
        let (reader, writer) = tokio::io::split(server);
        let mut lines = LineTransport::new(reader, writer);
        let (answers, mut client) = tokio::io::split(client);
        let mut answers = BufReader::new(answers).lines();
        let mut answer = async |line: &[u8]| -> Value {
            client.write_all(line).await.unwrap();
            client.write_all(b"\n").await.unwrap();
            serde_json::from_str(&answers.next_line().await.unwrap().unwrap()).unwrap()
        };
        for (line, id, code) in [
            (b"hello".as_slice(), Value::Null, -32700),
            (b"{\"id\": 1,}", Value::Null, -32700),
            (b"\xFC", Value::Null, -32700),
            (b"{\"id\": 1}", 1.into(), -32600),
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
