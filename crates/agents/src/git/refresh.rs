//! Gives a workspace its project's later edits and commits.

use std::io::ErrorKind;

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::{RecordApply, RefreshAgent};
use common::caller::{Caller, Owner};
use serde::{Deserialize, Serialize};
use sessions::HeapId;
use utoipa::ToSchema;

use super::WorkspaceRun;
use crate::create::detached;
use crate::events::{LogEntry, StoredEvent};
use crate::projects::{self, ApplyHistory};
use crate::record::{AgentSettings, decode, excerpt};
use crate::{Agents, Error};

const ACTION: &str = "refresh the workspace";

/// What a refresh does if the agent and the project have changed the same lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConflictHandling {
    /// Change nothing.
    #[default]
    Refuse,
    /// Write both versions between conflict markers.
    Mark,
}

/// The result of merging a project's edits into a workspace.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RefreshedWorkspace {
    /// The project.
    pub project: String,
    /// The workspace's paths that were written or deleted.
    pub files_changed: Vec<String>,
    /// The files that received conflict markers.
    pub files_conflicted: Vec<String>,
    /// Whether the workspace received commits, branches or tags.
    pub history_changed: bool,
    /// The parts of the git history that could not be updated.
    pub warnings: Vec<String>,
}

impl RefreshedWorkspace {
    /// Describes the refresh to the model.
    fn note(&self) -> String {
        let mut lines = vec![
            "The user's later changes to the project were merged into the workspace.".to_owned(),
        ];
        for (label, items) in [
            ("Changed files", &self.files_changed),
            (
                "Files with conflict markers to resolve",
                &self.files_conflicted,
            ),
            ("Warnings", &self.warnings),
        ] {
            if !items.is_empty() {
                lines.push(excerpt(&format!("{label}: {}", items.join(", "))));
            }
        }
        lines.join("\n")
    }
}

/// The bases of the diff that the refreshes among these entries have replaced, oldest first.
pub(crate) fn earlier_bases(entries: &[LogEntry]) -> Vec<Vec<u8>> {
    let previous_base = |entry: &LogEntry| match entry.event {
        StoredEvent::Refresh { previous_base, .. } => Some(HeapId::to_record(previous_base)),
        _ => None,
    };
    entries.iter().filter_map(previous_base).collect()
}

impl Agents {
    /// Merges the project's later edits into the workspace, all or nothing. They do not become part of the diff.
    ///
    /// # Errors
    /// Fails if the agent is working or has no project, its owner may not read the project, or the edits overlap with
    /// the agent's.
    #[boxed]
    pub async fn refresh(
        &self,
        caller: &Caller,
        id: &str,
        conflicts: ConflictHandling,
    ) -> Result<RefreshedWorkspace, Error> {
        let record = self.visible_record(caller, id).await?;
        self.require_may_start(caller)?;
        let caller = caller.clone().for_owner(Owner::of_record(&record.owner));
        let project = decode::<AgentSettings>(&record.id, "settings", &record.settings)?
            .project
            .ok_or(Error::NoProject)?;
        self.require_readable(&caller, Some(&project))?;
        let agents = self.clone();
        detached(async move {
            agents
                .lock_and_refresh(&caller, &record.id, project, conflicts)
                .await
        })
        .await
    }

    /// The lock keeps an apply from changing the project or the agent's apply history meanwhile.
    #[boxed]
    async fn lock_and_refresh(
        &self,
        caller: &Caller,
        id: &str,
        project: String,
        conflicts: ConflictHandling,
    ) -> Result<RefreshedWorkspace, Error> {
        let locked = self.0.projects.edit(&project).await;
        let mut editor = match locked {
            // No apply can change a read-only project.
            Err(projects::Error::Io { source, .. })
                if matches!(
                    source.kind(),
                    ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem
                ) =>
            {
                return self.merge_project(caller, id, project, conflicts).await;
            }
            locked => locked?,
        };
        let recorded = self
            .record_change(&mut editor, &Caller::anonymous_admin())
            .await;
        let refreshed = match recorded {
            Ok(()) => self.merge_project(caller, id, project, conflicts).await,
            Err(error) => Err(error),
        };
        editor.close().await;
        refreshed
    }

    #[boxed]
    async fn merge_project(
        &self,
        caller: &Caller,
        id: &str,
        project: String,
        conflicts: ConflictHandling,
    ) -> Result<RefreshedWorkspace, Error> {
        let record = self.visible_record(caller, id).await?;
        if !record.task.is_empty() {
            return Err(Error::Running);
        }
        let settings: AgentSettings = decode(&record.id, "settings", &record.settings)?;
        let workspace = self.workspace_of(&record).await?;
        let applied = Box::pin(self.applied_changes(&record, &workspace)).await?;
        let policy = self
            .may_run_commands(caller)
            .then(|| self.history_policy(caller));
        let marks_conflicts = conflicts == ConflictHandling::Mark;
        let mut plan = self
            .0
            .projects
            .plan_refresh(&project, &workspace, applied, policy, marks_conflicts)
            .await?;
        let mut refreshed = RefreshedWorkspace {
            project,
            files_changed: plan.changed,
            files_conflicted: plan.marked,
            history_changed: plan.history.has_history,
            warnings: plan
                .history
                .warnings
                .iter()
                .map(ToString::to_string)
                .collect(),
        };
        if !plan.has_edits && !refreshed.history_changed {
            return Ok(refreshed);
        }

        // The base comes first, because the workspace cannot be reset to an older heap.
        let run = WorkspaceRun {
            action: ACTION,
            inputs: plan.base.0,
            script: None,
        };
        let (base, _) = self
            .derive_heap(caller, &settings, workspace.base, run)
            .await?;

        let (mut inputs, _references) = plan.workspace;
        if let Some((history, _)) = &mut plan.history.stored {
            inputs.changes.append(&mut history.changes);
            inputs.packs.append(&mut history.packs);
        }
        let outdated = plan.history.outdated;
        let script = (!outdated.is_empty()).then_some((include_str!("refresh.sh"), outdated));
        let run = WorkspaceRun {
            action: ACTION,
            inputs,
            script,
        };
        let (head, output) = self
            .derive_heap(caller, &settings, workspace.head, run)
            .await?;
        refreshed.warnings.extend(output.lines().map(str::to_owned));

        plan.applied.heap = head;
        let history = ApplyHistory::without_undo(plan.applied).encode();
        let event = StoredEvent::Refresh {
            text: refreshed.note(),
            previous_base: workspace.base,
        };
        // The guard of the workspace covers only its packs.
        let _record_references = self.0.parts.blobs.reference_guard();
        let command = RefreshAgent {
            history: Some(RecordApply {
                id: record.id,
                number: record.applies + 1,
                blob: self.put_blob(caller, history.into()).await?,
            }),
            if_heap: HeapId::to_record(workspace.head),
            heap_id: HeapId::to_record(head),
            base_heap: HeapId::to_record(base),
            event: Some(self.store_event(caller, &event).await?),
        };
        Box::pin(self.propose(caller, id, Kind::RefreshAgent(command))).await?;
        Ok(refreshed)
    }
}
