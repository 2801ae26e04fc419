//! The main loop of a chain of forked processes. A process waits for orders; each fork handles one frame and
//! then either exits or waits for orders itself.

use worker_protocol::{
    Done, Fatal, FatalKind, FromWorker, Handoff, PAGE_RUNS_MAX, Probe, ProbeDone, ProbeKind,
    Resting, Role, ToWorker, encode, from_worker, to_worker,
};

use crate::address_space::written_pages::{self, TypicalPages};
use crate::address_space::{clock, entry, heap, stack};
use crate::channel::ReadError;
use crate::isolate::Isolate;
use crate::{arch, channel, sandbox};

/// The pre-encoded `ChildReady` frame. Encoding it at run time would leave a trace in a fork's heap.
static READY: [u8; 6] = [2, 0, 0, 0, 0x1a, 0];

/// Runs the main loop, in this process and in every process forked from it.
pub fn serve_orders(isolate: &mut Isolate<'_, '_, '_>) -> ! {
    let mut reply = Vec::new();
    loop {
        clock::pause();
        heap::wipe_deferred_blocks();
        stack::drop_unused();
        entry::reply_and_park(&reply);
        // From here on, this process is a fork, or a spare that is indistinguishable from one.
        let role = prepare_child(&isolate.written_pages);
        if role == Role::Enter {
            entry::enter_image();
        }
        if role == Role::Line {
            heap::enable_wipe_on_free();
        }
        reply = encode(&FromWorker {
            frame: Some(handle_frame(isolate, role)),
        });
        match role {
            Role::Run | Role::LargeRun => {
                channel::send_bytes(&reply);
                channel::exit(0);
            }
            Role::Line | Role::Enter | Role::Again => {}
        }
    }
}

/// Runs a process that has not started V8: it takes a hand-off and enters an image.
pub fn enter() -> ! {
    if prepare_child(&TypicalPages::default()) != Role::Enter {
        channel::exit(1);
    }
    entry::enter_image()
}

/// Takes over the descriptors, completes the sandbox and reports readiness. Then prefaults the pages that the run
/// will probably write: those that the node sent, or else `usual`.
///
/// The node's page list differs between processes, as does whether this process is a fork or a spare. Neither may
/// leave a trace in memory.
fn prepare_child(usual: &TypicalPages) -> Role {
    // A reference fills its whole register. With a one-byte result, the other bytes would hold leftovers of the path
    // taken, and the caller could spill them.
    *stack::call_on_discardable_stack(|| {
        let mut likely = [0; PAGE_RUNS_MAX];
        let (handoff, runs) = take_role(&mut likely);
        if handoff.role == Role::Again {
            return &Role::Line;
        }
        if handoff.role != Role::Enter {
            // A session writes different pages than `usual`, so the node's list takes precedence.
            if runs == 0 && handoff.role == Role::LargeRun {
                usual.large_run.fetch();
            } else if runs == 0 {
                usual.small_run.fetch();
            }
            written_pages::fetch_runs(&likely[..runs]);
        }
        match handoff.role {
            Role::Run | Role::LargeRun => &Role::Run,
            Role::Line | Role::Again => &Role::Line,
            Role::Enter => &Role::Enter,
        }
    })
}

fn take_role(likely: &mut [u64; PAGE_RUNS_MAX]) -> (Handoff, usize) {
    let Ok((handoff, runs)) = channel::receive_handoff(likely) else {
        channel::exit(1);
    };
    if matches!(handoff.role, Role::Run | Role::LargeRun)
        && sandbox::enter_run(handoff.layers).is_err()
    {
        channel::exit(1);
    }
    if handoff.role != Role::Again {
        check_parent(handoff.node_pid);
        channel::send_bytes(&READY);
    }
    (handoff, runs)
}

/// Reads the frame that this process was forked for, after any collection that the node orders first.
fn read_request(isolate: &mut Isolate<'_, '_, '_>) -> Result<ToWorker, ReadError> {
    loop {
        let message = channel::read_frame()?;
        let Some(to_worker::Frame::Collect(collect)) = message.frame else {
            return Ok(message);
        };
        clock::resume(collect.virtual_clock);
        isolate.collect_all_garbage();
        clock::pause();
        channel::send(from_worker::Frame::Done(Done::default()));
    }
}

/// Reads one frame, handles it and returns the reply.
fn handle_frame(isolate: &mut Isolate<'_, '_, '_>, role: Role) -> from_worker::Frame {
    match read_request(isolate) {
        Ok(ToWorker {
            frame: Some(to_worker::Frame::Run(run)),
        }) => {
            if role == Role::Run {
                return from_worker::Frame::Done(isolate.run_stateless(&run));
            }
            let mut done = isolate.run(&run, false);
            match role {
                Role::Line if !run.keeps(&done) => {}
                // A run with garbage collection could not be committed. Postpone the next one until the heap grows.
                Role::Line if run.keep_garbage => isolate.reset_gc_baseline(),
                Role::Line => {
                    isolate.collect_garbage_if_due();
                    done.is_collection_due = isolate.is_idle_collection_due();
                }
                Role::Run | Role::LargeRun | Role::Enter | Role::Again => {}
            }
            from_worker::Frame::Done(done)
        }
        Ok(ToWorker {
            frame: Some(to_worker::Frame::Rest(_)),
        }) if role == Role::Line => from_worker::Frame::Resting(Resting {}),
        Ok(ToWorker {
            frame: Some(to_worker::Frame::Probe(probe)),
        }) => from_worker::Frame::ProbeDone(self::probe(&probe)),
        Ok(_) => fail("unexpected frame type for this process".to_owned()),
        Err(ReadError::Malformed(error)) => fail(error.to_string()),
        Err(ReadError::Closed) => channel::exit(0),
    }
}

fn fail(message: String) -> ! {
    channel::send(from_worker::Frame::Fatal(Fatal {
        kind: FatalKind::Internal as i32,
        message,
        timeout: None,
    }));
    channel::exit(1)
}

fn probe(probe: &Probe) -> ProbeDone {
    let result = match ProbeKind::try_from(probe.kind) {
        Ok(kind) => sandbox::probe(kind, probe.node_pid),
        Err(_) => -i64::from(libc::ENOSYS),
    };
    ProbeDone { result }
}

/// Exits if the node is no longer the parent. The parent-death signal is armed only after the fork, so it misses
/// a node that died in between.
fn check_parent(node_pid: u32) {
    // SAFETY: `getppid` takes no arguments.
    let parent = unsafe { arch::syscall(libc::SYS_getppid, [0; 6]) };
    if parent != node_pid as isize {
        channel::exit(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ready_constant_matches_encoded_frame() {
        let frame = Some(from_worker::Frame::ChildReady(
            worker_protocol::ChildReady {},
        ));
        assert_eq!(encode(&FromWorker { frame }), READY);
    }
}
