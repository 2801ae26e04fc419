//! A running command: the thread that starts, watches and reaps it, and the caller's handle.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::Signal;
use supervisor::namespaces::{Init, Started};
use tokio::net::unix::pipe;
use tokio::sync::{oneshot, watch};
use tokio_util::task::AbortOnDropHandle;

use super::Shared;
use super::cgroup::{Cgroup, Freezer};
use super::disk::DiskMeter;
use super::error::SpawnError;
use super::launch::{self, InitStreams, Launched, Streams};
use super::mount_guard::MountGuard;
use super::network_meter::{NetworkFailures, NetworkMeter};
use super::node_memory::CommandMemory;
use super::processes::ProcessTable;
use super::proxy::Proxy;
use super::types::{CommandSpec, Exit, Finished, LimitExceeded};
use super::watchdog::{PERIOD, Watchdog};

/// How often the thread checks whether bubblewrap has executed the command. An exit wakes it immediately.
const START_POLL: Duration = Duration::from_millis(2);
/// Maximum time for bubblewrap to set up the sandbox. It exceeds this only if a mount hangs.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A command that has started. Dropping it kills all its processes.
pub struct RunningCommand {
    /// The command's standard input. Drop it to signal the end of the input.
    pub stdin: Option<pipe::Sender>,
    /// The command's standard output. It ends when the command does.
    pub stdout: Option<pipe::Receiver>,
    /// The command's standard error. It ends when the command does.
    pub stderr: Option<pipe::Receiver>,
    /// The command's descriptor 3, with [`CommandSpec::has_report_pipe`].
    pub report: Option<pipe::Receiver>,
    control: Arc<Control>,
    exit: watch::Receiver<Option<Exit>>,
    proxy: Option<Arc<Proxy>>,
    network: NetworkMeter,
    /// `None` for a command in a kept sandbox, which belongs to that sandbox's first process.
    ownership: Option<Ownership>,
}

struct Ownership {
    _processes: KillOnDrop,
    _proxy: Option<AbortOnDropHandle<()>>,
}

/// The state that the handle and the thread share.
pub(super) struct Control {
    init: Init,
    pub processes: ProcessTable,
    pub freezer: Option<Freezer>,
    /// The mount points in a persistent `/tmp` or home directory that are not files of the session.
    pub created_mount_points: Vec<String>,
    /// With the root of the tmpfs, which is released when the sandbox has ended.
    guard: Mutex<(MountGuard, Option<OwnedFd>)>,
    pub has_mounts: bool,
    mount_notices: Mutex<Vec<String>>,
    is_ending: AtomicBool,
    /// Bit N is set if the node has sent signal N.
    sent_signals: AtomicU64,
    cpu_micros: AtomicU64,
    discarded_paths: OnceLock<Vec<String>>,
}

/// The thread keeps its own reference until it has reaped the command, so dropping this one never blocks.
struct KillOnDrop(Arc<Control>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        self.0.kill();
    }
}

/// What the thread hands to the caller once the command has been executed.
struct Handles {
    control: KillOnDrop,
    streams: Streams,
    listeners: Vec<OwnedFd>,
    network: NetworkMeter,
    exit: watch::Receiver<Option<Exit>>,
}

type HandlesSender = oneshot::Sender<Result<Handles, SpawnError>>;

impl RunningCommand {
    /// Starts the command on a thread of its own. The kernel kills the command if that thread, or the node, exits.
    pub(super) async fn start(
        shared: Arc<Shared>,
        spec: CommandSpec,
        init: Option<InitStreams>,
        proxy: Proxy,
    ) -> Result<Self, SpawnError> {
        let (sender, handles) = oneshot::channel();
        let thread = std::thread::Builder::new().name("command".to_owned());
        let spawned = thread.spawn(move || {
            let mut sender = Some(sender);
            if let (Err(error), Some(sender)) =
                (supervise(&shared, &spec, init, &mut sender), sender)
            {
                drop(sender.send(Err(error)));
            }
        });
        spawned.map_err(SpawnError::setup)?;
        let handles = handles.await.map_err(SpawnError::setup)??;
        Self::new(handles, proxy).map_err(SpawnError::setup)
    }

