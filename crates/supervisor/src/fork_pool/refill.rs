//! The loop that refills the pool, and replaces its zygote.

use std::io;
use std::os::fd::AsFd;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base::erased::TrackerExt as _;
use common::util::backoff::Backoff;
use futures::FutureExt;
use futures::future::{Fuse, FusedFuture};
use futures::stream::{FuturesUnordered, StreamExt};
use process_image::PageSet;
use tokio::sync::mpsc;
use tracing::{debug, error, info, warn};
use worker_protocol::Role;

use super::{ForkPool, SessionForkRequest};
use crate::StartError;
use crate::process::parked::{FORK_RETRY_DELAY, ParkedEvent};
use crate::template::GroupMonitor;
use crate::zygote::Zygote;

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

impl ForkPool {
    pub(super) async fn refill_loop(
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
