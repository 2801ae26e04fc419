//! Exclusive access to a project, for applying and undoing changes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased;
use cluster::proto::ApplyManifest;
use common::caller::Owner;
use runs::diff::FileChange;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::directory::ProjectDirectory;
use super::history::{ApplyHistory, ChangeSet};
use super::lock::{Contender, HEARTBEAT_INTERVAL, LOCK_DIRECTORY, ProjectLock};
use super::transaction::Transaction;
use super::{Error, Projects, Workspace, blocking, merge};

/// How long a request waits for the lock. This is enough to take over from a frozen node.
const LOCK_WAIT_MAX: Duration = Duration::from_secs(20);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A locked project. After each change, the caller stores [`Self::unrecorded`] and then calls [`Self::finish`].
pub(crate) struct ProjectEditor {
    projects: Projects,
    lock: Arc<ProjectLock>,
    committed: Option<Transaction>,
    heartbeats: AbortOnDropHandle<()>,
    stop: CancellationToken,
}

/// The agent on whose behalf a project changes, and the position of the change among its applies and undos.
pub(crate) struct ApplyId {
    pub agent_id: String,
    pub number: u64,
}

/// The paths that an operation has changed, and the new files that it has left out.
pub(crate) struct ChangedPaths {
    pub changed: Vec<String>,
    pub omitted: Vec<String>,
}

impl Projects {
    /// Locks a project, and rolls back a change that was interrupted before its commit.
    pub(crate) async fn edit(&self, name: &str) -> Result<ProjectEditor, Error> {
        let lock = wait_for_lock(self.open(name).await?, |_| true).await?;
        self.editor(lock.ok_or(Error::Busy)?).await
    }

    /// Like [`Self::edit`], but returns `None` without writing anything as soon as the project has no lock.
    pub(crate) async fn edit_if_abandoned(
        &self,
        name: &str,
    ) -> Result<Option<ProjectEditor>, Error> {
        let Ok(project) = self.open(name).await else {
            return Ok(None);
        };
        let has_lock =
            |project: &ProjectDirectory| matches!(project.stat(LOCK_DIRECTORY), Ok(Some(_)));
        match wait_for_lock(project, has_lock).await? {
            Some(lock) => self.editor(lock).await.map(Some),
            None => Ok(None),
        }
    }

    async fn editor(&self, lock: ProjectLock) -> Result<ProjectEditor, Error> {
        let lock = Arc::new(lock);
        let stop = CancellationToken::new();
        let heartbeats = AbortOnDropHandle::new(erased::spawn(send_heartbeats(
            Arc::clone(&lock),
            stop.clone(),
        )));
        let held = Arc::clone(&lock);
        Ok(ProjectEditor {
            committed: blocking(move || Transaction::recover(&held)).await?,
            projects: self.clone(),
            lock,
            heartbeats,
            stop,
        })
    }
}

/// Returns `None` once the lock is no longer wanted.
async fn wait_for_lock(
    project: ProjectDirectory,
    is_wanted: fn(&ProjectDirectory) -> bool,
) -> Result<Option<ProjectLock>, Error> {
    let mut contender = Contender::new(Arc::new(project));
    let deadline = Instant::now() + LOCK_WAIT_MAX;
    while Instant::now() < deadline {
        let attempt = blocking(move || {
            is_wanted(&contender.project).then(|| (contender.try_lock(Instant::now()), contender))
        });
        match attempt.await {
            None => return Ok(None),
            Some((Ok(None), waiting)) => contender = waiting,
            Some((locked, _)) => return locked.map_err(|error| Error::io(LOCK_DIRECTORY, error)),
        }
        tokio::time::sleep(LOCK_POLL_INTERVAL).await;
    }
    Err(Error::Busy)
}

async fn send_heartbeats(lock: Arc<ProjectLock>, stop: CancellationToken) {
    while tokio::time::timeout(HEARTBEAT_INTERVAL, stop.cancelled())
        .await
        .is_err()
    {
        let lock = Arc::clone(&lock);
        if let Err(error) = blocking(move || lock.heartbeat()).await {
            tracing::warn!(%error, "cannot renew the lock on a project");
        }
    }
}

impl ProjectEditor {
    /// Merges into the project what the workspace has changed since `applied`.
    pub async fn apply(
        &mut self,
        id: ApplyId,
        workspace: &Workspace,
        applied: ChangeSet,
    ) -> Result<ChangedPaths, Error> {
        let _permit = self.projects.comparisons.acquire(&workspace.owner).await;
        let comparison = self.projects.compare(workspace, &applied).await?;
        let pending = comparison.changed.since(&applied);
        // A repeated request must not replace the apply that can be undone.
        let changed = if pending.is_empty() {
            Vec::new()
        } else {
            self.commit(id, pending, comparison.changed, Some(applied))
                .await?
        };
        let omitted = comparison.omitted;
        Ok(ChangedPaths { changed, omitted })
    }

    /// Merges the reverse of the latest apply into the project.
    pub async fn undo(
        &mut self,
        id: ApplyId,
        owner: &Owner,
        history: ApplyHistory,
    ) -> Result<ChangedPaths, Error> {
        let _permit = self.projects.comparisons.acquire(owner).await;
        let previous = history.previous.ok_or(Error::NothingToUndo)?;
        let reverse = history.written.iter().map(FileChange::reversed).collect();
        Ok(ChangedPaths {
            changed: self.commit(id, reverse, previous, None).await?,
            omitted: Vec::new(),
        })
    }

    async fn commit(
        &mut self,
        id: ApplyId,
        changes: Vec<FileChange>,
        applied: ChangeSet,
        previous: Option<ChangeSet>,
    ) -> Result<Vec<String>, Error> {
        let lock = Arc::clone(&self.lock);
        let bytes_max = self.projects.bytes_max;
        let commit = move || {
            let written = merge::plan(&lock.project, changes, bytes_max)?;
            let mut paths: Vec<_> = written.iter().map(|write| write.path.clone()).collect();
            paths.sort();
            let history = ApplyHistory {
                applied,
                written,
                previous,
            };
            Transaction::commit(&lock, id.agent_id, id.number, history)
                .map(|committed| (committed, paths))
        };
        let (committed, paths) = blocking(commit).await?;
        self.committed = Some(committed);
        Ok(paths)
    }

    /// The committed change that the cluster may not know yet. It is made durable first, so that a power loss cannot
    /// roll back what the cluster has recorded.
    pub async fn unrecorded(&self) -> Result<Option<&ApplyManifest>, Error> {
        let Some(committed) = &self.committed else {
            return Ok(None);
        };
        let lock = Arc::clone(&self.lock);
        blocking(move || lock.sync())
            .await
            .map_err(|error| Error::io(LOCK_DIRECTORY, error))?;
        Ok(Some(&committed.manifest))
    }

    /// Deletes the staged files of a change that is recorded.
    pub async fn finish(&mut self) -> Result<(), Error> {
        let Some(committed) = self.committed.take() else {
            return Ok(());
        };
        let lock = Arc::clone(&self.lock);
        blocking(move || match committed.finish(&lock) {
            Err(error) if lock.is_held() => Err(Error::io(LOCK_DIRECTORY, error)),
            _ => Ok(()),
        })
        .await
    }

    /// Unlocks the project. An unfinished change remains for the next editor.
    pub async fn close(self) {
        self.stop.cancel();
        let _ = self.heartbeats.await;
        if let Some(lock) = Arc::into_inner(self.lock)
            && let Err(error) = blocking(move || lock.release()).await
        {
            tracing::warn!(%error, "cannot remove the lock on a project");
        }
    }
}
