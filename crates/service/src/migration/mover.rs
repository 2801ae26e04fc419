//! Moves one session under its engine's policy: by an exact replay if that is quick, and otherwise with its values.
//!
//! The new heap is built outside the session. Only the final compare-and-swap needs the session lock, without which it
//! would discard a run in progress.

use std::time::Duration;

use base::erased::boxed;
use base::names::Name;
use cluster::proto::command::Kind;
use cluster::proto::{DeferMove, DeferralKind, MoveDeferral, MovePolicy, SessionRecord};
use common::audit::{Audit, Outcome, Protocol};
use common::caller::{Caller, Identity, Owner, Principal};
use common::error_code::{CallerError as _, ErrorCode};
use common::util::clock::now_ms;
use common::util::hex;
use futures::future::BoxFuture;
use runs::carry::{self, Carrier};
use runs::run::{self, SessionMover};
use sessions::{HeapId, MoveTrigger, SessionId, SessionOwner, Target};
use stored_data::proposal::Proposal;

use super::replay::{Replayer, Scrutiny, discard_unused};
use super::{Migrator, Obstacle};

/// Time limit for a replay for which a run waits.
const REPLAY_AT_USE_MAX: Duration = Duration::from_secs(2);
/// Time limit for a replay in the sweep, if the values can be carried instead, and if they cannot.
const QUICK_REPLAY_MAX: Duration = Duration::from_secs(10);
const SLOW_REPLAY_MAX: Duration = Duration::from_secs(3600);
/// Time limit for the sweep's wait for a session lock. A busy session moves at its next use.
const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
/// Delay before another attempt, after a failure that may pass by itself, and after any other.
const TRANSIENT_RETRY_MS: u64 = 30_000;
const LASTING_RETRY_MS: u64 = 24 * 3600 * 1000;
/// Maximum size of a stored reason.
const REASON_BYTES_MAX: usize = 256;

/// Moves sessions before their runs, and for the sweep.
pub(crate) struct Mover {
    pub migrator: Migrator,
    pub audit: Option<Audit>,
}

/// One attempt to move a session.
struct Move<'a> {
    migrator: &'a Migrator,
    caller: &'a Caller,
    session: &'a SessionRecord,
    id: SessionId,
    policy: MovePolicy,
    trigger: MoveTrigger,
}

/// The state in this node's engine that replaces the session's head.
struct Replacement {
    heap: Option<HeapId>,
    notice: String,
    method: &'static str,
}

/// Why a session stays in its engine for now.
enum Failure {
    /// The session has changed, so the attempt says nothing about it.
    Outdated,
    Replay(Obstacle),
    Carry(carry::Error),
    Cluster(run::Error),
}

impl From<sessions::Error> for Failure {
    fn from(error: sessions::Error) -> Self {
        match error {
            sessions::Error::HeapMismatch
            | sessions::Error::Moved
            | sessions::Error::NotFound { .. } => Self::Outdated,
            error => Self::Cluster(error.into()),
        }
    }
}

impl SessionMover for Mover {
    fn move_before_run(&self, id: SessionId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            match self.current_record(id).await {
                Ok(Some(session)) => self.move_if_due(&session, MoveTrigger::Use).await,
                Ok(None) => {}
                Err(error) => {
                    tracing::debug!(%error, "cannot read a session that may be due to move")
                }
            }
        })
    }
}

impl Mover {
    /// Waits for the cluster only if the session is due, so that runs in a session that cannot move stay fast.
    async fn current_record(
        &self,
        id: SessionId,
    ) -> Result<Option<SessionRecord>, sessions::Error> {
        let sessions = self.migrator.executions.sessions()?;
        let state = self.migrator.cluster.state();
        let session = state.session(&id.0).await?;
        if session.is_none_or(|session| sessions.due_move(&session, MoveTrigger::Use).is_none()) {
            return Ok(None);
        }
        sessions.refresh().await?;
        Ok(state.session(&id.0).await?)
    }

