//! Settings for the HTTP listeners.

use std::net::{IpAddr, Ipv4Addr};

use base::tls::HttpTlsFiles;

/// The HTTP listeners, and the hosts and origins that they accept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpConfig {
    /// The address to listen on.
    pub bind_host: IpAddr,
    /// The port for the API and MCP; 0 picks a free port. If neither this nor `sse_port` is set, the server speaks
    /// MCP over stdio.
    pub http_port: Option<u16>,
    /// The port for the legacy MCP transport, `/sse` and `/message`.
    pub sse_port: Option<u16>,
    /// The certificate with which both ports serve TLS, or `None` for plain HTTP.
    pub tls: Option<HttpTlsFiles>,
    /// Names accepted in the `Host` header of a request without credentials, in addition to loopback names; `*` allows all.
    pub allowed_hosts: Vec<String>,
    /// Accepted browser origins; `*` allows all. If the list is empty, only same-origin requests and requests without
    /// an `Origin` header are served.
    pub allowed_origins: Vec<String>,
    /// Maximum size of a request body, in bytes.
    pub body_bytes_max: usize,
    /// Whether the web console is served at `/ui`.
    pub serves_console: bool,
}

impl HttpConfig {
    /// The URL scheme of the listeners.
    pub fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    /// Whether there is no HTTP listener, so that the server uses only stdio.
    pub fn is_off(&self) -> bool {
        self.http_port.is_none() && self.sse_port.is_none()
    }
}

impl Default for HttpConfig {
    fn default() -> Self {
        Self {
            bind_host: IpAddr::V4(Ipv4Addr::LOCALHOST),
            http_port: None,
            sse_port: None,
            tls: None,
            allowed_hosts: Vec::new(),
            allowed_origins: Vec::new(),
            // Enough for 16 MiB of base64-encoded `files` plus the rest of the request.
            body_bytes_max: 24 << 20,
            serves_console: true,
        }
    }
}
