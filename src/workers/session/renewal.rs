//! The same state in another process, which maps all of its heap from a fresh file.

use std::fs::File;
use std::sync::Arc;
use std::time::{Duration, Instant};

use process_image::Extents;
use process_image::capture::CaptureError;
use process_image::fold::Folded;

use super::entry::blocking;
use super::{Due, Engine, HeapFile, Origin, Session, SessionError};

/// How long the state may take to be copied, and to be compared.
const TIMEOUT: Duration = Duration::from_secs(60);

impl Session {
    /// When it should be [renewed](Self::renew).
    pub fn renewal_due(&self) -> Option<Due> {
        let due = self.burden.due(self.pages());
        due.filter(|_| self.engine().maps_files())
    }

    /// It is not due again before it has grown.
    pub fn put_renewal_off(&mut self) {
        self.burden.bear();
    }

    /// Goes on in a process that maps `extents`, and gives what it was before, to be closed.
    ///
    /// # Errors
    /// When there is no process or no memory, or once it is not wanted any more. The session is as it was then.
    pub async fn renew(
        &mut self,
        extents: Extents,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) -> Result<Self, SessionError> {
        let file = Engine::heap_file().map_err(SessionError::Entry)?;
        let folded = self.folded(file, extents, is_wanted).await?;
        let origin = Origin::Folded(HeapFile::new(folded));
        let renewed = Self::open(&self.workers, origin, self.limits).await?;
        // Its own shadow is made of the copy; this one is what the deltas say.
        if let Some(shadow) = self.shadow.clone() {
            let living = renewed.living.clone();
            let compared = blocking(move || {
                let deadline = Instant::now() + TIMEOUT;
                Ok(shadow.differences(None, &living.memory, None, &living.table, deadline)?)
            });
            if let count @ 1.. = compared.await?.len() {
                return Err(SessionError::Different { count });
            }
        }
        Ok(std::mem::replace(self, renewed))
    }

    /// Its state in an empty file on a disk, which nobody else may write to.
    ///
    /// # Errors
    /// When the process can't be read or the file not be written, or once it is not wanted any more.
    pub async fn copy_to(
        &self,
        file: File,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) -> Result<Arc<HeapFile>, SessionError> {
        let folded = self.folded(file, Extents::LARGE, is_wanted).await?;
        let engine = Arc::clone(self.engine());
        let is_whole = self.limits.verify;
        blocking(move || HeapFile::on_disk(folded, &engine, is_whole).map_err(SessionError::Entry))
            .await
    }

    async fn folded(
        &self,
        file: File,
        extents: Extents,
        is_wanted: impl Fn() -> bool + Send + 'static,
    ) -> Result<Folded, SessionError> {
        let (living, engine, state) = (self.living.clone(), self.engine().clone(), self.state);
        blocking(move || {
            let base = (engine.base().engine(), living.as_base.clone());
            let (process, out) = (living.as_parent(state), (file, extents));
            let folded =
                Folded::of_process(process, base, out, Instant::now() + TIMEOUT, is_wanted);
            folded.map_err(|error| match error {
                CaptureError::Scan(error) => error.into(),
                CaptureError::Image(error) => error.into(),
            })
        })
        .await
    }
}
