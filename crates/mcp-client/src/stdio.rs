//! The stdio transport: one message on each line of a process's input and output.

use std::io;
use std::sync::Arc;

use rmcp::RoleClient;
use rmcp::model::{ClientJsonRpcMessage, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::Mutex;

use crate::events::Events;
use crate::json::Document;
use crate::process::LINE_BYTES_MAX;
use crate::server::Server;
use crate::{incoming, outgoing};

const OUTLINE_BYTES_MAX: usize = 1024;

pub(crate) struct StdioTransport {
    server: Arc<Server>,
    events: Arc<Events>,
    /// `None` after the transport is closed.
    stdin: Option<Arc<Mutex<ChildStdin>>>,
    stdout: BufReader<ChildStdout>,
    /// The unfinished line. It is a field because rmcp may drop the future of `receive`.
    line: Vec<u8>,
    /// Replaces `line` once that exceeds the size limit.
    oversized: Option<Outline>,
}

impl StdioTransport {
    pub fn new(
        server: &Arc<Server>,
        events: &Arc<Events>,
        stdin: ChildStdin,
        stdout: ChildStdout,
    ) -> Self {
        Self {
            server: Arc::clone(server),
            events: Arc::clone(events),
            stdin: Some(Arc::new(Mutex::new(stdin))),
            stdout: BufReader::new(stdout),
            line: Vec::new(),
            oversized: None,
        }
    }

    fn finish_line(&mut self) -> Option<ServerJsonRpcMessage> {
        let line = std::mem::take(&mut self.line);
        if let Some(outline) = self.oversized.take() {
            let document = Document::parse(&outline.of_reply()?).ok()?;
            let id = serde_json::from_str(document.root().get("id")?.text()).ok()?;
            return Some(incoming::oversized_reply(id));
        }
        let message = incoming::parse(&self.server, &line);
        if message.is_none() && !line.trim_ascii().is_empty() {
            let start = &line[..line.len().min(LINE_BYTES_MAX)];
            self.server
                .record_output(&[b"(stdout) ".as_slice(), start].concat());
            let mut outline = Outline::default();
            outline.feed(&line);
            if outline.of_reply().is_some() {
                self.events.garbage.notify_waiters();
            }
        }
        message
    }
}

impl Transport<RoleClient> for StdioTransport {
    type Error = io::Error;

    fn send(
        &mut self,
        message: ClientJsonRpcMessage,
    ) -> impl Future<Output = io::Result<()>> + Send + 'static {
        write(self.stdin.clone(), message)
    }

    async fn receive(&mut self) -> Option<ServerJsonRpcMessage> {
        loop {
            let buffered = self.stdout.fill_buf().await.ok()?;
            let part = buffered.split_inclusive(|byte| *byte == b'\n').next()?;
            let length = part.len();
            let ends_line = part.ends_with(b"\n");
            self.line.extend_from_slice(part);
            self.stdout.consume(length);
            if self.oversized.is_some()
                || self.line.len() > self.server.host.limits.result_bytes_max
            {
                self.oversized
                    .get_or_insert_default()
                    .feed(&std::mem::take(&mut self.line));
            }
            if ends_line && let Some(message) = self.finish_line() {
                return Some(message);
            }
        }
    }

    async fn close(&mut self) -> io::Result<()> {
        self.stdin = None;
        Ok(())
    }
}

async fn write(
    stdin: Option<Arc<Mutex<ChildStdin>>>,
    message: ClientJsonRpcMessage,
) -> io::Result<()> {
    let stdin = stdin.ok_or(io::ErrorKind::NotConnected)?;
    let (mut line, call) = outgoing::encode(message)?;
    line.push('\n');
    loop {
        // The lock keeps lines whole. A call releases it while it waits for its lease.
        let mut pipe = stdin.lock().await;
        let Some(blocked) = call.as_ref().filter(|call| !call.may_write()) else {
            return pipe.write_all(line.as_bytes()).await;
        };
        drop(pipe);
        blocked.clone().writable().await?;
    }
}

/// The top level of a line that cannot be parsed, such as `{"jsonrpc":"2.0","result":{},"id":7}`.
#[derive(Default)]
struct Outline {
    kept: Vec<u8>,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Outline {
    fn feed(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            let depth_before = self.depth;
            match byte {
                _ if self.is_escaped => self.is_escaped = false,
                b'"' => self.is_in_string = !self.is_in_string,
                _ if self.is_in_string => self.is_escaped = byte == b'\\',
                b'{' | b'[' => self.depth += 1,
                b'}' | b']' => self.depth = self.depth.saturating_sub(1),
                _ => {}
            }
            if depth_before.min(self.depth) <= 1 && self.kept.len() < OUTLINE_BYTES_MAX {
                self.kept.push(byte);
            }
        }
    }

    /// The outline, unless the line is a log entry, a request or a notification.
    fn of_reply(&self) -> Option<String> {
        let text = String::from_utf8_lossy(self.kept.trim_ascii());
        let is_reply =
            text.starts_with('{') && text.contains("\"jsonrpc\"") && !text.contains("\"method\"");
        is_reply.then(|| text.into_owned())
    }
}