    fn new(handles: Handles, proxy: Proxy) -> io::Result<Self> {
        let has_network = !handles.listeners.is_empty();
        let serving = has_network.then(|| proxy.serve(handles.listeners));
        let (proxy, proxy_task) = serving.transpose()?.unzip();
        Ok(Self {
            stdin: Some(pipe::Sender::from_owned_fd(handles.streams.stdin)?),
            stdout: Some(pipe::Receiver::from_owned_fd(handles.streams.stdout)?),
            stderr: Some(pipe::Receiver::from_owned_fd(handles.streams.stderr)?),
            report: handles
                .streams
                .report
                .map(pipe::Receiver::from_owned_fd)
                .transpose()?,
            control: Arc::clone(&handles.control.0),
            exit: handles.exit,
            network: handles.network,
            proxy,
            ownership: Some(Ownership {
                _processes: handles.control,
                _proxy: proxy_task,
            }),
        })
    }

    /// The handle, without streams, of a command that this first process of a kept sandbox has started.
    pub(super) fn joined(&self, exit: watch::Receiver<Option<Exit>>) -> Self {
        Self {
            stdin: None,
            stdout: None,
            stderr: None,
            report: None,
            control: self.control(),
            exit,
            proxy: self.proxy.clone(),
            network: NetworkMeter::start(&self.control.processes),
            ownership: None,
        }
    }

    pub(super) fn control(&self) -> Arc<Control> {
        Arc::clone(&self.control)
    }

    pub(super) fn exit_receiver(&self) -> watch::Receiver<Option<Exit>> {
        self.exit.clone()
    }

    pub(super) fn has_open_tunnel(&self) -> bool {
        self.proxy.as_deref().is_some_and(Proxy::has_connections)
    }

    pub(super) fn clear_denials(&self) {
        self.proxy
            .as_deref()
            .into_iter()
            .for_each(Proxy::clear_denials);
    }

    /// Sends a signal to the command's first process. Signal 0 and real-time signals are ignored.
    pub fn signal(&self, number: i32) {
        let control = &self.control;
        match Signal::from_named_raw(number) {
            Some(Signal::KILL) => self.kill(),
            Some(signal) => {
                control.sent_signals.fetch_or(1 << number, Ordering::SeqCst);
                control.processes.signal_main(signal);
            }
            None => {}
        }
    }

    /// Kills all the command's processes. [`Self::wait`] returns when they have exited.
    pub fn kill(&self) {
        self.control.kill();
    }

    /// The lowest TCP port on which the command is listening, other than those in `except`.
    pub fn listening_port(&self, except: &[u16]) -> Option<u16> {
        let ports = self.control.processes.listening_ports();
        ports
            .filter(|port| !self.is_proxy_port(*port, None) && !except.contains(port))
            .min()
    }

    /// Whether the node itself listens on a port: at `address`, or else at any.
    pub(super) fn is_proxy_port(&self, port: u16, address: Option<Ipv4Addr>) -> bool {
        let has_tcp_port = |proxy: &Proxy| proxy.has_tcp_port(port, address);
        port == super::proxy::PORT || self.proxy.as_deref().is_some_and(has_tcp_port)
    }

    /// The command's failed attempts to use the network without the proxy.
    pub fn network_failures(&self) -> NetworkFailures {
        self.network.failures()
    }

    /// Why the proxy has refused connections so far.
    pub fn denied_connections(&self) -> Vec<String> {
        self.proxy
            .as_deref()
            .map(Proxy::denials)
            .unwrap_or_default()
    }

    /// The CPU time of all processes, as last measured. A kept sandbox counts that of its commands itself.
    pub fn cpu_time(&self) -> Duration {
        if self.ownership.is_none() {
            return Duration::ZERO;
        }
        Duration::from_micros(self.control.cpu_micros.load(Ordering::Relaxed))
    }

