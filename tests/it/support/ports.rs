//! Ports for nodes whose addresses must be known before they start.

use std::net::Ipv4Addr;

use tokio::net::TcpSocket;

/// Returns a loopback port that is reserved until this process exits, so that a node can restart on it.
///
/// Linux never assigns a bound port to another socket. A node can still listen on it, because both sockets set
/// `SO_REUSEADDR` and this one does not listen.
pub fn reserve_port() -> u16 {
    let socket = TcpSocket::new_v4().expect("create a socket");
    socket.set_reuseaddr(true).expect("set SO_REUSEADDR");
    socket
        .bind((Ipv4Addr::LOCALHOST, 0).into())
        .expect("a free port");
    let port = socket.local_addr().expect("the socket is bound").port();
    std::mem::forget(socket);
    port
}
