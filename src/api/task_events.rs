//! Streams a task's state and console output as server-sent events.

use std::fmt;
use std::time::Duration;

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use axum::response::sse::Event;
use common::caller::Caller;
use futures::stream::BoxStream;
use futures::{StreamExt as _, stream};
use runs::run::{ExecutionId, OutputQuery};
use serde::Deserialize;
use service::Services;
use tasks::{TaskId, TaskLog, TaskStatus};
use tokio::sync::watch;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
use wire::{OutputBody, TaskBody};

use super::id_path::IdPath;
use super::live::{self, ReadPacer};
use super::reply::json_text;
use super::tasks::{ReadProblems, task_id};
use super::{Problem, input};

/// Maximum output per event, in bytes.
const OUTPUT_PAGE_BYTES: u64 = 256 << 10;
/// The average time between the reads of a task that keeps changing or printing.
const READ_PERIOD: Duration = Duration::from_millis(10);
/// How often a running task is read while its execution cannot be followed, for example because it has not started.
const POLL_PERIOD: Duration = Duration::from_millis(50);
/// Maximum number of buffered console events that trigger a single read.
const EVENTS_PER_READ_MAX: usize = 1024;

/// The route for task events.
pub fn routes() -> OpenApiRouter<Services> {
    OpenApiRouter::default().routes(routes!(task_events))
}

/// Query parameters for a task's events.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct EventsQuery {
    /// Read the output of only this many of the latest steps, which is faster (default and maximum 10,000).
    output_steps: Option<usize>,
}

/// Stream a task's events.
///
/// Sends server-sent events. A `task` event contains the task, at the start and after each change. An `output` event
/// contains a page of console output that replaces everything from its `start_byte` on, because output that no step
/// has saved can be lost with its node. Once the log no longer has the task's earliest output, each `output` event has
/// `start_byte` 0 and contains the last 256 KiB. The `end` event contains the finished task, and then the stream
/// closes. Send `Last-Event-ID` to resume on any node.
#[utoipa::path(
    get,
    path = "/api/tasks/{id}/events",
    operation_id = "followTask",
    tag = "tasks",
    params(
        ("id" = String, Path, description = "The task id"),
        ("Last-Event-ID" = Option<String>, Header, description = "The id of the last event received"),
        EventsQuery,
    ),
    responses(
        (status = 200, description =
            "An event stream. The data is a TaskBody for `task` and `end`, an OutputBody for `output`, and a Problem for `error`",
            content_type = "text/event-stream", body = String,
            example = "event: task\nid: 0-0\ndata: {\"task_id\":\"00112233445566778899aabbccddeeff\",\"status\":\"queued\"}\n\n"),
        ReadProblems,
    )
)]
pub async fn task_events(
    State(state): State<Services>,
    caller: Caller,
    IdPath(id): IdPath<String>,
    headers: HeaderMap,
    uri: Uri,
) -> Result<Response, Problem> {
    let query: EventsQuery = input::query(&uri)?;
    let position = match live::last_event_id(&headers) {
        None => Position::default(),
        Some(text) => Position::parse(text).ok_or_else(|| {
            let detail = "the Last-Event-ID header must be the id of an event from this stream";
            Problem::invalid("last-event-id", detail)
        })?,
    };
    let id = task_id(&id)?;
    let mut task = TaskStream {
        changes: TaskChanges {
            record: state.cluster.state().watch_task(id.as_str()),
            output: None,
        },
        id,
        output_steps: query.output_steps,
        pacer: ReadPacer::start(READ_PERIOD),
        services: state.clone(),
        caller,
        sent_bytes: position.saved_bytes,
        position,
        sent_task: String::new(),
        execution_id: String::new(),
        sent_tail_id: String::new(),
        next_read: NextRead::Now,
    };
    let first = task.read_task().await?;
    let later = stream::unfold(task, |mut task| async move {
        let events = Box::pin(task.next_events()).await?;
        Some((stream::iter(events), task))
    });
    let events = stream::iter(first.event).chain(later.flatten());
    Ok(live::respond(&state, events))
}