    /// Waits until all the command's processes have exited. This is cancel safe, and may be repeated.
    pub async fn wait(&self) -> Finished {
        let mut receiver = self.exit.clone();
        let exit = receiver
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|exit| *exit);
        let proxy = self.proxy.as_ref();
        Finished {
            // If the thread panicked, the kernel has killed the command.
            exit: exit.unwrap_or(Exit::Signal(libc::SIGKILL)),
            cpu_time: self.cpu_time(),
            discarded_paths: self
                .control
                .discarded_paths
                .get()
                .cloned()
                .unwrap_or_default(),
            mount_notices: std::mem::take(&mut *locked(&self.control.mount_notices)),
            denied_connections: proxy.map(|proxy| proxy.denials()).unwrap_or_default(),
        }
    }
}

/// Runs one command to its end. Takes `sender` as soon as the command has been executed.
fn supervise(
    shared: &Shared,
    spec: &CommandSpec,
    init: Option<InitStreams>,
    sender: &mut Option<HandlesSender>,
) -> Result<(), SpawnError> {
    let limits = &shared.config.limits;
    let downloads_parent = spec
        .downloads
        .as_ref()
        .and_then(|downloads| downloads.parent());
    let checkout = downloads_parent
        .or(spec.persistent_root.as_deref())
        .unwrap_or(&spec.workspace);
    let disk = DiskMeter::new(checkout).map_err(SpawnError::setup)?;
    let cgroup = shared.cgroups.as_ref().map(|tree| tree.create(limits));
    let cgroup = cgroup.transpose().map_err(SpawnError::setup)?;
    let is_kept = init.is_some();
    let Launched {
        started,
        streams,
        status,
        mount_points,
        guard,
    } = launch::launch(shared, spec, init, cgroup.as_ref())?;
    let Started {
        init,
        proc_directory,
        scratch,
        listeners,
    } = started;
    let kept_root = spec.persistent_root.as_ref().filter(|_| is_kept);
    let kept_root = kept_root.and_then(|root| root.canonicalize().ok());
    let has_mounts = !guard.is_empty();
    let guarded_scratch = has_mounts.then(|| scratch.try_clone()).transpose();
    let control = Arc::new(Control {
        guard: Mutex::new((guard, guarded_scratch.map_err(SpawnError::setup)?)),
        has_mounts,
        mount_notices: Mutex::default(),
        init,
        processes: ProcessTable::new(proc_directory, is_kept),
        freezer: cgroup.as_ref().map(Cgroup::freezer),
        created_mount_points: kept_root
            .map(|root| mount_points.created_destinations(&root))
            .unwrap_or_default(),
        is_ending: AtomicBool::new(false),
        sent_signals: AtomicU64::new(0),
        cpu_micros: AtomicU64::new(0),
        discarded_paths: OnceLock::new(),
    });
    let network = NetworkMeter::start(&control.processes);
    let mut watchdog = Watchdog::new(limits, cgroup.as_ref(), &control.processes, &scratch, disk);
    if !control.wait_until_executing()? && !launch::was_executed(&status) {
        return Err(launch::failure(spec, streams.stderr));
    }
    let (exit_sender, exit) = watch::channel(None);
    let handles = Handles {
        control: KillOnDrop(Arc::clone(&control)),
        streams,
        listeners,
        network,
        exit,
    };
    if let Some(sender) = sender.take() {
        // If the caller has given up, dropping the handles kills the command.
        drop(sender.send(Ok(handles)));
    }
    let memory = CommandMemory::new(spec, is_kept, watchdog.has_cgroup());
    let exit = control.watch(&mut watchdog, memory);
    if spec.persistent_root.is_none() {
        control
            .discarded_paths
            .get_or_init(|| mount_points.discarded_paths(&scratch));
    }
    locked(&control.guard).1 = None;
    control.sweep_mounts();
    // The checkout is scanned as soon as the exit is known.
    drop(mount_points);
    exit_sender.send_replace(Some(exit));
    Ok(())
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Control {
    /// Disables new hooks and settings in the mounts. If the sandbox continues, it also covers the new protected files.
    /// Blocks.
    pub fn sweep_mounts(&self) {
        self.guard_mounts(|guard, scratch| {
            guard.sweep()?;
            scratch.map_or(Ok(()), |scratch| guard.confirm(&self.init, scratch))
        });
    }

    /// Ends the sandbox if `action` fails.
    fn guard_mounts(
        &self,
        action: impl FnOnce(&mut MountGuard, Option<&OwnedFd>) -> io::Result<()>,
    ) {
        let mut state = locked(&self.guard);
        let (guard, scratch) = &mut *state;
        let is_running = scratch.is_some() && !self.is_ending();
        if let Err(error) = action(guard, scratch.as_ref().filter(|_| is_running)) {
            // A sandbox that has just exited cannot be entered.
            if !is_running || !self.exits_within(PERIOD) {
                guard.report(&error);
            }
            self.kill();
        }
        locked(&self.mount_notices).extend(guard.take_notices());
    }

    pub fn kill(&self) {
        self.is_ending.store(true, Ordering::SeqCst);
        self.init.kill();
    }

    /// Whether the processes are dead or have been killed.
    pub fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::SeqCst)
    }

    /// Returns `false` if bubblewrap exits first, either because it failed or because the command was short.
    fn wait_until_executing(&self) -> Result<bool, SpawnError> {
        let deadline = Instant::now() + START_TIMEOUT;
        while !self.exits_within(START_POLL) {
            if self.processes.is_executing() {
                return Ok(true);
            }
            if Instant::now() > deadline {
                return Err(SpawnError::setup(
                    "bubblewrap did not start the command in time",
                ));
            }
        }
        Ok(false)
    }

    /// Enforces the limits until the command has ended, and reaps it.
    fn watch(
        self: &Arc<Self>,
        watchdog: &mut Watchdog<'_>,
        mut memory: Option<CommandMemory>,
    ) -> Exit {
        let mut exceeded = None;
        while exceeded.is_none() && !self.exits_within(PERIOD) {
            exceeded = watchdog.check();
            self.guard_mounts(|guard, scratch| {
                scratch.map_or(Ok(()), |scratch| guard.check(&self.init, scratch))
            });
            if let Some(memory) = &mut memory
                && memory.check(watchdog.memory(), self)
            {
                exceeded.get_or_insert(LimitExceeded::NodeMemory);
            }
            self.publish_cpu_time(watchdog);
        }
        // Unless a limit was exceeded, they have all exited.
        self.kill();
        let code = self.init.wait();
        let is_node_short = memory.is_some_and(CommandMemory::finish);
        let exceeded = exceeded
            .or_else(|| watchdog.check_finally())
            .or(is_node_short.then_some(LimitExceeded::NodeMemory));
        self.publish_cpu_time(watchdog);
        match (exceeded, code) {
            (Some(limit), _) => Exit::Limit(limit),
            (None, None) => Exit::Signal(libc::SIGKILL),
            // Bubblewrap reports a signal as a shell does.
            (None, Some(code)) if self.has_sent(code - 128) => Exit::Signal(code - 128),
            (None, Some(code)) => Exit::Code(code),
        }
    }

    fn has_sent(&self, signal: i32) -> bool {
        (1..64).contains(&signal) && self.sent_signals.load(Ordering::SeqCst) & (1 << signal) != 0
    }

    fn publish_cpu_time(&self, watchdog: &Watchdog<'_>) {
        let micros = u64::try_from(watchdog.cpu_time().as_micros()).unwrap_or(u64::MAX);
        self.cpu_micros.store(micros, Ordering::Relaxed);
    }

    fn exits_within(&self, timeout: Duration) -> bool {
        let pidfd = self.init.pidfd();
        let timeout = Timespec::try_from(timeout).unwrap_or_default();
        poll(&mut [PollFd::new(&pidfd, PollFlags::IN)], Some(&timeout)) == Ok(1)
    }
}
