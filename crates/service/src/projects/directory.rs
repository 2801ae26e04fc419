//! Access to a project's files. The kernel resolves each path beneath the project and refuses every symbolic link, even
//! if the directory is modified concurrently. All functions block.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use rustix::fs::{self, AtFlags, FileType, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;

use super::Error;
use super::changes::{FileKind, FileVersion};

/// An open project.
pub(super) struct ProjectDirectory {
    pub name: String,
    pub path: PathBuf,
    pub root: OwnedFd,
}

fn is_project_name(name: &str) -> bool {
    cluster::state::is_name(name) && !name.starts_with('.') && !name.contains('/')
}

/// The names of the projects under `root`, in order.
pub(super) fn names(root: &Path) -> io::Result<Vec<String>> {
    let entries = match std::fs::read_dir(root) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            let name = entry.file_name().into_string().ok();
            names.extend(name.filter(|it| is_project_name(it)));
        }
    }
    names.sort();
    Ok(names)
}

/// Whether a path is or lies in a `.git` directory, also on a file system that ignores case.
pub(super) fn is_git_path(path: &str) -> bool {
    path.split('/').any(|it| it.eq_ignore_ascii_case(".git"))
}

/// Whether a path from an untrusted source is relative, normalized and outside `.git`.
pub(super) fn is_plain_path(path: &str) -> bool {
    !is_git_path(path) && !path.split('/').any(|it| matches!(it, "" | "." | ".."))
}

/// Whether the error says that a path does not exist, or would lead through a link or a file.
pub(super) fn is_absent(errno: Errno) -> bool {
    matches!(errno, Errno::NOENT | Errno::NOTDIR | Errno::LOOP)
}

impl ProjectDirectory {
    pub fn open(root: &Path, name: &str) -> Result<Self, Error> {
        let (name, path) = (name.to_owned(), root.join(name));
        if !is_project_name(&name) {
            return Err(Error::NotFound { name });
        }
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        match fs::open(&path, flags, Mode::empty()) {
            Ok(root) => Ok(Self { name, path, root }),
            Err(errno) if is_absent(errno) => Err(Error::NotFound { name }),
            Err(errno) => Err(Error::io(".", errno)),
        }
    }

    fn open_beneath(&self, path: &str, flags: OFlags) -> Result<OwnedFd, Errno> {
        let rules = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
        let flags = flags | OFlags::CLOEXEC;
        fs::openat2(&self.root, path, flags, Mode::empty(), rules)
    }

    /// Opens a regular file for reading. A pipe in its place does not block.
    pub fn open_file(&self, path: &str) -> io::Result<File> {
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY;
        let file = File::from(self.open_beneath(path, flags)?);
        match file.metadata()?.is_file() {
            true => Ok(file),
            false => Err(io::Error::other("it is not a regular file")),
        }
    }

    /// Opens a path's parent directory and returns it with the last component.
    pub fn parent<'a>(&self, path: &'a str) -> Result<(OwnedFd, &'a str), Errno> {
        let (directory, name) = path.rsplit_once('/').unwrap_or((".", path));
        let flags = OFlags::RDONLY | OFlags::DIRECTORY;
        Ok((self.open_beneath(directory, flags)?, name))
    }

    /// The status of a path itself, or `None` if it does not exist.
    pub fn stat(&self, path: &str) -> Result<Option<fs::Stat>, Errno> {
        let stat = |(parent, name)| fs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW);
        match self.parent(path).and_then(stat) {
            Err(errno) if is_absent(errno) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Whether a path holds `version`. A directory counts as no file.
    pub fn holds(&self, path: &str, version: Option<&FileVersion>) -> io::Result<bool> {
        let stat = self.stat(path)?;
        let kind = stat.map(|it| FileType::from_raw_mode(it.st_mode));
        let (Some(stat), Some(version)) = (stat, version) else {
            return Ok(version.is_none() && kind.is_none_or(|it| it == FileType::Directory));
        };
        if version.kind == FileKind::Link {
            let (parent, name) = self.parent(path)?;
            return Ok(kind == Some(FileType::Symlink)
                && fs::readlinkat(parent, name, Vec::new())?.as_bytes() == version.bytes);
        }
        if kind != Some(FileType::RegularFile) || FileKind::of_mode(stat.st_mode) != version.kind {
            return Ok(false);
        }
        let mut bytes = Vec::new();
        let file = self.open_file(path)?;
        (file.take(version.bytes.len() as u64 + 1)).read_to_end(&mut bytes)?;
        Ok(bytes == version.bytes)
    }
}
