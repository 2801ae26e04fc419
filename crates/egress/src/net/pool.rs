//! The pool of reusable outbound HTTP connections.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base::erased;
use common::caller::Principal;
use tokio::sync::watch;
use tokio::time::{Duration, Instant, sleep};

use super::certificate_rules::CertificateRules;
use super::connection::Connection;
use crate::policy::{Destination, Permit};

/// A connection that is idle for longer is closed. Most hosts close theirs sooner.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of idle HTTP/1 connections per pool key.
const IDLE_CONNECTIONS_MAX: usize = 16;
/// Maximum number of pool keys. The least recently used one is evicted first.
const POOL_ENTRIES_MAX: usize = 256;

/// A connection is reused only for the same principal, permit, destination and certificate rules.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Key {
    pub principal: Principal,
    pub permit: Permit,
    pub to: Destination,
    pub certificate_rules: CertificateRules,
}

/// Connections that are available for reuse.
#[derive(Default)]
pub struct Pool(Mutex<PoolState>);

#[derive(Default)]
struct PoolState {
    by_key: HashMap<Key, PoolEntry>,
    is_swept: bool,
}

struct PoolEntry {
    waiting: Vec<Connection>,
    /// The host speaks HTTP/1, so each concurrent request needs its own connection.
    is_http1: bool,
    /// Closed when the connection attempt that other requests are waiting for has succeeded or failed.
    first: Option<watch::Receiver<bool>>,
    used: Instant,
}

/// Decides which request connects to a destination that may support a shared HTTP/2 connection.
pub enum ConnectRole {
    /// This request connects. Others wait until the sender is dropped; it sends `true` if the attempt succeeded.
    First(watch::Sender<bool>),
    /// Another request is already connecting.
    Later(watch::Receiver<bool>),
    /// The host speaks HTTP/1, so each request connects independently.
    Free,
}

impl Pool {
    /// Returns a connection that is ready for a request, if there is one.
    pub fn take(&self, key: &Key) -> Option<Connection> {
        let mut shelves = self.lock();
        let shelf = shelves.by_key.get_mut(key)?;
        shelf.used = Instant::now();
        // The most recently used connection is the most likely to still be open.
        for at in (0..shelf.waiting.len()).rev() {
            let connection = &mut shelf.waiting[at];
            if connection.idle_since.elapsed() > IDLE_TIMEOUT || !connection.is_open() {
                shelf.waiting.remove(at);
            } else if !connection.is_shared() {
                return Some(shelf.waiting.remove(at));
            } else if let Some(shared) = connection.share() {
                connection.idle_since = Instant::now();
                return Some(shared);
            }
        }
        None
    }

    /// Decides whether to connect now or to wait for another request's attempt.
    pub fn connect_role(self: &Arc<Self>, key: &Key) -> ConnectRole {
        let mut shelves = self.lock();
        let shelf = self.entry(&mut shelves, key);
        if shelf.is_http1 {
            return ConnectRole::Free;
        }
        // The channel is closed once that attempt has finished.
        let first = shelf.first.as_ref();
        if let Some(first) = first.filter(|first| first.has_changed().is_ok()) {
            return ConnectRole::Later(first.clone());
        }
        let (sender, receiver) = watch::channel(false);
        shelf.first = Some(receiver);
        ConnectRole::First(sender)
    }

    /// Records the protocol of a new connection, and adds the connection to the pool if it can be shared.
    pub fn opened(self: &Arc<Self>, key: &Key, connection: &Connection) {
        let mut shelves = self.lock();
        let shelf = self.entry(&mut shelves, key);
        shelf.is_http1 = !connection.is_shared();
        shelf.waiting.extend(connection.share());
    }

    /// Returns a connection to the pool, if it can accept another request.
    pub fn release(self: &Arc<Self>, key: &Key, mut connection: Connection) {
        // A shared connection is already in the pool.
        if connection.is_shared() || !connection.is_open() {
            return;
        }
        connection.idle_since = Instant::now();
        let mut shelves = self.lock();
        let shelf = self.entry(&mut shelves, key);
        if shelf.waiting.len() < IDLE_CONNECTIONS_MAX {
            shelf.waiting.push(connection);
        }
    }

    fn entry<'a>(self: &Arc<Self>, shelves: &'a mut PoolState, key: &Key) -> &'a mut PoolEntry {
        if !shelves.is_swept {
            shelves.is_swept = true;
            erased::spawn(sweep(Arc::downgrade(self)));
        }
        if shelves.by_key.len() >= POOL_ENTRIES_MAX && !shelves.by_key.contains_key(key) {
            let oldest = shelves.by_key.iter().min_by_key(|(_, shelf)| shelf.used);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                shelves.by_key.remove(&oldest);
            }
        }
        let shelf = shelves
            .by_key
            .entry(key.clone())
            .or_insert_with(|| PoolEntry {
                waiting: Vec::new(),
                is_http1: false,
                first: None,
                used: Instant::now(),
            });
        shelf.used = Instant::now();
        shelf
    }

    fn lock(&self) -> MutexGuard<'_, PoolState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Periodically closes idle connections. Exits when the pool is empty or dropped.
async fn sweep(pool: std::sync::Weak<Pool>) {
    loop {
        sleep(SWEEP_INTERVAL).await;
        let Some(pool) = pool.upgrade() else { return };
        let mut shelves = pool.lock();
        shelves.by_key.retain(|_, shelf| {
            let is_kept = |connection: &mut Connection| {
                connection.idle_since.elapsed() <= IDLE_TIMEOUT && connection.is_open()
            };
            shelf.waiting.retain_mut(is_kept);
            !shelf.waiting.is_empty() || shelf.used.elapsed() <= IDLE_TIMEOUT
        });
        if shelves.by_key.is_empty() {
            shelves.is_swept = false;
            return;
        }
    }
}
