//! The links between the machines. turmoil provides the sockets and TCP, and this module carries the packets.
//!
//! It also retransmits them, because turmoil's own timer counts steps instead of time, and its TCP does not acknowledge
//! a duplicate. As in real TCP, a lost packet holds up its connection until a retry succeeds, and the delay between
//! retries doubles.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use fastrand::Rng;
use turmoil_net::{
    EnterGuard, HostId, KernelConfig, Net, NetstatEntry, NetstatState, Packet, TcpFlags,
    TcpSegment, Transport,
};

use crate::plan::chance;
use crate::trace;

/// The cluster port of every node.
pub const PORT: u16 = 7000;
/// Linux's minimum retransmission timeout.
const RETRY_MS_MIN: u64 = 200;
const RETRY_MS_MAX: u64 = 6400;
/// The largest payload that passes a link with a wrong MTU.
const SMALL_PAYLOAD_BYTES: usize = 1400;
/// Large enough for the window never to close. turmoil does not probe a closed one.
const RECEIVE_BUFFER_BYTES: usize = 64 << 20;

/// The host name of a machine.
pub fn name_of(machine: usize) -> String {
    format!("n{}", machine + 1)
}

fn ip_of(machine: usize) -> IpAddr {
    Ipv4Addr::new(192, 168, 0, machine as u8 + 1).into()
}

/// A set of machines.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Machines(u8);

impl Machines {
    pub const ALL: Self = Self(u8::MAX);

    pub fn only(machine: usize) -> Self {
        Self(1 << machine)
    }

    pub fn contains(self, machine: usize) -> bool {
        self.0 & (1 << machine) != 0
    }

    pub fn others(self) -> Self {
        Self(!self.0)
    }
}

impl FromIterator<usize> for Machines {
    fn from_iter<Iter: IntoIterator<Item = usize>>(machines: Iter) -> Self {
        Self(
            machines
                .into_iter()
                .fold(0, |set, machine| set | 1 << machine),
        )
    }
}

impl fmt::Debug for Machines {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.contains(7) {
            return write!(formatter, "all but {:?}", self.others());
        }
        let names = (0..8)
            .filter(|machine| self.contains(*machine))
            .map(name_of);
        write!(formatter, "[{}]", names.collect::<Vec<_>>().join(" "))
    }
}

/// What a faulty link does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    DropsAll,
    DropsPercent(u32),
    DropsLargePackets,
    DelaysMs(u64),
    /// A firewall drops the packets for the cluster port. Connections in the other direction still work.
    BlocksPort,
    /// A firewall resets them instead, so a live process looks dead.
    RefusesPort,
}

/// A fault of the links from some machines to others.
#[derive(Clone, Copy, Debug)]
pub struct Impairment {
    pub from: Machines,
    pub to: Machines,
    pub effect: Effect,
    pub begins_ms: u64,
    pub ends_ms: u64,
}

/// One direction of a connection: the source and the destination, each a machine and a port.
type FlowId = ((usize, u16), (usize, u16));

/// The packets of a flow that wait behind a lost one.
struct Backlog {
    packets: VecDeque<Packet>,
    retry_at_ms: u64,
    retry_delay_ms: u64,
}

enum Fate {
    ArrivesAfterMs(u64),
    Lost,
    Refused,
}

/// All links, and the packets on them.
pub struct Network {
    sockets: EnterGuard,
    rng: Rng,
    latency_ms_max: u64,
    pub impairments: Vec<Impairment>,
    /// The machines that are off or suspended, and so neither send nor receive.
    pub silent: Machines,
    /// By time of arrival and then of departure.
    in_flight: BTreeMap<(u64, u64), Packet>,
    departures: u64,
    last_arrival_ms: BTreeMap<FlowId, u64>,
    backlogs: BTreeMap<FlowId, Backlog>,
}

fn segment(packet: &Packet) -> &TcpSegment {
    match &packet.payload {
        Transport::Tcp(segment) => segment,
        Transport::Udp(_) => unreachable!("the cluster uses only TCP"),
    }
}

fn flow_of(packet: &Packet) -> FlowId {
    let machine = |ip| {
        (0..8)
            .find(|machine| ip_of(*machine) == ip)
            .expect("the address is a machine's")
    };
    let segment = segment(packet);
    (
        (machine(packet.src), segment.src_port),
        (machine(packet.dst), segment.dst_port),
    )
}

impl Network {
    /// Creates the network, and returns it with the id of each machine's socket table.
    pub fn new(machines: usize, latency_ms_max: u64, rng: Rng) -> (Self, Vec<HostId>) {
        let config = KernelConfig::default()
            .retx_threshold(u32::MAX)
            .recv_buf_cap(RECEIVE_BUFFER_BYTES);
        let mut net = Net::with_config(config);
        let add = |machine| {
            let name = name_of(machine);
            assert_eq!(net.lookup(&name), ip_of(machine));
            net.add_host(name.as_str())
        };
        let hosts = (0..machines).map(add).collect();
        let network = Self {
            sockets: net.enter(),
            rng,
            latency_ms_max,
            impairments: Vec::new(),
            silent: Machines::default(),
            in_flight: BTreeMap::new(),
            departures: 0,
            last_arrival_ms: BTreeMap::new(),
            backlogs: BTreeMap::new(),
        };
        (network, hosts)
    }

    /// The time at which the next packet arrives.
    pub fn next_arrival_ms(&self) -> Option<u64> {
        self.in_flight
            .keys()
            .next()
            .map(|(arrival_ms, _)| *arrival_ms)
    }

