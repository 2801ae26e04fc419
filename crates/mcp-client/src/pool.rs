//! The node's connections: one slot for each server and each owner or session that uses it.
//!
//! A background task fills a slot, so a slow start continues after the run that caused it has ended.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base::erased::TrackerExt as _;
use common::caller::Owner;
use common::config::ServerSharing;
use common::fair_semaphore::FairSemaphore;
use common::util::backoff::Backoff;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::DropGuard;

use crate::connection::Connection;
use crate::oauth::Authorizer;
use crate::process::ExitWatch;
use crate::server::Server;
use crate::{Catalog, ErrorKind, ServerUser, ToolCaller};

/// How long a tool list is used without a notification of a change.
const LIST_TTL: Duration = Duration::from_secs(60);
/// How long a server that left a call unanswered has to list its tools before it is replaced.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// The delay after the second consecutive failure. It doubles with each further one.
const BACKOFF_MIN: Duration = Duration::from_millis(250);
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// A call waits for a restart that is due within this time, and otherwise fails at once.
const RESTART_WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct SlotKey {
    server: String,
    owner: Option<Owner>,
    session: Option<String>,
    /// A new login may be another account's, and must not wait for the backoff of the previous one.
    login: Option<u64>,
}

/// A connection with its tool list.
#[derive(Clone)]
pub(crate) struct Ready {
    pub connection: Arc<Connection>,
    pub catalog: Arc<Catalog>,
    listed_at: Instant,
}

#[derive(Clone)]
enum SlotState {
    Starting,
    /// The tool list of an open connection is being fetched again.
    Refreshing,
    Ready(Ready),
    Failed {
        reason: String,
        at: Instant,
    },
}

struct Slot {
    state: watch::Receiver<SlotState>,
    usage: Arc<Mutex<Usage>>,
    /// Cancels the task that fills the slot.
    _task: DropGuard,
}

/// Shared between a slot and its leases, so the slot is in use while it has other references.
struct Usage {
    last_used: Instant,
    /// Advances with each restart since the last successful call.
    backoff: Backoff,
    /// The delay between a failure and the next restart. It is drawn once, so that all callers see the same jitter.
    restart_delay: Duration,
}

impl Usage {
    fn new() -> Self {
        Self {
            last_used: Instant::now(),
            backoff: Backoff::new(BACKOFF_MIN, BACKOFF_MAX),
            restart_delay: Duration::ZERO,
        }
    }
}

/// Keeps a slot from being evicted.
pub(crate) struct Lease(Arc<Mutex<Usage>>);

impl Lease {
    /// Resets the backoff.
    pub fn record_success(&self) {
        let mut usage = lock(&self.0);
        usage.backoff.reset();
        usage.restart_delay = Duration::ZERO;
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        lock(&self.0).last_used = Instant::now();
    }
}

/// What a slot's task does first.
enum Job {
    Start { delay: Duration },
    Refresh(Ready),
}

#[derive(Default)]
pub(crate) struct Pool(Mutex<HashMap<SlotKey, Slot>>);

impl Pool {
    /// Returns the caller's connection to `server`, and starts or replaces it if necessary.
    pub async fn acquire(
        &self,
        server: &Arc<Server>,
        caller: &ToolCaller,
    ) -> Result<(Ready, Lease), ErrorKind> {
        let login = match Authorizer::of(server) {
            Some(authorizer) => Box::pin(authorizer.login_id()).await,
            None => None,
        };
        let (mut state, lease) =
            self.prepare(server, &caller.owner, SlotKey::new(server, caller, login))?;
        let is_settled =
            |state: &SlotState| matches!(state, SlotState::Ready(_) | SlotState::Failed { .. });
        let settled = state.wait_for(is_settled).await.map(|state| state.clone());
        let reason = match settled {
            Ok(SlotState::Ready(ready)) => return Ok((ready, lease)),
            Ok(SlotState::Failed { reason, .. }) => reason,
            _ => "the node is stopping".to_owned(),
        };
        Err(ErrorKind::Unavailable { reason })
    }