    /// Moves a session, or records why it stays.
    #[boxed]
    pub async fn move_if_due(&self, session: &SessionRecord, trigger: MoveTrigger) {
        let sessions = self.migrator.executions.sessions().ok();
        let policy = sessions.and_then(|sessions| sessions.due_move(session, trigger));
        let Some((policy, id)) = policy.zip(SessionId::of(session).ok()) else {
            return;
        };
        if let Some(audit) = &self.audit
            && audit.wait_for_room().await.is_err()
        {
            return;
        }
        let name = Name::from_stored(&session.name);
        let caller = Caller::anonymous_admin().with_identity(Identity {
            owner: Owner::of_record(name.owner()),
            role: self.migrator.role(),
            principal: Principal::of_record(&session.principal),
        });
        let attempt = Move {
            migrator: &self.migrator,
            caller: &caller,
            session,
            id,
            policy,
            trigger,
        };
        match attempt.run().await {
            Ok(replacement) => self.audit(&caller, session, &replacement),
            Err(failure) => attempt.defer(&failure).await,
        }
    }

    fn audit(&self, caller: &Caller, session: &SessionRecord, replacement: &Replacement) {
        let Some(audit) = &self.audit else { return };
        let pending = audit.begin(caller.id.clone(), Protocol::Node, "MoveSession");
        pending.note().update(|entry| {
            entry.target.belongs_to = Some(caller.owner.clone());
            entry.target.session = Some(Name::from_stored(&session.name).plain().to_owned());
            entry.target.engine = Some(hex::encode(&session.engine_id));
            entry.target.heap = replacement.heap.map(|heap| heap.to_string());
            entry.target.change = Some(replacement.method.to_owned());
        });
        pending.finish(Outcome::Allowed { status: 200 });
    }
}

