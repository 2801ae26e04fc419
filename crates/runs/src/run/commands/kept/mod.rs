//! The kept sandboxes of this node: those of the sessions whose commands have left processes behind.
//!
//! * `lifetime`: why and when a sandbox ends; `remains`: the commit of its files; `ports`: connections to its servers.
//! * `joining`: a `bash` run in a sandbox; `sharing`: the files of every other run in its session.

mod joining;
mod lifetime;
mod ports;
mod remains;
mod sharing;

use std::collections::HashMap;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

use commands::checkout::{CheckoutKey, LiveCheckout};
use commands::{BeforeConnect, CommandSpec, ExtraMount, KeptSandbox, ProcessInfo};
use common::caller::{Identity, Owner};
use common::config::ProjectAccess;
use lru::LruCache;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sessions::{HeapId, SessionId, Tenure};
use stored_data::quotas::MeteredRun;
use utoipa::ToSchema;

pub(super) use self::joining::Hold;
pub(super) use self::lifetime::EndCause;
pub use self::ports::{PortConnection, PortError};
pub use self::remains::COMMIT_FILES_CODE;
pub(super) use self::remains::Ending;
use self::remains::Fate;
pub(super) use self::sharing::Publication;

/// Maximum processes in a reply.
const LISTED_MAX: usize = 50;
/// Maximum sessions for which the node remembers why their sandbox ended.
const CAUSES_MAX: NonZeroUsize = NonZeroUsize::new(4096).expect("not zero");

/// A process that continues between the commands of a session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
pub struct KeptProcess {
    /// Its id, which later commands can pass to `kill`.
    pub pid: u32,
    /// Its name.
    pub name: String,
    /// The TCP ports on which it listens.
    pub ports: Vec<u16>,
}

/// All kept sandboxes of a node.
pub(super) struct KeptSandboxes(Mutex<Registry>);

struct Registry {
    by_session: HashMap<SessionId, Arc<Kept>>,
    /// Sandboxes that a newer one has replaced before their files were in a fork.
    forking: Vec<Arc<Kept>>,
    causes: LruCache<SessionId, Ending>,
}

/// One session's sandbox.
pub(super) struct Kept {
    session: SessionId,
    key: CheckoutKey,
    tenure: Tenure,
    /// The session's last head that knew its processes.
    heap: Mutex<Option<HeapId>>,
    /// The caller whose command started it.
    starter: Identity,
    access: SandboxAccess,
    /// The projects that its processes can read.
    projects: ProjectAccess,
    sandbox: KeptSandbox,
    /// Locked by a command until its commit, and briefly by other runs. Empty once it cannot be trusted.
    files: Arc<tokio::sync::Mutex<Option<LiveCheckout>>>,
    /// Charges the processes to their owner, during commands and between them.
    meter: Arc<MeteredRun>,
    /// Records the side effects of the current command, if there is one.
    before_connect: Arc<Mutex<Option<BeforeConnect>>>,
    last_used: Mutex<Instant>,
    /// The agent that last asked for `keep_processes`, unless someone else has asked since.
    agent_id: Mutex<Option<String>>,
    /// The processes as of the last run.
    processes: Mutex<Vec<KeptProcess>>,
    /// Set if it must end as soon as no command uses it.
    eviction: OnceLock<EndCause>,
    end_cause: Arc<OnceLock<EndCause>>,
    /// Whether its files may include changes of a killed command, which must not reach the session.
    is_mixed: AtomicBool,
    /// Unset while its files may still be committed.
    fate: OnceLock<Fate>,
}

/// What is fixed when a sandbox starts. A run joins only a sandbox that it would have started alike.
#[derive(PartialEq, Eq)]
struct SandboxAccess {
    owner: Owner,
    host_lists: Vec<Vec<String>>,
    mounts: Vec<ExtraMount>,
    hidden_directories: Vec<String>,
    workspace_links: Vec<String>,
    project_name: Option<String>,
    persistent_root: Option<PathBuf>,
}