    /// Leases the slot, and starts its task unless it is usable or already being filled.
    fn prepare(
        &self,
        server: &Arc<Server>,
        owner: &Owner,
        key: SlotKey,
    ) -> Result<(watch::Receiver<SlotState>, Lease), ErrorKind> {
        let mut slots = lock(&self.0);
        let (job, usage) = match slots.get(&key) {
            Some(slot) => match slot.next_job()? {
                Some(job) => (job, Arc::clone(&slot.usage)),
                None => return Ok(slot.lease()),
            },
            None => {
                slots.retain(|other, slot| {
                    other.server != key.server || other.login == key.login || slot.is_leased()
                });
                free_slot_for(&mut slots, owner, server.host.limits.connections_max)?;
                let usage = Usage::new();
                let delay = Duration::ZERO;
                (Job::Start { delay }, Arc::new(Mutex::new(usage)))
            }
        };
        let user = ServerUser {
            owner: owner.clone(),
            session: key.session.clone(),
        };
        let slot = Slot::spawn(Arc::clone(server), user, job, usage);
        let leased = slot.lease();
        slots.insert(key, slot);
        Ok(leased)
    }

    /// Closes the connections that have not been used for `idle_timeout`.
    pub fn close_idle(&self, idle_timeout: Duration) {
        lock(&self.0).retain(|_, slot| {
            slot.is_leased() || lock(&slot.usage).last_used.elapsed() < idle_timeout
        });
    }

    /// Removes the unshared slots that match. Returns their processes, which stop after their last calls.
    pub fn remove(&self, matches: &dyn Fn(&Owner, Option<&str>) -> bool) -> Vec<ExitWatch> {
        let mut exits = Vec::new();
        lock(&self.0).retain(|key, slot| {
            let owner = key.owner.as_ref();
            let is_removed = owner.is_some_and(|owner| matches(owner, key.session.as_deref()));
            if is_removed && let SlotState::Ready(ready) = &*slot.state.borrow() {
                exits.extend(ready.connection.exit_watch());
            }
            !is_removed
        });
        exits
    }

    /// Whether a server of this session is running or starting.
    pub fn has_session(&self, session: &str) -> bool {
        lock(&self.0).iter().any(|(key, slot)| {
            key.session.as_deref() == Some(session) && (slot.is_leased() || slot.is_open())
        })
    }

    /// Returns the number of a server's open connections, and whether another is being established.
    pub fn count(&self, server: &str) -> (usize, bool) {
        let slots = lock(&self.0);
        let slots = slots.iter().filter(|(key, _)| key.server == server);
        let (mut open, mut is_starting) = (0, false);
        for (_, slot) in slots {
            open += usize::from(slot.is_open());
            is_starting |= matches!(*slot.state.borrow(), SlotState::Starting);
        }
        (open, is_starting)
    }
}

impl SlotKey {
    fn new(server: &Server, caller: &ToolCaller, login: Option<u64>) -> Self {
        let (owner, session) = match server.config.sharing {
            ServerSharing::Shared => (None, None),
            ServerSharing::PerOwner => (Some(caller.owner.clone()), None),
            ServerSharing::PerSession => (Some(caller.owner.clone()), caller.session.clone()),
        };
        Self {
            server: server.config.name.clone(),
            owner,
            session,
            login,
        }
    }
}

impl Slot {
    fn spawn(server: Arc<Server>, user: ServerUser, job: Job, usage: Arc<Mutex<Usage>>) -> Self {
        let (sender, state) = watch::channel(match job {
            Job::Start { .. } => SlotState::Starting,
            Job::Refresh(_) => SlotState::Refreshing,
        });
        let host = Arc::clone(&server.host);
        let stop = host.stop.child_token();
        let filling = Box::pin(async move {
            sender.send_replace(match fill(&server, user, job).await {
                Ok(ready) => SlotState::Ready(ready),
                Err(reason) => {
                    server.record_failure(&reason);
                    let at = Instant::now();
                    SlotState::Failed { reason, at }
                }
            });
        });
        host.tasks
            .spawn_boxed(stop.clone().run_until_cancelled_owned(filling));
        Self {
            state,
            usage,
            _task: stop.drop_guard(),
        }
    }

    /// What must happen before the slot can be used. Fails while the server is backing off.
    fn next_job(&self) -> Result<Option<Job>, ErrorKind> {
        let state = self.state.borrow();
        let mut usage = lock(&self.usage);
        let (reason, failed_at) = match &*state {
            SlotState::Starting | SlotState::Refreshing => return Ok(None),
            SlotState::Ready(ready) if ready.connection.is_open() => {
                return Ok(ready.is_stale().then(|| Job::Refresh(ready.clone())));
            }
            SlotState::Ready(_) => ("it keeps exiting", usage.last_used),
            SlotState::Failed { reason, at } => (reason.as_str(), *at),
        };
        let delay = usage.restart_delay.saturating_sub(failed_at.elapsed());
        if delay > RESTART_WAIT_MAX {
            let seconds = delay.as_secs() + 1;
            let reason = format!("{reason}; the next attempt is possible in {seconds} s");
            return Err(ErrorKind::Unavailable { reason });
        }
        usage.restart_delay = usage.backoff.next_delay();
        Ok(Some(Job::Start { delay }))
    }

