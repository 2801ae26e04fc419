//! Migrates one session at the request of its owner, who sees the differences and can accept them.

use base::erased::boxed;
use common::caller::Caller;
use common::util::hex;
use runs::run::COMMIT_FILES_CODE;
use runs::workspace::FileInputs;
use sessions::{HeapId, SessionId};

use super::replay::{Replayer, Scrutiny};
use super::{MigrationReport, Migrator, Obstacle};

/// Maximum number of rounds in which a replay catches up with runs that arrived meanwhile.
const ROUNDS_MAX: usize = 16;

impl Migrator {
    /// Replays a session in this node's engine, and moves it there if nothing differs or `force` is set. Without
    /// `force`, a session that is already in this engine is left alone.
    ///
    /// # Errors
    /// Fails if the session cannot be replayed. Differences are no error.
    #[boxed]
    pub async fn migrate(
        &self,
        caller: &Caller,
        name: &str,
        force: bool,
    ) -> Result<MigrationReport, Obstacle> {
        let sessions = self.executions.sessions()?;
        let record = sessions.record(caller, name).await?;
        let id = SessionId::of(&record).map_err(sessions::Error::from)?;
        let target = sessions.current_engine().await?;
        let scrutiny = if force {
            Scrutiny::Responses
        } else {
            Scrutiny::Full
        };
        let mut replayer = Replayer::new(&self.executions, &self.files, caller, scrutiny);
        let mut migrated = false;
        if force || record.engine_id != target.0 {
            if !record.agent.is_empty() {
                let agent = record.agent;
                return Err(Obstacle::Workspace { agent });
            }
            if self.has_unfinished_program(&record).await? {
                return Err(Obstacle::UnfinishedProgram);
            }
            let result = self
                .replay_and_switch(caller, name, id, force, &mut replayer)
                .await;
            replayer.discard_unused(&self.cluster).await;
            migrated = result?;
        }
        let findings = replayer.findings;
        Ok(MigrationReport {
            session: name.to_owned(),
            migrated,
            from_engine: hex::encode(&record.engine_id),
            to_engine: target.to_string(),
            runs: findings.runs,
            differing_runs: findings.differing_runs,
            differences: findings.differences,
            volatile_runs: findings.volatile_runs,
            changed_values: findings.changed_values,
        })
    }

    /// Returns whether the session has moved. The move is a compare-and-swap on the last replayed heap, so the next
    /// round replays the runs that have arrived meanwhile.
    #[boxed]
    async fn replay_and_switch(
        &self,
        caller: &Caller,
        name: &str,
        id: SessionId,
        force: bool,
        replayer: &mut Replayer<'_>,
    ) -> Result<bool, Obstacle> {
        let sessions = self.executions.sessions()?;
        let engine = sessions.current_engine().await?;
        for round in 0..ROUNDS_MAX {
            let record = sessions.record(caller, name).await?;
            if record.id != id.0 {
                break;
            }
            let runs = Box::pin(replayer.pending_runs(HeapId::head_of(&record)?)).await?;
            let heap = Box::pin(replayer.replay(id, name, &runs)).await?;
            if !force && !replayer.findings.is_exact() {
                return Ok(false);
            }
            if heap.is_none() && replayer.findings.runs > 0 {
                return Err(Obstacle::NothingCommitted);
            }
            if round == 0 && self.commit_background_files(caller, name).await {
                continue;
            }
            // A program that starts leaves the head as it was.
            sessions.refresh().await?;
            if self.has_unfinished_program(&record).await? {
                return Err(Obstacle::UnfinishedProgram);
            }
            let notice = record.move_notice.clone();
            match sessions
                .switch_engine(caller, record, engine, heap, notice)
                .await
            {
                Err(sessions::Error::HeapMismatch) => {}
                result => return Ok(result.map(|()| true)?),
            }
        }
        Err(Obstacle::Changed)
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
}
