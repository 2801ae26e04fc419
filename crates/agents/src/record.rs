//! The JSON that the service stores in an agent's record, and the caller's view of that record.

use base::names::Name;
use cluster::proto::{AgentRecord, AgentState};
use common::caller::Owner;
use common::config::RunOptions;
use common::util::clock::rfc3339;
use common::util::shorten;
use models::Usage;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sessions::HeapId;
use stored_data::internal_error::RecordKey;

use super::events::StoredEvent;
use super::running_call::RunningCall;
use super::transcript::Spending;
use super::{Agent, AgentStatus, AgentWait, AgentWarning, Budget, Error, ForkOrigin, WaitReason};
use crate::projects::ExcludedPaths;

/// Maximum length of a text in the summary. Even with every byte escaped, the summary fits its record.
const TEXT_BYTES_MAX: usize = 4096;
/// Maximum size of an agent's settings with its warnings, which leaves space in the record for a fork's origin.
const SETTINGS_BYTES_MAX: usize = 27 << 10;

/// What an agent was created with. It never changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct AgentSettings {
    pub title: String,
    pub model: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub project: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forked_from: Option<ForkOrigin>,
    /// The workspace's heap before the project was copied into it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template_heap: Option<HeapId>,
    /// The ignored files that were copied from the project.
    #[serde(default, skip_serializing_if = "ExcludedPaths::is_empty")]
    pub excluded: ExcludedPaths,
    /// Whether all nodes recorded their applies when the agent was created.
    #[serde(default)]
    pub records_applies: bool,
    /// Whether all nodes could ask for streamed tool arguments at that time. Signatures may cover that choice.
    #[serde(default)]
    pub streams_tool_input: bool,
    /// The options of the agent's code and commands, except the allowlists, which its workspace holds.
    #[serde(default, skip_serializing_if = "RunOptions::is_default")]
    pub run_options: RunOptions,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<AgentWarning>,
}

impl AgentSettings {
    /// Adds a warning for the caller. One that does not fit the record is only logged.
    pub fn warn(&mut self, mut warning: AgentWarning) {
        warning.message = excerpt(&warning.message);
        if encode(&*self).len() + encode(&warning).len() <= SETTINGS_BYTES_MAX {
            self.warnings.push(warning);
        } else {
            tracing::warn!(?warning, "an agent has too many warnings");
        }
    }
}

/// What a reader needs to know without loading the conversation. Every checkpoint replaces it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Summary {
    pub turns: u64,
    pub usage: Usage,
    pub cost_usd: Option<f64>,
    pub budget: Budget,
    /// The number of model calls in a row that found the provider overloaded.
    pub overloads: u32,
    /// How many of those failed in a way that may be permanent, or after output that the provider charges for.
    pub suspect_failures: u32,
    /// Why the loop has stopped, if it has.
    pub stop: Option<Stop>,
    /// Whether the pending `bash` call is known not to have started.
    pub is_command_unstarted: bool,
    /// Where the output of the pending call is. It outlasts a cancellation, so that the model still gets that output.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running_call: Option<RunningCall>,
    /// The replies that have no event but count towards the budget of message number `discarded_at_message`.
    pub discarded: Spending,
    pub discarded_at_message: u64,
}

/// Why an agent's loop has stopped.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stop {
    Answer(String),
    Wait(AgentWait),
    Error(String),
}

impl Summary {
    /// Adds an event to the totals.
    pub fn count(&mut self, event: &StoredEvent) {
        self.advance(event);
        if let Some((usage, cost_usd)) = event.spending() {
            self.add_usage(usage, cost_usd);
        }
    }

    /// Like [`Self::count`], for an event whose usage has been added already.
    pub fn advance(&mut self, event: &StoredEvent) {
        if event.spending().is_some() {
            self.overloads = 0;
            self.suspect_failures = 0;
        }
        match event {
            StoredEvent::Start { budget, .. }
            | StoredEvent::Message {
                budget: Some(budget),
                ..
            } => self.budget = budget.or(self.budget),
            StoredEvent::Turn { turn, .. } => self.turns = *turn,
            StoredEvent::ToolResult { .. } => self.running_call = None,
            _ => {}
        }
    }

