//! Building blocks for outgoing connections: trusted certificates, proxies and a plain HTTP client.

pub mod authorities;
pub mod certificate;
pub mod http_client;
pub mod keepalive;
pub mod proxy;
