//! [`Runs`], the handle of this node's executions, and the services behind it.
//!
//! * `queries`: reads and cancels executions; `drain`: stops accepting them.

mod drain;
mod queries;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::{Duration, Instant as StdInstant};

use base::jobs::Jobs;
use cluster::node::{Cluster, Phase};
use cluster::proto::TaskRecord;
use common::config::{ClientAccess, QuotasConfig, RunConfig};
use common::util::clock::now_ms;
use egress::Egress;
use sessions::{DeferredLoad, Sessions};
use stored_data::quotas::Quotas;
use supervisor::memory_budget::MemoryBudget;
use supervisor::{RunLimits, Workers};
use tokio::sync::{Notify, watch};

use super::admission::{Admission, ReleasedRunLimits};
use super::commands::{CommandProvider, CommandSetup, Commands, CommandsError};
use super::connections::ConnectionProvider;
use super::engine_move::SessionMover;
use super::error::Error;
use super::feature::{FeatureProvider, FeatureProviders};
use super::handover::Redirects;
use super::limits::Limits;
use super::python::local_template::LocalTemplates;
use super::python::progress::PythonProgress;
use super::registry::Registry;
use super::types::{ExecutionRequest, Language};
use crate::client_grants::{ClientGrants, Grant, GrantError};
use crate::packages::Packages;
use crate::tools::Tools;
use crate::workspace::Workspaces;

/// This node's executions. Cheap to clone: clones share all state.
#[derive(Clone)]
pub struct Runs {
    pub(super) inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub(super) workers: Workers,
    pub(super) memory: MemoryBudget,
    /// Egress for the code's external calls.
    pub(super) egress: Egress,
    pub(super) workspaces: Workspaces,
    pub(super) feature_providers: FeatureProviders,
    /// `None` unless the node runs shell commands.
    pub(super) commands: Option<Arc<Commands>>,
    pub(super) mover: Option<Weak<dyn SessionMover>>,
    pub(super) python_progress: PythonProgress,
    /// Empty on a node with sessions.
    pub(super) local_templates: watch::Sender<LocalTemplates>,
    pub(super) second_template_load: DeferredLoad,
    /// `None` when running standalone.
    grants: Option<ClientGrants>,
    /// `None` when running standalone, without a node.
    pub(super) cluster: Option<Cluster>,
    pub(super) config: RunConfig,
    pub(super) admission: Arc<Admission>,
    /// Usage and quotas per owner.
    pub(super) quotas: Quotas,
    pub(super) registry: Registry,
    /// Never lock the registry while holding this lock.
    pub(super) redirects: Mutex<Redirects>,
    pub(super) incarnation: u64,
    pub(super) draining: AtomicBool,
    /// Whether an operator has temporarily stopped this node from accepting work.
    paused: AtomicBool,
    pub(super) idle: Notify,
    jobs: Jobs,
}

/// What [`Runs`] is built from.
pub struct RunsParts {
    /// The processes that run code.
    pub workers: Workers,
    /// The budget of this node's memory.
    pub memory: MemoryBudget,
    /// Egress for the code's external calls.
    pub egress: Egress,
    /// The service that provides files to runs.
    pub workspaces: Workspaces,
    /// The configuration of runs.
    pub config: RunConfig,
    /// Usage and quotas per owner.
    pub quotas: Quotas,
    /// `None` when running standalone, without a node.
    pub cluster: Option<Cluster>,
    /// `None` on a stateless node.
    pub sessions: Option<Sessions>,
    /// Lets requests carry the access of a stdio client.
    pub grants: Option<ClientGrants>,
    /// Moves sessions to this node's engine. The reference is weak, because the mover starts runs itself.
    pub mover: Option<Weak<dyn SessionMover>>,
    /// The tools of other MCP servers.
    pub tools: Option<Tools>,
    /// `None` unless the node runs shell commands.
    pub commands: Option<CommandSetup>,
}