    /// Adds a model's reply to the totals.
    pub(crate) fn add_usage(&mut self, usage: Usage, cost_usd: Option<f64>) {
        self.usage += usage;
        self.cost_usd = cost_usd.map(|usd| usd + self.cost_usd.unwrap_or_default());
    }
}

/// Shortens a text for the summary.
pub(super) fn excerpt(text: &str) -> String {
    shorten::ellipsize_bytes(text, TEXT_BYTES_MAX)
}

pub(super) fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("plain data serializes to JSON")
}

/// Parses the JSON in a field of the agent `id`.
pub(super) fn decode<T: DeserializeOwned>(
    id: &str,
    field: &'static str,
    bytes: &[u8],
) -> Result<T, Error> {
    RecordKey::Agent(id).json(field, bytes).map_err(|error| {
        tracing::error!(%error, "cannot decode a record of an agent");
        error.into()
    })
}

/// Whether an agent has stopped for any reason but a question, for whose answer a person may need its servers.
pub fn has_finished(record: &AgentRecord) -> bool {
    match record.state() {
        AgentState::Running | AgentState::Suspended => false,
        AgentState::Idle => !matches!(
            decode(&record.id, "summary", &record.summary),
            Ok(Summary { stop: Some(Stop::Wait(wait)), .. }) if wait.reason == WaitReason::Question
        ),
        _ => true,
    }
}

/// The name of the workspace in its owner's namespace.
pub(super) fn session_name(record: &AgentRecord) -> String {
    Name::from_stored(&record.session).plain().to_owned()
}

/// Builds the caller's view of an agent.
pub(super) fn render(record: &AgentRecord) -> Result<Agent, Error> {
    let settings: AgentSettings = decode(&record.id, "settings", &record.settings)?;
    let summary: Summary = decode(&record.id, "summary", &record.summary)?;
    let (mut answer, mut waiting, mut error) = (None, None, None);
    let status = match (record.state(), summary.stop) {
        (AgentState::Unspecified, _) => {
            let cause = format!("unknown state {}", record.state);
            return Err(RecordKey::Agent(&record.id).invalid("state", cause).into());
        }
        (AgentState::Cancelled, _) => AgentStatus::Cancelled,
        (AgentState::Suspended | AgentState::Idle, Some(Stop::Wait(wait))) => {
            waiting = Some(wait);
            AgentStatus::Waiting
        }
        (AgentState::Running | AgentState::Suspended, _) => AgentStatus::Running,
        (AgentState::Idle, stop) => {
            if let Some(Stop::Answer(text)) = stop {
                answer = Some(text);
            }
            AgentStatus::Idle
        }
        (AgentState::Failed, stop) => {
            error = Some(match stop {
                Some(Stop::Error(text)) if record.task_failure.is_empty() => text,
                _ => format!("the agent's task gave up: {}", record.task_failure),
            });
            AgentStatus::Failed
        }
        (AgentState::Deleting, _) => {
            error = Some("the agent is partly deleted: delete it again".to_owned());
            AgentStatus::Failed
        }
    };
    Ok(Agent {
        agent_id: record.id.clone(),
        status,
        title: settings.title,
        model: settings.model,
        project: settings.project,
        session: session_name(record),
        belongs_to: Owner::of_record(&record.owner).non_admin_name(),
        forked_from: settings.forked_from,
        turns: summary.turns,
        events: record.events,
        usage: summary.usage,
        cost_usd: summary.cost_usd,
        budget: summary.budget,
        answer,
        waiting,
        error,
        warnings: settings.warnings,
        output: None,
        task_id: Some(record.task.clone()).filter(|id| !id.is_empty()),
        created_at: rfc3339(record.created_ms),
        updated_at: rfc3339(record.changed_ms),
    })
}