impl Move<'_> {
    #[boxed]
    async fn run(&self) -> Result<Replacement, Failure> {
        let Migrator {
            executions,
            files,
            cluster,
            ..
        } = self.migrator;
        self.require_no_program().await?;
        if self.trigger == MoveTrigger::Sweep {
            self.claim().await?;
        }
        let head = HeapId::head_of(self.session)?;
        let mut replayer = Replayer::new(executions, files, self.caller, Scrutiny::Exact);
        // The new heap must have the contributors of the old one, and no others.
        let mut author = self.caller.clone();
        if let Some(head) = head {
            let commit = executions.sessions()?.commit_at(head).await?;
            author.principal = Principal::of_record(&commit.principal);
        }
        let mut carrier = Carrier::new(executions, &author, self.id);
        let built = match (self.replay(&mut replayer, head).await, head) {
            (Ok(heap), _) => Ok(Replacement {
                heap,
                notice: String::new(),
                method: "replayed",
            }),
            // The replay may still be exact, and carrying could lose something.
            (Err(Obstacle::Failed(error)), _) if error.code().retryable() => {
                Err(Failure::Cluster(error))
            }
            (Err(_), Some(head)) if self.policy.carries_values => {
                let carried = carrier.carry(head).await.map_err(Failure::Carry);
                carried.map(|carried| Replacement {
                    heap: Some(carried.heap),
                    notice: carried.notice,
                    method: "carried",
                })
            }
            (Err(obstacle), _) => Err(Failure::Replay(obstacle)),
        };
        let result = match built {
            Ok(replacement) => self.switch(&replacement).await.map(|()| replacement),
            Err(failure) => Err(failure),
        };
        replayer.discard_unused(cluster).await;
        discard_unused(cluster, self.caller, carrier.committed()).await;
        result
    }

    /// A session would not receive the final heap of a program that started in another engine.
    async fn require_no_program(&self) -> Result<(), Failure> {
        if self.migrator.has_unfinished_program(self.session).await? {
            return Err(Failure::Outdated);
        }
        Ok(())
    }

    fn target(&self) -> Target {
        Target::Session(Name::from_stored(&self.session.name))
    }

    /// Only the session's node has its lock.
    async fn claim(&self) -> Result<(), Failure> {
        let sessions = self.migrator.executions.sessions()?;
        let target = self.target();
        match sessions
            .owner(&target, &self.caller.principal, false, false)
            .await?
        {
            SessionOwner::Here => Ok(()),
            SessionOwner::There(_) | SessionOwner::AnyOf(_) => Err(Failure::Outdated),
        }
    }

    #[boxed]
    async fn replay(
        &self,
        replayer: &mut Replayer<'_>,
        head: Option<HeapId>,
    ) -> Result<Option<HeapId>, Obstacle> {
        let timeout = match self.trigger {
            MoveTrigger::Use => REPLAY_AT_USE_MAX,
            MoveTrigger::Sweep if self.policy.carries_values => QUICK_REPLAY_MAX,
            MoveTrigger::Sweep => SLOW_REPLAY_MAX,
        };
        let name = Name::from_stored(&self.session.name);
        let replay = async {
            let runs = replayer.pending_runs(head).await?;
            replayer.replay(self.id, name.plain(), &runs).await
        };
        let replayed = tokio::time::timeout(timeout, Box::pin(replay)).await;
        replayed.unwrap_or(Err(Obstacle::Slow))
    }

    #[boxed]
    async fn switch(&self, replacement: &Replacement) -> Result<(), Failure> {
        let sessions = self.migrator.executions.sessions()?;
        let mut lock = None;
        if self.trigger == MoveTrigger::Sweep {
            let id = hex::encode(&self.id.0);
            let lock = lock.insert(sessions.enter(&self.target(), Some(&id), "", None).await?);
            let waited = tokio::time::timeout(LOCK_TIMEOUT, lock.wait()).await;
            waited.map_err(|_| Failure::Outdated)??;
            // A program may have started meanwhile, which leaves the head as it was.
            sessions.refresh().await?;
            self.require_no_program().await?;
        }
        let engines = self.migrator.cluster.state().known_engines();
        let source = engines.get(&self.session.engine_id);
        let policy = source.and_then(|source| source.move_policy);
        // The operator may have stopped the moves, or forbidden carrying.
        let is_allowed =
            policy.is_some_and(|policy| policy.carries_values || replacement.notice.is_empty());
        if !is_allowed {
            return Err(Failure::Outdated);
        }
        let engine = sessions.current_engine().await?;
        let notice = carry::with_earlier_notice(&replacement.notice, &self.session.move_notice);
        let record = self.session.clone();
        sessions
            .switch_engine(self.caller, record, engine, replacement.heap, notice)
            .await?;
        drop(lock);
        Ok(())
    }

    /// Stores the reason for `admin status`, and keeps every run from repeating the attempt.
    #[boxed]
    async fn defer(&self, failure: &Failure) {
        let Some((kind, delay_ms, mut reason)) = self.describe(failure) else {
            return;
        };
        let session_id = hex::encode(&self.id.0);
        tracing::info!(session_id, reason, "a session stays in its engine");
        reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
        let command = Kind::DeferMove(DeferMove {
            session_id: self.session.id.clone(),
            if_reset_ms: self.session.reset_ms,
            reason: reason.replace(char::is_control, " "),
            deferral: Some(MoveDeferral {
                policy_index: self.policy.index,
                kind: kind.into(),
                retry_ms: now_ms() + delay_ms,
            }),
        });
        let proposal = Proposal::by(&self.migrator.cluster, command, self.caller);
        if let Err(error) = proposal.applied_locally().send().await {
            tracing::warn!(%error, "failed to record why a session has not moved");
        }
    }

    /// Returns the kind of deferral, its length, and the reason with its remedy.
    fn describe(&self, failure: &Failure) -> Option<(DeferralKind, u64, String)> {
        let lasting = |reason| Some((DeferralKind::Failed, LASTING_RETRY_MS, reason));
        match failure {
            Failure::Outdated | Failure::Replay(Obstacle::Changed) => None,
            Failure::Replay(Obstacle::Slow) if self.trigger == MoveTrigger::Use => Some((
                DeferralKind::Slow,
                0,
                "its replay takes too long for a run to wait for it; it moves in the sweep, or with --carry-values".to_owned(),
            )),
            Failure::Cluster(error)
            | Failure::Carry(carry::Error::Run(error))
            | Failure::Replay(Obstacle::Failed(error)) => Some(match error.code() {
                ErrorCode::EngineSuspended => (
                    DeferralKind::Suspended,
                    0,
                    "its values cannot be read while the engine is suspended; run `mcp-v8 admin engines resume`".to_owned(),
                ),
                code => (
                    DeferralKind::Failed,
                    TRANSIENT_RETRY_MS,
                    format!("its move failed with {}, and will be tried again; remove that cause if it lasts", code.as_str()),
                ),
            }),
            Failure::Replay(obstacle) => lasting(format!(
                "{}; repeat `mcp-v8 admin engines move` with --carry-values",
                obstacle.cause()
            )),
            Failure::Carry(error) if !error.is_limit() => lasting(format!(
                "{error}; copy its files with `mcp-v8 session cp OLD: NEW:`, and delete it"
            )),
            Failure::Carry(error) => lasting(format!(
                "{error}; raise the maximum limits of runs and repeat `mcp-v8 admin engines move`, or let its owner delete large variables"
            )),
        }
    }
}
