//! Finds members that do not answer at their recorded address.
//!
//! A node records a new address through the leader, which is impossible if a majority has moved at once. A cached DNS
//! record can also point to a replaced container for a while. This node therefore tries the addresses in `--peers` and
//! `--join`, and the one that the member's probes come from. It uses such a detour only after the member has identified
//! itself there, and only until the recorded address works again.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures::future::join_all;

use crate::membership::{PeerInfo, discover, identify, identify_request};
use crate::node::core::Core;
use crate::peers::Route;
use crate::proto::ConnectivityReport;

/// Pause between two searches.
const PERIOD: Duration = Duration::from_millis(500);

/// The origin of the latest probe from each member, since the last search.
#[derive(Default)]
pub(crate) struct ProbeOrigins(Mutex<BTreeMap<u64, ProbeOrigin>>);

struct ProbeOrigin {
    advertised: String,
    source: Option<IpAddr>,
    is_connected: bool,
}

impl ProbeOrigins {
    /// Records the origin of a probe.
    pub fn record(&self, report: &ConnectivityReport, source: Option<SocketAddr>) {
        let is_host_name = report.address.parse::<SocketAddr>().is_err();
        let origin = ProbeOrigin {
            advertised: report.address.clone(),
            source: source.filter(|_| is_host_name).map(|socket| socket.ip()),
            is_connected: report.connected,
        };
        let mut origins = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        origins.insert(report.node, origin);
    }

    fn take(&self) -> BTreeMap<u64, ProbeOrigin> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Searches for the members that this node may be unable to reach. Makes no calls in a healthy cluster.
pub(in crate::node) async fn locator_loop(core: Arc<Core>) {
    loop {
        tokio::time::sleep(PERIOD).await;
        let origins = core.probe_origins.take();
        let mut suspects = core.connectivity.unreachable(Instant::now());
        suspects.extend(core.peers.detoured_nodes());
        // Learners are not probed, but they report when the leader does not reach them.
        let voters = core.voters();
        for (node, origin) in &origins {
            if !origin.is_connected && !voters.contains(node) {
                suspects.insert(*node);
            }
        }
        let mut seeds = Vec::new();
        if !suspects.is_empty() && core.leader().is_none() {
            let request = identify_request(&core.home.marker());
            seeds = discover(&core.peers, &core.options.join, &request)
                .await
                .found;
        }
        let mut searches = Vec::new();
        for node in suspects {
            searches.push(locate(&core, node, origins.get(&node), &seeds));
        }
        join_all(searches).await;
    }
}

/// Switches to the first route at which `node` identifies itself.
async fn locate(core: &Core, node: u64, origin: Option<&ProbeOrigin>, seeds: &[PeerInfo]) {
    let Some(member) = core.peers.find(node) else {
        return;
    };
    let mut candidates = Vec::new();
    let listed = core
        .options
        .peers
        .iter()
        .find(|peer| peer.name.as_str() == member.name);
    candidates.extend(listed.map(|peer| Route::to(&peer.address)));
    if let Some(origin) = origin {
        candidates.push(Route::to(&origin.advertised));
        candidates.extend(
            origin
                .source
                .map(|ip| Route::through(&origin.advertised, ip)),
        );
    }
    let seed = seeds.iter().find(|seed| seed.node == node);
    candidates.extend(seed.map(|seed| seed.route.clone()));
    let recorded = Route::to(&member.address);
    let mut routes = vec![recorded.clone()];
    routes.extend(
        core.peers
            .route(node)
            .filter(|current| *current != recorded),
    );
    for candidate in candidates {
        if routes.contains(&candidate) {
            continue;
        }
        // Another name for the same socket cannot help, and switching to it would reconnect to a node that is only slow.
        let known = recorded.sockets().await;
        if !candidate.sockets().await.is_subset(&known) {
            routes.push(candidate);
        }
    }
    if routes.len() == 1 {
        return;
    }
    let marker = core.home.marker();
    let mut calls = Vec::new();
    for route in routes {
        calls.push(identify(&core.peers, route, identify_request(&marker)));
    }
    let mut replies = join_all(calls).await.into_iter().flatten();
    let found = replies.find(|peer| peer.node == node && peer.cluster_id == marker.cluster_id());
    if let Some(peer) = found {
        core.peers.set_route(node, &member.address, peer.route);
    }
}
