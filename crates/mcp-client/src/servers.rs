//! The node's MCP servers: access checks, tool lists and calls.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use base::jobs::Jobs;
use bytes::Bytes;
use cluster::node::Cluster;
use common::caller::{Owner, Role};
use common::config::{Config, ServerConfig, ToolsConfig};
use common::net::authorities::{CaFileError, read_ca_file};
use common::net::http_client::HttpClient;
use common::net::proxy::Proxies;
use egress::{Egress, TaskLease};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::oauth::{Authorizer, LoginPrompt, LoginStatus, LoginStore, Logout, OAuthError};
use crate::pool::Pool;
use crate::server::{Host, Server};
use crate::{
    Arguments, Catalog, Error, ErrorKind, McpMetrics, ServerStatus, ServerUser, ToolCaller,
};

/// How often idle connections are looked for.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The MCP servers that code on this node may call. Each starts on first use. Cheap to clone.
#[derive(Clone)]
pub struct McpServers(Arc<Inner>);

struct Inner {
    config: ToolsConfig,
    servers: Vec<Arc<Server>>,
    host: Arc<Host>,
    pool: Arc<Pool>,
    jobs: Jobs,
}

impl McpServers {
    /// Prepares the configured servers without starting any. Must be called on the tokio runtime.
    ///
    /// # Errors
    /// The `--net-ca` file cannot be read.
    pub fn new(config: &Config, egress: &Egress) -> Result<Self, CaFileError> {
        let ca_file = config.net.ca_file.as_deref();
        let roots = ca_file.map(|path| read_ca_file("--net-ca", path));
        let roots = roots.transpose()?.unwrap_or_default();
        let host = Arc::new(Host {
            limits: config.tools.limits,
            approve: config.tools.approve.clone(),
            secrets: Arc::clone(egress.secrets()),
            http: HttpClient::new(Proxies::from_environment(), roots),
            logins: OnceLock::new(),
            directories: Default::default(),
            metrics: McpMetrics::new(),
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
        });
        let servers = config.tools.servers.iter().cloned();
        let servers = servers.map(|config| Arc::new(Server::new(config, Arc::clone(&host))));
        let servers: Vec<_> = servers.collect();
        let pool = Arc::new(Pool::default());
        let jobs = Jobs::default();
        if !servers.is_empty() {
            let closing = close_idle(Arc::clone(&pool), host.limits.idle_timeout);
            let closing = host.stop.clone().run_until_cancelled_owned(closing);
            let closing = host.tasks.track_future(closing.map(drop));
            jobs.spawn("idle MCP servers", closing);
        }
        Ok(Self(Arc::new(Inner {
            config: config.tools.clone(),
            servers,
            host,
            pool,
            jobs,
        })))
    }

    /// The loop that closes idle connections.
    pub fn jobs(&self) -> &Jobs {
        &self.0.jobs
    }

    /// Enables OAuth logins, which the cluster stores.
    pub fn store_logins_in(&self, cluster: Cluster) {
        let key_file = self.0.config.login_key_file.clone();
        self.0
            .host
            .logins
            .get_or_init(|| LoginStore { cluster, key_file });
    }

    /// Keeps the servers' private directories under `root`, instead of in a temporary directory.
    pub fn store_directories_in(&self, root: PathBuf) {
        self.0.host.directories.root.get_or_init(|| root);
    }

    /// The owners and sessions that have private directories.
    ///
    /// # Errors
    /// The directories cannot be listed.
    pub async fn directory_users(&self) -> io::Result<Vec<ServerUser>> {
        self.0
            .host
            .with_directories(|directories| directories.users())
            .await
    }

    /// Deletes the private directories of an owner or a session.
    ///
    /// # Errors
    /// A file cannot be deleted.
    pub async fn delete_directories(&self, user: ServerUser) -> io::Result<()> {
        self.0
            .host
            .with_directories(move |directories| directories.delete(&user))
            .await
    }

