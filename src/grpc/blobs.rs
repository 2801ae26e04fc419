//! The gRPC service through which other nodes store and fetch this node's blobs.

use std::time::Duration;

use bytes::BytesMut;
use cluster::proto::{
    BeginReclaimReply, BeginReclaimRequest, BlobChunk, DiscardReply, DiscardRequest,
    FindPendingReply, FindPendingRequest, GetBlobRequest, HoldsReply, HoldsRequest, PutBlobReply,
    SettleReply, SettleRequest, SweepReply, SweepRequest, blobs_server,
};
use cluster::state::LowDisk;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use storage::{BlobError, BlobId};
use stored_data::blobs::{BLOB_BYTES_MAX, Blobs, CENSUS_BLOBS_MAX, chunks};
use tonic::{Request, Response, Status, Streaming};

/// One node's implementation of the blob service.
pub struct BlobsService {
    blobs: Blobs,
}

impl BlobsService {
    /// Serves this node's copies, and fetches others only for a relayed request.
    pub fn new(blobs: Blobs) -> Self {
        Self { blobs }
    }
}

#[base::erased::grpc_service]
impl blobs_server::Blobs for BlobsService {
    async fn put(
        &self,
        request: Request<Streaming<BlobChunk>>,
    ) -> Result<Response<PutBlobReply>, Status> {
        let mut chunks = request.into_inner();
        let mut bytes = BytesMut::new();
        let mut named = None;
        let mut low_disk = LowDisk::Refuse;
        while let Some(chunk) = chunks.message().await? {
            if chunk.for_trim {
                low_disk = LowDisk::Allow;
            }
            if named.is_none() {
                named = Some(id(&chunk.hash)?);
            }
            if bytes.len() + chunk.data.len() > BLOB_BYTES_MAX {
                return Err(Status::out_of_range("the blob is too large"));
            }
            bytes.extend_from_slice(&chunk.data);
        }
        let named =
            named.ok_or_else(|| Status::invalid_argument("the upload contains no chunks"))?;
        let (found, bytes) = BlobId::of_large(bytes.freeze()).await;
        if found != named {
            return Err(Status::data_loss(
                "the blob's contents do not match its hash",
            ));
        }
        self.blobs
            .put_here(named, bytes, low_disk)
            .await
            .map_err(failed)?;
        Ok(Response::new(PutBlobReply {}))
    }

    type GetStream = BoxStream<'static, Result<BlobChunk, Status>>;

    async fn get(
        &self,
        request: Request<GetBlobRequest>,
    ) -> Result<Response<BoxStream<'static, Result<BlobChunk, Status>>>, Status> {
        let GetBlobRequest { hash, relay } = request.into_inner();
        let id = id(&hash)?;
        let bytes = if relay {
            let fetched = self.blobs.get_for_peer(id).await;
            fetched.map_err(|error| Status::unavailable(error.to_string()))?
        } else {
            let bytes = self.blobs.get_here(id).await.map_err(failed)?;
            bytes.ok_or_else(|| Status::not_found("this node does not have the blob"))?
        };
        let chunks = futures::stream::iter(chunks(id, bytes).map(Ok));
        Ok(Response::new(chunks.boxed()))
    }

    async fn holds(&self, request: Request<HoldsRequest>) -> Result<Response<HoldsReply>, Status> {
        let HoldsRequest {
            hashes,
            lost_hashes,
        } = request.into_inner();
        check_count(hashes.len().max(lost_hashes.len()))?;
        let ids = hashes
            .iter()
            .map(|hash| id(hash))
            .collect::<Result<_, _>>()?;
        for hash in &lost_hashes {
            self.blobs.verify_loss(id(hash)?);
        }
        let held = self.blobs.holds(ids).await;
        Ok(Response::new(HoldsReply { held }))
    }

    async fn begin_reclaim(
        &self,
        _: Request<BeginReclaimRequest>,
    ) -> Result<Response<BeginReclaimReply>, Status> {
        let mark_ms = self.blobs.begin_here().await;
        Ok(Response::new(BeginReclaimReply { mark_ms }))
    }

    async fn settle(&self, _: Request<SettleRequest>) -> Result<Response<SettleReply>, Status> {
        self.blobs.settle_here().await;
        Ok(Response::new(SettleReply {}))
    }

    async fn find_pending(
        &self,
        request: Request<FindPendingRequest>,
    ) -> Result<Response<FindPendingReply>, Status> {
        check_count(request.get_ref().hashes.len())?;
        let pending = self.blobs.find_pending_here(request.into_inner()).await;
        let pending =
            pending.ok_or_else(|| Status::unavailable("this node lags behind the log"))?;
        Ok(Response::new(pending))
    }

    async fn discard(
        &self,
        request: Request<DiscardRequest>,
    ) -> Result<Response<DiscardReply>, Status> {
        check_count(request.get_ref().hashes.len())?;
        let discarded = self.blobs.discard_here(request.into_inner()).await;
        discarded.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(DiscardReply {}))
    }

    async fn sweep(&self, request: Request<SweepRequest>) -> Result<Response<SweepReply>, Status> {
        let SweepRequest { mark_ms, grace_ms } = request.into_inner();
        let grace = Duration::from_millis(grace_ms);
        let swept = self.blobs.sweep_here(mark_ms, grace).await;
        let swept = swept.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(Response::new(swept))
    }
}

fn check_count(blobs: usize) -> Result<(), Status> {
    if blobs > CENSUS_BLOBS_MAX {
        return Err(Status::out_of_range(format!(
            "ask for at most {CENSUS_BLOBS_MAX} blobs at once"
        )));
    }
    Ok(())
}

fn id(hash: &[u8]) -> Result<BlobId, Status> {
    hash.try_into()
        .map_err(|error: storage::MalformedBlobId| Status::invalid_argument(error.to_string()))
}

fn failed(error: BlobError) -> Status {
    match error {
        BlobError::NoRoom => Status::resource_exhausted(error.to_string()),
        BlobError::Damaged { .. } => {
            tracing::error!(%error, "a blob of this node is damaged");
            Status::not_found("this node's copy was damaged")
        }
        BlobError::Io { .. } | BlobError::DamagedInBucket { .. } | BlobError::Bucket(_) => {
            tracing::warn!(%error, "cannot read or write a blob for another node");
            Status::unavailable("this node's storage failed to read or write the blob")
        }
    }
}
