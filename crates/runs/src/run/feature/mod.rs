//! The features of runs, such as connections, commands and tool calls.
//!
//! A [`FeatureProvider`] belongs to the node, and decides for every run what that run gets. If the feature has state in
//! a run, the provider returns a [`RunPart`].
//!
//! * `part`: the lifecycle of that state.

pub(super) mod part;

use std::collections::BTreeSet;
use std::sync::Arc;

use common::warnings::Warnings;
use egress::policy::Policy;
use egress::{HostCall, Operations, StoredJournal};
use serde_json::{Map, Value};
use sessions::allowlists::Allowlists;
use sessions::{Scope, SessionId, SessionLock};
use worker_protocol::Operation;

use self::part::{Parts, RunPart};
use super::error::Error;
use super::limits::Limits;
use super::routing_state::RoutingState;
use super::runs::{Inner, Runs};
use super::types::ExecutionRequest;
use crate::client_grants::Grant;
use crate::workspace::Workspace;

/// Adds a feature to the runs that may use it.
pub trait FeatureProvider: Send + Sync {
    /// Called once for each execution, before admission. It must be cheap and must not block. Returns the feature's part
    /// of the run, if it needs one.
    ///
    /// # Errors
    /// The request is invalid for this feature. The execution does not start.
    fn provide(
        &self,
        run: &RunScope<'_>,
        features: &mut RunFeatures,
    ) -> Result<Option<Arc<dyn RunPart>>, Error>;

    /// Whether the feature lets code cause external effects, so that a lost run must not be repeated.
    fn may_call_out(&self) -> bool {
        true
    }

    /// What this node can do thanks to the feature, such as `mcp:github`. The leader assigns tasks by these names.
    fn capabilities(&self) -> Vec<String> {
        Vec::new()
    }

    /// Whether the feature has state for the session that exists only on this node. Load never moves such a session.
    fn pins(&self, _session: &SessionId) -> bool {
        false
    }
}

/// What a provider may know about a run.
pub struct RunScope<'a> {
    /// The request, with its principal, owner, session, task and allowlists.
    pub request: &'a ExecutionRequest,
    /// The run's place in the queue of its session or heap, if it has one.
    pub lock: Option<&'a SessionLock>,
    /// The lists of the template that a stateless run starts from.
    pub template_allowlists: Option<&'a Allowlists>,
    /// The execution's files. Keep only a `Weak`, because an operation is retained with the finished execution.
    pub workspace: &'a Arc<Workspace>,
    /// Set if the run has a stdio client's access, which may exclude features that the node has.
    pub grant: Option<&'a Grant>,
    /// The run's warnings. They reach the caller however the run ends, also after the steps of a task.
    pub warnings: Warnings,
    /// The hosts that the code may reach.
    pub policy: Arc<Policy>,
    pub(super) node: &'a Inner,
    pub(super) routing: RoutingState,
    pub(super) limits: Limits,
    /// Set for a replay, whose calls are answered from it.
    pub(super) journal: Option<StoredJournal>,
}

impl RunScope<'_> {
    /// The restrictions of the session, heap or template, the task and the request together.
    pub fn allowlists(&self) -> Allowlists {
        let request = self.request;
        let inherited = request.program.as_ref().map(|program| program.allowlists());
        Allowlists::from(&request.options)
            .and(inherited.unwrap_or_default())
            .and(self.lock.map(SessionLock::allowlists).unwrap_or_default())
            .and(self.template_allowlists.cloned().unwrap_or_default())
    }

    /// See [`host_lists`].
    pub fn host_lists(&self) -> impl Iterator<Item = &[String]> {
        host_lists(self.request, self.lock, self.template_allowlists)
    }

    /// The session or heap whose state the run uses. For a durable program, its session takes precedence.
    pub fn origin(&self) -> Option<Scope> {
        let program = self.request.program.as_ref();
        let session = program.and_then(|program| program.session_id);
        session
            .map(Scope::Session)
            .or_else(|| self.lock.map(SessionLock::scope))
    }
}

/// The `allow_net` lists of the session, heap or template, and of the request. A host must be allowed by every list.
pub(super) fn host_lists<'a>(
    request: &'a ExecutionRequest,
    lock: Option<&'a SessionLock>,
    template: Option<&'a Allowlists>,
) -> impl Iterator<Item = &'a [String]> {
    (lock.map_or(&[][..], SessionLock::allow_net).iter())
        .chain(
            request
                .program
                .iter()
                .flat_map(|program| &program.allow_net),
        )
        .chain(template.into_iter().flat_map(|lists| &lists.net))
        .chain(&request.options.allow_net)
        .map(Vec::as_slice)
}

/// The optional features of one run.
#[derive(Default)]
pub struct RunFeatures {
    pub(super) operations: Operations,
    pub(crate) tools: ToolAvailability,
    announced: Map<String, Value>,
}

/// Whether a run can call tools, and why not.
#[derive(Clone, Copy, Default)]
pub(crate) enum ToolAvailability {
    Offered,
    /// The node has MCP servers in its configuration, but could use none.
    ServersSkipped,
    #[default]
    NoServers,
}

impl RunFeatures {
    /// Makes `implementation` answer the run's host calls of `operation`.
    pub fn add_operation(&mut self, operation: Operation, implementation: Arc<dyn HostCall>) {
        self.operations.insert(operation, implementation);
    }

    /// Tells the worker that the run has the feature `name`. The worker must not be trusted to enforce `settings`.
    pub fn announce(&mut self, name: &str, settings: Value) {
        self.announced.insert(name.to_owned(), settings);
    }

    /// The value of [`worker_protocol::Run::features_json`].
    pub(super) fn to_json(&self) -> String {
        match self.announced.is_empty() {
            true => String::new(),
            false => serde_json::to_string(&self.announced).expect("a JSON object serializes"),
        }
    }
}

/// The node's providers. One that refers to [`Runs`], directly or through another service, must do so weakly.
pub(super) struct FeatureProviders(pub Vec<Arc<dyn FeatureProvider>>);

impl FeatureProviders {
    /// Collects the features and the parts of a run, in the order of the providers.
    pub fn features_of(&self, run: &RunScope<'_>) -> Result<(RunFeatures, Parts), Error> {
        let mut features = RunFeatures::default();
        let mut parts = Vec::new();
        for provider in &self.0 {
            parts.extend(provider.provide(run, &mut features)?);
        }
        Ok((features, parts.into()))
    }
}

impl Runs {
    /// The capabilities of all optional features, sorted.
    pub fn capabilities(&self) -> Vec<String> {
        let providers = &self.inner.feature_providers.0;
        let names: BTreeSet<_> = providers
            .iter()
            .flat_map(|provider| provider.capabilities())
            .chain(
                self.inner
                    .config
                    .python
                    .iter()
                    .map(|_| crate::capability::PYTHON.to_owned()),
            )
            .collect();
        names.into_iter().collect()
    }

    /// Whether any optional feature lets code cause external effects.
    pub(super) fn features_may_call_out(&self) -> bool {
        let providers = &self.inner.feature_providers.0;
        providers.iter().any(|provider| provider.may_call_out())
    }

    /// Whether a feature ties the session to this node.
    pub(super) fn features_pin(&self, session: &SessionId) -> bool {
        let providers = &self.inner.feature_providers.0;
        providers.iter().any(|provider| provider.pins(session))
    }
}
