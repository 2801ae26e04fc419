//! Renews the claim on the bucket, which also shows whether this node can use the bucket.

use std::convert::Infallible;
use std::pin::pin;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::ownership::Ownership;
use super::{Error, keys};

/// Some servers keep very small objects in their metadata, so these succeed while real writes fail.
static PROBE: [u8; 4096] = [0; 4096];

/// Leadership checks per claim period.
const CHECKS_PER_PERIOD: u32 = 5;
/// A check that takes longer counts as failed until it succeeds. Its requests may be retried for a minute.
const OVERDUE_AFTER: Duration = Duration::from_secs(5);

/// Renews the claim while this node is the leader. On other nodes, checks that the cluster still owns the bucket.
pub(super) async fn renew_claim(ownership: Ownership) -> Infallible {
    let Ownership {
        bucket,
        claim,
        cluster,
        progress,
        ..
    } = &ownership;
    let period = claim.period();
    let mut last: Option<(Instant, bool)> = None;
    loop {
        let leads = cluster.leads();
        let is_in_doubt =
            cluster.bucket_fails() || cluster.bucket_fails_for_peer() || bucket.fails_to_write();
        // Only the claim can show that the archive's last object is missing.
        let lacks_index = claim.written_index() < progress.index();
        // The last renewal may have skipped its write.
        let is_old = claim.age().is_some_and(|age| age >= period);
        let is_outdated = leads && (lacks_index || is_old);
        let is_due = is_in_doubt
            || is_outdated
            || last.is_none_or(|(at, led)| at.elapsed() >= period || led != leads);
        if let Some(cluster_id) = cluster.cluster_id().filter(|_| is_due) {
            let cluster_id = cluster_id.to_string();
            let started = Instant::now();
            let mut check = pin!(async {
                if leads {
                    return ownership.renew(&cluster_id, false).await;
                }
                ownership.check(&cluster_id).await?;
                // A bucket may refuse only writes.
                if is_in_doubt {
                    let key = keys::probe(&cluster_id, cluster.node().unwrap_or_default());
                    bucket.write(&key, Bytes::from_static(&PROBE)).await?;
                }
                Ok::<_, Error>(())
            });
            let checked = if let Ok(checked) = tokio::time::timeout(OVERDUE_AFTER, &mut check).await
            {
                checked
            } else {
                cluster.report_bucket_failure();
                check.await
            };
            match checked {
                Ok(()) => {
                    cluster.report_bucket_success(started);
                    last = Some((Instant::now(), leads));
                }
                // If this keeps failing, the leader's next round renews the claim itself and logs the error.
                Err(error) => {
                    if error.is_bucket_failure() {
                        cluster.report_bucket_failure();
                    }
                    tracing::debug!(%error, "failed to renew or check the claim on the bucket");
                }
            }
        }
        tokio::time::sleep(period / CHECKS_PER_PERIOD).await;
    }
}
