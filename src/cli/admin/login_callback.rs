//! Receives the address to which a browser returns after a login: on a loopback port, or pasted into the terminal.

use std::io;
use std::time::Duration;

use axum::Router;
use axum::http::{StatusCode, Uri};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use url::Url;

/// How long the browser has to read its response.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) struct CallbackListener {
    pub redirect_uri: String,
    /// `None` if the address can only be pasted.
    socket: Option<TcpListener>,
}

impl CallbackListener {
    /// Listens on a free port.
    pub async fn bind() -> io::Result<Self> {
        let socket = TcpListener::bind("127.0.0.1:0").await?;
        Ok(Self {
            redirect_uri: format!("http://{}/callback", socket.local_addr()?),
            socket: Some(socket),
        })
    }

    /// Listens on the address that the server's settings prescribe, if it differs.
    pub async fn moved_to(self, redirect_uri: &str) -> Self {
        if redirect_uri == self.redirect_uri {
            return self;
        }
        drop(self);
        let socket = bind_loopback(redirect_uri).await;
        if let Err(error) = &socket {
            eprintln!(
                "mcp-v8: cannot listen on {redirect_uri} ({error}), so you must paste the address"
            );
        }
        Self {
            redirect_uri: redirect_uri.to_owned(),
            socket: socket.ok(),
        }
    }

    /// Waits for an address with the `state` of the authorization request. Returns `None` if none can arrive.
    pub async fn receive(self, authorization_url: &str) -> Option<String> {
        let (sender, mut callbacks) = mpsc::channel(1);
        let filter = CallbackFilter {
            state: state_of(authorization_url)?,
            sender,
        };
        let stop = CancellationToken::new();
        let guard = stop.clone().drop_guard();
        let server = self
            .socket
            .map(|socket| base::erased::spawn(serve(socket, filter.clone(), stop)));
        // Not tokio's stdin, whose pending read would keep the process from exiting.
        std::thread::spawn(move || read_pasted(&filter));
        let callback = callbacks.recv().await;
        drop(guard);
        if let Some(server) = server {
            // The login does not depend on the page that the browser shows.
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, server).await;
        }
        callback
    }
}

/// Passes on the callback of this login, and ignores other requests such as that for an icon.
#[derive(Clone)]
struct CallbackFilter {
    state: String,
    sender: mpsc::Sender<String>,
}

impl CallbackFilter {
    fn offer(&self, address: &str) -> bool {
        state_of(address).as_ref() == Some(&self.state)
            && self.sender.try_send(address.to_owned()).is_ok()
    }
}

fn state_of(address: &str) -> Option<String> {
    let url = Url::parse(address).ok()?;
    let (_, state) = url.query_pairs().find(|(name, _)| name == "state")?;
    Some(state.into_owned())
}

async fn bind_loopback(redirect_uri: &str) -> io::Result<TcpListener> {
    let url = Url::parse(redirect_uri).map_err(io::Error::other)?;
    let host = match (url.scheme(), url.host_str()) {
        ("http", Some("localhost" | "127.0.0.1")) => "127.0.0.1",
        ("http", Some("[::1]")) => "::1",
        _ => return Err(io::Error::other("it is not a loopback HTTP address")),
    };
    TcpListener::bind((host, url.port().unwrap_or(80))).await
}

async fn serve(
    socket: TcpListener,
    filter: CallbackFilter,
    stop: CancellationToken,
) -> io::Result<()> {
    let router: Router = Router::new().fallback(move |uri: Uri| {
        std::future::ready(if filter.offer(&format!("http://localhost{uri}")) {
            (
                StatusCode::OK,
                "You can close this page. The terminal shows the result of the login.",
            )
        } else {
            (
                StatusCode::NOT_FOUND,
                "This address does not belong to the login in progress.",
            )
        })
    });
    axum::serve(socket, router)
        .with_graceful_shutdown(stop.cancelled_owned())
        .await
}

fn read_pasted(filter: &CallbackFilter) {
    for line in io::stdin().lines().map_while(Result::ok) {
        if filter.offer(line.trim()) {
            return;
        }
        eprintln!(
            "mcp-v8: that is not this login's callback: paste the whole address, with `code` and `state`"
        );
    }
}
