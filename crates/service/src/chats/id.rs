//! Derives the name of a chat's session from the ids that Open WebUI sends.

use base::names::{NAME_BYTES_MAX, is_name};

use super::Error;

/// Identifies a chat by its person and its context.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChatId(String);

impl ChatId {
    /// Without a context, all chats of the person share one session.
    ///
    /// Open WebUI vouches for `user`, but the person can choose `context`. Both are escaped, so that no two pairs have
    /// the same session.
    ///
    /// # Errors
    /// An id is empty, has a control character, or makes the session's name too long.
    pub fn new(user: &str, context: Option<&str>) -> Result<Self, Error> {
        let mut name = "open-webui".to_owned();
        for id in std::iter::once(user).chain(context) {
            name.push('/');
            name += &id.replace('%', "%25").replace('/', "%2F");
            if id.is_empty() || !is_name(&name) {
                return Err(Error::Id {
                    bytes_max: NAME_BYTES_MAX,
                });
            }
        }
        Ok(Self(name))
    }

    /// The person's id, as it is escaped in the session's name.
    pub(super) fn person(&self) -> &str {
        base::chat_names::person_of(&self.0).expect("`new` requires a person")
    }

    pub(super) fn session(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn different_ids_have_different_sessions() {
        let pieces = ["", "a", "/", "%", "2F", "25"];
        let ids: HashSet<String> = (0..pieces.len().pow(3))
            .map(|number| {
                [0, 1, 2]
                    .map(|digit| pieces[number / pieces.len().pow(digit) % pieces.len()])
                    .concat()
            })
            .filter(|id| !id.is_empty())
            .collect();
        let mut sessions = HashSet::new();
        for user in &ids {
            for context in ids.iter().map(|id| Some(id.as_str())).chain([None]) {
                let chat = ChatId::new(user, context).unwrap();
                assert!(sessions.insert(chat.0), "{user:?} {context:?}");
            }
        }
    }

    #[test]
    fn rejects_unusable_ids() {
        let long = "a".repeat(NAME_BYTES_MAX);
        for id in ["", "a\tb", &long] {
            assert!(ChatId::new(id, None).is_err(), "{id:?}");
            assert!(ChatId::new("ana", Some(id)).is_err(), "{id:?}");
        }
        let chat = ChatId::new("ana", Some("chat:7")).unwrap();
        assert_eq!(chat.session(), "open-webui/ana/chat:7");
    }
}
