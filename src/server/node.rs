//! Starts a node's components in dependency order, and stops them in reverse order.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use ::cluster::node::Cluster;
use anyhow::Context as _;
use base::erased::spawn_blocking;
use base::jobs::Jobs;
use base::runtime_thread::RuntimeThread;
use base::tls::HttpCertificate;
use commands::Sandbox;
use commands::checkout::delete_leftovers;
use common::config::{Config, Machine, MemorySource, capacity, hazards};
use egress::Egress;
use python::PythonSetup;
use runs::metrics;
use runs::run::CommandSetup;
use runs::templates::start_preload;
use service::Services;
use service::cache_relief::start_cache_relief;
use service::chats::ChatMover;
use service::erasure::{start_cleaner, start_coordinator};
use service::migration::start_engine_sweep;
use stored_data::archive::Archive;
use stored_data::backup::start_schedule;
use stored_data::history_packs::Packer;
use supervisor::{Engine, Options, Workers, kernel};
use tasks::Runner;

use super::data_directory::DataDirectory;
use super::stop::ShutdownSignal;
use super::{blobs, cluster};
use crate::grpc;

/// A node's services and background jobs.
pub(super) struct Node {
    pub services: Services,
    archive: Option<Archive>,
    /// The loops that use the services, and so stop before them.
    jobs: Jobs,
    pub chat_mover: ChatMover,
    /// The task runner. Close it before the connections, so that callers still receive their tasks' results.
    pub runner: Runner,
    /// Keeps the readiness up to date, and answers health checks while the runtime of users is stalled.
    pub health_thread: RuntimeThread,
}

impl Node {
    /// Starts all components. Returns `None` if shutdown is requested while restoring from the bucket.
    pub async fn start(
        config: Config,
        home: &DataDirectory,
        http: Option<SocketAddr>,
        http_certificate: Option<HttpCertificate>,
        stop: &ShutdownSignal,
    ) -> anyhow::Result<Option<Self>> {
        // Check first, so that an unsuitable machine never joins a cluster.
        if config.sessions.off {
            kernel::check_runs().await?;
        } else {
            kernel::check_sessions().await?;
        }
        let egress = Egress::new(&config.net).context("can't set up outbound network access")?;
        let sandbox = match config.commands.clone() {
            Some(commands) => Some(Sandbox::start(commands, home.path(), egress.clone()).await?),
            None => None,
        };
        blobs::check_directory(home.path())?;
        let bucket = blobs::BucketParts::connect(&config.blobs).await?;
        let health_thread = (RuntimeThread::start("health", supervisor::request_low_latency).await)
            .context("can't start the thread for health checks")?;
        let started =
            start_workers_and_cluster(&config, home, http, bucket.as_ref(), &health_thread, stop);
        let Some((workers, cluster)) = Box::pin(started).await? else {
            return Ok(None);
        };
        let archive = bucket
            .as_ref()
            .map(|bucket| bucket.archive(&cluster, config.blobs.check_period));
        let archive = archive.transpose()?;
        let blobs = blobs::open(&config, bucket.as_ref(), &cluster, home.path())?;
        let directory = (home.path(), home.is_persistent());
        let commands = prepare_commands(sandbox, &config, home).await?;
        let services = Services::new(
            Arc::new(config),
            directory,
            workers,
            egress,
            cluster,
            blobs,
            commands,
        );
        let mut services = services.context("can't start the services")?;
        if let Some(certificate) = &http_certificate
            && let Some(url) = services
                .access
                .public_url()
                .and_then(|url| url.parse::<axum::http::Uri>().ok())
        {
            certificate.keep_host(url.host().unwrap_or_default());
        }
        services.http_certificate = http_certificate;
        services.archive = archive.as_ref().map(|archive| archive.verifier.clone());
        if let Some(sessions) = &services.sessions {
            metrics::register(|registry| sessions.metrics().register(registry))?;
        }
        metrics::register(|registry| services.tasks.metrics().register(registry))?;
        metrics::register(|registry| services.egress.metrics().register(registry))?;
        metrics::register(|registry| services.mcp_servers.metrics().register(registry))?;
        metrics::register(|registry| services.agents.models().register_metrics(registry))?;
        metrics::register(|registry| services.blobs.register_metrics(registry))?;
        metrics::register(|registry| services.backups.register_metrics(registry))?;
        let jobs = services.cluster.jobs().new_group();
        start_jobs(&jobs, &services, archive.as_ref())?;
        let node = Self {
            archive,
            chat_mover: ChatMover::start(&jobs, &services),
            jobs,
            runner: Runner::start(&services.tasks, Arc::new(services.agents.clone())),
            health_thread,
            services,
        };
        let cluster = &node.services.cluster;
        cluster.serve(grpc::routes(&node.services));
        node.services.engines.resume();
        if let Some(address) = cluster.local_address() {
            tracing::info!(%address, node = %cluster.name(), "listening for other nodes");
        }
        Ok(Some(node))
    }

