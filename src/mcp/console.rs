//! Notifications sent to a client during a tool call: console lines as log messages, and progress.
#![expect(
    deprecated,
    reason = "the protocol deprecates logging, but clients still display it"
)]

use std::convert::Infallible;
use std::time::Duration;

use axum::http::request::Parts;
use common::caller::Owner;
use common::util::shorten::first_bytes;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use rmcp::model::{
    LoggingLevel, LoggingMessageNotificationParam, ProgressNotificationParam, ProgressToken,
    ProtocolVersion,
};
use rmcp::service::RequestContext;
use rmcp::{Peer, RoleServer};
use runs::run::{ConsoleLevel, Event, Execution, PythonProgress};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::departure::Departure;
use crate::api::ParsingTurn;

/// Maximum log messages per call. Later lines are only available in the execution's output.
const LOG_MESSAGES_MAX: usize = 1000;
/// Maximum bytes of a console line in a log message.
const LOG_BYTES_MAX: usize = 4 << 10;
/// Maximum bytes of a console line in a progress message.
const PROGRESS_BYTES_MAX: usize = 200;
/// Minimum interval between progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);
/// Interval between heartbeats. Clients time out calls that stay silent for too long.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);

/// Sends the log and progress notifications that the client of one call asked for.
#[derive(Clone)]
pub(super) struct CallNotifier {
    peer: Peer<RoleServer>,
    token: Option<ProgressToken>,
    level: Option<LoggingLevel>,
    began: Instant,
    /// When a console line was last sent as progress.
    last_progress: Instant,
    /// The start of the output's last line, or of the last state of its progress bar.
    latest: String,
    /// Whether more text would continue `latest`.
    is_latest_open: bool,
    is_latest_sent: bool,
    messages: usize,
    /// Set if a disconnect leaves the client no way to get the result.
    pub departure: Option<Departure>,
    parsing_turn: Option<ParsingTurn>,
}

impl CallNotifier {
    /// Reads the client's notification settings from the request.
    ///
    /// From protocol version 2026-07-28, each request carries its log level. Older versions use `session_level`, which
    /// is set once per MCP session and is the server's default if the transport has no sessions.
    pub fn from_request(context: &RequestContext<RoleServer>, session_level: LoggingLevel) -> Self {
        let modern = context
            .protocol_version()
            .is_some_and(|version| version >= ProtocolVersion::V_2026_07_28);
        let now = Instant::now();
        Self {
            peer: context.peer.clone(),
            token: context.meta.get_progress_token(),
            level: if modern {
                context.meta.log_level()
            } else {
                Some(session_level)
            },
            began: now,
            last_progress: now,
            latest: String::new(),
            is_latest_open: false,
            is_latest_sent: true,
            messages: 0,
            departure: Departure::of(context),
            parsing_turn: (context.extensions.get::<Parts>())
                .and_then(|parts| parts.extensions.get::<ParsingTurn>().cloned()),
        }
    }

    /// Lets another large request be parsed, before this call waits for its run.
    pub fn end_parsing_turn(&self) {
        if let Some(turn) = &self.parsing_turn {
            turn.end();
        }
    }

    /// Whether the client asked for notifications that carry console lines.
    pub fn wants_lines(&self) -> bool {
        self.token.is_some() || self.level.is_some()
    }

    /// Sends an execution's lines as log messages, and its latest output as progress. Returns the finished execution,
    /// or `None` if the stream ends before it.
    pub async fn forward(
        &mut self,
        mut events: BoxStream<'static, Event>,
    ) -> Option<Box<Execution>> {
        loop {
            let due = self.last_progress + PROGRESS_INTERVAL;
            let event = tokio::select! {
                biased;
                () = sleep_until(due), if self.token.is_some() && !self.is_latest_sent => {
                    self.is_latest_sent = true;
                    let latest = self.latest.clone();
                    self.progress(&latest).await;
                    continue;
                }
                event = events.next() => event?,
            };
            match event {
                Event::Line {
                    level, text, rest, ..
                } => {
                    // The states of a progress bar must leave log messages for the lines after it.
                    let is_redrawn = text.contains('\r')
                        && rest.as_ref().is_some_and(|rest| !rest.ends_with('\n'));
                    if !is_redrawn || self.messages < LOG_MESSAGES_MAX / 2 {
                        self.log(logging_level(level), &text).await;
                    }
                    self.note_output(&rest.unwrap_or_else(|| text + "\n"));
                }
                Event::Partial { text, .. } => self.note_output(&text),
                Event::Gap { dropped, .. } => {
                    let text = format!("{dropped} console lines were skipped");
                    self.log(LoggingLevel::Warning, &text).await;
                }
                Event::End(execution) => return Some(execution),
            }
        }
    }

