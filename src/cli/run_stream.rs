//! Prints the output of a run on a node as it arrives.

use std::io;

use anyhow::bail;
use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Response, StatusCode};
use bytes::Bytes;
use common::caller::RepeatHeader;
use runs::run::{ConsoleLevel, level_prefix};
use serde::Deserialize;
use tokio::sync::watch;
use wire::{GapBody, LineBody, LineLevel, PartialBody, StartBody};

use super::event_stream::EventStream;
use super::http_client::{self, ConnectionLost, Refused, Reply};
use super::report::Report;
use super::terminal;

/// The request header that asks `/api/exec` for events.
pub const ACCEPT_EVENTS: (&str, &str) = ("accept", "text/event-stream");

/// The request header that says whether a retry may repeat the side effects of a lost run.
pub fn repeat_header(is_allowed: bool) -> (&'static str, &'static str) {
    (
        RepeatHeader::NAME,
        if is_allowed { "allow" } else { "deny" },
    )
}

#[derive(Deserialize)]
struct ErrorEvent {
    status: u16,
}

/// Prints one run's output.
pub struct RunPrinter {
    prints_output: bool,
    execution_id: watch::Sender<String>,
}

impl RunPrinter {
    /// Creates a printer. Without `prints_output`, it only waits for the run's end.
    pub fn new(prints_output: bool) -> Self {
        Self {
            prints_output,
            execution_id: watch::Sender::new(String::new()),
        }
    }

    /// The id of the current execution, which is empty until a node has accepted the run.
    pub fn execution_id(&self) -> watch::Receiver<String> {
        self.execution_id.subscribe()
    }

    /// Whether a node has accepted the run.
    pub fn has_started(&self) -> bool {
        !self.execution_id.borrow().is_empty()
    }

    /// Reads a response of `/api/exec`, and returns the finished execution as JSON.
    ///
    /// # Errors
    /// A node's error becomes [`Refused`], and an incomplete response [`ConnectionLost`].
    pub async fn read(&self, response: Response<Body>) -> anyhow::Result<Bytes> {
        let kind = response.headers().get(CONTENT_TYPE);
        if !kind.is_some_and(|kind| kind.as_bytes().starts_with(ACCEPT_EVENTS.1.as_bytes())) {
            let json = http_client::read_accepted(response).await?.body;
            self.print_stored_output(&json)?;
            return Ok(json);
        }
        let mut events = EventStream::new(response.into_body());
        let mut has_lines = false;
        let mut output = LiveOutput::default();
        while let Some(event) = events.next_event().await? {
            match event.name.as_str() {
                "start" => {
                    let start: StartBody = serde_json::from_str(&event.data)?;
                    self.execution_id.send_replace(start.execution_id);
                }
                "line" if self.prints_output => {
                    has_lines = true;
                    let line: LineBody = serde_json::from_str(&event.data)?;
                    output.print_line(console_level(line.level), line.text, line.rest)?;
                }
                "partial" if self.prints_output => {
                    has_lines = true;
                    let partial: PartialBody = serde_json::from_str(&event.data)?;
                    output.print(console_level(partial.level), &partial.text)?;
                }
                "gap" if self.prints_output => {
                    let gap: GapBody = serde_json::from_str(&event.data)?;
                    output.print_gap(gap.dropped, gap.dropped_bytes);
                }
                "end" => {
                    if !has_lines {
                        self.print_stored_output(event.data.as_bytes())?;
                    }
                    return Ok(event.data.into());
                }
                "error" => {
                    let ErrorEvent { status } = serde_json::from_str(&event.data)?;
                    bail!(Refused(Reply {
                        status: StatusCode::from_u16(status)?,
                        headers: HeaderMap::new(),
                        body: event.data.into(),
                    }));
                }
                _ => {}
            }
        }
        bail!(ConnectionLost)
    }

    /// Prints the output of a response that had no `line` events, such as the stored response to a repeated request.
    fn print_stored_output(&self, json: &[u8]) -> anyhow::Result<()> {
        if self.prints_output {
            Report::parse(json)?.print_output(&mut terminal::stdout())?;
        }
        Ok(())
    }
}

fn console_level(level: LineLevel) -> ConsoleLevel {
    match level {
        LineLevel::Log => ConsoleLevel::Log,
        LineLevel::Debug => ConsoleLevel::Debug,
        LineLevel::Info => ConsoleLevel::Info,
        LineLevel::Warn => ConsoleLevel::Warn,
        LineLevel::Error => ConsoleLevel::Error,
    }
}

/// Writes a run's events to standard output, in the form of its `output`. Dropping it ends an unfinished line.
#[derive(Default)]
pub struct LiveOutput {
    /// The level of the unfinished line.
    line_level: Option<ConsoleLevel>,
}

impl LiveOutput {
    /// Prints the text of a `partial` event.
    pub fn print(&mut self, level: ConsoleLevel, text: &str) -> io::Result<()> {
        if text.is_empty() {
            return Ok(());
        }
        let is_continued = self.line_level == Some(level);
        let prefix = if is_continued {
            ""
        } else {
            level_prefix(level)
        };
        self.line_level = (!text.ends_with('\n')).then_some(level);
        terminal::stdout().write_progress(&format!("{prefix}{text}"))
    }

    /// Prints what a `line` event adds.
    pub fn print_line(
        &mut self,
        level: ConsoleLevel,
        text: String,
        rest: Option<String>,
    ) -> io::Result<()> {
        self.print(level, &rest.unwrap_or_else(|| text + "\n"))
    }

    /// Reports output that was dropped before it could be printed.
    pub fn print_gap(&mut self, lines: u64, bytes: u64) {
        self.end_line();
        eprintln!("mcp-v8: dropped {lines} lines ({bytes} bytes) that arrived too fast to print");
    }

    fn end_line(&mut self) {
        if let Some(level) = self.line_level {
            // The next write reports a closed standard output.
            let _ = self.print(level, "\n");
        }
    }
}

impl Drop for LiveOutput {
    fn drop(&mut self) {
        self.end_line();
    }
}
