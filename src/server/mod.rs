//! Wires together the listeners, workers, services and front ends, and runs them from startup to shutdown.

mod blobs;
mod certificates;
mod cluster;
mod data_directory;
mod descriptors;
mod directory_lock;
mod embedded;
mod guest_handshake;
mod guests;
mod handshake;
mod listener;
mod node;
mod paced_stream;
mod scratch;
mod secrets;
mod standby;
mod stop;
mod streams;
mod timeouts;

use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use axum::Router;
use base::jobs::Jobs;
use base::tls::HttpCertificate;
use common::byte_budget::ByteBudget;
use common::config::Config;
use futures::FutureExt as _;
use service::Services;
use tokio::net::{TcpListener, TcpSocket};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::data_directory::{DataDirectory, DirectoryInUse, DirectoryLookup};
pub(crate) use self::embedded::with_temporary_node;
use self::guests::Guests;
use self::node::Node;
use self::standby::Standby;
use self::stop::ShutdownSignal;
use crate::api;
use crate::mcp::{self, StandardClient};

/// Maximum wait, during shutdown, for responses that are still being sent after the last execution has finished.
const CONNECTIONS_CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Maximum wait at startup for a single-node cluster to become ready. After that, the node starts serving anyway.
const SINGLE_NODE_READY_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of connections that wait to be accepted. The kernel drops further attempts, and a health check among
/// them would try again only after a second.
const BACKLOG: u32 = 4096;

