//! Lets new sessions fork their first run from one process that holds the base image.
//!
//! Most tasks finish without a commit. A parent process of their own would double their cost, only to be compared with
//! nothing. The shared process never runs code and is never written to, so its forks are as independent as a zygote's.

use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use base::erased::boxed;
use process_image::{Shadow, StateId};
use tokio::sync::{OnceCell, Semaphore};

use super::process_group::GroupGuard;
use super::{Origin, ReadyProcess, Session, SessionError, SessionProcess, StateLimits, entry};
use crate::handle::Workers;

/// How long new sessions get the same process. An idle node therefore has none, and a broken one is soon replaced.
const SHARING_PERIOD: Duration = Duration::from_secs(1);

/// Maximum number of forks in progress. Their orders must fit into the process's sockets.
const FORKS_MAX: usize = 32;

/// The process that an engine's new sessions currently share.
#[derive(Default)]
pub struct SharedBase(Mutex<Weak<OnceCell<BaseProcess>>>);

struct BaseProcess {
    process: Arc<SessionProcess>,
    state: StateId,
    shadow: Option<Arc<Shadow>>,
    forks: Arc<Semaphore>,
}

impl SharedBase {
    fn current(&self, workers: &Workers) -> Arc<OnceCell<BaseProcess>> {
        let mut current = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        current.upgrade().unwrap_or_else(|| {
            let cell = Arc::default();
            *current = Arc::downgrade(&cell);
            workers
                .supply()
                .drop_later(Arc::clone(&cell), SHARING_PERIOD);
            cell
        })
    }
}

impl Session {
    /// Like [`Self::open`] with the base image, for a session that will probably commit nothing. It has no process of
    /// its own until it runs.
    ///
    /// # Errors
    /// No process is available, or loading the image fails.
    #[boxed]
    pub async fn open_shared(workers: &Workers, limits: StateLimits) -> Result<Self, SessionError> {
        let open = || async {
            let opened = entry::open(workers, Origin::Base, limits.verify).await?;
            Ok::<_, SessionError>(BaseProcess {
                process: Arc::new(opened.parked),
                state: opened.header.state(),
                shadow: opened.shadow.map(Arc::new),
                forks: Arc::new(Semaphore::new(FORKS_MAX)),
            })
        };
        let cell = workers.shared_base().current(workers);
        let base = cell.get_or_try_init(open).await?;
        Ok(Self {
            shadow: base.shadow.clone(),
            shared_forks: Some(Arc::clone(&base.forks)),
            ..Self::new(workers, limits, base.state, Arc::clone(&base.process))
        })
    }

    /// Returns the process for a run. A fork of the shared process first gets its own process group, so that whatever
    /// it creates can be found and killed without affecting other sessions.
    pub(super) async fn take_isolated(
        &mut self,
    ) -> Result<(ReadyProcess, Option<GroupGuard>), SessionError> {
        let Some(forks) = self.shared_forks.clone() else {
            return Ok((self.take_ready().await?, None));
        };
        let _permit = forks.acquire().await;
        let ready = self.take_ready().await?;
        let pid = ready.child.process().pid();
        let group = GroupGuard::create(pid).map_err(|_| SessionError::Gone)?;
        Ok((ready, Some(group)))
    }
}
