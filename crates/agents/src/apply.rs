//! Applies an agent's changes to its project, undoes them, and records both. See `projects/DESIGN.md`.

use std::time::Duration;

use base::erased::boxed;
use base::jobs::Jobs;
use cluster::proto::command::Kind;
use cluster::proto::{AgentRecord, RecordApply};
use common::caller::{Caller, Owner};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use sessions::HeapId;
use stored_data::internal_error::RecordKey;

use super::create::detached;
use super::events::StoredEvent;
use super::record::{AgentSettings, decode};
use super::{Agents, AppliedChanges, Error};
use crate::projects::{ApplyHistory, ApplyId, ChangeSet, ChangedPaths, ProjectEditor, Workspace};

/// Maximum number of earlier states that are compared with a project when no apply is recorded.
const EARLIER_STATES_MAX: usize = 8;
/// Maximum number of omitted files that a reply names.
pub(super) const OMITTED_PATHS_MAX: usize = 1000;
/// How often a node looks for changes that another node has left unfinished.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
enum Operation {
    Apply,
    Undo,
}

impl Agents {
    /// Starts the loop that completes or rolls back interrupted changes to projects.
    pub fn start_project_recovery(&self, jobs: &Jobs) {
        let agents = self.clone();
        jobs.spawn("project recovery", async move {
            loop {
                for project in agents.0.projects.names().await.unwrap_or_default() {
                    if let Err(error) = agents.settle_project(&project).await {
                        tracing::warn!(project, %error, "cannot recover an interrupted apply");
                    }
                }
                tokio::time::sleep(RECOVERY_INTERVAL).await;
            }
        });
    }

    /// Merges the agent's changes since its last apply into its project, all or nothing.
    ///
    /// # Errors
    /// Fails if the agent is working or has no project, the caller may not change the project, or the changes overlap
    /// with the project's own.
    #[boxed]
    pub async fn apply(&self, caller: &Caller, id: &str) -> Result<AppliedChanges, Error> {
        self.change_project(caller, id, Operation::Apply).await
    }

    /// Takes the agent's last apply back, all or nothing, and preserves later edits.
    ///
    /// # Errors
    /// Fails if there is no apply to undo, and otherwise like [`Self::apply`].
    #[boxed]
    pub async fn undo(&self, caller: &Caller, id: &str) -> Result<AppliedChanges, Error> {
        self.change_project(caller, id, Operation::Undo).await
    }

    async fn change_project(
        &self,
        caller: &Caller,
        id: &str,
        operation: Operation,
    ) -> Result<AppliedChanges, Error> {
        let record = self.visible_record(caller, id).await?;
        let project = decode::<AgentSettings>(&record.id, "settings", &record.settings)?.project;
        let project = project.ok_or(Error::NoProject)?;
        self.require_protected()?;
        self.require_readable(caller, Some(&project))?;
        if !self.0.config.agents.may_apply(caller, &project) {
            return Err(Error::MayNotApply { project });
        }
        detached(
            self.clone()
                .lock_and_change(caller.clone(), record.id, project, operation),
        )
        .await
    }

