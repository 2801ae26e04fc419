//! An election as soon as the lease of a leader is over whose port refuses connections.
//!
//! After the lease followers wait some more, by chance: the leader may only be slow, and they should not all stand at
//! once. A refusal tells of a dead process, and their ids give them an order. The lease is never cut short and the
//! others are asked first, so a refusal that lies takes nothing from reads, nor a leader from its majority.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::core::Core;

/// Has this node stand for election when it is its turn.
pub(super) async fn succession_loop(core: Arc<Core>) {
    let member = core.member.get().expect("a member follows");
    let heartbeat = Duration::from_millis(core.options.timings.heartbeat_ms);
    let lease = Duration::from_millis(core.options.timings.election_max_ms);
    let silence = || core.heard.silent_for().unwrap_or_default();
    loop {
        let leader = member.leader.clone().wait_known().await;
        if let Some(rest) = lease.checked_sub(silence()) {
            sleep(rest).await;
            continue;
        }
        if leader.node != member.node
            && let Some(peer) = core.peers.find(leader.node)
            && refuses(&peer.address, heartbeat).await
        {
            let voters = core.status().members.into_iter().filter(|it| it.voter);
            let before = voters.filter(|it| it.node != leader.node && it.node < member.node);
            // The others may have heard the leader a moment later.
            sleep(heartbeat / 5 + heartbeat * before.count() as u32).await;
            if member.leader.known() == Some(leader) && silence() > lease {
                tracing::debug!(leader = leader.node, "the leader refuses connections");
                if member.raft.trigger().elect(true).await.is_err() {
                    return;
                }
            }
        }
        // Once for each silence: all else is left to Raft's own times.
        while member.leader.known() == Some(leader) && silence() > lease {
            sleep(lease / 2).await;
        }
    }
}

/// Whether the machine at an address says in time that nobody listens there.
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
