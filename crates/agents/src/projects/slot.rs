//! A place in the staging directory that trades its contents with one path of the project. No operation overwrites or
//! deletes a file of the project. All functions block.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;

use runs::diff::{FileKind, FileVersion};
use rustix::fs::{self, AtFlags, FileType, OFlags, RenameFlags};
use rustix::io::Errno;

use super::directory::{self, Occupant, is_absent, open_beneath, set_access};
use super::lock::ProjectLock;

/// The name of a file while it is being written.
const PARTIAL: &str = "partial";

/// A directory and a path relative to it.
type Location<'a> = (&'a OwnedFd, &'a str);

/// Every change of the project and every commit passes through here, which is where tests inject their faults.
fn rename(from: Location<'_>, to: Location<'_>, flags: RenameFlags) -> Result<(), Errno> {
    #[cfg(test)]
    super::tests::faults::before_rename(flags)?;
    fs::renameat_with(from.0, from.1, to.0, to.1, flags)
}

/// Whether the file system, such as NFS, lacks a flag of `renameat2`.
fn is_unsupported(errno: Errno) -> bool {
    matches!(errno, Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP)
}

/// Renames a file unless the new name exists.
fn rename_to_free(from: Location<'_>, to: Location<'_>) -> Result<(), Errno> {
    match rename(from, to, RenameFlags::NOREPLACE) {
        Err(errno) if is_unsupported(errno) => {}
        renamed => return renamed,
    }
    match fs::linkat(from.0, from.1, to.0, to.1, AtFlags::empty()) {
        Ok(()) => fs::unlinkat(from.0, from.1, AtFlags::empty()),
        // The name is free, but this file cannot have a hard link.
        Err(Errno::PERM | Errno::OPNOTSUPP) => rename(from, to, RenameFlags::empty()),
        Err(errno) => Err(errno),
    }
}

impl ProjectLock {
    pub fn rename(&self, from: &str, to: &str) -> Result<(), Errno> {
        let from = self.path(from);
        let to = self.path(to);
        rename(
            (&self.directory, &from),
            (&self.directory, &to),
            RenameFlags::empty(),
        )
    }

    /// Writes a staged file, which appears only when it is complete.
    pub fn write(
        &self,
        name: &str,
        bytes: &[u8],
        access: Option<(&fs::Stat, u32)>,
    ) -> io::Result<()> {
        self.remove(PARTIAL)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL;
        let file = open_beneath(&self.directory, &self.path(PARTIAL), flags)?;
        if let Some((owner, mode)) = access {
            set_access(&file, owner, mode)?;
        }
        let mut file = File::from(file);
        file.write_all(bytes)?;
        file.sync_all()?;
        Ok(self.rename(PARTIAL, name)?)
    }
}

pub(super) struct Slot<'a> {
    pub lock: &'a ProjectLock,
    /// The name in the staging directory.
    pub name: String,
    /// The path in the project.
    pub path: &'a str,
    /// A larger file reads as [`Occupant::Other`].
    pub bytes_max: u64,
}

