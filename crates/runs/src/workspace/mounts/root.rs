//! File operations that are confined to one mounted directory.

use std::ffi::OsStr;
use std::fs::{File, FileTimes};
use std::io::{Read as _, Seek as _, SeekFrom, Write as _};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use commands::protection::{GitCache, Protection, is_secret_name};
use common::config::{Mount, ProjectAccess};
use rustix::fs::{self, AtFlags, Dir, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;
use serde::Serialize;
use stored_data::blobs::PACK_BYTES_MAX;

use super::databases::{self, OwnCopies};
use crate::workspace::Failure;

/// Maximum number of entries in a directory listing. Listing a larger directory fails.
const NAMES_MAX: usize = 100_000;

/// A mounted directory. The kernel resolves every path beneath it, so neither `..` nor a symbolic link can escape, even
/// if the directory is modified concurrently.
pub(super) struct Root {
    directory: OwnedFd,
    protection: Protection,
    omits_ignored: bool,
    /// The projects directory and the run's access to it, if that is restricted.
    projects: Option<(PathBuf, ProjectAccess)>,
}

/// The metadata of a directory entry.
#[derive(Serialize)]
pub struct EntryMetadata {
    number: u64,
    pub mode: u32,
    links: u64,
    pub size: u64,
    read_ms: f64,
    written_ms: f64,
    changed_ms: f64,
    /// The target of a symbolic link.
    pub target: Option<String>,
    pub leads_out: bool,
    /// Whether its name says that reading it will fail.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_secret: bool,
}

/// The contents of a directory.
#[derive(Default)]
pub struct Listing {
    pub entries: Vec<(String, EntryMetadata)>,
    /// The entries whose name or link target is not UTF-8.
    pub omitted: Vec<PathBuf>,
}

impl Root {
    pub fn open(mount: &Mount, git: &Arc<GitCache>) -> Result<Self, Failure> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = fs::open(&mount.directory, flags, Mode::empty())?;
        Ok(Self {
            protection: Protection::new(mount.clone(), real_path(&directory)?, Arc::clone(git)),
            omits_ignored: mount.holds_projects(),
            directory,
            projects: None,
        })
    }

    /// Makes the projects that `access` excludes appear not to exist.
    pub fn restricted_to(mut self, access: &ProjectAccess) -> Self {
        self.projects = access.restricted_root().map(|root| (root, access.clone()));
        self
    }

    /// Checks an open file, or its entry `name`. The kernel reports where the file really is, which covers links from
    /// other projects and mounts that overlap with the projects directory.
    fn require_visible(&self, file: File, name: Option<&str>) -> Result<File, Failure> {
        if let Some((root, access)) = &self.projects {
            let mut path = real_path(&file)?;
            path.extend(name);
            if !access.allows_path(root, &path) {
                return Err(Errno::NOENT.into());
            }
            // Renaming the projects directory would move its projects out of the restriction.
            if name.is_some() && root.starts_with(&path) {
                return Err(Errno::BUSY.into());
            }
        }
        Ok(file)
    }

    fn open_beneath(&self, path: &str, flags: OFlags, mode: u32) -> Result<File, Failure> {
        let rules = ResolveFlags::BENEATH | ResolveFlags::NO_MAGICLINKS;
        match fs::openat2(
            &self.directory,
            path,
            flags | OFlags::CLOEXEC,
            permissions(mode),
            rules,
        ) {
            Ok(file) => self.require_visible(file.into(), None),
            Err(Errno::XDEV) => Err(escape_error()),
            Err(Errno::NOSYS) => Err(Failure::io("mounts require openat2 (Linux 5.6 or later)")),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Opens only a regular file or a directory. Opening a device may have side effects, and a pipe may block.
    fn open_regular(&self, path: &str, flags: OFlags) -> Result<File, Failure> {
        let checked = |file: File| match file.metadata()? {
            it if it.is_file() || it.is_dir() => Ok(file),
            _ => Err(Failure::new(
                "EACCES",
                "it is neither a file nor a directory",
            )),
        };
        let handle = checked(self.open_beneath(path, OFlags::PATH, 0)?)?;
        if flags == OFlags::PATH {
            return Ok(handle);
        }
        checked(self.open_beneath(path, flags | OFlags::NONBLOCK | OFlags::NOCTTY, 0)?)
    }

    /// Opens a path's parent directory and returns it with the last component.
    fn open_parent<'a>(&self, path: &'a str) -> Result<(File, &'a str), Failure> {
        match path.rsplit_once('/').unwrap_or((".", path)) {
            (_, "" | "." | "..") => Err(Errno::BUSY.into()),
            (directory, name) => {
                let parent = self.open_beneath(directory, OFlags::PATH | OFlags::DIRECTORY, 0)?;
                Ok((self.require_visible(parent, Some(name))?, name))
            }
        }
    }

    /// Opens a path's parent directory. Also returns the last component, and where that entry is on the host.
    fn locate<'a>(&self, path: &'a str) -> Result<(File, &'a str, PathBuf), Failure> {
        let (directory, name) = self.open_parent(path)?;
        let real = real_path(&directory)?.join(name);
        Ok((directory, name, real))
    }

    /// Whether a path is a `.env` file by the name that it was given, which may be that of a link.
    fn secret_at(&self, path: &str) -> Option<PathBuf> {
        Path::new(path)
            .file_name()
            .filter(|name| is_secret_name(name))?;
        let (_, _, real) = self.locate(path).ok()?;
        self.protection.is_secret(&real).then_some(real)
    }

    /// Opens an existing file or directory whose contents or status are about to change.
    fn open_to_change(&self, path: &str, flags: OFlags) -> Result<(File, PathBuf), Failure> {
        let handle = self.open_beneath(path, OFlags::PATH, 0)?;
        let real = real_path(&handle)?;
        let metadata = handle.metadata()?;
        let named = self.secret_at(path);
        let checked = named.as_ref().unwrap_or(&real);
        self.protection.check_write(checked, metadata.is_dir())?;
        let file = self.open_regular(path, flags)?;
        // Another run could have put a protected file in its place.
        if file.metadata()?.ino() != metadata.ino() {
            self.protection.check_write(&real_path(&file)?, false)?;
        }
        Ok((file, real))
    }

    pub fn stat(&self, path: &str) -> Result<EntryMetadata, Failure> {
        let (file, metadata) = self.describe(path)?;
        if self.omits_ignored {
            let is_directory = file.metadata()?.is_dir();
            let real = self.secret_at(path).map_or_else(|| real_path(&file), Ok)?;
            self.protection.check_visible(&real, is_directory)?;
        }
        Ok(metadata)
    }

    fn describe(&self, path: &str) -> Result<(File, EntryMetadata), Failure> {
        // A link named `.env` appears as its file. The worker would otherwise read the target by its own name.
        let is_secret = self.secret_at(path).is_some();
        let follows = if is_secret {
            OFlags::empty()
        } else {
            OFlags::NOFOLLOW
        };
        let file = self.open_beneath(path, OFlags::PATH | follows, 0);
        let file = file.or_else(|failure| match is_secret {
            true => self.open_beneath(path, OFlags::PATH | OFlags::NOFOLLOW, 0),
            false => Err(failure),
        })?;
        let it = file.metadata()?;
        let target = it
            .is_symlink()
            .then(|| fs::readlinkat(&file, "", Vec::new()));
        let ms = |seconds: i64, nanoseconds: i64| seconds as f64 * 1e3 + nanoseconds as f64 / 1e6;
        let metadata = EntryMetadata {
            is_secret,
            number: it.ino(),
            mode: it.mode(),
            links: it.nlink(),
            size: it.len(),
            read_ms: ms(it.atime(), it.atime_nsec()),
            written_ms: ms(it.mtime(), it.mtime_nsec()),
            changed_ms: ms(it.ctime(), it.ctime_nsec()),
            target: target
                .transpose()?
                .map(|target| target.into_string().map_err(|_| encoding_error()))
                .transpose()?,
            leads_out: it.is_symlink()
                && self.open_beneath(path, OFlags::PATH, 0).err() == Some(escape_error()),
        };
        Ok((file, metadata))
    }

    /// Lists a directory, skipping entries that disappear during the listing.
    pub fn list(&self, path: &str) -> Result<Listing, Failure> {
        let mut listing = Listing::default();
        let directory = self.open_beneath(path, OFlags::DIRECTORY, 0)?;
        let real = real_path(&directory)?;
        self.protection.check_visible(&real, true)?;
        for entry in Dir::new(directory)? {
            if listing.entries.len() + listing.omitted.len() == NAMES_MAX {
                return Err(Failure::io(format!(
                    "the directory has more than {NAMES_MAX} entries"
                )));
            }
            let entry = entry?;
            let raw_name = OsStr::from_bytes(entry.file_name().to_bytes());
            let entry_path = format!("{path}/{}", raw_name.display());
            match raw_name.to_str() {
                Some("." | "..") => {}
                _ if self.omits_ignored && self.is_omitted(&real.join(raw_name)) => {}
                Some(name) => match self.describe(&entry_path) {
                    Ok((_, metadata)) => listing.entries.push((name.to_owned(), metadata)),
                    Err(failure) if failure == encoding_error() => {
                        listing.omitted.push(name.into())
                    }
                    Err(_) => {}
                },
                // A warning must not name a project that the run may not see.
                None if self.open_parent(&entry_path).is_err() => {}
                None => listing.omitted.push(raw_name.into()),
            }
        }
        Ok(listing)
    }

    fn is_omitted(&self, real: &Path) -> bool {
        let is_directory = real.symlink_metadata().is_ok_and(|found| found.is_dir());
        self.protection.is_omitted(real, is_directory)
    }

    pub fn read(&self, path: &str, position: u64, length: u64) -> Result<Vec<u8>, Failure> {
        let mut file = self.open_regular(path, OFlags::RDONLY)?;
        let real = self.secret_at(path).map_or_else(|| real_path(&file), Ok)?;
        let metadata = file.metadata()?;
        self.protection.check_read(&real, &metadata)?;
        self.protection.check_visible(&real, metadata.is_dir())?;
        if (position, length) == databases::CHANGE_COUNTER {
            databases::await_quiet(&real)?;
        }
        let length = length.min(PACK_BYTES_MAX as u64);
        if let Some(masked) = self.protection.masked_settings(&real, &file) {
            let part = masked.into_iter().skip(position as usize);
            return Ok(part.take(length as usize).collect());
        }
        let mut bytes = Vec::with_capacity(length as usize);
        file.seek(SeekFrom::Start(position))?;
        file.take(length).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    /// Checks a file that is being opened for writing.
    pub fn may_write(&self, path: &str, is_replacing: bool) -> Result<(), Failure> {
        let (_, real) = match self.open_to_change(path, OFlags::PATH) {
            Err(failure) if !failure.is_protection => return Ok(()),
            opened => opened?,
        };
        databases::check_open(&real, is_replacing)
    }

    pub fn write(
        &self,
        path: &str,
        position: Option<u64>,
        bytes: &[u8],
        copies: &OwnCopies,
    ) -> Result<(), Failure> {
        let appends = position.map_or(OFlags::APPEND, |_| OFlags::empty());
        let (file, real) = self.open_to_change(path, OFlags::WRONLY | appends)?;
        let change = databases::Change::Write { position, bytes };
        copies.apply(&file, &real, change, || match position {
            Some(position) => file.write_all_at(bytes, position),
            None => (&file).write_all(bytes),
        })
    }

    pub fn resize(&self, path: &str, size: u64, copies: &OwnCopies) -> Result<(), Failure> {
        let (file, real) = self.open_to_change(path, OFlags::WRONLY)?;
        let change = databases::Change::Resize { size };
        copies.apply(&file, &real, change, || file.set_len(size))
    }

    pub fn make_file(&self, path: &str, mode: u32, is_new: bool) -> Result<(), Failure> {
        let (directory, name, real) = self.locate(path)?;
        self.protection.check_write(&real, false)?;
        databases::check_creation(&real)?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        match fs::openat(directory, name, flags, permissions(mode)) {
            Err(Errno::EXIST) if !is_new => Ok(()),
            // Override the node's private umask, because other users need to read these files. The file stays
            // writable by its owner because each write reopens it.
            made => Ok(fs::fchmod(made?, permissions(mode | 0o200))?),
        }
    }

    pub fn make_directory(&self, path: &str, mode: u32) -> Result<(), Failure> {
        let (directory, name, real) = self.locate(path)?;
        if real.symlink_metadata().is_err() {
            self.protection.check_write(&real, true)?;
        }
        fs::mkdirat(directory, name, Mode::RWXU)?;
        self.set_mode(path, mode)
    }

    pub fn remove(&self, path: &str, is_directory: bool) -> Result<(), Failure> {
        let (directory, name, real) = self.locate(path)?;
        self.protection.check_name(&real, is_directory)?;
        databases::check_removal(&real)?;
        let flags = if is_directory {
            AtFlags::REMOVEDIR
        } else {
            AtFlags::empty()
        };
        Ok(fs::unlinkat(directory, name, flags)?)
    }

    pub fn rename(&self, from: &str, to: &str) -> Result<(), Failure> {
        let (from, to) = (self.locate(from)?, self.locate(to)?);
        self.protection.check_move(&from.2, &to.2)?;
        databases::check_removal(&from.2)?;
        databases::check_replacement(&to.2)?;
        Ok(fs::renameat(from.0, from.1, to.0, to.1)?)
    }

    pub fn set_mode(&self, path: &str, mode: u32) -> Result<(), Failure> {
        Ok(fs::fchmod(
            self.open_to_change(path, OFlags::RDONLY)?.0,
            permissions(mode),
        )?)
    }

    pub fn set_times(&self, path: &str, read_ms: f64, written_ms: f64) -> Result<(), Failure> {
        // A float-to-integer cast saturates.
        let time = |ms: f64| UNIX_EPOCH + Duration::from_micros((ms * 1e3) as u64);
        let times = FileTimes::new()
            .set_accessed(time(read_ms))
            .set_modified(time(written_ms));
        Ok(self
            .open_to_change(path, OFlags::RDONLY)?
            .0
            .set_times(times)?)
    }
}

/// Where the kernel says that an open file is.
fn real_path(file: &impl AsRawFd) -> Result<PathBuf, Failure> {
    Ok(std::fs::read_link(format!(
        "/proc/self/fd/{}",
        file.as_raw_fd()
    ))?)
}

/// Keeps only the permission bits, so that code can never set setuid or setgid.
fn permissions(mode: u32) -> Mode {
    Mode::from_raw_mode(mode & 0o777)
}

fn encoding_error() -> Failure {
    Failure::new("EILSEQ", "the target of the link is not valid UTF-8")
}

fn escape_error() -> Failure {
    Failure::new("EACCES", "the path points outside the mounted directory")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A worker resolves links itself, so only a compromised worker would send such a path.
    #[test]
    fn paths_cannot_escape_mount() {
        let all = tempfile::tempdir().expect("a directory");
        let (inner, beside) = (all.path().join("inner"), all.path().join("beside"));
        std::fs::create_dir(&inner).expect("a directory");
        std::fs::write(&beside, "kept").expect("a file");
        std::fs::write(inner.join("own"), "own").expect("a file");
        std::os::unix::fs::symlink("..", inner.join("up")).expect("a link");
        let mount = Mount {
            name: "inner".to_owned(),
            directory: inner,
            is_writable: true,
            allowed: Vec::new(),
        };
        let root = Root::open(&mount, &Arc::default()).expect("the directory exists");
        assert_eq!(root.read("own", 1, 9), Ok(b"wn".to_vec()));
        for path in ["../beside", "up/beside", beside.to_str().expect("text")] {
            for tried in [
                root.read(path, 0, 9).map(drop),
                root.stat(path).map(drop),
                root.write(path, None, b"x", &OwnCopies::default()),
                root.make_file(path, 0o644, false),
                root.make_directory(path, 0o755),
                root.rename("own", path),
                root.remove(path, false),
                root.set_mode(path, 0),
            ] {
                assert_eq!(tried, Err(escape_error()), "{path}");
            }
        }
        assert_eq!(
            std::fs::read(beside).expect("the file still exists"),
            b"kept"
        );
    }
}
