//! Lists a project's files without following links. All functions block.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use runs::run::VENV_MARKER;
use rustix::fs::{self, AtFlags, FileType};
use rustix::io::Errno;

use crate::projects::Error;
use crate::projects::directory::{
    ProjectDirectory, is_absent, is_git_path, is_staging_path, parents,
};
use crate::projects::ignore::{PathFilter, WorkspaceRules};

/// Each entry counts as at least this size, so that a size limit also bounds their number.
const ENTRY_BYTES_MIN: u64 = 512;
pub(super) const NS_PER_SEC: i128 = 1_000_000_000;

/// A name in a project.
#[derive(Clone, Debug)]
pub(super) struct ProjectEntry {
    pub path: String,
    pub kind: Kind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Directory,
    File(FileStatus),
    Link {
        target: String,
    },
    /// A workspace cannot hold the name or the link's target.
    NotUtf8 {
        is_directory: bool,
    },
}

/// The part of a file's status that changes with its contents or mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileStatus {
    pub bytes: u64,
    pub inode: u64,
    pub modified_ns: i128,
    pub changed_ns: i128,
}

impl ProjectEntry {
    pub fn is_directory(&self) -> bool {
        matches!(
            self.kind,
            Kind::Directory | Kind::NotUtf8 { is_directory: true }
        )
    }

    /// The size that counts towards limits.
    pub fn bytes(&self) -> u64 {
        match &self.kind {
            Kind::File(status) => status.bytes.max(ENTRY_BYTES_MIN),
            _ => ENTRY_BYTES_MIN,
        }
    }
}

/// Splits a path into its directory, which is empty for the root, and its name.
pub(super) fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

/// Lists a directory, except for special files, `.git`, and whatever is deleted meanwhile. The root is `.`.
pub(super) fn list(
    project: &ProjectDirectory,
    directory: &str,
) -> Result<Vec<ProjectEntry>, Errno> {
    let handle = match project.open_directory(directory) {
        Err(errno) if is_absent(errno) => return Ok(Vec::new()),
        opened => opened?,
    };
    let mut entries = Vec::new();
    for entry in fs::Dir::read_from(&handle)? {
        let entry = entry?;
        let raw_name = entry.file_name();
        let name = raw_name.to_string_lossy();
        let path = match directory {
            "." => name.to_string(),
            _ => format!("{directory}/{name}"),
        };
        if matches!(&*name, "." | "..") || is_git_path(&name) || is_staging_path(&path) {
            continue;
        }
        let stat = match fs::statat(&handle, raw_name, AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT) => continue,
            found => found?,
        };
        let mut kind = match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory => Kind::Directory,
            FileType::RegularFile => Kind::File(FileStatus {
                bytes: stat.st_size.unsigned_abs(),
                inode: stat.st_ino,
                modified_ns: i128::from(stat.st_mtime) * NS_PER_SEC
                    + i128::from(stat.st_mtime_nsec),
                changed_ns: i128::from(stat.st_ctime) * NS_PER_SEC + i128::from(stat.st_ctime_nsec),
            }),
            FileType::Symlink => match fs::readlinkat(&handle, raw_name, Vec::new())?.into_string()
            {
                Ok(target) => Kind::Link { target },
                Err(_) => Kind::NotUtf8 {
                    is_directory: false,
                },
            },
            _ => continue,
        };
        if raw_name.to_str().is_err() {
            let is_directory = kind == Kind::Directory;
            kind = Kind::NotUtf8 { is_directory };
        }
        entries.push(ProjectEntry { path, kind });
    }
    Ok(entries)
}

/// A project as git sees it. The entries are ordered by path.
#[derive(Default)]
pub(super) struct ProjectListing {
    /// The entries that are not ignored or are in git's index.
    pub tracked: Vec<ProjectEntry>,
    /// The outermost ignored entries.
    pub ignored: Vec<ProjectEntry>,
    pub tracked_bytes: u64,
    /// The working trees of other repositories, except submodules.
    pub nested_repositories: Vec<String>,
}

