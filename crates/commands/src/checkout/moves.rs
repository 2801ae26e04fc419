//! Repeats a run's renames in a live checkout, so that processes keep their open files and working directories.
//!
//! The update that follows lists every name that a rename involves, so a rename that is skipped here becomes a copy.

use std::io;

use rustix::fs::FileType;

use super::conflicts::{Versions, guest_path};
use super::directory::Directory;
use super::index::{Children, Indexed, IndexedDirectory};
use super::tree::{DEPTH_MAX, Move};

/// Renames on the disk and in the index, unless a process has removed the source or put something in the way.
pub(super) fn apply(
    root: &Directory,
    index: &mut Children,
    rename: &Move,
    file_owner: Option<(u32, u32)>,
) -> io::Result<()> {
    let (Some(from), Some(to)) = (split(&rename.from, index), split(&rename.to, index)) else {
        return Ok(());
    };
    if !can_move(index, &from, &to) {
        return Ok(());
    }
    // The source stays open longest, because dropping a directory restores the mode that it had when it was opened.
    let Some(source) = open(root, &from.parents, |_, _| Ok(None))? else {
        return Ok(());
    };
    let create = |parent: &Directory, name: &str| {
        let directory = parent.create_directory(name)?;
        file_owner.map_or(Ok(()), |owner| parent.set_owner(name, owner))?;
        Ok(Some(directory))
    };
    let Some(target) = open(root, &to.parents, create)? else {
        return Ok(());
    };
    if source.rename(from.name, &target, to.name).is_ok() {
        move_in(index, &from, &to);
    }
    Ok(())
}

/// Renames only in two indexes: the one that the run has seen, and the current one. Returns the destination if a process
/// has written there.
pub(super) fn simulate(
    seen: &mut Children,
    current: &mut Children,
    rename: &Move,
) -> Option<String> {
    let (from, to) = split(&rename.from, seen).zip(split(&rename.to, seen))?;
    if !can_move(seen, &from, &to) {
        return None;
    }
    let versions = Versions {
        seen: indexed_children(seen, &to.parents, false).map(|children| &*children),
        current: indexed_children(current, &to.parents, false).map(|children| &*children),
    };
    let is_taken = (versions.current).is_some_and(|children| children.contains_key(to.name));
    let is_conflict = is_taken && versions.differ(to.name);
    move_in(seen, &from, &to);
    if can_move(current, &from, &to) {
        move_in(current, &from, &to);
    }
    is_conflict.then(|| guest_path(&[to.parents.as_slice(), &[to.name]].concat()))
}

fn can_move(index: &mut Children, from: &SplitPath<'_>, to: &SplitPath<'_>) -> bool {
    indexed_children(index, &from.parents, false)
        .and_then(|children| children.get(from.name))
        .is_some_and(|known| {
            let levels = DEPTH_MAX.saturating_sub(to.parents.len());
            !matches!(known, Indexed::Cache)
                && (to.parents.len() <= from.parents.len() || fits(known, levels))
        })
}

fn move_in(index: &mut Children, from: &SplitPath<'_>, to: &SplitPath<'_>) {
    let moved = indexed_children(index, &from.parents, false)
        .and_then(|children| children.remove(from.name));
    if let Some((moved, children)) = moved.zip(indexed_children(index, &to.parents, true)) {
        children.insert(to.name.to_owned(), moved);
    }
}

/// Whether at most `levels` lie below `known`. Renames could otherwise nest the index deeper than the stack allows.
fn fits(known: &Indexed, levels: usize) -> bool {
    let Indexed::Directory(directory) = known else {
        return true;
    };
    let mut children = directory.children.values();
    children.all(|child| levels > 0 && fits(child, levels - 1))
}

struct SplitPath<'a> {
    parents: Vec<&'a str>,
    name: &'a str,
}

/// `None` unless the path names something inside one of the checkout's roots.
fn split<'a>(path: &'a str, index: &Children) -> Option<SplitPath<'a>> {
    let mut parents: Vec<_> = path.split('/').take(DEPTH_MAX + 2).collect();
    let is_plain = |name: &&str| !matches!(*name, "" | "." | "..") && !name.contains('\0');
    let is_valid = parents.len() <= DEPTH_MAX + 1 && parents.iter().all(is_plain);
    let name = parents.pop()?;
    let is_in_root = index.contains_key(*parents.first()?);
    (is_valid && is_in_root).then_some(SplitPath { parents, name })
}

fn open(
    root: &Directory,
    names: &[&str],
    if_missing: impl Fn(&Directory, &str) -> io::Result<Option<Directory>>,
) -> io::Result<Option<Directory>> {
    let mut current = None;
    for name in names {
        let parent = current.as_ref().unwrap_or(root);
        current = match parent.status(*name)? {
            Some(status) if status.kind == FileType::Directory => {
                Some(parent.open_directory(*name, status.mode)?)
            }
            Some(_) => None,
            None => if_missing(parent, name)?,
        };
        if current.is_none() {
            break;
        }
    }
    Ok(current)
}

fn indexed_children<'a>(
    mut children: &'a mut Children,
    names: &[&str],
    may_create: bool,
) -> Option<&'a mut Children> {
    for name in names {
        if may_create && !matches!(children.get(*name), Some(Indexed::Directory(_))) {
            let created = Indexed::Directory(IndexedDirectory::default());
            children.insert((*name).to_owned(), created);
        }
        let Indexed::Directory(directory) = children.get_mut(*name)? else {
            return None;
        };
        children = &mut directory.children;
    }
    Some(children)
}
