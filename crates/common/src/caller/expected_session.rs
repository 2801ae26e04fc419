//! A request's condition that a session name still refers to the same session.

use std::sync::Arc;

use super::Caller;

/// A session's name in the caller's namespace, and the id that it must have.
pub(super) struct ExpectedSession {
    name: String,
    id: String,
}

impl Caller {
    /// Makes the session `name` count as missing for this request unless its id, in hex, is `id`.
    pub fn expecting_session(self, name: String, id: String) -> Self {
        Self {
            expected_session: Some(Arc::new(ExpectedSession { name, id })),
            ..self
        }
    }

    /// The id that the session `name` must have, if the request specifies one.
    pub fn expected_session_id(&self, name: &str) -> Option<&str> {
        let expected = self.expected_session.as_deref()?;
        (expected.name == name).then_some(expected.id.as_str())
    }
}
