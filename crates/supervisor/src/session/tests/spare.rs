//! Tests of spares, where two processes alternate. All memory is verified after each run.

use std::collections::{BTreeMap, BTreeSet};
use std::ptr;
use std::time::Duration;

use process_image::StateId;
use rustix::process::{Pid, Signal, kill_process};
use tokio_util::sync::CancellationToken;

use super::skip::skip;
use super::{open, outcome_text, remap_heap, request, run_and_commit, workers};
use crate::process::parked::ParkableChild;
use crate::session::Session;
use crate::{DeterministicInputs, NullHost, Outcome, VirtualClock, run};

/// Skips the test if a seccomp filter denies the call that updates a spare. A node then forks for every run.
fn skip_without_spares() -> bool {
    let pid = rustix::process::getpid().as_raw_nonzero().get();
    // SAFETY: both lists of buffers are empty, so the kernel accesses no memory.
    let is_denied = unsafe { libc::process_vm_writev(pid, ptr::null(), 0, ptr::null(), 0, 0) } < 0;
    if is_denied {
        skip(
            "spare processes need `process_vm_writev`; see docs/reference/install.md#container-image",
        );
    }
    is_denied
}

/// Runs trivial code until the next run would use a spare, and returns the spare's process id.
async fn until_spare(session: &mut Session) -> Pid {
    for _ in 0..20 {
        let before = session.parked.line.process().pid();
        run_and_commit(session, "0").await;
        let ready = session.take_ready().await.expect("a worker is available");
        let next = ready.child.process().pid();
        session.next = Some(tokio::spawn(async { Ok(ready) }));
        if next == before {
            return next;
        }
    }
    panic!("no run used a spare");
}

