//! Transfers blobs to and from other nodes.

use std::pin::pin;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use cluster::node::Cluster;
use cluster::peers::{PeerChannel, Purpose};
use cluster::proto::blobs_client::BlobsClient;
use cluster::proto::{BlobChunk, GetBlobRequest};
use cluster::state::LowDisk;
use storage::BlobId;
use tonic::{Code, Status, Streaming};

use super::BLOB_BYTES_MAX;

/// Size of the chunks in which blobs travel between nodes, in bytes.
pub const CHUNK_BYTES: usize = 256 << 10;
/// A transfer is aborted if the other node sends nothing for this long.
const IDLE_TIMEOUT_MAX: Duration = Duration::from_secs(10);
/// Minimum wait for a node that does not answer probes.
const IDLE_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// Base time limit for a node to store a blob.
const PUT_MIN: Duration = Duration::from_secs(10);
/// Additional time limit per MiB of the blob.
const PUT_MIB: Duration = Duration::from_millis(500);

/// The reason that a blob transfer to or from another node failed.
#[derive(Debug, thiserror::Error)]
pub enum RemoteError {
    /// There is no connection to the node.
    #[error("the node is unreachable")]
    Unreachable,
    /// The node did not respond in time.
    #[error("the node did not respond in time")]
    Silent,
    /// The node replied that it has no intact copy.
    #[error("the node has no copy")]
    NoCopy,
    /// The node rejected the request, or the connection failed.
    #[error("{}: {}", .0.code(), .0.message())]
    Status(#[from] Status),
    /// The received data does not match the blob's hash.
    #[error("the data from the node does not match the blob's hash")]
    Different,
}

pub(super) fn client(
    cluster: &Cluster,
    node: u64,
) -> Result<BlobsClient<PeerChannel>, RemoteError> {
    let channel = cluster.peers().channel(node, Purpose::Snapshot);
    Ok(BlobsClient::new(
        channel.map_err(|_| RemoteError::Unreachable)?,
    ))
}

/// Splits a blob into chunks for transfer. The first chunk carries the hash.
pub fn chunks(id: BlobId, bytes: Bytes) -> impl Iterator<Item = BlobChunk> + Send + 'static {
    // Even an empty blob needs one chunk to carry its hash.
    let count = bytes.len().div_ceil(CHUNK_BYTES).max(1);
    (0..count).map(move |number| {
        let start = number * CHUNK_BYTES;
        BlobChunk {
            hash: if number == 0 {
                id.0.to_vec()
            } else {
                Vec::new()
            },
            data: bytes.slice(start..bytes.len().min(start + CHUNK_BYTES)),
            for_trim: false,
        }
    })
}

/// Sends a copy of a blob to a node.
pub async fn put(
    cluster: &Cluster,
    node: u64,
    id: BlobId,
    bytes: Bytes,
    low_disk: LowDisk,
) -> Result<(), RemoteError> {
    let mut client = client(cluster, node)?;
    let mib = u32::try_from(bytes.len() >> 20).unwrap_or(u32::MAX);
    let for_trim = low_disk == LowDisk::Allow;
    let put = client.put(futures::stream::iter(
        chunks(id, bytes).map(move |chunk| BlobChunk { for_trim, ..chunk }),
    ));
    let answered = tokio::time::timeout(PUT_MIN + PUT_MIB * mib, put).await;
    answered.map_err(|_| RemoteError::Silent)??;
    Ok(())
}

/// Requests a blob from a node. With `relay`, the node fetches the blob if it has no copy.
pub async fn open(
    cluster: &Cluster,
    node: u64,
    id: BlobId,
    relay: bool,
) -> Result<Streaming<BlobChunk>, RemoteError> {
    let mut client = client(cluster, node)?;
    let hash = id.0.to_vec();
    let opened = client.get(GetBlobRequest { hash, relay });
    match await_reply(cluster, node, opened).await? {
        Ok(response) => Ok(response.into_inner()),
        Err(status) if status.code() == Code::NotFound => Err(RemoteError::NoCopy),
        Err(status) => Err(status.into()),
    }
}

/// Reads the reply to [`open`] and verifies its hash.
pub async fn download(
    cluster: &Cluster,
    node: u64,
    id: BlobId,
    mut chunks: Streaming<BlobChunk>,
) -> Result<Bytes, RemoteError> {
    let mut bytes = BytesMut::new();
    while let Some(chunk) = await_reply(cluster, node, chunks.message()).await?? {
        if bytes.len() + chunk.data.len() > BLOB_BYTES_MAX {
            return Err(Status::new(Code::OutOfRange, "the blob is too large").into());
        }
        bytes.extend_from_slice(&chunk.data);
    }
    let (found, bytes) = BlobId::of_large(bytes.freeze()).await;
    if found == id {
        Ok(bytes)
    } else {
        Err(RemoteError::Different)
    }
}

/// Waits for a reply from `node`: for up to [`IDLE_TIMEOUT_MAX`], or less if the node does not answer probes either.
async fn await_reply<T>(
    cluster: &Cluster,
    node: u64,
    reply: impl Future<Output = T>,
) -> Result<T, RemoteError> {
    let (mut reply, started) = (pin!(reply), Instant::now());
    loop {
        if let Ok(reply) = tokio::time::timeout(IDLE_TIMEOUT_MIN, &mut reply).await {
            return Ok(reply);
        }
        if started.elapsed() >= IDLE_TIMEOUT_MAX || cluster.unreachable_voters().contains(&node) {
            return Err(RemoteError::Silent);
        }
    }
}