    fn lock_and_change(
        self,
        caller: Caller,
        id: String,
        project: String,
        operation: Operation,
    ) -> BoxFuture<'static, Result<AppliedChanges, Error>> {
        async move {
            let mut editor = self.0.projects.edit(&project).await?;
            let paths = Box::pin(self.change(&mut editor, &caller, id, operation)).await;
            editor.close().await;
            let ChangedPaths { changed, omitted } = paths?;
            Ok(AppliedChanges {
                project,
                files_changed: changed,
                files_omitted_count: omitted.len() as u64,
                files_omitted: omitted.into_iter().take(OMITTED_PATHS_MAX).collect(),
            })
        }
        .boxed()
    }

    async fn change(
        &self,
        editor: &mut ProjectEditor,
        caller: &Caller,
        agent_id: String,
        operation: Operation,
    ) -> Result<ChangedPaths, Error> {
        self.record_change(editor, &Caller::anonymous_admin())
            .await?;
        // The previous holder of the lock may have changed the record.
        let record = self.visible_record(caller, &agent_id).await?;
        let workspace = self.workspace_of(&record).await?;
        if !record.task.is_empty() || !self.local_record(&agent_id).await?.task.is_empty() {
            return Err(Error::Running);
        }
        let id = ApplyId {
            agent_id,
            number: record.applies + 1,
        };
        let paths = match operation {
            Operation::Apply => {
                let applied = self.applied_changes(&record, &workspace).await?;
                editor.apply(id, &workspace, applied).await?
            }
            Operation::Undo => {
                let history = self.apply_history(&record).await?;
                editor
                    .undo(id, &workspace.owner, history.unwrap_or_default())
                    .await?
            }
        };
        self.record_change(editor, caller)
            .await
            .map_err(Error::after_commit)?;
        Ok(paths)
    }

    /// Stores the history of a committed change, if there is one.
    pub(super) async fn record_change(
        &self,
        editor: &mut ProjectEditor,
        caller: &Caller,
    ) -> Result<(), Error> {
        if let Some(manifest) = editor.unrecorded().await? {
            let parts = &self.0.parts;
            let _references = parts.blobs.reference_guard();
            let blob =
                Box::pin(parts.blobs.put(manifest.history.clone(), caller.deadline())).await?;
            let command = Kind::RecordApply(RecordApply {
                id: manifest.agent_id.clone(),
                number: manifest.number,
                blob: blob.0.to_vec(),
            });
            match Box::pin(self.propose(caller, &manifest.agent_id, command)).await {
                Ok(_) | Err(Error::NotFound { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(editor.finish().await?)
    }

    /// Waits for a change to the project that is in progress, or recovers one that was interrupted.
    pub(super) fn settle_project<'a>(
        &'a self,
        project: &'a str,
    ) -> BoxFuture<'a, Result<(), Error>> {
        async move {
            let Some(mut editor) = self.0.projects.edit_if_abandoned(project).await? else {
                return Ok(());
            };
            let recorded = self
                .record_change(&mut editor, &Caller::anonymous_admin())
                .await;
            editor.close().await;
            recorded
        }
        .boxed()
    }

    pub(super) async fn workspace_of(&self, record: &AgentRecord) -> Result<Workspace, Error> {
        let settings: AgentSettings = decode(&record.id, "settings", &record.settings)?;
        let session = self.state().session(&record.session_id).await?;
        let session = session.ok_or_else(|| Error::NotFound {
            id: record.id.clone(),
        })?;
        Ok(Workspace {
            owner: Owner::of_record(&record.owner),
            project: settings.project,
            template: settings.template_heap,
            excluded: settings.excluded,
            base: HeapId::from_bytes(&record.base_heap),
            head: HeapId::from_bytes(&session.heap_id),
        })
    }

    pub(super) async fn apply_history(
        &self,
        record: &AgentRecord,
    ) -> Result<Option<ApplyHistory>, Error> {
        if record.apply_history_blob.is_empty() {
            return Ok(None);
        }
        let bytes = self.blob(&record.apply_history_blob).await?;
        let history = ApplyHistory::decode(bytes).ok_or_else(|| {
            RecordKey::Agent(&record.id).invalid("apply_history_blob", "unknown format")
        })?;
        Ok(Some(history))
    }

    /// The changes that the agent's project has received.
    pub(super) async fn applied_changes(
        &self,
        record: &AgentRecord,
        workspace: &Workspace,
    ) -> Result<ChangeSet, Error> {
        let settings: AgentSettings = decode(&record.id, "settings", &record.settings)?;
        let is_own = settings.records_applies && settings.forked_from.is_none();
        match self.apply_history(record).await? {
            Some(history) => return Ok(history.applied),
            None if is_own => return Ok(ChangeSet::default()),
            None => {}
        }
        let entries = self.entries(record, 0, usize::MAX).await?;
        // A fork continues from its original's last apply if it has passed through that state.
        if let Some(origin) = settings.forked_from
            && let Some(original) = self.state().agent(&origin.agent_id).await?
            && let Some(history) = self.apply_history(&original).await?
            && original.base_heap == record.base_heap
            && entries
                .iter()
                .any(|entry| entry.heap == history.applied.heap)
        {
            return Ok(history.applied);
        }
        // Release 0.3.0 records nothing. It applies only while an agent is stopped, so each message marks a candidate.
        let mut earlier: Vec<_> = (entries.iter().rev())
            .take_while(|entry| !matches!(entry.event, StoredEvent::Refresh { .. }))
            .filter(|entry| matches!(entry.event, StoredEvent::Message { .. }))
            .filter_map(|entry| entry.heap)
            .collect();
        earlier.dedup();
        earlier.truncate(EARLIER_STATES_MAX);
        Ok(Box::pin(self.0.projects.infer_applied(workspace, &earlier)).await?)
    }
}
