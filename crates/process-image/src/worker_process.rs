//! Drives a worker step by step without a node, for building the base image and for tests and benchmarks. All calls
//! block, and the worker's replies are trusted.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, SocketFlags, SocketType, recvmsg, send, sendmsg, socketpair,
};
use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use worker_protocol::{
    FromWorker, Handoff, PAGE_RUNS_MAX, PageRun, Rest, Role, Start, Step, ToWorker, ZygoteReady,
    decode, encode, fd, frame_length, from_worker, to_worker,
};

use crate::layout::PAGE;
use crate::page_set::PageSet;

/// A worker process that is waiting for commands, or soon will be. It is killed on drop.
#[derive(Debug)]
pub struct WorkerProcess {
    pid: Pid,
    channel: UnixStream,
    handoff: OwnedFd,
    orders: OwnedFd,
    layers: u32,
}

/// A worker process that exits after a single run.
#[derive(Debug)]
pub struct RunProcess {
    pid: Pid,
    channel: UnixStream,
}

/// A worker's socket pairs, each as (our end, the worker's end).
struct Sockets {
    channel: (OwnedFd, OwnedFd),
    handoff: (OwnedFd, OwnedFd),
    orders: (OwnedFd, OwnedFd),
}

impl Sockets {
    fn new() -> io::Result<Self> {
        Ok(Self {
            channel: pair(SocketType::STREAM)?,
            handoff: pair(SocketType::SEQPACKET)?,
            orders: pair(SocketType::SEQPACKET)?,
        })
    }
}

/// A glibc tunable that restricts its CPU-specific routines to x86-64-v3. A routine's address can remain on an idle
/// process's stack and so end up in the base image, which must also load on other CPUs. On aarch64,
/// libc ignores it, and the worker restricts libc itself.
const LIBC_BASELINE: &str = "glibc.cpu.hwcaps=-AVX512F,-AVX512BW,-AVX512VL,-RTM";

impl WorkerProcess {
    /// Starts the worker executable and waits until it is ready.
    ///
    /// # Errors
    /// Fails if the worker cannot be started or reports that it cannot run on this machine.
    pub fn start(program: &Path, start: Start) -> io::Result<(Self, ZygoteReady)> {
        let sockets = Sockets::new()?;
        let theirs = [
            sockets.channel.1.as_raw_fd(),
            sockets.handoff.1.as_raw_fd(),
            sockets.orders.1.as_raw_fd(),
        ];
        let mut command = Command::new(std::path::absolute(program)?);
        command
            .env_clear()
            .env("GLIBC_TUNABLES", LIBC_BASELINE)
            .current_dir("/")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        // SAFETY: the closure only makes async-signal-safe calls between fork and exec.
        unsafe { command.pre_exec(move || place_descriptors(theirs)) };
        let child = command.spawn()?;
        // Close our copies of the worker's ends, so that we notice when it exits.
        drop((sockets.channel.1, sockets.handoff.1, sockets.orders.1));
        let mut process = Self {
            pid: Pid::from_child(&child),
            channel: UnixStream::from(sockets.channel.0),
            handoff: sockets.handoff.0,
            orders: sockets.orders.0,
            layers: 0,
        };
        process.send(to_worker::Frame::Start(start))?;
        match process.receive()? {
            from_worker::Frame::ZygoteReady(ready) => {
                process.layers = ready.layers_active;
                Ok((process, ready))
            }
            from_worker::Frame::ZygoteFailed(failed) => Err(io::Error::other(failed.reason)),
            other => Err(io::Error::other(format!("{other:?}"))),
        }
    }

    /// Returns the process id.
    pub fn pid(&self) -> u32 {
        self.pid.as_raw_nonzero().get() as u32
    }

    /// Sends a frame.
    ///
    /// # Errors
    /// Fails if the process has exited.
    pub fn send(&mut self, frame: to_worker::Frame) -> io::Result<()> {
        send_frame(&mut self.channel, frame)
    }

    /// Receives the next frame.
    ///
    /// # Errors
    /// Fails if the process has exited or the frame is invalid.
    pub fn receive(&mut self) -> io::Result<from_worker::Frame> {
        receive_frame(&mut self.channel)
    }

