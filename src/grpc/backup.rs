//! The gRPC service that streams a cluster backup to an operator.

use std::time::Duration;

use cluster::proto::backup_server::Backup;
use cluster::proto::{OperationProgress, SaveBackupReply, SaveBackupRequest};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use storage::BlobId;
use stored_data::backup::{Backups, Error};
use tonic::{Request, Response, Status};

/// How long the stream is silent before the node checks whether it has progress to report.
const PROGRESS_PERIOD: Duration = Duration::from_secs(1);

type Replies = BoxStream<'static, Result<SaveBackupReply, Status>>;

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
                Ok(data) => Ok(SaveBackupReply {
                    data,
                    progress: String::new(),
                }),
                Err(error) => {
                    tracing::warn!(%error, "backup failed before completion");
                    Err(failed(&error))
                }
            });
        let backups = self.backups.clone();
        Ok(Response::new(with_progress(chunks.boxed(), move || {
            backups.operations()
        })))
    }
}

/// Fills the pauses of a stream with replies that have no data, for as long as `operations` keeps changing. Clients of
/// every release give up only when no reply arrives.
fn with_progress(
    replies: Replies,
    operations: impl Fn() -> Vec<OperationProgress> + Send + Sync + 'static,
) -> Replies {
    let state = (replies, operations, Vec::new());
    let filled = futures::stream::unfold(state, |(mut replies, operations, reported)| async move {
        loop {
            if let Ok(reply) = tokio::time::timeout(PROGRESS_PERIOD, replies.next()).await {
                return Some((reply?, (replies, operations, reported)));
            }
            let current = operations();
            if let Some(changed) = current
                .iter()
                .rfind(|operation| !reported.contains(*operation))
            {
                let reply = SaveBackupReply {
                    progress: changed.to_string(),
                    ..SaveBackupReply::default()
                };
                return Some((Ok(reply), (replies, operations, current)));
            }
        }
    });
    filled.boxed()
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

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_silent_backup_reports_progress_until_that_stops() {
        let started = Instant::now();
        let operations = move || {
            vec![OperationProgress {
                name: "writing a snapshot".to_owned(),
                done: started.elapsed().as_secs().min(200),
                total: 500,
                unit: "rows".to_owned(),
            }]
        };
        let mut replies = with_progress(futures::stream::pending().boxed(), operations);
        let mut last = SaveBackupReply::default();
        while let Ok(reply) = timeout(Duration::from_secs(60), replies.next()).await {
            last = reply.unwrap().unwrap();
        }
        assert_eq!(last.progress, "writing a snapshot: 200 of 500 rows");
        assert!(last.data.is_empty());
        assert_eq!(started.elapsed().as_secs(), 260);
    }
}
