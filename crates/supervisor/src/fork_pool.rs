//! The pool of pre-forked workers, and the loop that refills it and replaces the zygote.

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::erased::TrackerExt as _;
use common::util::backoff::Backoff;
use futures::FutureExt;
use futures::future::{Fuse, FusedFuture};
use futures::stream::{FuturesUnordered, StreamExt};
use process_image::PageSet;
use rustix::process::Pid;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, error, info, warn};
use worker_protocol::Role;

use super::process::Process;
use super::template::{GroupMonitor, TemplateImage};
use super::zygote::Zygote;
use super::{Engine, Error, Options, StartError};
use crate::process::child::Child;
use crate::process::parked::{FORK_RETRY_DELAY, ParkableChild, ParkedEvent, PendingParkableChild};

/// Maximum time that a caller waits for a forked process.
const TAKE_TIMEOUT: Duration = Duration::from_secs(15);

/// A zygote is replaced after this many forks, so that state cannot accumulate without bound in the process or in the
/// kernel's bookkeeping for it.
const FORKS_MAX: u64 = 100_000;

/// Minimum lifetime of a zygote that is replaced because one of its runs crashed. Starting a zygote costs as much as
/// hundreds of runs, and a caller who can crash one run can crash many.
const RENEWAL_PERIOD_MIN: Duration = Duration::from_secs(1);

/// Initial delay between attempts to start a zygote. It doubles after each failure.
const RESTART_DELAY_MIN: Duration = Duration::from_millis(10);
/// Maximum delay between attempts to start a zygote.
const RESTART_DELAY_MAX: Duration = Duration::from_secs(5);

/// How often idle children are checked. The pool is not notified when one dies.
const CHECK_PERIOD: Duration = Duration::from_secs(1);

/// Maximum time to wait for forks in progress once their zygote is retired.
const LAST_FORKS_TIMEOUT: Duration = Duration::from_secs(1);

/// Idle forked processes, and the callers waiting for one.
#[derive(Default)]
struct PoolState {
    ready: VecDeque<Child>,
    waiting: VecDeque<oneshot::Sender<Child>>,
}

/// Maximum attempts to fork a session process, if the fork or its zygote keeps dying.
const SESSION_FORK_ATTEMPTS_MAX: usize = 5;

/// A request for a process that will load an image.
struct SessionForkRequest {
    image: OwnedFd,
    forking: oneshot::Sender<PendingParkableChild>,
}

/// Maximum number of queued [`SessionForkRequest`]s.
const SESSION_FORK_REQUESTS_MAX: usize = 64;

/// Forks processes ahead of demand and hands them out.
pub struct ForkPool {
    shelf: Mutex<PoolState>,
    /// Wakes the loop when a child was taken or a caller starts waiting.
    wake: Notify,
    /// Generation of the newest zygote that must be replaced because one of its runs crashed.
    renew: AtomicU64,
    expects_large_runs: AtomicBool,
    engine: Arc<Engine>,
    options: Options,
    /// What the zygote holds, if that is not the base image.
    template: Option<TemplateImage>,
    zygote_starts: AtomicU64,
    zygote_pid: AtomicUsize,
    lines: mpsc::Sender<SessionForkRequest>,
    stop: CancellationToken,
    tracker: TaskTracker,
}

impl ForkPool {
    /// Starts the pool's loop, which takes ownership of `zygote`.
    pub fn start(
        zygote: Zygote,
        engine: Arc<Engine>,
        options: Options,
        tracker: TaskTracker,
    ) -> Arc<Self> {
        Self::start_with(
            zygote,
            engine,
            options,
            None,
            CancellationToken::new(),
            tracker,
        )
    }

    /// Starts a pool for a template's zygote. It stops with this pool at the latest.
    pub fn start_for_template(
        &self,
        zygote: Zygote,
        image: TemplateImage,
        runs_ready: usize,
    ) -> Arc<Self> {
        let options = Options {
            runs_ready,
            ..self.options
        };
        let (stop, tracker) = (self.stop.child_token(), self.tracker.clone());
        Self::start_with(
            zygote,
            self.engine.clone(),
            options,
            Some(image),
            stop,
            tracker,
        )
    }

