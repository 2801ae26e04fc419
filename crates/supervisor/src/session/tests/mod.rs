//! Tests of session processes, through the node's worker API.

mod cpu_models;
mod entry;
mod garbage;
mod hostile;
mod in_place;
mod listening;
mod mapped;
mod memory;
mod overlays;
mod programs;
mod rules;
mod shared_base;
#[path = "../../../../../tests/it/support/skip.rs"]
mod skip;
mod spare;
mod templates;
mod twins;

use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use process_image::{Extents, PageSet, StateId};
use sha2::Digest as _;
use tokio_util::sync::CancellationToken;
use worker_protocol::Role;

use super::{CommitRefusal, Origin, Session, SessionError, StateLimits};
use crate::process::child::PendingChild;
use crate::process::parked::ControlSockets;
use crate::{
    ConsoleLine, Engine, Language, NullHost, Options, Outcome, RunAction, RunHost, RunLimits,
    RunRequest, SandboxMode, Workers,
};

/// Collects console output.
#[derive(Default)]
pub struct ConsoleRecorder {
    told: Mutex<Vec<String>>,
    called_out: bool,
}

impl ConsoleRecorder {
    pub fn into_lines(self) -> Vec<String> {
        self.told.into_inner().expect("the lock is not poisoned")
    }
}

impl RunHost for ConsoleRecorder {
    fn print(&self, line: ConsoleLine) {
        self.told
            .lock()
            .expect("the lock is not poisoned")
            .push(line.text);
    }

    fn called_out(&self) -> bool {
        self.called_out
    }

    fn restart(&self, _: crate::RestartCause, _: Duration) {
        self.told.lock().expect("the lock is not poisoned").clear();
    }
}

/// The factor by which an emulated machine stretches the durations in these tests.
pub fn slowdown() -> u64 {
    twins::setting("TESTS_SLOWDOWN", 1)
}

/// The run limits used in these tests.
pub fn run_limits() -> RunLimits {
    RunLimits {
        timeout: Duration::from_secs(60 * slowdown()),
        heap_bytes_max: 256 << 20,
        array_buffer_bytes_max: 256 << 20,
        memory_bytes_max: 512 << 20,
        stack_bytes_max: 1 << 20,
        template_bytes: 0,
        result_bytes_max: 1 << 20,
    }
}

pub fn request(code: &str) -> RunRequest {
    RunRequest {
        code: code.to_owned(),
        language: Language::JavaScript,
        input_json: None,
        limits: run_limits(),
        reproducible: None,
        ask: RunAction::Run,
        secret_names: Vec::new(),
        features_json: String::new(),
        program: None,
        files: None,
    }
}

pub async fn workers() -> Workers {
    let options = Options::new(1, SandboxMode::Auto);
    Workers::start(engine(), options)
        .await
        .expect("start the workers")
}

/// The deliberately broken worker that `tests/rules` supplies through `RULES_WORKER`.
pub fn broken_program() -> Option<&'static [u8]> {
    let program = std::fs::read(std::env::var_os("RULES_WORKER")?).expect("read succeeds");
    Some(program.leak())
}

/// The engine of the [broken worker](broken_program), or else the embedded one.
pub fn engine() -> Arc<Engine> {
    static OTHER: OnceLock<Option<Arc<Engine>>> = OnceLock::new();
    let other =
        OTHER.get_or_init(|| Some(Engine::of_program(broken_program()?, "").expect("an engine")));
    other
        .clone()
        .unwrap_or_else(|| Engine::embedded(embedded_engine::built()).expect("load the engine"))
}

/// Opens a session at the base image, with all memory verified after each run.
pub async fn open(workers: &Workers) -> Session {
    let limits = StateLimits {
        verify: true,
        capture_timeout: StateLimits::default().capture_timeout * slowdown() as u32,
        ..StateLimits::default()
    };
    Session::open(workers, Origin::Base, limits)
        .await
        .expect("open the session")
}

/// A run's result or error as text.
pub fn outcome_text(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Done(done) => match &done.error {
            None => done.result_text.clone(),
            Some(error) => format!("{}: {}", error.name, error.message),
        },
        other => format!("{other:?}"),
    }
}

/// Runs code and commits it, with a counter as the state id. Returns the result and the delta's size.
pub async fn run_and_commit(session: &mut Session, code: &str) -> (String, usize) {
    let mut name = session.state().0;
    name[0] = name[0].wrapping_add(1);
    let attempt = session
        .run(request(code), &NullHost, CancellationToken::new())
        .await
        .expect("a worker is available");
    let bytes = attempt.encoded().map_or(0, |(bytes, sha256)| {
        assert_eq!(<[u8; 32]>::from(sha2::Sha256::digest(bytes)), sha256);
        bytes.len()
    });
    let ended = attempt
        .commit(StateId(name))
        .unwrap_or_else(|refused| panic!("{code}: {refused:?}"));
    (outcome_text(&ended.outcome), bytes)
}

/// Maps everything that can be mapped, so that small heaps exercise the same code as large ones.
pub const EVERYTHING: Extents = Extents {
    pages_min: 1,
    together_min: 1,
    allows_sparse: false,
    code_pages_min: 1,
};

/// Remaps a session's heap from a file.
pub async fn remap_heap(session: &mut Session) {
    let before = session.remap(EVERYTHING, || true).await;
    before.expect("remap the heap").close().await;
    assert!(!session.parked.backing.mapped.is_empty());
}

