//! Opens the directories that a repository names, if the operator allows them. All functions block.

use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use common::config::{Config, ProjectAccess};
use runs::diff::FileKind;
use rustix::fs::{self, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;

use super::HistoryProblem;
use crate::projects::directory::{self, Occupant};
use crate::projects::repository::INDEX_BYTES_MAX;

/// Where one caller's history may come from, and how large it may be.
#[derive(Clone)]
pub(crate) struct HistoryPolicy {
    pub(super) projects: PathBuf,
    pub(super) access: Option<ProjectAccess>,
    pub(super) directories: Vec<PathBuf>,
    pub(super) bytes_max: u64,
}

impl HistoryPolicy {
    /// Without `access`, all projects are readable.
    pub fn new(config: &Config, access: Option<ProjectAccess>) -> Self {
        let projects = config.run.workspace.projects_directory();
        Self {
            projects: projects.map(Path::to_owned).unwrap_or_default(),
            access,
            directories: config.agents.git_directories.clone(),
            bytes_max: config.agents.history_mb << 20,
        }
    }

    /// Opens the directory that a line in a file of `parent` names.
    pub(super) fn open(&self, parent: &Path, line: &[u8]) -> Result<GitDirectory, HistoryProblem> {
        let named = parent.join(OsStr::from_bytes(line.trim_ascii()));
        let path = named
            .canonicalize()
            .map_err(|error| with_path(&named, error))?;
        let projects = self.projects.canonicalize()?;
        if self
            .access
            .as_ref()
            .is_some_and(|access| !access.allows_path(&projects, &path))
        {
            return Err(HistoryProblem::Restricted);
        }
        let is_in_project = path != projects && path.starts_with(&projects);
        let mut allowed = self
            .directories
            .iter()
            .filter_map(|directory| directory.canonicalize().ok());
        if !is_in_project && !allowed.any(|directory| path.starts_with(directory)) {
            return Err(HistoryProblem::Outside {
                path,
                allowed: self.directories.clone(),
            });
        }
        // The checked path has no links, so one that has appeared since is refused.
        let flags = OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = fs::openat2(
            fs::CWD,
            &path,
            flags,
            Mode::empty(),
            ResolveFlags::NO_SYMLINKS,
        );
        let root = Arc::new(root.map_err(|errno| with_path(&path, errno.into()))?);
        Ok(GitDirectory { path, root })
    }
}

fn with_path(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// An allowed directory. No access beneath it follows a link.
#[derive(Clone)]
pub(super) struct GitDirectory {
    pub path: PathBuf,
    pub root: Arc<OwnedFd>,
}

impl GitDirectory {
    /// Reads a file. One that does not exist is empty.
    pub fn read(&self, name: &str) -> io::Result<Bytes> {
        let error = match directory::read(&self.root, name, INDEX_BYTES_MAX) {
            Ok(Occupant::Nothing) => return Ok(Bytes::new()),
            Ok(Occupant::File(file)) if file.kind != FileKind::Link => return Ok(file.bytes),
            Ok(_) => io::Error::other("it is too large or not a regular file"),
            Err(error) => error,
        };
        Err(with_path(&self.path.join(name), error))
    }

    /// Lists a directory in order. One that does not exist is empty.
    pub fn names(&self, name: &str) -> io::Result<Vec<String>> {
        let opened = directory::open_beneath(&self.root, name, OFlags::DIRECTORY);
        match opened.and_then(|opened| directory::entries(&opened)) {
            Ok(mut names) => {
                names.sort();
                Ok(names)
            }
            Err(Errno::NOENT) => Ok(Vec::new()),
            Err(errno) => Err(with_path(&self.path.join(name), errno.into())),
        }
    }

    /// The status of a name that was just listed.
    pub fn stat(&self, name: &str) -> io::Result<fs::Stat> {
        let found = directory::stat(&self.root, name).and_then(|stat| stat.ok_or(Errno::NOENT));
        found.map_err(|errno| with_path(&self.path.join(name), errno.into()))
    }
}
