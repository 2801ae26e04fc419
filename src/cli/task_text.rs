//! Formats tasks and their steps as human-readable text.

use std::io::{self, IsTerminal as _};

use agents::code_tool::is_traceback;
use tasks::TaskStatus;
use wire::{StepListBody, TaskBody, summary};

use super::agent::printable;
use super::excerpt::RunSource;
use super::lists::task_status;
use super::terminal;

pub fn write_line(task: &TaskBody, out: &mut dyn io::Write) -> io::Result<()> {
    let session = task.session.as_deref().unwrap_or("-");
    let status = task.status.as_str();
    let code = match &task.summary[..] {
        // Servers of the previous version send no summary.
        "" => summary(task.code.as_deref().unwrap_or("(long)")),
        other => other.to_owned(),
    };
    let (id, at) = (&task.task_id, &task.created_at);
    writeln!(
        out,
        "{id}  {status:<9}  {at}  {}  {}",
        one_line(session),
        one_line(&code)
    )
}

/// Replaces control characters, which could start a new line or move the cursor, with spaces.
fn one_line(text: &str) -> String {
    text.chars()
        .map(|char| if char.is_control() { ' ' } else { char })
        .collect()
}

pub fn write_details(task: &TaskBody, out: &mut dyn io::Write) -> io::Result<()> {
    let optional = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
    writeln!(out, "task      {}", task.task_id)?;
    if let Some(name) = &task.name {
        writeln!(out, "name      {}", one_line(name))?;
    }
    let is_terminal = io::stdout().is_terminal();
    let status = if is_terminal {
        task_status(task)
    } else {
        task.status.as_str()
    };
    writeln!(out, "status    {status}")?;
    if let Some(cron) = &task.cron {
        let zone = task.time_zone.as_deref().unwrap_or("UTC");
        let next = match task.status {
            _ if task.paused => ", paused".to_owned(),
            TaskStatus::Scheduled => format!(", next {}", task.run_at),
            _ => String::new(),
        };
        writeln!(out, "times     {cron} ({zone}){next}")?;
        if let Some(skipped) = &task.skipped {
            writeln!(
                out,
                "skipped   {}, last at {} ({})",
                skipped.count, skipped.last_at, skipped.code
            )?;
        }
        for run in &task.runs {
            let outcome = run.error.as_deref().or(run.result_text.as_deref());
            let outcome = outcome.map_or(String::new(), |text| format!("  {}", one_line(text)));
            let status = run.status.as_str();
            writeln!(
                out,
                "run       {}  {status:<9}  {}{outcome}",
                run.run_at, run.task_id
            )?;
        }
    }
    let tried = format!("{} started, {} failed", task.attempts, task.failures);
    writeln!(out, "attempts  {tried}, retry limit {}", task.retries)?;
    writeln!(out, "node      {}", optional(&task.node))?;
    if let Some(owner) = &task.belongs_to {
        writeln!(out, "owner     {}", one_line(owner))?;
    }
    writeln!(out, "session   {}", optional(&task.session))?;
    writeln!(out, "created   {}", task.created_at)?;
    writeln!(out, "started   {}", optional(&task.started_at))?;
    writeln!(out, "ended     {}", optional(&task.finished_at))?;
    if let Some(steps) = task.steps {
        writeln!(out, "steps     {steps}")?;
    }
    for line in task.waiting.iter().flat_map(|it| it.lines()) {
        writeln!(out, "waits     {}", one_line(&line))?;
    }
    if let Some(line) = task.waiting.as_ref().and_then(|waiting| waiting.line) {
        writeln!(out, "line      {line}")?;
    }
    if let Some(count) = task.signals_kept {
        if task.status.is_final() {
            writeln!(out, "signals   {count} never asked for")?;
        } else {
            writeln!(out, "signals   {count} buffered until the task asks")?;
        }
    }
    for call in &task.unknown_calls {
        writeln!(
            out,
            "unknown   this call may or may not have taken effect: {}",
            one_line(call)
        )?;
    }
    if task.cancelling {
        writeln!(
            out,
            "cancelled the task may clean up until {}; `task cancel --force` stops it now",
            optional(&task.deadline)
        )?;
    }
    if task.session_moved_on {
        writeln!(
            out,
            "heap      {}; the session has changed since",
            optional(&task.heap)
        )?;
    }
    for warning in task
        .warnings
        .iter()
        .chain(task.report.iter().flat_map(|it| &it.warnings))
    {
        writeln!(out, "warning   {warning}")?;
    }
    for (name, value) in &task.labels {
        writeln!(out, "label     {name}={value}")?;
    }
    for attempt in &task.failed_attempts {
        let (number, at) = (attempt.attempt, &attempt.finished_at);
        writeln!(
            out,
            "attempt   {number} ended {at}: {}",
            one_line(&attempt.message)
        )?;
    }
    if let Some(report) = &task.report {
        if let Some(error) = &report.error {
            writeln!(
                out,
                "error     {}: {} ({})",
                terminal::field(&error.name),
                terminal::field(&error.message),
                error.code
            )?;
            let source = RunSource {
                code: task.code.clone(),
                has_earlier_runs: task.session.is_some(),
                ..RunSource::default()
            };
            let excerpt = source.excerpt(error.stack.as_deref(), error.line.zip(error.column));
            let traceback = error.stack.as_deref().filter(|stack| is_traceback(stack));
            let excerpt = excerpt.or(traceback.map(|stack| printable(stack).into_owned()));
            for line in excerpt.filter(|_| is_terminal).unwrap_or_default().lines() {
                writeln!(out, "         {line}")?;
            }
        }
        if let Some(result) = &report.result_text {
            writeln!(out, "result    {}", terminal::field(result))?;
        }
        if !report.output.is_empty() {
            writeln!(out, "printed   {} bytes", report.output_bytes)?;
        }
    }
    Ok(())
}

pub fn write_steps(page: &StepListBody, out: &mut dyn io::Write) -> io::Result<()> {
    if let Some(first) = &page.next_cursor {
        writeln!(out, "(use --before {first} to show earlier steps)")?;
    }
    for step in &page.steps {
        let waits = one_line(&step.waits_for.join(", "));
        writeln!(
            out,
            "{:<4} {}  {:.12}  waits for {waits}",
            step.step, step.committed_at, step.heap
        )?;
        for call in &step.calls {
            let end = call.error.clone().or(call.status.map(|it| it.to_string()));
            writeln!(
                out,
                "     called   {} {}: {}",
                call.method,
                call.host,
                end.unwrap_or_default()
            )?;
        }
        for line in step.output.lines() {
            writeln!(out, "     printed  {}", one_line(line))?;
        }
    }
    Ok(())
}
