//! Duties that only the leader performs, one per file.

mod downtime;
mod garbage;
mod idle;
mod liveness;
pub(crate) mod schedules;
mod tasks;

pub(crate) use self::downtime::Downtime;
pub(crate) use self::garbage::{Pace, Retention};
pub(crate) use self::idle::IdleSessions;
pub(crate) use self::liveness::Liveness;
pub use self::liveness::Load;
pub(crate) use self::tasks::Scheduler;
