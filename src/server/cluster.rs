//! Starts the node's cluster membership from the configuration, and keeps the node's readiness in sync with it.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use base::runtime_thread::RuntimeThread;
use cluster::node::{Cluster, Failure, NodeDetails, Options, Phase};
use common::config::{ClusterConfig, Config};
use runs::metrics;
use runs::readiness::NodeState;
use runs::run::Runs;
use service::Services;
use supervisor::Engine;

use super::data_directory::DataDirectory;

/// The size of one Raft log segment file.
const LOG_SEGMENT_BYTES: u64 = 64 << 20;
/// The log size for a node without persistent storage. It is small because the log may be in memory.
const SCRATCH_LOG_BYTES: u64 = 8 << 20;
/// How often the node re-evaluates its readiness.
const READINESS_INTERVAL: Duration = Duration::from_millis(100);

/// Starts the cluster node. Later failures are reported through its phase.
///
/// A node with a cluster port gets a thread for Raft. Any other only keeps its lease, for which `health_thread` has time.
pub(super) async fn start(
    config: &Config,
    home: &DataDirectory,
    http: Option<SocketAddr>,
    engine: &Engine,
    outside: Option<::cluster::node::ArchiveWait>,
    health_thread: &RuntimeThread,
) -> anyhow::Result<Cluster> {
    let of = &config.cluster;
    let credentials = of.credentials.load()?;
    let urgent_thread = match of.listen {
        Some(_) => (RuntimeThread::start("raft", supervisor::request_low_latency).await)
            .context("cannot start the thread for Raft")?,
        None => health_thread.clone(),
    };
    let options = Options {
        directory: home.path().to_owned(),
        name: of.name.clone(),
        listen: of.listen,
        advertise: of.advertise.clone(),
        peers: of.peers.clone(),
        join: of.join.clone(),
        stay_learner: of.learner,
        compute: of.compute,
        voters: of.voters,
        remove_after: of.remove_after,
        standby: of.standby,
        credentials,
        timings: of.timings,
        lease: of.lease,
        snapshot_log_bytes: match home.is_persistent() {
            true => of.snapshot_log_bytes,
            false => of.snapshot_log_bytes.min(SCRATCH_LOG_BYTES),
        },
        on_log_thread_start: supervisor::request_low_latency,
        urgent_thread: Some(urgent_thread),
        log_segment_bytes: match home.is_persistent() {
            true => LOG_SEGMENT_BYTES,
            false => SCRATCH_LOG_BYTES,
        },
        heap_ttl: config.sessions.heap_ttl,
        session_idle: config.sessions.idle,
        // A temporary directory needs no free-space reserve.
        disk_free_min: match home.is_persistent() {
            true => of.disk_free_min,
            false => 0,
        },
        outside,
        task_ttl: config.tasks.ttl,
        tasks_kept_max: config.tasks.kept_max,
        tasks_live_max: config.tasks.live_max,
        tasks_waiting_max: config.tasks.waiting_max,
        scrub_interval: config.scrub.interval(),
        scrub_bytes_per_sec: config.scrub.read_bytes_per_sec(),
        level: cluster::state::LEVEL,
        facts: facts(of, http, engine),
    };
    let cluster = Cluster::start(options)
        .await
        .context("cannot start the node")?;
    metrics::register(|registry| cluster.log_metrics().register(registry))?;
    Ok(cluster)
}

fn facts(config: &ClusterConfig, http: Option<SocketAddr>, engine: &Engine) -> NodeDetails {
    NodeDetails {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cpu_baseline: engine.facts().cpu_baseline.to_string(),
        engine_id: engine.id().0.to_vec(),
        http_address: http
            .map(|address| http_address(config, address))
            .unwrap_or_default(),
    }
}

/// The HTTP address shown to operators. A node that listens on all interfaces uses the host that it advertises to other
/// nodes.
fn http_address(config: &ClusterConfig, address: SocketAddr) -> String {
    let named = config
        .peers
        .iter()
        .find(|peer| Some(&peer.name) == config.name.as_ref());
    let advertised = config
        .advertise
        .as_deref()
        .or(named.map(|peer| peer.address.as_str()))
        .and_then(|address| Some(address.rsplit_once(':')?.0));
    match advertised {
        Some(host) if address.ip().is_unspecified() => format!("{host}:{}", address.port()),
        _ => address.to_string(),
    }
}

/// Keeps the node's readiness in sync with its cluster state, until the future is dropped or the node fails.
pub(super) async fn track_readiness(services: Services) -> Failure {
    let Services { cluster, ready, .. } = &services;
    let runs = services.executions.runs();
    let lease = services.config.cluster.lease;
    let mut phase = cluster.phase();
    let mut nodes = cluster.state().watch_nodes();
    let mut led = Instant::now();
    let mut has_logged = false;
    let mut look = tokio::time::interval(READINESS_INTERVAL);
    loop {
        match &*phase.borrow_and_update() {
            Phase::Failed(failure) => return failure.clone(),
            Phase::Starting | Phase::Waiting { .. } | Phase::Member { .. } => {}
        }
        metrics::update_cluster_metrics(&cluster.status(), cluster.proposals_open());
        let state = state(cluster, runs, &mut led, lease);
        log_drain_change(cluster, state, &mut has_logged);
        ready.set(state);
        tokio::select! {
            _ = look.tick() => {}
            // An operator may have drained this node.
            _ = nodes.changed() => {}
            changed = phase.changed() => if changed.is_err() {
                // The cluster has shut down, so the state can no longer change.
                return std::future::pending().await;
            },
        }
    }
}

fn state(cluster: &Cluster, runs: &Runs, led: &mut Instant, lease: Duration) -> NodeState {
    let Some(record) = cluster
        .node()
        .and_then(|node| cluster.state().known_node(node))
    else {
        return NodeState::Starting;
    };
    if record.incarnation < cluster.incarnation() {
        // The cluster has not recorded this incarnation yet and would reject its writes.
        return NodeState::Starting;
    }
    runs.set_paused(record.draining);
    if record.draining {
        return NodeState::Draining;
    }
    if cluster.leader().is_some() {
        *led = Instant::now();
    }
    // Wait half a lease so that a normal election goes unnoticed. The leader has been silent for two seconds by then.
    if led.elapsed() >= lease / 2 {
        NodeState::NoLeader
    } else if cluster.is_isolated() {
        NodeState::Isolated
    } else {
        NodeState::Ok
    }
}

/// Logs changes of the drain state. A drain persists across restarts, so it is also logged at startup.
fn log_drain_change(cluster: &Cluster, state: NodeState, has_logged: &mut bool) {
    let name = cluster.name();
    match (state, *has_logged) {
        (NodeState::Draining, false) => tracing::warn!(
            "{name} is drained: it accepts no work, even after a restart, until you run `mcp-v8 admin undrain {name}`"
        ),
        (NodeState::Ok, true) => {
            tracing::info!("{name} is no longer drained and accepts work again")
        }
        _ => return,
    }
    *has_logged = state == NodeState::Draining;
}
