//! Empties the caches of files and packages when a run would otherwise fail for lack of memory.
//!
//! They use free memory, as warm sessions do, and are not part of what the node reserves for itself.

use std::time::Duration;

use base::jobs::Jobs;
use supervisor::memory_budget::Urgency;

use crate::Services;

/// A run that reads a file needs its pack again at once, so emptying the caches at every reading would stall it.
const PERIOD_MIN: Duration = Duration::from_secs(10);

/// Starts the job that watches the node's memory.
pub fn start_cache_relief(jobs: &Jobs, services: &Services) {
    let runs = services.executions.runs();
    let (mut shortfalls, workspaces) = (runs.memory().watch_shortfall(), runs.workspaces().clone());
    jobs.spawn("cache relief", async move {
        while shortfalls.changed().await.is_ok() {
            let urgency = shortfalls.borrow_and_update().urgency;
            if urgency == Urgency::Critical {
                workspaces.release_caches();
                tokio::time::sleep(PERIOD_MIN).await;
            }
        }
    });
}
