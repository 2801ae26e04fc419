//! The columns that each list has on a terminal.

use agents::Agent;
use agents::code_tool::strip_escapes;
use bytesize::ByteSize;
use common::util::clock::now_ms;
use common::util::duration;
use jiff::Timestamp;
use runs::templates::Template;
use tasks::TaskStatus;
use wire::{CommitBody, LeftHeapBody, SessionBody, StepBody, TagBody, TaskBody};

use super::repl::typed_code;
use super::table::Table;

/// The table of `session list`.
pub fn sessions(rows: &[SessionBody]) -> Table {
    Table::default()
        .text("NAME", rows.iter().map(|row| row.name.clone()))
        .text("OWNER", rows.iter().map(|row| or_empty(&row.belongs_to)))
        .column("RUNS", rows.iter().map(|row| row.commits.to_string()))
        .column(
            "HEAP",
            rows.iter().map(|row| short_heap(&or_empty(&row.heap))),
        )
        .text("NODE", rows.iter().map(|row| or_empty(&row.node)))
        .column("CREATED", rows.iter().map(|row| age(&row.created_at)))
        .column(
            "LAST USED",
            rows.iter().map(|row| age(&or_empty(&row.last_used_at))),
        )
}

/// The table of `session log`.
pub fn commits(rows: &[CommitBody]) -> Table {
    let result = |row: &CommitBody| match &row.error {
        Some(error) => format!("{}: {}", error.name, error.message),
        None => row.result_text.as_deref().unwrap_or_default().to_owned(),
    };
    // The table omits an empty column.
    let has_python = rows.iter().any(|row| row.language == "python");
    let language = |row: &CommitBody| match row.language.as_str() {
        _ if !has_python => String::new(),
        "auto" => "javascript".to_owned(),
        name => name.to_owned(),
    };
    Table::default()
        .column("RUN", rows.iter().map(|row| row.number.to_string()))
        .column("HEAP", rows.iter().map(|row| short_heap(&row.heap)))
        .column("TIME", rows.iter().map(|row| age(&row.committed_at)))
        .column("LANGUAGE", rows.iter().map(language))
        .text(
            "CODE",
            rows.iter().map(|row| typed_code(&row.code).to_owned()),
        )
        .text("RESULT", rows.iter().map(result))
        .text(
            "OUTPUT",
            rows.iter()
                .map(|row| strip_escapes(&row.output).into_owned()),
        )
}

/// The table of `session reflog`.
pub fn reflog(rows: &[LeftHeapBody]) -> Table {
    Table::default()
        .column("HEAP", rows.iter().map(|row| short_heap(&row.heap)))
        .column("RUNS", rows.iter().map(|row| row.commits.to_string()))
        .column("REASON", rows.iter().map(|row| row.by.as_str().to_owned()))
        .column("TIME", rows.iter().map(|row| age(&row.left_at)))
}

/// The table of `task list`.
pub fn tasks(rows: &[TaskBody]) -> Table {
    let title = |row: &TaskBody| row.name.as_ref().unwrap_or(&row.summary).clone();
    let took = |row: &TaskBody| row.duration_ms.map(duration::rounded).unwrap_or_default();
    Table::default()
        .column("ID", rows.iter().map(|row| short_id(&row.task_id)))
        .column("STATUS", rows.iter().map(|row| task_status(row).to_owned()))
        .column("CREATED", rows.iter().map(|row| age(&row.created_at)))
        .column("DURATION", rows.iter().map(took))
        .text("OWNER", rows.iter().map(|row| or_empty(&row.belongs_to)))
        .text("SESSION", rows.iter().map(|row| or_empty(&row.session)))
        .text("TASK", rows.iter().map(title))
}

/// A task's status in the terms of the web console.
pub fn task_status(task: &TaskBody) -> &'static str {
    let is_parked = task.waiting.as_ref().is_some_and(|waiting| waiting.parked);
    match task.status {
        TaskStatus::Running if is_parked => "waiting",
        TaskStatus::Scheduled if task.paused => "paused",
        status => status.as_str(),
    }
}

/// The table of `task steps`.
pub fn steps(rows: &[StepBody]) -> Table {
    let calls = |row: &StepBody| {
        let calls = row
            .calls
            .iter()
            .map(|call| format!("{} {}", call.method, call.host));
        calls.collect::<Vec<_>>().join(", ")
    };
    Table::default()
        .column("STEP", rows.iter().map(|row| row.step.to_string()))
        .column("HEAP", rows.iter().map(|row| short_heap(&row.heap)))
        .column("TIME", rows.iter().map(|row| age(&row.committed_at)))
        .text("WAITS FOR", rows.iter().map(|row| row.waits_for.join(", ")))
        .text("CALLS", rows.iter().map(calls))
        .text("OUTPUT", rows.iter().map(|row| row.output.clone()))
}

/// The table of `agent list`.
pub fn agents(rows: &[Agent]) -> Table {
    Table::default()
        .column("ID", rows.iter().map(|row| short_id(&row.agent_id)))
        .column(
            "STATUS",
            rows.iter().map(|row| row.status.as_str().to_owned()),
        )
        .column("UPDATED", rows.iter().map(|row| age(&row.updated_at)))
        .text("PROJECT", rows.iter().map(|row| or_empty(&row.project)))
        .text("TITLE", rows.iter().map(|row| row.title.clone()))
}

/// The table of `tag list`.
pub fn tags(rows: &[TagBody]) -> Table {
    Table::default()
        .text("NAME", rows.iter().map(|row| row.name.clone()))
        .column("VERSION", rows.iter().map(|row| row.version.to_string()))
        .column(
            "HEAP",
            rows.iter().map(|row| short_heap(&or_empty(&row.heap))),
        )
        .text("VALUE", rows.iter().map(|row| row.value.get().to_owned()))
}

/// The table of `template list`.
pub fn templates(rows: &[Template]) -> Table {
    let mark = |is_set: bool, word: &str| String::from(if is_set { word } else { "" });
    Table::default()
        .text("NAME", rows.iter().map(|row| row.name.clone()))
        .text("OWNER", rows.iter().map(|row| or_empty(&row.belongs_to)))
        .column(
            "MEMORY",
            rows.iter()
                .map(|row| ByteSize(row.memory_bytes).to_string()),
        )
        .column("SHARED", rows.iter().map(|row| mark(row.shared, "yes")))
        .column(
            "ENGINE",
            rows.iter().map(|row| mark(!row.engine_current, "other")),
        )
        .column("CHANGED", rows.iter().map(|row| age(&row.changed_at)))
        .text(
            "DESCRIPTION",
            rows.iter().map(|row| row.description.clone()),
        )
}

fn or_empty(text: &Option<String>) -> String {
    text.clone().unwrap_or_default()
}

fn short_heap(heap: &str) -> String {
    format!("{heap:.12}")
}

/// Abbreviates an id to a form that the server accepts.
fn short_id(id: &str) -> String {
    match id.split_once('.') {
        Some((schedule, time)) => format!("{schedule:.8}.{time}"),
        None => format!("{id:.8}"),
    }
}

/// How long ago an RFC 3339 time was.
pub fn age(time: &str) -> String {
    let Ok(parsed) = time.parse::<Timestamp>() else {
        return time.to_owned();
    };
    match now_ms().saturating_sub(parsed.as_millisecond().unsigned_abs()) {
        0..1000 => "now".to_owned(),
        ms => format!("{} ago", duration::rounded(ms)),
    }
}
