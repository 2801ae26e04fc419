//! `mcp-v8 session forward`: listens on a local port, and passes each connection to a port of a session.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use axum::http::{Method, StatusCode};
use futures::FutureExt as _;
use futures::future::select_all;
use runs::ports::{CONNECTIONS_MAX, Pipe};
use rustix::net::sockopt::set_socket_linger;
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::protocol::Role;
use wire::ProcessListBody;

use super::Exit;
use super::exec::report_refusal;
use super::http_client::{self, Refused};
use super::server::Server;
use super::session::{parse, path};
use crate::api::{Aborted, PortSocket};

/// Time limit for the node's response, which may need a leader and another node.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// A failure is not reported again within this time, because a browser opens many connections at once.
const REPEAT_INTERVAL: Duration = Duration::from_secs(5);
/// Delay after a failed `accept`, for example when file descriptors run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// How many ports are tried to find one that is free on both loopback addresses.
const FREE_PORT_ATTEMPTS: usize = 16;

/// The argument `[LOCAL:]PORT`.
#[derive(Clone, Copy, Debug)]
pub struct PortMapping {
    /// 0 selects a free port.
    local: u16,
    remote: u16,
}

impl FromStr for PortMapping {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (local, remote) = text.split_once(':').unwrap_or((text, text));
        match (local.parse(), remote.parse()) {
            (Ok(local), Ok(remote @ 1..)) => Ok(Self { local, remote }),
            _ => Err("expected a port from 1 to 65535, such as 5173, 8000:5173 or 0:5173"),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("the server did not respond within {} s", RESPONSE_TIMEOUT.as_secs())]
struct NoResponse;

/// Forwards connections until the process is interrupted, or until a failure that no later connection could avoid.
pub async fn forward(server: &Server, session: &str, ports: PortMapping) -> anyhow::Result<Exit> {
    let mut reporter = FailureReporter::default();
    if let Err(error) = check_session(server, session, ports.remote).await {
        reporter.report(&error);
        if !is_transient_at_start(&error) {
            return Ok(Exit::CouldNotRun);
        }
    }
    let listeners = listen(ports).await?;
    let port = listeners[0].local_addr()?.port();
    // Some development servers refuse their hot-reload socket to the origin 127.0.0.1.
    let url = format!("http://localhost:{port}");
    server.print(&json!({"url": url, "port": port}), |_, out| {
        writeln!(out, "{url}")?;
        out.flush()
    })?;

    let base: Arc<str> = server.url.as_str().into();
    let route: Arc<str> = path(session, &format!("/ports/{}", ports.remote)).into();
    let mut connections = JoinSet::new();
    loop {
        let accepts = select_all(listeners.iter().map(|listener| listener.accept().boxed()));
        tokio::select! {
            (accepted, ..) = accepts, if connections.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, _)) => {
                    connections.spawn(relay(stream, Arc::clone(&base), Arc::clone(&route)).boxed());
                }
                Err(error) => {
                    reporter.report(&anyhow::Error::from(error).context("can't accept a connection"));
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(ended) = connections.join_next() => {
                if let Err(error) = ended? {
                    reporter.report(&error);
                    if is_permanent(&error) {
                        return Ok(Exit::CouldNotRun);
                    }
                }
            }
        }
    }
}

/// Checks the credential and the session's name, and warns if nothing listens on the port yet.
async fn check_session(server: &Server, session: &str, port: u16) -> anyhow::Result<()> {
    let route = path(session, "/processes");
    let request = Box::pin(http_client::call(&server.url, &route, None));
    let reply = timeout(RESPONSE_TIMEOUT, request).await;
    let reply = reply.map_err(|_| NoResponse)??;
    if !reply.status.is_success() {
        return Err(Refused(reply).into());
    }
    let ProcessListBody { processes } = parse(&reply)?;
    if !processes
        .iter()
        .any(|process| process.ports.contains(&port))
    {
        eprintln!(
            "mcp-v8: nothing in the session listens on port {port} yet; start the server in a bash run with --keep-processes"
        );
    }
    Ok(())
}

