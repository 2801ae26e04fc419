//! The lock on a project, which all nodes share through the project's own directory. All functions block.
//!
//! The lock directory contains one staging directory, whose random name only the holder uses. Another node takes over
//! by renaming it. That also fences the previous holder, because each of its moves has the old name in one path.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::fs::{self, AtFlags, FlockOperation, Mode, OFlags};
use rustix::io::Errno;

use super::directory::{self, ProjectDirectory, open_beneath};

/// The name of the lock directory in the project's root.
pub(super) const LOCK_DIRECTORY: &str = ".mcp-v8-apply-lock";
/// The file that the holder keeps locked with `flock`, and extends by one byte at each heartbeat.
const LEASE: &str = "lease";
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// A holder that lives but sends no heartbeat for this long is frozen.
const FROZEN_AFTER: Duration = Duration::from_secs(10);
/// How long a new holder may take to lock its lease.
const ABANDONED_AFTER: Duration = Duration::from_millis(250);

/// A held lock. Dropping it without [`Self::release`] leaves the staging directory for the next holder to recover.
pub(super) struct ProjectLock {
    pub project: Arc<ProjectDirectory>,
    /// The lock directory.
    pub directory: OwnedFd,
    staging: String,
    lease: File,
}

/// What a contender sees of the holder.
#[derive(PartialEq)]
struct HolderState {
    staging: String,
    heartbeats: u64,
    is_alive: bool,
}

/// Tries repeatedly to get a lock. It watches the holder with its own clock, so the nodes' clocks need not agree.
pub(super) struct Contender {
    pub project: Arc<ProjectDirectory>,
    unchanged_since: Option<(Instant, HolderState)>,
}

impl Contender {
    pub fn new(project: Arc<ProjectDirectory>) -> Self {
        Self {
            project,
            unchanged_since: None,
        }
    }

    /// Returns `None` if the lock is held.
    pub fn try_lock(&mut self, now: Instant) -> io::Result<Option<ProjectLock>> {
        match fs::mkdirat(&self.project.root, LOCK_DIRECTORY, Mode::RWXU) {
            Ok(()) | Err(Errno::EXIST) => {}
            Err(errno) => return Err(errno.into()),
        }
        match self.claim(now) {
            // The holder has released the lock, or another contender was faster.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            claimed => claimed,
        }
    }

    fn claim(&mut self, now: Instant) -> io::Result<Option<ProjectLock>> {
        let directory = open_beneath(&self.project.root, LOCK_DIRECTORY, OFlags::DIRECTORY)?;
        let staging = format!(
            "{:016x}",
            getrandom::u64().expect("the kernel provides random bytes")
        );
        // A file manager may leave files of its own.
        let holders = || -> io::Result<Vec<String>> {
            let mut names = directory::entries(&directory)?;
            names.retain(|name| u64::from_str_radix(name, 16).is_ok());
            Ok(names)
        };
        let mut others = holders()?;
        // An empty directory is a claim that has not succeeded yet. Removing it makes that claim fail.
        others.retain(|name| fs::unlinkat(&directory, name, AtFlags::REMOVEDIR).is_err());
        match others.pop() {
            Some(holder) if self.has_expired(&directory, &holder, now) => {
                fs::renameat(&directory, &holder, &directory, &staging)?;
            }
            Some(_) => return Ok(None),
            None => {
                fs::mkdirat(&directory, &staging, Mode::RWXU)?;
                if holders()? != [staging.as_str()] {
                    fs::unlinkat(&directory, &staging, AtFlags::REMOVEDIR)?;
                    return Ok(None);
                }
            }
        }
        // Keeps `git add --all` from committing the staged files.
        create(&directory, &format!("{staging}/.gitignore"))?.write_all(b"*\n")?;
        let lease = create(&directory, &format!("{staging}/{LEASE}"))?;
        // Without support for `flock`, the heartbeats alone show that this node lives.
        let _ = fs::flock(&lease, FlockOperation::NonBlockingLockExclusive);
        // The directory's owner could replace the staging directory with a link.
        if fs::fstat(&lease)?.st_uid != fs::fstat(&directory)?.st_uid {
            return Err(io::Error::other("it belongs to another user"));
        }
        Ok(Some(ProjectLock {
            project: Arc::clone(&self.project),
            directory,
            staging,
            lease,
        }))
    }

