//! Starts a program as the first process of new user, mount, PID and network namespaces.
//!
//! Shell commands start bubblewrap this way; `crates/commands/src/sandbox/DESIGN.md` explains why. The code is in this
//! crate because it needs `unsafe`.

mod child;
mod covers;

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::net::SocketAddrV4;
use std::os::fd::{AsFd as _, AsRawFd, BorrowedFd, FromRawFd as _, OwnedFd};

use rustix::io::{Errno, retry_on_intr};
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendFlags, SocketFlags,
    SocketType, recvmsg, send, socketpair,
};
use rustix::process::{
    Pid, Resource, Signal, WaitId, WaitIdOptions, getegid, geteuid, pidfd_send_signal, waitid,
};

use self::child::Context;
pub use self::covers::{Cover, CoverKind};

/// The program's user and group id inside its user namespace.
pub const INNER_ID: u32 = 1000;
/// The child's stack until it executes the program.
const STACK_BYTES: usize = 128 << 10;

/// What to start, and what to prepare in the namespaces first.
#[derive(Debug)]
pub struct Plan<'a> {
    /// The program's absolute path, followed by its arguments. Its environment is empty.
    pub argv: &'a [CString],
    /// The program's file descriptors, which are numbered from 0 in this order.
    pub descriptors: &'a [BorrowedFd<'a>],
    /// The host user and group to switch to, which requires root. `None` keeps the node's.
    pub host_ids: Option<(u32, u32)>,
    /// An existing directory on which a new tmpfs is mounted.
    pub scratch: &'a CStr,
    /// The mount options of that tmpfs.
    pub scratch_options: &'a CStr,
    /// Directories to create in that tmpfs, by absolute path.
    pub directories: &'a [CString],
    /// Pairs of a host directory and its mount point. The host directory is opened as the node's user, and its path must
    /// not contain a symbolic link.
    pub binds: &'a [(CString, CString)],
    /// The paths beneath those mount points to protect. A directory precedes its entries.
    pub covers: &'a [Cover],
    /// The mount points whose later covers, from [`Init::cover`], also reach the program's own mount namespaces.
    pub coverable: &'a [CString],
    /// The addresses to listen on in the new network namespace. The loopback interface gets those that it lacks.
    pub listen_addresses: &'a [SocketAddrV4],
    /// Resource limits. A value above the node's hard limit is reduced to that limit.
    pub rlimits: &'a [(Resource, u64)],
    /// The program's nice value.
    pub nice: i32,
}

/// A started program and handles into its namespaces.
#[derive(Debug)]
pub struct Started {
    /// The first process of the PID namespace.
    pub init: Init,
    /// A `/proc` that lists only the processes of the PID namespace.
    pub proc_directory: OwnedFd,
    /// The root of the tmpfs.
    pub scratch: OwnedFd,
    /// The listening sockets, in the order of the plan's addresses.
    pub listeners: Vec<OwnedFd>,
}

/// The first process of a PID namespace. When it has exited, every other process in the namespace has exited too.
///
/// Dropping it kills the process and blocks until it is reaped.
#[derive(Debug)]
pub struct Init {
    pid: Pid,
    pidfd: OwnedFd,
}

/// The part of the start that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Step {
    /// Creating the process and its namespaces.
    #[error("create namespaces")]
    Namespaces,
    /// Mapping and switching the user.
    #[error("set the user of the new user namespace")]
    User,
    /// Mounting the tmpfs or a host directory.
    #[error("mount a directory")]
    Mount,
    /// Mounting `/proc`.
    #[error("mount /proc")]
    Proc,
    /// Configuring the loopback interface or the listener.
    #[error("set up the loopback network")]
    Network,
    /// Setting descriptors, limits and signals.
    #[error("prepare the process")]
    Process,
    /// Executing the program.
    #[error("execute the program")]
    Exec,
}

impl Step {
    const ALL: [Self; 7] = [
        Self::Namespaces,
        Self::User,
        Self::Mount,
        Self::Proc,
        Self::Network,
        Self::Process,
        Self::Exec,
    ];

