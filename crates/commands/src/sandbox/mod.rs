//! Confines shell commands with bubblewrap. `DESIGN.md` explains the mechanism.
//!
//! * `layout`, `etc`: the visible paths and the environment. `seccomp`: the system call filters.
//! * `launch`: bubblewrap's command line. `running`: a command's thread and handle.
//! * `temporary`: `/tmp` and the home directory. `package_managers`: defaults for npm and its relatives.
//! * `watchdog`, built on `cgroup`, `processes` and `disk`: the limits.
//! * `mount_guard`: the protected files of mounts.
//! * `kept`: a sandbox that outlives its commands.
//! * `node_memory`: a command's entry in the node's memory budget.
//! * `proxy`: the only way out of the network namespace. `network_meter`: the attempts that bypass it.
//! * `tcp_ports`: the proxy's listeners for `tcp://` entries.
//! * `verify`: the attempts of `mcp-v8 sandbox`. `toolchains`: the survey of `mcp-v8 doctor`.

mod cgroup;
mod disk;
mod error;
mod etc;
mod kept;
mod launch;
mod layout;
mod mount_guard;
mod network_meter;
mod node_memory;
mod package_managers;
mod processes;
mod proxy;
mod running;
mod seccomp;
mod tcp_ports;
mod temporary;
mod toolchains;
mod types;
mod verify;
mod watchdog;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::erased::boxed;
use common::config::{CommandsConfig, NetConfig};
use egress::Egress;
use egress::policy::Policy;
use tempfile::TempDir;

use self::cgroup::CgroupTree;
pub use self::error::{SpawnError, StartError};
pub use self::kept::{KeptSandbox, Pause, serve_if_sandbox_init};
use self::launch::InitStreams;
pub(crate) use self::layout::HOME;
use self::layout::Layout;
pub use self::layout::has_program;
use self::mount_guard::GuardedMount;
pub use self::network_meter::NetworkFailures;
use self::package_managers::PackageManagers;
pub(crate) use self::package_managers::is_tool_cache;
pub use self::processes::ProcessInfo;
use self::proxy::Proxy;
pub use self::running::RunningCommand;
use self::tcp_ports::TcpPorts;
pub use self::toolchains::{HostEnvironment, Toolchain, ToolchainStatus, ToolchainSurvey};
pub use self::types::{
    BeforeConnect, CommandSpec, Exit, ExtraMount, Finished, LimitExceeded, WORKSPACE,
};
pub use self::verify::{ConfinementAttempt, ConfinementReport, VerifyError, verify_confinement};

/// Bubblewrap keeps one process outside the command's PID namespace, and one as its init.
const BUBBLEWRAP_PROCESSES: u64 = 2;

/// Starts confined commands. Cheap to clone.
#[derive(Clone)]
pub struct Sandbox(Arc<Shared>);

/// What all commands of a node have in common.
struct Shared {
    config: CommandsConfig,
    bubblewrap: PathBuf,
    lacks_disable_userns: bool,
    /// The user and group of commands, if the node is root.
    host_ids: Option<(u32, u32)>,
    layout: Layout,
    guarded_mounts: Vec<Arc<GuardedMount>>,
    base_environment: BTreeMap<String, String>,
    package_managers: PackageManagers,
    seccomp_filters: Vec<Vec<u8>>,
    cgroups: Option<CgroupTree>,
    egress: Egress,
    policy: Arc<Policy>,
    tcp_ports: Arc<TcpPorts>,
}

impl Shared {
    /// The variables that every command gets now.
    fn environment(&self) -> BTreeMap<String, String> {
        let logins = self.tcp_ports.variables(&self.egress);
        logins.chain(self.base_environment.clone()).collect()
    }

    /// The addresses of the proxy: the one for HTTP, and then those of `tcp_ports`.
    fn listen_addresses(&self) -> Vec<SocketAddrV4> {
        if self.config.allow_net.is_empty() {
            return Vec::new();
        }
        let others = self.tcp_ports.ports.iter().map(|port| port.address);
        let for_http = SocketAddrV4::new(Ipv4Addr::LOCALHOST, proxy::PORT);
        std::iter::once(for_http).chain(others).collect()
    }
}

