//! The mount points and leftover files in a command's `/tmp` and home directory.
//!
//! Everything here runs while no process of the command is alive, so a path cannot change after it was checked.

use std::ffi::OsStr;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{Dir, Mode, OFlags, openat};

use super::layout::HOME;
use super::package_managers::is_tool_leftover;
use crate::checkout;

/// Each directory's path in the sandbox, and its name in a checkout. In the tmpfs, its name is its index here.
pub(super) const DIRECTORIES: [(&str, &str); 2] = [("/tmp", checkout::TMP), (HOME, checkout::HOME)];
/// Maximum number of discarded paths that are reported for one directory.
const DISCARDED_PATHS_MAX: usize = 4;

/// The paths that bubblewrap creates. Dropping this value removes them from the persistent directories, so that they
/// do not become files of the session.
pub(super) struct MountPoints {
    destinations: Vec<PathBuf>,
    /// The host paths that did not exist before the command, sorted.
    created: Vec<PathBuf>,
}

impl MountPoints {
    /// Reads the destinations from bubblewrap's NUL-terminated mount options.
    ///
    /// Fails if a session's symbolic link is on the way to one. Bubblewrap would follow it while it can still reach
    /// the host's files.
    pub fn check(options: &[u8], persistent_root: Option<&Path>) -> io::Result<Self> {
        let destinations = destinations(options);
        let mut created = Vec::new();
        if let Some(root) = persistent_root {
            for (guest, name) in DIRECTORIES {
                for destination in &destinations {
                    if let Ok(relative) = destination.strip_prefix(guest) {
                        created.extend(missing_paths(root.join(name), guest.into(), relative)?);
                    }
                }
            }
        }
        created.sort();
        created.dedup();
        Ok(Self {
            destinations,
            created,
        })
    }

    /// The destinations that did not exist before, as the sandbox names them. `persistent_root` must be canonical.
    pub fn created_destinations(&self, persistent_root: &Path) -> Vec<String> {
        let mut paths = Vec::new();
        for (guest, name) in DIRECTORIES {
            for destination in &self.destinations {
                if let Ok(relative) = destination.strip_prefix(guest)
                    && self
                        .created
                        .contains(&persistent_root.join(name).join(relative))
                {
                    paths.push(destination.to_string_lossy().into_owned());
                }
            }
        }
        paths
    }

    /// The first few names that the command has left in the directories of the tmpfs `scratch`.
    pub fn discarded_paths(&self, scratch: &OwnedFd) -> Vec<String> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let is_mount_point = |path: &str| {
            self.destinations
                .iter()
                .any(|destination| destination.starts_with(path))
        };
        let mut paths = Vec::new();
        for (index, (guest, _)) in DIRECTORIES.into_iter().enumerate() {
            let directory =
                openat(scratch, index.to_string(), flags, Mode::empty()).and_then(Dir::new);
            let entries = directory.into_iter().flatten().map_while(Result::ok);
            let found = entries
                .filter(|entry| !matches!(entry.file_name().to_bytes(), b"." | b".."))
                .map(|entry| format!("{guest}/{}", entry.file_name().to_string_lossy()))
                .filter(|path| !is_mount_point(path) && !is_tool_leftover(path));
            paths.extend(found.take(DISCARDED_PATHS_MAX));
        }
        paths.sort();
        paths
    }
}

impl Drop for MountPoints {
    fn drop(&mut self) {
        for path in self.created.iter().rev() {
            // The command may have replaced an ancestor with a link.
            let is_direct = path
                .parent()
                .is_some_and(|parent| parent.canonicalize().is_ok_and(|real| real == parent));
            if is_direct && let Ok(metadata) = path.symlink_metadata() {
                // A directory in which the command has put files stays.
                if metadata.is_dir() {
                    let _ = fs::remove_dir(path);
                } else if metadata.is_symlink() || metadata.len() == 0 {
                    let _ = fs::remove_file(path);
                }
            }
        }
    }
}

fn destinations(options: &[u8]) -> Vec<PathBuf> {
    let mut words = options.split(|byte| *byte == 0);
    let mut destinations = Vec::new();
    while let Some(word) = words.next() {
        let destination = match word {
            b"--bind" | b"--ro-bind" | b"--symlink" | b"--file" => words.nth(1),
            b"--tmpfs" | b"--dir" => words.next(),
            _ => None,
        };
        destinations.extend(destination.map(|path| PathBuf::from(OsStr::from_bytes(path))));
    }
    destinations
}

/// The paths from the directory `host` to `relative` that do not exist. Commands see that directory as `guest`.
fn missing_paths(
    mut host: PathBuf,
    mut guest: PathBuf,
    relative: &Path,
) -> io::Result<Vec<PathBuf>> {
    let mut missing = Vec::new();
    for name in relative {
        host.push(name);
        guest.push(name);
        let reason = match host.symlink_metadata() {
            Ok(metadata) if metadata.is_symlink() => "it is a symbolic link".to_owned(),
            Ok(_) => continue,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                missing.push(host.clone());
                continue;
            }
            Err(error) => error.to_string(),
        };
        return Err(io::Error::other(format!(
            "the sandbox needs the path {} for a mount ({reason}); remove the session's file with node:fs",
            guest.display()
        )));
    }
    Ok(missing)
}