    fn has_expired(&mut self, directory: &OwnedFd, holder: &str, now: Instant) -> bool {
        let lease = open_beneath(directory, &format!("{holder}/{LEASE}"), OFlags::NONBLOCK).ok();
        let stat = lease.as_ref().and_then(|lease| fs::fstat(lease).ok());
        let state = HolderState {
            staging: holder.to_owned(),
            heartbeats: stat.map_or(0, |stat| stat.st_size.unsigned_abs()),
            is_alive: lease.is_some_and(|lease| {
                fs::flock(lease, FlockOperation::NonBlockingLockShared).is_err()
            }),
        };
        let patience = if state.is_alive {
            FROZEN_AFTER
        } else {
            ABANDONED_AFTER
        };
        match &self.unchanged_since {
            Some((since, known)) if *known == state => now.duration_since(*since) >= patience,
            _ => {
                self.unchanged_since = Some((now, state));
                false
            }
        }
    }
}

/// Creates a file with a new inode, so that a previous holder's descriptors do not reach it.
fn create(directory: &OwnedFd, path: &str) -> io::Result<File> {
    if directory::stat(directory, path)?.is_some() {
        fs::unlinkat(directory, path, AtFlags::empty())?;
    }
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
    Ok(open_beneath(directory, path, flags)?.into())
}

impl ProjectLock {
    /// The path of a staged file, relative to [`Self::directory`].
    pub fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.staging)
    }

    pub fn heartbeat(&self) -> io::Result<()> {
        (&self.lease).write_all(b".")?;
        // A network file system would otherwise delay the write.
        self.lease.sync_data()
    }

    /// Whether no other node has taken over.
    pub fn is_held(&self) -> bool {
        !matches!(self.open_staging(), Err(Errno::NOENT))
    }

    fn open_staging(&self) -> Result<OwnedFd, Errno> {
        open_beneath(&self.directory, &self.staging, OFlags::DIRECTORY)
    }

    /// Makes the names of the staged files durable.
    pub fn sync(&self) -> io::Result<()> {
        directory::sync(&self.open_staging()?)?;
        directory::sync(&self.directory)?;
        directory::sync(&self.project.root)
    }

    pub fn has(&self, name: &str) -> io::Result<bool> {
        Ok(directory::stat(&self.directory, &self.path(name))?.is_some())
    }

    /// Deletes a staged file if it exists.
    pub fn remove(&self, name: &str) -> io::Result<()> {
        match fs::unlinkat(&self.directory, self.path(name), AtFlags::empty()) {
            Ok(()) | Err(Errno::NOENT) => Ok(()),
            Err(errno) => Err(errno.into()),
        }
    }

    /// The names of the staged files.
    pub fn staged(&self) -> io::Result<Vec<String>> {
        let mut names = directory::entries(&self.open_staging()?)?;
        names.retain(|name| name != LEASE && !name.starts_with('.'));
        Ok(names)
    }

    /// Removes the lock directory, unless it has staged files.
    pub fn release(self) -> io::Result<()> {
        if !self.staged()?.is_empty() {
            return Ok(());
        }
        let files = [self.path(LEASE), self.path(".gitignore")];
        // NFS cannot delete an open file.
        drop(self.lease);
        for path in files {
            fs::unlinkat(&self.directory, path, AtFlags::empty())?;
        }
        // Both fail if a contender is already here.
        let _ = fs::unlinkat(&self.directory, &self.staging, AtFlags::REMOVEDIR);
        let _ = fs::unlinkat(&self.project.root, LOCK_DIRECTORY, AtFlags::REMOVEDIR);
        Ok(())
    }
}
