//! Covers the protected paths of the mounts in one sandbox, and keeps them covered. Everything here blocks.

use std::ffi::CString;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use common::config::Mount;
use rustix::fs::{AtFlags, StatxAttributes, StatxFlags, statx};
use rustix::io::Errno;
use supervisor::namespaces::{Cover, CoverKind, Init};

use super::launch::STAGE;
use super::types::ExtraMount;
use crate::git::repository;
use crate::protection::{GitCache, Protection, Survey, Surveyor, masked_at};

/// Each cover slows down the start of every command.
const COVERS_MAX: usize = 4096;
/// Maximum number of covers that one periodic check looks at.
const CHECKED_COVERS_MAX: usize = 128;
/// How often a survey is repeated because files moved before they were covered.
const ATTEMPTS_MAX: usize = 8;
const NOTICES_MAX: usize = 10;
/// Git's settings for the repositories in mounts, which `/etc/gitconfig` includes.
pub(super) const GIT_CONFIG_PATH: &str = "/etc/gitconfig-mounts";
const GIT_EXCLUDES_PATH: &str = "/etc/gitignore-mounts";

/// A mount that commands see, and what the node knows about its files.
pub(super) struct GuardedMount {
    name: String,
    root: PathBuf,
    surveyor: Mutex<Surveyor>,
}

impl GuardedMount {
    /// Starts the first walk of each mount, so that it is usually done before the first command.
    pub fn start_all(mounts: &[Mount], resolved: &[ExtraMount]) -> Vec<Arc<Self>> {
        let cache = Arc::<GitCache>::default();
        let guard = |(mount, resolved): (&Mount, &ExtraMount)| {
            let root = resolved.host.clone();
            let protection = Protection::new(mount.clone(), root.clone(), Arc::clone(&cache));
            let guarded = Arc::new(Self {
                name: mount.name.clone(),
                root,
                surveyor: Mutex::new(Surveyor::new(protection)),
            });
            let walked = Arc::clone(&guarded);
            let thread = std::thread::Builder::new().name("mount-survey".to_owned());
            // The first command repeats a walk that has failed, and reports the error.
            drop(thread.spawn(move || walked.surveyor().survey().map(drop)));
            guarded
        };
        mounts.iter().zip(resolved).map(guard).collect()
    }

    fn surveyor(&self) -> MutexGuard<'_, Surveyor> {
        self.surveyor.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn failure(&self, cause: impl std::fmt::Display) -> io::Error {
        let name = &self.name;
        io::Error::other(format!(
            "cannot protect the files of /mnt/{name}: {cause}. An operator can mount a smaller directory, or append \
             `:allow=PATH` to --mount {name}=DIRECTORY, where `.` protects nothing"
        ))
    }
}

/// A host directory as the sandbox gets it.
pub(super) struct View {
    pub mount: ExtraMount,
    /// Its place in the tmpfs.
    pub staged: PathBuf,
}

struct Watched {
    mount: Arc<GuardedMount>,
    views: Vec<View>,
    /// What is covered. A hook or setting that this lacks is new.
    survey: Survey,
}

/// The protection of one sandbox.
pub(super) struct MountGuard {
    mounts: Vec<Watched>,
    hidden_directories: Vec<String>,
    switches_user: bool,
    /// The staged paths of the covers.
    wanted: Vec<(PathBuf, CoverKind)>,
    next_checked: usize,
    next_number: u64,
    notices: Vec<String>,
}

impl MountGuard {
    /// Surveys the mounts of which the sandbox sees any part.
    pub fn new(
        all: &[Arc<GuardedMount>],
        mut views: Vec<View>,
        hidden_directories: &[String],
        switches_user: bool,
    ) -> io::Result<Self> {
        let mut mounts = Vec::new();
        for mount in all {
            let guest = format!("/mnt/{}", mount.name);
            let is_part = |view: &mut View| {
                Path::new(&view.mount.guest).starts_with(&guest)
                    && view.mount.host.starts_with(&mount.root)
                    && !hidden_directories.contains(&view.mount.guest)
            };
            let views: Vec<_> = views.extract_if(.., is_part).collect();
            if !views.is_empty() {
                let survey = mount.surveyor().survey();
                mounts.push(Watched {
                    survey: survey.map_err(|error| mount.failure(error))?,
                    mount: Arc::clone(mount),
                    views,
                });
            }
        }
        let mut guard = Self {
            mounts,
            hidden_directories: hidden_directories.to_vec(),
            switches_user,
            wanted: Vec::new(),
            next_checked: 0,
            next_number: 0,
            notices: Vec::new(),
        };
        guard.locate_covers()?;
        Ok(guard)
    }

