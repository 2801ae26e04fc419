//! The child's side of [`super::start`], from `clone` to `execve`.
//!
//! This code runs in the node's memory, with the thread-local storage of the thread that waits for it. It must not
//! allocate, lock or panic. It changes ids with raw system calls, because libc would apply them to the node's threads.

use std::convert::Infallible;
use std::ffi::{CStr, c_char, c_int, c_ulong, c_void};
use std::io::{IoSlice, Write as _};
use std::mem::MaybeUninit;
use std::net::SocketAddrV4;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, IntoRawFd as _, OwnedFd, RawFd};

use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, mkdir, openat2};
use rustix::io::{Errno, fcntl_dupfd_cloexec, read};
use rustix::net::{
    AddressFamily, SendAncillaryBuffer, SendAncillaryMessage, SendFlags, SocketFlags, SocketType,
    bind, listen, send, sendmsg, socket_with,
};
use rustix::process::{
    Gid, Rlimit, Signal, Uid, chdir, fchdir, getrlimit, set_parent_process_death_signal,
    setpriority_process, setrlimit, setsid, umask,
};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

use super::{INNER_ID, Plan, Step, covers};

const LISTEN_BACKLOG: i32 = 256;
/// The highest signal number of Linux.
const SIGNAL_MAX: c_int = 64;

/// The plan, and the memory that the child would otherwise have to allocate.
pub(super) struct Context<'a> {
    pub plan: &'a Plan<'a>,
    /// The plan's arguments, terminated by a null pointer.
    pub argv: &'a [*const c_char],
    /// The current numbers of the plan's descriptors.
    pub descriptors: &'a mut [RawFd],
    /// One descriptor for each of the plan's binds.
    pub sources: &'a mut [RawFd],
    pub channel: RawFd,
    pub parent_channel: RawFd,
}

