//! An outbound HTTP/1 or HTTP/2 connection.

use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::http::header::{HOST, PROXY_AUTHORIZATION};
use axum::http::uri::Authority;
use axum::http::{HeaderValue, Request, Response, StatusCode, Uri, response};
use base::erased;
use futures::FutureExt as _;
use futures::future::poll_fn;
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::io::AsyncReadExt as _;
use tokio::time::{Duration, Instant};

use super::connect::Transport;
use super::fault;
use super::upload::Upload;
use crate::Failure;

/// Maximum response bytes buffered per HTTP/2 stream for a script that reads slowly. The connection window is much
/// larger, so that a few unread responses do not stall the other streams.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 256 << 20;
/// Maximum request bytes buffered for a host that reads slowly.
const SEND_BYTES: usize = 256 << 10;
/// Maximum number of response headers. This is more than most hosts send; hyper's default is 100.
const HEADERS_MAX: usize = 512;
/// Interval of keep-alive pings on a silent HTTP/2 connection.
const PING_INTERVAL: Duration = Duration::from_secs(20);

type Driver = http1::Connection<TokioIo<Transport>, Upload>;

/// The full target of a request. Which parts are sent depends on the HTTP version and on whether a proxy is used.
pub struct Target {
    pub uri: Uri,
    /// The `Host` header, which the script may have set to something other than the URL's host.
    pub host: HeaderValue,
}

impl Target {
    fn with_host(&self) -> Uri {
        let mut parts = self.uri.clone().into_parts();
        let host = Authority::try_from(self.host.as_bytes()).ok();
        parts.authority = host.or(parts.authority);
        Uri::from_parts(parts).unwrap_or_else(|_| self.uri.clone())
    }
}

/// An HTTP connection, idle or in use.
pub struct Connection {
    pub idle_since: Instant,
    link: Link,
}

enum Link {
    /// HTTP/1: one request at a time. The requester drives the connection, so dropping the request closes it.
    Lone {
        sender: http1::SendRequest<Upload>,
        driver: Box<Driver>,
        /// Set if the peer is a forward proxy. The inner value is the `Proxy-Authorization` header, if any.
        forward: Option<Option<HeaderValue>>,
    },
    /// HTTP/2: concurrent requests. The connection closes when its last handle is dropped.
    Shared {
        sender: http2::SendRequest<Upload>,
        /// The host's limit on concurrent streams. Each handle holds a reference, as does the connection's task.
        streams_max: Arc<AtomicUsize>,
    },
}

impl Connection {
    /// Performs the HTTP handshake. `bytes_max` limits the size of response headers.
    ///
    /// # Errors
    /// The handshake fails or the connection is lost.
    pub async fn begin(
        wire: Transport,
        is_http2: bool,
        forward: Option<Option<HeaderValue>>,
        bytes_max: usize,
    ) -> Result<Self, Failure> {
        let failed = |error| fault::of_http(&error, bytes_max);
        let wire = TokioIo::new(wire);
        let link = if is_http2 {
            let (sender, mut driver) = http2::Builder::new(TokioExecutor::new())
                .timer(TokioTimer::new())
                .initial_stream_window_size(STREAM_WINDOW_BYTES)
                .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
                .max_send_buf_size(SEND_BYTES)
                .max_header_list_size(u32::try_from(bytes_max).unwrap_or(u32::MAX))
                .keep_alive_interval(PING_INTERVAL)
                .handshake(wire)
                .await
                .map_err(failed)?;
            let streams_max = Arc::new(AtomicUsize::new(driver.current_max_send_streams()));
            let shared_max = Arc::clone(&streams_max);
            // The result is dropped because each request on the connection receives the error itself.
            erased::spawn(poll_fn(move |context| {
                let is_over = Pin::new(&mut driver).poll(context);
                shared_max.store(driver.current_max_send_streams(), Ordering::Relaxed);
                is_over.map(drop)
            }));
            Link::Shared {
                sender,
                streams_max,
            }
        } else {
            let (sender, driver) = http1(bytes_max).handshake(wire).await.map_err(failed)?;
            Link::Lone {
                sender,
                driver: Box::new(driver),
                forward,
            }
        };
        Ok(Self {
            idle_since: Instant::now(),
            link,
        })
    }

    /// Whether the connection supports concurrent requests.
    pub fn is_shared(&self) -> bool {
        matches!(self.link, Link::Shared { .. })
    }