/// Saves the session as an image and reopens it in a new process.
pub async fn move_to_fresh(session: Session, workers: &Workers) -> Session {
    let file = tempfile::tempfile().expect("open a file");
    let out = file.try_clone().expect("open a file");
    session.save(out).await.expect("save the image");
    session.close().await;
    let limits = StateLimits {
        verify: true,
        capture_timeout: StateLimits::default().capture_timeout * slowdown() as u32,
        ..StateLimits::default()
    };
    Session::open(workers, Origin::Image(file), limits)
        .await
        .expect("open the session")
}

#[tokio::test(flavor = "multi_thread")]
async fn session_keeps_state_between_runs() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    for (code, result) in [
        ("let n = 1; const f = () => ++n; n", "1"),
        ("f(); f()", "3"),
        (
            "class A { #x = n; get x() { return this.#x } } const a = new A(); a.x",
            "3",
        ),
        ("n = 10; a.x + f()", "14"),
        (
            "const g = (function*() { yield 1; yield 2 })(); g.next().value",
            "1",
        ),
        ("g.next().value", "2"),
        (
            "throw new Error('kept all the same: ' + (n = 20))",
            "Error: kept all the same: 20",
        ),
        ("n", "20"),
        ("let n = 'again'; n", "'again'"),
    ] {
        let (got, bytes) = run_and_commit(&mut session, code).await;
        println!("{bytes:>8} bytes  {code}");
        assert_eq!(got, result, "{code}");
    }
    session.close().await;
    workers.shutdown().await;
}

/// Every page that a run writes costs a few microseconds, whatever it contains, so the worker's own overhead must not
/// grow. Through V8's inspector, incrementing a counter produced a delta of 2,050 bytes.
#[tokio::test(flavor = "multi_thread")]
async fn small_run_has_small_delta() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var n = 0").await;
    let mut bytes = Vec::new();
    for _ in 0..15 {
        bytes.push(run_and_commit(&mut session, "n = n + 1").await.1);
    }
    bytes.sort_unstable();
    assert!(bytes[7] <= 1_300, "{bytes:?}");
    session.close().await;
    workers.shutdown().await;
}

/// Covers new, changed, unchanged and zero pages across several chunks, and many identical pages.
#[tokio::test(flavor = "multi_thread")]
async fn large_run_is_captured_in_chunks() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(
        &mut session,
        "var b = new Uint8Array(24 << 20).fill(1, 0, 20 << 20); 0",
    )
    .await;
    let code = "for (let i = 0; i < 1500; i++) b.fill(i % 3, i << 14, i + 1 << 14); 0";
    run_and_commit(&mut session, code).await;
    let (_, bytes) = run_and_commit(&mut session, code).await;
    assert!(bytes < 100_000, "{bytes}");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn aborted_run_leaves_session_unchanged() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "let n = 1").await;
    let attempt = session
        .run(request("n = 2"), &NullHost, CancellationToken::new())
        .await
        .expect("a worker is available");
    assert_eq!(outcome_text(&attempt.abort().outcome), "2");
    assert_eq!(run_and_commit(&mut session, "n").await.0, "1");

    let mut endless = request("n = 3; for (;;);");
    endless.limits.timeout = Duration::from_millis(300);
    let attempt = session
        .run(endless, &NullHost, CancellationToken::new())
        .await
        .expect("a worker is available");
    assert!(matches!(attempt.ended().outcome, Outcome::TimedOut(_)));
    assert!(matches!(
        attempt.commit(StateId([9; 32])),
        Err(CommitRefusal::NotDone)
    ));
    assert_eq!(run_and_commit(&mut session, "n").await.0, "1");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn image_loads_in_another_process() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "const m = new Map([['a', 1]]); let n = 41; const p = new Promise(r => globalThis.go = r).then(x => n = x); 0").await;
    let file = tempfile::tempfile().expect("open a file");
    let header = session
        .save(file.try_clone().expect("open a file"))
        .await
        .expect("save the image");
    println!("{} pages", header.present().count());
    session.close().await;
    let mut moved = Session::open(&workers, Origin::Image(file), StateLimits::default())
        .await
        .expect("open the session");
    assert_eq!(moved.state(), header.state());
    assert_eq!(run_and_commit(&mut moved, "++n + m.get('a')").await.0, "43");
    assert_eq!(
        run_and_commit(&mut moved, "go('resumed'); await p; n")
            .await
            .0,
        "'resumed'"
    );
    moved.close().await;
    workers.shutdown().await;
}

/// A fork that is killed before it takes its channel leaves that channel to the next fork. The session must report
/// this in time instead of hanging.
#[tokio::test(flavor = "multi_thread")]
async fn session_is_gone_if_its_fork_dies_early() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var n = 1").await;
    // The fork that was already ordered has its own channel.
    let ready = session.take_ready().await.expect("a fork is available");
    let (_dead, channel) = PendingChild::pair().expect("create a channel");
    let (_sockets, [handoff, orders]) = ControlSockets::pair().expect("create the sockets");
    let descriptors = [channel.as_fd(), handoff.as_fd(), orders.as_fd()];
    let line = session.parked.line.get();
    line.send_descriptors(Role::Line, &descriptors, &PageSet::new())
        .expect("send the descriptors");
    drop(ready);
    let refused = session
        .run(request("n"), &NullHost, CancellationToken::new())
        .await
        .err();
    assert!(matches!(refused, Some(SessionError::Gone)), "{refused:?}");
    workers.shutdown().await;
}