impl Slot<'_> {
    pub fn staged(&self) -> io::Result<Occupant> {
        directory::read(
            &self.lock.directory,
            &self.lock.path(&self.name),
            self.bytes_max,
        )
    }

    pub fn current(&self) -> io::Result<Occupant> {
        self.lock.project.read(self.path, self.bytes_max)
    }

    pub fn clear(&self) -> io::Result<()> {
        self.lock.remove(&self.name)
    }

    /// Stages a file with the permissions and, if allowed, the owner of the project's file at `like`.
    pub fn fill(&self, version: &FileVersion, like: &str) -> io::Result<()> {
        let lock = self.lock;
        if version.kind == FileKind::Link {
            return Ok(fs::symlinkat(
                &version.bytes[..],
                &lock.directory,
                lock.path(&self.name),
            )?);
        }
        let old = lock.project.stat(like)?;
        let old = old.filter(|old| FileType::from_raw_mode(old.st_mode) == FileType::RegularFile);
        let mode = old.map_or(version.kind.git_mode(), |old| match version.kind {
            kind if kind == FileKind::of_mode(old.st_mode) => old.st_mode,
            FileKind::Executable => old.st_mode | 0o100 | (old.st_mode & 0o044) >> 2,
            _ => old.st_mode & !0o111,
        });
        let owner = old.map_or_else(|| fs::fstat(&lock.project.root), Ok)?;
        lock.write(&self.name, &version.bytes, Some((&owner, mode)))
    }

    /// Trades the contents of the slot and the path, either of which may be empty. Returns `false`, and changes
    /// nothing, if the path's state is not `is_occupied`.
    pub fn swap(&self, is_occupied: bool) -> io::Result<bool> {
        let swapped = if !is_occupied {
            self.move_in(&self.name, self.path)
        } else if self.lock.has(&self.name)? {
            self.exchange()
        } else {
            self.move_out(&self.name)
        };
        match swapped {
            Ok(()) => Ok(true),
            Err(errno) if is_contested(errno) && self.lock.is_held() => Ok(false),
            Err(errno) => Err(errno.into()),
        }
    }

    fn move_in(&self, staged: &str, path: &str) -> Result<(), Errno> {
        if !self.lock.is_held() {
            return Err(Errno::NOENT);
        }
        let project = &self.lock.project;
        project.create_parents(path)?;
        let (parent, name) = project.parent(path)?;
        rename_to_free(
            (&self.lock.directory, &self.lock.path(staged)),
            (&parent, name),
        )
    }

    fn move_out(&self, staged: &str) -> Result<(), Errno> {
        let (parent, name) = self.lock.project.parent(self.path)?;
        let staged = self.lock.path(staged);
        rename(
            (&parent, name),
            (&self.lock.directory, &staged),
            RenameFlags::empty(),
        )
    }

    fn exchange(&self) -> Result<(), Errno> {
        let (parent, name) = self.lock.project.parent(self.path)?;
        let staged = self.lock.path(&self.name);
        match rename(
            (&self.lock.directory, &staged),
            (&parent, name),
            RenameFlags::EXCHANGE,
        ) {
            Err(errno) if is_unsupported(errno) => {}
            exchanged => return exchanged,
        }
        self.move_out(&self.displaced_name())?;
        self.move_in(&self.name, self.path)?;
        self.lock.rename(&self.displaced_name(), &self.name)
    }

    fn displaced_name(&self) -> String {
        format!("{}.displaced", self.name)
    }

    /// Completes or reverts a swap that took several steps and was interrupted.
    pub fn settle(&self) -> io::Result<()> {
        let lock = self.lock;
        let staged = directory::stat(&lock.directory, &lock.path(&self.name))?;
        let both = staged.zip(lock.project.stat(self.path)?);
        if both
            .is_some_and(|(staged, current)| staged.st_nlink > 1 && staged.st_ino == current.st_ino)
        {
            self.clear()?;
        }
        let displaced = self.displaced_name();
        if !lock.has(&displaced)? {
            Ok(())
        } else if lock.has(&self.name)? {
            self.rescue_file(&displaced)
        } else {
            Ok(lock.rename(&displaced, &self.name)?)
        }
    }

    /// Returns the staged file to the project: to its path if that is free, and otherwise under a new name.
    pub fn rescue(&self) -> io::Result<()> {
        self.rescue_file(&self.name)
    }

    fn rescue_file(&self, staged: &str) -> io::Result<()> {
        let (directory, name) = self
            .path
            .split_at(self.path.rfind('/').map_or(0, |slash| slash + 1));
        let random = getrandom::u32().expect("the kernel provides random bytes");
        let suffix = format!(".mcp-v8-saved-{random:08x}");
        let name_bytes_max = self.lock.project.name_bytes_max()?;
        let stem_bytes = name.floor_char_boundary(name_bytes_max.saturating_sub(suffix.len()));
        let saved = format!("{}{suffix}", &name[..stem_bytes]);
        for path in [self.path, &format!("{directory}{saved}"), &saved] {
            match self.move_in(staged, path) {
                Ok(()) => {
                    let project = &self.lock.project.name;
                    tracing::warn!(project, path, "returned a displaced file to its project");
                    return directory::sync(&self.lock.project.parent(path)?.0);
                }
                Err(errno) if is_contested(errno) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        Err(io::ErrorKind::AlreadyExists.into())
    }
}

/// Whether a move failed because someone else created or removed a file.
fn is_contested(errno: Errno) -> bool {
    errno == Errno::EXIST || is_absent(errno)
}
