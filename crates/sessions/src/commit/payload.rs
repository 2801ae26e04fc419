//! Reads a commit's delta, code and reply from its row, its history pack or their own blobs.

use std::time::Instant;

use base::erased::boxed;
use cluster::proto::{CommitRecord, PackedCommit};
use common::util::error_chain::error_chain;
use stored_data::history_packs::StoredDelta;

use super::long_record::LongRecord;
use crate::{CLAIM_TIMEOUT, Error, HeapId, Inner};

impl Inner {
    /// Returns a commit's delta.
    pub(crate) async fn delta(
        &self,
        heap: HeapId,
        mut commit: CommitRecord,
    ) -> Result<StoredDelta, Error> {
        if !commit.delta_blob.is_empty() {
            match self.blob(heap, &commit.delta_blob).await {
                Err(loss @ Error::Damaged { .. }) => {
                    commit = self.commit_with_packed_delta(heap, loss).await?
                }
                result => return result.map(StoredDelta::Encoded),
            }
        }
        if commit.is_packed() {
            let payload = self.unpack(heap, &commit).await?;
            Ok(StoredDelta::of_packed(payload, commit.packed_delta_bytes))
        } else {
            Ok(StoredDelta::Encoded(commit.delta.into()))
        }
    }

    /// Returns the current row if a pack has replaced the blob that `loss` is about since the row was read.
    #[boxed]
    async fn commit_with_packed_delta(
        &self,
        heap: HeapId,
        loss: Error,
    ) -> Result<CommitRecord, Error> {
        self.cluster
            .linearizable(Instant::now() + CLAIM_TIMEOUT)
            .await?;
        let current = self.cluster.state().commit(&heap.0).await?;
        current
            .filter(|commit| commit.delta_blob.is_empty())
            .ok_or(loss)
    }

    /// Returns a commit's code and reply.
    pub(crate) async fn record_of(
        &self,
        heap: HeapId,
        commit: &CommitRecord,
    ) -> Result<(String, Vec<u8>), Error> {
        if !commit.record_blob.is_empty() {
            let blob = self.blob(heap, &commit.record_blob).await?;
            let record = LongRecord::decode(heap, blob).await?;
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
