//! Serializes audit entries as JSON lines.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use super::entry::{Code, Entry, Outcome, Protocol, Target};
use crate::error_code::ErrorCode;
use crate::util::clock::{now_ms, rfc3339};
use crate::util::escape;

/// Maximum length of caller-supplied strings, which are truncated to it. The longest valid name fits.
const TEXT_BYTES_MAX: usize = 512;

/// A timestamped entry that is queued for writing.
pub(super) struct Line {
    time_ms: u64,
    node: Arc<str>,
    entry: Entry,
    /// Number of earlier entries that were lost.
    pub missing: u64,
}

/// The JSON form of an entry. For compatibility, fields may be added but never changed or removed.
#[derive(Serialize)]
struct EntryJson<'a> {
    time: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    node: &'a str,
    request_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    principal: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    role: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    proof: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    peer: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    forwarded_for: Option<&'a str>,
    protocol: Protocol,
    action: &'a str,
    #[serde(skip_serializing_if = "Target::is_empty")]
    target: &'a Target,
    outcome: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<ErrorCode>,
    duration_ms: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    code: Option<&'a Code>,
    #[serde(skip_serializing_if = "is_zero")]
    missing: u64,
}

/// The JSON form of a line that only reports lost entries.
#[derive(Serialize)]
struct MissingEntriesJson {
    time: String,
    missing: u64,
}

impl Line {
    /// Timestamps an entry with the current time and truncates its caller-supplied strings.
    pub fn new(node: Arc<str>, mut entry: Entry, missing: u64) -> Self {
        truncate_text(&mut entry.action);
        let names = entry.target.names_mut().into_iter();
        names
            .chain([&mut entry.forwarded_for])
            .flatten()
            .for_each(truncate_text);
        Self {
            time_ms: now_ms(),
            node,
            entry,
            missing,
        }
    }

    /// Serializes the line, including the trailing newline.
    pub fn to_bytes(&self) -> Vec<u8> {
        let entry = &self.entry;
        let actor = entry.who.as_ref();
        let identity = actor.map(|actor| &actor.identity);
        let (outcome, status, error) = match entry.outcome {
            Outcome::Started => ("started", None, None),
            Outcome::Allowed { status } => ("allowed", Some(status), None),
            Outcome::Denied { code } => ("denied", None, Some(code)),
        };
        bytes(&EntryJson {
            time: rfc3339(self.time_ms),
            node: &self.node,
            request_id: entry.request_id.to_string(),
            principal: identity.map(|it| &*it.principal),
            owner: identity.map(|it| it.owner.to_string()),
            role: identity.map(|it| it.role.as_str()),
            proof: actor.map(|actor| actor.proof),
            peer: entry.peer.map(|peer| peer.to_string()),
            forwarded_for: entry.forwarded_for.as_deref(),
            protocol: entry.protocol,
            action: &entry.action,
            target: &entry.target,
            outcome,
            status,
            error,
            duration_ms: milliseconds(entry.duration),
            code: entry.code.as_ref(),
            missing: self.missing,
        })
    }

    /// Serializes a line that reports how many entries were lost, for the end of the log or of an outage.
    pub fn missing_entries_line(missing: u64) -> Vec<u8> {
        bytes(&MissingEntriesJson {
            time: rfc3339(now_ms()),
            missing,
        })
    }
}

fn bytes(line: &impl Serialize) -> Vec<u8> {
    let json = serde_json::to_string(line).expect("strings and numbers serialize to JSON");
    // JSON allows characters that reorder or split a line in a viewer.
    let mut bytes = escape::single_line(&json).into_bytes();
    bytes.push(b'\n');
    bytes
}

fn truncate_text(text: &mut String) {
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
    // Free the excess capacity, which can be as large as a whole request.
    text.shrink_to_fit();
}

/// Converts to milliseconds, rounded to microsecond precision.
fn milliseconds(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1e6).round() / 1e3
}

fn is_zero(missing: &u64) -> bool {
    *missing == 0
}
