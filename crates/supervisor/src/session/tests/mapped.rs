//! Tests of file-backed heaps. All memory is verified after each run, unless a test turns that off.

use std::os::unix::fs::FileExt as _;
use std::time::{Duration, Instant};

use process_image::fold::FoldedState;

use super::{EVERYTHING, move_to_fresh, open, remap_heap, run_and_commit, workers};
use crate::Engine;
use crate::process::memory;
use crate::session::{HeapFile, Origin, RemapUrgency, Session};

/// Triggers a full garbage collection without leaving data behind.
const COLLECT: &str = "for (let i = 0; i < 40; i++) new ArrayBuffer(4 << 20);";

#[tokio::test(flavor = "multi_thread")]
async fn rule_20_mapping_that_replaces_a_file_is_zeroed() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let code = "var b = new ArrayBuffer(1 << 20, { maxByteLength: 1 << 20 }); new Uint8Array(b).fill(7); 0";
    run_and_commit(&mut session, code).await;
    remap_heap(&mut session).await;
    run_and_commit(&mut session, "b.resize(0); b.resize(1 << 20)").await;
    run_and_commit(&mut session, "var a = new Uint8Array(3 << 20).fill(7); 0").await;
    remap_heap(&mut session).await;
    let code = "a.buffer.transfer(0); a = new Uint8Array(3 << 20); 0";
    run_and_commit(&mut session, code).await;
    let mut moved = move_to_fresh(session, &workers).await;
    let code = "a.includes(7) || new Uint8Array(b).includes(7)";
    assert_eq!(run_and_commit(&mut moved, code).await.0, "false");
    moved.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_21_freed_pages_do_not_revert_to_the_file() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let marked = |session: &Session| {
        let (parked, mut count) = (&session.parked, 0);
        let deadline = Instant::now() + Duration::from_secs(60);
        let each = |_, bytes: &[u8; 4096]| count += usize::from(*bytes == [0xa7; 4096]);
        parked
            .memory
            .read(&parked.present, deadline, each)
            .expect("read succeeds");
        count
    };
    let code =
        "var all = Array.from({ length: 40 }, (_, i) => new Uint8Array(i * 5000).fill(0xa7)); 0";
    run_and_commit(&mut session, code).await;
    remap_heap(&mut session).await;
    assert!(marked(&session) > 800);
    run_and_commit(&mut session, &format!("all = null; {COLLECT} 0")).await;
    assert_eq!(marked(&session), 0);
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_23_mapped_file_is_immutable() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var b = new Uint8Array(1 << 20).fill(1); 0").await;
    let (engine, file) = (session.engine(), Engine::heap_file().expect("open a file"));
    let folded = FoldedState::of_process(
        session
            .parked
            .as_parent(session.state(), &session.parked.known.get()),
        (engine.id(), session.parked.as_base.clone()),
        (file.try_clone().expect("open a file"), EVERYTHING),
        Instant::now() + Duration::from_secs(60),
        || true,
    );
    let origin = Origin::Folded(HeapFile::new(folded.expect("copy the heap")));
    let mapped = Session::open(&workers, origin, session.limits).await;
    assert!(file.write_all_at(&[1], 0).is_err() && file.set_len(0).is_err());
    mapped.expect("open the session").close().await;
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mapped_code_runs_and_can_be_extended() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    // The function loads a word from a memory of one page. V8 compiles it at its first call.
    let code = "const hex = '0061736d0100000001060160017f017f030201000503010001070501016600000a0901070020002802000b'; \
        var { f } = new WebAssembly.Instance(new WebAssembly.Module(Buffer.from(hex, 'hex'))).exports; 0";
    run_and_commit(&mut session, code).await;
    for _ in 0..2 {
        remap_heap(&mut session).await;
        let file = session.file().expect("the heap is mapped");
        assert!(!file.header.mapped_code().is_empty());
        let code = "try { f(-1) } catch (error) { error.name + f(0) }";
        assert_eq!(
            run_and_commit(&mut session, code).await.0,
            "'RuntimeError0'"
        );
    }
    session.close().await;
    workers.shutdown().await;
}

/// The cost of a run depends on how many page table entries its process has.
#[tokio::test(flavor = "multi_thread")]
async fn mapped_heap_is_not_resident_after_a_full_read() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    (session.shadow, session.limits.verify) = (None, false);
    let mb = |session: &Session| {
        memory::resident_bytes(session.parked.line.process().pid()).expect("the process is alive")
            >> 20
    };
    run_and_commit(&mut session, "var b = new Uint8Array(64 << 20).fill(1); 0").await;
    let grown = mb(&session);
    assert_eq!(session.remap_due(), Some(RemapUrgency::WhenIdle));
    let pid = session.pid();
    assert!(session.remap(EVERYTHING, || false).await.is_err());
    assert_eq!(session.pid(), pid);

    remap_heap(&mut session).await;
    assert_eq!(session.remap_due(), None);
    let file_pages = session.file().expect("the heap is mapped").pages();
    assert!(file_pages >= session.changed_pages());
    assert_eq!(
        run_and_commit(&mut session, "b[1 << 25] = 3; b.indexOf(2)")
            .await
            .0,
        "-1"
    );
    // The process that read the heap must not be reused as a spare either.
    for _ in 0..4 {
        assert_eq!(
            run_and_commit(&mut session, "b[0] + b[1 << 25]").await.0,
            "4"
        );
        assert!(mb(&session) + 48 < grown, "{} of {grown} MB", mb(&session));
    }
    session.close().await;
    workers.shutdown().await;
}
