//! The handshake between a node and a guest, which is a stdio process that wants the same data directory.
//!
//! Each side sends a [`Hello`]. If both can, the guest then sends its settings and the node an [`Admission`]. Each
//! message is one line of JSON.

use std::io;
use std::sync::Arc;

use common::config::{ClientAccess, Config};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use service::Services;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;

use crate::mcp::{ClientSettings, LocalServer};

/// The version of the protocol that follows the hello. Increment it for incompatible changes.
const PROTOCOL: u32 = 1;
/// Maximum size of a message. Releases before 0.6.0 read only 4 KiB of a hello.
const LINE_BYTES_MAX: u64 = 16 << 20;

/// The message that each side sends first.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Hello {
    /// The sender's release version.
    pub version: String,
    /// The sender's process id.
    pub pid: u32,
    /// The protocol version that the sender uses after this line.
    protocol: u32,
    /// False for releases before 0.6.0.
    #[serde(default)]
    exchanges_settings: bool,
}

/// The node's answer to a guest's settings.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Admission {
    /// The connection now carries the client's MCP messages.
    Accepted {
        /// Whether the guest's code can have side effects outside the cluster.
        may_call_out: bool,
        /// The node's own access.
        node_access: Arc<ClientAccess>,
    },
    /// The connection stays silent until the node exits.
    Refused { reason: String },
}

/// The handshake failed, so the two processes cannot share a node.
#[derive(Debug, thiserror::Error)]
pub(super) enum HelloError {
    /// The other process has exited or is not a node.
    #[error("the node that holds the data directory has exited")]
    Gone(#[from] io::Error),
    /// The other process uses a different protocol version.
    #[error(
        "the data directory is held by mcp-v8 {version} (process {pid}), which cannot share it with this \
         release: stop that process, or use the same release for both"
    )]
    Protocol {
        /// The other process's release version.
        version: String,
        /// The other process's id.
        pid: u32,
    },
}

impl Hello {
    fn ours() -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            pid: std::process::id(),
            protocol: PROTOCOL,
            exchanges_settings: true,
        }
    }

    fn check_protocol(self) -> Result<Self, HelloError> {
        match self.protocol {
            PROTOCOL => Ok(self),
            _ => Err(HelloError::Protocol {
                version: self.version,
                pid: self.pid,
            }),
        }
    }
}

/// Performs the guest's side, and returns the node's messages. A node that is still starting responds once it is up.
pub(super) async fn as_guest(
    stream: &mut UnixStream,
    config: &Config,
) -> Result<(Hello, Admission), HelloError> {
    write(stream, &Hello::ours()).await?;
    let node = read::<Hello>(stream).await?.check_protocol()?;
    let settings = ClientSettings::from(config);
    let admission = if node.exchanges_settings {
        write(stream, &settings).await?;
        read(stream).await?
    } else {
        let reason = format!(
            "it runs release {}, which would ignore this client's settings",
            node.version
        );
        Admission::Refused { reason }
    };
    Ok((node, admission))
}

/// Performs the node's side. Returns the guest's hello, and its server or the reason for the refusal.
pub(super) async fn as_node(
    stream: &mut UnixStream,
    services: &Services,
) -> Result<(Hello, Result<LocalServer, String>), HelloError> {
    let guest: Hello = read(stream).await?;
    write(stream, &Hello::ours()).await?;
    let guest = guest.check_protocol()?;
    let admit = |settings| {
        LocalServer::of_guest(services.clone(), settings).map_err(|error| error.to_string())
    };
    if !guest.exchanges_settings {
        return Ok((guest, admit(ClientSettings::default())));
    }
    let settings = read(stream)
        .await
        .map_err(|error| format!("it cannot read this client's settings ({error})"));
    let server = settings.and_then(admit);
    let admission = match &server {
        Ok(server) => Admission::Accepted {
            may_call_out: server.may_call_out(),
            node_access: Arc::clone(&services.config.client_access),
        },
        Err(reason) => Admission::Refused {
            reason: reason.clone(),
        },
    };
    write(stream, &admission).await?;
    Ok((guest, server))
}

async fn write(stream: &mut UnixStream, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    stream.write_all(&line).await
}

/// The peer must not send more before it has the response, because buffered bytes are discarded.
async fn read<T: DeserializeOwned>(stream: &mut UnixStream) -> io::Result<T> {
    let mut line = String::new();
    match BufReader::new(stream.take(LINE_BYTES_MAX))
        .read_line(&mut line)
        .await?
    {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(serde_json::from_str(&line)?),
    }
}

/// Waits until the other side closes a connection that carries nothing.
pub(super) async fn closed(mut stream: UnixStream) {
    // An error also means that the other side is gone.
    let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
}
