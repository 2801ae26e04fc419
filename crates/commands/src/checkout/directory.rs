//! File operations on the entries of an open directory. Every operation takes a single name and never follows a
//! symbolic link, so nothing that a command leaves behind can lead outside the checkout.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::path::Path;

use rustix::fs::{self, AtFlags, FileType, Gid, Mode, OFlags, RawDir, Timespec, Timestamps, Uid};
use rustix::io::Errno;
use rustix::path::Arg;

use super::index::Status;

const OWNER_READ: u32 = 0o400;
const OWNER_ALL: u32 = 0o700;
/// How many names are held in memory while a directory is emptied.
const REMOVAL_BATCH: usize = 4096;
const LISTING_BUFFER_BYTES: usize = 32 << 10;
const NO_FOLLOW: OFlags = OFlags::NOFOLLOW.union(OFlags::CLOEXEC);

/// An open directory that the node may list and modify, whatever its mode was.
pub(super) struct Directory {
    fd: OwnedFd,
    /// The mode that is set when this value is dropped.
    final_mode: Option<u32>,
}

impl Drop for Directory {
    fn drop(&mut self) {
        if let Some(mode) = self.final_mode
            && let Err(error) = fs::fchmod(&self.fd, Mode::from_raw_mode(mode))
        {
            tracing::warn!(%error, "cannot restore the mode of a directory in a checkout");
        }
    }
}