/// Serves until a shutdown signal arrives or the stdio client disconnects.
pub async fn run(config: Config) -> anyhow::Result<()> {
    let stop = ShutdownSignal::on_signals().context("can't listen for signals")?;
    // Bind first, to fail fast: a port that is already in use is the most common mistake.
    let http = bind(&config, config.http.http_port)?;
    let sse = bind(&config, config.http.sse_port)?;
    let certificate = certificates::load_http_certificate(&config.http)?;
    let mut client = config.http.is_off().then(|| mcp::standard_client(&config));
    let home = match &mut client {
        Some(client) => streams::relay_until_directory_is_free(&config, client, &stop).await?,
        None => match DataDirectory::find(&config).await? {
            DirectoryLookup::Home(home) => Some(home),
            DirectoryLookup::Holder(holder) => return Err(DirectoryInUse::from(holder).into()),
        },
    };
    let Some(mut home) = home else { return Ok(()) };
    // Startup can take minutes, and without a handler, a request to reload would kill the node.
    let listen_for_hangup = || signal(SignalKind::hangup()).context("can't listen for SIGHUP");
    let certificate_reloads = listen_for_hangup()?;
    let secret_reloads = listen_for_hangup()?;
    log_data_directory(&home);
    log_auth_mode(&config);
    descriptors::raise_limit();
    let http_address = http.as_ref().and_then(|it| it.local_addr().ok());
    let starting = Box::pin(Node::start(
        config,
        &home,
        http_address,
        certificate.clone(),
        &stop,
    ));
    let Some(node) = starting.await? else {
        return Ok(());
    };
    let services = &node.services;
    let credentials = services.cluster.peers().credentials().clone();
    let reloads = services.cluster.jobs().new_group();
    reloads.spawn(
        "certificate reloads",
        certificates::watch_certificates(credentials, certificate.clone(), certificate_reloads),
    );
    reloads.spawn(
        "secret reloads",
        secrets::reload_on_sighup(services.egress.clone(), secret_reloads),
    );
    let health_runtime = node.health_thread.runtime();
    let mut follow = health_runtime.spawn(cluster::track_readiness(services.clone()).boxed());
    if services.config.cluster.is_single_node() {
        // A single node depends on no peers, so wait briefly and be ready for the first request.
        let ready = async {
            services.ready.ok().await;
            node.chat_mover.finished().await;
        };
        let _ = tokio::time::timeout(SINGLE_NODE_READY_TIMEOUT, ready).await;
    }
    let guests = home
        .listener()
        .map(|listener| Guests::start(listener, services.clone()));
    let connections = Connections {
        scheme: services.config.http.scheme(),
        certificate,
        jobs: services.cluster.jobs().clone(),
        in_flight: services.in_flight.clone(),
        standby: Standby::new(health_runtime, services.cluster.user_stalls()),
        open: TaskTracker::new(),
        closing: CancellationToken::new(),
    };
    let with_api = |mcp: Router| {
        let routes = api::router(services.clone(), crate::grpc::admin(services)).merge(mcp);
        api::protect(routes, services, services.audit.clone())
    };
    connections.serve("http", http, || {
        with_api(mcp::http_router(services.clone()))
    })?;
    if let Some(address) = http_address.filter(|_| services.config.http.serves_console) {
        log_console_address(connections.scheme, address, services.access.public_url());
    }
    let mut _sse_receiver = None;
    connections.serve("sse", sse, || {
        let routes = with_api(mcp::sse_router(services.clone()));
        _sse_receiver = Some(mcp::transport::receive_forwarded_messages(
            services.executions.client_calls(),
            routes.clone(),
        ));
        routes
    })?;
    let failed = tokio::select! {
        failure = &mut follow => Some(failure.expect("the cluster watcher does not panic")),
        served = serve_until_shutdown(client.as_mut(), services.clone(), &stop) => {
            served?;
            None
        }
    };
    follow.abort();
    reloads.stop().await;
    let stop_delay = services.config.stop_delay;
    if failed.is_none() && client.is_none() && !stop_delay.is_zero() {
        // Report not ready first, so that load balancers notice, while still accepting requests they already sent.
        services.ready.begin_shutdown();
        tokio::time::sleep(stop_delay).await;
    }
    // Order matters: notify the processes that share this node first, because they can move to another node. Then
    // reject new runs before reporting not ready, so that a caller who sees that status is always rejected.
    if let Some(guests) = &guests {
        guests.stop();
    }
    // The stdio client has disconnected or asked for shutdown, so only other clients may be waiting for runs.
    let has_callers = client.is_none() || guests.as_ref().is_some_and(Guests::has_any);
    let patience = if has_callers {
        services.config.drain_timeout
    } else {
        Duration::ZERO
    };
    // First, so that no client mistakes the end of a session's sandbox for the end of its data.
    services.ports.close().await;
    let cancelled = drain(services, patience).await;
    node.runner.close().await;
    let door = match guests {
        Some(guests) => guests.close().await,
        None => None,
    };
    services.streams.cancel();
    connections.close().await;
    node.stop().await;
    // Release the directory before the socket, so that a process waiting on the socket finds the directory unlocked.
    drop(home);
    drop(door);
    tracing::info!(cancelled, "stopped");
    failed.map_or(Ok(()), |failure| Err(failure.into()))
}

/// Stops admitting executions and waits up to `timeout` for the current ones. Returns how many had to be cancelled.
async fn drain(services: &Services, timeout: Duration) -> usize {
    let runs = services.executions.runs();
    runs.begin_drain();
    services.ready.begin_shutdown();
    let stats = runs.stats();
    let (left, queued) = (stats.unfinished, stats.queued);
    tracing::info!(running = left.saturating_sub(queued), queued, "stopping");
    if left > 0 && !timeout.is_zero() {
        let (secs, s) = (timeout.as_secs(), if left == 1 { "" } else { "s" });
        tracing::warn!(
            "waiting up to {secs} s for {left} run{s}; send the signal again to exit immediately"
        );
    }
    services.executions.drained(timeout).await
}

/// The open client connections.
struct Connections {
    scheme: &'static str,
    certificate: Option<HttpCertificate>,
    jobs: Jobs,
    in_flight: ByteBudget,
    standby: Standby,
    open: TaskTracker,
    closing: CancellationToken,
}