#[tokio::test(flavor = "multi_thread")]
async fn small_runs_reuse_processes() {
    if skip_without_spares() {
        return;
    }
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var b = new Uint8Array(2 << 20).fill(1)").await;
    for is_mapped in [false, true] {
        if is_mapped {
            remap_heap(&mut session).await;
        }
        run_and_commit(&mut session, "var n = 0").await;
        let mut processes = BTreeSet::new();
        for n in 1..=60 {
            let result = run_and_commit(&mut session, "b[++n << 14]++; n").await.0;
            assert_eq!(result, n.to_string());
            processes.insert(session.pid());
        }
        assert!(processes.len() <= 20, "{processes:?}");
    }
    let sum = run_and_commit(&mut session, "b.reduce((a, b) => a + b) - b.length").await;
    assert_eq!(sum.0, "120");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn spare_can_be_aborted_or_killed() {
    if skip_without_spares() {
        return;
    }
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var n = 1").await;
    for (code, timeout_ms) in [("n = 2", 60_000), ("n = 3; for (;;);", 200)] {
        until_spare(&mut session).await;
        let mut request = request(code);
        request.limits.timeout = Duration::from_millis(timeout_ms);
        let attempt = session.run(request, &NullHost, CancellationToken::new());
        let outcome = attempt
            .await
            .expect("a worker is available")
            .abort()
            .outcome;
        assert!(matches!(outcome, Outcome::TimedOut(_)) || outcome_text(&outcome) == "2");
        assert_eq!(run_and_commit(&mut session, "n").await.0, "1");
    }
    // Kill the spare while it waits for its frame.
    let spare = until_spare(&mut session).await;
    kill_process(spare, Signal::KILL).expect("the process is alive");
    let ready = session.next.take().expect("a process is prepared").await;
    let ready = ready
        .expect("the task should not panic")
        .expect("a worker is available");
    while !ready.child.get().child.is_closed() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    session.next = Some(tokio::spawn(async { Ok(ready) }));
    assert_eq!(run_and_commit(&mut session, "++n").await.0, "2");

    // Kill the previous process before it becomes a spare.
    until_spare(&mut session).await;
    let before = session.parked.line.process().pid();
    let attempt = session.run(request("++n"), &NullHost, CancellationToken::new());
    let attempt = attempt.await.expect("a worker is available");
    kill_process(before, Signal::KILL).expect("the process is alive");
    let stat = format!("/proc/{}/stat", before.as_raw_nonzero());
    while !std::fs::read_to_string(&stat)
        .expect("the process is not reaped yet")
        .contains(") Z ")
    {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    attempt
        .commit(StateId([9; 32]))
        .expect("the run is committable");
    assert_eq!(run_and_commit(&mut session, "n").await.0, "3");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn spare_is_not_charged_for_earlier_runs() {
    if skip_without_spares() {
        return;
    }
    let workers = workers().await;
    let mut session = open(&workers).await;
    let spin = "function spin(n) { let x = 0; for (let i = 0; i < n; i++) x = x + i | 0; return x & 1 } spin(1e6)";
    run_and_commit(&mut session, spin).await;
    let mut used = BTreeMap::<i32, Duration>::new();
    let mut compared = 0;
    for round in 0..12 {
        let is_long = round % 4 < 2;
        let code = if is_long { "spin(1e8)" } else { "0" };
        let attempt = session.run(request(code), &NullHost, CancellationToken::new());
        let ended = attempt
            .await
            .expect("a worker is available")
            .commit(StateId([round; 32]));
        let cpu = ended.expect("the run is committable").cpu;
        if let Some(long) = used.insert(session.pid(), cpu).filter(|_| !is_long) {
            assert!(cpu < long, "{cpu:?} after {long:?}");
            compared += 1;
        }
    }
    assert!(compared > 0, "no run used a spare");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spare_leaves_the_same_deltas_as_a_fork() {
    if skip_without_spares() {
        return;
    }
    let workers = workers().await;
    let mut all = Vec::new();
    for is_forked in [false, true] {
        let mut session = open(&workers).await;
        let (mut deltas, mut processes) = (Vec::new(), BTreeSet::new());
        for round in 0..12 {
            if is_forked {
                drop(session.take_ready().await);
            }
            let mut request = request("var all = [...globalThis.all ?? [], Math.random()]; all");
            request.reproducible = Some(DeterministicInputs {
                seed: [round; 32],
                clock: VirtualClock {
                    realtime_ns: 1_770_000_000_000_000_000,
                    step_ns: 1_000,
                },
            });
            let attempt = session.run(request, &NullHost, CancellationToken::new());
            let attempt = attempt.await.expect("a worker is available");
            deltas.push(attempt.encoded().expect("the run is committable").1);
            attempt
                .commit(StateId([round; 32]))
                .expect("the run is committed");
            processes.insert(session.pid());
        }
        assert_eq!(processes.len() == deltas.len(), is_forked);
        all.push(deltas);
        session.close().await;
    }
    assert_eq!(all[0], all[1]);
    workers.shutdown().await;
}

/// One run makes the buffer's pages accessible, and the next run writes to them.
#[tokio::test(flavor = "multi_thread")]
async fn rule_24_a_spare_does_not_follow_a_run_that_changed_a_mapping() {
    if skip_without_spares() {
        return;
    }
    let workers = workers().await;
    let mut session = open(&workers).await;
    let code = "var b = new ArrayBuffer(0, { maxByteLength: 1 << 20 }); 0";
    run_and_commit(&mut session, code).await;
    until_spare(&mut session).await;
    run_and_commit(&mut session, "b.resize(1 << 16)").await;
    let code = "new Uint8Array(b).fill(7).at(-1)";
    assert_eq!(run_and_commit(&mut session, code).await.0, "7");
    session.close().await;
    workers.shutdown().await;
}

/// This happens when a reply to a host call arrives after the code has finished.
#[tokio::test(flavor = "multi_thread")]
async fn rule_25_unread_frames_do_not_reach_a_later_run() {
    if skip_without_spares() {
        return;
    }
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var n = 1").await;
    until_spare(&mut session).await;
    let mut child = session
        .take_ready()
        .await
        .expect("a worker is available")
        .child;
    for code in ["++n", "'never read'"] {
        let frame = run::frame(request(code));
        let sent = child.get_mut().child.send(&frame).await;
        sent.expect("send the frame");
    }
    let answer = child.get_mut().child.receive().await;
    assert!(answer.expect("receive the reply").is_some());
    let line = child.try_map(ParkableChild::into_parked);
    assert!(!line.expect("the process is parked").get().can_resume());
    session.close().await;
    workers.shutdown().await;
}

/// Emulators do not model the instruction cache, so this checks the rule instead of its effect.
#[cfg(target_arch = "aarch64")]
#[tokio::test(flavor = "multi_thread")]
async fn rule_26_code_is_never_written_to_a_spare() {
    if skip_without_spares() {
        return;
    }
    let workers = workers().await;
    let mut session = open(&workers).await;
    for round in 0..8 {
        until_spare(&mut session).await;
        let before = session.parked.line.process().pid();
        // V8 compiles a regular expression to machine code when it runs for the second time.
        let code = format!("var re = /a+b{round}/; re.test('a'); re.test('b'); re.test('c')");
        run_and_commit(&mut session, &code).await;
        let ready = session.take_ready().await.expect("a worker is available");
        assert_ne!(ready.child.process().pid(), before, "round {round}");
        session.next = Some(tokio::spawn(async { Ok(ready) }));
    }
    session.close().await;
    workers.shutdown().await;
}
