//! Constructs a node's services and bundles them for the front ends.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use agents::code_tool::CodeTool;
use agents::{AgentParts, Agents};
use base::erased::boxed;
use base::tls::HttpCertificate;
use cluster::node::Cluster;
use common::audit::Audit;
use common::byte_budget::ByteBudget;
use common::caller::Caller;
use common::config::Config;
use egress::Egress;
use mcp_client::McpServers;
use runs::client_grants::ClientGrants;
use runs::executions::Executions;
use runs::files::Files;
use runs::packages::Packages;
use runs::ports::Ports;
use runs::readiness::Readiness;
use runs::run::{CommandSetup, Runs, RunsParts, default_limits};
use runs::templates::Templates;
use runs::tools::Tools;
use runs::workspace::Workspaces;
use sessions::Sessions;
use sessions::tags::Tags;
use stored_data::backup::Backups;
use stored_data::blobs::Blobs;
use stored_data::engines::Engines;
use stored_data::quotas::Quotas;
use stored_data::quotas::holdings::Holdings;
use supervisor::memory_budget::MemoryBudget;
use supervisor::{Options, Workers};
use tasks::Tasks;
use tasks::approvals::Approvals;
use tokio_util::sync::CancellationToken;

use super::access::Access;
use super::cache_eraser::CacheEraser;
use super::migration::{Migrator, Mover};

/// All services that a node's HTTP, MCP and gRPC front ends use. Cheap to clone.
#[derive(Clone)]
pub struct Services {
    /// The configuration.
    pub config: Arc<Config>,
    /// Whether this node is ready for requests.
    pub ready: Readiness,
    /// Cancels operations that would never end on their own: event streams and MCP calls.
    pub streams: CancellationToken,
    /// The directory that stores sessions, tasks and tags. If `None`, they are lost when the node stops.
    pub kept_in: Option<PathBuf>,
    /// The budget for requests and replies in flight.
    pub in_flight: ByteBudget,
    /// The processes that run code.
    pub workers: Workers,
    /// Egress: the network access of user code.
    pub egress: Egress,
    /// The MCP servers that user code may call.
    pub mcp_servers: McpServers,
    /// The tools of those servers.
    pub tools: Tools,
    /// This node's handle to its cluster.
    pub cluster: Cluster,
    /// Blob storage.
    pub blobs: Blobs,
    /// The engines that sessions run in.
    pub engines: Engines,
    /// The session service, or `None` on a stateless node.
    pub sessions: Option<Sessions>,
    /// The executions.
    pub executions: Executions,
    /// The files of sessions.
    pub files: Files,
    /// The kept processes of sessions, and connections to their ports.
    pub ports: Ports,
    /// The tags.
    pub tags: Tags,
    /// The templates.
    pub templates: Templates,
    /// The tasks.
    pub tasks: Tasks,
    /// The calls of tasks that wait for approval.
    pub approvals: Approvals,
    /// The coding agents.
    pub agents: Agents,
    /// Cluster backups.
    pub backups: Backups,
    /// Authentication of callers.
    pub access: Access,
    /// The certificate of the HTTP ports, which the server sets if they serve TLS.
    pub http_certificate: Option<HttpCertificate>,
    /// The webhooks whose events this node is retrying.
    pub webhook_failures: tasks::webhook::WebhookFailures,
    /// The verifier of the archive, if the node has a bucket.
    pub archive: Option<stored_data::archive::ArchiveVerifier>,
    /// The resources that each owner holds.
    pub holdings: Holdings,
    /// The audit log, or `None` if auditing is off.
    pub audit: Option<Audit>,
    pub(crate) mover: Arc<Mover>,
}

