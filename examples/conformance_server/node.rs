//! A node that is a cluster of its own, in a directory that goes with it.

use std::{
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Context;
use cluster::node::{Cluster, Options as ClusterOptions};
use mcp_v8::{
    config::{Config, QuotasConfig},
    outside::Gate,
    service::{
        Services,
        blobs::Blobs,
        executions::Executions,
        quotas::Quotas,
        run::Runs,
        tasks::{Runner, Tasks},
    },
    storage::LocalBlobs,
    workers::{Engine, Options, Workers},
};

/// A task may ask for so much console output when it is made, and not when it is to run.
pub const TAKEN_OUTPUT_BYTES: u64 = 1 << 40;
/// It forms its cluster within this time.
const FORMED: Duration = Duration::from_secs(20);

/// Starts one, and gives what its handlers work with. Its tasks run for as long as the runner lives.
pub async fn start(config: Arc<Config>, directory: &Path) -> anyhow::Result<(Services, Runner)> {
    let options = Options::new(config.run.runs_ready, config.sandbox);
    let workers = Workers::start(Engine::embedded()?, options).await?;
    let cluster = Cluster::start(ClusterOptions::single(directory.to_owned())).await?;
    let node = cluster.member(Instant::now() + FORMED).await;
    let node = node.context("the node forms no cluster")?;
    let blobs = LocalBlobs::open(&directory.join("blobs"))?;
    let blobs = Blobs::on_nodes(blobs, cluster.clone(), config.blobs.check_period);
    let gate = Gate::new(&config.net)?;
    let mut services = Services::new(config, (directory, false), workers, gate, cluster, blobs)?;
    services.executions.runs().set_node(node);
    let runner = Runner::start(&services.tasks);
    // As in a cluster of nodes with different bounds: who takes a task allows more than who runs it.
    let Services {
        config,
        workers,
        gate,
        cluster,
        blobs,
        sessions,
        ..
    } = &services;
    let mut generous = config.run.clone();
    generous.limits.output_bytes.max = TAKEN_OUTPUT_BYTES;
    let (own, life) = (Some(cluster.clone()), cluster.incarnation());
    let generous = Runs::start(
        workers.clone(),
        gate.clone(),
        services.executions.runs().workspaces().clone(),
        generous,
        Quotas::new(QuotasConfig::default()),
        own,
        life,
    );
    generous.set_node(node);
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
