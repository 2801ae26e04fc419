//! The directory that contains all checkouts, and the deletion of those that are no longer needed.

use std::collections::HashMap;
use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use base::erased::spawn_blocking;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use super::directory::Directory;
use super::{CheckoutKey, CheckoutSettings};

/// The directory that contains all checkouts.
pub(super) struct Storage {
    pub path: PathBuf,
    pub settings: CheckoutSettings,
    /// Distinguishes this process's names from those of other processes.
    prefix: u128,
    last_number: AtomicU64,
    /// The deletions and reverts in progress.
    pub background: TaskTracker,
    /// The key of each checkout by name, until its deletion has ended. `None` marks one that is to be deleted.
    keys: watch::Sender<HashMap<String, Option<CheckoutKey>>>,
}

impl Storage {
    pub fn new(path: PathBuf, settings: CheckoutSettings) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        Self {
            path,
            settings,
            prefix: now.unwrap_or_default().as_nanos(),
            last_number: AtomicU64::new(0),
            background: TaskTracker::new(),
            keys: watch::Sender::default(),
        }
    }

    pub fn unique_name(&self) -> String {
        let number = self.last_number.fetch_add(1, Ordering::Relaxed);
        format!("{:x}-{number}", self.prefix)
    }

    /// Opens a checkout's directory, creating it if necessary. Commands cannot reach this level.
    pub fn open(&self, name: &str) -> io::Result<Directory> {
        let path = self.path.join(name);
        DirBuilder::new()
            .mode(0o700)
            .recursive(true)
            .create(&path)?;
        Directory::open_trusted(&path)
    }

    pub fn set_key(&self, name: &str, key: Option<CheckoutKey>) {
        self.keys.send_modify(|keys| {
            keys.insert(name.to_owned(), key);
        });
    }

    /// The keys of the checkouts that are idle or in use.
    pub fn keys(&self) -> Vec<CheckoutKey> {
        self.keys.borrow().values().flatten().copied().collect()
    }

    /// Makes [`Self::finish_deletions`] wait for the checkouts of a key, which killed commands may still hold.
    pub fn expect_deletion(&self, key: CheckoutKey) {
        self.keys.send_modify(|keys| {
            for entry in keys.values_mut().filter(|entry| **entry == Some(key)) {
                *entry = None;
            }
        });
    }

    /// Deletes a checkout's directory, in the background if there is a runtime.
    pub fn delete(&self, name: String) {
        self.set_key(&name, None);
        let path = self.path.clone();
        let keys = self.keys.clone();
        let delete = move || {
            let removed = Directory::open_trusted(&path).and_then(|all| all.remove(name.as_str()));
            if let Err(error) = removed
                && error.kind() != io::ErrorKind::NotFound
            {
                tracing::warn!(%error, name, "cannot delete a checkout");
            }
            keys.send_modify(|keys| {
                keys.remove(&name);
            });
        };
        match Handle::try_current() {
            Ok(runtime) => drop(self.background.spawn_blocking_on(delete, &runtime)),
            Err(_) => delete(),
        }
    }

    /// Waits for the deletions that are due now, and repeats those that have failed.
    pub async fn finish_deletions(&self) -> io::Result<()> {
        let mut keys = self.keys.subscribe();
        let mut due = keys.borrow().clone();
        due.retain(|_, key| key.is_none());
        // This cannot fail, because `self` holds a sender.
        drop(
            keys.wait_for(|keys| !due.keys().any(|name| keys.contains_key(name)))
                .await,
        );
        let path = self.path.clone();
        spawn_blocking(move || delete_unless(&path, |name| keys.borrow().contains_key(name)))
            .await?
    }
}

/// Deletes the checkouts that an earlier process has left in `path`, for a node that no longer runs commands. It blocks.
///
/// # Errors
/// A checkout cannot be deleted.
pub fn delete_leftovers(path: &Path) -> io::Result<()> {
    delete_unless(path, |_| false)
}

/// Whether `unique_name` could have returned this name. A prefix is long, unlike the year in `2025-01`.
pub(super) fn is_checkout_name(name: &str) -> bool {
    name.split_once('-').is_some_and(|(prefix, number)| {
        prefix.len() > 8
            && u128::from_str_radix(prefix, 16).is_ok()
            && number.parse::<u64>().is_ok()
    })
}

fn delete_unless(path: &Path, is_kept: impl Fn(&str) -> bool) -> io::Result<()> {
    let all = match Directory::open_trusted(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    for name in all.names(usize::MAX)? {
        let text = name.to_string_lossy();
        if is_checkout_name(&text) && !is_kept(&text) {
            all.remove(name.as_c_str())?;
        }
    }
    Ok(())
}
