//! Sessions: chains of processes that carry one JavaScript state from run to run.
//!
//! A session is a parked process, and a run is a fork of it. If the run is committed, the fork becomes the session,
//! and the previous process either exits or is updated to serve as a spare for the next run. Otherwise the fork is
//! killed and the session is unchanged. A committed run's changes are a [`Delta`](process_image::Delta), which the
//! node reads from outside while both processes are parked.
//!
//! * `entry`: loads an image into a process; `session_process`: a parked process; `heap_file`: the file it maps.
//! * `known_pages`: the copies of recently changed pages, which speed up the next capture.
//! * `single_run`: takes one fork through a run; `attempt`: a run that is not committed yet.
//! * `next_process`: chooses the process for the next run; `prefork`: a fork that is made for it in advance.
//! * `spare`: reuses the previous process after a small run, in place of that fork.
//! * `shared_base`: one parent process for the first runs of many sessions.
//! * `in_place`: lets a durable program continue in one process.
//! * `idle_collection`: collects garbage between two runs.
//! * `page_overhead`: the per-run cost of anonymous pages; `remap`: remaps the state from a new file.
//! * `probe`: checks that a process is parked; `footprint`: the resources that an idle session holds.
//! * `capture`: reads a run's changes and enforces limits; `capture_thread`: the thread that does so.
//! * `process_group`: finds and kills unauthorized processes; `teardown`: delays the end of the previous process.

mod attempt;
mod capture;
mod capture_thread;
mod commit_refusal;
mod entry;
mod error;
mod footprint;
mod heap_file;
mod idle_collection;
mod in_place;
mod known_pages;
mod limits;
mod next_process;
mod page_overhead;
mod prefork;
mod probe;
pub(crate) mod process_group;
mod remap;
mod session_process;
mod shared_base;
mod single_run;
mod spare;
mod teardown;
mod template;

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use attempt::Successor;
pub use attempt::{Attempt, DetachedAttempt};
use base::erased::{boxed, spawn_blocking};
pub(super) use capture_thread::CaptureThread;
pub use commit_refusal::CommitRefusal;
pub use error::SessionError;
pub use heap_file::HeapFile;
use idle_collection::DueCollection;
pub use limits::StateLimits;
use page_overhead::PageOverhead;
pub use page_overhead::RemapUrgency;
use prefork::{PreforkTask, ReadyProcess};
use process_image::fold::Overlay;
use process_image::{ImageHeader, PageSet, Shadow, StateId};
pub use remap::StateSource;
use session_process::SessionProcess;
pub(super) use shared_base::SharedBase;
use teardown::DelayedTeardown;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::engine::Engine;
use super::handle::Workers;
use super::run::{self, Collection};
use super::{FinishedRun, OomCause, Outcome, RestartCause, RunHost, RunRequest};

/// Time limit for garbage collection after a run: about 100 times what a large heap needs.
const COLLECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// The initial state of a session.
#[derive(Debug)]
pub enum Origin {
    /// The engine's base image, in which no user code has run.
    Base,
    /// An image file whose integrity the caller has verified.
    Image(File),
    /// The base image with deltas applied.
    Folded(Arc<HeapFile>),
    /// A heap with later changes applied. The engine must [support](Engine::supports_overlays) that.
    Overlaid(Arc<HeapFile>, Box<Overlay>),
}

/// A session with a live process.
pub struct Session {
    workers: Workers,
    limits: StateLimits,
    state: StateId,
    parked: Arc<SessionProcess>,
    /// The heap file. It stays in memory as long as any part of it is mapped.
    file: Option<Arc<HeapFile>>,
    overhead: PageOverhead,
    next: Option<PreforkTask>,
    due_collection: Option<Box<DueCollection>>,
    /// The memory that a collection has made private in the process for the next run.
    collected_bytes: u64,
    /// Set until the worker collects by itself, so that a failing collection is not repeated after every run.
    has_collection_failed: bool,
    /// Set if a collection has cost a run that had no side effects. Its caller may send it again, and must not fail alike.
    skips_next_collection: bool,
    /// The process pre-forked from a run that has been neither committed nor aborted yet.
    undecided: Option<PreforkTask>,
    /// The previous process, whose teardown is being delayed.
    teardown: Option<DelayedTeardown>,
    /// The expected memory contents, for verification. Shared with the capture while a run is compared with it.
    shadow: Option<Arc<Shadow>>,
    is_template_setup: bool,
    is_pinned: bool,
    zygote_generation: u64,
    /// Set while other sessions share `parked`. It limits the forks that they order at once.
    shared_forks: Option<Arc<Semaphore>>,
}

