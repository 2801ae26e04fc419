//! The calls that check blobs, reclaim them and declare them lost.

use cluster::proto::{
    BlobStandingReply, BlobStandingRequest, DeclareBlobsLostReply, DeclareBlobsLostRequest,
    ReclaimReply,
};
use service::Services;
use stored_data::blobs::{self, CENSUS_BLOBS_MAX};
use tonic::{Request, Response, Status};

use super::{Reply, convert};

pub(super) async fn status(
    services: &Services,
    request: BlobStandingRequest,
) -> Reply<BlobStandingReply> {
    let mut archive_repairs = 0;
    if request.look_after {
        let looked = services.blobs.check().await;
        looked.map_err(|error| {
            if error.is_permanent() {
                Status::failed_precondition(error.to_string())
            } else {
                Status::unavailable(error.to_string())
            }
        })?;
        if let Some(archive) = &services.archive {
            archive_repairs = u64::from(
                archive
                    .check()
                    .await
                    .map_err(|error| Status::unavailable(error.to_string()))?,
            );
        }
    }
    let status = services.blobs.status().await;
    let mut status = status.map_err(|error| Status::internal(error.to_string()))?;
    if let Some(round) = &mut status.last_round {
        round.upkeep.damaged += archive_repairs;
        round.upkeep.uploaded += archive_repairs;
    }
    Ok(Response::new(convert::blobs(status)))
}

pub(super) async fn declare_lost(
    services: &Services,
    request: Request<DeclareBlobsLostRequest>,
) -> Reply<DeclareBlobsLostReply> {
    let ids = request.into_inner().blobs;
    if ids.len() > CENSUS_BLOBS_MAX {
        return Err(Status::out_of_range(format!(
            "declare at most {CENSUS_BLOBS_MAX} blobs at once"
        )));
    }
    let ids: Result<Vec<storage::BlobId>, _> = ids.iter().map(|id| id.parse()).collect();
    let ids = ids.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let declared = services.blobs.declare_lost(ids).await;
    declared.map_err(|error| match error {
        blobs::Error::Unrecorded { .. } => Status::not_found(error.to_string()),
        blobs::Error::Available { .. } => Status::failed_precondition(error.to_string()),
        error => Status::unavailable(error.to_string()),
    })?;
    Ok(Response::new(DeclareBlobsLostReply {}))
}

pub(super) async fn reclaim(services: &Services) -> Reply<ReclaimReply> {
    let reclaimed = services.blobs.reclaim().await;
    let reclaimed = reclaimed.map_err(|error| Status::unavailable(error.to_string()))?;
    Ok(Response::new(convert::reclaimed(reclaimed)))
}
