//! What one execution may do and reach. It is built from the request before admission, so that an invalid request
//! never takes a place in the queue.

use std::sync::{Arc, Weak};

use common::warnings::Warnings;
use egress::policy::Policy;
use egress::secrets::Secrets;
use egress::{CallContext, CallLog, Egress, Failure, FailureCode, MayCall, StoredJournal};
use sessions::Scope;
use sessions::phases::{Phase, PhaseTimer};
use stored_data::quotas::MeteredRun;
use supervisor::memory_budget::{ClaimKind, MemoryClaim};
use worker_protocol::Language;

use super::error::Error;
use super::feature::part::Parts;
use super::feature::{RunScope, ToolAvailability};
use super::limits::Limits;
use super::marker::MarkerWriter;
use super::reply::cleanup::CleanupSyntax;
use super::runs::Inner;
use crate::client_grants::Grant;
use crate::workspace::Workspace;

/// The limits, network access and files of one execution.
pub(super) struct RunContext {
    pub limits: Limits,
    /// The session or heap whose state the execution runs in. For a durable program, its session takes precedence.
    pub origin: Option<Scope>,
    /// Where the code's host calls go.
    pub calls: CallMode,
    /// The state of the run's features.
    pub parts: Parts,
    /// Whether the node has started the run itself, to commit the files of background processes.
    pub is_housekeeping: bool,
    /// Computes HMACs for the code. That has no effect, so a replay may ask too.
    pub secrets: Arc<Secrets>,
    /// The run's share of the node's memory.
    pub memory: MemoryClaim,
    pub warnings: Warnings,
    /// The log of the code's host calls.
    pub call_log: Arc<CallLog>,
    /// Set if the run must commit a marker before its first side effect.
    pub marker: Option<Arc<MarkerWriter>>,
    pub phases: Arc<PhaseTimer>,
    /// The optional features that are announced to the worker.
    pub features_json: String,
    pub tools: ToolAvailability,
    /// Whether the reply has the console output as separate streams.
    pub separates_console_output: bool,
    /// The clean-up constructs in the code.
    pub cleanup: CleanupSyntax,
    /// Whether a syntax error would probably mean that the code is Python.
    pub resembles_python: bool,
    /// Whether the caller should learn of the Python template if the run has to load the interpreter.
    pub could_use_python_template: bool,
    /// The execution's files. They live only as long as the future that drives it, while the context is retained.
    pub workspace: Weak<Workspace>,
}

/// How a run's host calls are answered.
pub(super) enum CallMode {
    /// Calls are really made, subject to the node's egress rules.
    Open(Egress, CallContext),
    /// No call is made: responses are replayed from the call journal of an earlier run.
    Repeated(StoredJournal),
}

impl RunContext {
    /// Builds the context of a run.
    pub fn new(scope: RunScope<'_>) -> Result<Self, Error> {
        let (mut features, parts) = scope.node.feature_providers.features_of(&scope)?;
        let origin = scope.origin();
        let RunScope {
            request,
            lock,
            workspace,
            warnings,
            policy,
            node,
            routing,
            limits,
            journal,
            ..
        } = scope;
        let separates_console_output = request.separates_console_output();
        if separates_console_output {
            features.announce("separate_output", true.into());
        }
        if let Some(secrets) = node.egress.secrets().announcement() {
            features.announce("secrets", secrets);
        }
        let features_json = features.to_json();
        let call_log = Arc::default();
        let calls = match journal {
            Some(journal) => CallMode::Repeated(journal),
            None => CallMode::Open(
                node.egress.clone(),
                CallContext {
                    principal: request.principal.clone(),
                    owner: request.owner.clone(),
                    policy,
                    call_log: Arc::clone(&call_log),
                    journal: lock.map(|_| node.egress.new_journal()),
                    before_calls: node.before_calls(request.task.as_ref()),
                    lease: node.task_lease(request.task.as_ref()),
                    may_call: None,
                    operations: features.operations,
                },
            ),
        };
        let first_phase = if lock.is_some() {
            Phase::SessionLock
        } else {
            Phase::Queue
        };
        Ok(Self {
            origin,
            marker: None,
            phases: Arc::new(PhaseTimer::start(first_phase, routing.elapsed)),
            limits,
            parts,
            is_housekeeping: routing.commits_files_of.is_some(),
            secrets: Arc::clone(node.egress.secrets()),
            memory: node.memory.claim(&request.owner, ClaimKind::Run),
            calls,
            warnings,
            call_log,
            features_json,
            tools: features.tools,
            separates_console_output,
            cleanup: if matches!(limits.language, Language::Bash | Language::Python) {
                CleanupSyntax::default()
            } else {
                CleanupSyntax::of(&request.code)
            },
            resembles_python: limits.language != Language::Python
                && super::reply::script_hints::resembles_python(&request.code),
            could_use_python_template: request.replay_journal.is_none()
                && (request.target.is_some()
                    || request
                        .template
                        .as_ref()
                        .is_some_and(|name| !name.is_empty())),
            workspace: Arc::downgrade(workspace),
        })
    }

    /// Whether the future that drives the execution still exists. It may retry a commit after the execution has finished.
    pub fn is_driven(&self) -> bool {
        self.workspace.strong_count() > 0
    }

    /// Charges the run's host calls to `meter`, which exists only once the run is admitted.
    pub fn charge_calls_to(&mut self, meter: &Arc<MeteredRun>) {
        if let CallMode::Open(_, calls) = &mut self.calls {
            calls.may_call = Some(call_quota_check(Arc::clone(meter)));
        }
    }
}

impl Inner {
    /// The hosts that the node or a stdio client's grant allows, and that every one of `lists` allows too.
    pub(super) fn policy<'a>(
        &self,
        grant: Option<&Grant>,
        mut lists: impl Iterator<Item = &'a [String]>,
    ) -> Result<Arc<Policy>, Error> {
        Ok(match grant {
            Some(grant) => lists.try_fold(Arc::clone(&grant.policy), |policy, hosts| {
                policy.narrowed(hosts)
            }),
            None => self.egress.policy(lists),
        }?)
    }
}

/// Returns a callback that charges each external call to the owner's quota.
fn call_quota_check(running: Arc<MeteredRun>) -> MayCall {
    Arc::new(move || {
        running
            .count_call()
            .map_err(|error| Failure::new(FailureCode::CallsLimit, error.to_string()))
    })
}
