//! The pool of pre-forked workers. `refill` has the loop that fills it and replaces the zygote.

mod refill;

use std::collections::VecDeque;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base::erased::TrackerExt as _;
use base::jobs::Jobs;
use rustix::process::Pid;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::process::Process;
use super::template::{GroupMonitor, TemplateImage};
use super::zygote::Zygote;
use super::{Engine, Error, Options};
use crate::process::child::Child;
use crate::process::parked::{FORK_RETRY_DELAY, ParkableChild, PendingParkableChild};

/// Maximum time that a caller waits for a forked process.
const TAKE_TIMEOUT: Duration = Duration::from_secs(15);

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
    /// The loops of this pool and of the others of its engine.
    pub jobs: Jobs,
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
            Jobs::default(),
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
            self.jobs.clone(),
        )
    }

    fn start_with(
        zygote: Zygote,
        engine: Arc<Engine>,
        options: Options,
        template: Option<TemplateImage>,
        stop: CancellationToken,
        tracker: TaskTracker,
        jobs: Jobs,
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
            jobs,
        });
        let refill = supply.clone().refill_loop(zygote, orders);
        supply.jobs.spawn("fork pool", tracker.track_future(refill));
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
}
