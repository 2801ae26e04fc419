//! One test for each known way to break a process image. The rule numbers refer to the table in `worker/DESIGN.md`.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use process_image::{PageSet, StateId};
use tokio_util::sync::CancellationToken;

use super::{move_to_fresh, open, outcome_text, request, run_and_commit, slowdown, workers};
use crate::session::{CommitRefusal, Origin, Session, StateLimits};
use crate::{NullHost, OomCause, Outcome};

/// Runs code that must not be committed, checks that the session is unchanged, and returns the reason and the outcome.
async fn refuse(session: &mut Session, code: &str) -> (CommitRefusal, Outcome) {
    let before = session.state();
    let attempt = session
        .run(request(code), &NullHost, CancellationToken::new())
        .await
        .expect("a worker is available");
    let outcome = attempt.ended().outcome.clone();
    let refused = attempt.commit(StateId([0xee; 32])).expect_err("refused");
    assert_eq!(session.state(), before);
    (refused, outcome)
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_01_dropped_page_reads_as_zeros() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(
        &mut session,
        "var b = new ArrayBuffer(1 << 20, { maxByteLength: 1 << 20 }); new Uint8Array(b).fill(7); 0",
    )
    .await;
    let sum = "new Uint8Array(b).reduce((a, x) => a + x, 0)";
    assert_eq!(
        run_and_commit(&mut session, sum).await.0,
        (7 << 20).to_string()
    );
    let code = format!("b.resize(0); b.resize(1 << 20); {sum}");
    assert_eq!(run_and_commit(&mut session, &code).await.0, "0");
    let mut moved = move_to_fresh(session, &workers).await;
    assert_eq!(run_and_commit(&mut moved, sum).await.0, "0");
    moved.close().await;
    workers.shutdown().await;
}

/// The next fork is made after the scan and does not change the parent. The parent's memory matches its deltas both
/// before and after the life of a fork.
#[tokio::test(flavor = "multi_thread")]
async fn rule_03_and_06_nothing_is_written_between_scan_and_fork() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    for round in 0..20 {
        run_and_commit(&mut session, "var n = (globalThis.n ?? 0) + 1").await;
        let attempt = session
            .run(request("n = -1"), &NullHost, CancellationToken::new())
            .await
            .expect("a worker is available");
        attempt.abort();
        let shadow = session.shadow.as_ref().expect("verification is enabled");
        let (memory, table) = (&session.parked.memory, &session.parked.table);
        let deadline = Instant::now() + Duration::from_secs(60);
        let different = shadow
            .differences(None, memory, None, table, deadline)
            .expect("read succeeds");
        assert_eq!(different, [0; 0], "round {round}");
    }
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_05_huge_pages_are_off() {
    let workers = workers().await;
    let session = open(&workers).await;
    let status = fs::read_to_string(format!("/proc/{}/status", session.pid()))
        .expect("the process is alive");
    // Kernels before 5.0 do not report this.
    if let Some(line) = status.lines().find(|line| line.starts_with("THP_enabled:")) {
        assert_eq!(line.split_whitespace().last(), Some("0"), "{line}");
    }
    session.close().await;
    workers.shutdown().await;
}

