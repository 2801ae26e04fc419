//! Projects: the directories under `PROJECTS_PATH`, which agents copy, change and write back.
//!
//! * `directory`: access to a project that follows no link; `copy`: what a workspace gets of it.
//! * `ignore`: which files belong to a project.
//! * `changes`: which of a workspace's changes belong to the project.
//! * `git`: the history that a workspace gets; `refresh`: merges a project's later edits.
//! * `editor`: applies and undoes changes, with `history`, `merge`, `lock`, `transaction` and `slot`. See `DESIGN.md`.

mod changes;
mod copy;
mod directory;
mod editor;
mod error;
mod git;
mod history;
mod ignore;
mod lock;
mod merge;
mod refresh;
mod slot;
mod transaction;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use base::erased::spawn_blocking;
use commands::git::repository;
use common::caller::Owner;
use common::config::Config;
use common::fair_semaphore::FairSemaphore;
use runs::diff::git_patch;
use runs::files::Files;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sessions::HeapId;
use utoipa::ToSchema;

use self::copy::Copies;
pub use self::copy::preview_copy;
pub(crate) use self::copy::{ExcludedPaths, ProjectCopy};
use self::directory::ProjectDirectory;
pub(crate) use self::editor::{ApplyId, ChangedPaths, ProjectEditor};
pub use self::error::Error;
pub(crate) use self::git::HistoryPolicy;
pub(crate) use self::git::HistoryWarning;
pub use self::git::{Refs, history_warnings};
pub(crate) use self::history::{ApplyHistory, ChangeSet};
pub(crate) use self::ignore::IgnoreRules;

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
    comparisons: FairSemaphore,
    copies: Arc<Copies>,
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

/// The states of an agent's workspace. `None` is the empty state.
#[derive(Clone)]
pub(crate) struct Workspace {
    pub owner: Owner,
    pub project: Option<String>,
    /// The state before the project was copied.
    pub template: Option<HeapId>,
    /// The state in which the agent started.
    pub base: Option<HeapId>,
    pub head: Option<HeapId>,
    pub excluded: ExcludedPaths,
}

/// Where a diff starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DiffBase {
    /// The state in which the agent started.
    #[default]
    Start,
    /// The state that was last applied to the project.
    Apply,
}

impl Projects {
    /// Creates the service.
    pub fn new(config: &Config, files: Files) -> Self {
        let mut mounts = config.run.workspace.mounts.iter();
        Self {
            files,
            root: (mounts.find(|it| it.name == MOUNT)).map(|it| it.directory.clone()),
            bytes_max: config.agents.project_bytes_max(),
            comparisons: FairSemaphore::new(COMPARISONS_MAX),
            copies: Arc::new(Copies::new(config)),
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

    /// Opens a workspace's project if this node has it. A diff does not need one.
    async fn project_of(&self, workspace: &Workspace) -> Result<Option<ProjectDirectory>, Error> {
        let Some(name) = &workspace.project else {
            return Ok(None);
        };
        match self.open(name).await {
            Err(Error::NotConfigured | Error::NotFound { .. }) => Ok(None),
            opened => opened.map(Some),
        }
    }

    /// Returns a workspace's changes as a patch that `git apply` accepts. The caller must have checked access to it.
    pub(crate) async fn diff(
        &self,
        workspace: &Workspace,
        applied: ChangeSet,
        since: DiffBase,
    ) -> Result<Vec<u8>, Error> {
        let _permit = self.comparisons.acquire(&workspace.owner).await;
        let changed = self.compare(workspace, &applied).await?.changed;
        let write = move || match since {
            DiffBase::Start => git_patch(&changed.changes),
            DiffBase::Apply => git_patch(&changed.since(&applied)),
        };
        Ok(blocking(write).await)
    }

    /// Returns the paths that differ from the workspace's starting state.
    pub(crate) async fn changed_paths(
        &self,
        workspace: &Workspace,
        applied: &ChangeSet,
    ) -> Result<ChangedPaths, Error> {
        let _permit = self.comparisons.acquire(&workspace.owner).await;
        let comparison = self.compare(workspace, applied).await?;
        let changes = comparison.changed.changes.into_iter();
        Ok(ChangedPaths {
            changed: changes.map(|change| change.path).collect(),
            omitted: comparison.omitted,
        })
    }

    /// Finds the files that the project holds exactly as one of the `earlier` states of the workspace had them.
    pub(crate) async fn infer_applied(
        &self,
        workspace: &Workspace,
        earlier: &[HeapId],
    ) -> Result<ChangeSet, Error> {
        let _permit = self.comparisons.acquire(&workspace.owner).await;
        let mut applied = ChangeSet::default();
        let Some(project) = self.project_of(workspace).await?.map(Arc::new) else {
            return Ok(applied);
        };
        let mut found = BTreeMap::new();
        let mut state = workspace.clone();
        for heap in earlier {
            state.head = Some(*heap);
            if state.head == state.base {
                continue;
            }
            let mut changes = self.compare(&state, &applied).await?.changed.changes;
            let project = Arc::clone(&project);
            let held = blocking(move || {
                changes.retain(|change| {
                    let occupant = project.read(&change.path, change.bytes());
                    occupant.is_ok_and(|occupant| occupant.is(&change.after))
                });
                changes
            });
            for change in held.await {
                found.insert(change.path.clone(), change);
            }
        }
        applied.changes = found.into_values().collect();
        Ok(applied)
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let done = spawn_blocking(work).await;
    done.expect("work on a project does not panic")
}

#[cfg(test)]
mod tests;
