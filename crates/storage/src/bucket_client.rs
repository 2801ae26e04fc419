//! The SDK's client, whose credentials are loaded again after the server has rejected them.
//!
//! The SDK reads the shared credentials file only once, although agents renew the tokens in it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use aws_sdk_s3::Client;
use base::erased::boxed;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::bucket_error::{BucketError, CredentialFault};
use super::bucket_settings;

/// Minimum interval between two reloads, each of which may start a process or call a token service.
const RELOAD_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// The same, if the cause may as well be a missing permission.
const SPECULATIVE_RELOAD_INTERVAL_MIN: Duration = Duration::from_secs(5);
const RELOAD_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct BucketClient {
    state: Mutex<ClientState>,
    /// Whether the credentials come from the standard AWS sources.
    pub can_reload: bool,
    /// Has one permit, so that concurrent requests share a reload.
    reloading: Semaphore,
}

#[derive(Debug)]
struct ClientState {
    client: Client,
    /// When the last reload began.
    attempted_at: Option<Instant>,
    /// When the last successful reload ended.
    replaced_at: Option<Instant>,
}

impl BucketClient {
    pub fn new(client: Client) -> Self {
        Self {
            state: Mutex::new(ClientState {
                client,
                attempted_at: None,
                replaced_at: None,
            }),
            can_reload: false,
            reloading: Semaphore::new(1),
        }
    }

    pub fn current(&self) -> Client {
        self.state().client.clone()
    }

    /// Returns whether a request that was sent at `sent_at` and failed with `error` should be repeated, because the
    /// credentials have been loaded since.
    #[boxed]
    pub async fn reload_after(&self, error: &BucketError, sent_at: Instant) -> bool {
        let Some(fault) = error.credential_fault().filter(|_| self.can_reload) else {
            return false;
        };
        let _permit = self.reloading.acquire().await;
        if self.state().replaced_at > Some(sent_at) {
            return true;
        }
        let attempted_at = self.state().attempted_at;
        match (attempted_at, fault) {
            (Some(attempted_at), _) if attempted_at > sent_at => return false,
            (Some(attempted_at), CredentialFault::Certain) => {
                tokio::time::sleep_until(attempted_at + RELOAD_INTERVAL_MIN).await;
            }
            (Some(attempted_at), CredentialFault::Possible)
                if attempted_at.elapsed() < SPECULATIVE_RELOAD_INTERVAL_MIN =>
            {
                return false;
            }
            _ => {}
        }
        self.state().attempted_at = Some(Instant::now());
        let loaded = tokio::time::timeout(RELOAD_TIMEOUT, bucket_settings::load_credentials());
        let Ok(Some(provider)) = loaded.await else {
            return false;
        };
        // The endpoint and the region stay, so that a changed profile cannot move a running node to another server.
        let mut config = self.current().config().to_builder();
        config.set_credentials_provider(Some(provider));
        let client = Client::from_conf(config.build());
        let mut state = self.state();
        state.client = client;
        state.replaced_at = Some(Instant::now());
        true
    }

    fn state(&self) -> MutexGuard<'_, ClientState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
