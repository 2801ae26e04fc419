//! Tests the order and names of the layers, and checks each layer against the running kernel in a child process.

#[path = "../../../tests/it/support/skip.rs"]
mod skip;

use worker_protocol::ProbeKind;

use super::*;
use crate::address_space::heap;

/// The outcome of a probe.
#[derive(Debug, PartialEq, Eq, Clone, Copy)]
enum ProbeOutcome {
    /// The operation succeeded.
    Passed,
    /// The operation failed with this error number.
    Refused(i32),
    /// The filter killed the process.
    Killed,
    /// The layer is unavailable on this machine.
    NoLayer,
}

const FIRST_FREE_CODE: i32 = 250;

/// Runs a probe in a child that has applied `layers` as a zygote and its run would.
fn attempt(layers: u32, kind: ProbeKind) -> ProbeOutcome {
    // SAFETY: `getpid` takes no arguments.
    let node_pid = unsafe { libc::syscall(libc::SYS_getpid) } as u32;
    let start = Start {
        node_pid,
        layers,
        layers_required: true,
        ..Start::default()
    };
    outcome_of_child(|| in_child(&start, kind))
}

/// Runs `body` in a child process. It returns an exit code as [`in_child`] does.
fn outcome_of_child(body: impl FnOnce() -> i32) -> ProbeOutcome {
    // Other tests allocate concurrently, and a child that inherited a lock from one of them would deadlock.
    // SAFETY: no other thread is in the allocator, no other lock is used, and the child ends with `_exit`.
    let child = heap::with_allocator_locked(|| unsafe { libc::fork() });
    if child == 0 {
        let code = body();
        // SAFETY: exits immediately, so that the test harness does not run in the child.
        unsafe { libc::_exit(code) };
    }
    assert!(child > 0, "{}", std::io::Error::last_os_error());
    let mut status = 0;
    // SAFETY: `status` is a writable `int`.
    assert_eq!(unsafe { libc::waitpid(child, &mut status, 0) }, child);
    if libc::WIFSIGNALED(status) {
        assert_eq!(libc::WTERMSIG(status), libc::SIGSYS);
        return ProbeOutcome::Killed;
    }
    match libc::WEXITSTATUS(status) {
        0 => ProbeOutcome::Passed,
        FIRST_FREE_CODE => ProbeOutcome::NoLayer,
        errno if errno < FIRST_FREE_CODE => ProbeOutcome::Refused(errno),
        code => panic!("exit code {code}"),
    }
}

/// Returns the child's exit code: 0, the probe's error number, or at least `FIRST_FREE_CODE` if the setup failed.
fn in_child(start: &Start, kind: ProbeKind) -> i32 {
    let Ok(report) = enter_zygote(start) else {
        return FIRST_FREE_CODE;
    };
    if report.layers_active() != start.layers || enter_run(report.layers_active()).is_err() {
        return FIRST_FREE_CODE + 1;
    }
    probe(kind, start.node_pid).min(0).unsigned_abs() as i32
}

#[test]
fn seccomp_kills_unlisted_calls() {
    for kind in [
        ProbeKind::OpenFile,
        ProbeKind::CreateFile,
        ProbeKind::Connect,
        ProbeKind::Ptrace,
        ProbeKind::ReadNodeProc,
        ProbeKind::SignalNode,
        ProbeKind::Exec,
        ProbeKind::MapShared,
        ProbeKind::MemfdCreate,
        ProbeKind::RaiseLimit,
    ] {
        assert_eq!(
            attempt(layer::SECCOMP, kind),
            ProbeOutcome::Killed,
            "{kind:?}"
        );
    }
    assert_eq!(
        attempt(layer::SECCOMP, ProbeKind::Undumpable),
        ProbeOutcome::Refused(libc::EPERM)
    );
    assert_eq!(
        attempt(layer::SECCOMP, ProbeKind::CountInherited),
        ProbeOutcome::Passed
    );
}

#[test]
fn a_run_cannot_fork() {
    assert_eq!(
        attempt(layer::SECCOMP, ProbeKind::Fork),
        ProbeOutcome::Killed
    );
}

/// The zygote's filter kills the probe for calling from the wrong address, so the ban is tested without that filter.
#[test]
fn the_clone_ban_alone_prevents_forks() {
    // SAFETY: `getuid` takes no arguments and cannot fail.
    let root = unsafe { libc::getuid() } == 0;
    let expected = if root {
        ProbeOutcome::Killed
    } else {
        ProbeOutcome::Refused(libc::EAGAIN)
    };
    let outcome = outcome_of_child(|| {
        let is_banned = match clone_ban::CloneBan::detect() {
            clone_ban::CloneBan::ProcessLimit => clone_ban::enter().is_ok(),
            clone_ban::CloneBan::Filter => {
                process::no_new_privs().is_ok() && seccomp::forbid_clone().is_ok()
            }
        };
        if !is_banned {
            return FIRST_FREE_CODE;
        }
        probe(ProbeKind::Fork, 0).min(0).unsigned_abs() as i32
    });
    assert_eq!(outcome, expected);
}

