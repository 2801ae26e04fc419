//! Cluster membership: how a node forms or joins a cluster, and how members are added and removed.

mod addition;
mod adoption;
mod automatic;
mod bootstrap;
mod change;
mod change_error;
mod copies;
mod departure;
mod directory;
mod discover;
pub(crate) mod founding_level;
pub(crate) mod joiner_level;
mod joint_consensus;
mod leader_transfer;
mod marker;
mod service;
mod shared_directory;

pub use self::addition::AddedMember;
pub(crate) use self::automatic::absence_loop;
pub(crate) use self::bootstrap::{Bootstrap, BootstrapOutcome, marker_failure};
pub use self::change::Members;
pub use self::change_error::ChangeError;
pub use self::copies::{BlobCensus, BlobsAtRisk};
pub use self::directory::{Directory, DirectoryError};
pub(crate) use self::discover::{
    PeerInfo, discover, identify, identify_all, identify_request, refuse_old_peers,
};
pub(crate) use self::joint_consensus::{are_voters_changing, finish_joint_consensus_loop};
pub use self::marker::{Marker, MarkerError, MembershipState, Plan, PlannedMember};
pub(crate) use self::service::PeerService;
pub(crate) use self::shared_directory::SharedDirectory;
