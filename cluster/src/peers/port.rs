//! Checks whether a peer's port refuses connections, which reveals a dead process sooner than a timeout does.
//!
//! A firewall can also refuse connections to a live process, so the result may affect speed but never safety.

use std::io;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Peers;

impl Peers {
    /// Whether a connection to the node's port is refused within `timeout`.
    pub async fn is_port_closed(&self, node: u64, timeout: Duration) -> bool {
        match self.route(node) {
            Some(route) => refuses(&route.to_string(), timeout).await,
            None => false,
        }
    }
}

async fn refuses(address: &str, patience: Duration) -> bool {
    let connected = timeout(patience, TcpStream::connect(address)).await;
    matches!(connected, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpSocket;

    use super::*;

    #[tokio::test]
    async fn silent_listener_is_not_a_refusal() {
        let timeout = Duration::from_secs(60);
        let socket = TcpSocket::new_v4().expect("create a socket");
        socket
            .bind(([127, 0, 0, 1], 0).into())
            .expect("bind a port");
        let address = socket
            .local_addr()
            .expect("the socket is bound")
            .to_string();
        assert!(refuses(&address, timeout).await);
        let _listener = socket.listen(1).expect("listen");
        assert!(!refuses(&address, timeout).await);
    }
}
