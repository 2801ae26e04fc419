//! The life of a line of processes: each waits, and each that is forked takes one frame and either ends
//! or waits in its turn.

use worker_protocol::{
    Fatal, FatalKind, FromWorker, Handoff, PAGE_RUNS_MAX, Probe, ProbeDone, ProbeKind, Resting,
    Role, ToWorker, encode, from_worker, to_worker,
};

use crate::address_space::written_pages::{self, WrittenPages};
use crate::address_space::{clock, entry, heap, stack};
use crate::channel::ReadError;
use crate::isolate::Isolate;
use crate::{arch, channel, sandbox};

/// An encoded frame `ChildReady`: to encode it would leave a trace in the heap of a fork.
static READY: [u8; 6] = [2, 0, 0, 0, 0x1a, 0];

/// Waits for orders, in this process and in those forked from it.
pub fn live(isolate: &mut Isolate<'_, '_, '_>) -> ! {
    let mut reply = Vec::new();
    loop {
        clock::pause();
        heap::wipe_the_rest();
        stack::drop_unused();
        entry::rest(&reply);
        // From here on this is a child, or as good as one.
        let role = begin(&isolate.written_pages);
        if role == Role::Enter {
            entry::become_image();
        }
        if role == Role::Line {
            heap::wipe_what_is_freed();
        }
        reply = encode(&FromWorker {
            frame: Some(answer(isolate, role)),
        });
        match role {
            Role::Run => {
                channel::send_bytes(&reply);
                channel::exit(0);
            }
            Role::Line | Role::Enter | Role::Again => {}
        }
    }
}

/// The life of a process that has nothing yet but a program: it becomes an image.
pub fn enter() -> ! {
    if begin(&WrittenPages::default()) != Role::Enter {
        channel::exit(1);
    }
    entry::become_image()
}

/// Takes the descriptors, locks the process in, and says that it is ready. Then it has time to make its own what
/// it is likely to write: what the node says, or what is `usual`.
///
/// What the node says depends on which process this is, and so does whether it is a fork: nothing of either may be left
/// in memory.
fn begin(usual: &WrittenPages) -> Role {
    stack::leaving_nothing(|| {
        let mut likely = [0; PAGE_RUNS_MAX];
        let (handoff, runs) = take_role(&mut likely);
        if handoff.role == Role::Again {
            return Role::Line;
        }
        if handoff.role != Role::Enter {
            // Those of a session have become others.
            if runs == 0 {
                usual.fetch();
            }
            written_pages::fetch_runs(&likely[..runs]);
        }
        handoff.role
    })
}

fn take_role(likely: &mut [u64; PAGE_RUNS_MAX]) -> (Handoff, usize) {
    let Ok((handoff, runs)) = channel::adopt(likely) else {
        channel::exit(1);
    };
    if handoff.role == Role::Run && sandbox::enter_run(handoff.layers).is_err() {
        channel::exit(1);
    }
    if handoff.role != Role::Again {
        check_parent(handoff.node_pid);
        channel::send_bytes(&READY);
    }
    (handoff, runs)
}

/// Takes one frame and does what it says.
fn answer(isolate: &mut Isolate<'_, '_, '_>, role: Role) -> from_worker::Frame {
    match channel::read_frame() {
        Ok(ToWorker {
            frame: Some(to_worker::Frame::Run(run)),
        }) => {
            let done = isolate.run(&run, run.language());
            match role {
                Role::Line if !run.keeps(&done) => {}
                // A collection could not be kept: the next one comes when there is more.
                Role::Line if run.keep_garbage => isolate.garbage_is_collected(),
                Role::Line => isolate.collect_garbage_if_due(),
                Role::Run | Role::Enter | Role::Again => {}
            }
            from_worker::Frame::Done(done)
        }
        Ok(ToWorker {
            frame: Some(to_worker::Frame::Rest(_)),
        }) if role == Role::Line => from_worker::Frame::Resting(Resting {}),
        Ok(ToWorker {
            frame: Some(to_worker::Frame::Probe(probe)),
        }) => from_worker::Frame::ProbeDone(self::probe(&probe)),
        Ok(_) => fail("the frame is none that this process can take".to_owned()),
        Err(ReadError::Malformed(error)) => fail(error.to_string()),
        Err(ReadError::Closed) => channel::exit(0),
    }
}

fn fail(message: String) -> ! {
    channel::send(from_worker::Frame::Fatal(Fatal {
        kind: FatalKind::Internal as i32,
        message,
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

/// The signal for a dead parent is armed only after the fork: a node that died in between is found
/// here.
fn check_parent(node_pid: u32) {
    // SAFETY: asks for a number.
    let parent = unsafe { arch::syscall(libc::SYS_getppid, [0; 6]) };
    if parent != node_pid as isize {
        channel::exit(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_constant_is_the_frame() {
        let frame = Some(from_worker::Frame::ChildReady(
            worker_protocol::ChildReady {},
        ));
        assert_eq!(encode(&FromWorker { frame }), READY);
    }
}