    /// Stops the remaining components, each before the components that it depends on.
    pub async fn stop(self) {
        self.jobs.stop().await;
        let services = self.services;
        if let Some(sessions) = services.sessions {
            sessions.close().await;
        }
        services.mcp_servers.close().await;
        if services.kept_in.is_some() || self.archive.is_some() {
            services.engines.store_before_shutdown().await;
        }
        services.engines.close().await;
        if let Some(archive) = self.archive {
            archive.close().await;
        }
        if let Some(audit) = services.audit {
            audit.close().await;
        }
        services.cluster.shutdown().await;
        services.workers.shutdown().await;
    }
}

/// Prepares the directory for checkouts, or deletes it on a node without commands.
async fn prepare_commands(
    sandbox: Option<Sandbox>,
    config: &Config,
    home: &DataDirectory,
) -> anyhow::Result<Option<CommandSetup>> {
    let checkouts = home.path().join("checkouts");
    if let Some(sandbox) = sandbox {
        let setup = CommandSetup::new(
            sandbox,
            checkouts,
            &config.run.workspace,
            agents::has_finished,
        );
        return Ok(Some(
            setup.context("can't prepare the directory for checkouts")?,
        ));
    }
    if checkouts.exists() {
        // They hold users' files, which an erasure on this node would not find.
        let deleted = spawn_blocking(move || delete_leftovers(&checkouts)).await?;
        deleted.context(
            "can't delete the old checkouts; remove `checkouts` from the data directory",
        )?;
    }
    Ok(None)
}

fn start_jobs(jobs: &Jobs, services: &Services, archive: Option<&Archive>) -> anyhow::Result<()> {
    let (cluster, blobs, config) = (&services.cluster, &services.blobs, &services.config);
    let (egress, failures) = (&services.egress, &services.webhook_failures);
    let approvals = services.approvals.start_webhook(jobs, egress, failures);
    approvals.context("can't use the webhook in [tools]")?;
    let agents = services.agents.start_webhook(jobs, egress, failures);
    agents.context("can't use the webhook in [agents]")?;
    let history = config.sessions.history;
    let packer = Packer::start(jobs, cluster.clone(), blobs.clone(), history);
    metrics::register(|registry| packer.register_metrics(registry))?;
    let caches = services.cache_eraser();
    start_cleaner(
        jobs,
        cluster.clone(),
        blobs.clone(),
        caches,
        &packer,
        archive,
    );
    start_coordinator(jobs, cluster.clone());
    if let Some(backup) = config.backup.clone() {
        start_schedule(jobs, services.backups.clone(), backup);
    }
    services.agents.start_project_recovery(jobs);
    start_engine_sweep(jobs, services);
    start_cache_relief(jobs, services);
    let (templates, ready) = (services.templates.clone(), services.ready.clone());
    start_preload(
        jobs,
        templates,
        ready,
        config.sessions.templates.preload.clone(),
    );
    start_python(jobs, services);
    services.tools.start_sweeper(jobs, cluster.clone());
    Ok(())
}

fn start_python(jobs: &Jobs, services: &Services) {
    let Some(setup) = PythonSetup::new(
        services.executions.runs(),
        &services.config.net,
        &services.egress,
        services.config.state,
    ) else {
        return PythonSetup::withdraw(jobs, services.ready.clone(), services.cluster.clone());
    };
    setup.enable_bytecode(jobs, services.workers.clone(), services.executions.runs());
    match services.sessions.clone() {
        Some(sessions) => setup.start(
            jobs,
            services.ready.clone(),
            services.cluster.clone(),
            services.blobs.clone(),
            sessions,
            services.templates.clone(),
        ),
        None => setup.start_stateless(jobs),
    }
}

