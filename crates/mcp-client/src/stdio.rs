//! The stdio transport: one message on each line of a process's input and output.

use std::io;
use std::sync::Arc;

use common::util::json_document::Document;
use futures::future::BoxFuture;
use rmcp::RoleClient;
use rmcp::model::{ClientJsonRpcMessage, ServerJsonRpcMessage};
use rmcp::transport::Transport;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::Mutex;

use crate::events::Events;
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
    /// The complete line that is being parsed.
    parsing: Option<BoxFuture<'static, Option<ServerJsonRpcMessage>>>,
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
            parsing: None,
        }
    }

    fn finish_line(&mut self) -> BoxFuture<'static, Option<ServerJsonRpcMessage>> {
        let (line, oversized) = (std::mem::take(&mut self.line), self.oversized.take());
        let (server, events) = (Arc::clone(&self.server), Arc::clone(&self.events));
        Box::pin(async move {
            if let Some(outline) = oversized {
                let document = Document::parse(&outline.of_reply()?).ok()?;
                let id = serde_json::from_str(document.root().get("id")?.text()).ok()?;
                return Some(incoming::oversized_reply(id));
            }
            let bytes = line.len();
            server
                .offload(bytes, move |server| parse_line(server, &events, &line))
                .await
        })
    }
}

fn parse_line(server: &Server, events: &Events, line: &[u8]) -> Option<ServerJsonRpcMessage> {
    let message = incoming::parse(server, line);
    if message.is_none() && !line.trim_ascii().is_empty() {
        let start = &line[..line.len().min(LINE_BYTES_MAX)];
        server.record_output(&[b"(stdout) ".as_slice(), start].concat());
        let mut outline = Outline::default();
        outline.feed(line);
        if outline.of_reply().is_some() {
            events.garbage.notify_waiters();
        }
    }
    message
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
            if let Some(parsing) = &mut self.parsing {
                let message = parsing.await;
                self.parsing = None;
                if message.is_some() {
                    return message;
                }
            }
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
            if ends_line {
                self.parsing = Some(self.finish_line());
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