#[test]
fn landlock_alone_refuses_files_and_programs() {
    let first = attempt(layer::LANDLOCK, ProbeKind::OpenFile);
    if first == ProbeOutcome::NoLayer {
        return skip::skip("Landlock is unavailable");
    }
    assert_eq!(first, ProbeOutcome::Refused(libc::EACCES));
    for (kind, errno) in [
        (ProbeKind::CreateFile, libc::EACCES),
        (ProbeKind::ReadNodeProc, libc::EACCES),
        (ProbeKind::Exec, libc::EACCES),
        (ProbeKind::Ptrace, libc::EPERM),
    ] {
        assert_eq!(
            attempt(layer::LANDLOCK, kind),
            ProbeOutcome::Refused(errno),
            "{kind:?}"
        );
    }
    assert_eq!(
        attempt(layer::LANDLOCK, ProbeKind::MapShared),
        ProbeOutcome::Passed
    );
}

#[test]
fn probe_passes_without_blocking_layer() {
    for kind in [
        ProbeKind::OpenFile,
        ProbeKind::SignalNode,
        ProbeKind::MemfdCreate,
    ] {
        assert_eq!(
            attempt(layer::RLIMITS, kind),
            ProbeOutcome::Passed,
            "{kind:?}"
        );
    }
    assert_eq!(
        attempt(layer::RLIMITS, ProbeKind::Exec),
        ProbeOutcome::Passed
    );
}

#[test]
fn layers_can_be_combined() {
    // The test binary has environment variables, so the `clean_start` layer fails in its children.
    let layers = layer::ALL & !layer::CLEAN_START & !layer::LANDLOCK;
    assert_eq!(
        attempt(layers, ProbeKind::CountInherited),
        ProbeOutcome::Passed
    );
    assert_eq!(attempt(layers, ProbeKind::OpenFile), ProbeOutcome::Killed);
    assert_eq!(
        attempt(layer::CLEAN_START, ProbeKind::OpenFile),
        ProbeOutcome::NoLayer
    );
}

#[test]
fn limits_cannot_be_raised_again() {
    let layers = layer::RLIMITS | layer::NO_NEW_PRIVS;
    assert_eq!(
        attempt(layers, ProbeKind::RaiseLimit),
        ProbeOutcome::Refused(libc::EPERM)
    );
}

#[test]
fn layers_have_unique_names_and_bits() {
    let bits = LAYERS.iter().fold(0, |bits, layer| {
        assert_eq!(layer.bit.count_ones(), 1, "{}", layer.name);
        assert_eq!(bits & layer.bit, 0, "{} shares its bit", layer.name);
        bits | layer.bit
    });
    assert_eq!(bits, layer::ALL);
    let mut names: Vec<_> = LAYERS.iter().map(|layer| layer.name).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), LAYERS.len());
}

#[test]
fn the_filter_comes_last() {
    assert_eq!(LAYERS[LAYERS.len() - 1].bit, layer::SECCOMP);
}

#[test]
fn report_counts_only_active_layers() {
    let mut report = Report(Vec::new());
    report.push("thp_off", Ok(String::new()));
    report.push(
        "landlock",
        Err(Cause::System {
            call: "landlock",
            errno: Errno(38),
        }),
    );
    report.push("seccomp", Ok("x".to_owned()));
    assert_eq!(report.layers_active(), layer::SECCOMP);
    assert_eq!(
        report.0[1].detail,
        "landlock: Function not implemented (errno 38)"
    );
}

#[test]
fn without_layers_nothing_is_done() {
    let start = Start {
        node_pid: 1,
        layers: 0,
        layers_required: true,
        ..Start::default()
    };
    assert!(enter_zygote(&start).expect("nothing can fail").0.is_empty());
}

#[test]
fn unknown_layer_fails_only_if_required() {
    let start = Start {
        node_pid: 1,
        layers: 1 << 20,
        layers_required: true,
        ..Start::default()
    };
    assert_eq!(
        enter_zygote(&start).unwrap_err(),
        Error::UnknownLayers { bits: 1 << 20 }
    );
    let report = enter_zygote(&Start {
        layers_required: false,
        ..start
    })
    .unwrap();
    assert!(!report.0[0].active);
}