    fn start_with(
        zygote: Zygote,
        engine: Arc<Engine>,
        options: Options,
        template: Option<TemplateImage>,
        stop: CancellationToken,
        tracker: TaskTracker,
    ) -> Arc<Self> {
        let (lines, orders) = mpsc::channel(SESSION_FORK_REQUESTS_MAX);
        let supply = Arc::new(Self {
            shelf: Mutex::default(),
            wake: Notify::new(),
            renew: AtomicU64::new(0),
            expects_large_runs: AtomicBool::new(false),
            engine,
            options,
            zygote_starts: AtomicU64::new(0),
            zygote_pid: AtomicUsize::new(0),
            lines,
            template,
            stop,
            tracker: tracker.clone(),
        });
        tracker.spawn_boxed(supply.clone().refill_loop(zygote, orders));
        supply
    }

    /// Takes a process that is ready for its request frame.
    pub async fn take(&self) -> Result<Child, Error> {
        let deadline = tokio::time::Instant::now() + TAKE_TIMEOUT;
        loop {
            let waiting = {
                let mut shelf = self.lock_state();
                match shelf.ready.pop_front() {
                    Some(child) => Ok(child),
                    None => {
                        let (sender, receiver) = oneshot::channel();
                        shelf.waiting.push_back(sender);
                        Err(receiver)
                    }
                }
            };
            self.wake.notify_one();
            let child = match waiting {
                Ok(child) => child,
                Err(receiver) => tokio::select! {
                    child = receiver => child.map_err(|_| Error::Stopping)?,
                    () = self.stop.cancelled() => return Err(Error::Stopping),
                    () = tokio::time::sleep_until(deadline) => {
                        return Err(Error::NoneReady { waited: TAKE_TIMEOUT });
                    }
                },
            };
            if !child.is_closed() {
                return Ok(child);
            }
            self.reap(child.into_process(), |_| {});
            self.discard_dead();
        }
    }

    /// Forks a process that will load `image`. It expects the entry plan next.
    pub async fn fork_for_image(&self, image: OwnedFd) -> Result<ParkableChild, Error> {
        for _ in 0..SESSION_FORK_ATTEMPTS_MAX {
            let image = image.try_clone().map_err(|_| Error::Stopping)?;
            let (forking, ordered) = oneshot::channel();
            let order = SessionForkRequest { image, forking };
            let forked = async {
                self.lines.send(order).await.map_err(|_| Error::Stopping)?;
                match ordered.await {
                    Ok(forking) => Ok(forking.ready().await.ok()),
                    Err(_) => Ok(None),
                }
            };
            let forked = tokio::select! {
                forked = forked => forked?,
                () = self.stop.cancelled() => return Err(Error::Stopping),
                () = tokio::time::sleep(TAKE_TIMEOUT) => {
                    return Err(Error::NoneReady { waited: TAKE_TIMEOUT });
                }
            };
            if let Some(child) = forked {
                return Ok(child);
            }
            tokio::time::sleep(FORK_RETRY_DELAY).await;
        }
        Err(Error::Dying {
            attempts: SESSION_FORK_ATTEMPTS_MAX,
        })
    }

    /// Kills unauthorized processes in a template's `group`, in which the node orders no more forks.
    pub fn watch_retired_group(&self, group: Pid) {
        let watch = GroupMonitor::new(group).watch_until_empty();
        self.tracker
            .spawn_boxed(self.stop.clone().run_until_cancelled_owned(watch));
    }

    /// Drops `value` after `delay`, or when the pool stops.
    pub fn drop_later(&self, value: impl Send + 'static, delay: Duration) {
        let stop = self.stop.clone();
        self.tracker.spawn_boxed(async move {
            stop.run_until_cancelled(tokio::time::sleep(delay)).await;
            drop(value);
        });
    }

    /// Requests a replacement for the zygote of this generation. Its idle children are discarded with it.
    pub fn renew(&self, generation: u64) {
        self.renew.fetch_max(generation, Ordering::Relaxed);
        self.wake.notify_one();
    }

    /// Kills and reaps a process in the background, then calls `ended` with its exit status. This keeps the teardown
    /// off the caller's response path.
    pub fn reap(
        &self,
        process: Process,
        ended: impl FnOnce(super::process::Exit) + Send + 'static,
    ) -> tokio::task::JoinHandle<()> {
        self.tracker.spawn_boxed(async move {
            process.kill();
            ended(process.wait_for_exit().await);
        })
    }

