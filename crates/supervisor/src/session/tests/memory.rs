//! Tests of what counts toward a run's memory limit.

use tokio_util::sync::CancellationToken;

use super::{open, remap_heap, request, run_and_commit, workers};
use crate::process::memory;
use crate::session::Session;
use crate::{NullHost, OomCause, Outcome};

/// Overwrites `b` under a limit of half its size, in chunks so that the memory check runs in between.
async fn overwrite(session: &mut Session) {
    let mut request = request(
        "for (let i = 0; ; i++) { b.fill(2, i << 21, i + 1 << 21); await new Promise(r => setTimeout(r, 5)) }",
    );
    request.limits.memory_bytes_max = 16 << 20;
    let attempt = session.run(request, &NullHost, CancellationToken::new());
    let outcome = attempt
        .await
        .expect("a worker is available")
        .abort()
        .outcome;
    let is_over = matches!(outcome, Outcome::OutOfMemory(OomCause::Memory));
    assert!(is_over, "{outcome:?}");
}

/// Overwriting does not make the process larger. Only its page fault count reveals it.
#[tokio::test(flavor = "multi_thread")]
async fn overwritten_pages_count() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var b = new Uint8Array(32 << 20).fill(1); 0").await;
    overwrite(&mut session).await;
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn read_only_file_pages_do_not_count() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var b = new Uint8Array(32 << 20).fill(1); 0").await;
    // Verification reads every page, so the run would not be the only process that maps them.
    (session.shadow, session.limits.verify) = (None, false);
    remap_heap(&mut session).await;
    overwrite(&mut session).await;
    let attempt = session.run(request("b.indexOf(2)"), &NullHost, CancellationToken::new());
    let attempt = attempt.await.expect("a worker is available");
    let parked = &attempt
        .successor
        .as_ref()
        .expect("the run is committable")
        .parked;
    assert!(
        parked
            .memory
            .file_pages_read_alone()
            .expect("the process is alive")
            > 4096
    );
    let own = memory::private_memory(parked.line.process().pid());
    assert!(own.dirty_bytes < 4 << 20, "{own:?}");
    attempt.abort();
    session.close().await;
    workers.shutdown().await;
}
