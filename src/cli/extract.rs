//! Extracts a session's directory on the caller's machine. Untrusted code chose its names and links.

use std::fs::{self, File};
use std::io::{self, Seek as _};
use std::os::unix::fs::symlink;
use std::path::{Component, Path};

use anyhow::{Context as _, ensure};

/// Extracts an archive into `to`. Paths that leave `to` are rejected, and links that may leave it are skipped.
pub fn extract(mut archive: File, to: &Path) -> anyhow::Result<()> {
    archive.rewind()?;
    let mut links = Vec::new();
    for entry in tar::Archive::new(archive).entries()? {
        let mut entry = entry?;
        if let Some(target) = entry.link_name()? {
            let is_symbolic = entry.header().entry_type().is_symlink();
            links.push((entry.path()?.into_owned(), target.into_owned(), is_symbolic));
            continue;
        }
        entry.set_mask(0o022);
        ensure!(
            entry.unpack_in(to)?,
            "the archive from the server contains a path outside the destination directory"
        );
    }
    // Links come last, so that no file is written through one.
    let root = to.canonicalize()?;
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