impl RunsParts {
    /// The parts of a service without a cluster, tools or commands.
    pub fn standalone(
        workers: Workers,
        egress: Egress,
        packages: Packages,
        config: RunConfig,
    ) -> Self {
        Self {
            workers,
            memory: MemoryBudget::start(config.memory),
            egress,
            workspaces: Workspaces::new(&config.workspace, packages, None, std::env::temp_dir()),
            config,
            quotas: Quotas::new(QuotasConfig::default()),
            cluster: None,
            sessions: None,
            grants: None,
            mover: None,
            tools: None,
            commands: None,
        }
    }
}

impl Runs {
    /// Creates the service for one node incarnation. It rejects executions until the node is a member.
    ///
    /// Must be called inside a tokio runtime: it spawns a task that evicts expired executions and exits once the last
    /// handle is dropped.
    pub fn start(parts: RunsParts) -> Self {
        let inner = Arc::new_cyclic(|inner| Inner::new(parts, inner));
        if let Some(commands) = &inner.commands {
            commands.start_sweep(&inner.jobs);
        }
        let weak = Arc::downgrade(&inner);
        let ttl = Duration::from_secs(inner.config.execution_ttl_secs);
        let period = (ttl / 10).clamp(Duration::from_secs(1), Duration::from_secs(30));
        inner.jobs.spawn("expiry of executions", async move {
            let mut ticks = tokio::time::interval(period);
            loop {
                ticks.tick().await;
                let Some(inner) = weak.upgrade() else {
                    return;
                };
                inner.registry.expire(StdInstant::now());
            }
        });
        Self { inner }
    }

    /// The grant for a stdio client's access, or `None` if the node's own access applies.
    ///
    /// # Errors
    /// The access cannot be applied.
    pub fn grant(
        &self,
        access: Option<&Arc<ClientAccess>>,
    ) -> Result<Option<Arc<Grant>>, GrantError> {
        let grants = self.inner.grants.as_ref();
        grants
            .zip(access)
            .map(|(grants, access)| grants.get(access))
            .transpose()
    }

    /// The access with which a task runs, given the one that it stores.
    pub fn access_of_task(
        &self,
        task: &TaskRecord,
        stored: Option<Arc<ClientAccess>>,
    ) -> Result<Option<Arc<ClientAccess>>, Error> {
        match self.inner.grants.as_ref() {
            Some(grants) => Ok(grants.access_of_task(task, stored)?),
            None => Ok(None),
        }
    }

    /// The configured quotas and their usage.
    pub fn quotas(&self) -> &Quotas {
        &self.inner.quotas
    }

    /// Keeps run slots free for the owners of the cluster's API keys, even before their first run.
    pub fn reserve_slots_for_key_owners(&self, cluster: &Cluster) {
        self.inner
            .admission
            .reserve_for(cluster.state().watch_keys());
    }

    /// Validates a request against this node's limits, regardless of the current load.
    ///
    /// # Errors
    /// Fails if the code is too large or a requested limit is out of range.
    pub fn check(&self, request: &ExecutionRequest) -> Result<(), Error> {
        let has_peers = || {
            (self.inner.cluster.as_ref())
                .is_some_and(|cluster| cluster.state().known_nodes().len() > 1)
        };
        let limits = match self.limits(request) {
            // The cluster assigns the task to a node that has commands.
            Err(Error::Commands(CommandsError::Off)) if has_peers() => {
                self.inner.script_limits_anywhere(request)
            }
            limits => limits,
        };
        limits.map(|_| ())
    }

    /// Whether code on this node can have external effects, through the network, a writable mount or an optional
    /// feature. All nodes of a cluster should have the same rules.
    pub fn may_call_out(&self, access: Option<&ClientAccess>) -> bool {
        let of_node = || self.inner.egress.is_open() || self.inner.workspaces.has_writable_mount();
        access.map_or_else(of_node, ClientAccess::may_call_out) || self.features_may_call_out()
    }

    /// The names of the secrets available to code on this node.
    pub fn secret_names(&self) -> Vec<String> {
        self.inner.egress.secret_names()
    }

