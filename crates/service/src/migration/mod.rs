//! An operator's migration of an engine's sessions to this node's engine.
//!
//! It reads only stored code and responses, so the old engine may be suspended. Replays produce heaps outside any
//! session, and one compare-and-swap moves the session. An interruption therefore leaves only garbage to collect, which
//! names the session so that an erasure finds it.
//!
//! * `replay`: checks and replays a history.
//! * `policy`: starts and stops the moves of an engine's sessions while the cluster serves.
//! * `mover`: moves one session under that policy, by a replay or with copies of its values; `sweep`: finds idle ones.
//! * `response`, `wording`: compare a replay with the original, also for `mcp-v8 session migrate`.
//! * `usage`: reports what remains in an engine.

mod error;
mod mover;
mod policy;
mod replay;
mod response;
mod sweep;
mod usage;
mod wording;

use base::erased::boxed;
use base::names::Name;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::{RecordMigrationObstacle, SessionRecord};
use cluster::state::{Feature, PAGE_ROWS_MAX};
use common::caller::{Caller, Identity, Owner, Role};
use common::util::hex;
use runs::executions::Executions;
use runs::files::Files;
use runs::ports::Ports;
use runs::run::COMMIT_FILES_CODE;
use runs::workspace::FileInputs;
use sessions::{HeapId, SessionId};
use stored_data::engines::{self, Engines};
use stored_data::proposal::Proposal;

pub use self::error::{Error, Obstacle, with_engine_id};
use self::replay::Replayer;
pub use self::replay::volatile_cause;
pub use self::response::RunResponse;
pub use self::sweep::EngineSweeper;

/// Maximum number of rounds in which a replay catches up with runs that arrived meanwhile.
const ROUNDS_MAX: usize = 16;

/// Migrates sessions of any owner.
pub struct Migrator {
    pub(crate) cluster: Cluster,
    pub(crate) engines: Engines,
    pub(crate) executions: Executions,
    pub(crate) files: Files,
    pub(crate) ports: Ports,
    /// The role of the replays. Users wrote the code, so it must not get the operator's rights.
    pub(crate) role: Role,
}

/// One page of an engine's sessions.
#[derive(Default)]
pub struct EngineSessions {
    /// The engine's full id, in hex.
    pub engine: String,
    /// The sessions without an unfinished durable program.
    pub sessions: Vec<Name>,
    /// The sessions with one. After a migration, they would not receive its final heap.
    pub with_programs: Vec<Name>,
    /// The cursor of the next page.
    pub next: Option<Name>,
}

/// The result for a session that has no [`Obstacle`].
pub enum Progress {
    /// The session has moved to this heap, or to the base image.
    Migrated(Option<HeapId>),
    /// A dry run found that the history can be replayed.
    Replayable,
    /// The session no longer exists, or is in another engine.
    Skipped,
}

impl Migrator {
    /// Lists the sessions of the engine whose id starts with `engine`.
    ///
    /// # Errors
    /// Fails if they cannot move to this node's engine, or if the cluster state cannot be read.
    #[boxed]
    pub async fn sessions(
        &self,
        engine: &str,
        after: Option<Name>,
    ) -> Result<EngineSessions, Error> {
        let source = self.source(engine).await?;
        let state = self.cluster.state();
        let page = state.engine_sessions(&source, after.as_ref(), PAGE_ROWS_MAX);
        let page = page.await.map_err(sessions::Error::from)?;
        let last = page.rows.last().filter(|_| page.more);
        let mut found = EngineSessions {
            engine: hex::encode(&source),
            next: last.map(|record| Name::from_stored(&record.name)),
            ..EngineSessions::default()
        };
        for record in page.rows {
            let name = Name::from_stored(&record.name);
            if self.has_unfinished_program(&record).await? {
                found.with_programs.push(name);
            } else {
                found.sessions.push(name);
            }
        }
        Ok(found)
    }

    /// Reads this node's state, which may lag.
    async fn has_unfinished_program(
        &self,
        session: &SessionRecord,
    ) -> Result<bool, sessions::Error> {
        let programs = self.cluster.state().session_programs(&session.id, 1);
        Ok(!programs.await?.rows.is_empty())
    }