/// The child's entry point. It returns only on failure, and libc's `clone` then exits with the returned code.
pub(super) extern "C" fn main(context: *mut c_void) -> c_int {
    // SAFETY: `super::clone` passes a `Context` that the parent does not use while the child runs.
    let context = unsafe { &mut *context.cast::<Context<'_>>() };
    let Err((step, errno)) = run(context);
    let message = [step as u8, errno.raw_os_error() as u8];
    // If this fails, the parent is gone.
    let _ = send(borrow(context.channel), &message, SendFlags::NOSIGNAL);
    1
}

fn run(context: &mut Context<'_>) -> Result<Infallible, (Step, Errno)> {
    let during = |step: Step| move |errno: Errno| (step, errno);
    let plan = context.plan;
    wait_for_id_maps(context).map_err(during(Step::User))?;
    for ((source, _), slot) in plan.binds.iter().zip(context.sources.iter_mut()) {
        *slot = open_directory(source)
            .map_err(during(Step::Mount))?
            .into_raw_fd();
    }
    if plan.host_ids.is_some() {
        switch_user().map_err(during(Step::User))?;
    }
    umask(Mode::WGRP | Mode::WOTH);
    let scratch = mount_scratch(context).map_err(during(Step::Mount))?;
    cover_paths(plan, &scratch).map_err(during(Step::Mount))?;
    let proc_directory = mount_proc().map_err(during(Step::Proc))?;
    raise_loopback().map_err(during(Step::Network))?;
    // A change of user clears this setting. If the parent died before it took effect, sending the handles fails.
    set_parent_process_death_signal(Some(Signal::KILL)).map_err(during(Step::Process))?;
    send_handle(context.channel, &proc_directory)
        .and_then(|()| send_handle(context.channel, &scratch))
        .map_err(during(Step::Process))?;
    for (index, address) in plan.listen_addresses.iter().enumerate() {
        let listener = listen_at(address, index).map_err(during(Step::Network))?;
        send_handle(context.channel, &listener).map_err(during(Step::Process))?;
    }
    place_descriptors(context)
        .and_then(|()| apply_limits(plan))
        .map_err(during(Step::Process))?;
    reset_signals();
    let environment = [std::ptr::null::<c_char>()];
    let program = context.argv.first().copied().unwrap_or(std::ptr::null());
    // SAFETY: both arrays end with a null pointer, and their other entries are C strings that the plan owns.
    unsafe { libc::execve(program, context.argv.as_ptr(), environment.as_ptr()) };
    Err((Step::Exec, last_errno()))
}

fn wait_for_id_maps(context: &Context<'_>) -> Result<(), Errno> {
    // SAFETY: the child has its own descriptor table, in which nothing owns this descriptor. Closing it lets the read
    // end if the parent dies.
    unsafe { rustix::io::close(context.parent_channel) };
    match read(borrow(context.channel), &mut [0_u8; 1])? {
        0 => Err(Errno::PIPE),
        _ => Ok(()),
    }
}

/// Capabilities in the namespace survive this, because the previous user is not the namespace's root.
pub(super) fn switch_user() -> Result<(), Errno> {
    let (user, group) = (Uid::from_raw(INNER_ID), Gid::from_raw(INNER_ID));
    set_thread_groups(&[])?;
    set_thread_res_gid(group, group, group)?;
    set_thread_res_uid(user, user, user)
}

fn mount_scratch(context: &Context<'_>) -> Result<OwnedFd, Errno> {
    let plan = context.plan;
    let flags = libc::MS_NOSUID | libc::MS_NODEV;
    mount(c"tmpfs", plan.scratch, flags, plan.scratch_options)?;
    for directory in plan.directories {
        mkdir(directory.as_c_str(), Mode::from_raw_mode(0o755))?;
    }
    for ((_, target), source) in plan.binds.iter().zip(context.sources.iter()) {
        // The new user may not be allowed to traverse the source's parents.
        fchdir(borrow(*source))?;
        mount(c".", target, libc::MS_BIND | libc::MS_REC, c"")?;
    }
    chdir(c"/")?;
    open_directory(plan.scratch)
}

fn cover_paths(plan: &Plan<'_>, scratch: &OwnedFd) -> Result<(), Errno> {
    if !plan.covers.is_empty() {
        covers::apply(&covers::open_descriptors()?, scratch, plan.covers)?;
    }
    for directory in plan.coverable {
        mount(c"", directory, libc::MS_SHARED | libc::MS_REC, c"")?;
    }
    chdir(c"/")
}

fn mount_proc() -> Result<OwnedFd, Errno> {
    let flags = libc::MS_NOSUID | libc::MS_NODEV | libc::MS_NOEXEC;
    mount(c"proc", c"/proc", flags, c"")?;
    open_directory(c"/proc")
}

/// Except for a bind mount, `source` is also the type of the file system.
pub(super) fn mount(
    source: &CStr,
    target: &CStr,
    flags: c_ulong,
    options: &CStr,
) -> Result<(), Errno> {
    let (source, options) = (source.as_ptr(), options.as_ptr().cast());
    // SAFETY: all pointers are C strings.
    checked(unsafe { libc::mount(source, target.as_ptr(), source, flags, options) })
}

pub(super) fn open_directory(path: &CStr) -> Result<OwnedFd, Errno> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS)
}

fn open_socket() -> Result<OwnedFd, Errno> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    socket_with(AddressFamily::INET, SocketType::STREAM, flags, None)
}

/// A request about the loopback interface, or about its alias with the given number.
fn loopback_request(alias: Option<usize>) -> libc::ifreq {
    let mut name = [0_u8; libc::IFNAMSIZ];
    // The name always fits, and formatting into a slice does not allocate.
    let _ = match alias {
        Some(number) => write!(&mut name[..libc::IFNAMSIZ - 1], "lo:{number}"),
        None => write!(&mut name[..], "lo"),
    };
    // SAFETY: all zeros is a valid value of this plain C struct.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_name = name.map(|byte| byte as c_char);
    request
}

fn raise_loopback() -> Result<(), Errno> {
    let socket = open_socket()?;
    let mut request = loopback_request(None);
    request.ifr_ifru.ifru_flags = libc::IFF_UP as libc::c_short;
    // SAFETY: this request reads one `ifreq`.
    checked(unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS, &raw const request) })
}