    /// Starts an operator's login. `redirect_uri` applies unless the server's settings have one.
    pub fn begin_login<'a>(
        &'a self,
        server: &'a str,
        redirect_uri: &'a str,
        extra_scopes: &'a [String],
    ) -> BoxFuture<'a, Result<LoginPrompt, OAuthError>> {
        Box::pin(async move {
            let authorizer = self.authorizer(server)?;
            authorizer.begin_login(redirect_uri, extra_scopes).await
        })
    }

    /// Completes the login that this node started, given the address to which the browser returned.
    /// Returns whether the login can be refreshed.
    pub fn finish_login<'a>(
        &'a self,
        server: &'a str,
        callback_url: &'a str,
    ) -> BoxFuture<'a, Result<bool, OAuthError>> {
        Box::pin(async move { self.authorizer(server)?.finish_login(callback_url).await })
    }

    /// Deletes a login on all nodes.
    pub fn logout<'a>(&'a self, server: &'a str) -> BoxFuture<'a, Result<Logout, OAuthError>> {
        Box::pin(async move {
            let store = self.0.host.logins.get().ok_or(OAuthError::NotLoggedIn)?;
            store.logout(server, self.authorizer(server).ok()).await
        })
    }

    /// The state of a server's login on this node.
    pub fn login_status<'a>(&'a self, server: &'a str) -> BoxFuture<'a, LoginStatus> {
        Box::pin(async move {
            match self.authorizer(server) {
                Ok(authorizer) => authorizer.status().await,
                Err(_) => LoginStatus::default(),
            }
        })
    }

    fn authorizer(&self, name: &str) -> Result<Authorizer, OAuthError> {
        let server = self
            .0
            .servers
            .iter()
            .find(|server| server.config.name == name);
        let server = server.ok_or_else(|| OAuthError::UnknownServer {
            server: name.to_owned(),
        })?;
        Authorizer::of(server).ok_or(OAuthError::NotApplicable)
    }

    /// The servers' settings, and the rules and limits of `[tools]`.
    pub fn config(&self) -> &ToolsConfig {
        &self.0.config
    }

    /// The servers whose `roles` and `owners` admit the caller, sorted by name.
    pub fn allowed<'a>(
        &'a self,
        caller: &'a ToolCaller,
    ) -> impl Iterator<Item = &'a Arc<ServerConfig>> {
        let servers = self.0.config.servers.iter();
        servers.filter(|server| server.allows(&caller.owner, caller.role))
    }

    /// The tools that a server offers to the caller. Starts the server if necessary.
    ///
    /// # Errors
    /// The server is unknown, forbidden or unavailable.
    pub async fn catalog(&self, caller: &ToolCaller, server: &str) -> Result<Arc<Catalog>, Error> {
        let acquired = self.0.pool.acquire(self.find(caller, server)?, caller);
        let (ready, _) = acquired.await.map_err(|kind| error(server, kind))?;
        Ok(ready.catalog)
    }

    /// Calls a tool once, and returns its `CallToolResult` as JSON with the server's secrets redacted. Dropping the
    /// future cancels the call on the server. The request is written only while `task_lease` is held.
    ///
    /// # Errors
    /// There is no result. A tool's own failure is a result with `isError`.
    pub async fn call(
        &self,
        caller: &ToolCaller,
        server: &str,
        tool: &str,
        arguments: Arguments,
        task_lease: &TaskLease,
    ) -> Result<Bytes, Error> {
        let server = self.find(caller, server)?;
        let mut meter = CallMeter {
            server,
            started: Instant::now(),
            outcome: "cancelled",
        };
        let result = Box::pin(async {
            let (ready, lease) = self.0.pool.acquire(server, caller).await?;
            let Some(tool) = ready.catalog.get(tool) else {
                let tool = tool.to_owned();
                return Err(ErrorKind::UnknownTool { tool });
            };
            let result = ready.connection.call(tool, arguments, task_lease).await?;
            lease.record_success();
            Ok(result)
        });
        let result = result.await;
        meter.outcome = result.as_ref().map_or_else(ErrorKind::label, |_| "ok");
        result.map_err(|kind| error(&server.config.name, kind))
    }

    /// The state of every server on this node.
    pub fn status(&self) -> Vec<ServerStatus> {
        let status = |server: &Arc<Server>| {
            let (connections, is_starting) = self.0.pool.count(&server.config.name);
            server.status(connections, is_starting)
        };
        self.0.servers.iter().map(status).collect()
    }

    /// The warnings about the settings, which the servers' latest tool lists have shown.
    pub fn warnings(&self) -> Vec<String> {
        let servers = self.0.servers.iter();
        servers.flat_map(|server| server.warnings()).collect()
    }

    /// Starts every server for the owner `admin`, so that [`Self::status`] shows whether it works.
    pub async fn start_all(&self) {
        let caller = ToolCaller {
            owner: Owner::default(),
            role: Role::Admin,
            session: None,
        };
        let servers = self.0.servers.iter();
        futures::future::join_all(servers.map(|it| self.0.pool.acquire(it, &caller))).await;
    }

    /// The metrics of all servers.
    pub fn metrics(&self) -> &McpMetrics {
        &self.0.host.metrics
    }

    /// Whether a server with `per = "session"` is live for this [`ToolCaller::session`].
    pub fn has_session_server(&self, session: &str) -> bool {
        self.0.pool.has_session(session)
    }

    /// Closes the connections that match by owner and [`ToolCaller::session`], waits until their processes have
    /// ended, and deletes their private directories. Also clears all servers' retained output, which may quote any
    /// caller's arguments.
    ///
    /// # Errors
    /// A private directory cannot be deleted.
    pub async fn erase(
        &self,
        is_erased: &(dyn Fn(&Owner, Option<&str>) -> bool + Sync),
    ) -> io::Result<()> {
        for exit in self.0.pool.remove(is_erased) {
            exit.reason().await;
        }
        for server in &self.0.servers {
            server.clear_output();
        }
        for user in self.directory_users().await? {
            if is_erased(&user.owner, user.session.as_deref()) {
                self.delete_directories(user).await?;
            }
        }
        Ok(())
    }

    /// Closes all connections, and waits until all processes have ended.
    pub async fn close(&self) {
        let host = &self.0.host;
        host.stop.cancel();
        if self
            .0
            .servers
            .iter()
            .any(|server| server.oauth.is_renewing())
        {
            tracing::info!("waiting for a token refresh to finish");
        }
        host.tasks.close();
        host.tasks.wait().await;
        if let Err(error) = host
            .with_directories(|directories| directories.delete_temporary())
            .await
        {
            tracing::warn!(%error, "cannot delete the temporary directories of MCP servers");
        }
    }

    fn find(&self, caller: &ToolCaller, name: &str) -> Result<&Arc<Server>, Error> {
        match self.0.servers.iter().find(|it| it.config.name == name) {
            Some(server) if server.config.allows(&caller.owner, caller.role) => Ok(server),
            Some(_) => Err(error(name, ErrorKind::Forbidden)),
            None => Err(error(name, ErrorKind::UnknownServer)),
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.host.stop.cancel();
    }
}

fn error(server: &str, kind: ErrorKind) -> Error {
    let server = server.to_owned();
    Error { server, kind }
}

async fn close_idle(pool: Arc<Pool>, idle_timeout: Duration) {
    loop {
        tokio::time::sleep(IDLE_CHECK_INTERVAL).await;
        pool.close_idle(idle_timeout);
    }
}

/// Records a call's metrics on drop, so that cancelled calls are counted too.
struct CallMeter<'a> {
    server: &'a Server,
    started: Instant,
    outcome: &'static str,
}

impl Drop for CallMeter<'_> {
    fn drop(&mut self) {
        self.server
            .record_call(self.outcome, self.started.elapsed());
    }
}
