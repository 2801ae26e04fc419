//! Mounts that protect single paths of a bound directory. This code runs in a child, under the rules of `child`.

use std::ffi::{CStr, CString, c_int, c_void};
use std::io::Write as _;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};

use rustix::fs::{
    CWD, FileType, Mode, OFlags, ResolveFlags, Stat, StatVfsMountFlags, Timespec, Timestamps,
    fstat, fstatvfs, ftruncate, futimens, mkdirat, openat, openat2,
};
use rustix::io::Errno;
use rustix::process::fchdir;
use rustix::thread::{ThreadNameSpaceType, move_into_thread_name_spaces};

use super::child::{mount, open_directory, switch_user};

/// A path that becomes a mount point, which can be neither renamed, deleted nor hard-linked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cover {
    /// The absolute path. Only its last component may be a symbolic link.
    pub path: CString,
    /// What is mounted there.
    pub kind: CoverKind,
    /// What the file of a [`CoverKind::Masked`] cover holds.
    pub contents: Vec<u8>,
    /// Names its file in the tmpfs, and must be unique there.
    pub number: u64,
}

/// What a cover allows, from the most to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CoverKind {
    /// The same directory, whose contents stay writable.
    Pinned,
    /// The same file or directory.
    ReadOnly,
    /// A read-only file with other contents.
    Masked,
    /// A placeholder that cannot be opened. That of a file has its size and modification time.
    Unreadable,
}

/// The work of a child that adds covers to running namespaces.
pub(super) struct Visit<'a> {
    pub init: BorrowedFd<'a>,
    pub switches_user: bool,
    pub scratch: &'a CStr,
    pub covers: &'a [Cover],
}

/// That child's entry point. Its exit code is an `errno`.
pub(super) extern "C" fn visit(context: *mut c_void) -> c_int {
    // SAFETY: `super::Init::cover` passes a `Visit` that the parent does not use while the child runs.
    let visit = unsafe { &*context.cast::<Visit<'_>>() };
    let run = || {
        let descriptors = open_descriptors()?;
        let namespaces = ThreadNameSpaceType::USER | ThreadNameSpaceType::MOUNT;
        move_into_thread_name_spaces(visit.init, namespaces)?;
        if visit.switches_user {
            switch_user()?;
        }
        apply(&descriptors, &open_directory(visit.scratch)?, visit.covers)
    };
    run().map_or_else(Errno::raw_os_error, |()| 0)
}

/// Opens the directory through which `mount` can name an open file, so that no link can redirect it.
pub(super) fn open_descriptors() -> Result<OwnedFd, Errno> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    openat(CWD, c"/proc/self/fd", flags, Mode::empty())
}

/// Mounts the covers in order, and changes the working directory. It skips a path that is gone or out of reach.
pub(super) fn apply(
    descriptors: &OwnedFd,
    scratch: &OwnedFd,
    covers: &[Cover],
) -> Result<(), Errno> {
    fchdir(descriptors)?;
    for cover in covers {
        match apply_one(scratch, cover) {
            Ok(()) | Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::ACCESS) => {}
            Err(errno) => return Err(errno),
        }
    }
    Ok(())
}

/// The mount is prepared in the tmpfs and then moved, because a later change of its flags would not propagate.
fn apply_one(scratch: &OwnedFd, cover: &Cover) -> Result<(), Errno> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let rules = ResolveFlags::NO_SYMLINKS;
    let target = openat2(CWD, cover.path.as_c_str(), flags, Mode::empty(), rules)?;
    let name = Name::new("cover-", cover.number);
    create_placeholder(scratch, name.text(), &fstat(&target)?, cover)?;
    let placeholder = openat(scratch, name.text(), flags, Mode::empty())?;
    let source = match cover.kind {
        CoverKind::Pinned | CoverKind::ReadOnly => &target,
        CoverKind::Masked | CoverKind::Unreadable => &placeholder,
    };
    let (source, place) = (Name::of(source), Name::of(&placeholder));
    let recursive_bind = libc::MS_BIND | libc::MS_REC;
    mount(source.text(), place.text(), recursive_bind, c"")?;
    let prepared = openat(scratch, name.text(), flags, Mode::empty())?;
    // The kernel refuses to clear a flag of the host's mount.
    let inherited = fstatvfs(&prepared)?.f_flag;
    let mut options = libc::MS_REMOUNT | libc::MS_BIND | libc::MS_NOSUID | libc::MS_NODEV;
    if inherited.contains(StatVfsMountFlags::NOEXEC) {
        options |= libc::MS_NOEXEC;
    }
    if inherited.contains(StatVfsMountFlags::RDONLY) || cover.kind != CoverKind::Pinned {
        options |= libc::MS_RDONLY;
    }
    let (from, to) = (Name::of(&prepared), Name::of(&target));
    mount(c"", from.text(), options, c"")?;
    mount(from.text(), to.text(), libc::MS_MOVE, c"")
}

/// A file has the status that git compares with its index. Only a masked one uses space.
fn create_placeholder(
    scratch: &OwnedFd,
    name: &CStr,
    original: &Stat,
    cover: &Cover,
) -> Result<(), Errno> {
    if FileType::from_raw_mode(original.st_mode) == FileType::Directory {
        return mkdirat(scratch, name, Mode::empty());
    }
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    let mut mode = Mode::from_raw_mode(original.st_mode) & Mode::XUSR;
    let is_masked = cover.kind == CoverKind::Masked;
    mode.set(Mode::RUSR, is_masked);
    let file = openat(scratch, name, flags, mode)?;
    if !is_masked {
        ftruncate(&file, original.st_size.unsigned_abs())?;
    } else if rustix::io::write(&file, &cover.contents)? < cover.contents.len() {
        return Err(Errno::NOSPC);
    }
    let modified = Timespec {
        tv_sec: original.st_mtime,
        tv_nsec: original.st_mtime_nsec as _,
    };
    let times = Timestamps {
        last_access: modified,
        last_modification: modified,
    };
    futimens(&file, &times)
}

/// A file name that ends in a number, on the stack.
struct Name([u8; 32]);

impl Name {
    fn new(prefix: &str, number: u64) -> Self {
        let mut bytes = [0; 32];
        // The name always fits, and formatting into a slice does not allocate.
        let _ = write!(&mut bytes[..31], "{prefix}{number}");
        Self(bytes)
    }

    fn of(descriptor: &OwnedFd) -> Self {
        Self::new("", descriptor.as_raw_fd().unsigned_abs().into())
    }

    fn text(&self) -> &CStr {
        CStr::from_bytes_until_nul(&self.0).unwrap_or_default()
    }
}