/// A run that only reads a gigabyte gets the kernel's zero page everywhere, and the capture skips those pages. A run
/// that writes everywhere exceeds the limit before the capture reads anything.
#[tokio::test(flavor = "multi_thread")]
async fn rule_07_touching_much_memory_is_bounded() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let each =
        "const u = new Uint8Array(m.buffer); let s = 0; for (let i = 0; i < u.length; i += 4096)";
    let code =
        format!("var m = new WebAssembly.Memory({{ initial: 16384 }}); {{ {each} s += u[i]; s }}");
    let (got, bytes) = run_and_commit(&mut session, &code).await;
    assert_eq!(got, "0");
    assert!(bytes < 1 << 20, "{bytes} bytes for reading");
    let code = format!("m = new WebAssembly.Memory({{ initial: 5000 }}); {{ {each} u[i] = 1; s }}");
    let (refused, outcome) = refuse(&mut session, &code).await;
    assert!(
        matches!(refused, CommitRefusal::Pages { .. }),
        "{refused:?}, {}",
        outcome_text(&outcome)
    );
    assert_eq!(
        run_and_commit(&mut session, "m.buffer.byteLength >> 20")
            .await
            .0,
        "1024"
    );
    session.close().await;

    // Existing memory counts when it is overwritten, because it would have to be read. The limit allows for one array
    // and a garbage collection, but not for both arrays.
    let limits = StateLimits {
        pages_max: 2800,
        ..StateLimits::default()
    };
    let mut session = Session::open(&workers, Origin::Base, limits)
        .await
        .expect("open the session");
    for name in ["a", "b"] {
        let code = format!("var {name} = new Uint8Array(1500 * 4096).fill(1); 0");
        assert_eq!(run_and_commit(&mut session, &code).await.0, "0");
    }
    let (refused, outcome) = refuse(&mut session, "a.fill(2); b.fill(2); 0").await;
    assert_eq!(outcome_text(&outcome), "0");
    assert!(
        matches!(refused, CommitRefusal::Pages { .. }),
        "{refused:?}"
    );
    session.close().await;
    workers.shutdown().await;
}

/// One byte per 2 MiB is little to read, but every fork copies a page table for it.
#[tokio::test(flavor = "multi_thread")]
async fn rule_07_page_tables_are_bounded() {
    let workers = workers().await;
    let limits = StateLimits {
        page_table_bytes_max: 3 << 19,
        ..StateLimits::default()
    };
    let session = Session::open(&workers, Origin::Base, limits).await;
    let mut session = session.expect("open the session");
    assert_eq!(run_and_commit(&mut session, "var n = 1; n").await.0, "1");
    let code = "const u = new Uint8Array(new WebAssembly.Memory({ initial: 16384 }).buffer); \
                for (let i = 0; i < u.length; i += 1 << 21) u[i] = 1; 0";
    let (refused, outcome) = refuse(&mut session, code).await;
    assert_eq!(outcome_text(&outcome), "0");
    assert!(
        matches!(refused, CommitRefusal::PageTables { .. }),
        "{refused:?}"
    );
    assert_eq!(run_and_commit(&mut session, "n").await.0, "1");
    session.close().await;
    workers.shutdown().await;
}

/// No word of a state may point into process-specific memory: the initial stack, the kernel's own mappings, or the
/// `brk` heap. The addresses in the process that created the base image are unknown here, but they lay in the usual
/// ranges.
#[tokio::test(flavor = "multi_thread")]
async fn rule_08_image_has_no_external_pointers() {
    // A number may look like an address by chance in one start. A real pointer does so in every start.
    let (mut found, again) = (
        words_that_point_outside().await,
        words_that_point_outside().await,
    );
    found.retain(|address, _| again.contains_key(address));
    assert!(found.is_empty(), "{found:#x?}");
}

const STACKS: std::ops::Range<u64> = match cfg!(target_arch = "aarch64") {
    true => 0xffff_c000_0000..0xffff_ffff_0000,
    false => 0x7ff0_0000_0000..0x8000_0000_0000,
};

/// Finds such words in a session of a new zygote, keyed by their address.
async fn words_that_point_outside() -> BTreeMap<u64, u64> {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "1 + 2").await;
    let maps =
        fs::read_to_string(format!("/proc/{}/maps", session.pid())).expect("the process is alive");
    let number = |text| u64::from_str_radix(text, 16).expect("parse a number");
    let mut foreign = Vec::new();
    for line in maps.lines() {
        let (range, name) = line.split_once(' ').expect("the line starts with a range");
        let (start, end) = range.split_once('-').expect("parse the address range");
        if number(start) >= process_image::layout::REGION_END || name.ends_with("[heap]") {
            foreign.push(number(start)..number(end));
        }
    }
    assert!(foreign.len() >= 3, "{maps}");
    let variables = session.engine().bounds().segments[0].clone();
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut found = BTreeMap::new();
    let parked = &session.parked;
    let each = |page: u64, bytes: &[u8; 4096]| {
        for (index, word) in bytes.as_chunks::<8>().0.iter().enumerate() {
            let word = u64::from_le_bytes(*word);
            let here = foreign.iter().any(|range| range.contains(&word));
            // The range in which kernels place stacks. In V8's own memory a number can look like anything, and so can
            // two adjacent small numbers anywhere.
            let elsewhere = STACKS.contains(&word)
                && word >> 16 & 0xffff != 0
                && (variables.contains(&(page * 4096)) || page * 4096 < 0x1000_2800_0000);
            if here || elsewhere {
                found.insert(page * 4096 + index as u64 * 8, word);
            }
        }
    };
    parked
        .memory
        .read(&parked.present, deadline, each)
        .expect("read succeeds");
    session.close().await;
    workers.shutdown().await;
    found
}

