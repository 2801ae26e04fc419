//! The reasons for rejecting a request before it reaches a handler.

use base::ids::ClusterId;
use tonic::metadata::MetadataValue;
use tonic::{Code, Status};

/// The metadata key for the kind of refusal, so that clients need not parse the message.
const REFUSED: &str = "mcp-v8-refused";

/// Why a request was rejected based on its headers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// There is a cluster secret, and the request carries no token.
    #[error("the request has no token, but this node requires the cluster secret")]
    NoToken,
    /// There is no cluster secret, and the request has forwarding headers.
    #[error(
        "the request comes through a proxy, and this port has no secret with which to authenticate it: start the \
         nodes with --cluster-secret and send its token, or connect directly"
    )]
    Forwarded,
    /// The token was derived from a different secret.
    #[error("the request's token is wrong: it was derived from another cluster secret")]
    WrongToken,
    /// A header that identifies the cluster, sender or recipient is missing, or a header is malformed.
    #[error("the request's {header} header is missing or malformed")]
    NoHeader {
        /// The header's name.
        header: &'static str,
    },
    /// This node belongs to another cluster.
    #[error(
        "this node belongs to cluster {here}, but the request is for cluster {meant}: check the peer \
        addresses configured on the sender"
    )]
    WrongCluster {
        /// This node's cluster.
        here: ClusterId,
        /// The cluster named in the request.
        meant: ClusterId,
    },
    /// The request is addressed to another node of the cluster.
    #[error(
        "this is node {here}, and the request is for node {meant}: two nodes have swapped their \
         addresses or their data directories"
    )]
    WrongNode {
        /// This node's id.
        here: u64,
        /// The node id named in the request.
        meant: u64,
    },
    /// The request names a cluster or a node, but this node is not a member yet.
    #[error("this node is not a member of a cluster yet")]
    NoMember,
    /// This node has lost entries that other nodes rely on, so it must stop without taking part.
    #[error("the data directory of this node is an old copy")]
    OldCopy,
}

/// The kind of a refusal, as carried in a gRPC status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalKind {
    /// Token missing or wrong.
    Unauthenticated,
    /// A header is missing or malformed.
    Malformed,
    /// The receiver belongs to another cluster.
    WrongCluster,
    /// The receiver is not the addressed node.
    WrongNode,
    /// The receiver is not a member yet.
    NoMember,
    /// The refusing node's data directory is an old copy.
    OldCopy,
}

impl RefusalKind {
    const ALL: [Self; 6] = [
        Self::Unauthenticated,
        Self::Malformed,
        Self::WrongCluster,
        Self::WrongNode,
        Self::NoMember,
        Self::OldCopy,
    ];

    /// The name used in metadata and logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unauthenticated => "unauthenticated",
            Self::Malformed => "malformed",
            Self::WrongCluster => "wrong_cluster",
            Self::WrongNode => "wrong_node",
            Self::NoMember => "no_member",
            Self::OldCopy => "old_copy",
        }
    }

    /// Reads the kind from a peer's status. Returns `None` if the status is not a refusal.
    pub fn of(status: &Status) -> Option<Self> {
        let name = status.metadata().get(REFUSED)?;
        Self::ALL.into_iter().find(|kind| name == kind.as_str())
    }
}

impl Refusal {
    /// The kind of this refusal.
    pub fn kind(&self) -> RefusalKind {
        match self {
            Self::NoToken | Self::Forwarded | Self::WrongToken => RefusalKind::Unauthenticated,
            Self::NoHeader { .. } => RefusalKind::Malformed,
            Self::WrongCluster { .. } => RefusalKind::WrongCluster,
            Self::WrongNode { .. } => RefusalKind::WrongNode,
            Self::NoMember => RefusalKind::NoMember,
            Self::OldCopy => RefusalKind::OldCopy,
        }
    }
}

impl From<&Refusal> for Status {
    fn from(refusal: &Refusal) -> Self {
        let kind = refusal.kind();
        let code = match kind {
            RefusalKind::Unauthenticated => Code::Unauthenticated,
            RefusalKind::Malformed => Code::InvalidArgument,
            RefusalKind::WrongCluster | RefusalKind::WrongNode | RefusalKind::OldCopy => {
                Code::FailedPrecondition
            }
            RefusalKind::NoMember => Code::Unavailable,
        };
        let mut status = Status::new(code, refusal.to_string());
        status
            .metadata_mut()
            .insert(REFUSED, MetadataValue::from_static(kind.as_str()));
        status
    }
}
