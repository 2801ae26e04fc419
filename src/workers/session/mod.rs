//! Sessions: lines of processes, one after the other the same JavaScript world.
//!
//! A session is a process that waits. A run is a fork of it; when the run is kept, the fork is the
//! session from then on and the process before it ends, or is made a copy for the next; when not, the
//! fork is killed and nothing has happened. What a kept run changed is a [`Delta`](process_image::Delta),
//! read from outside while both processes wait.
//!
//! * `entry`: a process that has become an image; `living`: one that waits in a state; `heap_file`: what it maps.
//! * `ahead`: the fork that waits for the next run; `attempt`: a run that is not kept yet.
//! * `spare`: the process before a small run, which stands in for that fork.
//! * `burden`: what its runs pay for pages that are in no file; `renewal`: the same state, mapped anew.
//! * `seen`: whether a process waits.
//! * `capture`: what a run changed, within bounds; `capture_thread`: where that is found out.
//! * `family`: processes that nobody asked for; `leaving`: the one before, which is not needed any more.

mod ahead;
mod attempt;
mod burden;
mod capture;
mod capture_thread;
mod entry;
mod error;
mod family;
mod heap_file;
mod leaving;
mod limits;
mod living;
mod refused;
mod renewal;
mod seen;
mod spare;

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use process_image::capture::CatchUp;
use process_image::{ImageHeader, PageSet, Shadow, StateId};
use tokio_util::sync::CancellationToken;
use worker_protocol::{Done, ToWorker};

use super::engine::Engine;
use super::handle::Workers;
use super::priority::{Priority, Share};
use super::run::{self, Collection, Heard};
use super::{Ended, Outcome, Outside, RunLimits, RunRequest};

use ahead::{Preparing, Ready};
use attempt::Successor;
pub use attempt::{Attempt, Detached};
use burden::Burden;
pub use burden::Due;
pub(super) use capture_thread::CaptureThread;
pub use error::SessionError;
pub use heap_file::HeapFile;
use leaving::Leaving;
pub use limits::StateLimits;
use living::Living;
pub use refused::Refused;

/// How long a session's process may collect garbage after a run: a hundred times what a large heap takes.
const COLLECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// How long processes that nobody asked for are waited for once they are killed.
const END_TIMEOUT: Duration = Duration::from_secs(2);

/// What a session begins from.
#[derive(Debug)]
pub enum Origin {
    /// The engine's base image: nothing has run.
    Base,
    /// An image in a file, of which the caller knows that it is whole.
    Image(File),
    /// What deltas have made of the base image.
    Folded(Arc<HeapFile>),
}

/// A session with a live process.
pub struct Session {
    workers: Workers,
    limits: StateLimits,
    state: StateId,
    living: Arc<Living>,
    /// It stays in memory for as long as any of it is mapped.
    file: Option<Arc<HeapFile>>,
    burden: Burden,
    next: Option<Preparing>,
    /// The fork ahead of a run of which it is not decided whether it is kept.
    undecided: Option<Preparing>,
    /// The process before this one.
    leaving: Option<Leaving>,
    /// Shared while a run is compared with it.
    shadow: Option<Arc<Shadow>>,
}

impl Session {
    /// A process in the state of `origin`.
    ///
    /// # Errors
    /// When there is no process, or the image is refused.
    pub async fn open(
        workers: &Workers,
        origin: Origin,
        limits: StateLimits,
    ) -> Result<Self, SessionError> {
        let opened = entry::open(workers, origin, limits.verify).await?;
        let mut session = Self {
            workers: workers.clone(),
            limits,
            state: opened.header.state(),
            burden: Burden::new(&opened.living.backing),
            file: opened.file,
            living: Arc::new(opened.living),
            next: None,
            undecided: None,
            leaving: None,
            shadow: opened.shadow.map(Arc::new),
        };
        session.prepare();
        Ok(session)
    }

    /// The name of its state.
    pub fn state(&self) -> StateId {
        self.state
    }

    /// Its engine.
    pub fn engine(&self) -> &Arc<Engine> {
        self.workers.engine()
    }

    /// How many pages its state has.
    pub fn pages(&self) -> u64 {
        self.living.present.count()
    }

    /// How many of them are not the base image's.
    pub fn changed_pages(&self) -> u64 {
        self.pages() - self.living.as_base.count()
    }