    /// Delivers the packets that are due, and sends those that the machines have written.
    pub fn advance(&mut self, now_ms: u64) {
        self.impairments
            .retain(|impairment| impairment.ends_ms > now_ms);
        while let Some(entry) = self
            .in_flight
            .first_entry()
            .filter(|entry| entry.key().0 <= now_ms)
        {
            let packet = entry.remove();
            trace::digest(&now_ms.to_le_bytes());
            trace::digest(&segment(&packet).payload);
            if !resets_handshake(&packet) {
                self.sockets.deliver(packet);
            }
        }
        let due = self
            .backlogs
            .extract_if(.., |_, backlog| backlog.retry_at_ms <= now_ms);
        for (_, backlog) in due.collect::<Vec<_>>() {
            let mut retry_delay_ms = (backlog.retry_delay_ms * 2).min(RETRY_MS_MAX);
            for packet in backlog.packets {
                self.send(packet, now_ms, retry_delay_ms);
                retry_delay_ms = RETRY_MS_MIN;
            }
        }
        self.send_written(now_ms);
    }

    fn send_written(&mut self, now_ms: u64) {
        let mut written = Vec::new();
        self.sockets.egress_all(&mut written);
        for packet in written {
            self.send(packet, now_ms, RETRY_MS_MIN);
        }
    }

    /// Frees the connections that a dead process has left half closed. turmoil has no `SO_REUSEADDR`, so they would keep
    /// the next process from binding its port.
    pub fn free_sockets(&mut self, machine: usize, now_ms: u64) {
        self.send_written(now_ms);
        for socket in turmoil_net::netstat(ip_of(machine)).entries {
            if let Some(peer) = socket.peer {
                self.sockets.deliver(reset(peer, socket.local));
            }
        }
        self.send_written(now_ms);
    }

    fn send(&mut self, packet: Packet, now_ms: u64, retry_delay_ms: u64) {
        let flow = flow_of(&packet);
        if let Some(backlog) = self.backlogs.get_mut(&flow) {
            return backlog.packets.push_back(packet);
        }
        let flags = segment(&packet).flags;
        match self.fate(flow, segment(&packet), now_ms) {
            Fate::ArrivesAfterMs(delay_ms) => self.depart(packet, now_ms + delay_ms),
            Fate::Refused if !flags.rst => {
                // Both ends learn of it, as the server would from its next retransmission.
                let [client, server] =
                    [flow.0, flow.1].map(|(machine, port)| SocketAddr::new(ip_of(machine), port));
                self.depart(reset(client, server), now_ms + 1);
                self.depart(reset(server, client), now_ms + 1);
            }
            Fate::Refused => self.depart(packet, now_ms + 1),
            // A connection attempt times out before its first retry.
            Fate::Lost if flags.syn && !flags.ack => {}
            Fate::Lost => {
                let backlog = Backlog {
                    packets: VecDeque::from([packet]),
                    retry_at_ms: now_ms + retry_delay_ms,
                    retry_delay_ms,
                };
                self.backlogs.insert(flow, backlog);
            }
        }
    }

    fn fate(&mut self, ((from, _), (to, port)): FlowId, segment: &TcpSegment, now_ms: u64) -> Fate {
        if self.silent.contains(from) || self.silent.contains(to) {
            return Fate::Lost;
        }
        // The next acknowledgement makes up for a lost one.
        let needs_retry = !segment.payload.is_empty() || segment.flags.syn || segment.flags.fin;
        let mut delay_ms = self.rng.u64(1..=self.latency_ms_max);
        for impairment in &self.impairments {
            if impairment.begins_ms > now_ms
                || !impairment.from.contains(from)
                || !impairment.to.contains(to)
            {
                continue;
            }
            match impairment.effect {
                Effect::DropsAll => return Fate::Lost,
                Effect::DropsPercent(percent) if needs_retry && chance(&mut self.rng, percent) => {
                    return Fate::Lost;
                }
                Effect::DropsLargePackets if segment.payload.len() > SMALL_PAYLOAD_BYTES => {
                    return Fate::Lost;
                }
                Effect::BlocksPort if port == PORT => return Fate::Lost,
                Effect::RefusesPort if port == PORT => return Fate::Refused,
                Effect::DelaysMs(extra_ms) => delay_ms += extra_ms,
                _ => {}
            }
        }
        Fate::ArrivesAfterMs(delay_ms)
    }

    /// Packets of one flow arrive in order. Those of different flows can overtake each other.
    fn depart(&mut self, packet: Packet, arrival_ms: u64) {
        let last_ms = self.last_arrival_ms.entry(flow_of(&packet)).or_default();
        *last_ms = arrival_ms.max(*last_ms);
        self.departures += 1;
        self.in_flight.insert((*last_ms, self.departures), packet);
    }
}

/// Whether a packet resets a connection that its receiver has not accepted yet. turmoil would never free that socket.
fn resets_handshake(packet: &Packet) -> bool {
    let segment = segment(packet);
    let sender = SocketAddr::new(packet.src, segment.src_port);
    let is_handshake = |socket: &NetstatEntry| {
        socket.peer == Some(sender) && socket.state == Some(NetstatState::SynReceived)
    };
    segment.flags.rst
        && turmoil_net::netstat(packet.dst)
            .entries
            .iter()
            .any(is_handshake)
}

/// A packet that resets a connection. turmoil does not check its sequence number.
fn reset(from: SocketAddr, to: SocketAddr) -> Packet {
    Packet {
        src: from.ip(),
        dst: to.ip(),
        ttl: 64,
        payload: Transport::Tcp(TcpSegment {
            src_port: from.port(),
            dst_port: to.port(),
            seq: 0,
            ack: 0,
            flags: TcpFlags {
                rst: true,
                ..TcpFlags::default()
            },
            window: 0,
            payload: Default::default(),
        }),
    }
}