/// Starts the two slowest components. Returns `None` if shutdown is requested while restoring from the bucket.
async fn start_workers_and_cluster(
    config: &Config,
    home: &DataDirectory,
    http: Option<SocketAddr>,
    bucket: Option<&blobs::BucketParts>,
    health_thread: &RuntimeThread,
    stop: &ShutdownSignal,
) -> anyhow::Result<Option<(Workers, Cluster)>> {
    let engine = engine(config.engine_file.as_deref())?;
    let start_workers = async {
        let options = Options::new(config.run.runs_ready, config.sandbox);
        let workers = Workers::start(Arc::clone(&engine), options).await;
        workers
            .inspect(|workers| log_startup(config, workers))
            .context("can't start V8")
    };
    let start_cluster = async {
        let outside = bucket.and_then(blobs::BucketParts::archive_wait);
        cluster::start(config, home, http, &engine, outside, health_thread).await
    };
    // A node that cannot run code must not join others or restore a bucket. Without either, the order does not matter.
    if config.cluster.is_single_node() && config.cluster.listen.is_none() && bucket.is_none() {
        let (cluster, workers) = tokio::join!(start_cluster, start_workers);
        if let (Ok(cluster), Err(_)) = (&cluster, &workers) {
            cluster.shutdown().await;
        }
        return Ok(Some((workers?, cluster?)));
    }
    let workers = start_workers.await?;
    if let Some(bucket) = bucket {
        // The restore may wait for other nodes. If it is interrupted, it starts over at the next startup.
        tokio::select! {
            restored = bucket.restore(&config.cluster, home) => restored?,
            () = stop.requested() => {
                workers.shutdown().await;
                return Ok(None);
            }
        }
    }
    Ok(Some((workers, start_cluster.await?)))
}

/// Loads the node's engine from `file`, or the built-in engine if there is no file.
fn engine(file: Option<&Path>) -> anyhow::Result<Arc<Engine>> {
    let Some(file) = file else {
        return Engine::embedded(embedded_engine::built()).context("can't load the engine");
    };
    let bytes = std::fs::read(file);
    let bytes = bytes.with_context(|| format!("can't read {}", file.display()))?;
    Engine::from_file_bytes(&bytes).with_context(|| format!("can't use {}", file.display()))
}

fn log_startup(config: &Config, workers: &Workers) {
    let report = workers.sandbox_report();
    let (active, missing): (Vec<_>, Vec<_>) = report.layers.iter().partition(|layer| layer.active);
    let names = |layers: &[&worker_protocol::LayerReport]| {
        layers
            .iter()
            .map(|layer| layer.name.as_str())
            .collect::<Vec<_>>()
            .join(" ")
    };
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        commit = built_from::COMMIT,
        v8 = report.v8_version,
        sandbox = names(&active),
        runs_max = config.run.runs_max,
        runs_ready = config.run.runs_ready,
        queue_max = config.run.queue_max,
        memory_mb = config.run.limits.memory_mb.default,
        "started"
    );
    for layer in missing {
        tracing::warn!(
            layer = layer.name,
            reason = layer.detail,
            "a sandbox layer is not active"
        );
    }
    for warning in &config.tools.warnings {
        tracing::warn!("{warning}");
    }
    warn_of_memory_risks(config);
    for hazard in hazards() {
        tracing::warn!(
            setting = hazard.setting,
            remedy = hazard.remedy,
            "{}",
            hazard.effect
        );
    }
}

fn warn_of_memory_risks(config: &Config) {
    let machine = Machine::read().with_setting(config.run.memory);
    let runs_mb = config.run.runs_max as u64 * config.run.limits.memory_mb.default;
    let safe_mb = capacity::safe_run_memory_mb(&machine, config.run.kept_bytes_max);
    if runs_mb > safe_mb {
        tracing::warn!(
            runs_mb,
            safe_mb,
            "runs that reach their memory limits will not all fit, and some will be stopped; lower --runs-max or --memory-mb"
        );
    }
    if machine.memory_from == MemorySource::Machine
        && std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
    {
        tracing::warn!(
            "this pod has no memory limit, so the node sizes itself for the whole machine; set resources.limits.memory"
        );
    }
}
