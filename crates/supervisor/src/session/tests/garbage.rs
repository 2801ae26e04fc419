//! Tests of garbage collection in sessions.

use process_image::StateId;
use tokio_util::sync::CancellationToken;

use super::{
    CommitRefusal, ConsoleRecorder, RunRequest, Session, open, outcome_text, request,
    run_and_commit, workers,
};
use crate::NullHost;

/// The inputs, results and garbage of past runs must be freed, because every run pays for every page of its session.
#[tokio::test(flavor = "multi_thread")]
async fn past_runs_do_not_grow_the_session() {
    const RUNS: usize = 60;
    /// V8's young generation, plus the garbage that may accumulate between collections.
    const GROWTH_PAGES_MAX: u64 = (12 << 20) / 4096;
    let workers = workers().await;
    let mut session = open(&workers).await;
    let mut pages_early = 0;
    for number in 0..RUNS {
        let text = number.to_string().repeat(50_000);
        let request = RunRequest {
            input_json: Some(format!("\"{text}\"")),
            ..request("var last = [input, Array.from(input)]; input")
        };
        let attempt = session.run(request, &NullHost, CancellationToken::new());
        let attempt = attempt.await.expect("a worker is available");
        let ended = attempt.commit(StateId([number as u8 + 1; 32]));
        assert_eq!(
            outcome_text(&ended.expect("commit the run").outcome),
            format!("'{text}'")
        );
        if number == RUNS / 4 {
            pages_early = session.pages();
        }
    }
    let pages = session.pages();
    println!("{pages_early} pages after a quarter of the runs, {pages} after all");
    assert!(pages < pages_early + GROWTH_PAGES_MAX);
    session.close().await;
    workers.shutdown().await;
}

/// Adds old garbage in small steps until the worker asks for a collection. `garbage` then refers to a dead object.
async fn make_collection_due(session: &mut Session) {
    run_and_commit(
        session,
        "var last, holders = Array(5).fill({}), garbage = new WeakRef(holders[0]), kept = [1, 2]",
    )
    .await;
    for _ in 0..40 {
        // The object dies only after its promotion, because a scavenge also clears weak references.
        run_and_commit(session, "last = Array(100_000).fill(1); holders.pop(); 0").await;
        if session.is_collection_due() {
            return;
        }
    }
    panic!("no collection became due");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_collection_is_committed_or_discarded_with_the_next_run() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    make_collection_due(&mut session).await;
    let pages_before = session.pages();
    let probe = "typeof garbage.deref() + kept";
    assert!(session.collect_garbage().await);
    let discarded = session.inspect(request(probe), &NullHost).await.unwrap();
    assert_eq!(outcome_text(&discarded.outcome), "'undefined1,2'");
    assert_eq!(run_and_commit(&mut session, probe).await.0, "'object1,2'");

    assert!(session.collect_garbage().await);
    // The collection has copied more than this run may use.
    let mut small = request("await new Promise(resolve => setTimeout(resolve, 50)); 1");
    small.limits.memory_bytes_max = session.collected_bytes;
    let attempt = session
        .run(small, &NullHost, CancellationToken::new())
        .await
        .unwrap();
    attempt.commit(StateId([200; 32])).expect("commit the run");
    assert!(!session.is_collection_due());
    assert!(session.pages() + (3 << 20) / 4096 < pages_before);
    let mut session = super::move_to_fresh(session, &workers).await;
    assert_eq!(
        run_and_commit(&mut session, probe).await.0,
        "'undefined1,2'"
    );
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_oversized_idle_collection_blocks_no_run_and_is_not_repeated() {
    let workers = workers().await;
    for is_refused_at_once in [true, false] {
        let mut session = open(&workers).await;
        make_collection_due(&mut session).await;
        if !is_refused_at_once {
            assert!(session.collect_garbage().await);
        }
        session.limits.delta_bytes_max = 16 << 10;
        assert!(!session.collect_garbage().await);
        let probe = "typeof garbage.deref() + kept.push(0)";
        assert_eq!(run_and_commit(&mut session, probe).await.0, "'object3'");
        assert!(!session.is_collection_due());
        session.close().await;
    }
    workers.shutdown().await;
}

/// If a collection exceeds the state limits, the run is committed without one, and its output is reported only once.
#[tokio::test(flavor = "multi_thread")]
async fn oversized_collection_does_not_block_commit() {
    /// A small run touches half as many pages. A collection touches one for each large array.
    const PAGES_MAX: u64 = 300;
    let workers = workers().await;
    let mut session = open(&workers).await;
    let pages_max = session.limits.pages_max;
    let large = "var large = Array.from({ length: 600 }, () => Array(17_000).fill(1)), last; 0";
    assert_eq!(run_and_commit(&mut session, large).await.0, "0");
    let garbage = "var garbage = new WeakRef({}); 0";
    assert_eq!(run_and_commit(&mut session, garbage).await.0, "0");
    let is_there = "typeof garbage.deref()";

    session.limits.pages_max = PAGES_MAX;
    for number in 1..=5_u8 {
        // Memory that is never written occupies no pages.
        let code = format!("last = new ArrayBuffer(9 << 20); console.log({number}); {number}");
        let lines = ConsoleRecorder::default();
        let attempt = session.run(request(&code), &lines, CancellationToken::new());
        let attempt = attempt.await.expect("a worker is available");
        let ended = attempt
            .commit(StateId([number; 32]))
            .expect("commit the run");
        assert_eq!(outcome_text(&ended.outcome), number.to_string());
        assert_eq!(lines.into_lines(), [number.to_string()]);
    }
    assert_eq!(run_and_commit(&mut session, is_there).await.0, "'object'");

    // A retry without the collection is a second run, which would repeat the external call.
    // A collection is due at 1.5 times the size after the last one, so another 9 MiB is no longer enough.
    let one_more = "last = new ArrayBuffer(18 << 20); 0";
    let outside = ConsoleRecorder {
        called_out: true,
        ..ConsoleRecorder::default()
    };
    let attempt = session.run(request(one_more), &outside, CancellationToken::new());
    let refused = attempt.await.expect("a worker is available").detach().err();
    assert!(matches!(
        refused.as_deref(),
        Some((_, CommitRefusal::Pages { .. }))
    ));

    session.limits.pages_max = pages_max;
    assert_eq!(run_and_commit(&mut session, one_more).await.0, "0");
    assert_eq!(
        run_and_commit(&mut session, is_there).await.0,
        "'undefined'"
    );
    session.close().await;
    workers.shutdown().await;
}

/// By default, V8 aborts a process that spends most of its time collecting a heap that stays nearly full.
#[tokio::test(flavor = "multi_thread")]
async fn a_heap_may_be_nearly_full_for_long() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let run = |code: &str| {
        let mut request = request(code);
        request.limits.heap_bytes_max = 64 << 20;
        request
    };
    let fill = "var all = Array.from({ length: 54 }, () => Array(1 << 17).fill(.5)), buffer; 0";
    let again = "buffer = new Uint8Array(9 << 20); all.length";
    for (number, code) in std::iter::once(fill).chain([again; 12]).enumerate() {
        let attempt = session.run(run(code), &NullHost, CancellationToken::new());
        let attempt = attempt.await.expect("a worker is available");
        let result = outcome_text(&attempt.ended().outcome);
        assert_eq!(result, if number == 0 { "0" } else { "54" });
        attempt
            .commit(StateId([number as u8 + 1; 32]))
            .expect("commit the run");
    }
    session.close().await;
    workers.shutdown().await;
}

