//! Connects openraft to the network.
//!
//! This module holds openraft's configuration, the client and server sides of the Raft RPCs, and the conversions
//! between openraft's types and our protobuf messages. `peers` handles authentication, and `state` defines the contents
//! of a snapshot.

mod append_stream;
mod commit_notice;
mod config;
mod convert;
mod followers;
mod leader_checks;
mod messages;
mod mute;
mod network;
mod patience;
mod server;
mod slot;
mod snapshot_receive;
mod snapshot_send;
mod vacancy;

pub use self::commit_notice::FollowerReadSignal;
pub(crate) use self::config::raft_config;
pub use self::convert::ConvertError;
pub use self::followers::Followers;
pub(crate) use self::leader_checks::DivergenceDetector;
pub use self::leader_checks::LeaderContact;
pub use self::mute::LeaderMute;
pub use self::network::{Network, NetworkFactory};
pub use self::patience::Patience;
pub use self::server::{CHUNK_IDLE_TIMEOUT, RaftService};
pub use self::slot::RaftSlot;
pub use self::snapshot_receive::ReceiveError;
pub(crate) use self::vacancy::Vacancy;
