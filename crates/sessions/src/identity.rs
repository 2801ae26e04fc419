//! Generated names, idempotent creation, and the check that a name still refers to the same session.

use std::time::Instant;

use base::erased::boxed;
use base::names::Name;
use cluster::proto::SessionRecord;
use common::caller::Caller;
use common::util::hex;
use sha2::{Digest as _, Sha256};
use stored_data::proposal::confirm_durable;

use super::{Error, SessionInfo, Sessions};

/// The idempotency key of a request that creates a session.
#[derive(Clone, Debug, Default)]
pub struct CreationKey {
    pub(super) key: String,
    pub(super) request_digest: Vec<u8>,
}

impl CreationKey {
    /// Pairs a key with the serialized request.
    ///
    /// # Errors
    /// Fails if the key is empty, is too long or has control characters.
    pub fn new(key: String, request: &[u8]) -> Result<Self, Error> {
        if !(1..=255).contains(&key.len()) || key.contains(char::is_control) {
            return Err(Error::Field {
                field: "idempotency_key",
                reason: "must have 1 to 255 bytes without control characters",
            });
        }
        Ok(Self {
            key,
            request_digest: Sha256::digest(request).to_vec(),
        })
    }
}

/// Returns a random session name.
pub fn generate_name() -> String {
    let mut bytes = [0; 8];
    getrandom::fill(&mut bytes).expect("the kernel provides random bytes");
    format!("s-{}", hex::encode(&bytes))
}

/// Checks the form of a session id in the request field `field`.
///
/// # Errors
/// Fails unless the id is 32 lower-case hex digits.
pub fn check_id(field: &'static str, id: &str) -> Result<(), Error> {
    hex::decode::<16>(id).map(drop).ok_or(Error::Field {
        field,
        reason: "must be a session's id: 32 hex digits in lower case",
    })
}

/// Returns the record of the session `name` if it exists and has the expected id.
pub(super) fn matching(
    record: Option<SessionRecord>,
    name: &Name,
    expected_id: Option<&str>,
) -> Result<SessionRecord, Error> {
    match record {
        Some(record) if expected_id.is_none_or(|id| hex::encode(&record.id) == id) => Ok(record),
        Some(_) => Err(Error::Replaced {
            name: name.plain().to_owned(),
        }),
        None => Err(Error::NotFound {
            name: name.plain().to_owned(),
        }),
    }
}

impl Sessions {
    /// Whether the session is known not to exist.
    #[boxed]
    pub async fn is_missing(&self, caller: &Caller, name: &str) -> bool {
        // An isolated node would wait in vain for the leader.
        !self.is_isolated()
            && matches!(
                self.find_matching(&caller.name(name), None).await,
                Err(Error::NotFound { .. })
            )
    }

    /// Checks that the session `name` has the id `id`. A success may be stale, so a run checks again with its lock.
    #[boxed]
    pub async fn require_id(&self, name: &Name, id: &str) -> Result<(), Error> {
        check_id("session_id", id)?;
        self.find_matching(name, Some(id)).await
    }

    /// Asks the leader only if the local state has no matching session.
    async fn find_matching(&self, name: &Name, id: Option<&str>) -> Result<(), Error> {
        if matching(self.inner.find(name).await?, name, id).is_ok() {
            return Ok(());
        }
        self.refresh().await?;
        matching(self.inner.find(name).await?, name, id).map(drop)
    }

    /// Returns the session that an earlier request with this key created, even if its source no longer exists.
    ///
    /// # Errors
    /// Fails if the key belongs to another request, or if the session has been deleted.
    #[boxed]
    pub async fn created_before(
        &self,
        caller: &Caller,
        key: &CreationKey,
    ) -> Result<Option<SessionInfo>, Error> {
        let deadline = caller.deadline();
        let state = self.inner.cluster.linearizable(deadline).await?;
        let creation = state.session_creation(&caller.principal, caller.owner.record(), &key.key);
        let Some(creation) = creation.await? else {
            return Ok(None);
        };
        if creation.request_digest != key.request_digest {
            return Err(Error::KeyReused);
        }
        confirm_durable(&self.inner.cluster, deadline).await?;
        self.describe_created(caller, &creation.made, deadline)
            .await
            .map(Some)
    }

    /// Describes a session by its id, because its name may have changed since its creation.
    pub(super) async fn describe_created(
        &self,
        caller: &Caller,
        id: &[u8],
        deadline: Instant,
    ) -> Result<SessionInfo, Error> {
        let state = self.inner.cluster.linearizable(deadline).await?;
        let record = state
            .session(id)
            .await?
            .filter(|record| Name::from_stored(&record.name).owner() == caller.owner.record())
            .ok_or(Error::CreatedAndDeleted)?;
        self.describe_record(record).await
    }
}
