//! The calls that report a node's health and the contents of its state.

use std::time::{Duration, Instant};

use cluster::node::Cluster;
use cluster::proto::{
    ContentsReply, DiskUsageReply, DiskUsageRequest, NodeStatusReply, StateHashReply,
    StateHashRequest,
};
use common::audit::Audit;
use service::Services;
use service::erasure::Erasures;
use tonic::{Response, Status};

use super::{Reply, convert};

/// Timeout for a node to apply the log up to a requested index.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn node_status(services: &Services) -> Reply<NodeStatusReply> {
    let mut reply = convert::node_status(&services.cluster.status());
    let stats = services.executions.runs().stats();
    // A drain also waits for the runs that will commit the files of background processes.
    let sandboxes = services.executions.runs().leaving_sandboxes();
    reply.executions_running = stats.unfinished.saturating_sub(stats.queued).max(sandboxes) as u64;
    reply.executions_queued = stats.queued as u64;
    reply.agents_running = services.agents.running_count() as u64;
    (reply.executions_finished, reply.executions_duration_us) = runs::metrics::run_totals();
    reply.warnings.clone_from(&services.config.tools.warnings);
    reply.warnings.extend(services.mcp_servers.warnings());
    reply.audit_unavailable = services.audit.as_ref().is_some_and(Audit::refuses_requests);
    reply.warnings.extend(services.memory_warnings());
    reply.blobs = Some(services.blobs.health().await);
    reply.backups = services.backups.health().await;
    reply.engine_notices = services.engines.notices();
    reply.unstored_engines = Some(cluster::proto::UnstoredEngines {
        nodes: services.engines.nodes_with_unstored_engine(),
    });
    reply.operations = services.cluster.state().operations();
    reply.lacks_list_indexes = !services.cluster.state().has_list_indexes();
    reply.net_policy = services.egress.fingerprint();
    let tasks = services.cluster.state().task_counts().await;
    reply.programs_hindered = tasks.map_or(0, |it| it.hindered);
    reply.proposals_open = services.cluster.proposals_open() as u64;
    let cluster = &services.cluster;
    reply.clock_offset_ms = Some(base::clock::offset_ms());
    reply.certificate_expires_in_secs = cluster.peers().credentials().certificate_expires_in_secs();
    let http_certificate = services.http_certificate.as_ref();
    reply.http_certificate_expires_in_secs =
        http_certificate.and_then(base::tls::HttpCertificate::expires_in_secs);
    add_certificate_health(services, &mut reply);
    reply.connection_errors = cluster.connection_errors();
    add_latencies(cluster, &mut reply);
    add_overload(cluster, &mut reply);
    reply.disk_forecast = cluster.disk_forecast();
    if services.config.cluster.is_single_node() && reply.members.len() <= 1 {
        reply.ignored_store_variables = common::config::ignored_store_variables();
    }
    reply.state_damage = cluster.state().damage().unwrap_or_default().to_owned();
    reply.erasures = Erasures::new(services.cluster.clone()).unfinished();
    reply.webhook_failures = services.webhook_failures.descriptions();
    reply.log_damaged = cluster.is_log_damaged();
    // Only a warning, because `--peers` may still list a node that was removed on purpose.
    for peer in &services.config.cluster.peers {
        let name = peer.name.as_str();
        if cluster.leads() && reply.members.iter().all(|member| member.name != name) {
            reply.warnings.push(format!(
                "--peers lists {name}, which is not a member: start it, or remove it from the list"
            ));
        }
    }
    reply.voters_target = services.config.cluster.voters.unwrap_or(0) as u64;
    reply.tasks_paused = cluster.state().are_tasks_paused().await.unwrap_or(false);
    reply.restored_tasks_held = matches!(cluster.state().restore_hold().await, Ok(Some(_)));
    add_bucket_health(services, &mut reply);
    Ok(Response::new(reply))
}

fn add_overload(cluster: &Cluster, reply: &mut NodeStatusReply) {
    const RECENT: std::time::Duration = std::time::Duration::from_secs(5);
    reply.is_starved = cluster.is_starved();
    reply.refuses_requests = base::overload::since_last_refusal().is_some_and(|age| age < RECENT);
    reply.busy_peers = cluster.busy_peers().into_iter().collect();
}