/// The point at which a stream resumes, which is also the id of its events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Position {
    /// The attempt that the offset belongs to. A retry starts its output again.
    attempt: u64,
    /// The amount of output that the client has and that cannot be lost.
    saved_bytes: u64,
}

impl Position {
    fn parse(text: &str) -> Option<Self> {
        let (attempt, saved_bytes) = text.split_once('-')?;
        Some(Self {
            attempt: attempt.parse().ok()?,
            saved_bytes: saved_bytes.parse().ok()?,
        })
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.attempt, self.saved_bytes)
    }
}

#[derive(Clone, Copy)]
enum NextRead {
    Now,
    /// The code is running, and its output is not in the replicated state.
    AfterOutput,
    AfterChange,
    Never,
}

/// The result of reading the task.
struct TaskRead {
    /// The `task` event, if the task has changed.
    event: Option<Event>,
    is_final: bool,
    is_executing: bool,
}

/// Wakes a stream when its task changes or prints.
struct TaskChanges {
    record: watch::Receiver<()>,
    /// The running execution, and an item for each batch of its output.
    output: Option<(ExecutionId, BoxStream<'static, ()>)>,
}

impl TaskChanges {
    /// Waits for a change. `poll_period` limits the wait if no execution is being followed.
    async fn wait(&mut self, poll_period: Duration) {
        let Some((_, output)) = &mut self.output else {
            // The task is read after a change and after a timeout alike.
            let _ = tokio::time::timeout(poll_period, self.record.changed()).await;
            return;
        };
        let has_ended = tokio::select! {
            _ = tokio::time::timeout(live::PAUSE_MAX, self.record.changed()) => false,
            batch = output.next() => batch.is_none(),
        };
        if has_ended && let Some((_, output)) = &mut self.output {
            // Following an ended execution again would wake the stream in a loop.
            *output = stream::repeat(POLL_PERIOD).then(tokio::time::sleep).boxed();
        }
    }
}

struct TaskStream {
    changes: TaskChanges,
    services: Services,
    caller: Caller,
    id: TaskId,
    output_steps: Option<usize>,
    pacer: ReadPacer,
    position: Position,
    /// The amount of output that the client has, saved or not.
    sent_bytes: u64,
    /// The JSON of the last `task` event.
    sent_task: String,
    /// The execution that produced the unsaved output.
    execution_id: String,
    /// Identifies the last output that was sent from a log whose beginning is cut.
    sent_tail_id: String,
    next_read: NextRead,
}

impl TaskStream {
    /// Waits, reads, and returns the resulting events, which may be none. Returns `None` after the last event.
    async fn next_events(&mut self) -> Option<Vec<Event>> {
        match self.next_read {
            NextRead::Now => {}
            NextRead::AfterOutput => self.pacer.wait(self.changes.wait(POLL_PERIOD)).await,
            NextRead::AfterChange => {
                self.changes.output = None;
                self.pacer.wait(self.changes.wait(live::PAUSE_MAX)).await;
            }
            NextRead::Never => return None,
        }
        let task = match self.read_task().await {
            Ok(task) => task,
            Err(problem) => {
                self.next_read = NextRead::Never;
                return Some(vec![self.event("error", &json(&problem))]);
            }
        };
        // Reading the log reads every step, so it is skipped while the task stays parked.
        if task.event.is_none() && matches!(self.next_read, NextRead::AfterChange) {
            return Some(Vec::new());
        }
        let (output, has_more) = self.read_output(task.is_executing).await;
        let mut events: Vec<_> = task.event.into_iter().chain(output).collect();
        self.next_read = if has_more {
            NextRead::Now
        } else if task.is_final {
            events.push(self.event("end", &self.sent_task));
            NextRead::Never
        } else if task.is_executing {
            NextRead::AfterOutput
        } else {
            NextRead::AfterChange
        };
        Some(events)
    }

