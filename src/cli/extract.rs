//! Writes a session's files on the caller's machine. Untrusted code chose their names, modes and links.

use std::fs::{self, File, Permissions};
use std::io::{self, Seek as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _, symlink};
use std::path::{Component, Path};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, ensure};
use axum::http::HeaderMap;
use axum::http::header::LAST_MODIFIED;
use wire::FILE_MODE;

/// A download is never writable by other users, and never setuid, setgid or sticky.
const MODE_MASK: u32 = 0o7022;

/// The mode and modification time of a download, as far as the server has reported them.
pub struct FileAttributes {
    mode: Option<u32>,
    modified: Option<SystemTime>,
}

impl FileAttributes {
    pub fn of_response(headers: &HeaderMap) -> Self {
        let text = |name: &str| headers.get(name)?.to_str().ok();
        Self {
            mode: text(FILE_MODE).and_then(|mode| u32::from_str_radix(mode, 8).ok()),
            modified: text(LAST_MODIFIED.as_str())
                .and_then(|date| httpdate::parse_http_date(date).ok()),
        }
    }

    fn of_entry(header: &tar::Header) -> Self {
        let since_epoch = header.mtime().ok().map(Duration::from_secs);
        Self {
            mode: header.mode().ok(),
            modified: since_epoch.and_then(|time| UNIX_EPOCH.checked_add(time)),
        }
    }

    /// Creates or truncates a file. A new one has its mode from the start, so that private contents stay private.
    pub fn create(&self, path: &Path) -> io::Result<File> {
        let mode = self.mode.map_or(0o666, |mode| mode & !MODE_MASK);
        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(mode);
        // An earlier download may have left a read-only file.
        if fs::symlink_metadata(path).is_ok_and(|old| old.is_file() && old.permissions().readonly())
        {
            fs::remove_file(path)?;
        }
        options.open(path)
    }

    /// Sets the attributes after the last write. Not every file system or owner allows that, so a failure only warns.
    pub fn apply(&self, file: &File, path: &Path) {
        if let Err(error) = self.try_apply(file) {
            eprintln!("mcp-v8: warning: can't set the mode and time of {path:?}: {error}");
        }
    }

    fn try_apply(&self, file: &File) -> io::Result<()> {
        let kind = file.metadata()?.file_type();
        // The destination may be a device or a pipe, such as /dev/null.
        if !kind.is_file() && !kind.is_dir() {
            return Ok(());
        }
        if let Some(modified) = self.modified {
            file.set_modified(modified)?;
        }
        match self.mode {
            Some(mode) => file.set_permissions(Permissions::from_mode(mode & !MODE_MASK)),
            None => Ok(()),
        }
    }
}

/// Extracts an archive into `to`. Paths that leave `to` are rejected, and links that may leave it are skipped.
pub fn extract(mut archive: File, to: &Path) -> anyhow::Result<()> {
    archive.rewind()?;
    let root = to.canonicalize()?;
    let mut links = Vec::new();
    let mut directories = Vec::new();
    for entry in tar::Archive::new(archive).entries()? {
        let mut entry = entry?;
        if let Some(target) = entry.link_name()? {
            let is_symbolic = entry.header().entry_type().is_symlink();
            links.push((entry.path()?.into_owned(), target.into_owned(), is_symbolic));
            continue;
        }
        entry.set_mask(MODE_MASK);
        ensure!(
            entry.unpack_in(to)?,
            "the archive from the server contains a path outside the destination directory"
        );
        if entry.header().entry_type().is_dir() {
            let path = to.join(entry.path()?).canonicalize()?;
            if !path.starts_with(&root) {
                continue;
            }
            // Until its files are written, even a read-only directory must be writable.
            let mut permissions = fs::metadata(&path)?.permissions();
            if permissions.mode() & 0o700 != 0o700 {
                permissions.set_mode(permissions.mode() | 0o700);
                fs::set_permissions(&path, permissions)?;
            }
            directories.push((path, FileAttributes::of_entry(entry.header())));
        }
    }
    // Links come last, so that no file is written through one.
    for (path, target, is_symbolic) in links {
        let link = root.join(&path);
        if is_symbolic && stays_inside(&root, &link, &target) {
            replace_with_link(&link, &target)
                .with_context(|| format!("can't create the link {link:?}"))?;
        } else {
            eprintln!(
                "mcp-v8: skipping {path:?} because it is a link that may lead outside the copied directory"
            );
        }
    }
    // Creating an entry changes the time of its directory, and a parent's mode may bar access to its children.
    for (path, attributes) in directories.iter().rev() {
        attributes.apply(&File::open(path)?, path);
    }
    Ok(())
}

/// Accepts `..` only at the start of a target, because after a name that is itself a link it could lead anywhere.
fn stays_inside(root: &Path, link: &Path, target: &Path) -> bool {
    let Some(Ok(mut reached)) = link.parent().map(Path::canonicalize) else {
        return false;
    };
    let mut has_descended = false;
    reached.starts_with(root)
        && target.components().all(|component| {
            match component {
                Component::CurDir => {}
                Component::ParentDir if !has_descended => {
                    reached.pop();
                }
                Component::Normal(name) => {
                    has_descended = true;
                    reached.push(name);
                }
                _ => return false,
            }
            // The destination may already have links of its own.
            reached
                .canonicalize()
                .as_ref()
                .unwrap_or(&reached)
                .starts_with(root)
        })
}

fn replace_with_link(link: &Path, target: &Path) -> io::Result<()> {
    match fs::remove_file(link) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => symlink(target, link),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_links_that_stay_inside() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap().join("root");
        fs::create_dir_all(root.join("a/b")).unwrap();
        symlink("../..", root.join("a/b/top")).unwrap();
        symlink("..", root.join("outside")).unwrap();
        for (link, target, expected) in [
            ("a/link", "../a/b", true),
            ("a/link", "./missing/file", true),
            ("a/b/link", "../..", true),
            ("a/link", "../..", false),
            ("link", "../root/a", false),
            ("link", "/workspace/a", false),
            ("link", "a/b/top/..", false),
            ("link", "later/../a", false),
            ("a/b/top/link", "..", false),
            ("link", "outside/file", false),
            ("outside/link", "root", false),
            ("../link", "root", false),
        ] {
            assert_eq!(
                stays_inside(&root, &root.join(link), Path::new(target)),
                expected,
                "{link} -> {target}"
            );
        }
    }
}
