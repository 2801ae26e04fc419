//! The gRPC service that streams a cluster backup to an operator.

use cluster::proto::backup_server::Backup;
use cluster::proto::{SaveBackupReply, SaveBackupRequest};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use storage::BlobId;
use stored_data::backup::{Backups, Error};
use tonic::{Request, Response, Status};

/// One node's implementation of the backup service.
pub struct BackupService {
    backups: Backups,
}

impl BackupService {
    /// Creates the service for this node's cluster.
    pub fn new(backups: Backups) -> Self {
        Self { backups }
    }
}

#[base::erased::grpc_service]
impl Backup for BackupService {
    type SaveStream = BoxStream<'static, Result<SaveBackupReply, Status>>;

    async fn save(
        &self,
        request: Request<SaveBackupRequest>,
    ) -> Result<Response<BoxStream<'static, Result<SaveBackupReply, Status>>>, Status> {
        let SaveBackupRequest {
            have,
            allow_partial,
        } = request.into_inner();
        let (hashes, rest) = have.as_chunks::<32>();
        if !rest.is_empty() {
            return Err(Status::invalid_argument("each blob hash must be 32 bytes"));
        }
        let have = hashes.iter().map(|hash| BlobId(*hash)).collect();
        let chunks = self
            .backups
            .save(have, allow_partial)
            .map(|chunk| match chunk {
                Ok(data) => Ok(SaveBackupReply { data }),
                Err(error) => {
                    tracing::warn!(%error, "backup failed before completion");
                    Err(failed(&error))
                }
            });
        Ok(Response::new(chunks.boxed()))
    }
}

fn failed(error: &Error) -> Status {
    match error {
        Error::Unreachable { .. } => Status::failed_precondition(error.to_string()),
        Error::Blobs(cause) if cause.is_loss() => Status::data_loss(error.to_string()),
        Error::NotMember | Error::EnginesPending | Error::Collected { .. } | Error::Blobs(_) => {
            Status::unavailable(error.to_string())
        }
        _ => Status::internal(error.to_string()),
    }
}
