//! Authenticated channels between nodes: node identity, peer addresses and the cluster port.
//!
//! This module owns addresses and connections, and rejects requests that are not addressed to this node. It does not
//! interpret request bodies; Raft's messages are handled in `raft`.

mod channel;
mod connection;
mod delivery;
mod gate;
mod handshake;
mod identity;
mod limits;
mod listen;
mod port;
mod refusal;
mod route;
mod serve;
mod urgency;
mod watermarks;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, PoisonError, RwLock};

use base::credentials::Credentials;
use tonic::Status;
use tonic::transport::Channel;

pub use self::channel::{AddressError, PeerChannel, Purpose};
pub use self::delivery::may_have_taken_effect;
pub use self::gate::{Caller, Gate, GatedService, is_forwarded};
pub use self::identity::Identity;
pub use self::limits::MESSAGE_BYTES_MAX;
pub use self::listen::{ListenError, LocalSocket, listen};
pub use self::refusal::{Refusal, RefusalKind};
pub(crate) use self::route::{Route, host_ip};
pub(crate) use self::serve::{Listeners, Services, serve};
pub(crate) use self::watermarks::{LogExtent, LogWatermarks, OldCopyProof};
use crate::runtimes::Runtimes;
use crate::types::Member;

/// The addresses of the other nodes and the connections to them. Cheap to clone; all clones share their state.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

struct Inner {
    credentials: Credentials,
    identity: Identity,
    seen: LogWatermarks,
    runtimes: Runtimes,
    book: RwLock<AddressBook>,
}

#[derive(Default)]
struct AddressBook {
    // Addresses from the node records, which are updated when a node moves.
    recorded: BTreeMap<u64, Member>,
    // Addresses from the Raft membership: the only source until the state has records.
    members: BTreeMap<u64, Member>,
    // Routes to the nodes that do not answer at their address.
    detours: BTreeMap<u64, Route>,
    channels: HashMap<(u64, Purpose), CachedChannel>,
    // The peers that currently reject this node, with the reason.
    refusals: BTreeMap<u64, RefusalKind>,
}

struct CachedChannel {
    address: String,
    channel: Channel,
}

impl AddressBook {
    fn find(&self, node: u64) -> Option<&Member> {
        self.recorded
            .get(&node)
            .filter(|member| !member.address.is_empty())
            .or_else(|| self.members.get(&node))
    }

    fn route(&self, node: u64) -> Option<Route> {
        let member = self.find(node)?;
        let detour = self.detours.get(&node).cloned();
        Some(detour.unwrap_or_else(|| Route::to(&member.address)))
    }
}

/// A node has no usable address.
#[derive(Debug, thiserror::Error)]
pub enum PeerError {
    /// The node is in neither the state nor the membership, or was removed.
    #[error("node {node} is not known to this node")]
    Unknown {
        /// The node's Raft id.
        node: u64,
    },
    /// The node's stored address is invalid.
    #[error("node {node}: {source}")]
    Address {
        /// The node's Raft id.
        node: u64,
        /// The problem with the address.
        source: AddressError,
    },
}

impl Peers {
    /// Starts without any known peers. The connections run on the current runtime.
    pub fn new(credentials: Credentials, identity: Identity) -> Self {
        let runtimes = Runtimes::new(None, false);
        Self::with_watermarks(credentials, identity, LogWatermarks::empty(), runtimes)
    }

    /// Starts without any known peers, but with stored log watermarks.
    pub(crate) fn with_watermarks(
        credentials: Credentials,
        identity: Identity,
        seen: LogWatermarks,
        runtimes: Runtimes,
    ) -> Self {
        Self(Arc::new(Inner {
            credentials,
            identity,
            seen,
            runtimes,
            book: RwLock::default(),
        }))
    }

    /// The highest committed index that each node is known to have stored.
    pub(crate) fn seen(&self) -> &LogWatermarks {
        &self.0.seen
    }

    /// This node's identity.
    pub fn identity(&self) -> &Identity {
        &self.0.identity
    }

    /// This node's credentials.
    pub fn credentials(&self) -> &Credentials {
        &self.0.credentials
    }

    /// The gate for this node's own port.
    pub fn gate(&self) -> Gate {
        let secret = self.0.credentials.secret().cloned();
        Gate::new(secret, self.0.identity.clone()).with_watermarks(&self.0.seen)
    }

    /// Replaces the addresses from the node records. `nodes` must be complete: a node that is no longer listed is
    /// forgotten, and its connections are dropped.
    pub fn set_addresses(&self, nodes: impl IntoIterator<Item = (u64, Member)>) {
        let nodes: BTreeMap<u64, Member> = nodes.into_iter().collect();
        let mut book = self.book_mut();
        let AddressBook {
            recorded,
            members,
            detours,
            channels,
            refusals,
        } = &mut *book;
        for node in recorded.keys().filter(|node| !nodes.contains_key(node)) {
            members.remove(node);
            refusals.remove(node);
        }
        detours.retain(|node, _| {
            let is_unchanged = recorded.get(node) == nodes.get(node);
            if !is_unchanged {
                channels.retain(|(target, _), _| target != node);
            }
            is_unchanged
        });
        *recorded = nodes;
        channels.retain(|(node, _), open| {
            recorded
                .get(node)
                .filter(|member| !member.address.is_empty())
                .or_else(|| members.get(node))
                .is_some_and(|member| member.address == open.address)
        });
    }

    /// Records a node's address from the Raft membership, which is used unless its node record has one.
    pub fn note_member(&self, node: u64, member: &Member) {
        if self.book().members.get(&node) != Some(member) {
            self.book_mut().members.insert(node, member.clone());
        }
    }