    /// Returns the source engine's id, after checking that sessions can move from it to this node's engine.
    async fn source(&self, prefix: &str) -> Result<Vec<u8>, Error> {
        let source = self.engines.find(prefix).await?.id;
        let target = self.executions.sessions()?.current_engine().await?;
        if source == target.0 {
            return Err(Error::OwnEngine);
        }
        match Box::pin(self.engines.require_accepts_sessions(target)).await {
            Ok(()) => Ok(source),
            Err(engines::Error::Closed | engines::Error::Suspended) => Err(Error::TargetClosed),
            Err(error) => Err(error.into()),
        }
    }

    /// Moves one session out of the engine whose id starts with `engine`. A dry run executes no code.
    ///
    /// # Errors
    /// The outer error concerns all sessions of the engine, and the inner one only this session.
    #[boxed]
    pub async fn migrate(
        &self,
        engine: &str,
        owner: Owner,
        name: &str,
        is_dry_run: bool,
    ) -> Result<Result<Progress, Obstacle>, Error> {
        let source = self.source(engine).await?;
        let caller = Caller::anonymous_admin().with_identity(Identity {
            owner,
            role: self.role,
            ..Identity::default()
        });
        let before = self.executions.sessions()?.record(&caller, name).await;
        let mut replayer = Replayer::new(&self.executions, &self.files, &caller);
        let result =
            Box::pin(self.migrate_from(&source, &caller, name, is_dry_run, &mut replayer)).await;
        replayer.discard_unused(&self.cluster).await;
        if !is_dry_run && let (Ok(session), Err(obstacle)) = (before, &result) {
            self.record_obstacle(&caller, session, obstacle).await;
        }
        Ok(result)
    }

    /// Stores the obstacle for `admin status`, because only a replay can find it again.
    async fn record_obstacle(&self, caller: &Caller, session: SessionRecord, obstacle: &Obstacle) {
        let Some(reason) = obstacle.summary() else {
            return;
        };
        if reason == session.migration_obstacle
            || !self
                .cluster
                .state()
                .all_members_support(Feature::MigrationObstacles)
        {
            return;
        }
        let command = Kind::RecordMigrationObstacle(RecordMigrationObstacle {
            session_id: session.id,
            if_reset_ms: session.reset_ms,
            reason,
        });
        if let Err(error) = Proposal::by(&self.cluster, command, caller).send().await {
            tracing::warn!(%error, "failed to record why a session was not migrated");
        }
    }

    /// The migration ends the session's processes. Returns whether a run has committed their files. What it misses is
    /// committed in a fork.
    #[boxed]
    async fn commit_background_files(&self, caller: &Caller, name: &str) -> bool {
        let processes = self.ports.processes(caller, name).await;
        if processes.unwrap_or_default().is_empty() {
            return false;
        }
        let code = COMMIT_FILES_CODE.to_owned();
        let files = &self.files;
        let committed = files.commit_inputs(caller, name, code, FileInputs::default());
        committed.await.is_ok()
    }

    async fn migrate_from(
        &self,
        source: &[u8],
        caller: &Caller,
        name: &str,
        is_dry_run: bool,
        replayer: &mut Replayer<'_>,
    ) -> Result<Progress, Obstacle> {
        let sessions = self.executions.sessions()?;
        for round in 0..ROUNDS_MAX {
            let record = match sessions.record(caller, name).await {
                Ok(record) if record.engine_id == source => record,
                Ok(_) | Err(sessions::Error::NotFound { .. }) => return Ok(Progress::Skipped),
                Err(error) => return Err(error.into()),
            };
            if !record.agent.is_empty() {
                return Err(Obstacle::Workspace {
                    agent: record.agent,
                });
            }
            let runs = Box::pin(replayer.pending_runs(HeapId::head_of(&record)?)).await?;
            if is_dry_run {
                return Ok(Progress::Replayable);
            }
            let id = SessionId::of(&record).map_err(sessions::Error::from)?;
            let heap = Box::pin(replayer.replay(id, name, &runs)).await?;
            if round == 0 && self.commit_background_files(caller, name).await {
                continue;
            }
            // A program may have started since the session was listed.
            sessions.refresh().await?;
            if self.has_unfinished_program(&record).await? {
                return Err(Obstacle::UnfinishedProgram);
            }
            match sessions
                .switch_engine(caller, record, self.engines.own().id(), heap, String::new())
                .await
            {
                Ok(()) => return Ok(Progress::Migrated(heap)),
                Err(sessions::Error::HeapMismatch) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(Obstacle::Changed)
    }
}
