//! Removes from a checkout whatever differs from its index, and all caches. The next update restores the rest.

use std::io;

use rustix::fs::FileType;

use super::directory::Directory;
use super::index::{Children, Indexed};

/// How many names are held in memory at once.
const BATCH: usize = 200_000;

/// Reverts the children of a directory. The recursion follows the index, so its depth is bounded.
pub(super) fn revert(
    directory: &Directory,
    children: &mut Children,
    started_ns: i128,
) -> io::Result<()> {
    for (name, child) in children.iter_mut() {
        let name = name.as_str();
        let is_intact = match (&mut *child, directory.status(name)?) {
            (Indexed::Directory(indexed), Some(status)) if status.kind == FileType::Directory => {
                (indexed.mode, indexed.listed) = (Some(status.mode), None);
                revert(
                    &directory.open_directory(name, status.mode)?,
                    &mut indexed.children,
                    started_ns,
                )?;
                true
            }
            (Indexed::File(file), Some(status)) => {
                status.is_unchanged_since(&file.status, started_ns)
            }
            _ => false,
        };
        if !is_intact {
            *child = Indexed::Absent;
        }
    }
    children.retain(|_, child| !matches!(child, Indexed::Absent));
    loop {
        let mut names = directory.names(children.len() + BATCH)?;
        names.retain(|name| !name.to_str().is_ok_and(|name| children.contains_key(name)));
        names.iter().try_for_each(|name| directory.remove(name))?;
        if names.len() < BATCH {
            return Ok(());
        }
    }
}