    /// Limits how long [`Self::receive`] waits.
    pub(crate) fn set_receive_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.channel.set_read_timeout(Some(timeout))
    }

    /// Forks a process for one run.
    ///
    /// # Errors
    /// Fails if the fork cannot be requested or does not report that it is ready.
    pub fn fork_run(&self) -> io::Result<RunProcess> {
        let (ours, theirs) = pair(SocketType::STREAM)?;
        self.request_fork(Role::Run, &[theirs.as_fd()])?;
        drop(theirs);
        let mut channel = UnixStream::from(ours);
        let pid = receive_ready(&mut channel)?;
        Ok(RunProcess { pid, channel })
    }

    /// Forks a process that stays alive after handling frames. `likely` lists the pages that it will probably write.
    ///
    /// # Errors
    /// Fails if the fork cannot be requested or does not report that it is ready.
    pub fn fork_line(&self, likely: &PageSet) -> io::Result<Self> {
        self.fork_with(Role::Line, None, likely)
    }

    /// Forks a process that loads an image. `plan` is called with the fork's pid once the fork is waiting for its
    /// steps.
    ///
    /// # Errors
    /// Fails if the fork does not start, `plan` fails, or the fork exits while loading the image.
    pub fn fork_into(
        &self,
        image: &File,
        plan: impl FnOnce(u32) -> io::Result<Vec<Step>>,
    ) -> io::Result<Self> {
        let mut process = self.fork_with(Role::Enter, Some(image), &PageSet::new())?;
        process.enter(plan)?;
        Ok(process)
    }

    /// Loads an image into this process, which must have been started with [`Start::enter`].
    ///
    /// # Errors
    /// Fails if the process has exited or sends an unexpected frame.
    pub fn load_image(&mut self, image: &File, plan: Vec<Step>) -> io::Result<()> {
        let sockets = Sockets::new()?;
        self.hand_over(Role::Enter, &sockets, Some(image), &PageSet::new())?;
        self.channel = UnixStream::from(sockets.channel.0);
        self.handoff = sockets.handoff.0;
        self.orders = sockets.orders.0;
        // Close our copies of the worker's ends, so that we notice when it exits.
        drop((sockets.channel.1, sockets.handoff.1, sockets.orders.1));
        receive_ready(&mut self.channel)?;
        self.enter(|_| Ok(plan))
    }

    /// Tells a forked process to go idle without running any code.
    ///
    /// # Errors
    /// Fails if the process has exited or sends an unexpected frame.
    pub fn rest(&mut self) -> io::Result<()> {
        self.send(to_worker::Frame::Rest(Rest {}))?;
        self.wait_until_idle()
    }

    fn enter(&mut self, plan: impl FnOnce(u32) -> io::Result<Vec<Step>>) -> io::Result<()> {
        self.wait_until_idle()?;
        let steps = plan(self.pid())?;
        let bytes: Vec<u8> = steps.into_iter().flat_map(Step::encode).collect();
        self.channel.write_all(&bytes)?;
        self.wait_until_idle()
    }

    fn wait_until_idle(&mut self) -> io::Result<()> {
        match self.receive()? {
            from_worker::Frame::Resting(_) => Ok(()),
            other => Err(io::Error::other(format!("{other:?}"))),
        }
    }

    fn fork_with(&self, role: Role, image: Option<&File>, likely: &PageSet) -> io::Result<Self> {
        let sockets = Sockets::new()?;
        self.hand_over(role, &sockets, image, likely)?;
        send(
            &self.orders,
            worker_protocol::ORDER_TO_FORK,
            SendFlags::NOSIGNAL,
        )?;
        let mut channel = UnixStream::from(sockets.channel.0);
        // Close our copies of the worker's ends.
        drop((sockets.channel.1, sockets.handoff.1, sockets.orders.1));
        let pid = receive_ready(&mut channel)?;
        Ok(Self {
            pid,
            channel,
            handoff: sockets.handoff.0,
            orders: sockets.orders.0,
            layers: self.layers,
        })
    }

    fn hand_over(
        &self,
        role: Role,
        sockets: &Sockets,
        image: Option<&File>,
        likely: &PageSet,
    ) -> io::Result<()> {
        let mut descriptors = vec![
            sockets.channel.1.as_fd(),
            sockets.handoff.1.as_fd(),
            sockets.orders.1.as_fd(),
        ];
        descriptors.extend(image.map(AsFd::as_fd));
        send_handoff(&self.handoff, role, self.layers, &descriptors, likely)
    }

    fn request_fork(&self, role: Role, descriptors: &[BorrowedFd<'_>]) -> io::Result<()> {
        send_handoff(
            &self.handoff,
            role,
            self.layers,
            descriptors,
            &PageSet::new(),
        )?;
        send(
            &self.orders,
            worker_protocol::ORDER_TO_FORK,
            SendFlags::NOSIGNAL,
        )?;
        Ok(())
    }
}

impl Drop for WorkerProcess {
    fn drop(&mut self) {
        kill_and_reap(self.pid);
    }
}

impl RunProcess {
    /// Sends a frame.
    ///
    /// # Errors
    /// Fails if the process has exited.
    pub fn send(&mut self, frame: to_worker::Frame) -> io::Result<()> {
        send_frame(&mut self.channel, frame)
    }

    /// Receives the next frame.
    ///
    /// # Errors
    /// Fails if the process has exited or the frame is invalid.
    pub fn receive(&mut self) -> io::Result<from_worker::Frame> {
        receive_frame(&mut self.channel)
    }

    /// Waits for the process to exit.
    ///
    /// # Errors
    /// Fails if the process is not a child of this process.
    pub fn wait_for_exit(self) -> io::Result<()> {
        waitpid(Some(self.pid), WaitOptions::empty())?;
        std::mem::forget(self);
        Ok(())
    }
}

impl Drop for RunProcess {
    fn drop(&mut self) {
        kill_and_reap(self.pid);
    }
}