    pub fn is_empty(&self) -> bool {
        self.mounts.is_empty()
    }

    fn locate_covers(&mut self) -> io::Result<()> {
        self.wanted.clear();
        for watched in &self.mounts {
            for view in &watched.views {
                for (path, kind) in &watched.survey.covers {
                    let relative = match path.strip_prefix(&view.mount.host) {
                        Ok(relative) => relative,
                        Err(_) if *kind == CoverKind::Pinned => continue,
                        Err(_) if view.mount.host.starts_with(path) => Path::new(""),
                        Err(_) => continue,
                    };
                    // A list of mounts must not name the files of a hidden project.
                    let guest = Path::new(&view.mount.guest);
                    let is_hidden = self.hidden_directories.iter().any(|hidden| {
                        guest.join(relative).starts_with(hidden) && !guest.starts_with(hidden)
                    });
                    if !is_hidden {
                        let staged = view.staged.iter().chain(relative).collect();
                        self.wanted.push((staged, *kind));
                    }
                }
            }
            if self.wanted.len() > COVERS_MAX {
                let cause = format!("more than {COVERS_MAX} of them need protection");
                return Err(watched.mount.failure(cause));
            }
        }
        Ok(())
    }

    fn numbered(&mut self, wanted: Vec<(PathBuf, CoverKind)>) -> io::Result<Vec<Cover>> {
        let mut covers = Vec::new();
        for (path, kind) in wanted {
            self.next_number += 1;
            let masked = (kind == CoverKind::Masked).then(|| self.masked(&path));
            let (kind, contents) = match masked {
                Some(Some(contents)) => (kind, contents),
                // The file itself follows the host's changes in place.
                Some(None) => (CoverKind::ReadOnly, Vec::new()),
                None => (kind, Vec::new()),
            };
            covers.push(Cover {
                path: CString::new(path.as_os_str().as_bytes())?,
                kind,
                contents,
                number: self.next_number,
            });
        }
        Ok(covers)
    }

    /// The contents for a staged file of git's settings, if it has credentials at the moment.
    fn masked(&self, staged: &Path) -> Option<Vec<u8>> {
        let mut views = self.mounts.iter().flat_map(|watched| &watched.views);
        let host: PathBuf = views.find_map(|view| {
            let relative = staged.strip_prefix(&view.staged).ok()?;
            Some(view.mount.host.iter().chain(relative).collect())
        })?;
        masked_at(&host)
    }

    /// The covers for the start, and the staged directories that may get more.
    pub fn plan(&mut self) -> io::Result<(Vec<Cover>, Vec<CString>)> {
        let views = self.mounts.iter().flat_map(|watched| &watched.views);
        let coverable = views.map(|view| CString::new(view.staged.as_os_str().as_bytes()));
        let coverable = coverable.collect::<Result<_, _>>()?;
        Ok((self.numbered(self.wanted.clone())?, coverable))
    }

    /// Files that keep git from trying to read the `.env` files, as pairs of a path and the contents.
    pub fn git_files(&self) -> Vec<(&'static str, String)> {
        let (mut excludes, mut is_any_tracked) = (String::new(), false);
        let surveys = self.mounts.iter().map(|watched| &watched.survey);
        for secret in surveys.flat_map(|survey| &survey.secrets) {
            let mut trees = secret.ancestors().skip(1);
            if self.hidden_directories.is_empty()
                && let Some((tree, directory)) =
                    trees.find_map(|tree| Some((tree, repository::git_directory(tree)?)))
                && let Some(path) = secret.strip_prefix(tree).ok().and_then(Path::to_str)
                && !path.contains(['\n', '\\', '*', '?', '['])
            {
                excludes += &format!("/{path}\n");
                is_any_tracked |= self.is_tracked(secret, tree, &directory);
            }
        }
        if excludes.is_empty() {
            return Vec::new();
        }
        let mut config = format!("[core]\n\texcludesFile = {GIT_EXCLUDES_PATH}\n");
        if is_any_tracked {
            // A placeholder has only the size and the modification time of its file.
            config += "\tcheckStat = minimal\n\ttrustctime = false\n";
        }
        vec![(GIT_CONFIG_PATH, config), (GIT_EXCLUDES_PATH, excludes)]
    }

