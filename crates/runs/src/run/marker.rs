//! Markers: the replicated record that a run with an idempotency key is about to have side effects.
//!
//! This module reads and writes them. `executions::retries` decides what a retry that finds one gets.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use base::erased;
use base::names::Writer;
use cluster::node::{Cluster, ProposeError};
use cluster::proto::command::Kind;
use cluster::proto::{MarkRun, Reason, RunMarker};
use cluster::state::KEY_TTL_MS;
use egress::{BeforeCalls, CallRecord, Failure, FailureCode};
use futures::FutureExt as _;
use sessions::phases::{Phase, PhaseTimer};
use sessions::{Scope, Target};
use sha2::{Digest as _, Sha256};
use stored_data::internal_error::RecordKey;
use stored_data::proposal::Proposal;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::context::RunContext;
use super::error::Error;
use super::id::ExecutionId;
use super::key::{Digest, Key, request_digest};
use super::routing_state::RoutingState;
use super::runs::Inner;
use super::types::ExecutionRequest;

/// Time limit for committing a marker.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum length of the description of a call.
const CALL_BYTES_MAX: usize = 200;

/// A committed marker.
pub(crate) struct Marker {
    pub key: Key,
    /// The execution that committed the marker.
    pub execution: ExecutionId,
    pub request_digest: Vec<u8>,
    pub created_ms: u64,
    pub details: RunMarker,
}

impl Marker {
    /// Looks up a key's marker in the local state, which may be stale.
    pub async fn find(cluster: &Cluster, key: Key) -> Result<Option<Self>, sessions::Error> {
        Self::find_in(cluster, &key, key.scope_bytes()).await
    }

    /// Looks up the marker that the same request left in any session of its name.
    pub async fn find_alias(
        cluster: &Cluster,
        key: &Key,
        request: &ExecutionRequest,
    ) -> Result<Option<Self>, sessions::Error> {
        let Some(name) = reusable_name(request) else {
            return Ok(None);
        };
        let digest = request.derive(request_digest).await;
        Self::find_in(cluster, key, &alias_scope(name, &digest)).await
    }

    async fn find_in(
        cluster: &Cluster,
        key: &Key,
        scope: &[u8],
    ) -> Result<Option<Self>, sessions::Error> {
        let found = cluster
            .state()
            .run_marker(&key.principal, key.owner.record(), scope, &key.key);
        let Some(record) = found.await? else {
            return Ok(None);
        };
        let record_key = RecordKey::Idempotency(&key.key);
        let details = record.marker.ok_or_else(|| record_key.missing("marker"))?;
        let execution = details
            .execution_id
            .parse::<ExecutionId>()
            .map_err(|cause| record_key.invalid("execution_id", cause))?;
        Ok(Some(Self {
            key: key.clone(),
            execution,
            request_digest: record.request_digest,
            created_ms: record.created_ms,
            details,
        }))
    }

    /// Whether the key has expired, given that its run ended by `ended_ms`.
    pub fn has_expired(&self, ended_ms: u64, now_ms: u64) -> bool {
        let latest_end_ms = self.created_ms.saturating_add(self.details.timeout_ms);
        now_ms.saturating_sub(ended_ms.clamp(self.created_ms, latest_end_ms))
            > self.details.key_ttl_ms
    }
}

/// Commits one execution's marker before its first call with side effects, and stops the execution if that fails.
pub(super) struct MarkerWriter {
    cluster: Cluster,
    execution: ExecutionId,
    key: Key,
    digest: Digest,
    alias_scope: Option<Vec<u8>>,
    replaces: Option<ExecutionId>,
    timeout_ms: u64,
    key_ttl_ms: u64,
    phases: Arc<PhaseTimer>,
    /// Set by the first call. It holds `None` until the commit has ended.
    outcome: OnceLock<watch::Receiver<Option<Result<(), Error>>>>,
}

impl MarkerWriter {
    /// Returns `None` for a run that needs no marker. Tasks and agents record their calls themselves.
    pub fn new(
        node: &Inner,
        execution: ExecutionId,
        (key, digest): &(Key, Digest),
        request: &ExecutionRequest,
        routing: RoutingState,
        context: &RunContext,
    ) -> Option<Arc<Self>> {
        if request.task.is_some() || request.is_agent_call {
            return None;
        }
        Some(Arc::new(Self {
            cluster: node.cluster.clone()?,
            execution,
            key: key.clone(),
            digest: *digest,
            alias_scope: reusable_name(request).map(|name| alias_scope(name, digest)),
            replaces: routing.replaces_marker,
            timeout_ms: context.limits.run.timeout.as_millis() as u64,
            key_ttl_ms: match key.scope {
                Some(_) => KEY_TTL_MS,
                None => node.config.idempotency_ttl_secs.saturating_mul(1000),
            },
            phases: Arc::clone(&context.phases),
            outcome: OnceLock::new(),
        }))
    }

