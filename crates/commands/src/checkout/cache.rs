//! The idle checkouts of a node. They are a cache: any of them can be deleted at any time.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base::erased::{boxed, spawn_blocking};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::storage::Storage;
use super::{Checkout, CheckoutSettings};

/// Maximum number of idle checkouts, however small they are.
const IDLE_MAX: usize = 1024;

/// Whose files a checkout holds. A checkout is never used under another key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CheckoutKey {
    /// A session. Its fence changes when it is reset or claimed by another node.
    Session {
        /// The session's id.
        id: [u8; 16],
        /// The fence of the session's current claim.
        fence: u64,
    },
    /// A run without a session, by a number that is unique on this node.
    Run(u64),
}

struct IdleCheckout {
    key: CheckoutKey,
    token: Option<String>,
    disk_bytes: u64,
    /// Resolves once the checkout is usable, which takes a moment after a killed command.
    ready: oneshot::Receiver<Checkout>,
}

/// The checkouts of a node.
pub struct Checkouts {
    storage: Arc<Storage>,
    /// The least recently used first.
    idle: Mutex<VecDeque<IdleCheckout>>,
}

impl Checkouts {
    /// Takes over the directory `path`, and deletes whatever an earlier process has left in it.
    ///
    /// # Errors
    /// The directory cannot be created or listed.
    pub fn new(path: PathBuf, settings: CheckoutSettings) -> io::Result<Self> {
        let storage = Arc::new(Storage::new(path, settings));
        for name in storage.open("")?.names(usize::MAX)? {
            let name = name.to_string_lossy().into_owned();
            if super::storage::is_checkout_name(&name) {
                storage.delete(name);
            }
        }
        Ok(Self {
            storage,
            idle: Mutex::default(),
        })
    }

    /// Returns a checkout for a command. Its token, if it has one, is among `tokens`, the states that the worker knows.
    #[boxed]
    pub async fn acquire(&self, key: CheckoutKey, tokens: &[String]) -> Checkout {
        let is_known =
            |token: &Option<String>| token.as_ref().is_some_and(|it| tokens.contains(it));
        let taken = {
            let mut idle = self.idle();
            let exact = idle
                .iter()
                .rposition(|it| it.key == key && is_known(&it.token));
            let position = exact.or_else(|| idle.iter().rposition(|it| it.key == key));
            position.and_then(|position| idle.remove(position))
        };
        let checkout = match taken {
            Some(taken) => taken.ready.await.ok(),
            None => None,
        };
        let checkout = match checkout {
            // The last command's run was not committed, so its caches must go.
            Some(stale) if stale.token.is_some() && !is_known(&stale.token) => revert(stale).await,
            usable => usable,
        };
        let checkout = checkout.filter(Checkout::is_present);
        let checkout = checkout.unwrap_or_else(|| self.create());
        self.storage.set_key(&checkout.name, Some(key));
        checkout
    }

    pub(super) fn create(&self) -> Checkout {
        Checkout {
            name: self.storage.unique_name(),
            storage: Arc::clone(&self.storage),
            index: Default::default(),
            token: None,
            started_ns: i128::MAX,
            disk_bytes: 0,
            has_pnpm_store_in_home: false,
        }
    }

    /// Returns a checkout that matches its index.
    pub fn release(&self, key: CheckoutKey, mut checkout: Checkout) {
        checkout.started_ns = i128::MAX;
        let ready = self.add(key, checkout.token.clone(), checkout.disk_bytes);
        drop(ready.send(checkout));
    }

    /// Returns the checkout of a killed command, and reverts it once `dead` has resolved.
    pub fn release_dirty(
        &self,
        key: CheckoutKey,
        checkout: Checkout,
        dead: impl Future<Output = ()> + Send + 'static,
    ) {
        let Ok(runtime) = Handle::try_current() else {
            return;
        };
        let ready = self.add(key, None, checkout.disk_bytes);
        let reverted = async move {
            dead.await;
            if !ready.is_closed()
                && let Some(checkout) = revert(checkout).await
            {
                drop(ready.send(checkout));
            }
        };
        self.storage.background.spawn_on(reverted, &runtime);
    }

    /// A token that no checkout has had.
    pub fn new_token(&self) -> String {
        self.storage.unique_name()
    }

    /// The keys of the idle checkouts.
    pub fn keys(&self) -> Vec<CheckoutKey> {
        self.idle().iter().map(|it| it.key).collect()
    }

    /// Deletes the idle checkouts of a key.
    pub fn discard(&self, key: CheckoutKey) {
        self.idle().retain(|it| it.key != key);
    }

    /// The keys of the checkouts that are idle or in use.
    pub fn all_keys(&self) -> Vec<CheckoutKey> {
        self.storage.keys()
    }

    /// Like [`Self::discard`], for a key whose commands have all ended or been killed.
    pub fn retire(&self, key: CheckoutKey) {
        self.storage.expect_deletion(key);
        self.discard(key);
    }

    /// Waits until the checkouts that have been discarded or retired so far are gone from the disk.
    ///
    /// # Errors
    /// A checkout cannot be deleted.
    #[boxed]
    pub async fn finish_deletions(&self) -> io::Result<()> {
        self.storage.finish_deletions().await
    }

    /// Deletes all idle checkouts, and waits until they are gone.
    pub async fn clear(&self) {
        self.idle().clear();
        self.storage.background.close();
        self.storage.background.wait().await;
    }

    /// Adds an idle checkout and evicts the oldest ones. A checkout that exceeds the limit by itself evicts no other.
    fn add(
        &self,
        key: CheckoutKey,
        token: Option<String>,
        disk_bytes: u64,
    ) -> oneshot::Sender<Checkout> {
        let (sender, ready) = oneshot::channel();
        let bytes_max = self.storage.settings.idle_bytes_max;
        if disk_bytes <= bytes_max {
            let mut idle = self.idle();
            idle.push_back(IdleCheckout {
                key,
                token,
                disk_bytes,
                ready,
            });
            let mut total_bytes: u64 = idle.iter().map(|it| it.disk_bytes).sum();
            while (total_bytes > bytes_max || idle.len() > IDLE_MAX)
                && let Some(oldest) = idle.pop_front()
            {
                total_bytes -= oldest.disk_bytes;
            }
        }
        sender
    }

    fn idle(&self) -> MutexGuard<'_, VecDeque<IdleCheckout>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns `None` if the checkout cannot be reverted, in which case it is deleted.
async fn revert(checkout: Checkout) -> Option<Checkout> {
    let reverted = spawn_blocking(|| checkout.revert()).await.ok()?;
    reverted
        .inspect_err(|error| tracing::warn!(%error, "cannot revert a checkout"))
        .ok()
}
