//! The state that all commands of a node share: the sandbox, the checkouts and the kept processes.

use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use base::erased::spawn_blocking;
use base::jobs::Jobs;
use cluster::node::Cluster;
use cluster::proto::AgentRecord;
use commands::checkout::{Checkout, CheckoutKey, CheckoutSettings, Checkouts};
use commands::{ExtraMount, Sandbox};
use common::config::{CommandsConfig, ProjectAccess, WorkspaceConfig};
use sessions::{SessionId, Sessions};
use stored_data::quotas::Quotas;

use super::kept::{EndCause, KeptSandboxes};
use super::protocol::CommandFailure;
use super::script::CommandsError;
use crate::run::runs::{Inner, Runs, RunsParts};
use crate::run::types::ExecutionRequest;
use crate::workspace::Workspaces;

/// How often checkouts are compared with their sessions.
const SWEEP_PERIOD: Duration = Duration::from_secs(2);
/// The directories of a project that a workspace may link to instead of copying them.
pub const DEPENDENCY_DIRECTORIES: [&str; 2] = ["node_modules", ".venv"];
/// The file that marks a Python virtual environment of any name.
pub const VENV_MARKER: &str = "pyvenv.cfg";
/// In a dependency directory whose packages are links, the link to the project's directory.
pub const ORIGINAL_LINK: &str = ".mcp-v8-original";
const DEPENDENCY_LINKS: [&str; 3] = [
    DEPENDENCY_DIRECTORIES[0],
    DEPENDENCY_DIRECTORIES[1],
    ORIGINAL_LINK,
];
const DEPENDENCY_MOUNTS_MAX: usize = 64;
const PROJECTS_MOUNT: &str = "projects";

/// A node's ability to run commands.
pub struct Commands {
    pub(super) sandbox: Sandbox,
    pub(super) checkouts: Checkouts,
    pub(super) workspaces: Workspaces,
    pub(super) workspace_config: WorkspaceConfig,
    pub(super) kept: KeptSandboxes,
    pub(super) has_agent_finished: fn(&AgentRecord) -> bool,
    pub(super) quotas: Quotas,
    pub(super) cluster: Option<Cluster>,
    pub(super) sessions: Option<Sessions>,
    pub(super) runs: Weak<Inner>,
    /// The host directory of the `projects` mount.
    projects: Option<PathBuf>,
    last_run: AtomicU64,
}

/// What a node needs to run commands.
pub struct CommandSetup {
    sandbox: Sandbox,
    checkouts: Checkouts,
    has_agent_finished: fn(&AgentRecord) -> bool,
}

impl CommandSetup {
    /// Reserves `directory` for checkouts, and deletes anything in it. The processes of an agent end once
    /// `has_agent_finished` holds for its record.
    ///
    /// # Errors
    /// The directory cannot be created or listed.
    pub fn new(
        sandbox: Sandbox,
        directory: PathBuf,
        workspace: &WorkspaceConfig,
        has_agent_finished: fn(&AgentRecord) -> bool,
    ) -> io::Result<Self> {
        let config = sandbox.config();
        let settings = CheckoutSettings {
            caches: config.caches.clone(),
            file_owner: sandbox.file_owner(),
            workspace_bytes_max: u64::from(workspace.workspace_mb) << 20,
            idle_bytes_max: config.checkout_cache_bytes,
        };
        Ok(Self {
            checkouts: Checkouts::new(directory, settings)?,
            sandbox,
            has_agent_finished,
        })
    }
}

impl Runs {
    /// Returns `None` unless this node runs commands.
    pub fn commands(&self) -> Option<&Commands> {
        self.inner.commands.as_deref()
    }
}

impl Commands {
    pub(in crate::run) fn new(setup: CommandSetup, parts: &RunsParts, runs: Weak<Inner>) -> Self {
        let mut mounts = parts.config.workspace.mounts.iter();
        let projects = mounts.find(|mount| mount.name == PROJECTS_MOUNT);
        Self {
            sandbox: setup.sandbox,
            checkouts: setup.checkouts,
            workspaces: parts.workspaces.clone(),
            workspace_config: parts.config.workspace.clone(),
            kept: KeptSandboxes::default(),
            has_agent_finished: setup.has_agent_finished,
            quotas: parts.quotas.clone(),
            cluster: parts.cluster.clone(),
            sessions: parts.sessions.clone(),
            runs,
            projects: projects.map(|mount| mount.directory.clone()),
            last_run: AtomicU64::new(0),
        }
    }

    /// Spawns the loop that compares checkouts with their sessions, until the last handle is dropped.
    pub(in crate::run) fn start_sweep(self: &Arc<Self>, jobs: &Jobs) {
        jobs.spawn("checkout sweep", sweep(Arc::downgrade(self)));
    }

    /// The `[commands]` settings.
    pub fn config(&self) -> &CommandsConfig {
        self.sandbox.config()
    }

