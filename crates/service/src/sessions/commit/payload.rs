//! Reads a commit's delta, code and reply from its row, its history pack or their own blobs.

use std::time::Instant;

use bytes::Bytes;
use cluster::proto::{CommitRecord, PackedCommit};
use common::erased::boxed;
use common::util::error_chain::error_chain;

use super::LongRecord;
use crate::internal_error::RecordKey;
use crate::sessions::{CLAIM_TIMEOUT, Error, HeapId, Inner};

impl Inner {
    /// Returns a commit's delta.
    pub(in crate::sessions) async fn delta(
        &self,
        heap: HeapId,
        commit: CommitRecord,
    ) -> Result<Bytes, Error> {
        if !commit.delta_blob.is_empty() {
            self.blob(heap, &commit.delta_blob).await
        } else if commit.is_packed() {
            Ok(self.unpack(heap, &commit).await?.delta.into())
        } else {
            Ok(commit.delta.into())
        }
    }

    /// Returns a commit's code and reply.
    pub(in crate::sessions) async fn record_of(
        &self,
        heap: HeapId,
        commit: &CommitRecord,
    ) -> Result<(String, Vec<u8>), Error> {
        if !commit.record_blob.is_empty() {
            let blob = self.blob(heap, &commit.record_blob).await?;
            let record: LongRecord = RecordKey::Commit(&heap.0).json("record_blob", &blob)?;
            Ok((record.code, record.reply.into_bytes()))
        } else if commit.is_packed() {
            let payload = self.unpack(heap, commit).await?;
            Ok((payload.code, payload.reply))
        } else {
            Ok((commit.code.clone(), commit.reply.clone()))
        }
    }

    #[boxed]
    async fn unpack(&self, heap: HeapId, commit: &CommitRecord) -> Result<PackedCommit, Error> {
        let error = match self.history_packs.payload(commit).await {
            Ok(payload) => return Ok(payload),
            Err(error) => error,
        };
        let reason = error_chain(&error).into();
        // The pack may have been replaced and collected since the row was read. Only a current row proves a loss.
        let deadline = Instant::now() + CLAIM_TIMEOUT;
        if !error.is_loss() || self.cluster.linearizable(deadline).await.is_err() {
            return Err(Error::Unavailable { reason });
        }
        match self.cluster.state().commit(&heap.0).await? {
            None => Err(Error::HeapNotFound { heap }),
            Some(current) if current.history_pack == commit.history_pack => {
                Err(Error::Damaged { heap, reason })
            }
            Some(current) => {
                let payload = self.history_packs.payload(&current).await;
                payload.map_err(|_| Error::Unavailable { reason })
            }
        }
    }
}