impl Services {
    /// The service that defines the code tool of the client libraries.
    pub fn code_tool(&self) -> CodeTool<'_> {
        CodeTool {
            config: &self.config,
            executions: &self.executions,
            templates: &self.templates,
            approvals: &self.approvals,
        }
    }

    /// The service that removes erased data from this node's caches.
    pub fn cache_eraser(&self) -> CacheEraser {
        CacheEraser::new(&self.executions, self.sessions.clone(), self.tools.clone())
    }

    /// The service that migrates the sessions of an engine.
    pub fn migrator(&self) -> Migrator {
        self.mover.migrator.clone()
    }

    /// Expands abbreviated heap hashes in place.
    ///
    /// # Errors
    /// A prefix is ambiguous, or the cluster cannot be read.
    #[boxed]
    pub async fn complete(
        &self,
        caller: &Caller,
        heaps: &mut [&mut Option<String>],
    ) -> Result<(), sessions::Error> {
        let Some(sessions) = &self.sessions else {
            return Ok(());
        };
        for heap in heaps.iter_mut().filter_map(|heap| heap.as_mut()) {
            sessions.complete(caller, heap).await?;
        }
        Ok(())
    }

    /// Creates the services of a node. `is_kept` is true if `directory` is persistent and false if it is temporary.
    ///
    /// # Errors
    /// Fails if the restore directory, the audit log or the HTTP client for token issuers cannot be created.
    pub fn new(
        config: Arc<Config>,
        (directory, is_kept): (&Path, bool),
        workers: Workers,
        egress: Egress,
        cluster: Cluster,
        blobs: Blobs,
        commands: Option<CommandSetup>,
    ) -> std::io::Result<Self> {
        let access = Access::new(&config.access, &cluster).map_err(std::io::Error::other)?;
        let audit = config.access.audit.as_ref().map(Audit::open).transpose()?;
        let audit = audit.map(|audit| audit.with_node(cluster.name().as_str()));
        let mcp_servers = McpServers::new(&config, &egress).map_err(std::io::Error::other)?;
        mcp_servers.store_logins_in(cluster.clone());
        mcp_servers.store_directories_in(directory.join("mcp-servers"));
        let quotas = Quotas::new(config.access.quotas.clone());
        let (here, elsewhere) = (quotas.clone(), quotas.clone());
        let stored = quotas.clone();
        cluster.set_quota_lookup(Box::new(move |owner| stored.state_quota(owner)));
        let scheduling = quotas.clone();
        cluster.share_usage(
            move || here.local_usage(),
            move |uses| elsewhere.merge_remote(uses),
            move |owner| scheduling.task_slots_max(owner),
        );
        let options = Options::new(config.run.runs_ready, config.sandbox);
        let engines = Engines::new(
            workers.clone(),
            options,
            config.sessions.engines_max,
            cluster.clone(),
            blobs.clone(),
        );
        let memory = MemoryBudget::start(config.run.memory);
        let in_flight = memory.in_flight().clone();
        for jobs in [workers.jobs(), mcp_servers.jobs(), memory.jobs()] {
            jobs.report_to(cluster.jobs());
        }
        let sessions = match config.sessions.off {
            true => None,
            false => Some(Sessions::new(
                cluster.clone(),
                engines.clone(),
                blobs.clone(),
                quotas.clone(),
                &config,
                (runs::run::largest_limits(&config.run), memory.clone()),
                directory.join("restore"),
            )?),
        };
        let run = config.run.clone();
        let kept_by = Some((cluster.clone(), blobs.clone()));
        let new_packages = {
            let egress = egress.clone();
            let kept_by = kept_by.clone();
            let (jobs, workers) = (cluster.jobs().clone(), workers.clone());
            move |config: &Config| {
                Packages::new(config, &egress, kept_by.clone()).prepared_by(
                    &jobs,
                    workers.clone(),
                    default_limits(&config.run),
                )
            }
        };
        let packages = new_packages(&config);
        let workspaces = Workspaces::new(
            &run.workspace,
            packages.clone(),
            kept_by,
            directory.to_owned(),
        );
        let mut grants = ClientGrants::new(
            Arc::clone(&config),
            workspaces.clone(),
            packages,
            Box::new(new_packages),
        );
        if is_kept && config.cluster.is_single_node() {
            grants.sync_server_access(directory)?;
        }
        let tools = Tools::new(mcp_servers.clone());
        let ready = Readiness::new();
        // A run may first move its session, and a move starts runs.
        let mover = Arc::new_cyclic(|mover: &Weak<Mover>| {
            let runs = Runs::start(RunsParts {
                workers: workers.clone(),
                memory,
                egress: egress.clone(),
                workspaces,
                config: run,
                quotas: quotas.clone(),
                cluster: Some(cluster.clone()),
                sessions: sessions.clone(),
                grants: Some(grants),
                mover: Some(mover.clone()),
                tools: Some(tools.clone()),
                commands,
            });
            let executions = Executions::new(runs, cluster.clone(), sessions.clone())
                .with_placement(&config, &ready);
            let migrator = Migrator {
                files: Files::new(executions.clone(), sessions.clone()),
                ports: Ports::new(executions.clone(), cluster.clone()),
                cluster: cluster.clone(),
                engines: engines.clone(),
                executions,
                access: access.clone(),
            };
            let audit = audit.clone();
            Mover { migrator, audit }
        });
        let executions = mover.migrator.executions.clone();
        let files = mover.migrator.files.clone();
        if config.access.keys {
            executions.runs().reserve_slots_for_key_owners(&cluster);
        }
        let tasks = Tasks::new(
            cluster.clone(),
            executions.clone(),
            blobs.clone(),
            config.tasks.clone(),
            is_kept,
        );
        let streams = CancellationToken::new();
        let parts = AgentParts {
            quotas: quotas.clone(),
            audit: audit.clone(),
            cluster: cluster.clone(),
            blobs: blobs.clone(),
            workers: workers.clone(),
            executions: executions.clone(),
            tasks: tasks.clone(),
            files: files.clone(),
            streams: streams.clone(),
        };
        let agents = Agents::new(Arc::clone(&config), parts)?;
        Ok(Self {
            approvals: Approvals::new(tasks.clone(), Arc::clone(&config)),
            ready,
            streams,
            in_flight,
            kept_in: is_kept.then(|| directory.to_owned()),
            ports: mover.migrator.ports.clone(),
            mover,
            tags: Tags::new(cluster.clone(), sessions.clone()),
            templates: Templates::new(cluster.clone(), executions.clone(), engines.clone()),
            backups: Backups::new(
                cluster.clone(),
                blobs.clone(),
                engines.clone(),
                config.backup.as_ref().map(|backup| backup.period),
            ),
            holdings: Holdings::new(cluster.clone(), quotas),
            files,
            agents,
            access,
            http_certificate: None,
            webhook_failures: tasks::webhook::WebhookFailures::default(),
            archive: None,
            audit,
            config,
            egress,
            mcp_servers,
            tools,
            workers,
            cluster,
            blobs,
            engines,
            sessions,
            executions,
            tasks,
        })
    }
}
