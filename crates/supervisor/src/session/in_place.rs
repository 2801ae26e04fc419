//! Lets a durable program continue in the process that took its last step, without a fork or a spare.
//!
//! A session keeps a second process so that it can discard a run. A program never returns to its last step on the same
//! node, so it needs that state only to compute the next delta. The pages that its process still shares are those of an
//! earlier process, and the node has cached all others. The earlier process therefore stays as an *outdated* parent,
//! which supplies the shared pages and can do nothing else.

use std::sync::Arc;

use base::erased;
use process_image::capture::CachedPages;

use super::prefork::ReadyProcess;
use super::{Session, SessionProcess};

impl Session {
    /// Prepares the current process to run the next slice itself. Returns `before`, the previous process, if it cannot.
    pub(super) fn continue_in_place(
        &mut self,
        before: Arc<SessionProcess>,
        known: &Arc<CachedPages>,
    ) -> Result<(), Arc<SessionProcess>> {
        let bytes_max = self.limits.page_table_bytes_max;
        let current = Arc::get_mut(&mut self.parked);
        let Some(current) = current.filter(|process| process.page_table_bytes() <= bytes_max)
        else {
            return Err(before);
        };
        let before = Arc::try_unwrap(before)?;
        current.is_outdated = true;
        current.known.pin(Arc::clone(known));
        let line = std::mem::replace(&mut current.line, before.line);
        let memory = std::mem::replace(&mut current.memory, before.memory);
        let pages_apart = current.known.count();
        self.next = Some(erased::spawn(async move {
            line.get().order_resume()?;
            Ok(ReadyProcess {
                child: line.try_map(|line| Ok(line.into_resumed()))?,
                memory,
                pages_apart,
            })
        }));
        Ok(())
    }
}