impl Connections {
    /// Starts serving `routes` on `listener`, if there is one.
    fn serve(
        &self,
        name: &str,
        listener: Option<TcpListener>,
        routes: impl FnOnce() -> Router,
    ) -> anyhow::Result<()> {
        let Some(listener) = listener else {
            return Ok(());
        };
        announce(name, self.scheme, listener.local_addr()?);
        let port = listener::Port::new(
            self.certificate.clone(),
            routes(),
            self.in_flight.clone(),
            self.closing.clone(),
            self.open.clone(),
        );
        Ok(port.serve(listener, self.standby.clone(), &self.jobs)?)
    }

    /// Closes the connections, letting each finish its current response.
    async fn close(&self) {
        self.closing.cancel();
        self.open.close();
        let ended = tokio::time::timeout(CONNECTIONS_CLOSE_TIMEOUT, self.open.wait()).await;
        if ended.is_err() {
            let connections = self.open.len();
            tracing::debug!(connections, "timed out waiting for connections to close");
        }
    }
}

/// Logs the data directory, which is the first thing that anyone looking for the data needs.
fn log_data_directory(home: &DataDirectory) {
    let path = home.path().display();
    match home.is_persistent() {
        true => tracing::info!("data in {path}"),
        false => tracing::info!("data in {path} (temporary: deleted when this node stops)"),
    }
    if let Some(notice) = common::config::other_data_notice(home.path()) {
        tracing::info!("{notice}");
    }
}

/// Logs an address of the web console that a browser can open.
fn log_console_address(scheme: &str, address: SocketAddr, public_url: Option<&str>) {
    match public_url {
        Some(url) => tracing::info!("console at {url}/ui/"),
        None if address.ip().is_unspecified() => {
            tracing::info!("console at {scheme}://localhost:{}/ui/", address.port());
        }
        None => tracing::info!("console at {scheme}://{address}/ui/"),
    }
}

/// Logs who needs credentials.
fn log_auth_mode(config: &Config) {
    let (access, http) = (&config.access, &config.http);
    let is_served = !http.is_off() && !http.bind_host.is_loopback();
    match (&access.tokens, access.is_on()) {
        (_, false) if access.allow_anonymous => {
            tracing::info!("--allow-anonymous is set: every client that can connect is an admin");
        }
        (_, false) if is_served => {
            tracing::info!("clients on other machines need an API key (`mcp-v8 key create`)");
        }
        (_, false) => {}
        (Some(tokens), true) => tracing::info!(
            keys = access.keys,
            issuer = tokens.issuer,
            signed_with_a_secret = tokens.secret.is_some(),
            "authentication is on: callers need a token"
        ),
        (None, true) => {
            tracing::info!("authentication is on: callers need an API key (`mcp-v8 key create`)")
        }
    }
}

async fn serve_until_shutdown(
    client: Option<&mut StandardClient>,
    services: Services,
    stop: &ShutdownSignal,
) -> anyhow::Result<()> {
    let Some(client) = client else {
        stop.requested().await;
        return Ok(());
    };
    tracing::info!("serving MCP over stdio; see `mcp-v8 --help` for other transports");
    tokio::select! {
        served = mcp::serve_client(services, client) => Ok(served?),
        () = stop.requested() => Ok(()),
    }
}

fn bind(config: &Config, port: Option<u16>) -> anyhow::Result<Option<TcpListener>> {
    let Some(port) = port else { return Ok(None) };
    let address = SocketAddr::new(config.http.bind_host, port);
    let listener = listen(address).with_context(|| format!("can't listen on {address}"))?;
    Ok(Some(listener))
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Prints the "listening on" line. Users wait for it, and tests that request port 0 read the address from it.
fn announce(name: &str, scheme: &str, address: SocketAddr) {
    tracing::info!(%address, listener = name, "listening");
    // Keep serving even if standard output is closed.
    let _ = writeln!(io::stdout(), "{name}: listening on {scheme}://{address}");
}
