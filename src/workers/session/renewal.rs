//! The same state in another process, which maps all of its heap from a fresh file.

use std::time::{Duration, Instant};

use process_image::Extents;
use process_image::capture::CaptureError;
use process_image::fold::Folded;

use super::entry::blocking;
use super::{Due, Engine, Origin, Session, SessionError};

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
        let (living, engine, state) = (self.living.clone(), self.engine().clone(), self.state);
        let folded = blocking(move || {
            let out = (Engine::heap_file().map_err(SessionError::Entry)?, extents);
            let base = (engine.base(), engine.base_bytes());
            let deadline = Instant::now() + TIMEOUT;
            let folded =
                Folded::of_process(living.as_parent(state), base, out, deadline, is_wanted);
            folded.map_err(|error| match error {
                CaptureError::Scan(error) => error.into(),
                CaptureError::Image(error) => error.into(),
            })
        });
        let origin = Origin::Folded(Box::new(folded.await?));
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
}
