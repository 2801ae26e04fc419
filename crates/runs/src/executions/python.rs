//! Holds Python requests until the template is ready, and passes them to a peer if this node has no Python.

use std::time::Duration;

use base::erased::boxed;
use common::error_code::ErrorCode;
use serde_json::value::to_raw_value;
use sessions::{PythonError, Sessions, TemplateHeap, python_claims};

use super::Executions;
use super::routing::Origin;
use crate::run::{
    Error, Execution, ExecutionError, ExecutionRequest, Language, LimitOverrides, RoutingState,
};

/// How often a waiting request checks whether the node drains.
const DRAIN_POLL_PERIOD: Duration = Duration::from_millis(250);
/// Time limit for a syntax check, including its wait for a run slot.
const SYNTAX_CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Parses `input`. The result is the message, line and column of a syntax error.
const SYNTAX_CHECK: &str = "\
from _mcp_v8 import cells
found = None
try:
    cells.parse(input['code'], '<task>')
except SyntaxError as error:
    found = [error.msg, error.lineno, error.offset]
found";

impl Executions {
    /// Whether the request is Python or names the Python template.
    pub fn uses_python(&self, request: &ExecutionRequest) -> bool {
        let names_template = |sessions: &Sessions| {
            sessions.is_python_template(&request.owner, request.template.as_deref())
        };
        request.language == Language::Python || self.sessions.as_ref().is_some_and(names_template)
    }

    /// Checks that some member of the cluster has Python, if the request uses it.
    #[boxed]
    pub async fn require_python_node(&self, request: &ExecutionRequest) -> Result<(), Error> {
        if self.runs.config().python.is_none()
            && self.uses_python(request)
            && !python_claims::has_python_peer(&self.cluster).await?
        {
            return Err(PythonError::Off.into());
        }
        Ok(())
    }

    /// Prepares a request that [uses Python](Self::uses_python). Returns its execution if a peer has taken it.
    #[boxed]
    pub(super) async fn prepare_python(
        &self,
        request: &ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
        origin: Origin,
    ) -> Result<Option<Execution>, Error> {
        let is_from_client = origin == Origin::Client && request.task.is_none();
        if self.runs.config().python.is_none() {
            if is_from_client {
                return self.run_on_python_peer(request, routing, wait).await;
            }
        } else if self.needs_python_build(request).await? {
            // A waiting task would occupy a task slot, and a peer that set `wait` would take silence for a lost run.
            if request.task.is_some() || (origin == Origin::Peer && wait.is_some()) {
                return Err(PythonError::Building.into());
            }
            self.await_python_build(request).await?;
        }
        if is_from_client && request.prefers_second_template() {
            let load = self.sessions.as_ref().map(Sessions::second_template_load);
            load.unwrap_or(self.runs.second_template_load())
                .request()
                .await;
        }
        Ok(None)
    }

    /// Returns the template that a template's setup code starts from, once that is ready. Only Python has one.
    #[boxed]
    pub(crate) async fn setup_base(
        &self,
        request: &ExecutionRequest,
    ) -> Result<Option<TemplateHeap>, Error> {
        if request.language != Language::Python || request.template.as_deref() == Some("") {
            return Ok(None);
        }
        self.await_python_build(request).await?;
        Ok(Some(self.sessions()?.python_template()?))
    }

    /// Returns the syntax error of the request's code. Returns `None` also if the code cannot be checked at once.
    #[boxed]
    pub async fn syntax_error(&self, request: &ExecutionRequest) -> Option<ExecutionError> {
        if request.language != Language::Python {
            return self.runs.syntax_error(request).await;
        }
        self.sessions.as_ref()?.python_template().ok()?;
        let check = ExecutionRequest {
            code: SYNTAX_CHECK.to_owned(),
            input: Some(
                to_raw_value(&serde_json::json!({ "code": request.code }))
                    .ok()?
                    .into(),
            ),
            target: None,
            session_id: None,
            template: None,
            options: LimitOverrides::default().into(),
            files: None,
            client_tools: None,
            idempotency_key: None,
            ..request.clone()
        };
        let execution = tokio::time::timeout(SYNTAX_CHECK_TIMEOUT, self.run(check, None))
            .await
            .ok()?
            .ok()?;
        let (message, line, column): (String, _, _) =
            serde_json::from_str(execution.reply.result?.get()).ok()?;
        Some(ExecutionError {
            line,
            column,
            ..ExecutionError::new(ErrorCode::SyntaxError, "SyntaxError", message)
        })
    }

    /// Whether the request has to wait for the template, or for the download that precedes it.
    async fn needs_python_build(&self, request: &ExecutionRequest) -> Result<bool, Error> {
        let Some(sessions) = &self.sessions else {
            return Ok(request.target.is_none() && self.runs.is_building_local_template());
        };
        if !sessions.is_building_python() {
            return Ok(false);
        }
        let is_resumed = request
            .program
            .as_ref()
            .is_some_and(|program| program.step.is_some());
        if is_resumed || request.replay_journal.is_some() {
            return Ok(false);
        }
        let Some(target) = &request.target else {
            return Ok(true);
        };
        // This node may not have applied the target's last commit yet.
        sessions.refresh().await?;
        Ok(!sessions.has_interpreter(target).await?)
    }

    /// Waits without a run slot or a session lock, so dropping the future leaves nothing behind.
    async fn await_python_build(&self, request: &ExecutionRequest) -> Result<(), Error> {
        self.runs.check(request)?;
        let _request_bytes = self.runs.hold_request(request)?;
        let built = async {
            match &self.sessions {
                Some(sessions) => sessions.await_python_template().await,
                None => self.runs.await_local_template().await,
            }
        };
        let draining = async {
            while !self.runs.stats().draining {
                tokio::time::sleep(DRAIN_POLL_PERIOD).await;
            }
        };
        tokio::select! {
            built = built => Ok(built?),
            () = draining => Err(Error::Draining),
        }
    }

    /// Offers the request to the peers in a fixed order, so that a retry finds the node that has its idempotency key.
    async fn run_on_python_peer(
        &self,
        request: &ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
    ) -> Result<Option<Execution>, Error> {
        let state = self.cluster.state();
        if self.runs.is_stopping() {
            return Ok(None);
        }
        let mut refusal = None;
        for node in state.known_nodes() {
            if !node.alive || Some(node.id) == self.cluster.node() {
                continue;
            }
            match self.run_there(node.id, request, routing, wait, true).await {
                None
                | Some(Err(Error::Remote {
                    code: ErrorCode::PythonOff,
                    ..
                })) => {}
                Some(Err(
                    error @ Error::Remote {
                        code: ErrorCode::Draining,
                        ..
                    },
                )) => refusal = Some(error),
                Some(answer) => return answer.map(Some),
            }
        }
        refusal.map_or(Ok(None), Err)
    }
}