    fn failed<E: Into<io::Error>>(self) -> impl Fn(E) -> NamespaceError {
        move |source| NamespaceError {
            step: self,
            source: source.into(),
        }
    }
}

/// Why the program could not be started.
#[derive(Debug, thiserror::Error)]
#[error("cannot {step}: {source}")]
pub struct NamespaceError {
    /// The part that failed.
    pub step: Step,
    /// The kernel's error.
    pub source: io::Error,
}

/// Starts the program, and blocks until it has been executed.
///
/// The kernel kills the program when the calling thread exits, so that thread must outlive it. If the plan switches
/// the user, the kernel marks the node as not dumpable.
///
/// # Errors
/// The kernel refused a step, usually because user namespaces are disabled.
pub fn start(plan: &Plan<'_>) -> Result<Started, NamespaceError> {
    let flags = SocketFlags::CLOEXEC;
    let pair = socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, flags, None);
    let (ours, theirs) = pair.map_err(Step::Process.failed())?;
    let pointers = plan.argv.iter().map(|argument| argument.as_ptr());
    let argv: Vec<*const c_char> = pointers.chain([std::ptr::null()]).collect();
    let mut descriptors: Vec<_> = plan.descriptors.iter().map(AsRawFd::as_raw_fd).collect();
    let mut sources = vec![-1; plan.binds.len()];
    let mut context = Context {
        plan,
        argv: &argv,
        descriptors: &mut descriptors,
        sources: &mut sources,
        channel: theirs.as_raw_fd(),
        parent_channel: ours.as_raw_fd(),
    };
    let mut stack = Box::<[u128]>::new_uninit_slice(STACK_BYTES / size_of::<u128>());
    let namespaces =
        libc::CLONE_NEWUSER | libc::CLONE_NEWNS | libc::CLONE_NEWPID | libc::CLONE_NEWNET;
    // SAFETY: `context` and `stack` are not used again here, and they outlive the child's use of them. On success,
    // this function returns after the channel has closed, which happens at `execve` or exit. On failure, `init` is
    // dropped before them, which waits for the exit.
    let init = unsafe { clone(child::main, &mut context, &mut stack, namespaces) };
    let init = init.map_err(Step::Namespaces.failed())?;
    drop(theirs);
    map_ids(init.pid, plan.host_ids).map_err(Step::User.failed())?;
    send(&ours, &[0], SendFlags::NOSIGNAL).map_err(Step::Process.failed())?;
    let mut handles = receive_until_closed(&ours)?.into_iter();
    let (Some(proc_directory), Some(scratch)) = (handles.next(), handles.next()) else {
        return Err(Step::Process.failed()(io::ErrorKind::UnexpectedEof));
    };
    Ok(Started {
        init,
        proc_directory,
        scratch,
        listeners: handles.collect(),
    })
}

/// Creates the child. It shares the node's memory until `execve`, so the cost does not grow with the node's size.
///
/// # Safety
/// `context` and `stack` must stay valid and untouched until the child has executed the program or exited, and `main`
/// must expect that type of context.
unsafe fn clone<T>(
    main: extern "C" fn(*mut c_void) -> c_int,
    context: &mut T,
    stack: &mut [MaybeUninit<u128>],
    namespaces: c_int,
) -> io::Result<Init> {
    let flags = namespaces | libc::CLONE_VM | libc::CLONE_PIDFD;
    let mut pidfd: libc::c_int = -1;
    let (mut all, mut previous) = (MaybeUninit::uninit(), MaybeUninit::uninit());
    // SAFETY: the signal sets are initialized before they are read, and the caller guarantees the lifetimes. Signals
    // are blocked so that none of the node's handlers runs in the child.
    let (pid, error) = unsafe {
        libc::sigfillset(all.as_mut_ptr());
        libc::pthread_sigmask(libc::SIG_SETMASK, all.as_ptr(), previous.as_mut_ptr());
        let pid = libc::clone(
            main,
            stack.as_mut_ptr_range().end.cast(),
            flags | libc::SIGCHLD,
            std::ptr::from_mut(context).cast(),
            &raw mut pidfd,
        );
        let error = io::Error::last_os_error();
        libc::pthread_sigmask(libc::SIG_SETMASK, previous.as_ptr(), std::ptr::null_mut());
        (pid, error)
    };
    let pid = Pid::from_raw(pid.max(0)).ok_or(error)?;
    // SAFETY: the kernel stored a new descriptor, which nothing else owns.
    let pidfd = unsafe { OwnedFd::from_raw_fd(pidfd) };
    Ok(Init { pid, pidfd })
}