    /// Returns another handle to an HTTP/2 connection, if the host's stream limit allows one more request.
    pub fn share(&self) -> Option<Self> {
        let Link::Shared {
            sender,
            streams_max,
        } = &self.link
        else {
            return None;
        };
        // Two references are not requests: the connection's task and the pool's handle.
        if Arc::strong_count(streams_max) - 2 >= streams_max.load(Ordering::Relaxed) {
            return None;
        }
        Some(Self {
            idle_since: self.idle_since,
            link: Link::Shared {
                sender: sender.clone(),
                streams_max: Arc::clone(streams_max),
            },
        })
    }

    /// Whether the connection can accept another request.
    pub fn is_open(&mut self) -> bool {
        match &mut self.link {
            Link::Lone { sender, driver, .. } => {
                let is_open = driver.as_mut().now_or_never().is_none();
                is_open && sender.is_ready()
            }
            Link::Shared { sender, .. } => sender.is_ready(),
        }
    }

    /// Sends a request and waits for the response head.
    ///
    /// # Errors
    /// No response arrives. If none of the request was sent, the error contains the request.
    pub async fn send(
        &mut self,
        mut request: Request<Upload>,
        target: &Target,
    ) -> Result<Response<Incoming>, TrySendError<Request<Upload>>> {
        match &mut self.link {
            Link::Lone {
                sender,
                driver,
                forward,
            } => {
                *request.uri_mut() = match forward {
                    Some(_) => target.uri.clone(),
                    None => origin_form(&target.uri),
                };
                request.headers_mut().insert(HOST, target.host.clone());
                if let Some(Some(authorization)) = forward {
                    let headers = request.headers_mut();
                    headers.insert(PROXY_AUTHORIZATION, authorization.clone());
                }
                let answer = sender.try_send_request(request);
                drive(driver, answer).await
            }
            Link::Shared { sender, .. } => {
                // HTTP/2 carries the host in the `:authority` pseudo-header.
                request.headers_mut().remove(HOST);
                *request.uri_mut() = target.with_host();
                sender.try_send_request(request).await
            }
        }
    }

    /// Drives the connection while `work` consumes the response body.
    pub async fn drive_while<T>(&mut self, work: impl Future<Output = T>) -> T {
        match &mut self.link {
            Link::Lone { driver, .. } => drive(driver, work).await,
            Link::Shared { .. } => work.await,
        }
    }
}

/// Sends an upgrade or `CONNECT` request. Also returns the raw stream if `is_switched` accepts the response status.
///
/// # Errors
/// The connection fails or the response is invalid.
pub async fn send_upgrade(
    wire: Transport,
    request: Request<Upload>,
    header_bytes_max: usize,
    is_switched: impl Fn(StatusCode) -> bool,
) -> hyper::Result<(response::Parts, Option<Transport>)> {
    let (mut sender, mut driver) = http1(header_bytes_max)
        .handshake(TokioIo::new(wire))
        .await?;
    let mut answer = pin!(sender.send_request(request));
    let mut is_over = false;
    let head = poll_fn(|context| {
        if !is_over {
            is_over = driver.poll_without_shutdown(context).is_ready();
        }
        answer.as_mut().poll(context)
    });
    let head = head.await?.into_parts().0;
    if !is_switched(head.status) {
        return Ok((head, None));
    }
    if !is_over {
        poll_fn(|context| driver.poll_without_shutdown(context)).await?;
    }
    let parts = driver.into_parts();
    let wire = parts.io.into_inner();
    // The peer may already have sent bytes of the new protocol.
    let wire: Transport = match parts.read_buf.is_empty() {
        true => wire,
        false => {
            let (reader, writer) = tokio::io::split(wire);
            let buffered = io::Cursor::new(parts.read_buf);
            Box::new(tokio::io::join(buffered.chain(reader), writer))
        }
    };
    Ok((head, Some(wire)))
}

fn http1(header_bytes_max: usize) -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .max_header_size(header_bytes_max)
        .max_headers(HEADERS_MAX);
    builder
}

async fn drive<T>(driver: &mut Driver, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    let mut is_over = false;
    poll_fn(|context| {
        if !is_over {
            // The result is dropped because the pending request receives any error itself.
            is_over = Pin::new(&mut *driver).poll(context).is_ready();
        }
        work.as_mut().poll(context)
    })
    .await
}

pub fn origin_form(uri: &Uri) -> Uri {
    let path = uri.path_and_query().cloned();
    path.map_or_else(|| Uri::from_static("/"), Uri::from)
}