    fn lease(&self) -> (watch::Receiver<SlotState>, Lease) {
        (self.state.clone(), Lease(Arc::clone(&self.usage)))
    }

    fn is_leased(&self) -> bool {
        Arc::strong_count(&self.usage) > 1
    }

    fn is_open(&self) -> bool {
        match &*self.state.borrow() {
            SlotState::Ready(ready) => ready.connection.is_open(),
            SlotState::Refreshing => true,
            SlotState::Starting | SlotState::Failed { .. } => false,
        }
    }
}

impl Ready {
    fn is_stale(&self) -> bool {
        let connection = &self.connection;
        connection.is_suspect() || connection.is_list_stale() || self.listed_at.elapsed() > LIST_TTL
    }
}

/// Ensures that `owner` can add a slot. A full pool evicts an unused one: one without a connection, or else the oldest
/// of the owner that has the most. Failing that, the slot must fit in the reserve for other owners.
fn free_slot_for(
    slots: &mut HashMap<SlotKey, Slot>,
    owner: &Owner,
    max: usize,
) -> Result<(), ErrorKind> {
    if slots.len() < max {
        return Ok(());
    }
    // The people of one Open WebUI have their own processes, but one share of the pool.
    let account_of = |key: &SlotKey| key.owner.as_ref().map(Owner::account);
    let account = owner.account();
    let mut counts: HashMap<Option<Owner>, usize> = HashMap::new();
    for key in slots.keys() {
        *counts.entry(account_of(key)).or_default() += 1;
    }
    let own = counts.get(&Some(account.clone())).copied().unwrap_or(0);
    let shared = counts.get(&None).copied().unwrap_or(0);
    // A server loses its state when it stops, so another owner's is stopped only if that owner has more.
    let may_stop = |key: &SlotKey| {
        account_of(key).is_none_or(|holder| holder == account || counts[&Some(holder)] > own)
    };
    let candidate = slots
        .iter()
        .filter(|(key, slot)| !slot.is_leased() && (!slot.is_open() || may_stop(key)))
        .min_by_key(|(key, slot)| {
            let last_used = lock(&slot.usage).last_used;
            (slot.is_open(), Reverse(counts[&account_of(key)]), last_used)
        })
        .map(|(key, _)| key.clone());
    if let Some(key) = candidate {
        slots.remove(&key);
    } else if !FairSemaphore::admits(max.saturating_sub(shared), slots.len() - shared, own, 1) {
        return Err(ErrorKind::ConnectionsLimit { max });
    }
    Ok(())
}

async fn fill(server: &Arc<Server>, user: ServerUser, job: Job) -> Result<Ready, String> {
    let limit = server.start_timeout();
    match job {
        Job::Start { delay } => sleep(delay).await,
        Job::Refresh(mut ready) => {
            let limit = match ready.connection.is_suspect() {
                true => PROBE_TIMEOUT,
                false => limit,
            };
            let listed = timeout(limit, ready.connection.list_tools()).await;
            match listed.unwrap_or_else(|_| Err("it stopped responding".to_owned())) {
                Ok(catalog) => {
                    if catalog != *ready.catalog {
                        ready.catalog = Arc::new(catalog);
                    }
                    ready.listed_at = Instant::now();
                    return Ok(ready);
                }
                // The old connection stays open until its calls have ended.
                Err(reason) => server.record_failure(&reason),
            }
        }
    }
    let starting = async {
        let connection = Connection::open(server, user).await?;
        Ok::<_, String>(Ready {
            catalog: Arc::new(connection.list_tools().await?),
            connection: Arc::new(connection),
            listed_at: Instant::now(),
        })
    };
    timeout(limit, starting).await.unwrap_or_else(|_| {
        Err(format!(
            "it did not list its tools within {limit:?} of starting (`start-timeout-secs`)"
        ))
    })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_doubles_up_to_its_limit() {
        assert_eq!(Usage::new().restart_delay, Duration::ZERO);
        let delays = [0, 1, 2, 7, u32::MAX].map(|retries| {
            Usage::new()
                .backoff
                .after(retries)
                .nominal_delay()
                .as_millis()
        });
        assert_eq!(delays, [250, 500, 1000, 30_000, 30_000]);
    }
}