    /// Name and address of a node.
    pub fn find(&self, node: u64) -> Option<Member> {
        self.book().find(node).cloned()
    }

    /// The route that connections to a node currently take.
    pub(crate) fn route(&self, node: u64) -> Option<Route> {
        self.book().route(node)
    }

    /// Connects to `node` through `route` from now on, unless its address is no longer `address`.
    pub(crate) fn set_route(&self, node: u64, address: &str, route: Route) {
        let peer = self.name_of(node);
        let mut book = self.book_mut();
        let has_moved = book
            .find(node)
            .is_none_or(|member| member.address != address);
        if has_moved || book.route(node).as_ref() == Some(&route) {
            return;
        }
        book.channels.retain(|(target, _), _| *target != node);
        if route == Route::to(address) {
            tracing::info!(peer, address, "peer answers at its recorded address again");
            book.detours.remove(&node);
        } else {
            tracing::info!(peer, address, %route, "peer does not answer at its recorded address: using another route");
            book.detours.insert(node, route);
        }
    }

    /// The nodes that are not reached at their recorded address.
    pub(crate) fn detoured_nodes(&self) -> Vec<u64> {
        self.book().detours.keys().copied().collect()
    }

    /// The node's name for use in messages, falling back to its id.
    pub fn name_of(&self, node: u64) -> String {
        let known = self.find(node).map(|member| member.name);
        known
            .filter(|name| !name.is_empty())
            .unwrap_or_else(|| format!("node {node}"))
    }

    /// Returns the channel to a node for one purpose, which connects on first use. Call this for every request, so
    /// that address changes take effect; it is cheap.
    ///
    /// # Errors
    /// The node is unknown, or its address is invalid.
    pub fn channel(&self, node: u64, purpose: Purpose) -> Result<PeerChannel, PeerError> {
        let channel = match self.cached(node, purpose) {
            Some(channel) => channel,
            None => self.open(node, purpose)?,
        };
        Ok(PeerChannel::new(channel, &self.0.credentials)
            .from(&self.0.identity)
            .to(node, &self.0.seen))
    }

    /// Returns a channel to an address whose node has not been identified yet.
    ///
    /// # Errors
    /// The address is not `host:port`, or its host is not a valid TLS name.
    pub fn connect(&self, address: &str) -> Result<PeerChannel, AddressError> {
        self.connect_through(&Route::to(address))
    }

    /// Like [`Self::connect`], for a route.
    pub(crate) fn connect_through(&self, route: &Route) -> Result<PeerChannel, AddressError> {
        let channel = channel::open(route, &self.0.credentials, Purpose::Forward)?;
        Ok(PeerChannel::new(channel, &self.0.credentials).from(&self.0.identity))
    }

    /// Records whether a peer accepted or refused a request. Logs only changes, so that the operator sees a wrong
    /// secret or swapped nodes once instead of on every call.
    pub fn observe(&self, node: u64, outcome: Result<(), &Status>) {
        let refusal = match outcome {
            Ok(()) => None,
            Err(status) => match RefusalKind::of(status) {
                Some(kind) => Some((kind, status)),
                // Other errors, such as a failed connection, do not show whether the peer accepts this node.
                None => return,
            },
        };
        let kind = refusal.map(|(kind, _)| kind);
        if self.book().refusals.get(&node).copied() == kind {
            return;
        }
        let peer = self.name_of(node);
        let mut book = self.book_mut();
        match refusal {
            Some((kind, status)) => {
                book.refusals.insert(node, kind);
                let reason = status.message();
                if kind == RefusalKind::NoMember {
                    // This is expected while the cluster is forming or the peer is joining.
                    tracing::debug!(peer, reason, "peer is not a member yet");
                    return;
                }
                tracing::warn!(peer, kind = kind.as_str(), reason, "peer refuses this node");
            }
            None => {
                if book.refusals.remove(&node) == Some(RefusalKind::NoMember) {
                    return;
                }
                tracing::info!(peer, "peer accepts this node again");
            }
        }
    }

    /// The peers that refused this node's most recent request.
    pub fn refusals(&self) -> BTreeMap<u64, RefusalKind> {
        self.book().refusals.clone()
    }

    fn cached(&self, node: u64, purpose: Purpose) -> Option<Channel> {
        let book = self.book();
        let open = book.channels.get(&(node, purpose))?;
        (book.find(node)?.address == open.address).then(|| open.channel.clone())
    }

    fn open(&self, node: u64, purpose: Purpose) -> Result<Channel, PeerError> {
        let mut book = self.book_mut();
        let address = book
            .find(node)
            .ok_or(PeerError::Unknown { node })?
            .address
            .clone();
        // Another caller may have opened the channel before this one got the write lock.
        if let Some(open) = book.channels.get(&(node, purpose))
            && open.address == address
        {
            return Ok(open.channel.clone());
        }
        let route = book.route(node).ok_or(PeerError::Unknown { node })?;
        // A channel's tasks and sockets belong to the runtime that is current when it is created.
        let _entered = match purpose.is_urgent() {
            true => self.0.runtimes.raft.enter(),
            false => self.0.runtimes.users.enter(),
        };
        let channel = channel::open(&route, &self.0.credentials, purpose)
            .map_err(|source| PeerError::Address { node, source })?;
        let open = CachedChannel {
            address,
            channel: channel.clone(),
        };
        book.channels.insert((node, purpose), open);
        Ok(channel)
    }

    fn book(&self) -> std::sync::RwLockReadGuard<'_, AddressBook> {
        self.0.book.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn book_mut(&self) -> std::sync::RwLockWriteGuard<'_, AddressBook> {
        self.0.book.write().unwrap_or_else(PoisonError::into_inner)
    }
}
