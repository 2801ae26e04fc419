//! Tests of durable programs that continue in one process. All memory is verified after each slice.

use std::sync::Arc;

use process_image::StateId;
use tokio_util::sync::CancellationToken;
use worker_protocol::SliceSettings;

use super::{move_to_fresh, open, outcome_text, request, run_and_commit, workers};
use crate::session::{Attempt, Session, SessionError};
use crate::{NullHost, Outcome};

/// Runs a program until its next `sleep`. Without code, resumes the paused program.
async fn run_slice<'a>(session: &'a mut Session, code: &str) -> Result<Attempt<'a>, SessionError> {
    let mut request = request(code);
    request.program = Some(Box::new(SliceSettings {
        park_ms: u64::MAX,
        has_turn: true,
        is_end_kept: true,
        resumes: code.is_empty(),
        ..SliceSettings::default()
    }));
    session
        .run(request, &NullHost, CancellationToken::new())
        .await
}

/// Runs and commits a slice. Returns the program's result if it has finished.
async fn step(session: &mut Session, code: &str) -> Option<String> {
    let attempt = run_slice(session, code)
        .await
        .expect("a worker is available");
    // The capture thread briefly keeps a reference. In a node, it has dropped it long before the commit is on disk.
    let process = &attempt
        .successor
        .as_ref()
        .expect("the delta matches the memory")
        .parked;
    while Arc::strong_count(process) > 1 {
        tokio::task::yield_now().await;
    }
    let ended = attempt
        .commit_step(StateId([1; 32]))
        .expect("the slice is committable");
    let is_paused = matches!(&ended.outcome, Outcome::Done(done) if done.paused.is_some());
    (!is_paused).then(|| outcome_text(&ended.outcome))
}

/// The slices zero and refill a page, map memory, and write more than the cache or one part of a delta holds.
#[tokio::test(flavor = "multi_thread")]
async fn deltas_are_exact_with_an_outdated_parent() {
    const PROGRAM: &str = "for (let n = 1; n <= 40; n++) {
        page.fill(n % 3);
        if (n % 7 == 0) kept.push(new Uint8Array(n * 1e4).fill(1, 0, 9));
        if (n % 13 == 0) large.fill(n, 0, n == 13 ? 2 << 20 : undefined);
        large[n << 12]++;
        await sleep(5);
    } kept.length";
    let workers = workers().await;
    let mut session = open(&workers).await;
    let setup = "var kept = [], page = new Uint8Array(8192).fill(7), large = new Uint8Array(9 << 20).fill(1)";
    run_and_commit(&mut session, setup).await;
    let (mut result, mut steps_in_place) = (step(&mut session, PROGRAM).await, 0);
    while result.is_none() {
        steps_in_place += u32::from(session.parked.is_outdated);
        result = step(&mut session, "").await;
    }
    assert_eq!(result.as_deref(), Some("5"));
    assert!(steps_in_place >= 15, "{steps_in_place}");
    let mut session = move_to_fresh(session, &workers).await;
    let code = "[page[4096], large[0], large[40 << 12]].join()";
    assert_eq!(run_and_commit(&mut session, code).await.0, "'1,39,40'");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outdated_parent_is_neither_saved_nor_forked() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    step(&mut session, "for (let n = 0; n < 50; n++) await sleep(5)").await;
    while !session.parked.is_outdated {
        assert_eq!(step(&mut session, "").await, None);
    }
    let file = || tempfile::tempfile().expect("open a file");
    assert!(session.save(file()).await.is_err());
    assert!(session.copy_to(file(), || true).await.is_err());
    run_slice(&mut session, "")
        .await
        .expect("a worker is available")
        .abort();
    let refused = run_slice(&mut session, "").await.err();
    assert!(matches!(refused, Some(SessionError::Gone)), "{refused:?}");
    session.close().await;
    workers.shutdown().await;
}