impl Session {
    /// Starts a session process in the state of `origin`.
    ///
    /// # Errors
    /// No process is available, the image is invalid or belongs to another engine, or loading it fails.
    #[boxed]
    pub async fn open(
        workers: &Workers,
        origin: Origin,
        limits: StateLimits,
    ) -> Result<Self, SessionError> {
        let opened = entry::open(workers, origin, limits.verify).await?;
        let mut session = Self {
            file: opened.file,
            shadow: opened.shadow.map(Arc::new),
            ..Self::new(
                workers,
                limits,
                opened.header.state(),
                Arc::new(opened.parked),
            )
        };
        session.overhead.lower_baseline(opened.overlay_pages);
        session.prepare();
        Ok(session)
    }

    fn new(
        workers: &Workers,
        limits: StateLimits,
        state: StateId,
        parked: Arc<SessionProcess>,
    ) -> Self {
        Self {
            workers: workers.clone(),
            limits,
            state,
            overhead: PageOverhead::new(&parked.backing),
            file: None,
            parked,
            next: None,
            due_collection: None,
            collected_bytes: 0,
            has_collection_failed: false,
            skips_next_collection: false,
            undecided: None,
            teardown: None,
            shadow: None,
            is_template_setup: false,
            is_pinned: false,
            zygote_generation: workers.supply().zygote().0,
            shared_forks: None,
        }
    }

    /// The id of the current state.
    pub fn state(&self) -> StateId {
        self.state
    }

    /// Announces whether the next runs end with [`Attempt::branch`]. Each then prepares another fork of the current
    /// state instead of a process for its own.
    pub fn set_pinned(&mut self, is_pinned: bool) {
        self.is_pinned = is_pinned;
    }

    /// Whether the session is [pinned](Self::set_pinned) to its state.
    pub fn is_pinned(&self) -> bool {
        self.is_pinned
    }

    /// The session's engine.
    pub fn engine(&self) -> &Arc<Engine> {
        self.workers.engine()
    }

    /// Number of pages in the state.
    pub fn pages(&self) -> u64 {
        self.parked.present.count()
    }

    /// Number of pages that differ from the base image.
    pub fn changed_pages(&self) -> u64 {
        self.pages() - self.parked.as_base.count()
    }

    /// The heap file that the session started from, as long as any of it is still mapped.
    pub fn file(&self) -> Option<&Arc<HeapFile>> {
        self.file.as_ref()
    }

    /// The id of the session's process.
    pub fn pid(&self) -> i32 {
        let pid = self.parked.line.process().pid();
        pid.as_raw_nonzero().get()
    }

    /// Writes an image of the current state.
    ///
    /// # Errors
    /// The process's memory cannot be read, or the file cannot be written.
    pub async fn save(
        &self,
        file: File,
    ) -> Result<ImageHeader, process_image::capture::CaptureError> {
        if self.parked.is_outdated {
            return Err(process_image::ScanError::Io(io::Error::other(SessionError::Gone)).into());
        }
        let (parked, engine, state) = (self.parked.clone(), self.engine().id(), self.state);
        let deadline = Instant::now() + self.limits.capture_timeout.max(Duration::from_secs(60));
        let saved = move || {
            let scan = process_image::Scan {
                present: parked.present.clone(),
                unshared: PageSet::new(),
            };
            let process = process_image::capture::Child {
                memory: &parked.memory,
                table: &parked.table,
                scan: &scan,
            };
            process_image::capture::image(engine, state, process, deadline, file)
        };
        let (header, _) = spawn_blocking(saved)
            .await
            .expect("reading a process should not panic")?;
        Ok(header)
    }

