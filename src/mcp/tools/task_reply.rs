//! Renders tasks as tool results.

use std::borrow::Cow;
use std::sync::Arc;

use agents::code_tool::{ReplyText, final_report};
use common::util::shorten::head_and_tail;
use rmcp::model::{CallToolResult, ContentBlock};
use runs::run::{Execution, RequestSummary};
use runs::workspace::RunAttachments;
use sessions::Position;
use tasks::{Task, TaskStatus};
use wire::TaskBody;

use super::{attachments, reply};
use crate::mcp::client_view;

/// Maximum bytes of each long field in the structured content.
const STRUCTURED_BYTES_MAX: usize = 32 << 10;

/// Builds the reply to a run_js call that ran as a task and has finished.
pub(in crate::mcp) fn of_run(task: &Task) -> CallToolResult {
    let reply = final_report(task);
    let Some(id) = task.execution.filter(|_| task.report.is_some()) else {
        return CallToolResult::error(vec![ContentBlock::text(ReplyText::of(&reply).text)]);
    };
    reply::of_run(Execution {
        id,
        request: RequestSummary::default(),
        created_at_ms: task.created_ms,
        started_at_ms: task.started_ms,
        finished_at_ms: task.finished_ms,
        duration_ms: None,
        phases: None,
        superseded_by: None,
        position: position(task),
        reply,
        is_replayed: false,
    })
}

/// Where the task's result was committed, if anywhere.
fn position(task: &Task) -> Option<Position> {
    Some(Position {
        session: task.session_with_state().map(str::to_owned),
        heap: Some(task.heap.as_deref()?.parse().ok()?),
        parent: None,
    })
}

/// Builds the reply to a call that created, fetched, cancelled or signalled a task.
pub(in crate::mcp) fn of_task(mut task: Task) -> CallToolResult {
    task.report.iter_mut().for_each(client_view::adapt_advice);
    let report_text = task.report.as_ref().map(ReplyText::of).unwrap_or_default();
    let position = position(&task);
    let mut blocks = Vec::new();
    if let (Some(report), Some(id)) = (&mut task.report, &task.execution)
        && let Some(delivered) = report.delivered.take()
    {
        blocks = attachments::blocks(Some(&delivered), id, position.as_ref(), Vec::new());
        report
            .warnings
            .extend(attachments::discarded_warning(&delivered));
        report.delivered = Some(Arc::new(RunAttachments {
            written: delivered.written.clone(),
            ..RunAttachments::default()
        }));
    }
    let mut body = TaskBody::from(task);
    let http = format!("GET /api/tasks/{}", body.task_id);
    let whole = || format!("the user can get the full text with {http}");
    let mut text = task_text(&body);
    // The state of an unfinished task says how to continue.
    let mut notes =
        Vec::from_iter((!body.status.is_final() && body.cron.is_none()).then(|| text.clone()));
    notes.extend(report_text.notes);
    if !report_text.text.is_empty() {
        text += &format!("\n\n{}", report_text.text);
    }
    if report_text.output_is_cut || report_text.result_is_cut {
        text += &format!("\n\n[{}]", whole());
        notes.push(whole());
    }
    let short = |text: &str| match head_and_tail(text, STRUCTURED_BYTES_MAX, whole) {
        Cow::Owned(short) => Some(short),
        Cow::Borrowed(_) => None,
    };
    if let Some(code) = body.code.as_deref().and_then(short) {
        body.code = Some(code);
    }
    if let Some(report) = &mut body.report {
        if report
            .result
            .as_ref()
            .is_some_and(|result| !reply::fits(result))
        {
            report.result = None;
        }
        if let Some(text) = report.result_text.as_deref().and_then(short) {
            report.result_text = Some(text.into());
        }
        if let Some(output) = short(&report.output) {
            report.output = output;
        }
        if let Some(error) = &mut report.error
            && let Some(message) = short(&error.message)
        {
            error.message = message;
            error.stack = None;
        }
    }
    let mut result = reply::with_notes(text, &body, notes);
    result.content.extend(blocks);
    result
}

/// What the client can do about a task that has not finished.
fn next_steps() -> &'static str {
    match (
        client_view::offers("task_get"),
        client_view::offers("task_cancel"),
    ) {
        (true, true) => {
            " Get the result with task_get (pass wait_ms to wait for it), or stop it with task_cancel."
        }
        (true, false) => " Get the result with task_get (pass wait_ms to wait for it).",
        (false, true) => " The user can follow it in the console. Stop it with task_cancel.",
        (false, false) => " The user can follow or stop it in the console.",
    }
}