    fn is_tracked(&self, secret: &Path, tree: &Path, git_directory: &Path) -> bool {
        let mut mounts = self.mounts.iter().map(|watched| &watched.mount);
        let mount = mounts.find(|mount| secret.starts_with(&mount.root));
        mount.is_some_and(|mount| mount.surveyor().is_tracked(secret, tree, git_directory))
    }

    /// Makes sure that every cover is in place, although files may have moved since the survey.
    pub fn confirm(&mut self, init: &Init, scratch: &OwnedFd) -> io::Result<()> {
        for _ in 0..ATTEMPTS_MAX {
            if self.restore(init, scratch, 0..self.wanted.len())? {
                return Ok(());
            }
            for watched in &mut self.mounts {
                let survey = watched.mount.surveyor().survey();
                watched.survey = survey.map_err(|error| watched.mount.failure(error))?;
            }
            self.locate_covers()?;
        }
        Err(io::Error::other(
            "the protected files of a mount keep moving; retry when they have settled",
        ))
    }

    /// Covers again the files that the host has replaced, which removes their covers. Call this periodically.
    pub fn check(&mut self, init: &Init, scratch: &OwnedFd) -> io::Result<()> {
        let count = self.wanted.len();
        let start = Some(self.next_checked).filter(|start| *start < count);
        let start = start.unwrap_or(0);
        self.next_checked = count.min(start + CHECKED_COVERS_MAX);
        self.restore(init, scratch, start..self.next_checked)
            .map(drop)
    }

    /// Adds the missing covers in a range. Returns whether all of its paths still exist.
    fn restore(
        &mut self,
        init: &Init,
        scratch: &OwnedFd,
        range: std::ops::Range<usize>,
    ) -> io::Result<bool> {
        let (mut missing, mut is_complete) = (Vec::new(), true);
        for cover in &self.wanted[range] {
            match is_covered(scratch, &cover.0) {
                Ok(true) | Err(Errno::ACCESS) => {}
                Ok(false) => missing.push(cover.clone()),
                Err(_) => is_complete = false,
            }
        }
        if !missing.is_empty() {
            let covers = self.numbered(missing.clone())?;
            init.cover(STAGE, self.switches_user, &covers)?;
            for (path, _) in missing {
                match is_covered(scratch, &path) {
                    Ok(true) => {}
                    // The user of commands cannot reach it either, so do not try at every check.
                    Ok(false) if self.switches_user => {
                        self.wanted.retain(|(wanted, _)| *wanted != path);
                    }
                    _ => is_complete = false,
                }
            }
        }
        Ok(is_complete)
    }

    /// Disables the hooks and settings that have appeared since the last call. If the sandbox continues, also call
    /// [`Self::confirm`].
    pub fn sweep(&mut self) -> io::Result<()> {
        for watched in &mut self.mounts {
            let swept = watched.mount.surveyor().sweep(&watched.survey);
            let (survey, notices) = swept.map_err(|error| watched.mount.failure(error))?;
            watched.survey = survey;
            for notice in notices {
                tracing::warn!(notice, "a mount changed while a command ran");
                // The notice could name a hidden project.
                if self.notices.len() < NOTICES_MAX && self.hidden_directories.is_empty() {
                    self.notices.push(notice);
                }
            }
        }
        self.locate_covers()
    }

    /// Records that the protection has failed, which ends the sandbox.
    pub fn report(&mut self, error: &io::Error) {
        tracing::warn!(%error, "cannot protect a mount");
        let notice = format!("the sandbox ended because its mounts lost their protection: {error}");
        self.notices.push(notice);
    }

    pub fn take_notices(&mut self) -> Vec<String> {
        std::mem::take(&mut self.notices)
    }
}

/// Whether a staged path is a mount point in the sandbox's outer namespace.
fn is_covered(scratch: &OwnedFd, staged: &Path) -> Result<bool, Errno> {
    let relative: PathBuf = staged.iter().skip(2).collect();
    let flags = AtFlags::SYMLINK_NOFOLLOW;
    let status = statx(scratch, relative.as_path(), flags, StatxFlags::empty())?;
    Ok(status.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}
