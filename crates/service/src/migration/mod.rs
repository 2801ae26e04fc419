//! Moves sessions to this node's engine.
//!
//! A replay reads only stored code and responses, so the old engine may be suspended. Replays produce heaps outside any
//! session, and one compare-and-swap moves the session. An interruption therefore leaves only garbage to collect, which
//! names the session so that an erasure finds it.
//!
//! * `replay`: checks and replays a history.
//! * `policy`: starts and stops the moves of an engine's sessions while the cluster serves.
//! * `mover`: moves one session under that policy, by a replay or with copies of its values; `sweep`: finds idle ones.
//! * `session`: migrates one session at its owner's request; `report`: what that finds.
//! * `response`: compares a replay with the original.
//! * `usage`: reports what remains in an engine.

mod error;
mod mover;
mod policy;
mod replay;
mod report;
mod response;
mod session;
mod sweep;
mod usage;

use cluster::node::Cluster;
use cluster::proto::SessionRecord;
use common::caller::Role;
use runs::executions::Executions;
use runs::files::Files;
use runs::ports::Ports;
use stored_data::engines::{self, Engines};

pub use self::error::{Error, Obstacle};
pub(crate) use self::mover::Mover;
pub use self::report::{MigrationReport, RunDifference, VolatileRun};
pub use self::response::RunResponse;
pub use self::sweep::start_engine_sweep;
use crate::access::Access;

/// Migrates sessions of any owner.
#[derive(Clone)]
pub struct Migrator {
    pub(crate) cluster: Cluster,
    pub(crate) engines: Engines,
    pub(crate) executions: Executions,
    pub(crate) files: Files,
    pub(crate) ports: Ports,
    pub(crate) access: Access,
}

impl Migrator {
    /// The role of the runs that move sessions under a policy. Users wrote the code, so it must not get the operator's rights.
    fn role(&self) -> Role {
        match self.access.has_credentials() {
            true => Role::User,
            false => Role::Admin,
        }
    }

    /// Reads this node's state, which may lag.
    async fn has_unfinished_program(
        &self,
        session: &SessionRecord,
    ) -> Result<bool, sessions::Error> {
        let programs = self.cluster.state().session_programs(&session.id, 1);
        Ok(!programs.await?.rows.is_empty())
    }

    /// Returns the source engine's id, after checking that sessions can move from it to this node's engine.
    async fn source(&self, prefix: &str) -> Result<Vec<u8>, Error> {
        let source = self.engines.find(prefix).await?.id;
        let target = self.executions.sessions()?.current_engine().await?;
        if source == target.0 {
            return Err(Error::OwnEngine);
        }
        match Box::pin(self.engines.require_accepts_sessions(target)).await {
            Ok(()) => Ok(source),
            Err(engines::Error::Closed | engines::Error::Suspended) => Err(Error::TargetClosed),
            Err(error) => Err(error.into()),
        }
    }
}
