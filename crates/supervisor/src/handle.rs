//! [`Workers`], the handle through which the node runs code on one engine.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use base::erased::boxed;
use base::jobs::Jobs;
use rustix::process::Pid;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};
use worker_protocol::{Probe, ProbeKind, ToWorker, from_worker, to_worker};

use super::fork_pool::ForkPool;
use super::process::Exit;
use super::run::{self, ChannelOutcome, Collection};
use super::session::{CaptureThread, SharedBase};
use super::zygote::Zygote;
use super::{
    Engine, Error, FinishedRun, OomCause, Options, Outcome, ProbeOutcome, RunHost, RunLimits,
    RunRequest, SandboxReport, StartError, Stats,
};
use crate::memory_budget::{MemoryClaim, Repeat};
use crate::process::child::Child;
use crate::process::memory;
use crate::process::memory::OomKills;
use crate::run_monitor::RunMonitor;

/// Maximum number of processes tried for one request, if each dies before it runs the code.
const ATTEMPTS_MAX: usize = 5;

/// The workers of one engine on this node. Cheap to clone.
#[derive(Clone)]
pub struct Workers {
    inner: Arc<Inner>,
}

struct Inner {
    engine: Arc<Engine>,
    supply: Arc<ForkPool>,
    report: SandboxReport,
    running: Arc<AtomicUsize>,
    oom_kills: OomKills,
    captures: CaptureThread,
    shared_base: SharedBase,
    tracker: TaskTracker,
}

/// Counts one process as running until dropped.
struct RunningGuard(Arc<AtomicUsize>);

impl RunningGuard {
    fn new(count: &Arc<AtomicUsize>) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count.clone())
    }
}

impl Drop for RunningGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A child in use. The process is killed and reaped however the run ends, even if the caller drops the future.
struct ChildGuard {
    child: Option<Child>,
    supply: Arc<ForkPool>,
    running: Option<RunningGuard>,
    generation: u64,
}

impl ChildGuard {
    fn child(&mut self) -> &mut Child {
        self.child.as_mut().expect("taken only when the run ends")
    }

    /// Kills the process. The receiver yields its exit status.
    fn end(&mut self) -> oneshot::Receiver<Exit> {
        let (sender, exit) = oneshot::channel();
        if let Some(child) = self.child.take() {
            let running = self.running.take();
            self.supply.reap(child.into_process(), move |exit| {
                drop(running);
                // Most callers drop the receiver.
                let _ = sender.send(exit);
            });
        }
        exit
    }

    /// Kills the process if it is still alive, and waits for its exit status.
    async fn ended(&mut self) -> Exit {
        self.end().await.unwrap_or(Exit::Unknown)
    }
}

impl Drop for ChildGuard {
    fn drop(&mut self) {
        self.end();
    }
}