/// Listens on 127.0.0.1, and on ::1 if the machine has that address.
async fn listen(ports: PortMapping) -> anyhow::Result<Vec<TcpListener>> {
    let PortMapping { local, remote } = ports;
    let failure = || {
        format!(
            "can't listen on local port {local} (choose another with LOCAL:{remote}, or a free one with 0:{remote})"
        )
    };
    let mut attempts = 0;
    loop {
        attempts += 1;
        let ipv4 = TcpListener::bind((Ipv4Addr::LOCALHOST, local)).await;
        let ipv4 = ipv4.with_context(failure)?;
        match TcpListener::bind((Ipv6Addr::LOCALHOST, ipv4.local_addr()?.port())).await {
            Ok(ipv6) => return Ok(vec![ipv4, ipv6]),
            // `localhost` could lead to the other program.
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                if local != 0 || attempts == FREE_PORT_ATTEMPTS {
                    return Err(error).with_context(failure);
                }
            }
            Err(_) => return Ok(vec![ipv4]),
        }
    }
}

/// Passes one connection to the node.
async fn relay(mut stream: TcpStream, base: Arc<str>, route: Arc<str>) -> anyhow::Result<()> {
    stream.set_nodelay(true)?;
    // Any ending but a complete one resets the connection, so that the client cannot mistake it for the end of the data.
    set_socket_linger(&stream, Some(Duration::ZERO))?;
    let socket = timeout(RESPONSE_TIMEOUT, Box::pin(open_socket(&base, &route))).await;
    let socket = socket.map_err(|_| NoResponse)??;
    match Box::pin(socket.forward(Pipe::of_socket(&mut stream))).await {
        Ok(()) => Ok(set_socket_linger(&stream, None)?),
        // Only the local socket has the system's errors, and browsers often abandon their connections.
        Err(error) if error.raw_os_error().is_some() => Ok(()),
        Err(error) => Err(anyhow::Error::from(error).context("a connection was aborted")),
    }
}

async fn open_socket(base: &str, route: &str) -> anyhow::Result<PortSocket> {
    let key = generate_key();
    let headers = [
        ("connection", "upgrade"),
        ("upgrade", "websocket"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", key.as_str()),
    ];
    let response = http_client::open_with_headers(base, Method::GET, route, None, &headers).await?;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Err(Refused(http_client::read_reply(base, response).await?).into());
    }
    let upgraded = hyper::upgrade::on(response).await?;
    Ok(PortSocket::new(upgraded, Role::Client).await)
}

fn refusal_status(error: &anyhow::Error) -> Option<StatusCode> {
    let refused = error.downcast_ref::<Refused>();
    refused.map(|refused| refused.0.status)
}

/// Whether the first request failed for a reason that may pass, unlike a mistake in the arguments.
fn is_transient_at_start(error: &anyhow::Error) -> bool {
    let is_unreachable = matches!(
        error.downcast_ref::<http_client::Error>(),
        Some(http_client::Error::Connect { .. } | http_client::Error::Exchange { .. })
    );
    let is_busy = refusal_status(error)
        .is_some_and(|status| status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS);
    !is_permanent(error) && (is_unreachable || is_busy || error.is::<NoResponse>())
}

/// Whether every later connection would fail in the same way.
fn is_permanent(error: &anyhow::Error) -> bool {
    let aborted = error.downcast_ref::<io::Error>();
    let aborted = aborted.and_then(|error| error.get_ref()?.downcast_ref::<Aborted>());
    aborted.is_some_and(|aborted| aborted.is_access_lost)
        || http_client::is_untrusted(error)
        || matches!(
            refusal_status(error),
            Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
        )
}

/// Prints failures, without immediate repeats.
#[derive(Default)]
struct FailureReporter {
    last: Option<(String, Instant)>,
}

impl FailureReporter {
    fn report(&mut self, error: &anyhow::Error) {
        let refusal = error.downcast_ref::<Refused>();
        let text = match refusal {
            Some(refusal) => format!("{error} {:?}", refusal.0.body),
            None if error.is::<http_client::Error>() => error.to_string(),
            None => format!("{error:#}"),
        };
        if let Some((last, time)) = &self.last
            && *last == text
            && time.elapsed() < REPEAT_INTERVAL
        {
            return;
        }
        match refusal.map(|refusal| report_refusal(&refusal.0)) {
            Some(Ok(_)) => {}
            // A load balancer's response is not a problem document.
            Some(Err(_)) => eprintln!("mcp-v8: {error}"),
            None => eprintln!("mcp-v8: {text}"),
        }
        self.last = Some((text, Instant::now()));
    }
}