    /// How many pages of memory it takes beside its [file](Self::file).
    pub fn anonymous_pages(&self) -> u64 {
        match self.file {
            None => self.pages(),
            Some(_) => self.living.backing.anonymous_pages,
        }
    }

    /// The state that it began in, as long as it maps any of that.
    pub fn file(&self) -> Option<&Arc<HeapFile>> {
        self.file.as_ref()
    }

    /// The number of its process.
    pub fn pid(&self) -> i32 {
        let pid = self.living.line.process().pid();
        pid.as_raw_nonzero().get()
    }

    /// Writes the image of its state.
    ///
    /// # Errors
    /// When the process can't be read or the file not be written.
    pub async fn save(
        &self,
        file: File,
    ) -> Result<ImageHeader, process_image::capture::CaptureError> {
        let (living, engine, state) = (self.living.clone(), self.engine().id(), self.state);
        let deadline = Instant::now() + self.limits.capture_timeout.max(Duration::from_secs(60));
        let saved = move || {
            let scan = process_image::Scan {
                present: living.present.clone(),
                unshared: PageSet::new(),
            };
            let process = process_image::capture::Child {
                memory: &living.memory,
                table: &living.table,
                scan: &scan,
            };
            process_image::capture::image(engine, state, process, deadline, file)
        };
        let (header, _) = tokio::task::spawn_blocking(saved)
            .await
            .expect("reading a process does not panic")?;
        Ok(header)
    }

