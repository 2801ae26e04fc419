//! `mcp-v8 admin tasks`: pauses and resumes all tasks and schedules.

use cluster::proto::SetTasksPausedRequest;
use serde_json::json;

use super::args::{OutputFormat, TasksCommand};
use super::connection::Connection;
use super::error::AdminError;
use super::print::print;
use crate::cli::Exit;

/// Returns once the change is committed.
pub async fn set_paused(
    connection: &Connection,
    form: OutputFormat,
    command: TasksCommand,
) -> Result<Exit, AdminError> {
    let paused = command == TasksCommand::Pause;
    let request = SetTasksPausedRequest { paused };
    connection
        .call(request, async |mut client, request| {
            client.set_tasks_paused(request).await
        })
        .await?;
    let text = if paused {
        "tasks and schedules are paused until you run `mcp-v8 admin tasks resume`"
    } else {
        "tasks and schedules are running"
    };
    print(form, &json!({"tasks_paused": paused}), |_| text.to_owned())?;
    Ok(Exit::Completed)
}

/// Tells the operator which tasks of a restored cluster wait.
pub fn explain_pause(pauses_all: bool, holds_restored: bool) {
    if pauses_all {
        eprintln!(
            "mcp-v8: tasks and schedules are paused until you run `mcp-v8 admin tasks resume`"
        );
    }
    if holds_restored {
        eprintln!(
            "mcp-v8: the unfinished tasks and schedules wait, because the old cluster may already have sent their next \
             calls: end those that must not run with `mcp-v8 task cancel --force`, then run `mcp-v8 admin tasks resume`"
        );
    }
}