/// A moved process can still report V8's fatal error, without unwinding through data that no longer exists.
#[tokio::test(flavor = "multi_thread")]
async fn rule_09_moved_process_reports_fatal_errors() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var keep = []").await;
    let mut moved = move_to_fresh(session, &workers).await;
    let (refused, outcome) = refuse(
        &mut moved,
        "for (;;) keep.push(new Array(1000).fill(keep.length))",
    )
    .await;
    assert!(matches!(refused, CommitRefusal::NotDone));
    let heap = matches!(outcome, Outcome::OutOfMemory(OomCause::Heap));
    assert!(heap, "{outcome:?}");
    assert_eq!(run_and_commit(&mut moved, "keep.length").await.0, "0");
    moved.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_11_webassembly_traps_without_signal_handlers() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    // (func (param i32) (result i32) local.get 0 i32.load)
    run_and_commit(
        &mut session,
        "var load = new WebAssembly.Instance(new WebAssembly.Module(new Uint8Array([0,97,115,109,1,0,0,0,\
         1,6,1,96,1,127,1,127,3,2,1,0,5,3,1,0,1,7,5,1,1,108,0,0,10,9,1,7,0,32,0,40,2,0,11]))).exports.l; 0",
    )
    .await;
    let out_of_bounds = "try { load(1 << 20) } catch (e) { e.name }";
    assert_eq!(
        run_and_commit(&mut session, out_of_bounds).await.0,
        "'RuntimeError'"
    );
    let mut moved = move_to_fresh(session, &workers).await;
    assert_eq!(
        run_and_commit(&mut moved, out_of_bounds).await.0,
        "'RuntimeError'"
    );
    let status =
        fs::read_to_string(format!("/proc/{}/status", moved.pid())).expect("the process is alive");
    for name in ["SigCgt:", "SigBlk:"] {
        let line = status
            .lines()
            .find(|line| line.starts_with(name))
            .expect(name);
        assert!(line.ends_with("0000000000000000"), "{line}");
    }
    moved.close().await;
    workers.shutdown().await;
}

/// The monotonic clock continues from its last value wherever a session moves. The time between runs is added to it, but not
/// to the CPU time.
#[tokio::test(flavor = "multi_thread")]
async fn rule_12_the_clock_never_goes_back() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let code = "var before = globalThis.now; var now = [performance.now(), process.cpuUsage().user / 1000]; \
        before && [now[0] - before[0] >= 700, Math.ceil(now[1] - before[1])]";
    run_and_commit(&mut session, code).await;
    // Let real time pass by running another session.
    let mut other = open(&workers).await;
    let work = format!(
        "await new Promise(r => setTimeout(r, {}))",
        700 * slowdown()
    );
    for _ in 0..3 {
        run_and_commit(&mut other, &work).await;
        session = move_to_fresh(session, &workers).await;
        let result = run_and_commit(&mut session, code).await.0;
        let after: f64 = result
            .trim_matches(|it: char| !it.is_ascii_digit())
            .rsplit(' ')
            .next()
            .and_then(|number| number.parse().ok())
            .expect("parse a number");
        // A run takes a few milliseconds.
        assert!(
            result.contains("true") && after < 600.0 * slowdown() as f64,
            "{result}"
        );
    }
    other.close().await;
    session.close().await;
    workers.shutdown().await;
}

