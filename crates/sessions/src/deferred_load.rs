//! Lets the first request that needs a cached template have it loaded, and wait for that.

use std::time::Duration;

use tokio::sync::watch;

/// Loading takes seconds. After this time, a request does without the template.
const WAIT_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum State {
    #[default]
    Unavailable,
    Offered,
    Requested,
}

/// The handshake between requests and the task that can load a template.
#[derive(Default)]
pub struct DeferredLoad(watch::Sender<State>);

impl DeferredLoad {
    /// Announces that the template could be loaded.
    pub fn offer(&self) {
        self.0.send_replace(State::Offered);
    }

    /// Waits until a request wants the offered template.
    pub async fn requested(&self) {
        drop(
            self.0
                .subscribe()
                .wait_for(|state| *state == State::Requested)
                .await,
        );
    }

    /// Ends the offer, and lets the requests continue.
    pub fn finish(&self) {
        self.0.send_replace(State::Unavailable);
    }

    /// Waits for the template if it is offered.
    pub async fn request(&self) {
        let is_offered = |state: &mut State| {
            let is_offered = *state == State::Offered;
            if is_offered {
                *state = State::Requested;
            }
            is_offered
        };
        self.0.send_if_modified(is_offered);
        let mut states = self.0.subscribe();
        let finished = states.wait_for(|state| *state != State::Requested);
        drop(tokio::time::timeout(WAIT_MAX, finished).await);
    }
}
