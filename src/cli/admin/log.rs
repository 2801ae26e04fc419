//! `mcp-v8 admin log`: prints the Raft log of a stopped node, for debugging.

use std::io::{self, BufWriter, Write as _};
use std::path::PathBuf;

use base::erased::spawn_blocking;
use cluster::log::{InspectedRecord, Record, inspect};
use cluster::types::EntryPayload;
use serde::Serialize;
use wire::rfc3339;

use super::args::{LogArgs, OutputFormat};
use super::error::AdminError;
use crate::cli::{Exit, terminal};

/// One log record as printed. Empty fields are omitted.
#[derive(Default, Serialize)]
struct LogLine {
    segment: u64,
    offset: u64,
    record: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    term: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from_node: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    values: Option<String>,
}

/// Prints one line per log record, in the order in which the records were written.
pub async fn log(form: OutputFormat, args: &LogArgs) -> Result<Exit, AdminError> {
    let (directory, values) = (args.directory.join("raft"), args.values);
    let range = args.from..=args.to.unwrap_or(u64::MAX);
    let printed = spawn_blocking(move || print(form, directory, range, values)).await;
    printed.expect("printing does not panic")
}

fn print(
    form: OutputFormat,
    directory: PathBuf,
    range: std::ops::RangeInclusive<u64>,
    values: bool,
) -> Result<Exit, AdminError> {
    let refused = |error: cluster::log::OpenError| AdminError::Refused {
        message: error.to_string(),
    };
    let mut out = BufWriter::new(terminal::stdout());
    for inspected in inspect(&directory).map_err(refused)? {
        let line = line(inspected.map_err(refused)?, values);
        if line.index.is_some_and(|index| !range.contains(&index)) {
            continue;
        }
        let written = match form {
            OutputFormat::Json => {
                let json = serde_json::to_string(&line).expect("plain data serializes to JSON");
                writeln!(out, "{json}")
            }
            OutputFormat::Table => write_line(&line, &mut out),
        };
        match written {
            // The reader, such as `head`, closed the pipe.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(Exit::Completed),
            written => written?,
        }
    }
    out.flush()?;
    Ok(Exit::Completed)
}

fn line(inspected: InspectedRecord, values: bool) -> LogLine {
    let line = LogLine {
        segment: inspected.segment,
        offset: inspected.offset,
        ..LogLine::default()
    };
    let at = |line: LogLine, record, log_id: Option<cluster::types::LogId>| LogLine {
        record,
        index: log_id.map(|log_id| log_id.index),
        term: log_id.map(|log_id| log_id.leader_id.term),
        node: log_id.map(|log_id| log_id.leader_id.node_id),
        ..line
    };
    match inspected.record {
        Record::Entry(entry) => {
            let line = at(line, "entry", Some(entry.log_id));
            match entry.payload {
                EntryPayload::Blank => LogLine {
                    command: Some("a new leader".to_owned()),
                    ..line
                },
                EntryPayload::Membership(membership) => LogLine {
                    command: Some("Membership".to_owned()),
                    values: Some(membership.to_string()),
                    ..line
                },
                EntryPayload::Normal(command) => {
                    let bytes = Some(command.bytes().len());
                    let Ok(decoded) = command.decode() else {
                        return LogLine {
                            command: Some("of another version".to_owned()),
                            bytes,
                            ..line
                        };
                    };
                    let kind = decoded.kind.as_ref().map(|kind| format!("{kind:?}"));
                    let name = kind.as_deref().and_then(|kind| kind.split('(').next());
                    LogLine {
                        command: Some(name.unwrap_or("of another version").to_owned()),
                        bytes,
                        at: Some(rfc3339(decoded.time_ms)),
                        from_node: decoded.origin.as_ref().map(|origin| origin.node),
                        values: kind.filter(|_| values),
                        ..line
                    }
                }
            }
        }
        Record::Vote(vote) => LogLine {
            record: "vote",
            term: Some(vote.leader_id.term),
            node: Some(vote.leader_id.node_id),
            command: vote.committed.then(|| "won".to_owned()),
            ..line
        },
        Record::Committed(log_id) => at(line, "committed", log_id),
        Record::TruncateAfter(log_id) => at(line, "truncated behind", log_id),
        Record::Purge(log_id) => at(line, "purged", Some(log_id)),
        Record::LogEnd(log_id) => at(line, "log end", Some(log_id)),
    }
}

fn write_line(line: &LogLine, out: &mut impl io::Write) -> io::Result<()> {
    let number = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |it| it.to_string());
    write!(
        out,
        "{:>10}  term {}, node {}  {}",
        number(line.index),
        number(line.term),
        number(line.node),
        line.record
    )?;
    for text in [&line.command, &line.at].into_iter().flatten() {
        write!(out, "  {text}")?;
    }
    if let Some(bytes) = line.bytes {
        write!(out, "  {bytes} bytes")?;
    }
    if let Some(node) = line.from_node {
        write!(out, "  from node {node}")?;
    }
    if let Some(values) = &line.values {
        write!(out, "  {values}")?;
    }
    writeln!(out)
}