impl SandboxAccess {
    fn of(owner: &Owner, spec: &CommandSpec) -> Self {
        let mut mounts = spec.extra_mounts.clone();
        // Some come from the listing of a directory.
        mounts.sort_by(|left, right| left.guest.cmp(&right.guest));
        Self {
            owner: owner.clone(),
            host_lists: spec.host_lists.clone(),
            mounts,
            hidden_directories: spec.hidden_directories.clone(),
            workspace_links: spec.workspace_links.clone(),
            project_name: spec.project_name.clone(),
            persistent_root: spec.persistent_root.clone(),
        }
    }
}

impl Default for KeptSandboxes {
    fn default() -> Self {
        Self(Mutex::new(Registry {
            by_session: HashMap::new(),
            forking: Vec::new(),
            causes: LruCache::new(CAUSES_MAX),
        }))
    }
}

impl KeptSandboxes {
    /// The session's sandbox, which may be ending.
    pub fn get(&self, session: &SessionId) -> Option<Arc<Kept>> {
        locked(&self.0).by_session.get(session).cloned()
    }

    pub fn all(&self) -> Vec<Arc<Kept>> {
        let registry = locked(&self.0);
        let current = registry.by_session.values();
        current.chain(&registry.forking).cloned().collect()
    }

    /// The session's oldest sandbox that has been replaced while its files wait for a fork.
    fn forking(&self, session: &SessionId) -> Option<Arc<Kept>> {
        let registry = locked(&self.0);
        let mut forking = registry.forking.iter();
        forking.find(|kept| kept.session == *session).cloned()
    }

    fn insert(&self, kept: &Arc<Kept>) {
        let mut registry = locked(&self.0);
        registry.causes.pop(&kept.session);
        match registry.by_session.insert(kept.session, Arc::clone(kept)) {
            Some(earlier) if earlier.is_mixed() => registry.forking.push(earlier),
            Some(earlier) => earlier.end(EndCause::Unknown),
            None => {}
        }
    }

    /// Removes a sandbox that has ended, unless another has replaced it.
    fn remove(&self, kept: &Arc<Kept>, ending: Ending) {
        let mut registry = locked(&self.0);
        registry.forking.retain(|other| !Arc::ptr_eq(other, kept));
        let current = registry.by_session.get(&kept.session);
        if current.is_some_and(|current| Arc::ptr_eq(current, kept)) {
            registry.by_session.remove(&kept.session);
            registry.causes.put(kept.session, ending);
        }
    }

    /// Why the session's last sandbox on this node has ended.
    fn ending(&self, session: &SessionId) -> Ending {
        let ending = locked(&self.0).causes.peek(session).cloned();
        ending.unwrap_or_else(|| EndCause::Unknown.into())
    }
}

impl Kept {
    fn touch(&self) {
        *locked(&self.last_used) = Instant::now();
    }

    /// Lists the processes, and remembers them.
    async fn list(&self) -> Vec<KeptProcess> {
        let processes = listed(self.sandbox.processes().await);
        locked(&self.processes).clone_from(&processes);
        processes
    }
}

/// The names of processes, each once.
pub(super) fn distinct_names(processes: &[KeptProcess]) -> Vec<String> {
    let mut names = Vec::new();
    for process in processes {
        if !names.contains(&process.name) {
            names.push(process.name.clone());
        }
    }
    names
}

/// Those that listen are the last to be left out.
fn listed(mut processes: Vec<ProcessInfo>) -> Vec<KeptProcess> {
    processes.sort_by_key(|process| process.ports.is_empty());
    processes.truncate(LISTED_MAX);
    processes.sort_by_key(|process| process.pid);
    let convert = |ProcessInfo { pid, name, ports }| KeptProcess { pid, name, ports };
    processes.into_iter().map(convert).collect()
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
