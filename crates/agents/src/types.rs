//! The public types of the agent service. HTTP, MCP and the CLI use their JSON form unchanged.

use common::with_run_options;
use models::Usage;
use runs::workspace::Base64;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

with_run_options! {
    json
    /// A request to start an agent. The limits and allowlists apply to each of its `run_js` and `bash` calls.
    #[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema, ToSchema)]
    #[serde(deny_unknown_fields)]
    pub struct NewAgent {
        /// What the agent should do.
        pub prompt: String,
        /// At most 8 images that the model sees after the text.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub images: Vec<AgentImage>,
        /// The project of which the agent gets a copy.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub project: Option<String>,
        /// Instead of `project`: the session of which the agent gets a fork. With neither, the workspace starts empty.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub session: Option<String>,
        /// The id that `session` must have. The request then fails with 404 if that session no longer exists.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(pattern = "^[0-9a-f]{32}$")]
        pub session_id: Option<String>,
        /// The template that the workspace starts from, before the project is copied. Cannot be combined with `session`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub template: Option<String>,
        /// The model. Defaults to the server's default model.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub model: Option<String>,
        /// A title for lists. Defaults to the first line of the prompt.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub title: Option<String>,
        /// What the agent may spend on each message.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub budget: Option<Budget>,
        /// Makes retries safe: a repeated request returns the same agent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub idempotency_key: Option<String>,
    }
}

/// A message to an agent.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AgentMessage {
    /// Further instructions, or the answer to the agent's question.
    pub text: String,
    /// At most 8 images that the model sees after the text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<AgentImage>,
    /// Stops the running `bash` or `run_js` call, so that the model reads the message at once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupt: bool,
    /// Changes the budget for this message and later ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Budget>,
    /// Makes retries safe: a repeated message is delivered once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
}

/// An image in a message: PNG, JPEG, GIF or WebP, with at most 3,750,000 bytes and 8,000 pixels on each side.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AgentImage {
    /// The file's bytes in base64.
    #[schemars(with = "String")]
    #[schema(value_type = String)]
    pub base64: Base64,
}

/// A request to fork an agent.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AgentFork {
    /// The last turn to keep, together with the results of its tool calls. With 0, the fork starts over.
    pub turn: u64,
    /// A message that starts the fork. Without one, the fork is idle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Makes retries safe: a repeated request returns the same fork.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
}

/// What an agent may spend after a message before it waits for another. An omitted limit keeps its value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Budget {
    /// Model calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turns: Option<u64>,
    /// Input and output tokens, including cached ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tokens: Option<u64>,
    /// US dollars. Requires prices for the model.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub usd: Option<f64>,
}

impl Budget {
    /// Takes each omitted limit from `other`.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            turns: self.turns.or(other.turns),
            tokens: self.tokens.or(other.tokens),
            usd: self.usd.or(other.usd),
        }
    }
}

/// The status of an agent. A message continues an agent in any status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AgentStatus {
    /// Calling the model or a tool.
    Running,
    /// Has answered.
    Idle,
    /// Stopped for the reason in `waiting`.
    Waiting,
    /// Stopped by the error in `error`.
    Failed,
    /// Stopped by a caller.
    Cancelled,
}

impl AgentStatus {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Idle => "idle",
            Self::Waiting => "waiting",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }
}

/// Why an agent is waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WaitReason {
    /// The agent has asked a question. Answer with a message, or with a signal to `task_id` if that is set.
    Question,
    /// A call in `run_js` needs an approval.
    Approval,
    /// The budget or the provider's spend limit is used up. A message continues the agent.
    Budget,
    /// The provider is overloaded or unreachable. The agent retries by itself.
    Overload,
}

/// What an agent is waiting for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AgentWait {
    /// The kind of wait.
    pub reason: WaitReason,
    /// The question, or an explanation.
    pub message: String,
    /// The task of the `run_js` call that waits for an approval or a signal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task_id: Option<String>,
    /// When the agent retries, as an RFC 3339 time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
}

/// The agent and turn that a fork started from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ForkOrigin {
    /// The original agent.
    pub agent_id: String,
    /// The last turn that the two have in common.
    pub turn: u64,
}

/// A problem in an agent's environment that does not prevent it from starting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AgentWarning {
    /// A stable name for the kind of problem, such as `toolchain_hidden`.
    pub code: String,
    /// The problem and its remedy.
    pub message: String,
    /// The settings that fix the problem, as TOML for the server's configuration file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configuration: Option<String>,
}

impl AgentWarning {
    /// A warning without settings.
    pub fn new(code: &str, message: impl Into<String>) -> Self {
        Self {
            code: code.to_owned(),
            message: message.into(),
            configuration: None,
        }
    }
}

/// A snapshot of an agent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct Agent {
    /// The agent's id.
    pub agent_id: String,
    /// The agent's status.
    pub status: AgentStatus,
    /// The title.
    pub title: String,
    /// The model's full name.
    pub model: String,
    /// The project that the workspace is a copy of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    /// The name of the workspace session.
    pub session: String,
    /// The owner, unless it is `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub belongs_to: Option<String>,
    /// Set for a fork.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forked_from: Option<ForkOrigin>,
    /// The number of the latest turn.
    pub turns: u64,
    /// The number of the latest event.
    pub events: u64,
    /// The tokens used. A fork starts with those of the turns that it kept.
    pub usage: Usage,
    /// The cost of those tokens in US dollars, if the model has prices.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cost_usd: Option<f64>,
    /// The budget for each message.
    pub budget: Budget,
    /// The model's last text, if the status is `idle`. The events have it in full if it is longer than 4 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// Set if the status is `waiting`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<AgentWait>,
    /// Set if the status is `failed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The problems that were found when the agent was created.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<AgentWarning>,
    /// The last 4 KiB of the running call's output. Only a request that gets one agent returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<AgentOutput>,
    /// The task that runs the agent's loop, while it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task_id: Option<String>,
    /// When the agent was created, as an RFC 3339 time.
    pub created_at: String,
    /// When the agent last changed.
    pub updated_at: String,
}

