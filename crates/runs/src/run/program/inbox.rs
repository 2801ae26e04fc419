//! The inbox of a durable program: call responses, signals and timeouts stored in its task's record.

use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::{
    LetterKind, Reason, TaskCallsOut, TaskLetter, TaskRecord, TaskState, TaskStep, TellTask,
};
use cluster::state::REPLY_BYTES_MAX;
use common::caller::Owner;
use prost::Message as _;
use sessions::{Error, Fence, TaskFence};
use storage::BlobId;
use stored_data::blobs;
use stored_data::blobs::Blobs;
use stored_data::proposal::Proposal;
use worker_protocol::Answer;

use super::step::connection_lost;

/// Timeout of one write attempt. `RETRY_DELAY` is the delay before the next attempt.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Maximum size of a message stored inline. A task's record may hold a few hundred of them.
const INLINE_BYTES_MAX: usize = 2048;

/// Reads and writes the inbox in a task's record. Cheap to clone.
#[derive(Clone)]
pub(super) struct TaskInbox {
    pub cluster: Cluster,
    pub blobs: Blobs,
    pub task: TaskFence,
    pub owner: Owner,
}

/// Builds an inbox message that holds `value` inline or in a blob. The caller must hold a [`blobs::ReferenceGuard`] until
/// the message is committed.
///
/// # Errors
/// Fails if the blob cannot be stored durably.
pub async fn inbox_message(
    blobs: &Blobs,
    owner: &Owner,
    value: Vec<u8>,
) -> Result<TaskLetter, blobs::Error> {
    if value.len() <= INLINE_BYTES_MAX {
        return Ok(TaskLetter {
            value,
            ..TaskLetter::default()
        });
    }
    let blob = blobs
        .put_result_for(owner, value.into(), Instant::now() + WRITE_TIMEOUT * 3)
        .await?;
    Ok(TaskLetter {
        blob: blob.0.to_vec(),
        ..TaskLetter::default()
    })
}

impl TaskInbox {
    /// Reads this node's copy of the task's record. Fails if the task no longer belongs to this execution.
    pub async fn record(&self) -> Result<TaskRecord, Error> {
        let record = self.cluster.state().task(&self.task.id).await?;
        let is_ours = |task: &TaskRecord| {
            task.state() == TaskState::Running && Fence(task.fence) == self.task.fence
        };
        record.filter(is_ours).ok_or(Error::TaskOver)
    }

    /// Reads the content of an inbox message.
    pub async fn read_message(&self, message: &TaskLetter) -> Result<Bytes, Error> {
        let Ok(blob) = BlobId::try_from(&message.blob[..]) else {
            return Ok(message.value.clone().into());
        };
        let read = Box::pin(self.blobs.get(blob)).await;
        read.map_err(|error| Error::Unavailable {
            reason: error.to_string().into(),
        })
    }

    /// Commits the response to a call. It retries indefinitely, because giving up would lose the host's response. If
    /// the body is incomplete, another node would deliver the stored part followed by a connection error. A call that
    /// `is_alone` in flight may store a larger response inline.
    pub async fn commit_reply(
        &self,
        mut answer: Answer,
        time_ms: u64,
        is_alone: bool,
    ) -> Result<(), Error> {
        if let Some(chunk) = &mut answer.piece {
            chunk
                .end
                .get_or_insert_with(|| connection_lost().to_string());
        }
        let value = answer.encode_to_vec();
        let (message, _references) = loop {
            let references = self.blobs.reference_guard();
            if is_alone && value.len() <= REPLY_BYTES_MAX {
                let message = TaskLetter {
                    value,
                    ..TaskLetter::default()
                };
                break (message, references);
            }
            match inbox_message(&self.blobs, &self.owner, value.clone()).await {
                Ok(message) => break (message, references),
                Err(error) => {
                    tracing::warn!(%error, "cannot store a task's call response yet; retrying")
                }
            }
            drop(references);
            tokio::time::sleep(RETRY_DELAY * 10).await;
        };
        self.commit_message(TaskLetter {
            call: answer.id,
            kind: LetterKind::Reply.into(),
            time_ms,
            ..message
        })
        .await
    }

    /// Commits the signal timeouts that are due by `now_ms`, then returns the task's record.
    pub async fn record_at(&self, now_ms: u64) -> Result<TaskRecord, Error> {
        loop {
            let record = self.record().await?;
            let asks = record.program.iter().flat_map(|program| &program.asks);
            let Some(ask) = asks
                .filter(|wait| (1..=now_ms).contains(&wait.until_ms))
                .min_by_key(|wait| wait.until_ms)
            else {
                return Ok(record);
            };
            let kind = LetterKind::TimedOut.into();
            self.commit_message(TaskLetter {
                call: ask.call,
                kind,
                time_ms: ask.until_ms,
                ..TaskLetter::default()
            })
            .await?;
        }
    }

    /// Updates what the program is waiting for, without taking a new step.
    pub async fn update_waits(&self, step: TaskStep) -> Result<(), Error> {
        self.write(Kind::TaskStep(step)).await
    }

    /// Lists a connection in the record as in doubt, until the next step.
    pub async fn mark_connection_written(&self, connection: String) -> Result<(), Error> {
        let TaskFence { id, fence } = self.task.clone();
        self.write(Kind::TaskCallsOut(TaskCallsOut {
            id,
            fence: fence.0,
            connection,
        }))
        .await
    }

    async fn commit_message(&self, message: TaskLetter) -> Result<(), Error> {
        let TaskFence { id, fence } = self.task.clone();
        self.write(Kind::TellTask(TellTask {
            id,
            fence: fence.0,
            letter: Some(message),
            ..TellTask::default()
        }))
        .await
    }

    /// Proposes a command until it is applied or refused. Retrying is safe because these commands are idempotent. The
    /// loop is dropped with the execution, which is stopped when the node loses its lease.
    async fn write(&self, kind: Kind) -> Result<(), Error> {
        loop {
            let deadline = Instant::now() + WRITE_TIMEOUT;
            match Proposal::internal(&self.cluster, kind.clone(), deadline)
                .send()
                .await
            {
                Ok(committed) => match committed.result {
                    Err(refused) if refused.reason() == Reason::TaskFenced => {
                        return Err(Error::TaskOver);
                    }
                    Err(refused) => {
                        return Err(Error::Refused {
                            reason: refused.reason,
                        });
                    }
                    _ if self
                        .cluster
                        .state()
                        .wait_applied(committed.index, deadline)
                        .await =>
                    {
                        return Ok(());
                    }
                    _ => {}
                },
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }
}
