//! The client at the other end of a connection, as a reader of replies.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use common::byte_budget::{ByteBudget, Hold, Pace, Stalled};
use common::caller::Owner;

use super::Account;

/// What the buffers of a connection count as while they are full. Small events and a WebSocket's chunks pile up there.
const FULL_BUFFERS_BYTES: usize = 256 << 10;

/// Shared by a connection and its requests. Only the connection sees a reader stall, because it then stops polling the
/// response's body, and only a request knows the owner.
#[derive(Clone)]
pub(crate) struct ReplyReader(Arc<Mutex<State>>);

struct State {
    budget: ByteBudget,
    /// `None` until the connection carries a large reply, a stream or a WebSocket.
    owner: Option<Owner>,
    pace: Pace,
    full_buffers: Option<Hold>,
}

impl ReplyReader {
    /// The reader of a new connection.
    pub fn new(budget: ByteBudget) -> Self {
        Self(Arc::new(Mutex::new(State {
            budget,
            owner: None,
            pace: Pace::default(),
            full_buffers: None,
        })))
    }

    pub(super) fn identify(&self, account: Account, is_upgrade: bool) {
        let mut state = self.state();
        state.owner = Some(account.owner);
        // A forwarded TCP connection may apply back pressure for as long as it likes.
        if is_upgrade {
            state.pace = Pace::with_pauses();
        }
    }

    /// Records that the socket has accepted `bytes`.
    pub fn advance(&self, bytes: usize) {
        let mut state = self.state();
        state.pace.advance(bytes);
        state.full_buffers = None;
    }

    /// Call this whenever the socket is full. It is ready once the connection must end.
    pub fn poll_stalled(&self, context: &mut Context<'_>) -> Poll<Stalled> {
        let state = &mut *self.state();
        let Some(owner) = &state.owner else {
            return (state.pace).poll_stalled(context, &state.budget, &Owner::default());
        };
        if state.full_buffers.is_none() {
            state.full_buffers = Some(state.budget.charge(owner, FULL_BUFFERS_BYTES));
        }
        state.pace.poll_stalled(context, &state.budget, owner)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
