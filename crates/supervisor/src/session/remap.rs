//! Moves a session to a new process that maps its whole heap from a new file.

use std::fs::File;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use process_image::capture::CaptureError;
use process_image::fold::FoldedState;
use process_image::{Extents, PageSet, StateId};

use super::entry::blocking;
use super::{
    Attempt, Engine, HeapFile, Origin, RemapUrgency, Session, SessionError, SessionProcess,
    page_overhead,
};

/// Time limit for copying the state, and again for verifying it.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The state in a parked process, to be copied into a file.
pub struct StateSource {
    process: Arc<SessionProcess>,
    engine: Arc<Engine>,
}

impl StateSource {
    /// Number of pages in the state.
    pub fn pages(&self) -> u64 {
        self.process.present.count()
    }

    /// Copies the state into a new file for [`Session::move_to`]. `state` is the id that it will be committed with.
    ///
    /// # Errors
    /// No memory is available, or the process cannot be read.
    pub async fn into_file(self, state: StateId) -> Result<Arc<HeapFile>, SessionError> {
        let file = Engine::heap_file().map_err(SessionError::Entry)?;
        let omitted = self.process.as_base.clone();
        let folded = self.copy(state, (file, Extents::LARGE), omitted, || true);
        Ok(HeapFile::new(folded.await?))
    }

    async fn copy(
        self,
        state: StateId,
        out: (File, Extents),
        omitted: PageSet,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) -> Result<FoldedState, SessionError> {
        if self.process.is_outdated {
            return Err(SessionError::Gone);
        }
        blocking(move || {
            let known = self.process.known.get();
            let (process, base) = (
                self.process.as_parent(state, &known),
                (self.engine.base().engine(), omitted),
            );
            let folded =
                FoldedState::of_process(process, base, out, Instant::now() + TIMEOUT, is_wanted);
            folded.map_err(|error| match error {
                CaptureError::Scan(error) => error.into(),
                CaptureError::Image(error) => error.into(),
            })
        })
        .await
    }
}

impl Attempt<'_> {
    /// Returns the run's state if the run has added so much memory that the session should be remapped with the commit.
    pub fn grown_state(&self) -> Option<StateSource> {
        let (process, engine) = (&self.successor.as_ref().ok()?.parked, self.session.engine());
        let is_due = page_overhead::is_large_growth(self.session.pages(), process.present.count());
        (is_due && engine.maps_files()).then(|| StateSource {
            process: Arc::clone(process),
            engine: Arc::clone(engine),
        })
    }
}

impl Session {
    /// How urgently the session should be [remapped](Self::remap), if at all.
    pub fn remap_due(&self) -> Option<RemapUrgency> {
        let due = self.overhead.due(self.pages());
        // A new process would discard a collection that waits for the next run.
        due.filter(|_| self.engine().maps_files() && self.collected_bytes == 0)
    }

    /// Postpones remapping until the heap has grown again.
    pub fn postpone_remap(&mut self) {
        self.overhead.reset_baseline();
    }

    /// Moves to a new process that maps `extents`, and returns the old session for the caller to close.
    ///
    /// # Errors
    /// No process or memory is available, verification fails, or `is_wanted` returns false. The session is unchanged.
    pub async fn remap(
        &mut self,
        extents: Extents,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) -> Result<Self, SessionError> {
        let file = Engine::heap_file().map_err(SessionError::Entry)?;
        let folded = self
            .folded(file, extents, self.parked.as_base.clone(), is_wanted)
            .await?;
        self.move_to(HeapFile::new(folded)).await
    }

    /// Like [`Self::remap`], with a file that already holds the current state.
    ///
    /// # Errors
    /// No process is available, or verification fails. The session is unchanged.
    #[boxed]
    pub async fn move_to(&mut self, file: Arc<HeapFile>) -> Result<Self, SessionError> {
        let renewed = Self::open(&self.workers, Origin::Folded(file), self.limits).await?;
        // The new session's shadow comes from the copy itself. Verify against the old one, which comes from the deltas.
        if let Some(shadow) = self.shadow.clone() {
            let parked = renewed.parked.clone();
            let compared = blocking(move || {
                let deadline = Instant::now() + TIMEOUT;
                Ok(shadow.differences(None, &parked.memory, None, &parked.table, deadline)?)
            });
            if let count @ 1.. = compared.await?.len() {
                return Err(SessionError::Different { count });
            }
        }
        Ok(std::mem::replace(self, renewed))
    }

    /// Copies the state into an empty file on disk. Nothing else may write to that file.
    ///
    /// # Errors
    /// The process's memory cannot be read, the file cannot be written, or `is_wanted` returns false.
    pub async fn copy_to(
        &self,
        file: File,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) -> Result<Arc<HeapFile>, SessionError> {
        let folded = self
            .folded(
                file,
                Extents::ON_DISK,
                self.parked.as_base.clone(),
                is_wanted,
            )
            .await?;
        let engine = Arc::clone(self.engine());
        let is_whole = self.limits.verify;
        blocking(move || HeapFile::on_disk(folded, &engine, is_whole).map_err(SessionError::Entry))
            .await
    }

    /// Copies the state, except for the `omitted` pages, into an empty file.
    pub(super) async fn folded(
        &self,
        file: File,
        extents: Extents,
        omitted: PageSet,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) -> Result<FoldedState, SessionError> {
        let source = StateSource {
            process: Arc::clone(&self.parked),
            engine: Arc::clone(self.engine()),
        };
        source
            .copy(self.state, (file, extents), omitted, is_wanted)
            .await
    }
}
