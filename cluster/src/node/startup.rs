//! Starts a node: opens its data, serves its ports, and forms or joins a cluster.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use base::clock::now_ms;
use base::erased::{TrackerExt as _, spawn_blocking};
use base::ids::NodeName;
use base::runtime_thread::RuntimeThread;
use base::stalls::StallMeter;
use openraft::errors::{InitializeError, RaftError};
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;

use super::cluster::{Cluster, ClusterInner};
use super::core::{Core, MemberParts, supervised_jobs};
use super::disk::{Disk, full_without_reserve_below, release_reserve_if_full};
use super::error::StartError;
use super::health::clocks::ClockMonitor;
use super::health::connectivity::Connectivity;
use super::health::locator::ProbeOrigins;
use super::health::old_copy::{extent, old_copy_loop};
use super::health::overload::spawn_stall_meters;
use super::health::own_log::{require_log, require_log_files};
use super::leadership::leader::LeaderWatch;
use super::member_loops;
use super::options::Options;
use super::phase::{Failure, Phase};
use super::read::ReadGate;
use super::version_check::{VersionCheck, check_before_start};
use super::writes::policy::WritePolicy;
use super::writes::propose::Proposer;
use crate::leader::{Liveness, Load};
use crate::log::{LogOptions, LogStore};
use crate::membership::{
    Bootstrap, BootstrapOutcome, Directory, MembershipState, PeerService, SharedDirectory,
    marker_failure,
};
use crate::peers::{
    Identity, Listeners, LocalSocket, LogWatermarks, Peers, Services, host_ip, listen, serve,
};
use crate::proto::peer_server::PeerServer;
use crate::raft::{
    DivergenceDetector, FollowerReadSignal, Followers, LeaderContact, NetworkFactory, Patience,
    RaftService, RaftSlot, Vacancy,
};
use crate::runtimes::Runtimes;
use crate::state::{StateMachine, StateOptions};
use crate::types::{Member, Raft};

/// Time that calls in flight get to finish during shutdown.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