impl ProjectListing {
    pub fn read(project: &ProjectDirectory, bytes_max: u64) -> Result<Self, Error> {
        let mut filter = PathFilter::new(Some(project), WorkspaceRules::default())?;
        let mut listing = Self::default();
        let mut directories = vec![".".to_owned()];
        while let Some(directory) = directories.pop() {
            let entries =
                list(project, &directory).map_err(|errno| Error::io(&directory, errno))?;
            // Before Python 3.13, a virtual environment does not ignore itself, and many projects have no rule for it.
            if directory != "."
                && is_only_venv(&entries)
                && !filter.has_indexed_files(Path::new(&directory))?
            {
                listing.ignored.extend(
                    listing
                        .tracked
                        .extract_if(.., |entry| entry.path == directory),
                );
                continue;
            }
            for entry in entries {
                if !filter.includes(Path::new(&entry.path), entry.is_directory())? {
                    listing.ignored.push(entry);
                    continue;
                }
                if matches!(entry.kind, Kind::NotUtf8 { .. }) {
                    return Err(Error::io(
                        &entry.path,
                        io::Error::other("the name is not UTF-8"),
                    ));
                }
                listing.tracked_bytes = listing.tracked_bytes.saturating_add(entry.bytes());
                if listing.tracked_bytes > bytes_max {
                    let what = "the project's files";
                    return Err(Error::TooLarge { what, bytes_max });
                }
                if entry.is_directory() {
                    directories.push(entry.path.clone());
                    if filter.is_nested_repository(Path::new(&entry.path))? {
                        listing.nested_repositories.push(entry.path.clone());
                    }
                }
                listing.tracked.push(entry);
            }
        }
        sort(&mut listing.tracked);
        listing.collapse_self_ignoring();
        sort(&mut listing.ignored);
        Ok(listing)
    }

    /// Treats a directory as ignored if its own `.gitignore` hides all of it. Given an empty copy, a tool such as
    /// pytest would not write that file again.
    fn collapse_self_ignoring(&mut self) {
        let directories: BTreeSet<String> = self
            .ignored
            .iter()
            .filter_map(|entry| entry.path.strip_suffix("/.gitignore"))
            .filter(|directory| !self.has_tracked_files(directory))
            .map(str::to_owned)
            .collect();
        if directories.is_empty() {
            return;
        }
        let is_outside =
            |entry: &ProjectEntry| !parents(&entry.path).any(|parent| directories.contains(parent));
        self.ignored.retain(is_outside);
        self.tracked.retain(is_outside);
        self.ignored.extend(
            self.tracked
                .extract_if(.., |entry| directories.contains(&entry.path)),
        );
    }

    /// Whether a directory holds a tracked file or link, at any depth.
    pub fn has_tracked_files(&self, directory: &str) -> bool {
        let prefix = format!("{directory}/");
        let start = self.tracked.partition_point(|entry| entry.path < prefix);
        self.tracked[start..]
            .iter()
            .take_while(|entry| entry.path.starts_with(&prefix))
            .any(|entry| !entry.is_directory())
    }
}

/// Whether a directory holds a virtual environment and no sources, which `python -m venv .` would mix with it.
fn is_only_venv(entries: &[ProjectEntry]) -> bool {
    let names = || entries.iter().map(|entry| split(&entry.path).1);
    names().any(|name| name == VENV_MARKER)
        && names().all(|name| {
            matches!(
                name,
                VENV_MARKER | "bin" | "etc" | "include" | "lib" | "lib64" | "man" | "share"
            )
        })
}

pub(super) fn sort(entries: &mut [ProjectEntry]) {
    entries.sort_unstable_by(|left, right| left.path.cmp(&right.path));
}

/// Lists the paths of the files and links that are not ignored or are in git's index, in order.
pub(in crate::projects) fn tracked_paths(
    project: &ProjectDirectory,
    bytes_max: u64,
) -> Result<Vec<String>, Error> {
    let entries = ProjectListing::read(project, bytes_max)?
        .tracked
        .into_iter();
    Ok(entries
        .filter(|entry| !entry.is_directory())
        .map(|entry| entry.path)
        .collect())
}