    async fn read_task(&mut self) -> Result<TaskRead, Problem> {
        let tasks = &self.services.tasks;
        let task = tasks.get(&self.caller, &self.id, Duration::ZERO);
        let task = Box::pin(task).await?;
        let is_final = task.status.is_final();
        let is_executing = task.status == TaskStatus::Running && !task.progress.is_parked;
        let attempt = u64::from(task.attempts);
        if attempt != self.position.attempt {
            self.sent_bytes = 0;
            self.position = Position {
                attempt,
                saved_bytes: 0,
            };
        }
        let body = json_text(&self.caller.owner, Box::new(TaskBody::from(task))).await;
        let event = (body != self.sent_task).then(|| self.event("task", &body));
        self.sent_task = body;
        Ok(TaskRead {
            event,
            is_final,
            is_executing,
        })
    }

    /// Returns an event for new output, if there is any, and whether to read again immediately.
    async fn read_output(&mut self, is_executing: bool) -> (Option<Event>, bool) {
        let Some(log) = self.read_log(self.sent_bytes).await else {
            return (None, false);
        };
        if is_executing {
            self.follow_output(log.execution).await;
        }
        if log.is_cut {
            return (self.read_tail(log.page.total_bytes).await, false);
        }
        let execution_id = log.execution.to_string();
        let is_new_execution = execution_id != self.execution_id;
        self.execution_id = execution_id;
        if is_new_execution && self.sent_bytes > self.position.saved_bytes {
            self.sent_bytes = self.position.saved_bytes;
            return (None, true);
        }
        let page = log.page;
        let has_advanced = page.next_byte_offset > self.sent_bytes;
        let has_more = page.has_more && has_advanced;
        self.sent_bytes = self.sent_bytes.max(page.next_byte_offset);
        let saved_bytes = page.total_bytes.saturating_sub(log.provisional_bytes);
        self.position.saved_bytes = saved_bytes.min(self.sent_bytes);
        if page.data.is_empty() {
            return (None, has_more);
        }
        let body = OutputBody {
            provisional_bytes: Some(log.provisional_bytes),
            ..OutputBody::new(&log.execution, page, log.status)
        };
        (Some(self.event("output", &json(&body))), has_more)
    }

    /// Subscribes to the output of the task's current execution.
    async fn follow_output(&mut self, execution: ExecutionId) {
        if self
            .changes
            .output
            .as_ref()
            .is_some_and(|(followed, _)| *followed == execution)
        {
            return;
        }
        let events = self
            .services
            .executions
            .events_after(&self.caller, &execution, 0)
            .await;
        self.changes.output = events.ok().map(|events| {
            let batches = events.map(drop).ready_chunks(EVENTS_PER_READ_MAX);
            (execution, batches.map(drop).boxed())
        });
    }

    /// Returns an event that replaces all output with the end of the log, unless the client already has that.
    async fn read_tail(&mut self, total_bytes: u64) -> Option<Event> {
        let offset = total_bytes.saturating_sub(OUTPUT_PAGE_BYTES);
        let log = self.read_log(offset).await?;
        (self.sent_bytes, self.position.saved_bytes) = (0, 0);
        let id = live::content_id(log.page.data.as_bytes());
        if id == self.sent_tail_id {
            return None;
        }
        self.sent_tail_id = id;
        let mut body = OutputBody::new(&log.execution, log.page, log.status);
        (body.start_byte, body.end_byte) = (0, body.data.len() as u64);
        Some(self.event("output", &json(&body)))
    }

    /// Reads a page of the log. The log is unavailable while its node is unreachable or after that node has dropped
    /// it. That does not end the stream: a later read or the task's report provides the output.
    async fn read_log(&mut self, offset: u64) -> Option<TaskLog> {
        let query = OutputQuery::Bytes {
            offset,
            limit: OUTPUT_PAGE_BYTES,
        };
        let tasks = &self.services.tasks;
        let log = tasks.recent_log(&self.caller, &self.id, query, self.output_steps);
        Box::pin(log).await.ok().flatten()
    }

    fn event(&self, name: &str, data: &str) -> Event {
        let id = self.position.to_string();
        Event::default().event(name).id(id).data(data)
    }
}

fn json(body: &impl serde::Serialize) -> String {
    serde_json::to_string(body).expect("event bodies always serialize to JSON")
}
