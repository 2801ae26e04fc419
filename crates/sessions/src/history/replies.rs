//! Finds a committed run by its idempotency key alone.

use common::caller::Caller;
use stored_data::internal_error::RecordKey;

use crate::{Error, HeapId, Sessions};

impl Sessions {
    /// Returns the encoded reply of the run that the caller committed with `key`, whatever its request was.
    pub async fn committed_reply(
        &self,
        caller: &Caller,
        name: &str,
        key: &str,
    ) -> Result<Option<Vec<u8>>, Error> {
        // This read is linearizable, so the local state then has every earlier commit.
        let session = self.record(caller, name).await?;
        let state = self.inner.cluster.state();
        let record = state.idempotency(&caller.principal, caller.owner.record(), &session.id, key);
        let Some(record) = record.await? else {
            return Ok(None);
        };
        let heap = HeapId(RecordKey::Idempotency(key).id("made", &record.made)?);
        let commit = self.commit_at(heap).await?;
        let (_, reply) = self.inner.record_of(heap, &commit).await?;
        Ok(Some(reply))
    }
}