/// After loading an image, only the image's mappings, the executable and the kernel's standard mappings remain.
#[tokio::test(flavor = "multi_thread")]
async fn rule_13_entry_leaves_nothing_behind() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var b = new Uint8Array(3e6).fill(1); 0").await;
    let moved = move_to_fresh(session, &workers).await;
    let maps =
        fs::read_to_string(format!("/proc/{}/maps", moved.pid())).expect("the process is alive");
    let table = moved.parked.table.pages();
    let (program_end, above) = (table[0].end * 4096, 0x7000_0000_0000);
    for line in maps.lines() {
        let (start, rest) = line.split_once('-').expect("parse the address range");
        let start = u64::from_str_radix(start, 16).expect("parse a number");
        let known = start < program_end
            || start >= above
            || rest.ends_with("[heap]")
            || table.iter().any(|it| it.contains(&(start / 4096)));
        assert!(known, "{line}");
    }
    let descriptors =
        fs::read_dir(format!("/proc/{}/fd", moved.pid())).expect("the process is alive");
    let mut numbers: Vec<i32> = descriptors
        .map(|it| {
            it.expect("read succeeds")
                .file_name()
                .to_str()
                .expect("parse a number")
                .parse()
                .expect("parse a number")
        })
        .collect();
    numbers.sort_unstable();
    assert_eq!(numbers, [0, 1, 2, 3, 4, 5]);
    moved.close().await;
    workers.shutdown().await;
}

/// The late result of an earlier evaluation is not mistaken for the result of the current one.
#[tokio::test(flavor = "multi_thread")]
async fn rule_14_late_result_is_ignored() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let pending = "await new Promise(r => globalThis.settle = r); 'late'";
    let result = run_and_commit(&mut session, pending).await.0;
    assert!(result.starts_with("NeverSettles"), "{result}");
    let mut moved = move_to_fresh(session, &workers).await;
    assert_eq!(
        run_and_commit(
            &mut moved,
            "settle(); await new Promise(r => setTimeout(r, 5)); 'now'"
        )
        .await
        .0,
        "'now'"
    );
    assert_eq!(run_and_commit(&mut moved, "'next'").await.0, "'next'");
    let pending = "await new Promise((_, reject) => globalThis.fail = reject)";
    let result = run_and_commit(&mut moved, pending).await.0;
    assert!(result.starts_with("NeverSettles"), "{result}");
    let result = run_and_commit(&mut moved, "fail(new Error('late')); 'now'")
        .await
        .0;
    assert_eq!(result, "'now'");
    moved.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_15_suspendable_stacks_release_their_addresses() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let mappings = session.parked.table.mappings().iter();
    let bytes: u64 = mappings.map(|mapping| mapping.end - mapping.start).sum();
    session.limits.address_bytes_max = bytes + (4 << 30);
    // `f()` calls its import, which suspends. Leaking the stacks beyond the pool would take over 30 GiB.
    let code = "const hex = '0061736d010000000105016000017f020701016d0167000003020100070501016600010a0601040010000b'; \
        const imports = { m: { g: new WebAssembly.Suspending(async () => 1) } }; \
        const { f } = new WebAssembly.Instance(new WebAssembly.Module(Buffer.from(hex, 'hex')), imports).exports; \
        let calls = 0; \
        while (calls < 40000) calls += (await Promise.all(Array.from({ length: 40 }, WebAssembly.promising(f)))).length; \
        calls";
    assert_eq!(run_and_commit(&mut session, code).await.0, "40000");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_15_small_memories_reserve_few_addresses() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let code = "var kept = Array.from({ length: 1500 }, () => new WebAssembly.Memory({ initial: 1, maximum: 2 })); kept.length";
    assert_eq!(run_and_commit(&mut session, code).await.0, "1500");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_15_addresses_are_bounded_and_used_again() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var kept = []").await;
    let (refused, _) = refuse(
        &mut session,
        "for (let i = 0; i < 400; i++) kept.push(new WebAssembly.Memory({ initial: 1 })); kept.length",
    )
    .await;
    assert!(
        matches!(refused, CommitRefusal::Addresses { .. }),
        "{refused:?}"
    );
    // Exhaust the region: the run is out of memory, and the session is unchanged.
    let attempt = session
        .run(
            request("let made = 0; try { for (;;) { kept.push(new WebAssembly.Memory({ initial: 1 })); made++ } } catch (e) { made > 100 && e.name }"),
            &NullHost,
            CancellationToken::new(),
        )
        .await
        .expect("a worker is available");
    let outcome = &attempt.ended().outcome;
    assert!(matches!(outcome, Outcome::OutOfMemory(_)), "{outcome:?}");
    attempt.abort();
    assert_eq!(run_and_commit(&mut session, "kept.length").await.0, "0");
    session.close().await;
    workers.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rule_16_mappings_are_bounded() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var kept = []").await;
    let code = |count| {
        format!(
            "for (let i = 0; i < {count}; i++) kept.push(new ArrayBuffer(1, {{ maxByteLength: 2 << 20 }})); 0"
        )
    };
    let (refused, outcome) = refuse(&mut session, &code(5000)).await;
    assert_eq!(outcome_text(&outcome), "0");
    assert!(
        matches!(refused, CommitRefusal::Mappings { .. }),
        "{refused:?}"
    );
    // More mappings than fit in the worker's table.
    let (refused, outcome) = refuse(&mut session, &code(32_000)).await;
    println!("{refused:?}: {}", outcome_text(&outcome));
    assert!(
        matches!(
            refused,
            CommitRefusal::Mappings { .. }
                | CommitRefusal::Addresses { .. }
                | CommitRefusal::NotDone
        ),
        "{refused:?}"
    );
    assert_eq!(run_and_commit(&mut session, "kept.length").await.0, "0");
    session.close().await;
    workers.shutdown().await;
}

