//! Chooses and prepares the process for a session's next run.

use std::io;
use std::sync::Arc;

use process_image::PageSet;
use process_image::capture::{CachedPages, CatchUp};

use super::attempt::Successor;
use super::prefork::{self, PreforkTask, ReadyProcess};
use super::teardown::DelayedTeardown;
use super::{Session, SessionError, SessionProcess, spare};
use crate::Outcome;

impl Session {
    /// Decides whether the run after `successor` continues in place, uses a spare or needs a fork, and orders that fork.
    pub(super) fn plan_next_run(&mut self, successor: &mut Successor, outcome: &Outcome) {
        let paused = match outcome {
            Outcome::Done(done) => done.paused.as_ref(),
            _ => None,
        };
        successor.can_continue &= paused.is_some_and(|paused| !paused.is_idle);
        // A shared process can become neither a spare nor an outdated parent.
        if successor.group.is_some() {
            successor.catch_up = None;
            successor.can_continue = false;
        }
        // An idle durable program is about to release its process, so do not prepare another.
        if paused.is_some_and(|paused| paused.is_idle) {
            successor.catch_up = None;
        } else if self.is_pinned {
            self.next = Some(self.fork_ahead(&self.parked, &successor.parked.likely));
        } else if successor.catch_up.is_none() && !successor.can_continue {
            self.undecided = Some(self.fork_ahead(&successor.parked, &successor.parked.likely));
        }
    }

    /// Returns a process that is ready for a frame: the pre-forked one, or a new fork.
    pub(super) async fn take_ready(&mut self) -> Result<ReadyProcess, SessionError> {
        const ATTEMPTS_MAX: usize = 3;
        for _ in 0..ATTEMPTS_MAX {
            self.prepare();
            let next = self.next.take().ok_or(SessionError::Gone)?;
            match next.await {
                Ok(Ok(ready)) if !ready.child.get().child.is_closed() => return Ok(ready),
                // Another fork would fail in the same way.
                Ok(Err(error))
                    if matches!(
                        error.kind(),
                        io::ErrorKind::TimedOut | io::ErrorKind::OutOfMemory
                    ) =>
                {
                    break;
                }
                _ => {}
            }
        }
        Err(SessionError::Gone)
    }

    /// Pre-forks the process for the next run, unless there is one already.
    pub(super) fn prepare(&mut self) {
        if self.next.is_some() || self.parked.is_outdated {
            return;
        }
        self.next = Some(self.fork_ahead(&self.parked, &self.parked.likely));
    }

    /// After a commit, either makes the previous process (`before`) the spare for the next run, or retires it.
    pub(super) fn reuse_or_retire(
        &mut self,
        before: Arc<SessionProcess>,
        catch_up: Option<CatchUp>,
        known: Arc<CachedPages>,
    ) {
        let Some(catch_up) = catch_up else {
            self.teardown = Some(DelayedTeardown::new(before));
            return;
        };
        let Ok(before) = Arc::try_unwrap(before) else {
            // The previous process is still being read. It is killed when the last reference is dropped.
            return self.prepare();
        };
        let (after, supply) = (self.parked.clone(), self.workers.supply().clone());
        let bytes_max = self.limits.page_table_bytes_max;
        self.next = Some(spare::prepare(
            (before, catch_up),
            (after, known),
            supply,
            bytes_max,
        ));
    }

    fn fork_ahead(&self, parked: &Arc<SessionProcess>, likely: &PageSet) -> PreforkTask {
        let supply = self.workers.supply().clone();
        prefork::fork(
            parked.clone(),
            likely.clone(),
            supply,
            self.limits.page_table_bytes_max,
        )
    }
}
