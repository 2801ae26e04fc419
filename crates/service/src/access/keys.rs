//! Manages the cluster's API keys.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base::names::Writer;
use cluster::node::{Cluster, ProposeError};
use cluster::proto::command::Kind;
use cluster::proto::{DeleteKey, KeyRecord, KeyRole, PutKey, Reason, Refused};
use common::audit::AuditNote;
use common::caller::{Caller, Identity, Owner, Principal, Role};
use common::util::clock::rfc3339;
use stored_data::proposal::Proposal;

use super::KeyHash;

/// Creates, lists and revokes API keys. Cheap to clone.
#[derive(Clone)]
pub struct Keys {
    cluster: Cluster,
}

/// A request to create a key.
#[derive(Clone, Debug)]
pub struct NewKey {
    /// The key's name, which is also the principal of its callers.
    pub name: String,
    /// The hash of the key.
    pub hash: KeyHash,
    /// The owner of the resources created with the key.
    pub owner: Owner,
    /// The role that the key grants.
    pub role: Role,
    /// When the key expires. `None` means that it is valid until revoked.
    pub expires_at: Option<SystemTime>,
}

/// The metadata of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyInfo {
    /// The key's name.
    pub name: String,
    /// The owner of the resources created with the key.
    pub owner: Owner,
    /// The role that the key grants.
    pub role: Role,
    /// When the key expires. `None` means that it is valid until revoked.
    pub expires_at: Option<SystemTime>,
    /// When the key was created, in milliseconds since the Unix epoch.
    pub created_ms: u64,
}

/// Why a key could not be created or revoked.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The name, the hash or the owner is invalid.
    #[error("a key name must be 1 to 256 bytes long and contain no control characters")]
    Name,
    /// The key would give a non-admin access to the resources of the default owner.
    #[error(
        "a key with the owner admin must have the role admin: choose another owner, or use that role"
    )]
    AdminsOwner,
    /// A key with this name already exists.
    #[error("a key named {name:?} already exists: revoke it first, or choose another name")]
    Exists {
        /// The key's name.
        name: String,
    },
    /// No key has this name.
    #[error("there is no key {name:?}")]
    NotFound {
        /// The requested name.
        name: String,
    },
    /// The cluster has the maximum number of keys.
    #[error("the limit of {count} keys has been reached: revoke unused keys")]
    Full {
        /// The number of existing keys.
        count: u64,
    },
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Propose(#[from] ProposeError),
    /// The cluster refused for a reason that this version does not know.
    #[error("the cluster refused the write (reason {reason})")]
    Refused {
        /// The reason's number in the protocol.
        reason: i32,
    },
}

impl Keys {
    /// Creates the key service for a cluster.
    pub fn new(cluster: Cluster) -> Self {
        Self { cluster }
    }

    /// Registers a key. On return a majority of the nodes has it, and the others follow shortly.
    ///
    /// # Errors
    /// The name is invalid or taken, the owner is `admin` but the role is not, the key limit is reached, or the write
    /// fails.
    pub async fn create(&self, caller: &Caller, new: NewKey) -> Result<(), KeyError> {
        if new.owner.is_admin() && new.role != Role::Admin {
            return Err(KeyError::AdminsOwner);
        }
        AuditNote::update_current(|entry| {
            entry.target.expires_at = new.expires_at.map(ms).map(rfc3339)
        });
        let put = PutKey {
            name: new.name.clone(),
            hash: new.hash.bytes().to_vec(),
            owner: new.owner.record().to_owned(),
            role: role_to_record(new.role).into(),
            expires_ms: new.expires_at.map_or(0, ms),
        };
        self.write(caller, Kind::PutKey(put), new.name).await
    }

    /// Lists all keys from this node's copy of the state.
    pub fn list(&self) -> Vec<KeyInfo> {
        let keys = self.cluster.state().watch_keys();
        let keys = keys.borrow().by_name();
        keys.into_iter().map(KeyInfo::from).collect()
    }

    /// Revokes a key. Each node rejects it as soon as it applies the change.
    ///
    /// # Errors
    /// No key has this name, or the write fails.
    pub async fn revoke(&self, caller: &Caller, name: String) -> Result<(), KeyError> {
        if let Some(key) = self.list().into_iter().find(|key| key.name == name) {
            AuditNote::update_current(|entry| {
                entry.target.role = Some(key.role.as_str().to_owned());
                entry.target.belongs_to = Some(key.owner);
            });
        }
        let delete = Kind::DeleteKey(DeleteKey { name: name.clone() });
        self.write(caller, delete, name).await
    }

    async fn write(&self, caller: &Caller, kind: Kind, name: String) -> Result<(), KeyError> {
        // Keys belong to the cluster, not to the owner that creates them.
        let writer = Writer {
            principal: &caller.principal,
            owner: "",
        };
        Proposal::new(&self.cluster, kind, writer, caller.deadline())
            .commit(|refused| error(refused, name))
            .await?;
        Ok(())
    }
}

fn error(refused: &Refused, name: String) -> KeyError {
    match refused.reason() {
        Reason::Invalid => KeyError::Name,
        Reason::Exists => KeyError::Exists { name },
        Reason::NotFound => KeyError::NotFound { name },
        Reason::Full => KeyError::Full {
            count: refused.actual,
        },
        Reason::StaleIncarnation => ProposeError::NotMember.into(),
        Reason::Erasing => ProposeError::Erasing.into(),
        _ => KeyError::Refused {
            reason: refused.reason,
        },
    }
}

impl KeyInfo {
    /// The identity of a caller that presents this key.
    pub fn identity(self) -> Identity {
        Identity {
            principal: Principal::of_record(&self.name),
            owner: self.owner,
            role: self.role,
        }
    }
}

impl From<KeyRecord> for KeyInfo {
    fn from(record: KeyRecord) -> Self {
        Self {
            role: match record.role() {
                KeyRole::Admin => Role::Admin,
                KeyRole::User => Role::User,
                KeyRole::Viewer | KeyRole::Unspecified => Role::Viewer,
            },
            owner: Owner::of_record(&record.owner),
            expires_at: (record.expires_ms > 0)
                .then(|| UNIX_EPOCH + Duration::from_millis(record.expires_ms)),
            created_ms: record.created_ms,
            name: record.name,
        }
    }
}

fn role_to_record(role: Role) -> KeyRole {
    match role {
        Role::Viewer => KeyRole::Viewer,
        Role::User => KeyRole::User,
        Role::Admin => KeyRole::Admin,
    }
}

fn ms(time: SystemTime) -> u64 {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
