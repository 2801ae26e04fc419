//! Workers that misbehave after the node has seen them wait, and the probe that replaces the list of all workers.

use std::sync::Arc;
use std::time::Duration;

use process_image::PageSet;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::{When, forks_where_it_may, inject, run_refused};
use crate::process::{group_probe, tracked};
use crate::session::tests::{open, request, run_and_commit, workers};
use crate::session::{CommitRefusal, Session, process_group};
use crate::{ConsoleLine, OomCause, Outcome, RunHost};

/// Long enough for the ticker to take over.
const SHORT_WAIT: &str = "await new Promise((done) => setTimeout(done, 250));";
const LONG_WAIT: &str = "await new Promise((done) => setTimeout(done, 50_000));";

fn assert_ended_for_forking(outcome: &Outcome) {
    let expected = CommitRefusal::Family.to_string();
    assert!(
        matches!(outcome, Outcome::Crashed { message: Some(why), .. } if *why == expected),
        "{outcome:?}"
    );
}

/// Waits until the process for the next run is tracked, and returns the session's group.
async fn settled_group(session: &mut Session) -> Pid {
    let ready = session.take_ready().await.expect("a worker is available");
    let group = tracked::group_of(ready.child.process().pid());
    session.next = Some(tokio::spawn(async { Ok(ready) }));
    group.expect("the process is tracked")
}

#[tokio::test(flavor = "multi_thread")]
async fn allocation_between_two_waits_exceeds_the_limit() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let script = format!("{SHORT_WAIT} var bytes = new Uint8Array(66 << 20).fill(1); {LONG_WAIT}");
    let (outcome, ..) = run_refused(&mut session, &script).await;
    assert!(
        matches!(outcome, Outcome::OutOfMemory(OomCause::Memory)),
        "{outcome:?}"
    );
    session.close().await;
    workers.shutdown().await;
}

/// The run's own process uses almost no CPU time before the fork, and none after it.
#[tokio::test(flavor = "multi_thread")]
async fn fork_after_a_wait_ends_the_run() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    inject(&mut session, When::Before, forks_where_it_may).await;
    assert_ended_for_forking(&run_refused(&mut session, SHORT_WAIT).await.0);
    session.close().await;
    workers.shutdown().await;
}

/// Signals when the monitor has found that the run's clock stands still.
#[derive(Default)]
struct IdleObserver(Notify);

impl RunHost for IdleObserver {
    fn print(&self, _line: ConsoleLine) {}

    fn called_out(&self) -> bool {
        false
    }

    fn is_idle(&self) -> bool {
        self.0.notify_one();
        true
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn fork_of_the_parent_ends_a_waiting_run() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let parent = Arc::clone(&session.parked);
    let host = IdleObserver::default();
    let fork = async {
        let idle = tokio::time::timeout(Duration::from_secs(40), host.0.notified());
        idle.await.expect("the run should become idle");
        // Send no descriptors. If the fork were killed before it took them, the next run's fork would get them.
        parent.line.get().order().expect("order a fork");
    };
    let (attempt, ()) = tokio::join!(
        session.run(request(LONG_WAIT), &host, CancellationToken::new()),
        fork
    );
    assert_ended_for_forking(&attempt.expect("a worker is available").abort().outcome);
    drop(parent);
    assert_eq!(run_and_commit(&mut session, "1").await.0, "1");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn probe_finds_a_sleeping_fork_only_in_its_own_group() {
    let workers = workers().await;
    let (mut session, mut other) = tokio::join!(open(&workers), open(&workers));
    let group = settled_group(&mut session).await;
    assert!(group_probe::is_fully_tracked(group));

    // The fork inherits the priority that the probe has just given to its tracked parent.
    let rogue = session
        .parked
        .line
        .get()
        .fork_parkable(&PageSet::new())
        .expect("order a fork");
    rogue.wait_until_ready().await;
    assert!((0..3).all(|_| !group_probe::is_fully_tracked(group)));
    assert!(group_probe::is_fully_tracked(
        settled_group(&mut other).await
    ));

    process_group::kill_untracked_and_wait(group)
        .await
        .expect("kill the fork");
    assert!(group_probe::is_fully_tracked(group));
    tokio::join!(session.close(), other.close());
    workers.shutdown().await;
}

/// Otherwise most commits after a fork would list all workers.
#[tokio::test(flavor = "multi_thread")]
async fn probe_ignores_a_killed_process() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let group = settled_group(&mut session).await;
    let ready = session.take_ready().await.expect("a worker is available");
    let process = ready.child.process();
    process.kill();
    waitid(
        WaitId::Pid(process.pid()),
        WaitIdOptions::EXITED | WaitIdOptions::NOWAIT,
    )
    .expect("wait for the exit");
    assert!(group_probe::is_fully_tracked(group));
    drop(ready);
    session.close().await;
    workers.shutdown().await;
}