/// Maps [`INNER_ID`] to the host's ids. No other id exists in the namespace, so it has no root user.
fn map_ids(pid: Pid, host_ids: Option<(u32, u32)>) -> io::Result<()> {
    let write = |file: &str, text: String| {
        std::fs::write(format!("/proc/{}/{file}", pid.as_raw_nonzero()), text)
    };
    if host_ids.is_none() {
        write("setgroups", "deny".to_owned())?;
    }
    let (user, group) = host_ids.unwrap_or_else(|| (geteuid().as_raw(), getegid().as_raw()));
    write("uid_map", format!("{INNER_ID} {user} 1"))?;
    write("gid_map", format!("{INNER_ID} {group} 1"))
}

/// Collects the descriptors that the child sends. A message of two bytes is a failed step and its `errno`.
fn receive_until_closed(channel: &OwnedFd) -> Result<Vec<OwnedFd>, NamespaceError> {
    let mut handles = Vec::new();
    loop {
        let mut message = [0_u8; 2];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(3))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let received = retry_on_intr(|| {
            let buffers = &mut [IoSliceMut::new(&mut message)];
            recvmsg(channel, buffers, &mut control, RecvFlags::CMSG_CLOEXEC)
        });
        let length = received.map_err(Step::Process.failed())?.bytes;
        for item in control.drain() {
            if let RecvAncillaryMessage::ScmRights(descriptors) = item {
                handles.extend(descriptors);
            }
        }
        match (length, message) {
            (0, _) => return Ok(handles),
            (1, _) => {}
            (_, [step, errno]) => {
                let step = Step::ALL.into_iter().find(|it| *it as u8 == step);
                let errno = Errno::from_raw_os_error(errno.into());
                return Err(step.unwrap_or(Step::Process).failed()(errno));
            }
        }
    }
}

impl Init {
    /// The process id, in the node's PID namespace.
    pub fn pid(&self) -> Pid {
        self.pid
    }

    /// A descriptor that becomes readable when the process has exited.
    pub fn pidfd(&self) -> BorrowedFd<'_> {
        self.pidfd.as_fd()
    }

    /// Blocks until the process has exited, and reaps it. Returns its exit code, or `None` if a signal killed it.
    pub fn wait(&self) -> Option<i32> {
        let status = retry_on_intr(|| waitid(WaitId::PidFd(self.pidfd()), WaitIdOptions::EXITED));
        status.ok()??.exit_status()
    }

    /// Adds covers while the program runs, and blocks until they are in place. `scratch` is that of the plan, and
    /// `switches_user` is true if the plan had `host_ids`.
    ///
    /// # Errors
    /// The program has exited, or the kernel refused a step.
    pub fn cover(&self, scratch: &CStr, switches_user: bool, covers: &[Cover]) -> io::Result<()> {
        let mut visit = covers::Visit {
            init: self.pidfd(),
            switches_user,
            scratch,
            covers,
        };
        let mut stack = Box::<[u128]>::new_uninit_slice(STACK_BYTES / size_of::<u128>());
        // SAFETY: `visit` and `stack` are not used again here, and `child` is reaped before they are dropped.
        let child = unsafe { clone(covers::visit, &mut visit, &mut stack, 0) }?;
        match child.wait() {
            Some(0) => Ok(()),
            code => Err(io::Error::from_raw_os_error(code.unwrap_or(libc::EINTR))),
        }
    }

    /// Kills every process in the namespace, without waiting.
    pub fn kill(&self) {
        // This fails only if the process has been reaped.
        let _ = pidfd_send_signal(&self.pidfd, Signal::KILL);
    }
}

impl Drop for Init {
    fn drop(&mut self) {
        self.kill();
        self.wait();
    }
}
