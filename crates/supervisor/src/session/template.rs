//! Turns a session into the zygote of a template.

use std::time::Duration;

use process_image::layout::PAGE;
use process_image::{Extents, MappingTable, PageSet, Protection};
use tokio_util::sync::CancellationToken;

use super::{Engine, Session, SessionError};
use crate::engine::sealed_file::seal;
use crate::{Language, NullHost, RunRequest, TemplateWorkers};

/// The first runs after a setup apply new limits and refill V8's allocation areas. Every fork would repeat that work.
const WARM_UP: [&str; 2] = ["({ list: [1, 2] })", "1 + 2"];
const PYTHON_WARM_UP: [&str; 2] = ["{'list': [1, 2]}", "1 + 2"];

/// The largest delta of a setup, unless the node allows more. A session file with a larger one could not be imported.
const SETUP_DELTA_BYTES_MAX: u64 = 256 << 20;
const SETUP_CAPTURE_TIMEOUT: Duration = Duration::from_secs(60);

fn writable_bytes(table: &MappingTable) -> u64 {
    let writable = table
        .mappings()
        .iter()
        .filter(|mapping| mapping.protection == Protection::READ_WRITE);
    writable.map(|mapping| mapping.end - mapping.start).sum()
}

impl Session {
    /// Prepares for a run that builds a template of up to `bytes`: raises the state limits, and has modules compiled fully.
    pub fn allow_setup(&mut self, bytes: u64) {
        self.is_template_setup = true;
        let limits = &mut self.limits;
        limits.pages_max = limits.pages_max.max(bytes / PAGE as u64);
        limits.delta_bytes_max = limits.delta_bytes_max.max(bytes.min(SETUP_DELTA_BYTES_MAX));
        limits.capture_timeout = SETUP_CAPTURE_TIMEOUT;
    }

    /// The memory that the state has in addition to the base image. Allocated memory counts even if it is all zeros.
    pub fn added_bytes(&self) -> u64 {
        let base_bytes = writable_bytes(self.engine().base().table());
        let allocated = writable_bytes(&self.parked.table).saturating_sub(base_bytes);
        allocated.max(self.changed_pages() * PAGE as u64)
    }

    /// Replaces the session with a pool of `runs_ready` forks in its state. `typical` has the language, limits and
    /// settings that most runs will have; its code is ignored.
    ///
    /// # Errors
    /// No process or memory is available.
    pub async fn into_template(
        mut self,
        typical: RunRequest,
        runs_ready: usize,
    ) -> Result<TemplateWorkers, SessionError> {
        let warm_up = if typical.language == Language::Python {
            PYTHON_WARM_UP
        } else {
            WARM_UP
        };
        for code in warm_up {
            let request = RunRequest {
                code: code.to_owned(),
                ..typical.clone()
            };
            let state = self.state;
            let attempt = Box::pin(self.run(request, &NullHost, CancellationToken::new())).await?;
            if attempt.commit(state).is_err() {
                break;
            }
        }
        let extents = match self.engine().maps_files() {
            true => Extents::BASE_IMAGE,
            false => Extents::NONE,
        };
        let file = Engine::heap_file().map_err(SessionError::Entry)?;
        let state = self.folded(file, extents, PageSet::new(), || true).await?;
        seal(&state.file).map_err(SessionError::Entry)?;
        let workers = self.workers.clone();
        self.close().await;
        let started = Box::pin(TemplateWorkers::start(workers, state, &typical, runs_ready)).await;
        started.map_err(|error| SessionError::Entry(std::io::Error::other(error)))
    }
}