    /// Whether this node has a network rule with `approve = true`.
    pub fn has_approval_rules(&self) -> bool {
        let policy = self.inner.egress.policy(std::iter::empty());
        policy.is_ok_and(|policy| policy.has_approval_rules())
    }

    /// The service that provides files to runs.
    pub fn workspaces(&self) -> &Workspaces {
        &self.inner.workspaces
    }

    /// The budget of this node's memory.
    pub fn memory(&self) -> &MemoryBudget {
        &self.inner.memory
    }

    /// The configuration of runs.
    pub fn config(&self) -> &RunConfig {
        &self.inner.config
    }

    /// The largest limits that a run may have.
    pub fn largest_limits(&self) -> RunLimits {
        Limits::largest(&self.inner.config).run
    }

    /// What happens to a run in a session in which a task waits.
    pub fn while_waiting(&self) -> common::config::WhileWaiting {
        self.inner.config.programs.while_waiting
    }

    pub(super) fn limits(&self, request: &ExecutionRequest) -> Result<Limits, Error> {
        let config = &self.inner.config;
        let bytes = request.code.len() as u64;
        if bytes > config.code_bytes_max && !request.allows_large_code {
            return Err(Error::CodeTooLarge {
                bytes,
                bytes_max: config.code_bytes_max,
            });
        }
        self.check_client_tools(request)?;
        super::python::data_link::check_request(self, request)?;
        match request.language {
            Language::Bash => self.inner.script_limits(request),
            Language::Python => self.inner.python_limits(request),
            _ => Limits::resolve(config, &request.options.limits),
        }
    }
}

impl Inner {
    fn new(mut parts: RunsParts, this: &Weak<Self>) -> Self {
        let commands = parts.commands.take();
        let commands = commands.map(|setup| Arc::new(Commands::new(setup, &parts, this.clone())));
        let RunsParts {
            config,
            cluster,
            egress,
            ..
        } = parts;
        // Connections come first, so that nothing is awaited between a commit and the confirmation of their deposit.
        let mut providers: Vec<Arc<dyn FeatureProvider>> = vec![
            Arc::new(ConnectionProvider::new(egress.clone(), cluster.clone())),
            Arc::new(CommandProvider::new(commands.clone())),
        ];
        if let Some(tools) = parts.tools {
            providers.push(Arc::new(tools));
        }
        let memory_bytes = config.limits.memory_mb.default << 20;
        let released_limits = ReleasedRunLimits {
            runs_max: config.runs_waiting_max,
            // Waiting runs have usually allocated little. The rest of the memory is for active runs.
            bytes_max: config.runs_max as u64 * memory_bytes / 4,
        };
        Self {
            admission: Admission::new(config.runs_max, config.queue_max, released_limits),
            quotas: parts.quotas,
            egress,
            workspaces: parts.workspaces,
            feature_providers: FeatureProviders(providers),
            incarnation: cluster.as_ref().map_or_else(now_ms, Cluster::incarnation),
            jobs: cluster
                .as_ref()
                .map_or_else(Jobs::default, |cluster| cluster.jobs().new_group()),
            cluster,
            registry: Registry::new(&config),
            redirects: Mutex::default(),
            workers: parts.workers,
            memory: parts.memory,
            config,
            commands,
            mover: parts.mover,
            python_progress: PythonProgress::default(),
            local_templates: watch::Sender::default(),
            second_template_load: DeferredLoad::default(),
            grants: parts.grants,
            draining: AtomicBool::new(false),
            paused: AtomicBool::new(false),
            idle: Notify::new(),
        }
    }

    /// This node's id, once it is a member. A standalone service has id 1.
    pub(super) fn node(&self) -> Option<u64> {
        let Some(cluster) = &self.cluster else {
            return Some(1);
        };
        let is_member = matches!(*cluster.phase().borrow(), Phase::Member { .. });
        cluster.node().filter(|_| is_member)
    }

    pub(super) fn draining(&self) -> bool {
        self.draining.load(Ordering::SeqCst) || self.paused.load(Ordering::SeqCst)
    }
}