impl Cluster {
    /// Opens the data directory, binds the listeners, and starts forming or joining a cluster.
    ///
    /// # Errors
    /// The options are inconsistent, the directory, log or state cannot be opened, or an address cannot be bound.
    /// Later failures are reported through [`Cluster::phase`].
    pub async fn start(options: Options) -> Result<Self, StartError> {
        let detected_ip = match options.listen {
            Some(listener)
                if options.compute
                    && options.advertise.is_none()
                    && listener.ip().is_unspecified() =>
            {
                host_ip(listener).await
            }
            _ => None,
        };
        check(&options, detected_ip.is_some())?;
        let compute = options.compute;
        let rejoins = options.rejoins();
        let raft_config = crate::raft::raft_config(options.timings)?;
        let (directory, name) = (options.directory.clone(), options.name.clone());
        let segment_bytes = options.log_segment_bytes;
        let free_min = options.disk_free_min;
        let snapshots_leave = full_without_reserve_below(free_min, segment_bytes);
        let on_thread_start = options.on_log_thread_start;
        let level = options.level;
        let opened = spawn_blocking(move || {
            let mut directory = Directory::open(&directory, name.as_ref())?;
            if rejoins {
                directory.reset_if_removed()?;
            }
            require_log_files(&directory)?;
            release_reserve_if_full(directory.path(), free_min, segment_bytes);
            directory.set_role(compute)?;
            let incarnation = directory.begin_incarnation(now_ms())?;
            let path = directory.path().to_owned();
            let log = LogStore::open(LogOptions {
                segment_bytes,
                on_thread_start,
                ..LogOptions::new(path.join("raft"))
            })?;
            let state = StateMachine::open(StateOptions {
                disk_free_min: snapshots_leave,
                level,
                applied_index_min: log.purged_index(),
                ..StateOptions::new(&path)
            })?;
            Ok::<_, StartError>((directory, incarnation, log, state))
        });
        let (directory, incarnation, log, (machine, state)) = opened
            .await
            .expect("opening the data directory does not panic")?;
        let name = directory.marker().name.clone();
        let urgent = options.urgent_thread.as_ref().map(RuntimeThread::runtime);
        let runtimes = Runtimes::new(urgent, options.listen.is_some());
        let cluster = match options.listen {
            Some(address) => {
                // A listener reports its connections to the runtime on which it was bound.
                let credentials = options.credentials.clone();
                let bound =
                    (runtimes.raft).spawn(async move { listen(address, &credentials).await });
                Some(bound.await.expect("binding a port does not panic")?)
            }
            None => None,
        };
        let local_address = cluster
            .as_ref()
            .and_then(|listener| listener.local_addr().ok());
        let local = LocalSocket::bind(&directory.path().join("admin.sock"))?;
        let reachable = local_address
            .map(|local| SocketAddr::new(detected_ip.unwrap_or(local.ip()), local.port()));
        let address = address(&options, &name, reachable);
        options.credentials.set_own_address(&address);

        let tasks = TaskTracker::new();
        let stop = CancellationToken::new();
        let seen = LogWatermarks::open(directory.path(), directory.marker().cluster_id());
        seen.compare_with(extent(log.clone(), state.clone()));
        let peers = Peers::with_watermarks(
            options.credentials.clone(),
            Identity::new(name),
            seen,
            runtimes.clone(),
        );
        let snapshots = directory.path().join("snapshots");
        let disk = Disk::new(
            directory.path().to_owned(),
            options.disk_free_min,
            segment_bytes,
        );
        let write_policy = WritePolicy::new(disk.clone(), options.outside.clone(), state.clone());
        let phase = watch::Sender::new(Phase::Starting);
        let core = Arc::new(Core {
            proposer: Proposer::new(
                peers.clone(),
                write_policy.clone(),
                tasks.clone(),
                stop.clone(),
            ),
            disk,
            write_policy,
            version_check: watch::Sender::new(VersionCheck::at(state.applied_level())),
            liveness: Liveness::new(options.lease),
            incarnation,
            address,
            home: SharedDirectory::new(directory),
            peers,
            log,
            state,
            raft: RaftSlot::empty(),
            last_contact: LeaderContact::default(),
            vacancy: Vacancy::default(),
            connectivity: Connectivity::new(options.timings),
            probe_origins: ProbeOrigins::default(),
            clocks: ClockMonitor::default(),
            membership_changes: Arc::new(Semaphore::new(1)),
            blobs_at_risk: watch::Sender::default(),
            is_leaving: AtomicBool::new(false),
            is_log_damaged: AtomicBool::new(false),
            member: OnceLock::new(),
            load: watch::Sender::new(Load::default()),
            adopted_engine: OnceLock::new(),
            sessions_in_use: OnceLock::new(),
            confirmed: watch::Sender::new(None),
            runtimes,
            user_stalls: StallMeter::default(),
            jobs: supervised_jobs(phase.clone()),
            phase,
            tasks,
            stop,
            options,
        });
        core.jobs
            .spawn("old copy check", old_copy_loop(Arc::clone(&core)));
        spawn_stall_meters(&core);
        spawn_bootstrap(&core, raft_config, machine);
        Ok(Self(Arc::new(ClusterInner {
            core,
            listeners: Mutex::new(Some(Listeners {
                cluster,
                local: Some(local),
            })),
            local_address,
            snapshots,
        })))
    }

    /// Starts serving other nodes and operators with the Raft and peer services, plus `services`.
    ///
    /// # Panics
    /// If called twice.
    pub fn serve(&self, services: Routes) {
        let listeners = self
            .0
            .listeners
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        let listeners = listeners.expect("serve is called only once");
        let core = &self.0.core;
        let raft = RaftService::new(core.raft.clone(), self.0.snapshots.clone());
        let failing = Arc::clone(core);
        let witness = DivergenceDetector::new(core.log.clone(), move |lost| {
            let (name, index) = (failing.home.marker().name, lost.index);
            failing.fail(Failure::Contradicted { name, index });
        });
        let mut raft = raft.with_disk(core.disk.clone()).with_leader_checks(
            core.last_contact.clone(),
            core.vacancy.clone(),
            witness,
        );
        if let MembershipState::Member { .. } = core.home.marker().standing {
            raft = raft.votes_after(core.options.timings.read_lease());
        }
        let raft = raft.into_server();
        let peer = PeerServer::new(PeerService::new(Arc::clone(core)));
        let services = Services {
            urgent: Routes::new(raft.clone()).add_service(peer.clone()),
            all: services.add_service(raft).add_service(peer),
        };
        let _entered = core.runtimes.raft.enter();
        let core = Arc::clone(core);
        core.tasks.clone().spawn_boxed(async move {
            let stop = core.stop.clone();
            let served = serve(listeners, services, &core.peers, stop, SHUTDOWN_GRACE);
            if let Err(error) = served.await {
                core.fail(Failure::Serve {
                    reason: error.to_string(),
                });
            }
        });
    }
}

