//! Optional features of runs, such as tool calls and commands. Each is a [`FeatureProvider`] that [`Runs`] is built
//! with, and that decides for every run what that run gets.

use std::collections::BTreeSet;
use std::sync::Arc;

use common::warnings::Warnings;
use egress::{HostCall, Operations};
use serde_json::{Map, Value};
use sessions::{SessionId, SessionLock};
use worker_protocol::Operation;

use super::{Allowlists, Error, ExecutionRequest, Runs};
use crate::client_grants::Grant;
use crate::client_tools::RunClient;
use crate::workspace::Workspace;

/// Adds an optional feature to the runs that may use it.
pub trait FeatureProvider: Send + Sync {
    /// Called once for each execution, before admission. It must be cheap and must not block.
    ///
    /// # Errors
    /// The request is invalid for this feature. The execution does not start.
    fn provide(&self, run: &RunScope<'_>, features: &mut RunFeatures) -> Result<(), Error>;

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

    /// The `allow_net` lists of the session, heap or template, and of the request. A host must be allowed by every list.
    pub fn host_lists(&self) -> impl Iterator<Item = &[String]> {
        (self.lock.map_or(&[][..], SessionLock::allow_net).iter())
            .chain(
                self.request
                    .program
                    .iter()
                    .flat_map(|program| &program.allow_net),
            )
            .chain(
                self.template_allowlists
                    .into_iter()
                    .flat_map(|lists| &lists.net),
            )
            .chain(&self.request.options.allow_net)
            .map(Vec::as_slice)
    }
}

/// The optional features of one run.
#[derive(Default)]
pub struct RunFeatures {
    pub(super) operations: Operations,
    pub(crate) client: Option<RunClient>,
    announced: Map<String, Value>,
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
            false => Value::Object(self.announced.clone()).to_string(),
        }
    }
}

/// The node's providers. One that refers to [`Runs`], directly or through another service, must do so weakly.
pub(super) struct FeatureProviders(pub Vec<Arc<dyn FeatureProvider>>);

impl FeatureProviders {
    /// Collects the features of a run from every provider.
    pub fn features_of(&self, run: &RunScope<'_>) -> Result<RunFeatures, Error> {
        let mut features = RunFeatures::default();
        for provider in &self.0 {
            provider.provide(run, &mut features)?;
        }
        Ok(features)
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

    /// Whether an optional feature or an open connection ties the session to this node.
    pub(super) fn features_pin(&self, session: &SessionId) -> bool {
        let providers = &self.inner.feature_providers.0;
        providers.iter().any(|provider| provider.pins(session))
            || self.inner.connections.holds(session)
    }
}