/// The young generation's contents are part of a run's delta, and of the deltas of later runs that refill it.
#[tokio::test(flavor = "multi_thread")]
async fn young_generation_shrinks_after_run() {
    /// A young generation that stayed large would take 32 MB.
    const GROWTH_PAGES_MAX: u64 = (8 << 20) / 4096;
    let workers = workers().await;
    let mut session = open(&workers).await;
    let pages_before = session.pages();
    let trees = "{ const tree = n => n ? { l: tree(n - 1), r: tree(n - 1) } : null;
        for (let i = 0; i < 40; i++) tree(16) } 0";
    let churn = "{ const ring = []; for (let i = 0; i < 1e6; i++) ring[i & 7] = { i, a: [i] } } 0";
    for code in [trees, churn, churn] {
        assert_eq!(run_and_commit(&mut session, code).await.0, "0");
        let pages = session.pages();
        assert!(
            pages < pages_before + GROWTH_PAGES_MAX,
            "{pages_before} pages, {pages} after {code}"
        );
    }
    session.close().await;
    workers.shutdown().await;
}

/// Each script allocates megabytes and retains nothing. Its delta must fit into a log entry, which saves a blob.
#[tokio::test(flavor = "multi_thread")]
async fn temporary_objects_stay_out_of_the_delta() {
    const DELTA_BYTES_MAX: usize = 32 << 10;
    let workers = workers().await;
    for code in [
        "Array.from({ length: 20_000 }, () => ({ value: Math.random() })).length",
        "Array.from({ length: 5000 }, () => Math.random().toString(36)).join().split(',').length",
        "Array(200_000).fill(0.5).map(Math.random).length",
    ] {
        let mut session = open(&workers).await;
        run_and_commit(&mut session, code).await;
        let (_, bytes) = run_and_commit(&mut session, code).await;
        assert!(bytes < DELTA_BYTES_MAX, "{bytes} bytes after {code}");
        session.close().await;
    }
    workers.shutdown().await;
}

/// Objects that stayed young would move in a later run, whose delta would then contain them again.
#[tokio::test(flavor = "multi_thread")]
async fn retained_objects_are_stored_once() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let sum = "rows.reduce((sum, row) => sum + row.value, 0)";
    let retain = format!(
        "var rows = Array.from({{ length: 30_000 }}, () => ({{ value: Math.random() }})); {sum}"
    );
    let (expected, retained_bytes) = run_and_commit(&mut session, &retain).await;
    for _ in 0..2 {
        let (_, bytes) = run_and_commit(&mut session, "Array(100_000).fill(1).length").await;
        assert!(bytes < retained_bytes / 4, "{bytes} of {retained_bytes}");
    }
    let mut session = super::move_to_fresh(session, &workers).await;
    assert_eq!(run_and_commit(&mut session, sum).await.0, expected);
    session.close().await;
    workers.shutdown().await;
}