/// Renders the state of a task, without its report.
fn task_text(task: &TaskBody) -> String {
    let mut text = format!("Task {}: {}.", task.task_id, task.status.as_str());
    match (&task.cron, task.status) {
        (Some(cron), TaskStatus::Scheduled) => {
            text.push_str(&format!(
                " It creates a task on the schedule {cron:?}, next at {}.",
                task.run_at
            ));
        }
        (Some(_), _) => text.push_str(" It creates no more tasks."),
        (None, status) if !status.is_final() => text.push_str(next_steps()),
        (None, _) => {}
    }
    for line in task.waiting.iter().flat_map(|it| it.lines()) {
        text.push_str(&format!("\nWaiting {line}"));
    }
    for call in &task.unknown_calls {
        text.push_str(&format!(
            "\nThis call may or may not have taken effect: {call}"
        ));
    }
    for warning in &task.warnings {
        text.push_str(&format!("\nWarning: {warning}."));
    }
    for run in &task.runs {
        let error = run.error.as_deref();
        let error = error.map_or(String::new(), |error| format!(" ({error})"));
        text.push_str(&format!(
            "\n{}: task {} {}{error}",
            run.run_at,
            run.task_id,
            run.status.as_str()
        ));
        if let Some(result) = &run.result_text {
            text.push_str(&format!(" → {result}"));
        }
    }
    // A single failure is not listed, because the report has the last one.
    if task.failed_attempts.len() > 1 {
        for attempt in &task.failed_attempts {
            text.push_str(&format!(
                "\nAttempt {}: {}",
                attempt.attempt, attempt.message
            ));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use agents::code_tool::TEXT_BYTES_MAX;
    use runs::run::{ExecutionId, Status, StoredReply};
    use tasks::TaskId;

    use super::*;

    fn task(output: String) -> Task {
        Task {
            id: TaskId::random(),
            name: None,
            is_paused: false,
            skipped: None,
            called_out: false,
            status: TaskStatus::Succeeded,
            code: Some("1".to_owned()),
            language: runs::run::Language::Auto,
            summary: "1".to_owned(),
            failed_attempts: Vec::new(),
            runs: Vec::new(),
            is_kept: true,
            progress: tasks::Progress::default(),
            session: None,
            belongs_to: common::caller::Owner::default(),
            run_at_ms: 1,
            cron: None,
            time_zone: None,
            parent: None,
            labels: BTreeMap::new(),
            attempts: 1,
            failures: 0,
            retries: 0,
            node: None,
            created_ms: 1,
            changed_ms: 3,
            started_ms: Some(2),
            finished_ms: Some(3),
            heap: None,
            execution: Some(ExecutionId::new(1, 1)),
            report: Some(StoredReply {
                result_text: Some("1".into()),
                output_bytes: output.len() as u64,
                output,
                ..StoredReply::new(Status::Completed)
            }),
        }
    }

    #[test]
    fn truncates_long_report() {
        let task = task("0123456789abcde\n".repeat(10_000));
        let id = task.id.to_string();
        let reply = of_task(task);
        let text = &reply.content[0].as_text().expect("a text").text;
        assert!(
            text.starts_with(&format!("Task {id}: succeeded.")),
            "{text}"
        );
        assert!(text.len() < TEXT_BYTES_MAX + 512 && text.contains("Result:\n1"));
        assert!(text.contains(&format!("GET /api/tasks/{id}")));
        let structured = reply.structured_content.expect("structured content");
        let report = crate::mcp::raw_json::text(&structured["report"]).expect("raw JSON");
        let report: serde_json::Value = report.parse().expect("JSON");
        let output = report["output"].as_str().expect("a text");
        assert!(output.len() < STRUCTURED_BYTES_MAX + 512);
        assert_eq!(report["output_bytes"], 160_000);
    }

    #[test]
    fn finished_task_replies_like_a_run() {
        let reply = of_run(&task("hi\n".to_owned()));
        assert_eq!(reply.is_error, Some(false));
        let structured = reply.structured_content.expect("structured content");
        assert_eq!(
            (&structured["output"], &structured["status"]),
            (&"hi\n".into(), &"completed".into())
        );
        let mut cancelled = task(String::new());
        (cancelled.status, cancelled.report) = (TaskStatus::Cancelled, None);
        assert_eq!(of_run(&cancelled).is_error, Some(true));
    }
}
