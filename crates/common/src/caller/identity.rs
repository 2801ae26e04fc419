//! A caller's identity: the principal, the owner of the resources it creates, and its role.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;
use std::sync::Arc;

/// Maximum length of an owner's name, in bytes.
pub use base::names::OWNER_BYTES_MAX;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The authenticated caller: a key's name or a token's subject, or empty if anonymous. It is sent between nodes and
/// stored with every write as a plain string.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Principal(Arc<str>);

impl Principal {
    /// Wraps a principal name from a cluster record.
    pub fn of_record(name: &str) -> Self {
        Self(name.into())
    }
}

/// The name as the cluster stores it.
impl Deref for Principal {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

/// The person or team that owns a resource. Each owner has a separate namespace for sessions and tags. Records store
/// `admin` as the empty string, which matches records written before owners existed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Owner(Arc<str>);

/// The text is not a valid owner name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "an owner name must be 1 to {OWNER_BYTES_MAX} bytes long and contain no control characters"
)]
pub struct MalformedOwner;

impl Owner {
    /// The public name of the default owner.
    pub const ADMIN: &'static str = "admin";

    /// Wraps an owner name from a cluster record, where empty means `admin`.
    pub fn of_record(name: &str) -> Self {
        Self(name.into())
    }

    /// The name as stored in records: empty for `admin`.
    pub fn record(&self) -> &str {
        &self.0
    }

    /// Whether this is the default owner, `admin`.
    pub fn is_admin(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether this owner was derived for a person in Open WebUI.
    pub fn is_person(&self) -> bool {
        base::chat_names::is_person(&self.0)
    }

    /// The owner whose quotas, shares and grants apply: for a person in Open WebUI, the owner of its key.
    #[must_use]
    pub fn account(&self) -> Self {
        if self.is_person() {
            Self::of_record(base::chat_names::account_of(&self.0))
        } else {
            self.clone()
        }
    }

    /// The name to show in responses, or `None` for `admin`.
    pub fn non_admin_name(&self) -> Option<String> {
        (!self.is_admin()).then(|| self.0.to_string())
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_admin() {
            Self::ADMIN
        } else {
            &self.0
        })
    }
}

impl FromStr for Owner {
    type Err = MalformedOwner;

    fn from_str(text: &str) -> Result<Self, MalformedOwner> {
        match text {
            Self::ADMIN => Ok(Self::default()),
            text if base::names::is_owner(text) => Ok(Self(text.into())),
            _ => Err(MalformedOwner),
        }
    }
}

/// A caller's permission level, from least to most privileged.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    ToSchema,
    clap::ValueEnum,
)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Can read its owner's resources.
    Viewer,
    /// Can run code and modify its owner's resources.
    User,
    /// Can perform any operation on any owner's resources.
    Admin,
}

impl Role {
    /// All roles, in ascending order of privilege.
    pub const ALL: [Self; 3] = [Self::Viewer, Self::User, Self::Admin];

    /// The role's public name.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::User => "user",
            Self::Admin => "admin",
        }
    }

    /// Parses a role's public name.
    pub fn from_text(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.as_str() == text)
    }
}

/// The result of authenticating a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Who the caller is.
    pub principal: Principal,
    /// The owner of the resources that the caller creates.
    pub owner: Owner,
    /// The caller's role.
    pub role: Role,
}

impl Default for Identity {
    /// The anonymous admin, used when authentication is off.
    fn default() -> Self {
        Self {
            principal: Principal::default(),
            owner: Owner::default(),
            role: Role::Admin,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn admin_owner_is_stored_as_empty_string() {
        let admin: Owner = "admin".parse().expect("a valid owner name");
        assert!(admin.is_admin() && admin.non_admin_name().is_none());
        assert_eq!((admin.record(), admin.to_string()), ("", "admin".into()));
        let team: Owner = "team:data".parse().expect("a name");
        assert_eq!(
            (team.record(), team.to_string()),
            ("team:data", "team:data".into())
        );
        assert_eq!("".parse::<Owner>(), Err(MalformedOwner));
        assert_eq!("a\u{1}b".parse::<Owner>(), Err(MalformedOwner));
    }
}
