//! Reads this node's copies slowly in the background. A damaged copy is quarantined, and the next repair replaces it.

use std::sync::Weak;
use std::time::Duration;

use storage::BlobId;
use tokio::time::{Instant, sleep, sleep_until};

use super::{BlobOptions, Blobs, Inner};

/// Maximum delay of the first pass, so that a node which restarts often is scrubbed too.
const FIRST_PASS_DELAY_MAX: Duration = Duration::from_secs(60);
/// A smaller file counts as this size, because it costs a seek.
const FILE_COST_BYTES_MIN: u64 = 64 << 10;

/// Scrubs until the blob service is dropped.
pub(super) async fn scrub_loop(service: Weak<Inner>, options: BlobOptions) {
    let interval = options.scrub.interval().min(options.check_period);
    let mut next_pass = Instant::now() + interval.min(FIRST_PASS_DELAY_MAX);
    // Passes start at a random id, because a process may not live long enough to finish one.
    let mut first = BlobId([0; 32]);
    getrandom::fill(&mut first.0).expect("the kernel provides random bytes");
    loop {
        sleep_until(next_pass).await;
        next_pass = Instant::now() + interval;
        let Some(blobs) = service.upgrade().map(Blobs) else {
            return;
        };
        let local = blobs.0.local.clone();
        let mut shards = blobs.shards();
        drop(blobs);
        let first_shard = usize::from(first.0[0]) % shards.len();
        shards.rotate_left(first_shard);
        for shard in shards {
            let mut files = shard.list(&local).await.unwrap_or_else(|error| {
                tracing::warn!(%error, "cannot list the blobs to scrub");
                Vec::new()
            });
            files.sort_unstable_by_key(|file| (file.id < first, file.id));
            for file in files {
                match service.upgrade().map(Blobs) {
                    Some(blobs) => blobs.verify_copy(file.id).await,
                    None => return,
                }
                let cost_bytes = file.bytes.max(FILE_COST_BYTES_MIN);
                sleep(Duration::from_secs_f64(
                    cost_bytes as f64 / options.scrub.read_bytes_per_sec() as f64,
                ))
                .await;
            }
        }
        // The listing does not show deleted files.
        if let Some(blobs) = service.upgrade().map(Blobs)
            && let Err(error) = blobs.refresh_inventory(Duration::ZERO).await
        {
            tracing::warn!(%error, "cannot compare the blobs with their records");
        }
    }
}

impl Blobs {
    /// Checks a copy against its hash, without marking it as used.
    pub(super) async fn verify_copy(&self, id: BlobId) {
        let error = self.read_local(id).await.err();
        if let Some(error) = &error {
            tracing::error!(%error, "a local blob is damaged");
        }
        let mut state = self.0.inventory.lock();
        state.stats.read += 1;
        state.stats.damaged += u64::from(error.is_some());
    }
}
