//! Tests of sessions that are opened as an overlay on another state's file.

use std::sync::Arc;
use std::time::{Duration, Instant};

use process_image::{Delta, StateId};
use tokio_util::sync::CancellationToken;

use super::{open, outcome_text, remap_heap, request, run_and_commit, workers};
use crate::NullHost;
use crate::session::capture::ANY_DELTA;
use crate::session::{Origin, Session};

const SETUP: &str = "var large = new Uint8Array(4 << 20).fill(7), doomed = new Uint8Array(3 << 20).fill(7), \
    elastic = new ArrayBuffer(1 << 20, { maxByteLength: 2 << 20 }), rows = Array.from({ length: 5e4 }, (_, n) => ({ n })); \
    new Uint8Array(elastic).fill(7); 0";

/// Each kind of change that a page or a mapping of the file can have, and the result of its run.
const RUNS: [(&str, &str); 10] = [
    ("++large[5]", "8"),
    (
        "large.fill(0, 1 << 16, 5 << 14).fill(0, 1 << 20, 2 << 20)[5]",
        "8",
    ),
    ("++large[9 << 13] + ++large[3 << 19]", "2"),
    ("elastic.resize(4096); 0", "0"),
    (
        "elastic.resize(2 << 20); new Uint8Array(elastic).lastIndexOf(7)",
        "4095",
    ),
    (
        "doomed.buffer.transfer(0); doomed = new Uint8Array(3 << 20); 0",
        "0",
    ),
    (
        "var sum = n => { let s = 0; while (n--) s += rows[n % 9].n; return s }; sum(9e5)",
        "3600000",
    ),
    (
        "rows.length = 9; for (let i = 0; i < 40; i++) new ArrayBuffer(4 << 20); sum(9)",
        "36",
    ),
    ("large.buffer.transfer(0); doomed.includes(7)", "false"),
    ("sum(18)", "72"),
];

#[tokio::test(flavor = "multi_thread")]
async fn overlaid_process_equals_the_original_after_every_run() {
    let workers = workers().await;
    let engine = workers.engine();
    for is_file_complete in [true, false] {
        let mut session = open(&workers).await;
        run_and_commit(&mut session, SETUP).await;
        let shadow = session.shadow.clone();
        // Verification fills the holes that a file has in place of the base image's pages.
        session.limits.verify = is_file_complete;
        remap_heap(&mut session).await;
        session.shadow = shadow;
        let file = Arc::clone(session.file().expect("the heap is mapped"));
        let mut deltas = Vec::new();
        for (number, (code, result)) in (100..).zip(RUNS) {
            let state = StateId([number; 32]);
            let attempt = session
                .run(request(code), &NullHost, CancellationToken::new())
                .await
                .expect("a worker");
            deltas.push((state, attempt.encoded().expect(code).0.to_vec()));
            assert_eq!(
                outcome_text(&attempt.commit(state).expect(code).outcome),
                result,
                "{code}"
            );

            let overlay = file.fold(engine, |mut folder| {
                for (state, bytes) in &deltas {
                    let delta =
                        Delta::decode(bytes, &ANY_DELTA, engine.bounds()).expect("a valid delta");
                    folder.add(*state, delta).expect("the delta applies");
                }
                folder.into_overlay().expect("a valid state")
            });
            let origin = Origin::Overlaid(
                Arc::clone(&file),
                Box::new(overlay.expect("the base image opens")),
            );
            let mut overlaid = Session::open(&workers, origin, session.limits)
                .await
                .expect(code);
            let expected = session.shadow.take().expect("the session is verified");
            let deadline = Instant::now() + Duration::from_secs(60);
            let different = expected.differences(
                None,
                &overlaid.parked.memory,
                None,
                &session.parked.table,
                deadline,
            );
            assert_eq!(
                different.expect("the process is readable"),
                Vec::<u64>::new(),
                "{code}"
            );
            assert_eq!(overlaid.state(), state);
            assert!(!overlaid.parked.backing.mapped.is_empty());
            overlaid.shadow.get_or_insert(expected);
            std::mem::replace(&mut session, overlaid).close().await;
        }
        session.close().await;
    }
    workers.shutdown().await;
}
