//! Decides what a request gets if an earlier run has committed a marker for its idempotency key. See `DESIGN.md`.

use std::time::{Duration, Instant};

use common::caller::Caller;
use sessions::{Scope, SessionId, Target};

use super::Executions;
use crate::run::{Error, Execution, ExecutionRequest, Key, Marker, RoutingState, request_digest};

/// How long a retry waits for a silent node to answer or to be declared dead.
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// Delay between attempts to reach that node.
const SILENCE_PAUSE: Duration = Duration::from_millis(100);
/// Time limit for a host to refuse a connection.
const PORT_PROBE_TIMEOUT: Duration = Duration::from_millis(100);
/// Duration of one long poll for the earlier run.
const POLL_WAIT: Duration = Duration::from_secs(2);

/// What became of the run that committed a marker.
enum MarkedRun {
    /// It has a result, or may still get one.
    Available(Box<Execution>),
    /// It ended without a result before it sent its call.
    NothingSent,
    /// It has no result, and ended by this time.
    Lost { ended_ms: u64 },
}

impl Executions {
    /// Returns the execution that has the marker of the request's key, or `None` if the request takes the normal path.
    pub(super) async fn answer_retry(
        &self,
        request: &ExecutionRequest,
        routing: &mut RoutingState,
        scope: Option<Scope>,
        wait: Option<Duration>,
    ) -> Result<Option<Execution>, Error> {
        let Some(key) = Key::of(request, scope).filter(|key| !self.runs.has_key(key)) else {
            return Ok(None);
        };
        // Both rows are written together. In this order, an alias without a marker belongs to another session.
        let alias = Marker::find_alias(&self.cluster, &key, request).await?;
        if let Some(marker) = Marker::find(&self.cluster, key).await? {
            return Box::pin(self.answer_from_marker(marker, request, routing, wait)).await;
        }
        if let Some(alias) = alias {
            Box::pin(self.require_repeatable(&alias, request)).await?;
            routing.replaces_marker = Some(alias.execution);
        }
        Ok(None)
    }

    /// Whether this node knows of an earlier run with the request's key.
    pub async fn has_earlier_run(
        &self,
        request: &ExecutionRequest,
    ) -> Result<bool, sessions::Error> {
        let Some(mut key) = Key::of(request, None) else {
            return Ok(false);
        };
        if Marker::find_alias(&self.cluster, &key, request)
            .await?
            .is_some()
        {
            return Ok(true);
        }
        key.scope = match &request.target {
            None => None,
            Some(Target::Heap(heap)) => Some(Scope::Heap(*heap)),
            Some(Target::Session(name)) => {
                match self.cluster.state().session_by_name(name).await? {
                    Some(record) => Some(Scope::Session(SessionId::of(&record)?)),
                    None => return Ok(false),
                }
            }
        };
        Ok(self.runs.has_key(&key)
            || self.is_committed(&key).await?
            || Marker::find(&self.cluster, key).await?.is_some())
    }

    /// Refuses a request that had side effects in an earlier session of the same name. That run's result is not
    /// replayed, because it would report changes that this session does not have.
    async fn require_repeatable(
        &self,
        alias: &Marker,
        request: &ExecutionRequest,
    ) -> Result<(), Error> {
        if request.allows_repeat
            || alias.has_expired(u64::MAX, self.cluster.expiry_time_ms())
            || self.is_committed(&alias.key).await?
        {
            return Ok(());
        }
        Err(Error::RanInEarlierSession {
            id: alias.execution,
            call: alias.details.call.as_str().into(),
        })
    }

