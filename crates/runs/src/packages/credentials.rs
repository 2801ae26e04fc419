//! Chooses the `Authorization` header of a registry request, from the current contents of `--npmrc`.

use std::sync::{Arc, Mutex, PoisonError};

use base::erased::spawn_blocking;
use common::config::{Credential, PackagesConfig};
use url::Url;

/// The registry credentials. Tokens expire and are renewed on disk, so the file is read again for every download.
pub struct Credentials {
    config: Arc<PackagesConfig>,
    state: Mutex<State>,
}

struct State {
    /// The last credentials that were read successfully.
    current: Arc<[Credential]>,
    /// Whether the last read failed, so that a lasting failure is logged once.
    is_failing: bool,
}

impl Credentials {
    pub fn new(config: Arc<PackagesConfig>) -> Self {
        let state = State {
            current: config.credentials.clone().into(),
            is_failing: false,
        };
        Self {
            config,
            state: Mutex::new(state),
        }
    }

    /// Reads the file again. If it is missing, empty or invalid, the previous credentials stay in use.
    pub async fn current(&self) -> Arc<[Credential]> {
        let config = Arc::clone(&self.config);
        let read = spawn_blocking(move || config.reread_credentials()).await;
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        match read {
            Ok(Ok(Some(credentials))) => {
                state.current = credentials.into();
                state.is_failing = false;
            }
            Ok(Err(error)) if !state.is_failing => {
                tracing::warn!(%error, "cannot reload --npmrc; the previous credentials stay in use");
                state.is_failing = true;
            }
            _ => {}
        }
        Arc::clone(&state.current)
    }
}

/// The credential with the longest path that covers a URL.
pub fn covering<'a>(credentials: &'a [Credential], url: &Url) -> Option<&'a Credential> {
    let covering = credentials.iter().filter(|it| it.covers(url));
    covering.max_by_key(|it| it.place.len())
}
