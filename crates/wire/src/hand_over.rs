//! The JSON body for transferring a session, task or tag to another owner.

use common::audit::AuditNote;
use common::caller::Owner;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::ValidationError;

/// An ownership transfer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(example = json!({"owner": "team:data"}))]
pub struct HandOverBody {
    /// The new owner: a user name, `team:` followed by a team name, or `admin`.
    pub owner: String,
}

impl HandOverBody {
    /// Parses the new owner, and names it in the request's audit entry.
    ///
    /// # Errors
    /// Returns [`ValidationError::Owner`] if the owner name is malformed.
    pub fn owner(&self) -> Result<Owner, ValidationError> {
        AuditNote::update_current(|entry| entry.target.new_owner = Some(self.owner.clone()));
        Ok(self.owner.parse()?)
    }
}
