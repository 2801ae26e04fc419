//! Notifies readers that wait for one row, such as a long poll for a task.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};

use tokio::sync::watch;

/// The number of channels. A change also wakes one in this many watchers of other rows.
const CHANNELS: usize = 1024;

/// A fixed set of channels that rows share by the hash of their key. Watchers therefore need no registration or cleanup,
/// but must tolerate spurious notifications.
pub(super) struct RowWatchers(Box<[watch::Sender<()>]>);

impl RowWatchers {
    pub fn new() -> Self {
        Self((0..CHANNELS).map(|_| watch::Sender::new(())).collect())
    }

    pub fn subscribe(&self, key: &[u8]) -> watch::Receiver<()> {
        self.channel(key).subscribe()
    }

    /// Wakes the watchers of a row. The change must already be readable.
    pub fn notify(&self, key: &[u8]) {
        self.channel(key).send_replace(());
    }

    /// Wakes all watchers, after the whole state has been replaced.
    pub fn notify_all(&self) {
        for channel in &self.0 {
            channel.send_replace(());
        }
    }

    fn channel(&self, key: &[u8]) -> &watch::Sender<()> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(key);
        &self.0[hash as usize % CHANNELS]
    }
}
