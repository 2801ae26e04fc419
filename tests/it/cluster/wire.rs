//! TCP proxies between the nodes of a fleet. Every connection passes through one, and can be cut or delayed by source
//! and destination node.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// The number of reads that a slow link holds in one direction.
const DELAYED_READS_MAX: usize = 64;

/// How a link treats the data sent over it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Link {
    Open,
    /// No data passes, and neither side gets an error.
    Cut,
    /// All data is delayed, occasionally by a long time, to simulate packet loss and retransmission.
    Lossy,
    /// All data arrives this much later.
    Slow(Duration),
}

/// What a firewall does to the connections that one node opens to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Block {
    /// Connections stay open but carry no data.
    Drop,
    /// Connections are closed immediately.
    Reset,
}

type Links = watch::Sender<HashMap<(usize, usize), Link>>;

struct Shared {
    links: Links,
    /// Firewall rules, keyed by the connecting node and the listening node.
    blocks: watch::Sender<HashMap<(usize, usize), Block>>,
    /// The port that each node's proxy forwards to.
    targets: Mutex<HashMap<usize, u16>>,
    /// The process id of each node.
    processes: Mutex<HashMap<usize, u32>>,
}

pub struct NodeProxies {
    shared: Arc<Shared>,
    ports: Vec<u16>,
    _tasks: JoinSet<()>,
}

impl NodeProxies {
    pub async fn new(count: usize) -> Self {
        let shared = Arc::new(Shared {
            links: watch::Sender::new(HashMap::new()),
            blocks: watch::Sender::new(HashMap::new()),
            targets: Mutex::default(),
            processes: Mutex::default(),
        });
        let (mut ports, mut tasks) = (Vec::new(), JoinSet::new());
        for index in 0..count {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
            ports.push(listener.local_addr().expect("the listener is bound").port());
            tasks.spawn(accept(listener, index, Arc::clone(&shared)));
        }
        Self {
            shared,
            ports,
            _tasks: tasks,
        }
    }

    pub fn ports(&self) -> Vec<u16> {
        self.ports.clone()
    }

    pub fn set_target_port(&self, index: usize, port: u16) {
        self.shared
            .targets
            .lock()
            .expect("the lock is not poisoned")
            .insert(index, port);
    }

    pub fn register_process(&self, index: usize, pid: u32) {
        self.shared
            .processes
            .lock()
            .expect("the lock is not poisoned")
            .insert(index, pid);
    }

    /// Sets the state of all links from and to a node.
    pub fn set(&self, node: usize, link: Link) {
        let count = self.ports.len();
        self.shared.links.send_modify(|links| {
            for other in (0..count).filter(|other| *other != node) {
                links.insert((node, other), link);
                links.insert((other, node), link);
            }
        });
    }

    /// Sets the state of the data that flows from `from` to `to`, whichever of them opened the connection.
    pub fn set_direction(&self, from: usize, to: usize, link: Link) {
        self.shared.links.send_modify(|links| {
            links.insert((from, to), link);
        });
    }

    /// Blocks the connections that `from` opens to `to`. Those that `to` opens are not affected.
    pub fn block(&self, from: usize, to: usize, block: Block) {
        self.shared.blocks.send_modify(|blocks| {
            blocks.insert((from, to), block);
        });
    }

    pub fn heal(&self) {
        self.shared.blocks.send_modify(HashMap::clear);
        self.shared.links.send_modify(HashMap::clear);
    }
}

