//! Tests of sessions that start from one shared process. All memory is verified after each run.

use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use rustix::process::{Pid, getpgid};
use tokio_util::sync::CancellationToken;

use super::{move_to_fresh, request, run_and_commit, twins, workers};
use crate::session::{Session, SessionError};
use crate::{NullHost, Outcome, Workers};

pub async fn open_shared(workers: &Workers) -> Session {
    let opened = Session::open_shared(workers, twins::limits()).await;
    opened.expect("open the session")
}

fn group(session: &Session) -> Pid {
    getpgid(Pid::from_raw(session.pid())).expect("the process is alive")
}

async fn wait_until_reaped(pid: i32) {
    while Path::new(&format!("/proc/{pid}")).exists() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sessions_are_independent_and_outlive_the_shared_process() {
    let workers = workers().await;
    let mut sessions = join_all((0..4).map(|_| open_shared(&workers))).await;
    let shared_pid = sessions[0].pid();
    assert!(sessions.iter().all(|session| session.pid() == shared_pid));
    let runs = sessions.iter_mut().zip(0..).map(async |(session, number)| {
        let code = format!("(globalThis.seen ??= []).push({number})");
        assert_eq!(run_and_commit(session, &code).await.0, "1");
        assert_eq!(group(session).as_raw_pid(), session.pid());
    });
    join_all(runs).await;
    wait_until_reaped(shared_pid).await;
    for (mut session, number) in sessions.into_iter().zip(0..) {
        assert_eq!(run_and_commit(&mut session, "seen.push(9)").await.0, "2");
        let mut session = move_to_fresh(session, &workers).await;
        let seen = run_and_commit(&mut session, "seen.join()").await.0;
        assert_eq!(seen, format!("'{number},9'"));
        session.close().await;
    }
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_and_aborted_runs_leave_no_trace() {
    let workers = workers().await;
    let (mut failing, mut other) = tokio::join!(open_shared(&workers), open_shared(&workers));
    let mut endless = request("var leaked = 1; for (;;);");
    endless.limits.timeout = Duration::from_millis(20);
    for (run, finishes) in [(endless, false), (request("var leaked = 2"), true)] {
        let attempt = failing.run(run, &NullHost, CancellationToken::new()).await;
        let ended = attempt.expect("a worker is available").abort();
        assert_eq!(matches!(ended.outcome, Outcome::Done(_)), finishes);
    }
    for session in [&mut failing, &mut other] {
        assert_eq!(
            run_and_commit(session, "typeof leaked").await.0,
            "'undefined'"
        );
    }
    tokio::join!(failing.close(), other.close());
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_shared_process_is_reported_and_replaced() {
    let workers = workers().await;
    let mut session = open_shared(&workers).await;
    let shared_pid = session.pid();
    session.parked.line.process().kill();
    let attempt = session.run(request("1"), &NullHost, CancellationToken::new());
    assert!(matches!(attempt.await.err(), Some(SessionError::Gone)));
    session.close().await;
    wait_until_reaped(shared_pid).await;
    let mut session = open_shared(&workers).await;
    assert_eq!(run_and_commit(&mut session, "1").await.0, "1");
    session.close().await;
    workers.shutdown().await;
}
