//! Answers health checks while the runtime that serves users is stalled.
//!
//! Normally that runtime accepts all connections, so that no request pays for a hop between threads. While it is late,
//! the health thread accepts them too, and looks at the first request of each. It answers a health check itself, and
//! hands any other connection back.

use std::io;
use std::net::{self, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::TrackerExt as _;
use base::jobs::Jobs;
use base::runtime_thread::move_socket;
use base::stalls::StallMeter;
use futures::FutureExt as _;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::either::Either;

use super::listener::{KeepAlive, Port};
use crate::api::HEALTH_PATHS;

/// The standby takes over after a stall of this length, and looks for one this often.
const STALL_MAX: Duration = Duration::from_millis(100);
/// How often the standby then looks for connections.
const ACCEPT_PERIOD: Duration = Duration::from_millis(10);
/// A client that is silent for this long is no health check.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Enough for the method and the path of a health check.
const REQUEST_START_BYTES: usize = 16;

/// The health thread's part in serving the HTTP ports. Cheap to clone.
#[derive(Clone)]
pub(super) struct Standby {
    health: Handle,
    users: Handle,
    user_stalls: StallMeter,
}

impl Standby {
    /// Stands in for the current runtime, which `user_stalls` measures.
    pub fn new(health: &Handle, user_stalls: &StallMeter) -> Self {
        Self {
            health: health.clone(),
            users: Handle::current(),
            user_stalls: user_stalls.clone(),
        }
    }

    /// Whether a new connection may have to wait long for the runtime of users.
    pub fn is_needed(&self) -> bool {
        self.user_stalls.longest(Instant::now()) >= STALL_MAX
    }

    /// Accepts connections from a non-blocking `listener` whenever that is needed, until the port closes.
    pub fn watch(&self, port: &Arc<Port>, listener: net::TcpListener, jobs: &Jobs) {
        let watching = self.clone().accept_loop(Arc::clone(port), listener);
        let watching = port.closing.clone().run_until_cancelled_owned(watching);
        let watching = port.connections.track_future(watching.map(drop));
        jobs.spawn_on(&self.health, "standby HTTP listener", watching);
    }

    /// Polls the listener, because registering it would wake this thread for every connection.
    async fn accept_loop(self, port: Arc<Port>, listener: net::TcpListener) {
        loop {
            tokio::time::sleep(STALL_MAX).await;
            while self.is_needed() {
                // The other accept loop reports errors.
                if let Ok(permit) = Arc::clone(&port.permits).try_acquire_owned()
                    && let Ok((stream, peer)) = listener.accept()
                {
                    let stream = stream.set_nonblocking(true).map(|()| stream);
                    self.take(&port, stream, peer, permit);
                    tokio::task::yield_now().await;
                } else {
                    tokio::time::sleep(ACCEPT_PERIOD).await;
                }
            }
        }
    }

    /// Takes over an accepted, non-blocking connection.
    pub fn take(
        &self,
        port: &Arc<Port>,
        stream: io::Result<net::TcpStream>,
        peer: SocketAddr,
        permit: OwnedSemaphorePermit,
    ) {
        let sorted = self.clone().sort(Arc::clone(port), stream, peer, permit);
        let _entered = self.health.enter();
        port.connections.spawn_boxed(async {
            if let Err(error) = Box::pin(sorted).await {
                tracing::debug!(%error, "a connection ended early");
            }
        });
    }

    async fn sort(
        self,
        port: Arc<Port>,
        stream: io::Result<net::TcpStream>,
        peer: SocketAddr,
        permit: OwnedSemaphorePermit,
    ) -> io::Result<()> {
        let Some((stream, client)) = port.open(TcpStream::from_std(stream?)?, peer).await else {
            return Ok(());
        };
        let mut stream = BufReader::with_capacity(REQUEST_START_BYTES, stream);
        let start = tokio::time::timeout(REQUEST_TIMEOUT, stream.fill_buf()).await;
        if is_health_check(start.unwrap_or(Ok(&[]))?) {
            // A further request could be any other.
            port.answer(stream, client, KeepAlive::No).await;
            return Ok(());
        }
        let paced = match stream.get_mut() {
            Either::Left(plain) => plain,
            Either::Right(tls) => tls.get_mut().0,
        };
        move_socket(&mut paced.socket, &self.users)?;
        let _entered = self.users.enter();
        port.connections.clone().spawn_boxed(async move {
            port.answer(stream, client, KeepAlive::Yes).await;
            drop(permit);
        });
        Ok(())
    }
}

/// Whether these are the first bytes of a health check. With a query, `/health` may survey the whole cluster.
fn is_health_check(start: &[u8]) -> bool {
    let mut words = start.splitn(3, |byte| *byte == b' ');
    match (words.next(), words.next(), words.next()) {
        (Some(b"GET" | b"HEAD"), Some(path), Some(_)) => {
            (HEALTH_PATHS.iter()).any(|known| known.as_bytes() == path)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};

    use axum::Router;
    use axum::routing::get;
    use base::runtime_thread::RuntimeThread;
    use tokio::net::TcpListener;
    use tokio_util::sync::CancellationToken;
    use tokio_util::task::TaskTracker;

    use super::*;

    #[test]
    fn only_plain_health_checks_are_recognised() {
        for start in ["GET /livez HTTP/", "HEAD /readyz HTT", "GET /health "] {
            assert!(is_health_check(start.as_bytes()), "{start}");
        }
        for start in ["", "GET /livez", "GET /health?verb", "POST /livez HTTP"] {
            assert!(!is_health_check(start.as_bytes()), "{start}");
        }
    }

    /// The test's runtime has one thread, which the client's blocking calls stall.
    #[tokio::test]
    async fn health_checks_are_answered_while_the_runtime_is_blocked() {
        let health = RuntimeThread::start("health", || {}).await.unwrap();
        let stalls = StallMeter::default();
        tokio::spawn(stalls.clone().run(STALL_MAX));
        let thread_name = get(async || format!("<{:?}>", std::thread::current().name()));
        let router = Router::new().fallback(thread_name);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let port = Port::new(
            None,
            router,
            Default::default(),
            CancellationToken::new(),
            TaskTracker::new(),
        );
        let jobs = Jobs::default();
        port.serve(listener, Standby::new(health.runtime(), &stalls), &jobs)
            .unwrap();
        tokio::task::yield_now().await;

        let send = |path: &str, headers: &str| {
            let mut stream = net::TcpStream::connect(address).unwrap();
            let request = format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n");
            stream.write_all(request.as_bytes()).unwrap();
            stream
        };
        let read = |mut stream: net::TcpStream| {
            let mut reply = String::new();
            let timeout = Duration::from_secs(30);
            stream.set_read_timeout(Some(timeout)).unwrap();
            stream.read_to_string(&mut reply).unwrap();
            reply
        };
        let other = send("/api/tags", "connection: close\r\n");
        for path in HEALTH_PATHS {
            let reply = read(send(path, ""));
            assert!(reply.ends_with(r#"<Some("health")>"#), "{reply}");
        }
        let reply = tokio::task::spawn_blocking(move || read(other));
        let reply = reply.await.unwrap();
        let here = format!("<{:?}>", std::thread::current().name());
        assert!(reply.ends_with(&here), "{reply}");
    }
}