impl Workers {
    /// Starts an engine's zygote and the loop that forks from it.
    #[boxed]
    pub async fn start(engine: Arc<Engine>, options: Options) -> Result<Self, StartError> {
        crate::kernel::check_runs().await?;
        let captures = CaptureThread::start().map_err(StartError::Spawn)?;
        let zygote = Zygote::start(&engine, options).await?;
        let report = SandboxReport {
            mode: options.sandbox,
            layers: zygote.ready().layers.clone(),
            v8_version: zygote.ready().v8_version.clone(),
        };
        let tracker = TaskTracker::new();
        let supply = ForkPool::start(zygote, Arc::clone(&engine), options, tracker.clone());
        let inner = Inner {
            engine,
            supply,
            report,
            running: Arc::default(),
            oom_kills: OomKills::new(),
            captures,
            shared_base: SharedBase::default(),
            tracker,
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    /// The loops that fork processes.
    pub fn jobs(&self) -> &Jobs {
        &self.inner.supply.jobs
    }

    /// Runs code in a dedicated process.
    ///
    /// Dropping the future kills the process.
    ///
    /// # Errors
    /// No process was available. No code has run, so the caller may retry.
    #[boxed]
    pub async fn run(
        &self,
        request: RunRequest,
        host: &dyn RunHost,
        cancel: CancellationToken,
    ) -> Result<FinishedRun, Error> {
        self.run_from(&self.inner.supply, request, host, cancel)
            .await
    }

    /// Like [`Self::run`], in a process from `pool`.
    pub(super) async fn run_from(
        &self,
        pool: &Arc<ForkPool>,
        request: RunRequest,
        host: &dyn RunHost,
        cancel: CancellationToken,
    ) -> Result<FinishedRun, Error> {
        let limits = request.limits;
        let frame = run::frame(request);
        loop {
            let mut ended = self.run_once(pool, &frame, &limits, host, &cancel).await?;
            if let Some(repeat) = Repeat::after(&ended.outcome, host) {
                if Box::pin(repeat.wait(&cancel)).await {
                    continue;
                }
                ended.outcome = Outcome::Cancelled;
            }
            return Ok(ended);
        }
    }

    async fn run_once(
        &self,
        pool: &Arc<ForkPool>,
        frame: &ToWorker,
        limits: &RunLimits,
        host: &dyn RunHost,
        cancel: &CancellationToken,
    ) -> Result<FinishedRun, Error> {
        for _ in 0..ATTEMPTS_MAX {
            let mut lease = tokio::select! {
                lease = self.lease(pool) => lease?,
                () = cancel.cancelled() => {
                    return Ok(FinishedRun {
                        outcome: Outcome::Cancelled,
                        duration: Duration::ZERO,
                        cpu: Duration::ZERO,
                    });
                }
            };
            let started = Instant::now();
            let mut monitor = RunMonitor::stateless(lease.child().process());
            monitor.priority.set(host.report_cpu_time(Duration::ZERO));
            let channel_outcome = run::drive(
                lease.child(),
                frame,
                limits,
                &mut monitor,
                &mut Collection::default(),
                host,
                cancel,
            )
            .await;
            let is_stopped = host.memory().is_some_and(MemoryClaim::detach);
            let process = lease.child().process();
            if let ChannelOutcome::Outcome(Outcome::Done(done)) = &channel_outcome {
                pool.record_run_size(done.is_large);
                // This also makes the kernel update the process's CPU clock.
                process.deprioritize();
            }
            // The CPU time of a dead process is available until it is reaped.
            let cpu = process.cpu_time();
            let outcome = match channel_outcome {
                ChannelOutcome::Outcome(outcome @ Outcome::Done(_)) => outcome,
                _ if is_stopped => Outcome::OutOfMemory(OomCause::System),
                ChannelOutcome::Outcome(outcome) => outcome,
                ChannelOutcome::Gone { unsent: true } => continue,
                ChannelOutcome::Gone { unsent: false } => self.cause_of_death(lease.ended().await),
            };
            if let Outcome::Crashed { signal, .. } = &outcome {
                debug!(signal, "a run crashed");
                pool.renew(lease.generation);
            }
            return Ok(FinishedRun {
                outcome,
                duration: started.elapsed(),
                cpu,
            });
        }
        Err(Error::Dying {
            attempts: ATTEMPTS_MAX,
        })
    }

    /// Has a worker attempt an operation that the sandbox forbids.
    ///
    /// # Errors
    /// No process was available.
    #[boxed]
    pub async fn probe(&self, kind: ProbeKind) -> Result<ProbeOutcome, Error> {
        let mut lease = self.lease(&self.inner.supply).await?;
        let node_pid = std::process::id();
        let probe = to_worker::Frame::Probe(Probe {
            kind: kind as i32,
            node_pid,
        });
        let frame = ToWorker { frame: Some(probe) };
        if lease.child().send(&frame).await.is_ok()
            && let Ok(Some(from_worker::Frame::ProbeDone(done))) = lease.child().receive().await
        {
            return Ok(ProbeOutcome::Answered(done.result));
        }
        Ok(match lease.ended().await {
            Exit::Signal(signal) => ProbeOutcome::Killed(signal),
            Exit::Code(_) | Exit::Unknown => ProbeOutcome::Ended,
        })
    }

    async fn lease(&self, pool: &ForkPool) -> Result<ChildGuard, Error> {
        let child = pool.take().await?;
        let running = Some(RunningGuard::new(&self.inner.running));
        let generation = child.generation;
        let supply = self.inner.supply.clone();
        Ok(ChildGuard {
            child: Some(child),
            supply,
            running,
            generation,
        })
    }

    /// The engine that these workers run.
    pub fn engine(&self) -> &Arc<Engine> {
        &self.inner.engine
    }

    /// Whether any other clone of this handle exists. Each session holds one.
    pub fn is_shared(&self) -> bool {
        Arc::strong_count(&self.inner) > 1
    }

    /// The pool of pre-forked processes.
    pub(super) fn supply(&self) -> &Arc<ForkPool> {
        &self.inner.supply
    }

    /// The thread that captures the state of session runs.
    pub(super) fn captures(&self) -> &CaptureThread {
        &self.inner.captures
    }

    /// The process that new sessions can share.
    pub(super) fn shared_base(&self) -> &SharedBase {
        &self.inner.shared_base
    }

    /// Maps the exit status of a process to the outcome of its run.
    pub(super) fn cause_of_death(&self, exit: Exit) -> Outcome {
        const SIGKILL: i32 = 9;
        let signal = match exit {
            Exit::Signal(signal) => Some(signal),
            Exit::Code(_) | Exit::Unknown => None,
        };
        if signal == Some(SIGKILL) && self.take_oom_kill() {
            return Outcome::OutOfMemory(OomCause::System);
        }
        Outcome::Crashed {
            signal,
            message: None,
        }
    }

    /// Attributes a kill by the kernel's OOM killer to a run that has lost its process, if there has been one.
    pub(super) fn take_oom_kill(&self) -> bool {
        let is_killed = self.inner.oom_kills.take_one();
        if is_killed {
            warn!("a run was killed by the kernel's OOM killer");
        }
        is_killed
    }

    /// The sandbox state that the first zygote reported.
    pub fn sandbox_report(&self) -> &SandboxReport {
        &self.inner.report
    }

    /// Statistics for metrics.
    pub fn stats(&self) -> Stats {
        let (zygote_starts, zygote_pid) = self.inner.supply.zygote();
        let zygote_resident_bytes = zygote_pid
            .and_then(Pid::from_raw)
            .and_then(memory::resident_bytes);
        Stats {
            ready: self.inner.supply.ready(),
            running: self.inner.running.load(Ordering::Relaxed),
            zygote_starts,
            zygote_pid,
            zygote_resident_bytes,
        }
    }

    /// Kills all processes and waits until they are reaped.
    pub async fn shutdown(&self) {
        self.inner.supply.stop();
        self.inner.tracker.close();
        self.inner.tracker.wait().await;
    }
}