    fn note_output(&mut self, text: &str) {
        const LINE_ENDS: [char; 2] = ['\n', '\r'];
        let shown = text.trim_end_matches(LINE_ENDS);
        let last = shown.rsplit(LINE_ENDS).next().unwrap_or_default();
        if !last.is_empty() {
            if !self.is_latest_open || last.len() < shown.len() {
                self.latest.clear();
            }
            let added = first_bytes(last, PROGRESS_BYTES_MAX - self.latest.len());
            self.latest.push_str(added);
            self.is_latest_sent &= added.is_empty();
        }
        if !text.is_empty() {
            self.is_latest_open = shown.len() == text.len();
        }
    }

    /// Sends progress at intervals for as long as it is polled, if the client asked for progress. `python` has the
    /// downloads and builds that the call may wait for, each of which is reported when it begins.
    pub fn heartbeats(
        &self,
        python: Option<(PythonProgress, Owner)>,
    ) -> impl Future<Output = Infallible> + use<> {
        let mut notifier = self.clone();
        let python = python.filter(|_| self.token.is_some());
        let period = if python.is_some() {
            PROGRESS_INTERVAL
        } else {
            HEARTBEAT_INTERVAL
        };
        async move {
            let mut reported = None;
            let mut reported_at = Instant::now();
            loop {
                tokio::time::sleep(period).await;
                let step = python
                    .as_ref()
                    .and_then(|(progress, owner)| progress.current(owner));
                let is_new = step.is_some() && step != reported;
                if !is_new && reported_at.elapsed() < HEARTBEAT_INTERVAL {
                    continue;
                }
                let secs = notifier.began.elapsed().as_secs();
                let text = step
                    .clone()
                    .unwrap_or_else(|| format!("still running after {secs} s"));
                reported = step;
                reported_at = Instant::now();
                notifier.progress(&text).await;
            }
        }
    }

    async fn log(&mut self, level: LoggingLevel, text: &str) {
        let Some(least) = self.level else { return };
        if severity(level) < severity(least) || self.messages > LOG_MESSAGES_MAX {
            return;
        }
        self.messages += 1;
        let data = if self.messages > LOG_MESSAGES_MAX {
            json!("further console lines are only in the output")
        } else {
            json!(first_bytes(text, LOG_BYTES_MAX))
        };
        let message = LoggingMessageNotificationParam::new(level, data).with_logger("console");
        // A failed send can be ignored: a disconnect is detected through the call's cancellation.
        let _ = self.peer.notify_logging_message(message).await;
    }

    async fn progress(&mut self, text: &str) {
        let Some(token) = self.token.clone() else {
            return;
        };
        self.last_progress = Instant::now();
        // A script's real progress is unknown. Elapsed seconds always increase, as the protocol requires.
        let seconds = self.began.elapsed().as_secs_f64();
        let progress = ProgressNotificationParam::new(token, seconds).with_message(text);
        let _ = self.peer.notify_progress(progress).await;
    }
}

fn logging_level(level: ConsoleLevel) -> LoggingLevel {
    match level {
        ConsoleLevel::Debug => LoggingLevel::Debug,
        ConsoleLevel::Log | ConsoleLevel::Info => LoggingLevel::Info,
        ConsoleLevel::Warn => LoggingLevel::Warning,
        ConsoleLevel::Error => LoggingLevel::Error,
    }
}

/// Ranks log levels, because the SDK's type is not ordered.
fn severity(level: LoggingLevel) -> u8 {
    match level {
        LoggingLevel::Debug => 0,
        LoggingLevel::Info => 1,
        LoggingLevel::Notice => 2,
        LoggingLevel::Warning => 3,
        LoggingLevel::Error => 4,
        LoggingLevel::Critical => 5,
        LoggingLevel::Alert => 6,
        LoggingLevel::Emergency => 7,
    }
}