    /// Stops the loop, the zygote and the idle children.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Prepares the next forks for runs like the one that has just finished.
    pub fn record_run_size(&self, is_large: bool) {
        self.expects_large_runs.store(is_large, Ordering::Relaxed);
    }

    /// Number of idle children.
    pub fn ready(&self) -> usize {
        self.lock_state().ready.len()
    }

    /// Number of zygotes started so far, and the current zygote's process id.
    pub fn zygote(&self) -> (u64, Option<i32>) {
        let pid = self.zygote_pid.load(Ordering::Relaxed) as i32;
        (
            self.zygote_starts.load(Ordering::Relaxed),
            (pid != 0).then_some(pid),
        )
    }

    fn lock_state(&self) -> std::sync::MutexGuard<'_, PoolState> {
        self.shelf
            .lock()
            .unwrap_or_else(|poisoned| poisoned.into_inner())
    }

    /// Number of forks that should be in progress to fill the pool and serve the waiting callers.
    fn forks_needed(&self) -> usize {
        let mut shelf = self.lock_state();
        // Do not count callers that gave up.
        shelf.waiting.retain(|waiting| !waiting.is_closed());
        (self.options.runs_ready + shelf.waiting.len()).saturating_sub(shelf.ready.len())
    }

    /// Gives a child to the longest-waiting caller, or adds it to the pool.
    fn put(&self, mut child: Child) {
        let mut shelf = self.lock_state();
        while let Some(waiting) = shelf.waiting.pop_front() {
            match waiting.send(child) {
                Ok(()) => return,
                Err(back) => child = back,
            }
        }
        shelf.ready.push_back(child);
    }

    /// Discards children that died while idle.
    fn discard_dead(&self) {
        let dead: VecDeque<Child> = {
            let mut shelf = self.lock_state();
            let (dead, ready) = shelf.ready.drain(..).partition(Child::is_closed);
            shelf.ready = ready;
            dead
        };
        for child in dead {
            self.reap(child.into_process(), |_| {});
        }
    }

    fn discard_ready(&self) {
        let ready = std::mem::take(&mut self.lock_state().ready);
        for child in ready {
            self.reap(child.into_process(), |_| {});
        }
    }

    async fn refill_loop(
        self: Arc<Self>,
        mut zygote: Zygote,
        mut orders: mpsc::Receiver<SessionForkRequest>,
    ) {
        let mut generation = 0;
        loop {
            generation += 1;
            self.zygote_starts.store(generation, Ordering::Relaxed);
            let group = zygote.line.process().pid();
            let pid = group.as_raw_nonzero().get();
            self.zygote_pid.store(pid as usize, Ordering::Relaxed);
            match self.template {
                None => info!(pid, generation, "zygote ready"),
                Some(_) => debug!(pid, generation, "template zygote ready"),
            }
            let end = self.serve(&zygote, generation, &mut orders).await;
            if let Some(template) = &self.template {
                template.engine_pool.watch_retired_group(group);
            }
            let successor = match end {
                ZygoteEnd::Stopped => None,
                ZygoteEnd::Dead => {
                    warn!(pid, generation, "zygote died, starting another");
                    self.zygote_pid.store(0, Ordering::Relaxed);
                    self.restart_zygote().await
                }
                ZygoteEnd::Succeeded(successor) => {
                    debug!(pid, generation, "zygote replaced");
                    self.discard_ready();
                    Some(*successor)
                }
            };
            self.tracker.spawn_boxed(zygote.end());
            match successor {
                Some(successor) => zygote = successor,
                None => {
                    self.discard_ready();
                    return;
                }
            }
        }
    }

    async fn start_zygote(&self) -> Result<Zygote, StartError> {
        match &self.template {
            None => Zygote::start(&self.engine, self.options).await,
            Some(template) => Box::pin(template.start_zygote()).await,
        }
    }

    async fn restart_zygote(&self) -> Option<Zygote> {
        let mut backoff = Backoff::new(RESTART_DELAY_MIN, RESTART_DELAY_MAX);
        loop {
            let started = tokio::select! {
                started = self.start_zygote() => started,
                () = self.stop.cancelled() => return None,
            };
            match started {
                Ok(zygote) => return Some(zygote),
                Err(error) => error!(%error, "failed to start a zygote"),
            }
            tokio::select! {
                () = backoff.sleep() => {}
                () = self.stop.cancelled() => return None,
            }
        }
    }

    /// Forks from one zygote until it dies, is replaced or the pool stops. A zygote that is due for replacement keeps
    /// serving until its successor is ready, so that no request waits for a start.
    async fn serve(
        &self,
        zygote: &Zygote,
        generation: u64,
        orders: &mut mpsc::Receiver<SessionForkRequest>,
    ) -> ZygoteEnd {
        let mut forking = FuturesUnordered::new();
        let mut successor = pin!(Fuse::terminated());
        let mut forks = 0;
        let renewable = tokio::time::Instant::now() + RENEWAL_PERIOD_MIN;
        let likely = self
            .template
            .as_ref()
            .map_or_else(PageSet::new, |image| image.written.clone());
        let mut monitor = GroupMonitor::new(zygote.line.process().pid());
        let mut check_due = pin!(monitor.check_due());
        let mut look = tokio::time::interval(CHECK_PERIOD);
        look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let end = 'serving: loop {
            let unwanted = self.renew.load(Ordering::Relaxed) >= generation;
            let renew = unwanted && tokio::time::Instant::now() >= renewable || forks >= FORKS_MAX;
            if renew && successor.is_terminated() {
                successor.set(self.restart_zygote().fuse());
            }
            while forking.len() < self.forks_needed() {
                // A large run reads much of the base image. Copying all page table entries is cheaper than its faults.
                // When the pool is empty, a caller would have to wait for that preparation.
                let is_large = self.expects_large_runs.load(Ordering::Relaxed) && self.ready() > 0;
                let (parent, role) = if is_large {
                    (&zygote.line, Role::LargeRun)
                } else {
                    (zygote.stateless_parent(), Role::Run)
                };
                match parent.fork_run(role, &likely) {
                    Ok(ordered) => {
                        forks += 1;
                        forking.push(ordered.ready(generation));
                    }
                    // The socket is full. Continue once a child has reported ready.
                    Err(error)
                        if error.kind() == io::ErrorKind::WouldBlock && !forking.is_empty() =>
                    {
                        break;
                    }
                    Err(error) => {
                        warn!(%error, "failed to request a fork");
                        break 'serving ZygoteEnd::Dead;
                    }
                }
            }
            tokio::select! {
                Some(child) = forking.next(), if !forking.is_empty() => match child {
                    Ok(child) => self.put(child),
                    Err(error) => debug!(%error, "a fork did not become ready"),
                },
                (line, news) = zygote.next_event() => match news {
                    ParkedEvent::ForkFailed(errno) => {
                        warn!(errno, "fork failed, retrying");
                        tokio::time::sleep(FORK_RETRY_DELAY).await;
                        if line.order().is_err() {
                            break 'serving ZygoteEnd::Dead;
                        }
                    }
                    ParkedEvent::Ended => break 'serving ZygoteEnd::Dead,
                },
                started = &mut successor, if !successor.is_terminated() => match started {
                    Some(started) => break 'serving ZygoteEnd::Succeeded(Box::new(started)),
                    None => break 'serving ZygoteEnd::Stopped,
                },
                Some(order) = orders.recv() => {
                    forks += 1;
                    match zygote.line.fork_into(order.image.as_fd()) {
                        // If the requester has given up, dropping the fork closes its descriptors.
                        Ok(ordered) => drop(order.forking.send(ordered)),
                        Err(error) => debug!(%error, "failed to request a fork"),
                    }
                }
                () = self.wake.notified() => {}
                _ = look.tick() => self.discard_dead(),
                () = &mut check_due, if self.template.is_some() => {
                    self.discard_dead();
                    monitor.check(forking.len());
                    check_due.set(monitor.check_due());
                }
                () = self.stop.cancelled() => break 'serving ZygoteEnd::Stopped,
            }
        };
        // A child reports its process id only when it is ready. Wait for that, or the child would never be reaped.
        let rest = async {
            while let Some(child) = forking.next().await {
                if let Ok(child) = child {
                    self.put(child);
                }
            }
        };
        if tokio::time::timeout(LAST_FORKS_TIMEOUT, rest)
            .await
            .is_err()
        {
            warn!(
                generation,
                "timed out waiting for the last forks of a retired zygote"
            );
        }
        end
    }
}

/// Why a zygote is no longer used.
enum ZygoteEnd {
    Dead,
    Succeeded(Box<Zygote>),
    Stopped,
}
