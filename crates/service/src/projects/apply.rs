//! Writes changes to a project, all or nothing. All functions block.
//!
//! The new files are first written to a staging directory in the project. The old files are then moved there and the
//! new ones into place. If a move fails, the earlier ones are undone.

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;

use rustix::fs::{self, AtFlags, FileType, Gid, Mode, OFlags, Uid};
use rustix::io::Errno;

use super::Error;
use super::changes::{FileChange, FileKind, FileVersion};
use super::directory::{ProjectDirectory, is_absent, is_plain_path};

/// Whether the project already has all of these changes.
pub(super) fn is_applied(
    project: &ProjectDirectory,
    changes: &[FileChange],
) -> Result<bool, Error> {
    for change in changes {
        if !holds(project, &change.path, &change.after)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn holds(
    project: &ProjectDirectory,
    path: &str,
    version: &Option<FileVersion>,
) -> Result<bool, Error> {
    let held = project.holds(path, version.as_ref());
    held.map_err(|error| Error::io(path, error))
}

/// Writes the changes that the project does not have yet, and returns their paths.
pub(super) fn write(
    project: &ProjectDirectory,
    changes: &[FileChange],
) -> Result<Vec<String>, Error> {
    let (mut due, mut conflicts) = (Vec::new(), Vec::new());
    for change in changes {
        let path = &change.path;
        // The paths come from a worker, which is not trusted.
        if !is_plain_path(path) {
            return Err(Error::io(path, io::ErrorKind::InvalidFilename));
        }
        if holds(project, path, &change.before)? {
            due.push(change);
        } else if !holds(project, path, &change.after)? {
            conflicts.push(path.clone());
        }
    }
    if !conflicts.is_empty() {
        return Err(Error::Conflict { paths: conflicts });
    }
    if due.is_empty() {
        return Ok(Vec::new());
    }
    let mut staging = Staging::new(project).map_err(|errno| Error::io(".", errno))?;
    let written = staging.write(&due);
    if let Err(cause) = written {
        if staging.undo().is_err() {
            let (cause, directory) = (Box::new(cause), staging.name);
            return Err(Error::PartlyWritten { cause, directory });
        }
        staging.remove(due.len());
        return Err(cause);
    }
    staging.remove(due.len());
    Ok(due.into_iter().map(|it| it.path.clone()).collect())
}

/// Sets a new file's mode regardless of the node's restrictive umask and, if allowed, gives it the owner of `like`.
fn set_access(file: &OwnedFd, like: &fs::Stat, mode: u32) -> Result<(), Errno> {
    let (user, group) = (Uid::from_raw(like.st_uid), Gid::from_raw(like.st_gid));
    let _ = fs::fchown(file, Some(user), Some(group));
    fs::fchmod(file, Mode::from_raw_mode(mode & 0o777))
}

/// A completed move between the project and the staging directory.
enum Move<'a> {
    Out { path: &'a str, staged: String },
    In { path: &'a str, staged: String },
}

struct Staging<'a> {
    project: &'a ProjectDirectory,
    name: String,
    directory: OwnedFd,
    moves: Vec<Move<'a>>,
}

impl<'a> Staging<'a> {
    fn new(project: &'a ProjectDirectory) -> Result<Self, Errno> {
        let random = getrandom::u64().expect("the kernel provides random bytes");
        let name = format!(".mcp-v8-apply-{random:016x}");
        fs::mkdirat(&project.root, &name, Mode::RWXU)?;
        let (directory, _) = project.parent(&format!("{name}/new"))?;
        Ok(Self {
            project,
            name,
            directory,
            moves: Vec::new(),
        })
    }

    fn write(&mut self, changes: &[&'a FileChange]) -> Result<(), Error> {
        let numbered = || changes.iter().copied().enumerate();
        for (number, FileChange { path, after, .. }) in numbered() {
            if let Some(version) = after {
                let staged = self.stage(path, &format!("new-{number}"), version);
                staged.map_err(|error| Error::io(path, error))?;
            }
        }
        for (number, change) in numbered().filter(|(_, it)| it.before.is_some()) {
            let (path, staged) = (&change.path[..], format!("old-{number}"));
            self.move_out(path, &staged, change.after.is_none())
                .map_err(|errno| Error::io(path, errno))?;
            self.moves.push(Move::Out { path, staged });
        }
        for (number, change) in numbered().filter(|(_, it)| it.after.is_some()) {
            let (path, staged) = (&change.path[..], format!("new-{number}"));
            self.move_in(path, &staged).map_err(|errno| match errno {
                errno if errno == Errno::EXIST || is_absent(errno) => Error::Conflict {
                    paths: vec![path.to_owned()],
                },
                errno => Error::io(path, errno),
            })?;
            self.moves.push(Move::In { path, staged });
        }
        Ok(())
    }

    /// Writes a new file with the permissions and, if allowed, the owner of the file that it replaces.
    fn stage(&self, path: &str, staged: &str, version: &FileVersion) -> io::Result<()> {
        let mode = match version.kind {
            FileKind::Link => {
                return Ok(fs::symlinkat(&version.bytes[..], &self.directory, staged)?);
            }
            FileKind::Executable => 0o755,
            FileKind::Regular => 0o644,
        };
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = fs::openat(&self.directory, staged, flags, Mode::from_raw_mode(mode))?;
        let old = self.project.stat(path)?;
        let old = old.filter(|it| FileType::from_raw_mode(it.st_mode) == FileType::RegularFile);
        let mode = old.map_or(mode, |old| match version.kind {
            kind if kind == FileKind::of_mode(old.st_mode) => old.st_mode,
            FileKind::Executable => old.st_mode | 0o100 | (old.st_mode & 0o044) >> 2,
            _ => old.st_mode & !0o111,
        });
        let like = old.map_or_else(|| fs::fstat(&self.project.root), Ok)?;
        set_access(&file, &like, mode)?;
        let mut file = File::from(file);
        file.write_all(&version.bytes)?;
        file.sync_all()
    }

    /// Moves a file into the staging directory. With `prunes`, removes the directories that this leaves empty.
    fn move_out(&self, path: &str, staged: &str, prunes: bool) -> Result<(), Errno> {
        let (parent, name) = self.project.parent(path)?;
        fs::renameat(parent, name, &self.directory, staged)?;
        let remove = |(parent, name)| fs::unlinkat(parent, name, AtFlags::REMOVEDIR);
        for (end, _) in path.rmatch_indices('/').filter(|_| prunes) {
            if self.project.parent(&path[..end]).and_then(remove).is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Moves a staged file to a path that does not exist, and creates its directories.
    fn move_in(&self, path: &str, staged: &str) -> Result<(), Errno> {
        for (end, _) in path.match_indices('/') {
            let (parent, name) = self.project.parent(&path[..end])?;
            match fs::mkdirat(parent, name, Mode::from_raw_mode(0o777)) {
                Err(Errno::EXIST) => {}
                Err(errno) => return Err(errno),
                Ok(()) => {
                    let (made, _) = self.project.parent(&path[..=end])?;
                    set_access(&made, &fs::fstat(&self.project.root)?, 0o755)?;
                }
            }
        }
        if self.project.stat(path)?.is_some() {
            return Err(Errno::EXIST);
        }
        let (parent, name) = self.project.parent(path)?;
        fs::renameat(&self.directory, staged, parent, name)
    }

    fn undo(&self) -> Result<(), Errno> {
        self.moves.iter().rev().try_for_each(|done| match done {
            Move::In { path, staged } => {
                let is_replacement =
                    |it: &Move<'_>| matches!(it, Move::Out { path: old, .. } if old == path);
                self.move_out(path, staged, !self.moves.iter().any(is_replacement))
            }
            Move::Out { path, staged } => self.move_in(path, staged),
        })
    }

    /// Deletes the staging directory, which holds files of `count` changes.
    fn remove(&self, count: usize) {
        for name in (0..count).flat_map(|it| [format!("old-{it}"), format!("new-{it}")]) {
            let _ = fs::unlinkat(&self.directory, name, AtFlags::empty());
        }
        if let Err(error) = fs::unlinkat(&self.project.root, &self.name, AtFlags::REMOVEDIR) {
            tracing::warn!(directory = self.name, %error, "cannot remove a staging directory");
        }
    }
}