    /// Ends all kept processes, deletes the idle checkouts and waits until they are gone.
    pub async fn delete_checkouts(&self) {
        self.end_kept(|_| true, EndCause::Unknown).await;
        self.checkouts.clear().await;
    }

    /// Deletes the checkouts of deleted sessions, and waits until they and those of ended runs are gone.
    pub async fn erase_checkouts(&self) -> io::Result<()> {
        for key in self.checkouts.all_keys() {
            if let CheckoutKey::Session { id, .. } = key
                && let Some(cluster) = &self.cluster
                && cluster
                    .state()
                    .session(&id)
                    .await
                    .map_err(io::Error::other)?
                    .is_none()
            {
                self.checkouts.retire(key);
                self.end_kept(|kept| kept == key, EndCause::Deleted).await;
            }
        }
        self.checkouts.finish_deletions().await
    }

    pub(in crate::run) fn require_role(
        &self,
        request: &ExecutionRequest,
    ) -> Result<(), CommandsError> {
        match self.config().roles.contains(&request.role()) {
            true => Ok(()),
            false => Err(CommandsError::Forbidden),
        }
    }

    /// The option `persist_tmp` for a run in `session`. Only `false` makes `/tmp` and the home directory temporary.
    pub(super) async fn persist_tmp(
        &self,
        session: Option<SessionId>,
    ) -> Result<Option<bool>, CommandFailure> {
        let mut option = None;
        if let Some((id, cluster)) = session.zip(self.cluster.as_ref()) {
            let record = cluster.state().session(&id.0).await;
            let record = record.map_err(|error| CommandFailure::new("EIO", error))?;
            option = record.and_then(|record| record.persist_tmp);
        }
        Ok(option.or(self.config().persist_tmp))
    }

    /// The key of the checkouts for a run in `session`, or a new key.
    pub(super) async fn checkout_key(&self, session: Option<SessionId>) -> CheckoutKey {
        if let Some((id, cluster)) = session.zip(self.cluster.as_ref())
            && let Ok(Some(record)) = cluster.state().session(&id.0).await
        {
            let fence = record.fence;
            return CheckoutKey::Session { id: id.0, fence };
        }
        CheckoutKey::Run(self.last_run.fetch_add(1, Ordering::Relaxed))
    }

    /// Where this node would have the project that a worker names.
    pub(super) fn project_directory(&self, path: &str, access: &ProjectAccess) -> Option<PathBuf> {
        let name = Path::new(path).file_name()?.to_str()?;
        let projects = self.projects.as_ref()?;
        (base::names::is_name(name) && access.allows(name)).then(|| projects.join(name))
    }

    /// The installed dependencies of projects that the checkout links to, as read-only mounts.
    pub(super) async fn dependency_mounts(&self, checkout: &Checkout) -> Vec<ExtraMount> {
        let sees_all = self
            .config()
            .mounts
            .iter()
            .any(|mount| mount.name == PROJECTS_MOUNT);
        let Some(projects) = self.projects.clone().filter(|_| !sees_all) else {
            return Vec::new();
        };
        let mut targets = checkout.symlink_targets(&DEPENDENCY_LINKS);
        targets.sort_unstable();
        targets.dedup();
        let targets: Vec<_> = targets
            .into_iter()
            .take(DEPENDENCY_MOUNTS_MAX)
            .map(str::to_owned)
            .collect();
        let resolve = move || {
            targets
                .into_iter()
                .filter_map(|dependency| dependency_mount(&projects, dependency))
                .collect()
        };
        spawn_blocking(resolve).await.unwrap_or_default()
    }
}

/// A command chooses `target`, so it must name a dependency directory beneath `projects` without using any link.
fn dependency_mount(projects: &Path, target: String) -> Option<ExtraMount> {
    let relative = Path::new(&target)
        .strip_prefix(Path::new("/mnt").join(PROJECTS_MOUNT))
        .ok()?;
    let is_plain = relative
        .components()
        .all(|component| matches!(component, Component::Normal(_)));
    let is_dependency = DEPENDENCY_DIRECTORIES
        .iter()
        .any(|name| relative.ends_with(name));
    let host = projects.canonicalize().ok()?.join(relative);
    let is_venv = relative.components().count() > 1 && host.join(VENV_MARKER).is_file();
    let is_valid = is_plain
        && (is_dependency || is_venv)
        && host.canonicalize().ok()? == host
        && host.is_dir();
    is_valid.then_some(ExtraMount {
        host,
        guest: target,
        is_writable: false,
    })
}

/// Deletes the checkouts of sessions that were deleted, reset or claimed by another node. Ends with the node.
async fn sweep(commands: Weak<Commands>) {
    loop {
        tokio::time::sleep(SWEEP_PERIOD).await;
        let Some(commands) = commands.upgrade() else {
            return;
        };
        for key in commands.checkouts.keys() {
            if let CheckoutKey::Session { id, .. } = key
                && commands.checkout_key(Some(SessionId(id))).await != key
            {
                commands.checkouts.discard(key);
            }
        }
    }
}
