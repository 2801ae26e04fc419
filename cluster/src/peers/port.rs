//! A refused connection tells of a dead process sooner than silence does. A firewall can say the same of one that lives, so
//! nothing but speed may rest on it.

use std::io;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Peers;

impl Peers {
    /// Whether the machine of a node says in time that nobody listens at its port.
    pub async fn is_port_closed(&self, node: u64, patience: Duration) -> bool {
        match self.find(node) {
            Some(member) => refuses(&member.address, patience).await,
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
    async fn who_listens_and_says_nothing_does_not_refuse() {
        let patience = Duration::from_secs(60);
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
        let address = socket.local_addr().expect("bound").to_string();
        assert!(refuses(&address, patience).await);
        let _listener = socket.listen(1).expect("it listens");
        assert!(!refuses(&address, patience).await);
    }
}
