//! Checks at startup for the kernel features that supervision needs. Without them, a limit would go unenforced, or a
//! healthy-looking node would fail its runs.
//!
//! The checks try each feature on this process, because a version number says nothing about a kernel's configuration,
//! a seccomp profile or gVisor. `process_image::machine` checks what the worker itself needs.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::sync::atomic::{AtomicBool, Ordering};

use base::erased::spawn_blocking;
use rustix::process::{DumpableBehavior, PidfdFlags, dumpable_behavior, getpid, pidfd_open};

use crate::StartError;

const PAGE_MONITOR: &str = "CONFIG_PROC_PAGE_MONITOR";
const PROC_FS: &str = "CONFIG_PROC_FS";

/// A kernel feature that is missing or blocked.
#[derive(Debug, thiserror::Error)]
pub enum UnsupportedKernel {
    /// A system call that controls workers failed.
    #[error(
        "workers cannot be supervised, because the system call {name} failed: {cause}; use Linux 5.10 or later \
         (gVisor is not supported), and allow the call in any seccomp profile"
    )]
    SystemCall {
        /// The name of the call.
        name: &'static str,
        /// How it failed.
        cause: io::Error,
    },
    /// A file that shows a process's memory use is unusable.
    #[error(
        "memory limits cannot be enforced, because {path} is unusable: {cause}; mount /proc, and use a Linux kernel \
         with {option} (gVisor is not supported)"
    )]
    MemoryFile {
        /// The file.
        path: &'static str,
        /// The kernel's build option that provides the file.
        option: &'static str,
        /// Why it is unusable.
        cause: io::Error,
    },
    /// A file that only sessions need is unusable.
    #[error(
        "sessions cannot be saved, because {path} is unusable: {cause}; use a Linux kernel with {option} (gVisor is \
         not supported), or run a server without sessions by passing --stateless"
    )]
    SessionFile {
        /// The file.
        path: &'static str,
        /// The kernel's build option that provides the file.
        option: &'static str,
        /// Why it is unusable.
        cause: io::Error,
    },
}

/// Checks the machine, and the features that every run needs.
///
/// # Errors
/// Returns the first requirement that is not met.
pub async fn check_runs() -> Result<(), StartError> {
    // The probe walks all of this process's pages, so it is not repeated for each engine.
    static HAS_PASSED: AtomicBool = AtomicBool::new(false);
    if !HAS_PASSED.load(Ordering::Relaxed) {
        process_image::machine::check()?;
        let probed = spawn_blocking(probe_runs).await;
        probed.map_err(|error| StartError::Spawn(io::Error::other(error)))??;
        HAS_PASSED.store(true, Ordering::Relaxed);
    }
    Ok(())
}

fn probe_runs() -> Result<(), UnsupportedKernel> {
    let failed = |name, cause| UnsupportedKernel::SystemCall { name, cause };
    let pidfd = pidfd_open(getpid(), PidfdFlags::NONBLOCK)
        .map_err(|errno| failed("pidfd_open", io::Error::from(errno)))?;
    send_null_signal(&pidfd).map_err(|cause| failed("pidfd_send_signal", cause))?;
    for (path, field, option) in [
        ("/proc/self/status", "RssAnon:", PROC_FS),
        ("/proc/self/smaps_rollup", "Private_Dirty:", PAGE_MONITOR),
    ] {
        find_field(path, field).map_err(|cause| UnsupportedKernel::MemoryFile {
            path,
            option,
            cause,
        })?;
    }
    Ok(())
}

/// Checks the features that sessions need, including those of every run.
///
/// # Errors
/// Returns the first feature that is missing.
pub async fn check_sessions() -> Result<(), StartError> {
    // These come first, because --stateless is no remedy for them.
    check_runs().await?;
    Ok(probe_sessions()?)
}

fn probe_sessions() -> Result<(), UnsupportedKernel> {
    // A masked file opens but is empty, so read from those that always have data at their start.
    for (path, bytes, option) in [
        ("/proc/self/pagemap", 8, PAGE_MONITOR),
        ("/proc/self/maps", 1, PROC_FS),
        ("/proc/self/mem", 0, PROC_FS),
        ("/proc/self/syscall", 0, "CONFIG_HAVE_ARCH_TRACEHOOK"),
        ("/proc/thread-self/children", 0, "CONFIG_PROC_CHILDREN"),
    ] {
        let read = File::open(path).and_then(|mut file| file.read_exact(&mut [0; 8][..bytes]));
        if let Err(cause) = read
            && !affects_only_this_process(&cause)
        {
            return Err(UnsupportedKernel::SessionFile {
                path,
                option,
                cause,
            });
        }
    }
    Ok(())
}

/// A binary with file capabilities is not dumpable, so root owns its `/proc` files. Its workers' files are readable.
fn affects_only_this_process(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::PermissionDenied
        && !matches!(dumpable_behavior(), Ok(DumpableBehavior::Dumpable))
}

fn find_field(path: &str, field: &str) -> io::Result<()> {
    // The process's name in `status` need not be UTF-8.
    if String::from_utf8_lossy(&fs::read(path)?).contains(field) {
        Ok(())
    } else {
        Err(io::Error::other(format!("it has no `{field}` line")))
    }
}

fn send_null_signal(pidfd: &OwnedFd) -> io::Result<()> {
    let descriptor = libc::c_long::from(pidfd.as_raw_fd());
    let zero: libc::c_long = 0;
    // SAFETY: signal 0 is never delivered, and the only pointer argument is null.
    if unsafe { libc::syscall(libc::SYS_pidfd_send_signal, descriptor, zero, zero, zero) } == 0 {
        Ok(())
    } else {
        Err(io::Error::last_os_error())
    }
}
