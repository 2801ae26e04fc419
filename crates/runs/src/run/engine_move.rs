//! Moves a session to this node's engine before a run, which already holds the session lock.

use std::sync::Weak;

use base::erased::boxed;
use futures::future::BoxFuture;
use sessions::{MoveNotice, SessionId, Sessions};

use super::drive::FinishGuard;

/// Moves sessions whose engine has a move policy.
pub trait SessionMover: Send + Sync {
    /// Moves a session if it is due. The caller holds its lock. If the move fails, the session stays as it is.
    fn move_before_run(&self, session: SessionId) -> BoxFuture<'_, ()>;
}

/// Moves the session if it is due, and returns the notice that the run's reply will have.
#[boxed]
pub(super) async fn prepare(
    guard: &FinishGuard,
    sessions: &Sessions,
    session: SessionId,
) -> Result<Option<MoveNotice>, sessions::Error> {
    if let Some(mover) = guard.inner.mover.as_ref().and_then(Weak::upgrade) {
        mover.move_before_run(session).await;
    }
    // Whoever uses the variables may never see the response to an upload.
    if guard.workspace.is_upload() {
        return Ok(None);
    }
    let notice = sessions.move_notice(session).await?;
    if let Some(notice) = &notice {
        guard.record.context.warnings.add(notice.text.clone());
    }
    Ok(notice)
}
