//! Shares files between a kept sandbox and the runs that do not join it, such as JavaScript runs and uploads.
//!
//! Such a run reads the processes' changes at its start, and fails at its end if they have since changed a file that it
//! has changed too. Its own changes are written once it is committed. If that step is missed, the worker still knows the earlier state, and the next run writes them.

use std::sync::Arc;

use bytes::Bytes;
use commands::checkout::Tree;

use super::joining::Hold;
use super::lifetime::EndCause;
use super::remains::Ending;
use crate::run::commands::live::LiveCommands;
use crate::run::commands::packs::with_packs;
use crate::run::commands::protocol::{CommandEnd, CommandFailure};
use crate::run::commands::warnings::{omitted_files, overwritten_files};
use crate::workspace::Workspace;

/// A run's changes, which wait for its commit.
pub(in crate::run::commands) struct Publication {
    /// Keeps the processes paused, so that no conflict arises after the check.
    hold: Hold,
    /// The state that the changes lead to.
    token: String,
    changes: (Tree, Bytes),
    workspace: Arc<Workspace>,
}

impl Hold {
    /// Pauses the processes, and finds the paths at which `changes` would undo their work.
    async fn check(
        mut self,
        changes: (Tree, Bytes),
        workspace: &Arc<Workspace>,
    ) -> Result<(Self, (Tree, Bytes), Vec<String>), CommandFailure> {
        self.pause = self.quiesce().await?;
        let kept = Arc::clone(&self.kept);
        // The hold goes along, so that a cancellation leaves the checkout in place.
        let checked = with_packs(workspace, false, move |packs, cancelled| {
            let open = self.kept.sandbox.open_files();
            let files = self.files.as_ref();
            let found =
                files.map(|it| it.conflicts((&changes.0, &changes.1), &open, packs, cancelled));
            let conflicts = found.transpose()?.unwrap_or_default();
            Ok((self, changes, conflicts))
        });
        checked.await.map_err(|error| {
            kept.end(EndCause::Files(error.to_string()));
            error.into()
        })
    }
}

impl LiveCommands {
    /// Writes the changes that the processes lack, which the session has committed before theirs.
    pub(super) async fn catch_up(
        &self,
        hold: Hold,
        changes: (Tree, Bytes),
        workspace: &Arc<Workspace>,
    ) -> Result<Hold, CommandFailure> {
        if changes.0.entries.is_empty() {
            return Ok(hold);
        }
        let (mut hold, changes, conflicts) = hold.check(changes, workspace).await?;
        self.warnings.extend(overwritten_files(&conflicts));
        hold.update(changes, None, workspace).await?;
        hold.pause = None;
        Ok(hold)
    }

    /// Takes the session's sandbox for [`Self::refresh`], and returns the token of its files.
    pub(in crate::run::commands) async fn prepare_refresh(
        &self,
        tokens: &[String],
    ) -> Result<String, Ending> {
        let (hold, token) = self.hold(tokens).await?;
        self.state().hold = Some(hold);
        Ok(token)
    }

    /// Returns what the processes have changed, after writing any committed changes that they lack.
    pub(in crate::run::commands) async fn refresh(
        &self,
        changes: (Tree, Bytes),
        workspace: &Arc<Workspace>,
    ) -> CommandEnd {
        let Some(hold) = self.state().hold.take() else {
            return CommandFailure::lost().into();
        };
        let kept = Arc::clone(&hold.kept);
        let refreshed = async {
            let mut hold = self.catch_up(hold, changes, workspace).await?;
            if kept.sandbox.is_ending() {
                return self.collect_remains(hold, workspace).await;
            }
            let pause = hold.pause().await?;
            let (_pause, changes) = hold.scan(pause, true, workspace).await?;
            let processes = super::listed(kept.sandbox.processes().await);
            self.warnings.extend(omitted_files(&changes));
            Ok::<_, CommandFailure>(CommandEnd::with_files(
                changes.tree,
                hold.token(),
                Some(processes),
            ))
        };
        match Box::pin(refreshed).await {
            Ok(end) => end,
            Err(_) => {
                kept.end(EndCause::Unknown);
                CommandEnd {
                    lost: Some(kept.ended().await.to_string()),
                    ..CommandEnd::default()
                }
            }
        }
    }

    /// Holds the run's changes since the state `base` until its commit. Returns the token of the resulting state. Without
    /// one, the next run writes them.
    pub(in crate::run::commands) async fn publish(
        &self,
        base: String,
        changes: (Tree, Bytes),
        workspace: &Arc<Workspace>,
    ) -> Option<String> {
        let has_sandbox = {
            let state = self.state();
            state.hold.is_some() || state.publication.is_some()
        };
        let session = self.session.or(self.program_session)?;
        let kept = self.node.kept.get(&session).filter(|_| !has_sandbox)?;
        let files = Arc::clone(&kept.files).lock_owned().await;
        let hold = Hold::new(kept, files);
        // Any other state means that another run has overtaken this one, whose commit then is not the session's.
        if hold.token() != Some(base) || hold.kept.fate.get().is_some() {
            return None;
        }
        // A failure ends the sandbox, which the next run reports.
        let (hold, changes, conflicts) = hold.check(changes, workspace).await.ok()?;
        let token = self.node.checkouts.new_token();
        let mut state = self.state();
        if !conflicts.is_empty() {
            state.conflicts = conflicts;
            return None;
        }
        state.publication = Some(Publication {
            hold,
            token: token.clone(),
            changes,
            workspace: Arc::clone(workspace),
        });
        Some(token)
    }

    pub(super) async fn apply_publication(&self) {
        let publication = self.state().publication.take();
        if let Some(Publication {
            mut hold,
            token,
            changes,
            workspace,
        }) = publication
        {
            // A failure ends the sandbox, which the next run reports.
            drop(hold.update(changes, Some(token), &workspace).await);
        }
    }
}
