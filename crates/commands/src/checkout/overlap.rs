//! Compares the changes of commands that ran at the same time, each in a checkout of its own.

use std::collections::BTreeMap;

use super::Changes;
use super::conflicts::{CONFLICTS_MAX, guest_path};
use super::tree::{EntryKind, Tree};

/// What a command has left under a name. Two commands can both do the same, unless that is a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change {
    Directory,
    Nothing,
    EmptyFile,
    Write,
}

/// The names that commands have changed, with their ancestors.
#[derive(Clone, Debug, Default)]
pub struct ChangedNames(BTreeMap<String, (Change, ChangedNames)>);

impl ChangedNames {
    /// Adds the result of a scan.
    pub fn add(&mut self, tree: &Tree) {
        let mut entries = tree.entries.iter().peekable();
        self.add_children(&mut entries, 0);
    }

    fn add_children(
        &mut self,
        entries: &mut std::iter::Peekable<std::slice::Iter<'_, super::Entry>>,
        depth: usize,
    ) {
        while let Some(entry) = entries.next_if(|entry| entry.depth == depth) {
            let change = change_of(&entry.kind);
            let (known, below) = self
                .0
                .entry(entry.name.clone())
                .or_insert_with(|| (change, Self::default()));
            if *known != change {
                *known = Change::Write;
            }
            below.add_children(entries, depth + 1);
        }
    }

    /// Whether no name has changed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn change_of(kind: &EntryKind) -> Change {
    match kind {
        EntryKind::Directory { .. } => Change::Directory,
        EntryKind::Removed {} => Change::Nothing,
        EntryKind::File(file) if file.size == 0 => Change::EmptyFile,
        _ => Change::Write,
    }
}

impl Changes {
    /// The first few paths that these changes have in common with those of commands that ended meanwhile.
    ///
    /// Even `git status` rewrites the index, to store the files' status. Such a change is dropped instead.
    pub fn reconcile(&mut self, others: &ChangedNames) -> Vec<String> {
        let mut conflicts = Vec::new();
        let mut dropped = Vec::new();
        let mut path = Vec::new();
        let mut levels = vec![Some(others)];
        for (position, entry) in self.tree.entries.iter().enumerate() {
            path.truncate(entry.depth);
            path.push(entry.name.as_str());
            levels.truncate(entry.depth + 1);
            let parent = levels.last().copied().flatten();
            let other = parent.and_then(|parent| parent.0.get(&entry.name));
            levels.push(other.map(|(_, below)| below));
            let change = change_of(&entry.kind);
            if other.is_none_or(|(other, _)| *other == change && change != Change::Write) {
                continue;
            }
            if self.is_git_refresh(position, &path) {
                dropped.push(position);
            } else if conflicts.len() < CONFLICTS_MAX {
                conflicts.push(guest_path(&path));
            }
        }
        for position in dropped.into_iter().rev() {
            self.tree.entries.remove(position);
            self.replaced.retain(|replaced| replaced.entry != position);
            for replaced in &mut self.replaced {
                replaced.entry -= usize::from(replaced.entry > position);
            }
        }
        conflicts
    }

    /// Whether an entry is an index that has kept its size, and is the only change in its repository.
    fn is_git_refresh(&self, position: usize, path: &[&str]) -> bool {
        let entries = &self.tree.entries;
        let depth = entries[position].depth;
        let EntryKind::File(file) = &entries[position].kind else {
            return false;
        };
        path.ends_with(&[".git", "index"])
            && entries[position - 1].depth < depth
            && entries
                .get(position + 1)
                .is_none_or(|next| next.depth < depth)
            && (self.replaced.iter())
                .any(|replaced| replaced.entry == position && replaced.size == file.size)
    }
}
