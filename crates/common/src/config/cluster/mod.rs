//! Settings for cluster membership, addresses and timing.

pub(super) mod backup;
pub(super) mod blobs;
pub(super) mod data_directory;
pub(super) mod error;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use base::cluster_settings::{Peer, RaftTimings};
use base::ids::NodeName;

use self::error::ClusterError;
use super::range::Range;
use super::{CredentialSource, Error, Settings};

/// Which cluster this node belongs to, and how other nodes reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The data directory. Without one, data lasts only as long as the process.
    pub directory: Option<PathBuf>,
    /// The node's name.
    pub name: Option<NodeName>,
    /// The listening address for other nodes, operators and gRPC clients.
    pub listen: Option<SocketAddr>,
    /// The `host:port` at which other nodes reach this one.
    pub advertise: Option<String>,
    /// The initial members of a new cluster.
    pub peers: Vec<Peer>,
    /// Members of an existing cluster to join through.
    pub join: Vec<String>,
    /// Whether the node waits for an operator to add it.
    pub standby: bool,
    /// Whether the node stays a non-voter until an operator promotes it.
    pub learner: bool,
    /// Whether the node joins as a compute node.
    pub compute: bool,
    /// The target number of voters.
    pub voters: Option<usize>,
    /// How long a member that can be removed automatically may be down.
    pub remove_after: Duration,
    /// The credentials that the node presents to its peers.
    pub credentials: CredentialSource,
    /// Raft's heartbeat interval and election timeouts.
    pub timings: RaftTimings,
    /// How long the node may be unreachable before its incarnation is declared dead.
    pub lease: Duration,
    /// Minimum log growth that triggers a snapshot, in bytes.
    pub snapshot_log_bytes: u64,
    /// Minimum free disk space, in bytes.
    pub disk_free_min: u64,
    /// How the node restores a cluster from the bucket.
    pub restore: super::RestoreConfig,
}

impl ClusterConfig {
    /// Applies the defaults and validates the settings.
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        let name = settings.node_id.as_deref().map(name).transpose()?;
        let peers = list(settings.peers.as_deref(), "peers")?;
        let peers: Vec<Peer> = peers
            .iter()
            .map(|text| peer(text))
            .collect::<Result<_, _>>()?;
        for (index, one) in peers.iter().enumerate() {
            if peers[..index].iter().any(|other| other.name == one.name) {
                let name = one.name.clone();
                return Err(ClusterError::PeerTwice { name }.into());
            }
        }
        let join = list(settings.join.as_deref(), "join")?;
        for text in &join {
            address("join", text)?;
        }
        if let Some(text) = &settings.advertise_addr {
            address("advertise-addr", text)?;
        }
        let standby = settings.standby.unwrap_or(false);
        let compute = settings.compute.unwrap_or(false);
        if compute && peers.is_empty() && join.is_empty() {
            return Err(ClusterError::ComputeAlone.into());
        }
        if compute && peers.iter().any(|peer| Some(&peer.name) == name.as_ref()) {
            return Err(ClusterError::ComputeAmongPeers.into());
        }
        let voters = settings
            .voters
            .map(|count| Range("voters", 1, 63, "voters").check(count));
        let voters = voters.transpose()?.map(|count| count as usize);
        if let Some(voters) = voters.filter(|voters| *voters < peers.len()) {
            let peers = peers.len();
            return Err(ClusterError::TooFewVoters { voters, peers }.into());
        }
        let remove_after_secs = Range("remove-after-secs", 1, 31_536_000, "seconds")
            .check(settings.remove_after_secs.unwrap_or(300))?;
        if standby && !(peers.is_empty() && join.is_empty()) {
            return Err(ClusterError::StandbyAlone.into());
        }
        let many = !peers.is_empty() || !join.is_empty() || standby;
        if many && name.is_none() && !compute {
            return Err(ClusterError::NoName.into());
        }
        if many && settings.directory_path.is_none() {
            return Err(ClusterError::NoDirectory.into());
        }
        let builtin = RaftTimings::default();
        let timings = RaftTimings {
            heartbeat_ms: settings.heartbeat_ms.unwrap_or(builtin.heartbeat_ms),
            election_min_ms: settings.election_ms_min.unwrap_or(builtin.election_min_ms),
            election_max_ms: settings.election_ms_max.unwrap_or(builtin.election_max_ms),
        };
        let timings = timings.validate().map_err(ClusterError::Timings)?;
        let lease_secs = Range("node-lease-secs", 1, 3600, "seconds")
            .check(settings.node_lease_secs.unwrap_or(5))?;
        let lease = Duration::from_secs(lease_secs);
        if lease < Duration::from_millis(2 * timings.election_max_ms) {
            return Err(ClusterError::LeaseTooShort { lease_secs }.into());
        }
        Ok(Self {
            directory: settings.directory_path.clone(),
            name,
            listen: settings.cluster_addr,
            advertise: settings.advertise_addr.clone(),
            peers,
            join,
            standby,
            learner: settings.learner.unwrap_or(false),
            compute,
            voters,
            remove_after: Duration::from_secs(remove_after_secs),
            credentials: CredentialSource {
                secret: settings.cluster_secret.clone(),
                secret_file: settings.cluster_secret_file.clone(),
                secondary_secret: settings.cluster_secondary_secret.clone(),
                secondary_secret_file: settings.cluster_secondary_secret_file.clone(),
                tls_ca: settings.cluster_tls_ca.clone(),
                tls_cert: settings.cluster_tls_cert.clone(),
                tls_key: settings.cluster_tls_key.clone(),
                tls_domain: settings.cluster_tls_domain.clone(),
            },
            timings,
            lease,
            restore: settings.restore.unwrap_or_default(),
            disk_free_min: Range("disk-free-min-mb", 0, 1 << 30, "MiB")
                .check(settings.disk_free_min_mb.unwrap_or(256))?
                << 20,
            snapshot_log_bytes: Range("snapshot-log-bytes", 1 << 20, 1 << 40, "bytes")
                .check(settings.snapshot_log_bytes.unwrap_or(256 << 20))?,
        })
    }
}

impl ClusterConfig {
    /// Whether the settings describe a single-node cluster.
    pub fn is_single_node(&self) -> bool {
        self.peers.is_empty() && self.join.is_empty() && !self.standby
    }
}

fn list(entries: Option<&[String]>, flag: &'static str) -> Result<Vec<String>, Error> {
    super::load::names(flag, entries)
}

fn name(text: &str) -> Result<NodeName, ClusterError> {
    text.parse().map_err(ClusterError::Name)
}

fn peer(text: &str) -> Result<Peer, ClusterError> {
    let (of, at) = text.split_once('=').ok_or_else(|| ClusterError::Peer {
        text: text.to_owned(),
    })?;
    address("peers", at)?;
    Ok(Peer {
        name: name(of)?,
        address: at.to_owned(),
    })
}

/// Checks the `host:port` syntax. The host is not resolved.
fn address(flag: &'static str, text: &str) -> Result<(), ClusterError> {
    let port = text.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    match port.and_then(|(_, port)| port.parse::<u16>().ok()) {
        Some(1..) => Ok(()),
        _ => Err(ClusterError::Address {
            flag,
            text: text.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests;
