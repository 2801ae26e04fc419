//! A cluster node and its public handle: startup, writes, reads, status, membership changes and shutdown.

mod cluster;
mod core;
mod disk;
mod error;
mod expiry;
mod health;
mod leadership;
mod member_loops;
#[cfg(test)]
mod members_test;
mod options;
mod phase;
mod read;
mod registration;
mod startup;
mod status;
mod task_loop;
mod version_check;
mod writes;

pub use self::cluster::Cluster;
pub(crate) use self::core::{Core, MemberParts};
pub(crate) use self::disk::Disk;
pub use self::disk::DiskLevel;
pub use self::disk::inodes::release_reserved_inodes;
pub use self::disk::maintenance::{MaintenanceError, ShrinkResult};
pub use self::error::{ProposeError, ReadError, StartError};
pub use self::options::{NodeDetails, Options};
pub use self::phase::{Failure, Phase};
pub use self::status::{MemberStatus, Role, Status};
pub use self::writes::admission::WritePermit;
pub(crate) use self::writes::attempt::Attempt;
pub use self::writes::policy::ArchiveWait;
pub(crate) use self::writes::policy::WritePolicy;
pub(crate) use self::writes::propose::COMMAND_BYTES_MAX;
pub use self::writes::propose::{Committed, Quotas};
