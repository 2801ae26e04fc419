//! Requests, statuses, events and list pages of the execution service.

use std::sync::Arc;

use common::byte_budget::HoldRef;
use common::caller::{Caller, Owner, Principal, Role};
use common::config::ClientAccess;
pub use common::config::{LimitOverrides, RunOptions};
use common::offload;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sessions::{HeapId, SessionId, Target, TaskFence, TemplateRequest};
use utoipa::ToSchema;
pub use worker_protocol::{ConsoleLevel, Language};

use super::commands::ScriptOptions;
use super::execution::Execution;
use super::id::ExecutionId;
use super::request_wire::RequestWire;
use crate::client_tools::ClientTools;
use crate::workspace::RunFileRequest;

/// A request to run code. What the nodes learn while they route it is in a [`super::routing_state::RoutingState`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "RequestWire", into = "RequestWire")]
pub struct ExecutionRequest {
    /// The source text.
    pub code: String,
    /// The language of the source text.
    pub language: Language,
    /// The value of the global `input`.
    pub input: Option<Arc<RawValue>>,
    /// The session or heap to run in. Without one, the run starts from a fresh state that is discarded afterwards.
    pub target: Option<Target>,
    /// The id that the target session must have, in hex. With it, the run never creates a session.
    pub session_id: Option<String>,
    /// The template that the run, or its session if that is new, starts from. `None` means the language's default
    /// template, and an empty name means none.
    pub template: Option<String>,
    /// The limits and restrictions of the run.
    pub options: RunOptions,
    /// Replays the call journal of the run that produced this heap, instead of making real calls.
    pub replies_of: Option<HeapId>,
    /// The call journal of `replies_of`, once it has been loaded.
    pub replay_journal: Option<Arc<str>>,
    /// The session whose migration this run is part of. An erasure of that session includes the run's commit.
    pub migrated_session: Option<SessionId>,
    /// The files to write before the run and to return after it.
    pub files: Option<Arc<RunFileRequest>>,
    /// The options of a `bash` run, and `separate_output` for every language.
    pub script: Option<Arc<ScriptOptions>>,
    /// The tools that the caller has declared and runs itself.
    pub client_tools: Option<Arc<ClientTools>>,
    /// Makes retries safe: repeating a request with the same key returns the stored execution.
    pub idempotency_key: Option<String>,
    /// The caller lets the code run again if an earlier run with its key left a marker and no result.
    pub allows_repeat: bool,
    /// Exempts the code from `--code-bytes-max`, for a protocol that embeds the input in it. The body's limit remains.
    pub allows_large_code: bool,
    /// Marks an agent's tool call, which may change the locked workspace but never creates it. No front end sets this.
    pub is_agent_call: bool,
    /// The identity of the caller.
    pub principal: Principal,
    /// The caller's role, if it is known. Read it with [`Self::role`].
    pub role: Option<Role>,
    /// The owner of everything that the run creates.
    pub owner: Owner,
    /// The access of the stdio client that sent the request, which replaces the node's.
    pub access: Option<Arc<ClientAccess>>,
    /// The bytes that a front end on this node holds for the request.
    pub request_bytes: HoldRef,
    /// Set if the run is a task's durable program and may commit steps.
    pub program: Option<Box<super::program::ProgramStart>>,
    /// The task that the run belongs to.
    pub task: Option<TaskFence>,
}

impl ExecutionRequest {
    /// An empty request with the identity of `caller`.
    pub fn new(caller: &Caller) -> Self {
        Self {
            code: String::new(),
            language: Language::Auto,
            input: None,
            target: None,
            session_id: None,
            template: None,
            options: RunOptions::default(),
            replies_of: None,
            replay_journal: None,
            migrated_session: None,
            files: None,
            script: None,
            client_tools: None,
            idempotency_key: None,
            allows_repeat: false,
            allows_large_code: false,
            is_agent_call: false,
            principal: caller.principal.clone(),
            role: Some(caller.role),
            owner: caller.owner.clone(),
            access: caller.access.clone(),
            request_bytes: caller.request_bytes.clone(),
            program: None,
            task: None,
        }
    }

    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        let input_bytes = self.input.as_ref().map_or(0, |input| input.get().len());
        let files_bytes = self.files.as_ref().map_or(0, |files| files.bytes());
        let script_bytes = self.script.as_ref().map_or(0, |script| script.bytes());
        self.code.len() + input_bytes + files_bytes + script_bytes
    }

    /// Runs work that reads the whole request, on another thread if the request is large.
    pub(crate) async fn derive<T: Send + 'static>(&self, work: fn(&Self) -> T) -> T {
        let bytes = self.bytes();
        if bytes <= offload::INLINE_BYTES_MAX {
            return work(self);
        }
        // The copy shares the input and the files.
        let copy = Box::new(self.clone());
        offload::run(&self.owner, bytes, move || work(&copy)).await
    }

    /// The parts of this request that determine its template.
    pub fn template_request(&self) -> TemplateRequest<'_> {
        TemplateRequest {
            principal: &self.principal,
            owner: &self.owner,
            target: self.target.as_ref(),
            name: self.template.as_deref(),
            is_replay: self.replay_journal.is_some(),
            language: self.language,
            prefers_second: self.prefers_second_template(),
        }
    }

    /// Whether the request asks for the separate streams of JavaScript or Python, which come from the console.
    pub fn separates_console_output(&self) -> bool {
        self.language != Language::Bash
            && self
                .script
                .as_ref()
                .is_some_and(|script| script.separate_output)
    }

    /// The role that decides which optional features the run may use. Tasks of early releases have none.
    pub fn role(&self) -> Role {
        match self.role {
            Some(role) => role,
            // There is no principal only if authentication is off.
            None if self.principal.is_empty() => Role::Admin,
            None => Role::User,
        }
    }
}