    async fn answer_from_marker(
        &self,
        marker: Marker,
        request: &ExecutionRequest,
        routing: &mut RoutingState,
        wait: Option<Duration>,
    ) -> Result<Option<Execution>, Error> {
        if self.is_committed(&marker.key).await? {
            return Ok(None);
        }
        let id = marker.execution;
        let is_same_request = marker.request_digest == request.derive(request_digest).await;
        let wait = if is_same_request {
            wait
        } else {
            Some(Duration::ZERO)
        };
        let run = self.await_marked_run(&marker, wait).await?;
        // The run may have been committed in the meantime.
        if marker.key.scope.is_some() {
            self.sessions()?.refresh().await?;
            if self.is_committed(&marker.key).await? {
                return Ok(None);
            }
        }
        match run {
            MarkedRun::NothingSent => {}
            MarkedRun::Lost { ended_ms }
                if marker.has_expired(ended_ms, self.cluster.expiry_time_ms()) => {}
            _ if !is_same_request => return Err(Error::IdempotencyConflict { id }),
            MarkedRun::Available(execution) => {
                return Ok(Some(Execution {
                    is_replayed: true,
                    ..*execution
                }));
            }
            MarkedRun::Lost { .. } if request.allows_repeat => {}
            MarkedRun::Lost { .. } => {
                return Err(Error::Interrupted {
                    id,
                    call: marker.details.call.into(),
                });
            }
        }
        routing.replaces_marker = Some(id);
        Ok(None)
    }

    /// Whether the local state has a commit for the key.
    async fn is_committed(&self, key: &Key) -> Result<bool, sessions::Error> {
        let Some(scope) = &key.scope else {
            return Ok(false);
        };
        let found = self.cluster.state().idempotency(
            &key.principal,
            key.owner.record(),
            scope.as_bytes(),
            &key.key,
        );
        Ok(found.await?.is_some())
    }

    /// Follows the marker's execution until it ends or `wait` elapses.
    async fn await_marked_run(
        &self,
        marker: &Marker,
        wait: Option<Duration>,
    ) -> Result<MarkedRun, Error> {
        let id = marker.execution;
        let caller = Caller::on_behalf_of(
            marker.key.principal.clone(),
            marker.key.owner.clone(),
            &id.to_string(),
        );
        // This node owns the session, so a run on another node can no longer be committed.
        let is_fenced = matches!(marker.key.scope, Some(Scope::Session(_)))
            && self.cluster.node() != Some(id.node);
        let wait = if is_fenced {
            Duration::ZERO
        } else {
            wait.unwrap_or(Duration::MAX)
        };
        let started = Instant::now();
        let mut last_answer = started;
        let ended_ms = loop {
            let poll_wait = wait.saturating_sub(started.elapsed()).min(POLL_WAIT);
            let answer = match self.remote_for(&caller, &id).await {
                Ok(Some(_)) if !self.answers_ping(id.node).await => Err(Error::Unreachable {
                    node: self.cluster.peers().name_of(id.node),
                }),
                Ok(_) => self.get(&caller, &id, poll_wait).await,
                Err(error) => Err(error),
            };
            match answer {
                Ok(execution) if execution.reply.is_lost() => {
                    if !execution.reply.called_out && !marker.details.is_repeat {
                        return Ok(MarkedRun::NothingSent);
                    }
                    break execution.finished_at_ms;
                }
                Ok(execution) if execution.reply.status.is_final() => {
                    return Ok(MarkedRun::Available(Box::new(execution)));
                }
                Ok(_) if is_fenced => break None,
                Ok(execution) if started.elapsed() >= wait => {
                    return Ok(MarkedRun::Available(Box::new(execution)));
                }
                Ok(_) => last_answer = Instant::now(),
                // The result has expired or was evicted, and its end time with it.
                Err(Error::NotFound { .. }) => break Some(marker.created_ms),
                Err(Error::Lost { .. }) => {
                    break self
                        .cluster
                        .state()
                        .known_node(id.node)
                        .map(|node| node.changed_ms);
                }
                Err(Error::Unreachable { .. }) if last_answer.elapsed() < SILENCE_MAX => {
                    if is_fenced
                        || self
                            .cluster
                            .peers()
                            .is_port_closed(id.node, PORT_PROBE_TIMEOUT)
                            .await
                    {
                        break None;
                    }
                    tokio::time::sleep(SILENCE_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        };
        Ok(MarkedRun::Lost {
            ended_ms: ended_ms.unwrap_or(u64::MAX),
        })
    }
}