    /// The hook for the run's calls. `cancel` stops the run.
    pub fn before_calls(self: Arc<Self>, cancel: CancellationToken) -> BeforeCalls {
        Arc::new(move |call| Arc::clone(&self).before_call(call, cancel.clone()).boxed())
    }

    /// The result of the commit, if it has ended.
    pub fn outcome(&self) -> Option<Result<(), Error>> {
        self.outcome.get()?.borrow().clone()
    }

    /// Whether a call is waiting for the commit.
    pub fn is_pending(&self) -> bool {
        self.outcome
            .get()
            .is_some_and(|outcome| outcome.borrow().is_none())
    }

    async fn before_call(
        self: Arc<Self>,
        call: CallRecord,
        cancel: CancellationToken,
    ) -> Result<(), Failure> {
        let start = || {
            let (sender, receiver) = watch::channel(None);
            let writer = Arc::clone(&self);
            // The code may abort its call, and a proposal that nobody polls would stay open.
            erased::spawn(async move {
                writer.phases.switch(Phase::Run, Phase::Marker);
                let outcome = writer.commit(describe(&call)).await;
                writer.phases.switch(Phase::Marker, Phase::Run);
                sender.send_replace(Some(outcome));
            });
            receiver
        };
        let mut outcome = self.outcome.get_or_init(start).clone();
        if outcome
            .wait_for(Option::is_some)
            .await
            .is_ok_and(|outcome| *outcome == Some(Ok(())))
        {
            return Ok(());
        }
        // If the code handled the failure, its response would be stored under the key and replayed to every retry.
        cancel.cancel();
        let message = "the call was not sent: the cluster did not record the run's idempotency key";
        Err(Failure::new(FailureCode::ClusterUnavailable, message))
    }

    async fn commit(&self, call: String) -> Result<(), Error> {
        let is_in_session = matches!(self.key.scope, Some(Scope::Session(_)));
        let command = Kind::MarkRun(MarkRun {
            scope: self.key.scope_bytes().to_vec(),
            idempotency_key: self.key.key.to_string(),
            request_digest: self.digest.to_vec(),
            marker: Some(RunMarker {
                execution_id: self.execution.to_string(),
                call: call.clone(),
                timeout_ms: self.timeout_ms,
                key_ttl_ms: self.key_ttl_ms,
                is_repeat: false,
            }),
            replaces: self.replaces.map(|id| id.to_string()).unwrap_or_default(),
            session_node: if is_in_session {
                self.execution.node
            } else {
                0
            },
            session_incarnation: self.execution.incarnation,
            alias_scope: self.alias_scope.clone().unwrap_or_default(),
        });
        let writer = Writer {
            principal: &self.key.principal,
            owner: self.key.owner.record(),
        };
        let deadline = Instant::now() + COMMIT_TIMEOUT;
        let not_recorded = |cause: String| Error::MarkerNotCommitted {
            call: call.as_str().into(),
            cause: cause.into(),
        };
        let verdict = Proposal::new(&self.cluster, command, writer, deadline)
            .send()
            .await;
        let verdict = verdict.map_err(|error| match error {
            ProposeError::Unknown => {
                not_recorded("no majority confirmed the write in time".to_owned())
            }
            error => not_recorded(error.to_string()),
        })?;
        let Err(refused) = verdict.result else {
            return Ok(());
        };
        // The next attempt must see what caused the refusal.
        self.cluster
            .state()
            .wait_applied(verdict.index, deadline)
            .await;
        Err(match refused.reason() {
            Reason::NotFound => sessions::Error::Deleted.into(),
            Reason::KeyReused => sessions::Error::KeyReused.into(),
            Reason::Fenced | Reason::Exists if is_in_session => sessions::Error::Moved.into(),
            Reason::Exists => match Marker::find(&self.cluster, self.key.clone()).await? {
                Some(marker) => Error::Superseded {
                    by: marker.execution,
                },
                None => not_recorded("another run has the key".to_owned()),
            },
            _ => not_recorded(sessions::Error::refused(&refused, "").to_string()),
        })
    }
}

/// The name of the request's session, if a retry could reach another session under that name.
fn reusable_name(request: &ExecutionRequest) -> Option<&str> {
    let name = request.target.as_ref().and_then(Target::session);
    name.filter(|_| request.session_id.is_none())
}

/// The scope of a marker's alias. It covers the request, so that a later session can use the key for other requests.
fn alias_scope(session_name: &str, request_digest: &Digest) -> Vec<u8> {
    Sha256::new()
        .chain_update(b"marker alias")
        .chain_update(request_digest)
        .chain_update(session_name)
        .finalize()
        .to_vec()
}

/// Describes a call within the limits of a replicated text. The record has no path or query, which may hold secrets.
fn describe(call: &CallRecord) -> String {
    let mut text = format!("{} {}", call.method, call.host).replace(char::is_control, " ");
    text.truncate(text.floor_char_boundary(CALL_BYTES_MAX));
    text
}