/// The status of an execution. Every status except `queued` and `running` is final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Waiting for a worker.
    Queued,
    /// Running in a worker.
    Running,
    /// Finished with a result.
    Completed,
    /// Finished with a script error.
    Failed,
    /// Killed for exceeding its time limit.
    TimedOut,
    /// Stopped for exceeding a memory limit.
    OutOfMemory,
    /// Cancelled by a caller, by a quota or by node shutdown.
    Cancelled,
    /// The worker process died.
    Crashed,
}

impl Status {
    /// Every status.
    pub const ALL: [Self; 8] = [
        Self::Queued,
        Self::Running,
        Self::Completed,
        Self::Failed,
        Self::TimedOut,
        Self::OutOfMemory,
        Self::Cancelled,
        Self::Crashed,
    ];

    /// Whether the status can no longer change.
    pub fn is_final(self) -> bool {
        !matches!(self, Self::Queued | Self::Running)
    }

    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::TimedOut => "timed_out",
            Self::OutOfMemory => "out_of_memory",
            Self::Cancelled => "cancelled",
            Self::Crashed => "crashed",
        }
    }
}

/// A node's response to a run that another node forwarded.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ForwardedRun {
    /// The execution's id.
    pub id: ExecutionId,
    /// The execution.
    pub execution: Execution,
    /// Whether this is an earlier execution that was found by its idempotency key.
    pub replayed: bool,
}

impl From<Execution> for ForwardedRun {
    fn from(execution: Execution) -> Self {
        Self {
            id: execution.id,
            replayed: execution.is_replayed,
            execution,
        }
    }
}

/// Which executions to list.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ListPage {
    /// The cursor that the previous page returned.
    pub after: Option<ListCursor>,
    /// Maximum number of executions to return.
    pub limit: usize,
    /// Return only executions with this status.
    pub status: Option<Status>,
    /// Return only executions of this owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
}

/// A position in the list of executions. It stays valid as executions are added and evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListCursor(pub(crate) u64);

/// A page of one node's executions, newest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExecutionList {
    /// The executions, without their results and output.
    pub executions: Vec<Execution>,
    /// The cursor of the next page, or `None` on the last page.
    pub next: Option<ListCursor>,
    /// For each execution, the cursor of a page that starts with it. Release 0.7.0 sends none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cursors: Vec<ListCursor>,
}

/// An item in the event stream of an execution.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Event {
    /// A console call, the lines that a write has completed, or one state of a progress bar.
    Line {
        /// The 1-based sequence number.
        seq: u64,
        /// The console level.
        #[serde(with = "level_number")]
        level: ConsoleLevel,
        /// The text, without the level prefix or trailing newline.
        text: String,
        /// What follows the text of earlier events, unless that is `text` and a newline.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rest: Option<String>,
    },
    /// Text that has been written, and is not a line yet.
    Partial {
        /// The console level.
        #[serde(with = "level_number")]
        level: ConsoleLevel,
        /// What follows the text of earlier events.
        text: String,
    },
    /// Console lines that were dropped before this subscriber read them.
    Gap {
        /// The sequence number of the last dropped line.
        seq: u64,
        /// The number of dropped lines.
        dropped: u64,
        /// An upper bound on the dropped bytes.
        dropped_bytes: u64,
    },
    /// The execution has finished. This is always the last event.
    End(Box<Execution>),
}

impl Event {
    /// The event in a stream of whole lines.
    pub(super) fn without_partials(mut self) -> Option<Self> {
        match &mut self {
            Self::Partial { .. } => return None,
            Self::Line { rest, .. } => *rest = None,
            Self::Gap { .. } | Self::End(_) => {}
        }
        Some(self)
    }
}

/// A snapshot of this node's execution statistics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunStats {
    /// Executions waiting for a run slot.
    pub queued: usize,
    /// Executions holding a run slot.
    pub running: usize,
    /// All unfinished executions, including those that wait for a timer, a host or a session lock without a run slot.
    pub unfinished: usize,
    /// Maximum number of concurrent runs.
    pub runs_max: usize,
    /// Maximum number of queued executions.
    pub queue_max: usize,
    /// Tasks waiting for a session lock. They hold no run slot.
    pub tasks_waiting_for_session: usize,
    /// Executions retained in the registry.
    pub retained: usize,
    /// Bytes of memory retained by finished executions.
    pub retained_bytes: u64,
    /// Whether new executions are being rejected.
    pub draining: bool,
}

/// Serializes a console level as its number in the worker protocol.
mod level_number {
    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serialize as _, Serializer};

    use super::ConsoleLevel;

    pub fn serialize<S: Serializer>(
        level: &ConsoleLevel,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        i32::from(*level).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<ConsoleLevel, D::Error> {
        let number = i32::deserialize(deserializer)?;
        ConsoleLevel::try_from(number).map_err(D::Error::custom)
    }
}