/// A page of agents, newest first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AgentList {
    /// The agents.
    pub agents: Vec<Agent>,
    /// The cursor of the next page, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// The result of a request to create or fork an agent.
#[derive(Clone, Debug)]
pub struct CreatedAgent {
    /// The agent.
    pub agent: Agent,
    /// Whether an earlier request with the same idempotency key created it.
    pub replayed: bool,
}

/// One entry of an agent's conversation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AgentEvent {
    /// The position in the conversation.
    pub seq: u64,
    /// When the event was stored, as an RFC 3339 time.
    pub time: String,
    /// The workspace's heap at that time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub heap: Option<String>,
    /// What happened.
    #[serde(flatten)]
    pub kind: AgentEventKind,
}

/// The content of an event.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum AgentEventKind {
    /// A person's message.
    Message {
        /// The text.
        text: String,
        /// Who sent it; omitted without authentication.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sender: Option<String>,
        /// The media types of the attached images.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        image_types: Vec<String>,
    },
    /// One response of the model.
    Turn {
        /// The turn's number, starting at 1.
        turn: u64,
        /// The visible text.
        text: String,
        /// The tool calls, which run one at a time in this order.
        tool_calls: Vec<AgentToolCall>,
        /// The tokens of this call.
        usage: Usage,
    },
    /// The result of a tool call.
    ToolResult {
        /// The turn that made the call.
        turn: u64,
        /// The call's `id`.
        call_id: String,
        /// The tool's name.
        name: String,
        /// The text that the model receives.
        text: String,
        /// Whether the call failed.
        is_error: bool,
    },
    /// A remark of the agent's loop to the model.
    Note {
        /// The text.
        text: String,
    },
    /// From here on, the model sees a summary instead of the earlier events.
    Compaction {
        /// The summary.
        text: String,
    },
}

impl AgentEventKind {
    /// The value of the `type` field.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Message { .. } => "message",
            Self::Turn { .. } => "turn",
            Self::ToolResult { .. } => "tool_result",
            Self::Note { .. } => "note",
            Self::Compaction { .. } => "compaction",
        }
    }
}

/// The model's request to call a tool.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AgentToolCall {
    /// Identifies the call within its turn.
    pub id: String,
    /// The tool's name.
    pub name: String,
    /// The arguments.
    pub input: Value,
}

/// A page of an agent's events, oldest first.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AgentLog {
    /// The events.
    pub events: Vec<AgentEvent>,
    /// Pass as `cursor` to get the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// Part of a model's response that is still streaming. It is not stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AgentDelta {
    /// The turn that the response will become.
    pub turn: u64,
    /// What the text is.
    pub kind: DeltaKind,
    /// The new text.
    pub text: String,
}

/// Output of a `bash` or `run_js` call that is still running.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AgentOutput {
    /// The turn that made the call.
    pub turn: u64,
    /// The call's `id`.
    pub call_id: String,
    /// The position of `text` in the call's output, in bytes.
    pub offset: u64,
    /// The text.
    pub text: String,
}

/// The kind of a delta.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeltaKind {
    /// Visible text.
    Text,
    /// The model's thinking.
    Thinking,
    /// The call is repeated, so the turn's deltas so far are void.
    Retry,
}

/// An item in the stream that follows an agent.
#[derive(Clone, Debug)]
pub enum AgentUpdate {
    /// A stored event.
    Event(AgentEvent),
    /// The agent, after all of its events so far. Sent once the stream has caught up, and when the status changes.
    Status(Box<Agent>),
    /// Streaming text. Only the node that runs the agent sends it.
    Delta(AgentDelta),
    /// Output of the running call. Every node sends it.
    Output(AgentOutput),
}

/// What an agent was asked, and what it did.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AgentReport {
    /// The agent, with its status, tokens and cost.
    #[serde(flatten)]
    pub agent: Agent,
    /// The first message.
    pub request: String,
    /// The model's latest text.
    pub summary: String,
    /// Every message with the model's answer to it, in order.
    #[serde(default)]
    pub exchanges: Vec<ReportedExchange>,
    /// The paths that differ from the starting state.
    pub files_changed: Vec<String>,
    /// The new files that are left out because the project ignores them: at most 1000, those nearest to the root first.
    #[serde(default)]
    pub files_omitted: Vec<String>,
    /// Whether the project has received an apply that `undo` can take back.
    #[serde(default)]
    pub can_undo: bool,
    /// The shell commands that the agent ran, in order.
    pub commands: Vec<ReportedCommand>,
    /// The number of calls of all tools.
    pub tool_calls: u64,
}

/// A message and its answer in a report.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ReportedExchange {
    /// The message.
    pub request: String,
    /// The model's last text before it read the next message. It may be empty.
    pub summary: String,
}

/// A shell command in a report.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ReportedCommand {
    /// The turn that ran the command.
    pub turn: u64,
    /// The command.
    pub command: String,
    /// Whether it succeeded.
    pub succeeded: bool,
}

/// The result of writing an agent's changes to its project, or of undoing that.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct AppliedChanges {
    /// The project.
    pub project: String,
    /// The paths that were written or deleted.
    pub files_changed: Vec<String>,
    /// The new files that are left out because the project ignores them: at most 1000, those nearest to the root first.
    #[serde(default)]
    pub files_omitted: Vec<String>,
    /// The number of files that are left out.
    #[serde(default)]
    pub files_omitted_count: u64,
}
