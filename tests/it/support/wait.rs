//! Polls for a condition.

use std::time::{Duration, Instant};

/// Timeout for any event that a test expects to happen.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Polls until the condition holds, and panics after [`PATIENCE`].
pub async fn wait_until(what: &str, condition: impl AsyncFnMut() -> bool) {
    // `scripts/test` recognises the marker, and repeats the test once with nothing beside it.
    assert!(
        holds_within(PATIENCE, condition).await,
        "TIMEOUT waiting for {what}"
    );
}

/// Asserts that the condition holds before a deadline that is part of the test. Such a failure is never repeated.
pub async fn assert_within(what: &str, deadline: Duration, condition: impl AsyncFnMut() -> bool) {
    assert!(
        holds_within(deadline, condition).await,
        "waited more than {deadline:?} for {what}"
    );
}

/// The pause grows to a tenth of the time waited so far. Many conditions start a process or query a node, so polling at
/// a fixed short interval would occupy a core for the whole wait.
async fn holds_within(deadline: Duration, mut condition: impl AsyncFnMut() -> bool) -> bool {
    const PAUSE_MIN: Duration = Duration::from_millis(5);
    const PAUSE_MAX: Duration = Duration::from_millis(250);
    let start = Instant::now();
    while !condition().await {
        if start.elapsed() >= deadline {
            return false;
        }
        tokio::time::sleep((start.elapsed() / 10).clamp(PAUSE_MIN, PAUSE_MAX)).await;
    }
    true
}
