//! Keeps the chats of Open WebUI from the owner of its key, under whom release 0.7.0 stored them.

use base::chat_names::{self, OWNER_PREFIX, SESSION_PREFIX};
use base::names::Name;
use cluster::proto::CommitRecord;
use cluster::state::Feature;
use common::caller::Owner;

use crate::{Error, Sessions};

impl Sessions {
    /// Rejects the name of a chat unless its owner is a person. Such a chat is about to move to its person, and no
    /// session may take its place.
    pub(crate) fn refuse_chat_name(&self, name: &Name) -> Result<(), Error> {
        if is_chat(name) && !chat_names::is_person(name.owner()) && self.separates_chats() {
            return Err(Error::ChatName);
        }
        Ok(())
    }

    /// Whether a commit that names `owner` may have been made in a chat that now belongs to one of its people.
    pub(crate) async fn may_be_of_chat(
        &self,
        owner: &Owner,
        commit: &CommitRecord,
    ) -> Result<bool, Error> {
        if commit.session_id.is_empty() || owner.is_person() || !self.separates_chats() {
            return Ok(false);
        }
        let state = self.inner.cluster.state();
        if let Some(session) = state.session(&commit.session_id).await? {
            return Ok(is_chat(&Name::from_stored(&session.name)));
        }
        // A commit does not have the name of its deleted session, so ask whether the owner has any chats.
        let of_people = format!(
            "{}{OWNER_PREFIX}{owner}/",
            Name::non_admin_prefix().as_stored()
        );
        for prefix in [
            Name::from_stored(&of_people),
            Name::new(owner.record(), SESSION_PREFIX),
        ] {
            if !state.sessions(&prefix, None, 1).await?.rows.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn separates_chats(&self) -> bool {
        let state = self.inner.cluster.state();
        state.all_members_support(Feature::ChatOwners)
    }
}

fn is_chat(name: &Name) -> bool {
    chat_names::person_of(name.plain()).is_some()
}
