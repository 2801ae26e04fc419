//! Shares files between a kept sandbox and the runs that do not join it, such as JavaScript runs and uploads.
//!
//! Such a run reads the processes' changes at its start. Its own are written once it is committed. If that step is
//! missed, the worker still knows the earlier state, and the next run writes them.

use std::sync::Arc;

use bytes::Bytes;
use commands::checkout::Tree;

use super::{EndCause, Hold, Kept};
use crate::run::commands::live::LiveCommands;
use crate::run::commands::protocol::{CommandEnd, CommandFailure};
use crate::workspace::Workspace;

/// A run's changes, which wait for its commit.
pub(in crate::run::commands) struct Publication {
    kept: Arc<Kept>,
    /// The state that they are relative to, and the one that they lead to.
    base: String,
    token: String,
    changes: (Tree, Bytes),
    workspace: Arc<Workspace>,
}

impl LiveCommands {
    /// Takes the session's sandbox for [`Self::refresh`], and returns the token of its files.
    pub(in crate::run::commands) async fn prepare_refresh(
        &self,
        tokens: &[String],
    ) -> Result<String, EndCause> {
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
        let Some(mut hold) = self.state().hold.take() else {
            return CommandFailure::lost().into();
        };
        let kept = Arc::clone(&hold.kept);
        let refreshed = async {
            hold.update(changes, None, workspace).await?;
            let pause = hold.pause().await?;
            let (_pause, changes) = hold.scan(pause, true, workspace).await?;
            let processes = super::listed(kept.sandbox.processes().await);
            self.state().warnings.add_omitted_files(&changes);
            Ok::<_, CommandFailure>(CommandEnd::with_files(
                changes.tree,
                hold.token(),
                Some(processes),
            ))
        };
        let refreshed = refreshed.await;
        drop(hold);
        match refreshed {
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

    /// Holds the run's changes since the state `base` until its commit. Returns the token of the resulting state.
    pub(in crate::run::commands) fn publish(
        &self,
        base: String,
        changes: (Tree, Bytes),
        workspace: &Arc<Workspace>,
    ) -> Option<String> {
        let kept = self
            .node
            .kept
            .get(&self.session.or(self.program_session)?)?;
        let token = self.node.checkouts.new_token();
        self.state().publication = Some(Publication {
            kept,
            base,
            token: token.clone(),
            changes,
            workspace: Arc::clone(workspace),
        });
        Some(token)
    }

    pub(super) async fn apply_publication(&self) {
        let Some(publication) = self.state().publication.take() else {
            return;
        };
        let kept = publication.kept;
        // If the next run has the sandbox already, it writes the changes itself.
        let Ok(files) = Arc::clone(&kept.files).try_lock_owned() else {
            return;
        };
        let mut hold = Hold::new(kept, files);
        // Any other state means that another run has overtaken this one, whose commit then is not the session's.
        if hold.token() == Some(publication.base) {
            // A failure ends the sandbox, which the next run reports.
            drop(
                hold.update(
                    publication.changes,
                    Some(publication.token),
                    &publication.workspace,
                )
                .await,
            );
        }
    }
}
