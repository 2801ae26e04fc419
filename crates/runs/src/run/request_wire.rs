//! The serialized form of a request.

use std::sync::Arc;
use std::time::Duration;

use common::caller::{Owner, Principal, Role};
use common::config::ClientAccess;
use common::util::raw_json;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sessions::{HeapId, SessionId, Target, TaskFence};

use super::commands::ScriptOptions;
use super::program::ProgramStart;
use super::routing_state::RoutingState;
use super::types::{ExecutionRequest, Language, RunOptions};
use crate::client_tools::ClientTools;
use crate::workspace::RunFileRequest;

/// A request and its routing state, as nodes exchange them. The JSON is also hashed for a task's
/// idempotency key, so neither the names nor the order of the fields may change.
#[derive(Serialize, Deserialize)]
pub struct RequestWire {
    code: String,
    #[serde(with = "language_number")]
    language: Language,
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    input: Option<Arc<RawValue>>,
    target: Option<Target>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    session_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    template: Option<String>,
    #[serde(flatten)]
    options: RunOptions,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    replies_of: Option<HeapId>,
    #[serde(rename = "told", default, skip_serializing_if = "Option::is_none")]
    replay_journal: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    files: Option<Arc<RunFileRequest>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    script: Option<Arc<ScriptOptions>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    client_tools: Option<Arc<ClientTools>>,
    idempotency_key: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    only_found: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    allows_repeat: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    requires_marker: bool,
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    routing_time: Duration,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_agent_call: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_handed_over: bool,
    principal: Principal,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    role: Option<Role>,
    #[serde(default, skip_serializing_if = "Owner::is_admin")]
    owner: Owner,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    program: Option<Box<ProgramStart>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    task: Option<TaskFence>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    migrated_session: Option<SessionId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    access: Option<Arc<ClientAccess>>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    allows_large_code: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_awaited: bool,
}

impl RequestWire {
    pub(crate) fn new(request: ExecutionRequest, routing: RoutingState) -> Self {
        Self {
            code: request.code,
            language: request.language,
            input: request.input,
            target: request.target,
            session_id: request.session_id,
            template: request.template,
            options: request.options,
            replies_of: request.replies_of,
            replay_journal: request.replay_journal,
            files: request.files,
            script: request.script,
            client_tools: request.client_tools,
            idempotency_key: request.idempotency_key,
            allows_repeat: request.allows_repeat,
            is_agent_call: request.is_agent_call,
            principal: request.principal,
            role: request.role,
            owner: request.owner,
            program: request.program,
            task: request.task,
            migrated_session: request.migrated_session,
            access: request.access,
            allows_large_code: request.allows_large_code,
            only_found: routing.is_lookup_only,
            is_handed_over: routing.is_handed_over,
            requires_marker: routing.requires_marker,
            routing_time: routing.elapsed,
            is_awaited: routing.is_awaited,
        }
    }

    /// Separates the request from its routing state.
    pub fn into_parts(self) -> (ExecutionRequest, RoutingState) {
        let request = ExecutionRequest {
            code: self.code,
            language: self.language,
            input: self.input,
            target: self.target,
            session_id: self.session_id,
            template: self.template,
            options: self.options,
            replies_of: self.replies_of,
            replay_journal: self.replay_journal,
            files: self.files,
            script: self.script,
            client_tools: self.client_tools,
            idempotency_key: self.idempotency_key,
            allows_repeat: self.allows_repeat,
            is_agent_call: self.is_agent_call,
            principal: self.principal,
            role: self.role,
            owner: self.owner,
            program: self.program,
            task: self.task,
            migrated_session: self.migrated_session,
            access: self.access,
            request_bytes: Default::default(),
            allows_large_code: self.allows_large_code,
        };
        let routing = RoutingState {
            is_lookup_only: self.only_found,
            is_handed_over: self.is_handed_over,
            requires_marker: self.requires_marker,
            replaces_marker: None,
            commits_files_of: None,
            is_awaited: self.is_awaited,
            elapsed: self.routing_time,
        };
        (request, routing)
    }
}

impl From<ExecutionRequest> for RequestWire {
    fn from(request: ExecutionRequest) -> Self {
        Self::new(request, RoutingState::default())
    }
}

impl From<RequestWire> for ExecutionRequest {
    fn from(wire: RequestWire) -> Self {
        wire.into_parts().0
    }
}

/// Serializes a language as its number in the worker protocol.
mod language_number {
    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serialize as _, Serializer};

    use super::Language;

    pub fn serialize<S: Serializer>(language: &Language, serializer: S) -> Result<S::Ok, S::Error> {
        i32::from(*language).serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Language, D::Error> {
        let number = i32::deserialize(deserializer)?;
        Language::try_from(number).map_err(D::Error::custom)
    }
}
