//! The names of Open WebUI's chats, and of the owners that are derived for its people.
//!
//! A chat's session is `open-webui/PERSON` or `open-webui/PERSON/CONTEXT`, and belongs to `open-webui:OWNER/PERSON`,
//! where `OWNER` has Open WebUI's key. `PERSON` contains no slash. The state machine relies on the form of the owner.

/// The start of the name of every chat's session.
pub const SESSION_PREFIX: &str = "open-webui/";
/// The start of the name of every person's owner.
pub const OWNER_PREFIX: &str = "open-webui:";

/// The person in the name of a chat's session, or `None` for another session.
pub fn person_of(session: &str) -> Option<&str> {
    let person = session.strip_prefix(SESSION_PREFIX)?.split('/').next()?;
    (!person.is_empty()).then_some(person)
}

/// Whether an owner was derived for a person.
pub fn is_person(owner: &str) -> bool {
    owner.starts_with(OWNER_PREFIX)
}

/// The owner whose quotas and grants apply to `owner`, both in their stored form. For a person it is the owner of the
/// key, who could otherwise escape every quota by inventing people.
pub fn account_of(mut owner: &str) -> &str {
    while let Some(rest) = owner.strip_prefix(OWNER_PREFIX)
        && let Some((parent, _)) = rest.rsplit_once('/')
    {
        owner = if parent == "admin" { "" } else { parent };
    }
    owner
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_person_counts_as_the_owner_of_the_key() {
        for (owner, account) in [
            ("", ""),
            ("team:a/b", "team:a/b"),
            ("open-webui:shop/ana", "shop"),
            ("open-webui:team:a/b/ana", "team:a/b"),
            ("open-webui:admin/ana", ""),
            ("open-webui:open-webui:shop/ana/ben", "shop"),
            ("open-webui:0a1b", "open-webui:0a1b"),
        ] {
            assert_eq!(account_of(owner), account, "{owner}");
        }
    }

    #[test]
    fn only_a_chat_has_a_person() {
        assert_eq!(person_of("open-webui/ana"), Some("ana"));
        assert_eq!(person_of("open-webui/ana/chat:7"), Some("ana"));
        for other in [
            "open-webui",
            "open-webui/",
            "open-webui//a",
            "a/open-webui/b",
        ] {
            assert_eq!(person_of(other), None, "{other}");
        }
    }
}