    /// Runs code in a fork of the session.
    ///
    /// Where the collection of garbage after the run is what keeps it from being kept, it runs again without one:
    /// nothing had happened, unless it has called outside. Dropping the future kills the fork.
    ///
    /// # Errors
    /// When no fork could be had; nothing ran then.
    pub async fn run(
        &mut self,
        request: RunRequest,
        outside: &dyn Outside,
        cancel: CancellationToken,
    ) -> Result<Attempt<'_>, SessionError> {
        let limits = request.limits;
        let mut frame = run::frame(request);
        let mut collection = Collection {
            timeout: COLLECTION_TIMEOUT,
            ..Collection::default()
        };
        let ran = self.run_once(&frame, &limits, &mut collection, outside, &cancel);
        let (mut ended, mut successor) = ran.await?;
        let may_repeat = !cancel.is_cancelled() && !outside.called_out();
        if successor.is_err() && collection.has_begun && may_repeat {
            run::keep_garbage(&mut frame);
            let cpu = ended.cpu;
            let ran = self.run_once(&frame, &limits, &mut collection, outside, &cancel);
            (ended, successor) = ran.await?;
            ended.cpu += cpu;
        }
        Ok(Attempt {
            session: self,
            ended,
            successor,
        })
    }

    async fn run_once(
        &mut self,
        frame: &ToWorker,
        limits: &RunLimits,
        collection: &mut Collection,
        outside: &dyn Outside,
        cancel: &CancellationToken,
    ) -> Result<(Ended, Result<Successor, Refused>), SessionError> {
        // That of a run that was given up: while it is on its way, it is a process that nobody holds.
        if let Some(undecided) = self.undecided.take() {
            drop(undecided.await);
        }
        let mut ready = self.take_ready().await?;
        let started = Instant::now();
        let pid = ready.child.process().pid();
        let mut priority = Priority::new(pid, true);
        let share = outside.worked(Duration::ZERO);
        priority.set(share);
        let leaving = self.leaving.take();
        let heard = tokio::select! {
            biased;
            heard = run::drive(
                &mut ready.child.get_mut().child,
                frame,
                limits,
                &mut priority,
                collection,
                outside,
                cancel,
            ) => heard,
            () = family::grown(pid) => Heard::Outcome(Outcome::Crashed {
                signal: None,
                message: Some(Refused::Family.to_string()),
            }),
            // Reached when the frame is sent.
            never = async {
                drop(leaving);
                std::future::pending::<Heard>().await
            } => never,
        };
        // It may be the session from here on, whose forks have the share that it has.
        priority.set(Share::Even);
        // This is the run alone. Of one that is dead it is known until it is reaped.
        let cpu = ready.child.get().child.process().cpu_time();
        let outcome = match heard {
            Heard::Outcome(outcome) => outcome,
            // A frame that was not taken is a run that did not begin, but the fork died under it.
            Heard::Gone { .. } => {
                let exit = ready.child.end().await;
                self.workers.cause_of_death(exit)
            }
        };
        let mut ended = Ended {
            outcome,
            duration: started.elapsed(),
            cpu,
        };
        let mut successor = match &ended.outcome {
            Outcome::Done(done) if run::is_kept(frame, done) => {
                self.capture(ready, limits.memory_bytes_max, share).await
            }
            _ => {
                drop(ready);
                Err(Refused::NotDone)
            }
        };
        match &mut successor {
            Ok(successor) => {
                // It waits by now, so its clock stands still.
                ended.cpu = successor.living.line.process().cpu_time();
                let is_idle = |done: &Done| done.paused.as_ref().is_some_and(|it| it.is_idle);
                // A program that has nothing to do is about to leave its process.
                if matches!(&ended.outcome, Outcome::Done(done) if is_idle(done)) {
                    successor.catch_up = None;
                } else if successor.catch_up.is_none() {
                    self.undecided = Some(self.fork_ahead(&successor.living));
                }
            }
            Err(_) => {
                // The fork is dead or dying; whatever it made is not asked for.
                let pid = self.living.line.process().pid();
                let ended = family::end_unheld(pid);
                drop(tokio::time::timeout(END_TIMEOUT, ended).await);
                self.prepare();
            }
        }
        Ok((ended, successor))
    }

    async fn capture(
        &self,
        ready: Ready,
        memory_bytes_max: u64,
        share: Share,
    ) -> Result<Successor, Refused> {
        let parent = self.living.clone();
        let (engine, state, limits) = (Arc::clone(self.engine()), self.state, self.limits);
        let shadow = self.shadow.clone();
        let captured = move || {
            let deadline = Instant::now() + limits.capture_timeout;
            let parked = ready.seen.parked(memory_bytes_max, deadline);
            let successor = parked.and_then(|()| {
                capture::successor(&engine, state, &parent, ready, &limits, shadow.as_deref())
            });
            let living = successor.as_ref().ok().map(|it| it.living.clone());
            let rest = move || {
                if let Some(living) = living {
                    living.page_table_bytes();
                }
            };
            (successor, rest)
        };
        self.workers.captures().run(share, captured).await
    }

    /// A fork that waits for a frame: the one made ahead, or another.
    async fn take_ready(&mut self) -> Result<Ready, SessionError> {
        const ATTEMPTS_MAX: usize = 3;
        for _ in 0..ATTEMPTS_MAX {
            self.prepare();
            let next = self.next.take().expect("just prepared");
            match next.await {
                Ok(Ok(ready)) if !ready.child.get().child.is_closed() => return Ok(ready),
                // Another one would end in the same way.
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

    /// Forks ahead, unless that is done.
    fn prepare(&mut self) {
        if self.next.is_some() {
            return;
        }
        self.next = Some(self.fork_ahead(&self.living));
    }

    /// Deals with the process `before` a run that is kept: it takes the next run, or ends.
    fn succeed(&mut self, before: Arc<Living>, catch_up: Option<CatchUp>) {
        let Some(catch_up) = catch_up else {
            self.leaving = Some(Leaving::new(before));
            return;
        };
        let Ok(before) = Arc::try_unwrap(before) else {
            // Somebody still reads it, and it ends after that.
            return self.prepare();
        };
        let (after, supply) = (self.living.clone(), self.workers.supply().clone());
        let bytes_max = self.limits.page_table_bytes_max;
        self.next = Some(spare::prepare((before, catch_up), after, supply, bytes_max));
    }

    fn fork_ahead(&self, living: &Arc<Living>) -> Preparing {
        let supply = self.workers.supply().clone();
        ahead::fork(living.clone(), supply, self.limits.page_table_bytes_max)
    }

    /// Ends the session's processes and waits until they are reaped.
    pub async fn close(mut self) {
        for ahead in [self.next.take(), self.undecided.take()]
            .into_iter()
            .flatten()
        {
            if let Ok(Ok(mut ready)) = ahead.await {
                ready.child.end().await;
            }
        }
        let pid = self.living.line.process().pid();
        let _ = family::kill_unheld(pid);
        if let Ok(mut living) = Arc::try_unwrap(self.living) {
            living.line.end().await;
        }
    }
}

#[cfg(test)]
mod tests;
