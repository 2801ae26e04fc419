//! The registry of open sessions of the legacy SSE transport.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use common::fair_semaphore::{FairPermit, FairSemaphore};
use rmcp::model::{ClientJsonRpcMessage, RequestId};
use tokio::sync::{mpsc, watch};

use super::stream::Event;
use crate::mcp::transport::connection::Connection;
use crate::mcp::transport::http::key;

/// Maximum number of client messages queued for the handler.
const INCOMING_MESSAGES_MAX: usize = 32;

type Senders = HashMap<String, SessionHandle>;

/// The ids of a session's requests that await a reply on its stream.
pub(super) type Unanswered = watch::Sender<HashSet<String>>;

/// Records that a request no longer awaits a reply.
pub(super) fn settle(unanswered: &Unanswered, id: Option<&RequestId>) {
    if let Some(id) = id {
        unanswered.send_if_modified(|ids| ids.remove(&key(id)));
    }
}

/// The parts of an open session that `POST /message` uses.
#[derive(Clone)]
pub(super) struct SessionHandle {
    pub connection: Connection,
    /// Weak, because the stream ends when the handler drops its sender.
    pub events: mpsc::WeakSender<Event>,
    pub messages: mpsc::Sender<ClientJsonRpcMessage>,
    pub unanswered: Unanswered,
}

/// The open streams of the legacy transport, by their secret ids.
#[derive(Clone)]
pub(super) struct Sessions {
    senders: Arc<Mutex<Senders>>,
    permits: FairSemaphore,
}

/// A guard that keeps a session registered until it is dropped.
pub(super) struct OpenSession {
    id: String,
    sessions: Sessions,
    _permit: FairPermit,
    pub unanswered: Unanswered,
}

impl Sessions {
    pub fn new(sessions_max: usize) -> Self {
        Self {
            senders: Arc::default(),
            permits: FairSemaphore::new(sessions_max),
        }
    }

    /// Opens a session and returns the receiver of its client's messages, or `None` if the owner has too many.
    pub fn open(
        &self,
        connection: &Connection,
        events: &mpsc::Sender<Event>,
        id: String,
    ) -> Option<(OpenSession, mpsc::Receiver<ClientJsonRpcMessage>)> {
        let permit = self.permits.try_acquire(&connection.owner)?;
        let (sender, receiver) = mpsc::channel(INCOMING_MESSAGES_MAX);
        let unanswered = Unanswered::default();
        let handle = SessionHandle {
            connection: connection.clone(),
            events: events.downgrade(),
            messages: sender,
            unanswered: unanswered.clone(),
        };
        self.lock().insert(id.clone(), handle);
        let sessions = self.clone();
        Some((
            OpenSession {
                id,
                sessions,
                _permit: permit,
                unanswered,
            },
            receiver,
        ))
    }

    /// Looks up an open session by its id.
    pub fn get(&self, id: &str) -> Option<SessionHandle> {
        self.lock().get(id).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, Senders> {
        // The map is consistent after every statement, so a poisoned lock is safe to use.
        self.senders.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl OpenSession {
    /// Returns the secret id that the client sends with each message.
    pub fn id(&self) -> &str {
        &self.id
    }
}

impl Drop for OpenSession {
    fn drop(&mut self) {
        self.sessions.lock().remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use common::caller::Owner;

    use super::*;

    type Opened = Option<(OpenSession, mpsc::Receiver<ClientJsonRpcMessage>)>;

    fn open_for(sessions: &Sessions, owner: Owner) -> Opened {
        let id = runs::client_calls::ClientCalls::default().new_locator();
        let connection = Connection::new(Default::default(), owner);
        sessions.open(&connection, &mpsc::channel(1).0, id.to_string())
    }

    #[test]
    fn dropping_session_frees_its_slot() {
        let sessions = Sessions::new(1);
        let (open, up) = open_for(&sessions, Owner::default()).unwrap();
        assert!(open_for(&sessions, Owner::default()).is_none());
        assert!(open_for(&sessions, Owner::of_record("other")).is_some());
        let id = open.id().to_owned();
        assert!(runs::client_calls::Locator::parse(&id).is_some());
        let sender = sessions.get(&id).unwrap().messages;
        assert_eq!(sender.max_capacity(), INCOMING_MESSAGES_MAX);
        assert!(!sender.is_closed());
        drop((open, up));
        assert!(sender.is_closed());
        assert!(sessions.get(&id).is_none());
        assert!(open_for(&sessions, Owner::default()).is_some());
    }

    #[test]
    fn ids_differ() {
        let sessions = Sessions::new(2);
        let (first, second) = (
            open_for(&sessions, Owner::default()).unwrap(),
            open_for(&sessions, Owner::default()).unwrap(),
        );
        assert_ne!(first.0.id(), second.0.id());
    }
}
