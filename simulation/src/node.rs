//! A machine and the process on it. Each process has its own tokio runtime, which runs only when the scheduler says so.

use std::net::{Ipv4Addr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use base::cluster_settings::Peer;
use base::credentials::Credentials;
use cluster::node::{Cluster, Options};
use fastrand::Rng;
use machine::Machine;
use tokio::runtime::{self, Runtime};
use tokio::task::JoinHandle;
use turmoil_net::HostId;

use crate::network::{PORT, name_of};
use crate::plan::{JoinerRole, Plan, pick};
use crate::process::{self, Control, Exit};
use crate::rare_paths::RarePath;
use crate::starvation::Schedule;
use crate::{trace, workload};

const SECRET: &str = "the secret of a simulated cluster";
/// Short enough for a seed to see an absent member removed.
const REMOVE_AFTER: Duration = Duration::from_secs(2);

/// How a process is kept from running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// As by `SIGSTOP`: the clocks advance, and the kernel still accepts connections and data.
    Frozen,
    /// As by closing a laptop: the machine is silent, and `Instant` stands still.
    Suspended,
    /// Like `Frozen`, but only until the process next gets a CPU.
    Starved,
}

struct Process {
    runtime: Runtime,
    control: Arc<Control>,
    /// How the process is paused, and since when.
    pause: Option<(Pause, u64)>,
}

/// A machine, and the process that runs on it.
pub struct Node {
    pub machine: Rc<Machine>,
    index: usize,
    host: HostId,
    process: Option<Process>,
    is_off: bool,
    /// The feature level of the installed version.
    pub level: u32,
    /// When the process is next started or resumed.
    pub wakes_ms: u64,
    /// When the disk becomes fast again.
    pub slow_disk_ends_ms: u64,
    /// Set while the process gets too little CPU.
    pub starvation: Option<Schedule>,
}

impl Node {
    pub fn new(index: usize, host: HostId, level: u32, seed: u64) -> Self {
        Self {
            machine: Machine::new(name_of(index), seed),
            index,
            host,
            process: None,
            is_off: false,
            level,
            wakes_ms: 0,
            slow_disk_ends_ms: 0,
            starvation: None,
        }
    }

    /// Whether a process exists, even a paused one.
    pub fn has_process(&self) -> bool {
        self.process.is_some()
    }

    /// Whether the process exists and is not paused.
    pub fn is_running(&self) -> bool {
        self.process
            .as_ref()
            .is_some_and(|process| process.pause.is_none())
    }

    /// Whether the machine neither sends nor receives packets.
    pub fn is_silent(&self) -> bool {
        let pause = self.process.as_ref().and_then(|process| process.pause);
        self.is_off || matches!(pause, Some((Pause::Suspended, _)))
    }

    /// Why the process has ended, if it has.
    pub fn exit(&self) -> Option<Exit> {
        self.process.as_ref()?.control.exit.get().cloned()
    }

    fn enter<T>(&self, work: impl FnOnce(&Process) -> T) -> Option<T> {
        let process = self
            .process
            .as_ref()
            .filter(|process| process.pause.is_none())?;
        turmoil_net::set_current(self.host);
        Some(self.machine.enter(|| work(process)))
    }

    /// Calls `work` inside the process, if that is running and has opened its data directory.
    pub fn inspect<T>(&self, work: impl FnOnce(&Cluster) -> T) -> Option<T> {
        self.enter(|process| {
            let _runtime = process.runtime.enter();
            process.control.cluster.get().map(work)
        })?
    }

    /// Starts a task inside the process, under the same conditions. The task finishes at the latest with the process.
    pub fn spawn<Task>(&self, task: impl FnOnce(Cluster) -> Task) -> Option<JoinHandle<()>>
    where
        Task: Future<Output = ()> + Send + 'static,
    {
        self.inspect(|cluster| tokio::spawn(task(cluster.clone())))
    }

    /// Lets the process run, unless it is paused.
    pub fn run_for(&self, duration: Duration) {
        self.enter(|process| {
            process
                .runtime
                .block_on(async { tokio::time::sleep(duration).await })
        });
    }