async fn accept(listener: TcpListener, to: usize, shared: Arc<Shared>) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((inbound, from)) = listener.accept().await else {
            return;
        };
        let shared = Arc::clone(&shared);
        connections.spawn(async move {
            let Some(source) = source(&shared, from) else {
                return;
            };
            let port = shared
                .targets
                .lock()
                .expect("the lock is not poisoned")
                .get(&to)
                .copied();
            let Ok(outbound) =
                TcpStream::connect(("127.0.0.1", port.expect("the proxy has a target"))).await
            else {
                return;
            };
            for stream in [&inbound, &outbound] {
                let _ = stream.set_nodelay(true);
            }
            let (from_caller, to_caller) = inbound.into_split();
            let (from_callee, to_callee) = outbound.into_split();
            let (links, way) = (&shared.links, (source, to));
            let there = pin!(pump(from_caller, to_callee, links.subscribe(), way));
            let back = pin!(pump(
                from_callee,
                to_caller,
                links.subscribe(),
                (to, source)
            ));
            let mut blocks = shared.blocks.subscribe();
            // When either direction ends, close the whole connection.
            tokio::select! {
                biased;
                _ = blocks.wait_for(|blocks| blocks.contains_key(&way)) => {}
                () = there => return,
                () = back => return,
            }
            // Keep the sockets open for as long as the connection's traffic is silently dropped.
            let _ = blocks
                .wait_for(|it| it.get(&way) != Some(&Block::Drop))
                .await;
        });
    }
}

async fn pump(
    from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    links: watch::Receiver<HashMap<(usize, usize), Link>>,
    way: (usize, usize),
) {
    let (sender, mut delayed) = mpsc::channel(DELAYED_READS_MAX);
    let read = async {
        read_link(from, sender, links, way).await;
        // The data that is still on its way must arrive before the connection closes.
        std::future::pending().await
    };
    let write = async {
        while let Some((due, bytes)) = delayed.recv().await {
            if due > Instant::now() {
                sleep_until(due).await;
            }
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = read => {}
        () = write => {}
    }
}

/// Passes on what the link lets through, with the time at which it arrives.
async fn read_link(
    mut from: OwnedReadHalf,
    to: mpsc::Sender<(Instant, Vec<u8>)>,
    mut links: watch::Receiver<HashMap<(usize, usize), Link>>,
    way: (usize, usize),
) {
    let mut bytes = vec![0; 64 << 10];
    loop {
        let count = match from.read(&mut bytes).await {
            Ok(0) | Err(_) => return,
            Ok(count) => count,
        };
        let link_of = |links: &HashMap<_, _>| links.get(&way).copied().unwrap_or(Link::Open);
        if links
            .wait_for(|links| link_of(links) != Link::Cut)
            .await
            .is_err()
        {
            return;
        }
        if link_of(&links.borrow_and_update()) == Link::Lossy {
            // Wait for a random delay, or until the link's state changes.
            let draw = getrandom::u32().unwrap_or_default();
            let late = if draw.is_multiple_of(50) {
                400
            } else {
                u64::from(draw % 30)
            };
            let _ = tokio::time::timeout(
                Duration::from_millis(late),
                links.wait_for(|links| link_of(links) != Link::Lossy),
            )
            .await;
        }
        let due = match link_of(&links.borrow()) {
            Link::Slow(delay) => Instant::now() + delay,
            Link::Open | Link::Cut | Link::Lossy => Instant::now(),
        };
        if to.send((due, bytes[..count].to_vec())).await.is_err() {
            return;
        }
    }
}

/// Returns the index of the node whose process opened the connection from `from`.
fn source(shared: &Shared, from: SocketAddr) -> Option<usize> {
    let inode = inode_of(from.port())?;
    let wanted = format!("socket:[{inode}]");
    let processes = shared
        .processes
        .lock()
        .expect("the lock is not poisoned")
        .clone();
    processes.into_iter().find_map(|(index, pid)| {
        let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd")).ok()?;
        let has = descriptors.flatten().any(|descriptor| {
            std::fs::read_link(descriptor.path()).is_ok_and(|to| to.as_os_str() == wanted.as_str())
        });
        has.then_some(index)
    })
}

fn inode_of(port: u16) -> Option<u64> {
    let table = std::fs::read_to_string("/proc/net/tcp").ok()?;
    let local = format!("0100007F:{port:04X}");
    table.lines().find_map(|line| {
        let fields: Vec<_> = line.split_whitespace().collect();
        (fields.get(1) == Some(&local.as_str())).then(|| fields.get(9)?.parse().ok())?
    })
}