impl Sandbox {
    /// Checks the configuration, and runs a trial command in a temporary directory inside `data_directory`.
    ///
    /// # Errors
    /// Commands cannot be confined on this host, or would see the node's data. The message names the remedy.
    #[boxed]
    pub async fn start(
        config: CommandsConfig,
        data_directory: &Path,
        egress: Egress,
    ) -> Result<Self, StartError> {
        let bubblewrap = layout::find_bubblewrap(config.bubblewrap.as_deref())?;
        let lacks_disable_userns = layout::lacks_disable_userns(&bubblewrap).await;
        let layout = Layout::new(&config, data_directory)?;
        let cgroups = CgroupTree::find(config.cgroup.as_deref())?;
        let seccomp_filters = seccomp::compile(cgroups.is_some());
        let net = NetConfig {
            rules: config.net_rules(),
            ..NetConfig::default()
        };
        let policy = Arc::new(Policy::new(&net));
        let tcp_ports = Arc::new(TcpPorts::new(&config, &policy, &egress));
        let is_root = rustix::process::geteuid().is_root();
        let sandbox = Self(Arc::new(Shared {
            bubblewrap,
            lacks_disable_userns,
            host_ids: is_root.then_some((config.user_id, config.group_id)),
            guarded_mounts: GuardedMount::start_all(&config.mounts, &layout.mounts),
            layout,
            base_environment: layout::base_environment(&config),
            package_managers: PackageManagers::new(&config),
            seccomp_filters: seccomp_filters.map_err(|it| StartError::Seccomp(it.to_string()))?,
            cgroups,
            egress,
            policy,
            tcp_ports,
            config,
        }));
        let probed = sandbox.probe(data_directory).await;
        probed.map_err(|error| StartError::of_probe(error, is_root))?;
        tracing::info!(
            bubblewrap = %sandbox.0.bubblewrap.display(),
            approximate_limits = sandbox.approximate_limits().join(" "),
            "shell commands are enabled"
        );
        Ok(sandbox)
    }

    /// The settings for commands.
    pub fn config(&self) -> &CommandsConfig {
        &self.0.config
    }

    /// The user and group that must own the files of a checkout, or `None` if those are the node's own.
    pub fn file_owner(&self) -> Option<(u32, u32)> {
        self.0.host_ids
    }

    /// Whether commands can change a host directory, which makes them unsafe to repeat.
    pub fn has_writable_mount(&self) -> bool {
        self.0.config.has_writable_mount()
    }

    /// The limits that are enforced by periodic measurement, so that a command can exceed them briefly.
    pub fn approximate_limits(&self) -> &'static [&'static str] {
        match self.0.cgroups {
            Some(_) => &["disk-mb"],
            None => &["memory-mb", "disk-mb"],
        }
    }

    /// Starts a command, and returns when its program has been executed.
    ///
    /// # Errors
    /// The program or the working directory does not exist, the command is invalid, or the node lacks resources.
    #[boxed]
    pub async fn spawn(&self, spec: CommandSpec) -> Result<RunningCommand, SpawnError> {
        self.start_process(spec, None).await
    }

    async fn start_process(
        &self,
        spec: CommandSpec,
        init: Option<InitStreams>,
    ) -> Result<RunningCommand, SpawnError> {
        let mut policy = Arc::clone(&self.0.policy);
        for hosts in &spec.host_lists {
            policy = policy.narrowed(hosts)?;
        }
        let proxy = Proxy::new(
            self.0.egress.clone(),
            policy,
            Arc::clone(&self.0.tcp_ports),
            spec.before_connect.clone(),
            spec.lease.clone(),
        );
        spec.lease.held().await;
        RunningCommand::start(Arc::clone(&self.0), spec, init, proxy).await
    }

    /// Creates an empty directory in `parent` that a command can use as its workspace.
    ///
    /// # Errors
    /// The directory cannot be created, or given to the user of commands.
    pub fn temporary_workspace(&self, parent: &Path) -> io::Result<TempDir> {
        let directory = TempDir::with_prefix_in("workspace-", parent)?;
        if let Some((user, group)) = self.file_owner() {
            std::os::unix::fs::chown(directory.path(), Some(user), Some(group))?;
        }
        Ok(directory)
    }

    async fn probe(&self, data_directory: &Path) -> Result<(), SpawnError> {
        let workspace = self.temporary_workspace(data_directory);
        let workspace = workspace.map_err(|error| SpawnError::Setup {
            cause: format!("cannot create a directory for a trial command: {error}"),
            step: Some(supervisor::namespaces::Step::User),
        })?;
        let args = vec!["-c".to_owned(), "exit 0".to_owned()];
        let mut spec = CommandSpec::new("bash", args, workspace.path().to_owned());
        // The startup must not wait for the first walk of a large mount.
        let mounts = self.0.layout.mounts.iter();
        spec.hidden_directories = mounts.map(|mount| mount.guest.clone()).collect();
        match self.spawn(spec).await?.wait().await.exit {
            Exit::Code(0) => Ok(()),
            other => Err(SpawnError::setup(format!(
                "a trial command ended with {other:?}"
            ))),
        }
    }
}