    /// Resumes the paused process, or starts a new one.
    pub fn wake(&mut self, plan: &Plan, now_ms: u64, rng: &mut Rng) {
        let Some(process) = &mut self.process else {
            return self.start(plan, now_ms, rng);
        };
        let Some((pause, since_ms)) = process.pause.take() else {
            return;
        };
        if pause != Pause::Starved {
            trace::note(format_args!("{} resumes", self.machine.name));
        }
        self.enter(|process| {
            process.runtime.block_on(async {
                match pause {
                    Pause::Frozen | Pause::Starved => {
                        tokio::time::advance(Duration::from_millis(now_ms - since_ms)).await
                    }
                    Pause::Suspended => self.machine.clock.anchor(now_ms),
                }
            });
        });
    }

    fn start(&mut self, plan: &Plan, now_ms: u64, rng: &mut Rng) {
        trace::note(format_args!(
            "{} starts at level {}",
            self.machine.name, self.level
        ));
        if std::mem::take(&mut self.is_off) {
            self.machine.clock.reboot(now_ms);
        }
        let mut builder = runtime::Builder::new_current_thread();
        // The interval decides whether tasks that a timer has woken run before those that a packet has woken.
        builder
            .enable_time()
            .start_paused(true)
            .event_interval(pick(rng, &[7, 61]));
        self.process = Some(Process {
            runtime: builder
                .build()
                .expect("a runtime without I/O needs no resources"),
            control: Arc::default(),
            pause: None,
        });
        let options = self.options(plan);
        let clients = workload::Client::new(rng.fork(), plan);
        self.enter(|process| {
            let _runtime = process.runtime.enter();
            self.machine.clock.anchor(now_ms);
            tokio::spawn(process::main(
                options,
                clients,
                Arc::clone(&process.control),
            ));
        });
    }

    fn options(&self, plan: &Plan) -> Options {
        let address = |machine| format!("{}:{PORT}", name_of(machine));
        let name = |machine| name_of(machine).parse().expect("the name is valid");
        let peer = |machine| Peer {
            name: name(machine),
            address: address(machine),
        };
        let role = plan.joiner.filter(|_| self.index == plan.peers);
        let (peers, join) = match role {
            None => ((0..plan.peers).map(peer).collect(), Vec::new()),
            Some(_) => (Vec::new(), (0..plan.peers).map(address).collect()),
        };
        let secret = SECRET.parse().expect("the secret is long enough");
        Options {
            name: Some(name(self.index)),
            listen: Some(SocketAddr::from((Ipv4Addr::UNSPECIFIED, PORT))),
            advertise: Some(address(self.index)),
            peers,
            join,
            stay_learner: role == Some(JoinerRole::Learner),
            compute: role == Some(JoinerRole::Compute),
            voters: plan.has_voter_target.then_some(plan.peers),
            remove_after: REMOVE_AFTER,
            credentials: Credentials::load(Some(secret), None).expect("there are no files to load"),
            timings: plan.timings,
            lease: Duration::from_millis(plan.lease_ms),
            snapshot_log_bytes: plan.snapshot_log_bytes,
            log_segment_bytes: plan.log_segment_bytes,
            disk_free_min: 0,
            scrub_interval: Duration::from_secs(plan.scrub_interval_secs),
            level: self.level,
            ..Options::single(self.machine.name.clone().into())
        }
    }

    /// Pauses the process, if it is running.
    pub fn pause(&mut self, pause: Pause, now_ms: u64) {
        if let Some(process) = &mut self.process {
            process.pause.get_or_insert((pause, now_ms));
        }
    }

    /// Asks the process to shut down.
    pub fn terminate(&self) {
        self.enter(|process| process.control.stop.notify_one());
    }

    /// Kills the process. The kernel closes its sockets, and keeps its unsynced writes.
    pub fn kill(&mut self) {
        turmoil_net::set_current(self.host);
        self.machine.kill(self.process.take());
    }

    /// Cuts the machine's power until the next start.
    pub fn power_off(&mut self) {
        self.kill();
        self.is_off = true;
        if self.machine.lose_power() > 0 {
            trace::reach(RarePath::UnsyncedWriteLost);
        }
    }

    /// Replaces the machine by one with an empty disk and the current version.
    pub fn empty_disk(&mut self) {
        self.kill();
        self.level = cluster::state::LEVEL;
        std::fs::remove_dir_all(&self.machine.name).expect("the node has a data directory");
    }
}