impl Directory {
    /// Opens a directory that only the node controls.
    pub fn open_trusted(path: &Path) -> io::Result<Self> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        Ok(Self {
            fd: fs::open(path, flags, Mode::empty())?,
            final_mode: None,
        })
    }

    /// The length of the longest name that the file system allows.
    pub fn name_bytes_max(&self) -> io::Result<usize> {
        Ok(fs::fstatvfs(&self.fd)?.f_namemax as usize)
    }

    /// Returns `None` if the name does not exist.
    pub fn status(&self, name: impl Arg) -> io::Result<Option<Status>> {
        match fs::statat(&self.fd, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) => Ok(Some(stat.into())),
            Err(Errno::NOENT) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Returns the file system's current time, by touching this directory.
    pub fn clock_ns(&self) -> io::Result<i128> {
        let now = Timespec {
            tv_sec: 0,
            tv_nsec: fs::UTIME_NOW,
        };
        fs::futimens(&self.fd, &both_times(now))?;
        Ok(Status::from(fs::fstat(&self.fd)?).changed_ns)
    }

    /// Returns up to `count_max` names.
    ///
    /// `rustix::fs::Dir` and libc treat `ENOENT` as the end of a directory. A FUSE file system can return it for a
    /// directory that still has files, and a scan would then lose them silently.
    pub fn names(&self, count_max: usize) -> io::Result<Vec<CString>> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let reopened = fs::openat(&self.fd, c".", flags, Mode::empty())?;
        let mut buffer = Vec::with_capacity(LISTING_BUFFER_BYTES);
        let mut entries = RawDir::new(reopened, buffer.spare_capacity_mut());
        let mut names = Vec::new();
        while names.len() < count_max
            && let Some(entry) = entries.next()
        {
            match entry {
                Ok(entry) if matches!(entry.file_name().to_bytes(), b"." | b"..") => {}
                Ok(entry) => names.push(entry.file_name().to_owned()),
                Err(Errno::INTR) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        Ok(names)
    }

    /// Opens a subdirectory whose permission bits are `mode`.
    pub fn open_directory(&self, name: impl Arg + Copy, mode: u32) -> io::Result<Self> {
        let is_locked = mode & OWNER_ALL != OWNER_ALL;
        if is_locked {
            self.set_mode(name, mode | OWNER_ALL)?;
        }
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | NO_FOLLOW;
        Ok(Self {
            fd: fs::openat(&self.fd, name, flags, Mode::empty())?,
            final_mode: is_locked.then_some(mode),
        })
    }

    /// Sets this directory's mode once the node has finished with it.
    pub fn set_final_mode(&mut self, mode: u32) {
        self.final_mode = Some(mode);
    }

    /// Opens a regular file for reading, whose permission bits are `mode`.
    pub fn open_file(&self, name: &str, mode: u32) -> io::Result<File> {
        let is_locked = mode & OWNER_READ == 0;
        if is_locked {
            self.set_mode(name, mode | OWNER_READ)?;
        }
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | NO_FOLLOW;
        let file = File::from(fs::openat(&self.fd, name, flags, Mode::empty())?);
        if !file.metadata()?.is_file() {
            return Err(Errno::INVAL.into());
        }
        if is_locked {
            fs::fchmod(&file, Mode::from_raw_mode(mode))?;
        }
        Ok(file)
    }

    pub fn read_link(&self, name: &str) -> io::Result<CString> {
        Ok(fs::readlinkat(&self.fd, name, Vec::new())?)
    }

    /// Creates a file. The name must be free, so the write cannot go through a link of either kind.
    pub fn create_file(&self, name: &str) -> io::Result<File> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | NO_FOLLOW;
        Ok(fs::openat(&self.fd, name, flags, Mode::RUSR | Mode::WUSR)?.into())
    }

    /// Empties a regular file that has no other name, and opens it for writing. `None` for anything else.
    pub fn rewrite_file(&self, name: &str) -> Option<File> {
        let is_sole_name =
            |status: Status| status.kind == FileType::RegularFile && !status.has_other_names;
        self.status(name)
            .ok()?
            .filter(|status| is_sole_name(*status))?;
        let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::NOCTTY | NO_FOLLOW;
        let file = File::from(fs::openat(&self.fd, name, flags, Mode::empty()).ok()?);
        // The name may have been replaced since the first check.
        (is_sole_name(fs::fstat(&file).ok()?.into()) && file.set_len(0).is_ok()).then_some(file)
    }

    pub fn create_directory(&self, name: &str) -> io::Result<Self> {
        fs::mkdirat(&self.fd, name, Mode::RWXU)?;
        self.open_directory(name, OWNER_ALL)
    }

    pub fn create_symlink(&self, name: &str, target: &str) -> io::Result<()> {
        Ok(fs::symlinkat(target, &self.fd, name)?)
    }

    /// Moves `name` to `new_name` in `destination`, replacing a file or an empty directory.
    pub fn rename(&self, name: &str, destination: &Self, new_name: &str) -> io::Result<()> {
        Ok(fs::renameat(&self.fd, name, &destination.fd, new_name)?)
    }

    /// Gives the file `name` the additional name `new_name` in `destination`.
    pub fn link(&self, name: &str, destination: &Self, new_name: &str) -> io::Result<()> {
        let flags = AtFlags::empty();
        Ok(fs::linkat(
            &self.fd,
            name,
            &destination.fd,
            new_name,
            flags,
        )?)
    }

    pub fn set_owner(&self, name: &str, (user, group): (u32, u32)) -> io::Result<()> {
        let (user, group) = (Some(Uid::from_raw(user)), Some(Gid::from_raw(group)));
        let flags = AtFlags::SYMLINK_NOFOLLOW;
        Ok(fs::chownat(&self.fd, name, user, group, flags)?)
    }

    pub fn set_modified(&self, name: &str, time_ms: i64) -> io::Result<()> {
        let times = both_times(Timespec {
            tv_sec: time_ms.div_euclid(1000),
            tv_nsec: time_ms.rem_euclid(1000) * 1_000_000,
        });
        let flags = AtFlags::SYMLINK_NOFOLLOW;
        Ok(fs::utimensat(&self.fd, name, &times, flags)?)
    }

    /// `fchmodat` always follows links before Linux 6.6, so the entry is pinned with a descriptor first.
    pub fn set_mode(&self, name: impl Arg, mode: u32) -> io::Result<()> {
        let pinned = fs::openat(&self.fd, name, OFlags::PATH | NO_FOLLOW, Mode::empty())?;
        if Status::from(fs::fstat(&pinned)?).kind == FileType::Symlink {
            return Err(Errno::LOOP.into());
        }
        let path = format!("/proc/self/fd/{}", pinned.as_raw_fd());
        Ok(fs::chmod(path, Mode::from_raw_mode(mode))?)
    }

    /// Removes a name with everything below it. It is not an error if the name does not exist.
    ///
    /// A tree can be deeper than the stack and the descriptor limit allow. Instead of descending, this moves each
    /// second-level directory up to the first level.
    pub fn remove(&self, name: impl Arg + Copy) -> io::Result<()> {
        let Some(top) = self.unlink_or_open(name)? else {
            return Ok(());
        };
        let mut moved = 0_u64;
        top.drain(|child_name| {
            let Some(child) = top.unlink_or_open(child_name)? else {
                return Ok(());
            };
            child.drain(|grandchild| {
                if child.unlink_or_open(grandchild)?.is_none() {
                    return Ok(());
                }
                moved += 1;
                while top.status(moved.to_string())?.is_some() {
                    moved += 1;
                }
                Ok(fs::renameat(
                    &child.fd,
                    grandchild,
                    top.fd.as_fd(),
                    moved.to_string(),
                )?)
            })?;
            Ok(fs::unlinkat(&top.fd, child_name, AtFlags::REMOVEDIR)?)
        })?;
        Ok(fs::unlinkat(&self.fd, name, AtFlags::REMOVEDIR)?)
    }

    /// Calls `take`, which must remove the name, until the directory is empty.
    fn drain(&self, mut take: impl FnMut(&CString) -> io::Result<()>) -> io::Result<()> {
        loop {
            let names = self.names(REMOVAL_BATCH)?;
            if names.is_empty() {
                return Ok(());
            }
            names.iter().try_for_each(&mut take)?;
        }
    }

    /// Removes a name unless it is a directory, which is made writable and returned.
    fn unlink_or_open(&self, name: impl Arg + Copy) -> io::Result<Option<Self>> {
        match fs::unlinkat(&self.fd, name, AtFlags::empty()) {
            Ok(()) | Err(Errno::NOENT) => Ok(None),
            Err(Errno::ISDIR) => {
                let mode = self.status(name)?.ok_or(Errno::NOENT)?.mode;
                let mut directory = self.open_directory(name, mode)?;
                directory.final_mode = None;
                Ok(Some(directory))
            }
            Err(errno) => Err(errno.into()),
        }
    }
}

fn both_times(time: Timespec) -> Timestamps {
    Timestamps {
        last_access: time,
        last_modification: time,
    }
}
