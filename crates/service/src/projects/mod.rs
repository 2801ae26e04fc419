//! Projects: the directories under `PROJECTS_PATH`, which agents copy, change and write back.
//!
//! * `directory`: access to a project that follows no link; `copy`: what a workspace gets of it.
//! * `git_index`: the files that git tracks in spite of ignore rules.
//! * `changes`: what differs between two states of a workspace; `patch`: those changes in git's format.
//! * `apply`: writes changes to a project.

mod apply;
mod changes;
mod copy;
mod directory;
mod error;
mod git_index;
mod patch;

use std::path::PathBuf;
use std::sync::Arc;

use common::config::Config;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, Semaphore};
use utoipa::ToSchema;

use self::directory::ProjectDirectory;
pub use self::error::Error;
use crate::files::Files;
use crate::sessions::HeapId;

/// The name of the mount that holds the projects.
const MOUNT: &str = "projects";
/// Maximum number of concurrent comparisons. Each holds the changed files in memory.
const COMPARISONS_MAX: usize = 2;

/// The projects on this node. Cheap to clone.
#[derive(Clone)]
pub struct Projects {
    files: Files,
    root: Option<PathBuf>,
    bytes_max: u64,
    comparisons: Arc<Semaphore>,
    /// Held while changes are checked and written.
    writing: Arc<Mutex<()>>,
}

/// A directory that an agent can work on.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct Project {
    /// The directory's name.
    pub name: String,
    /// Whether the caller may apply an agent's changes to it.
    pub can_apply: bool,
}

/// The projects, ordered by name.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct ProjectList {
    /// The projects.
    pub projects: Vec<Project>,
}

/// A state of a workspace. `None` is the empty one.
type State = Option<HeapId>;

impl Projects {
    /// Creates the service.
    pub fn new(config: &Config, files: Files) -> Self {
        let mut mounts = config.run.workspace.mounts.iter();
        Self {
            files,
            root: (mounts.find(|it| it.name == MOUNT)).map(|it| it.directory.clone()),
            bytes_max: config.agents.project_bytes_max(),
            comparisons: Arc::new(Semaphore::new(COMPARISONS_MAX)),
            writing: Arc::default(),
        }
    }

    /// Lists the names of the projects in order.
    ///
    /// # Errors
    /// Fails if the projects directory exists and cannot be read.
    pub async fn names(&self) -> Result<Vec<String>, Error> {
        let Some(root) = self.root.clone() else {
            return Ok(Vec::new());
        };
        blocking(move || directory::names(&root).map_err(|it| Error::io("PROJECTS_PATH", it))).await
    }

    /// Opens a project.
    async fn open(&self, name: &str) -> Result<ProjectDirectory, Error> {
        let root = self.root.clone().ok_or(Error::NotConfigured)?;
        let name = name.to_owned();
        blocking(move || ProjectDirectory::open(&root, &name)).await
    }

    /// Checks that a project exists.
    ///
    /// # Errors
    /// Fails if it does not, or cannot be opened.
    pub async fn require(&self, name: &str) -> Result<(), Error> {
        self.open(name).await.map(drop)
    }

    /// Returns the changes from `base` to `head` as a patch that `git apply` accepts. The caller must have checked
    /// access to both.
    pub(crate) async fn diff(&self, base: State, head: State) -> Result<Vec<u8>, Error> {
        let _permit = self.comparisons.acquire().await;
        let changes = self.changes(base, head).await?;
        Ok(blocking(move || patch::write(&changes)).await)
    }

    /// Returns the paths that differ between `base` and `head`.
    pub(crate) async fn changed_paths(
        &self,
        base: State,
        head: State,
    ) -> Result<Vec<String>, Error> {
        let _permit = self.comparisons.acquire().await;
        let changes = self.changes(base, head).await?;
        Ok(changes.into_iter().map(|it| it.path).collect())
    }

    /// Writes the changes from `base` to `head` to a project, and returns the paths that it changed.
    ///
    /// `earlier` lists states in between, latest first. If the project already has the changes of one of them, only the
    /// rest is written, so that an agent's work can be applied again after a further message.
    pub(crate) async fn apply(
        &self,
        project: &str,
        (mut base, head): (State, State),
        earlier: &[HeapId],
    ) -> Result<Vec<String>, Error> {
        let _permit = self.comparisons.acquire().await;
        let directory = Arc::new(self.open(project).await?);
        let writing = Arc::clone(&self.writing).lock_owned().await;
        for heap in earlier {
            let changes = self.changes(base, Some(*heap)).await?;
            let directory = Arc::clone(&directory);
            if !changes.is_empty()
                && blocking(move || apply::is_applied(&directory, &changes)).await?
            {
                base = Some(*heap);
                break;
            }
        }
        let changes = self.changes(base, head).await?;
        blocking(move || {
            let _writing = writing;
            apply::write(&directory, &changes)
        })
        .await
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let done = tokio::task::spawn_blocking(work).await;
    done.expect("work on a project does not panic")
}

#[cfg(test)]
mod tests;
