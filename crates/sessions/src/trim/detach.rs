//! Detaches idempotency keys and finished tasks from the runs that a trim removes.

use std::collections::BTreeMap;
use std::time::Instant;

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::{DetachRuns, KeyedResponse};
use cluster::state::{DETACHED_MAX, REPLY_BYTES_MAX};
use prost::Message as _;
use serde_json::value::RawValue;
use stored_data::proposal::Proposal;

use super::plan::TrimPlan;
use crate::{CLAIM_TIMEOUT, Error, HeapId, Inner};

/// A command is sent once it has this size, which leaves room for one more response.
const BATCH_BYTES: usize = 2 * REPLY_BYTES_MAX;

impl Inner {
    /// Copies the responses of the plan's removed runs to their keys, and releases the heaps of its tasks.
    #[boxed]
    pub(super) async fn detach_runs(
        &self,
        plan: &TrimPlan<'_>,
        released_ms: u64,
    ) -> Result<(), Error> {
        let mut keys = plan.keys.iter().peekable();
        let mut task_batches = plan.task_ids.chunks(DETACHED_MAX).peekable();
        while keys.peek().is_some() || task_batches.peek().is_some() {
            // An erasure waits for the guard, so no erased response enters the log after that was cleaned.
            let _references = self.blobs.reference_guard();
            let mut command = DetachRuns {
                responses: Vec::new(),
                task_ids: task_batches.next().unwrap_or_default().to_vec(),
                session_id: plan.session.id.clone(),
                released_ms,
            };
            while command.responses.len() < DETACHED_MAX
                && command.encoded_len() < BATCH_BYTES
                && let Some(key) = keys.next()
            {
                let reply = self.short_reply(&key.heap_id).await?;
                command.responses.push(KeyedResponse {
                    reply,
                    ..key.clone()
                });
            }
            Proposal::internal(
                &self.cluster,
                Kind::DetachRuns(command),
                Instant::now() + CLAIM_TIMEOUT,
            )
            .commit(|refused| Error::refused(refused, ""))
            .await?;
        }
        Ok(())
    }

    /// Returns a run's reply without the inputs that only a migration needs, or nothing if the reply has its own blob.
    async fn short_reply(&self, heap: &[u8]) -> Result<Vec<u8>, Error> {
        let commit = self.cluster.state().commit(heap).await?;
        let Some(commit) = commit.filter(|commit| commit.record_blob.is_empty()) else {
            return Ok(Vec::new());
        };
        let (_, reply) = self.record_of(HeapId::of_commit(&commit)?, &commit).await?;
        let shortened =
            serde_json::from_slice::<BTreeMap<&str, &RawValue>>(&reply).and_then(|mut fields| {
                fields.remove("given");
                serde_json::to_vec(&fields)
            });
        Ok(shortened.unwrap_or(reply))
    }
}