/// A session's memory holds only the script's own copy of its input. Neither the frame nor any intermediate copy on the
/// way to V8 remains.
#[tokio::test(flavor = "multi_thread")]
async fn rule_19_the_frame_is_wiped() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    let mut secret = request("input.length");
    secret.input_json = Some(format!("\"{}\"", "hunter2-".repeat(8)));
    let attempt = session
        .run(secret, &NullHost, CancellationToken::new())
        .await
        .expect("a worker is available");
    attempt.commit(StateId([1; 32])).expect("commit the run");
    let deadline = Instant::now() + Duration::from_secs(60);
    let mut found = Vec::new();
    let parked = &session.parked;
    parked
        .memory
        .read(&parked.present, deadline, |page, bytes| {
            if memchr::memmem::find(bytes, b"hunter2-hunter2-").is_some() {
                found.push(format!("{:#x}", page * 4096));
            }
        })
        .expect("read succeeds");
    assert_eq!(found.len(), 1, "{found:?}");
    session.close().await;
    workers.shutdown().await;
}

/// An unauthorized fork of a session's process is killed along with the next run. The session is unchanged.
#[tokio::test(flavor = "multi_thread")]
async fn rule_18_unauthorized_process_is_killed() {
    let workers = workers().await;
    let mut session = open(&workers).await;
    run_and_commit(&mut session, "var n = 1").await;
    // Simulate an unauthorized fork by ordering one that the node never tracks.
    let rogue = session
        .parked
        .line
        .get()
        .fork_parkable(&PageSet::new())
        .expect("order a fork");
    rogue.wait_until_ready().await;
    // The node checks during a slow run as well as after each run.
    let reason = match refuse(&mut session, "n = 2").await {
        (_, Outcome::Crashed { message, .. }) => message,
        (refused, _) => Some(refused.to_string()),
    };
    assert_eq!(reason, Some(CommitRefusal::Family.to_string()));
    drop(rogue);
    assert_eq!(run_and_commit(&mut session, "n").await.0, "1");
    session.close().await;
    workers.shutdown().await;
}
