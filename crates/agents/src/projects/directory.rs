//! Access to a project's files. The kernel resolves each path beneath the project and refuses every symbolic link, even
//! if the directory is modified concurrently. All functions block.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use runs::diff::{FileKind, FileVersion};
use rustix::fs::{self, AtFlags, FileType, Gid, Mode, OFlags, ResolveFlags, Uid};
use rustix::io::Errno;

use super::Error;

/// The longest name in a workspace.
const NAME_BYTES_MAX: usize = 255;
/// The prefix of the lock directory, and of the staging directories that release 0.3.0 left after a crash.
const STAGING_PREFIX: &str = ".mcp-v8-apply-";
const PATH_BYTES_MAX: usize = 4096;

/// What a path holds.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Occupant {
    Nothing,
    File(FileVersion),
    Directory,
    /// A special file, or one that is too large to read.
    Other,
}

impl Occupant {
    pub fn is(&self, version: &Option<FileVersion>) -> bool {
        match (self, version) {
            (Self::Nothing, None) => true,
            (Self::File(found), Some(version)) => found == version,
            _ => false,
        }
    }
}

/// An open project.
pub(super) struct ProjectDirectory {
    pub name: String,
    pub path: PathBuf,
    pub root: OwnedFd,
}

fn is_project_name(name: &str) -> bool {
    base::names::is_name(name) && !name.starts_with('.') && !name.contains('/')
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

/// Whether a path is or lies in a directory that `apply` uses.
pub(super) fn is_staging_path(path: &str) -> bool {
    let start = path.get(..STAGING_PREFIX.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(STAGING_PREFIX))
}

/// Whether a path from an untrusted source is relative, normalized, and outside `.git` and the staging directories.
pub(super) fn is_plain_path(path: &str) -> bool {
    path.len() <= PATH_BYTES_MAX
        && !is_git_path(path)
        && !is_staging_path(path)
        && !path.split('/').any(|name| matches!(name, "" | "." | ".."))
}

/// The directories that lead to a path, outermost first.
pub(super) fn parents(path: &str) -> impl DoubleEndedIterator<Item = &str> {
    path.match_indices('/').map(|(slash, _)| &path[..slash])
}

/// Whether the error says that a path does not exist, or would lead through a link or a file.
pub(super) fn is_absent(errno: Errno) -> bool {
    matches!(errno, Errno::NOENT | Errno::NOTDIR | Errno::LOOP)
}

/// Opens a path beneath `root`, for reading unless the flags say otherwise. A new file is private.
pub(super) fn open_beneath(root: &OwnedFd, path: &str, flags: OFlags) -> Result<OwnedFd, Errno> {
    let rules = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS;
    let mode = if flags.contains(OFlags::CREATE) {
        Mode::RUSR | Mode::WUSR
    } else {
        Mode::empty()
    };
    fs::openat2(root, path, flags | OFlags::CLOEXEC, mode, rules)
}

fn parent<'a>(root: &OwnedFd, path: &'a str) -> Result<(OwnedFd, &'a str), Errno> {
    let (directory, name) = path.rsplit_once('/').unwrap_or((".", path));
    Ok((open_beneath(root, directory, OFlags::DIRECTORY)?, name))
}

/// The status of a path itself, or `None` if it does not exist.
pub(super) fn stat(root: &OwnedFd, path: &str) -> Result<Option<fs::Stat>, Errno> {
    let stat = |(parent, name)| fs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW);
    match parent(root, path).and_then(stat) {
        Err(errno) if is_absent(errno) => Ok(None),
        found => found.map(Some),
    }
}

pub(super) fn open_file(root: &OwnedFd, path: &str) -> io::Result<File> {
    let file = File::from(open_beneath(root, path, OFlags::NONBLOCK | OFlags::NOCTTY)?);
    if file.metadata()?.is_file() {
        Ok(file)
    } else {
        Err(io::Error::other("it is not a regular file"))
    }
}

