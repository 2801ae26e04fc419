//! Starts a single-node cluster in a temporary directory.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Context;
use cluster::node::{Cluster, Options as ClusterOptions};
use common::config::{Config, QuotasConfig};
use egress::Egress;
use runs::executions::Executions;
use runs::run::{Runs, RunsParts};
use service::Services;
use storage::LocalBlobs;
use stored_data::blobs::Blobs;
use stored_data::quotas::Quotas;
use supervisor::{Engine, Options, Workers};
use tasks::{Runner, Tasks};

/// An output limit that is accepted when a task is created, but rejected when the task runs.
pub const ACCEPTED_OUTPUT_BYTES: u64 = 1 << 40;
/// Maximum time to wait for the cluster to form.
const CLUSTER_FORMATION_TIMEOUT: Duration = Duration::from_secs(20);

/// Starts the node and returns its services. Tasks run until the returned `Runner` is dropped.
pub async fn start(config: Arc<Config>, directory: &Path) -> anyhow::Result<(Services, Runner)> {
    let options = Options::new(config.run.runs_ready, config.sandbox);
    let workers = Workers::start(Engine::embedded(embedded_engine::built())?, options).await?;
    let cluster = Cluster::start(ClusterOptions::single(directory.to_owned())).await?;
    let node = cluster
        .member(Instant::now() + CLUSTER_FORMATION_TIMEOUT)
        .await;
    node.context("timed out waiting for the node to form a cluster")?;
    let blobs = LocalBlobs::open(&directory.join("blobs"))?;
    let blobs = Blobs::on_nodes(blobs, cluster.clone(), config.as_ref().into());
    let egress = Egress::new(&config.net)?;
    let mut services = Services::new(
        config,
        (directory, false),
        workers,
        egress,
        cluster,
        blobs,
        None,
    )?;
    let runner = Runner::start(&services.tasks, Arc::new(services.agents.clone()));
    // Simulate nodes with different limits: the node that accepts a task allows more than the node that runs it.
    let Services {
        config,
        workers,
        egress,
        cluster,
        blobs,
        sessions,
        ..
    } = &services;
    let mut generous = config.run.clone();
    generous.limits.output_bytes.max = ACCEPTED_OUTPUT_BYTES;
    let generous = Runs::start(RunsParts {
        workers: workers.clone(),
        memory: services.executions.runs().memory().clone(),
        egress: egress.clone(),
        workspaces: services.executions.runs().workspaces().clone(),
        config: generous,
        quotas: Quotas::new(QuotasConfig::default()),
        cluster: Some(cluster.clone()),
        sessions: None,
        grants: None,
        mover: None,
        tools: None,
        commands: None,
    });
    let taken = Executions::new(generous, cluster.clone(), sessions.clone());
    services.tasks = Tasks::new(
        cluster.clone(),
        taken,
        blobs.clone(),
        config.tasks.clone(),
        false,
    );
    Ok((services, runner))
}