/// Maximum number of pages worth copying speculatively, before a run is known to write them.
pub const LIKELY_PAGES_MAX: u64 = 512;

/// Sends a [`Handoff`] from this process, with the descriptors that its role requires and a hint of the pages that the
/// worker will probably write. The hint is omitted if it has too many pages or ranges.
///
/// # Errors
/// Fails if the socket is closed or full.
pub fn send_handoff(
    socket: &OwnedFd,
    role: Role,
    layers: u32,
    descriptors: &[BorrowedFd<'_>],
    likely: &PageSet,
) -> io::Result<()> {
    let handoff = Handoff {
        role,
        node_pid: std::process::id(),
        layers,
    };
    assert!(
        descriptors.len() == handoff.role.descriptors(),
        "{} descriptors for {handoff:?}",
        descriptors.len()
    );
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(4))];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    let pushed =
        descriptors.is_empty() || ancillary.push(SendAncillaryMessage::ScmRights(descriptors));
    assert!(pushed, "the buffer has room for four descriptors");
    let bytes = handoff.encode();
    let is_hint = likely.ranges().len() <= PAGE_RUNS_MAX && likely.count() <= LIKELY_PAGES_MAX;
    let likely = likely.ranges().iter().filter(|_| is_hint).map(|range| {
        let (start, pages) = (range.start * PAGE as u64, range.end - range.start);
        PageRun { start, pages }.encode().to_le_bytes()
    });
    let likely: Vec<[u8; 8]> = likely.collect();
    let parts = [IoSlice::new(&bytes), IoSlice::new(likely.as_flattened())];
    sendmsg(socket, &parts, &mut ancillary, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Duplicates the channel, handoff and order sockets to the descriptor numbers that the protocol requires, whatever
/// their current numbers. Call this between fork and exec.
///
/// # Errors
/// Fails if no file descriptor is available.
pub fn place_descriptors(sockets: [RawFd; 3]) -> io::Result<()> {
    /// Lowest number for temporary copies. It is above every descriptor number that the protocol assigns.
    const ABOVE: RawFd = 64;
    let checked = |result: RawFd| match result {
        ..0 => Err(io::Error::last_os_error()),
        _ => Ok(result),
    };
    let mut copies = [0; 3];
    for (copy, socket) in copies.iter_mut().zip(sockets) {
        // SAFETY: this duplicates a descriptor that the process owns, and takes no pointers.
        *copy = checked(unsafe { libc::fcntl(socket, libc::F_DUPFD_CLOEXEC, ABOVE) })?;
    }
    for (copy, place) in copies
        .into_iter()
        .zip([fd::CHANNEL, fd::HANDOFF, fd::ORDERS])
    {
        // SAFETY: the process owns `copy`, and any descriptor that this replaces is not used after exec.
        checked(unsafe { libc::dup2(copy, place) })?;
    }
    Ok(())
}

fn kill_and_reap(pid: Pid) {
    // The process may already have exited and been reaped.
    let _ = kill_process(pid, Signal::KILL);
    let _ = waitpid(Some(pid), WaitOptions::empty());
}

fn pair(kind: SocketType) -> io::Result<(OwnedFd, OwnedFd)> {
    let (ours, theirs) = socketpair(AddressFamily::UNIX, kind, SocketFlags::CLOEXEC, None)?;
    // With `SO_PASSCRED`, the kernel attaches the sender's pid to each received message.
    rustix::net::sockopt::set_socket_passcred(&ours, true)?;
    Ok((ours, theirs))
}

fn send_frame(channel: &mut UnixStream, frame: to_worker::Frame) -> io::Result<()> {
    channel.write_all(&encode(&ToWorker { frame: Some(frame) }))
}

fn receive_frame(channel: &mut UnixStream) -> io::Result<from_worker::Frame> {
    let mut prefix = [0; 4];
    channel.read_exact(&mut prefix)?;
    let mut body = vec![0; frame_length(prefix).map_err(io::Error::other)?];
    channel.read_exact(&mut body)?;
    let message: FromWorker = decode(&body).map_err(io::Error::other)?;
    message.frame.ok_or(io::ErrorKind::InvalidData.into())
}

/// Receives a forked process's first frame and returns the pid that the kernel attached to it.
fn receive_ready(channel: &mut UnixStream) -> io::Result<Pid> {
    let mut message = [0; 64];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmCredentials(1))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    // Read exactly this frame, because another one may follow immediately.
    let ready = encode(&FromWorker {
        frame: Some(from_worker::Frame::ChildReady(
            worker_protocol::ChildReady {},
        )),
    });
    let mut parts = [IoSliceMut::new(&mut message[..ready.len()])];
    let flags = RecvFlags::CMSG_CLOEXEC;
    let received = recvmsg(&*channel, &mut parts, &mut ancillary, flags)?.bytes;
    let pid = ancillary.drain().find_map(|added| match added {
        RecvAncillaryMessage::ScmCredentials(credentials) => Some(credentials.pid),
        _ => None,
    });
    if message[..received] != ready {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    pid.ok_or(io::ErrorKind::InvalidData.into())
}