/// Reads a file of at most `bytes_max` bytes, or the target of a link.
pub(super) fn read(root: &OwnedFd, path: &str, bytes_max: u64) -> io::Result<Occupant> {
    let Some(stat) = stat(root, path)? else {
        return Ok(Occupant::Nothing);
    };
    let mut bytes = Vec::new();
    let kind = match FileType::from_raw_mode(stat.st_mode) {
        FileType::Directory => return Ok(Occupant::Directory),
        FileType::Symlink => {
            let (parent, name) = parent(root, path)?;
            bytes = fs::readlinkat(parent, name, bytes)?.into_bytes();
            FileKind::Link
        }
        FileType::RegularFile => {
            open_file(root, path)?
                .take(bytes_max.saturating_add(1))
                .read_to_end(&mut bytes)?;
            FileKind::of_mode(stat.st_mode)
        }
        _ => return Ok(Occupant::Other),
    };
    if bytes.len() as u64 > bytes_max {
        return Ok(Occupant::Other);
    }
    let bytes = bytes.into();
    Ok(Occupant::File(FileVersion { kind, bytes }))
}

/// The names in a directory.
pub(super) fn entries(directory: &OwnedFd) -> Result<Vec<String>, Errno> {
    let mut names = Vec::new();
    for entry in fs::Dir::read_from(directory)? {
        names.push(entry?.file_name().to_string_lossy().into_owned());
    }
    names.retain(|name| name != "." && name != "..");
    Ok(names)
}

/// Makes a directory's entries durable, if its file system supports that.
pub(super) fn sync(directory: &OwnedFd) -> io::Result<()> {
    match fs::fsync(directory) {
        Ok(()) | Err(Errno::INVAL) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// Sets a new file's mode regardless of the node's restrictive umask and, if allowed, gives it the owner of `like`.
pub(super) fn set_access(file: &OwnedFd, like: &fs::Stat, mode: u32) -> Result<(), Errno> {
    let _ = fs::fchown(
        file,
        Some(Uid::from_raw(like.st_uid)),
        Some(Gid::from_raw(like.st_gid)),
    );
    fs::fchmod(file, Mode::from_raw_mode(mode & 0o777))
}

impl ProjectDirectory {
    /// The length of the longest name that both a workspace and the project's file system allow.
    pub fn name_bytes_max(&self) -> Result<usize, Errno> {
        Ok(match fs::fstatvfs(&self.root)?.f_namemax as usize {
            // Some FUSE file systems report no limit.
            0 => NAME_BYTES_MAX,
            limit => limit.min(NAME_BYTES_MAX),
        })
    }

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

    /// Opens a regular file for reading. A pipe in its place does not block.
    pub fn open_file(&self, path: &str) -> io::Result<File> {
        open_file(&self.root, path)
    }

    pub fn open_directory(&self, path: &str) -> Result<OwnedFd, Errno> {
        open_beneath(&self.root, path, OFlags::DIRECTORY)
    }

    /// Opens a path's parent directory and returns it with the last component.
    pub fn parent<'a>(&self, path: &'a str) -> Result<(OwnedFd, &'a str), Errno> {
        parent(&self.root, path)
    }

    pub fn stat(&self, path: &str) -> Result<Option<fs::Stat>, Errno> {
        stat(&self.root, path)
    }

    pub fn read(&self, path: &str, bytes_max: u64) -> io::Result<Occupant> {
        read(&self.root, path, bytes_max)
    }

    pub fn create_parents(&self, path: &str) -> Result<(), Errno> {
        for directory in parents(path) {
            let (parent, name) = self.parent(directory)?;
            match fs::mkdirat(parent, name, Mode::RWXU) {
                Ok(()) => set_access(
                    &self.open_directory(directory)?,
                    &fs::fstat(&self.root)?,
                    0o755,
                )?,
                Err(Errno::EXIST) => {}
                Err(errno) => return Err(errno),
            }
        }
        Ok(())
    }

    pub fn remove_if_empty(&self, directory: &str) {
        if let Ok((parent, name)) = self.parent(directory) {
            let _ = fs::unlinkat(parent, name, AtFlags::REMOVEDIR);
        }
    }

    /// Removes a directory if it holds nothing but directories.
    pub fn remove_empty_tree(&self, directory: &str) {
        let mut unvisited = vec![directory.to_owned()];
        let mut visited = Vec::new();
        while let Some(path) = unvisited.pop() {
            let Ok(names) = self
                .open_directory(&path)
                .and_then(|opened| entries(&opened))
            else {
                return;
            };
            unvisited.extend(names.iter().map(|name| format!("{path}/{name}")));
            visited.push(path);
        }
        for path in visited.iter().rev() {
            self.remove_if_empty(path);
        }
    }
}