    /// Runs code in a fork of the session.
    ///
    /// If the run cannot be committed after garbage collection has started, it is repeated without the collection, if
    /// the host [allows that](RunHost::may_repeat). Dropping the future kills the fork.
    ///
    /// # Errors
    /// No fork was available. The code has not run.
    #[boxed]
    pub async fn run<'a>(
        &'a mut self,
        request: RunRequest,
        host: &dyn RunHost,
        cancel: CancellationToken,
    ) -> Result<Attempt<'a>, SessionError> {
        let limits = request.limits;
        let mut frame = run::frame(request);
        if self.is_template_setup {
            run::compile_eagerly(&mut frame);
        }
        let mut collection = Collection {
            timeout: COLLECTION_TIMEOUT,
            has_begun: false,
        };
        if std::mem::take(&mut self.skips_next_collection) {
            run::keep_garbage(&mut frame);
        }
        let follows_collection = self.collected_bytes > 0;
        let ran = self.run_once(&frame, &limits, &mut collection, host, &cancel, true);
        let (mut ended, mut successor) = ran.await?;
        let is_node_short = matches!(ended.outcome, Outcome::OutOfMemory(OomCause::System));
        let is_collection_suspect = !is_node_short
            && successor.as_ref().is_err_and(|refusal| {
                collection.has_begun
                    || (follows_collection && !matches!(refusal, CommitRefusal::NotDone))
            });
        self.has_collection_failed |= is_collection_suspect;
        if is_collection_suspect
            && !cancel.is_cancelled()
            && host.may_repeat(RestartCause::Collection)
        {
            host.restart(RestartCause::Collection, Duration::ZERO);
            run::keep_garbage(&mut frame);
            let cpu = ended.cpu;
            let ran = self.run_once(&frame, &limits, &mut collection, host, &cancel, true);
            (ended, successor) = ran.await?;
            ended.cpu += cpu;
        } else if is_collection_suspect {
            self.skips_next_collection = !host.called_out();
        }
        if let Ok(successor) = &mut successor {
            successor.due_collection = DueCollection::after(&frame, limits, &ended.outcome);
        }
        Ok(Attempt {
            session: self,
            ended,
            successor,
        })
    }

    /// Runs a request in a fork and discards its changes, without the cost of collecting garbage and capturing them.
    ///
    /// # Errors
    /// No fork was available. The code has not run.
    #[boxed]
    pub async fn inspect(
        &mut self,
        request: RunRequest,
        host: &dyn RunHost,
    ) -> Result<FinishedRun, SessionError> {
        let limits = request.limits;
        let mut frame = run::frame(request);
        if let Some(worker_protocol::to_worker::Frame::Run(run)) = &mut frame.frame {
            run.keep_garbage = true;
        }
        let mut collection = Collection {
            timeout: COLLECTION_TIMEOUT,
            has_begun: false,
        };
        let cancel = CancellationToken::new();
        let (ended, _) = self
            .run_once(&frame, &limits, &mut collection, host, &cancel, false)
            .await?;
        Ok(ended)
    }

    /// Kills the session's processes and waits until they are reaped.
    pub async fn close(mut self) {
        for ahead in [self.next.take(), self.undecided.take()]
            .into_iter()
            .flatten()
        {
            if let Ok(Ok(mut ready)) = ahead.await {
                ready.child.end().await;
            }
        }
        // The untracked processes beside a shared one are the forks that other sessions have ordered.
        if self.shared_forks.is_none() {
            let _ = process_group::kill_untracked(self.parked.line.process().pid());
        }
        if let Ok(mut parked) = Arc::try_unwrap(self.parked) {
            parked.line.end().await;
        }
    }
}

#[cfg(test)]
mod tests;