fn check(options: &Options, has_detected_ip: bool) -> Result<(), StartError> {
    let needs_others = !options.peers.is_empty() || !options.join.is_empty() || options.standby;
    if needs_others && options.listen.is_none() {
        return Err(StartError::NoAddress);
    }
    if let Some(address) = options.listen {
        // Check this before anything is created on disk.
        let allowed = options.credentials.allowed_bind(address);
        allowed.map_err(crate::peers::ListenError::from)?;
        let reachable =
            !address.ip().is_unspecified() || options.advertise.is_some() || has_detected_ip;
        let named = options
            .peers
            .iter()
            .any(|peer| Some(&peer.name) == options.name.as_ref());
        if !reachable && !named {
            return Err(StartError::NoAdvertise { address });
        }
    }
    Ok(())
}

/// The address at which other nodes reach this node.
fn address(options: &Options, name: &NodeName, local: Option<SocketAddr>) -> String {
    let named = || options.peers.iter().find(|peer| peer.name == *name);
    options
        .advertise
        .clone()
        .or_else(|| named().map(|peer| peer.address.clone()))
        .or_else(|| local.map(|address| address.to_string()))
        .unwrap_or_default()
}

/// Spawns `run_bootstrap`. This is separate from `start` because everything that an async function calls is compiled in the
/// crate that awaits it, which here would include all of Raft.
fn spawn_bootstrap(core: &Arc<Core>, config: Arc<openraft::Config>, machine: StateMachine) {
    // Raft spawns its tasks on the runtime that creates it.
    core.jobs.spawn_on(
        &core.runtimes.raft,
        "bootstrap",
        run_bootstrap(Arc::clone(core), config, machine),
    );
}

/// Forms or joins a cluster, then starts Raft and the member's background loops.
async fn run_bootstrap(core: Arc<Core>, config: Arc<openraft::Config>, machine: StateMachine) {
    let arrival = Bootstrap {
        home: &core.home,
        options: &core.options,
        address: &core.address,
        peers: &core.peers,
        tell: &|phase| core.set_phase(phase),
    };
    match arrival.complete().await {
        Ok(arrived) => {
            if let Err(failure) = start_member(&core, config, machine, arrived).await {
                core.fail(failure);
            }
        }
        Err(failure) => core.fail(failure),
    }
}

async fn start_member(
    core: &Arc<Core>,
    config: Arc<openraft::Config>,
    machine: StateMachine,
    arrived: BootstrapOutcome,
) -> Result<(), Failure> {
    let BootstrapOutcome {
        cluster_id,
        node,
        founder,
    } = arrived;
    check_before_start(core).await?;
    core.peers.identity().set(cluster_id, node);
    let readers = FollowerReadSignal::default();
    let followers = Followers::default();
    let network = NetworkFactory::new(
        core.peers.clone(),
        readers.clone(),
        followers.clone(),
        core.connectivity.mute.clone(),
        Patience::new(core.last_contact.clone(), core.connectivity.stalls.clone()),
        core.options.timings,
    );
    require_log(core).await?;
    let fatal = |reason: String| Failure::Fatal { reason };
    let ends = core
        .log
        .bounds()
        .map_err(|error| fatal(error.to_string()))?;
    machine.reconcile_with_log(ends);
    let config = Arc::new(openraft::Config {
        enable_elect: core.may_campaign(),
        ..Arc::unwrap_or_clone(config)
    });
    let raft = Raft::new(node, config, network, core.log.clone(), machine)
        .await
        .map_err(|error| fatal(error.to_string()))?;
    if let Some(plan) = founder {
        let members: std::collections::BTreeMap<u64, Member> = plan
            .members
            .into_iter()
            .map(|member| {
                let entry = Member {
                    name: member.name.to_string(),
                    address: member.address,
                };
                (member.node, entry)
            })
            .collect();
        match raft.initialize(members).await {
            // `NotAllowed` means that an earlier incarnation already initialized Raft.
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
            Err(error) => return Err(fatal(error.to_string())),
        }
        let member = MembershipState::Member {
            cluster_id,
            node,
            log_begun: true,
            founding_level: plan.founding_level,
        };
        let step = core.home.transition(move |_| Ok::<_, ()>(Some(member)));
        step.await
            .map_err(marker_failure)?
            .expect("this transition is unconditional");
    }
    let leader = LeaderWatch::new(raft.server_metrics());
    core.proposer
        .begin(raft.clone(), leader.clone(), node, core.incarnation);
    let reads = ReadGate::new(
        raft.clone(),
        node,
        leader.clone(),
        core.peers.clone(),
        readers,
        followers,
        core.options.timings.read_lease(),
    );
    core.raft.set(raft.clone());
    let set = core.member.set(MemberParts {
        raft,
        node,
        leader,
        reads,
    });
    assert!(
        set.is_ok(),
        "a node becomes a member only once per incarnation"
    );
    core.set_phase(Phase::Member { cluster_id, node });
    member_loops::spawn_all(core);
    Ok(())
}