/// Listens at an address. One outside 127.0.0.0/8 first becomes the loopback interface's alias `index`.
fn listen_at(address: &SocketAddrV4, index: usize) -> Result<OwnedFd, Errno> {
    let socket = open_socket()?;
    if !address.ip().is_loopback() {
        // Without the second request, the whole network of the address would count as local.
        let settings = [
            (libc::SIOCSIFADDR, address.ip().octets()),
            (libc::SIOCSIFNETMASK, [u8::MAX; 4]),
        ];
        for (operation, octets) in settings {
            let mut request = loopback_request(Some(index));
            // In a `sockaddr_in`, the address follows two bytes of port.
            let mut data = [0; 14];
            data[2..6].copy_from_slice(&octets.map(|byte| byte as c_char));
            request.ifr_ifru.ifru_addr = libc::sockaddr {
                sa_family: libc::AF_INET as libc::sa_family_t,
                sa_data: data,
            };
            // SAFETY: both requests read one `ifreq`.
            match checked(unsafe { libc::ioctl(socket.as_raw_fd(), operation, &raw const request) })
            {
                // An earlier listener has the same address.
                Ok(()) | Err(Errno::EXIST) => {}
                Err(errno) => return Err(errno),
            }
        }
    }
    bind(&socket, address)?;
    listen(&socket, LISTEN_BACKLOG)?;
    Ok(socket)
}

fn send_handle(channel: RawFd, handle: &OwnedFd) -> Result<(), Errno> {
    let handles = [handle.as_fd()];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&handles));
    let data = [IoSlice::new(&[0])];
    sendmsg(borrow(channel), &data, &mut control, SendFlags::NOSIGNAL).map(drop)
}

/// Numbers the plan's descriptors from 0, and makes sure that `execve` closes all others.
fn place_descriptors(context: &mut Context<'_>) -> Result<(), Errno> {
    let count = context.descriptors.len() as RawFd;
    // Move the descriptors above the target range first, so that none is overwritten before it is placed.
    for descriptor in context.descriptors.iter_mut().chain([&mut context.channel]) {
        *descriptor = fcntl_dupfd_cloexec(borrow(*descriptor), count)?.into_raw_fd();
    }
    for (target, descriptor) in (0..count).zip(context.descriptors.iter()) {
        // SAFETY: nothing in the child owns the descriptor that this replaces.
        checked(unsafe { libc::dup2(*descriptor, target) })?;
    }
    // The node may have inherited descriptors without close-on-exec.
    // SAFETY: this only sets a flag on descriptors.
    let result = unsafe {
        libc::syscall(
            libc::SYS_close_range,
            count,
            u32::MAX,
            libc::CLOSE_RANGE_CLOEXEC,
        )
    };
    checked(result as c_int)
}

/// The process limit must be set after the user namespace exists. The limit in effect when a namespace is created also
/// applies to all the user's processes outside it.
fn apply_limits(plan: &Plan<'_>) -> Result<(), Errno> {
    for (resource, wanted) in plan.rlimits {
        let hard = getrlimit(*resource).maximum.unwrap_or(u64::MAX);
        let value = Some(hard.min(*wanted));
        let limit = Rlimit {
            current: value,
            maximum: value,
        };
        setrlimit(*resource, limit)?;
    }
    // This fails if the node's own priority is already lower.
    let _ = setpriority_process(None, plan.nice);
    // A signal from the node's terminal must reach only the node, which then drains.
    setsid().map(drop)
}

/// Restores the default handlers, including that of `SIGPIPE`, which Rust ignores. Then unblocks all signals.
fn reset_signals() {
    let mut none = MaybeUninit::uninit();
    // SAFETY: the child has its own handler table, and the set is initialized before it is read. The calls for signals
    // that cannot be changed fail without effect.
    unsafe {
        for signal in 1..=SIGNAL_MAX {
            libc::signal(signal, libc::SIG_DFL);
        }
        libc::sigemptyset(none.as_mut_ptr());
        libc::sigprocmask(libc::SIG_SETMASK, none.as_ptr(), std::ptr::null_mut());
    }
}

fn borrow(descriptor: RawFd) -> BorrowedFd<'static> {
    // SAFETY: the descriptors in the context stay open until `execve`.
    unsafe { BorrowedFd::borrow_raw(descriptor) }
}

fn checked(result: c_int) -> Result<(), Errno> {
    if result < 0 {
        Err(last_errno())
    } else {
        Ok(())
    }
}

fn last_errno() -> Errno {
    Errno::from_io_error(&std::io::Error::last_os_error()).unwrap_or(Errno::IO)
}