fn add_latencies(cluster: &Cluster, reply: &mut NodeStatusReply) {
    let timings = cluster.timings();
    reply.round_trips_ms = cluster.network_round_trips_ms();
    reply.round_trip_ms_max = timings.round_trip_max().as_millis() as u64;
    // A round trip above the limit is a problem, which `wire::diagnosis` reports.
    let near_limit = timings.heartbeat_ms..reply.round_trip_ms_max;
    let round_trip = cluster
        .majority_network_round_trip()
        .filter(|_| cluster.leads());
    let round_trip_ms = round_trip.map(|time| time.as_millis() as u64);
    if let Some(ms) = round_trip_ms.filter(|ms| near_limit.contains(ms)) {
        reply.warnings.push(format!(
            "the leader needs {ms} ms to reach a majority, which is at least --heartbeat-ms, and the cluster stops at {} ms: \
             raise --heartbeat-ms, --election-ms-min and --election-ms-max; see \"Slow links\" in `mcp-v8 docs cluster`",
            near_limit.end
        ));
    }
}

fn add_certificate_health(services: &Services, reply: &mut NodeStatusReply) {
    let cluster = services.cluster.peers().credentials().certificate_health();
    let http = services
        .http_certificate
        .as_ref()
        .map(base::tls::HttpCertificate::health)
        .unwrap_or_default();
    reply.certificate_renewal_in_secs = cluster.renewal_in_secs;
    reply.http_certificate_renewal_in_secs = http.renewal_in_secs;
    // A single node connects to no peer.
    let has_peers = reply.members.len() != 1;
    let failures = [
        cluster.reload_failure,
        cluster.rejection.filter(|_| has_peers),
        http.reload_failure,
        http.rejection,
    ];
    reply.certificate_failures = failures.into_iter().flatten().collect();
}

fn add_bucket_health(services: &Services, reply: &mut NodeStatusReply) {
    reply.archive_damage = services
        .archive
        .as_ref()
        .and_then(stored_data::archive::ArchiveVerifier::damage)
        .unwrap_or_default();
    if let Some(bucket) = services.blobs.bucket_health()
        && (bucket.failing.is_some() || services.cluster.bucket_fails())
    {
        reply.bucket_fails = true;
        reply.bucket_is_foreign = bucket.is_foreign;
        reply.bucket_behind_entries = bucket.behind_entries.unwrap_or_default();
        reply.bucket_failure = bucket
            .failing
            .map_or_else(|| "it does not respond".to_owned(), |failing| failing.why);
    }
}

pub(super) async fn state_hash(
    services: &Services,
    request: StateHashRequest,
) -> Reply<StateHashReply> {
    let state = services.cluster.state();
    if request.scan {
        let scanned = state.scan_hash().await;
        let (index, hash) = scanned.map_err(|error| Status::internal(error.to_string()))?;
        return Ok(Response::new(StateHashReply {
            index,
            hash: hash.to_bytes().to_vec(),
        }));
    }
    let index = match request.index {
        0 => state.applied().map_or(0, |log_id| log_id.index),
        index => index,
    };
    if !state
        .wait_applied(index, Instant::now() + CATCH_UP_TIMEOUT)
        .await
    {
        return Err(Status::deadline_exceeded(format!(
            "this node has not applied index {index} yet"
        )));
    }
    let hash = state.hash_at(index).ok_or_else(|| {
        Status::out_of_range(format!(
            "the hash at index {index} is no longer kept: request a later index"
        ))
    })?;
    Ok(Response::new(StateHashReply {
        index,
        hash: hash.to_bytes().to_vec(),
    }))
}

pub(super) async fn contents(services: &Services) -> Reply<ContentsReply> {
    let state = services.cluster.state();
    let tasks = state.task_counts().await;
    let tasks = tasks.map_err(|error| Status::internal(error.to_string()))?;
    let mut reply = convert::contents(&state.counts(), &tasks);
    reply.applied_index = state.applied().map_or(0, |applied| applied.index);
    if let Some(sessions) = &services.sessions {
        (reply.sessions_warm, reply.sessions_warm_bytes) = sessions.warm();
    }
    Ok(Response::new(reply))
}

pub(super) async fn disk_usage(
    services: &Services,
    request: DiskUsageRequest,
) -> Reply<DiskUsageReply> {
    let usage = services.cluster.disk_usage(request.largest_sessions).await;
    usage
        .map(Response::new)
        .map_err(|error| Status::internal(error.to_string()))
}
