//! Finds the changes between two states of a workspace that git would report.

use std::collections::{BTreeMap, BTreeSet};

use ignore::gitignore::{Gitignore, GitignoreBuilder};

use super::copy::DEPENDENCIES;
use super::directory::is_git_path;
use super::{Error, Projects, State};
use crate::workspace::Entry;

/// Maximum total size of the `.gitignore` files that are read.
const IGNORE_BYTES_MAX: u64 = 1 << 20;

/// What git distinguishes of a file's type and mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileKind {
    Regular,
    Executable,
    Link,
}

impl FileKind {
    /// The kind of a regular file with this mode.
    pub fn of_mode(mode: u32) -> Self {
        match mode & 0o100 {
            0 => Self::Regular,
            _ => Self::Executable,
        }
    }

    fn of_entry(entry: &Entry) -> Self {
        match entry.target {
            Some(_) => Self::Link,
            None => Self::of_mode(entry.mode),
        }
    }
}

/// The contents of a file, or the target of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileVersion {
    pub kind: FileKind,
    pub bytes: Vec<u8>,
}

/// A file that was added, changed or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileChange {
    pub path: String,
    pub before: Option<FileVersion>,
    pub after: Option<FileVersion>,
}

/// The rules of a tree's `.gitignore` files, by directory.
#[derive(Default)]
pub(super) struct IgnoreRules(BTreeMap<String, Gitignore>);

impl IgnoreRules {
    pub fn add(&mut self, directory: &str, text: &str) {
        let mut builder = GitignoreBuilder::new("");
        for line in text.lines() {
            // Git also skips a malformed pattern.
            let _ = builder.add_line(None, line);
        }
        let rules = builder.build().unwrap_or_else(|_| Gitignore::empty());
        self.0.insert(directory.to_owned(), rules);
    }

    /// Whether the file or one of its directories is ignored. For each, the nearest file with a matching rule decides.
    pub fn ignores(&self, path: &str) -> bool {
        let slashes: Vec<_> = path.match_indices('/').map(|(at, _)| at).collect();
        let mut ends = slashes.iter().copied().chain([path.len()]).enumerate();
        ends.any(|(depth, end)| {
            let starts = slashes[..depth].iter().rev().map(|at| at + 1).chain([0]);
            let mut verdicts = starts.filter_map(|start| {
                let rules = self.0.get(&path[..start.saturating_sub(1)])?;
                Some(rules.matched(&path[start..end], end < path.len()))
            });
            (verdicts.find(|it| !it.is_none())).is_some_and(|it| it.is_ignore())
        })
    }
}

impl Projects {
    /// Returns the changes in path order. Omits `.git`, linked dependencies, and new files that are ignored.
    pub(super) async fn changes(&self, base: State, head: State) -> Result<Vec<FileChange>, Error> {
        if base == head {
            return Ok(Vec::new());
        }
        let before = Box::pin(self.files.listing(base)).await?;
        let after = Box::pin(self.files.listing(head)).await?;
        let rules = self.ignore_rules(&after).await?;
        let is_linked = |path: &str| {
            let name = path.rsplit_once('/').map_or(path, |(_, name)| name);
            let target = before.get(path).and_then(|it| it.target.as_deref());
            DEPENDENCIES.contains(&name) && target.is_some_and(|it| it.starts_with("/mnt/"))
        };
        let (mut changes, mut bytes) = (Vec::new(), 0_u64);
        for path in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
            let (old, new) = (before.get(path), after.get(path));
            let is_same = old.zip(new).is_some_and(|(old, new)| {
                (FileKind::of_entry(old), &old.target) == (FileKind::of_entry(new), &new.target)
                    && (old.target.is_some() || old.is_stored_like(new))
            });
            if is_same
                || is_git_path(path)
                || is_linked(path)
                || path
                    .match_indices('/')
                    .any(|(at, _)| is_linked(&path[..at]))
                || (old.is_none() && rules.ignores(path))
            {
                continue;
            }
            let sizes = [old, new].map(|it| it.map_or(0, |entry| entry.bytes));
            bytes = bytes.saturating_add(sizes[0].max(sizes[1]));
            if bytes > self.bytes_max {
                let (what, bytes_max) = ("the changed files", self.bytes_max);
                return Err(Error::TooLarge { what, bytes_max });
            }
            let (before, after) = (self.version(old).await?, self.version(new).await?);
            if before != after {
                let path = path.clone();
                changes.push(FileChange {
                    path,
                    before,
                    after,
                });
            }
        }
        Ok(changes)
    }

    async fn version(&self, entry: Option<&Entry>) -> Result<Option<FileVersion>, Error> {
        let Some(entry) = entry else {
            return Ok(None);
        };
        let bytes = match &entry.target {
            Some(target) => target.clone().into_bytes(),
            None => self.files.contents(entry).await?,
        };
        let kind = FileKind::of_entry(entry);
        Ok(Some(FileVersion { kind, bytes }))
    }

    async fn ignore_rules(&self, tree: &BTreeMap<String, Entry>) -> Result<IgnoreRules, Error> {
        let (mut rules, mut bytes_left) = (IgnoreRules::default(), IGNORE_BYTES_MAX);
        for (path, entry) in tree {
            let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
            if name == ".gitignore" && entry.target.is_none() && entry.bytes <= bytes_left {
                bytes_left -= entry.bytes;
                let text = self.files.contents(entry).await?;
                rules.add(directory, &String::from_utf8_lossy(&text));
            }
        }
        Ok(rules)
    }
}
