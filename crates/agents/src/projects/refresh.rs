//! Merges a project's later edits into a workspace, and into the base of its diff. Nothing here changes either one.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};
use base::erased::boxed;
use common::util::hex;
use runs::diff::{FileChange, FileKind, FileVersion, Listing, is_unchanged};
use runs::files::{FileBatch, FileSource, StoredBatches};
use runs::workspace::{ChangeKind, Entry};

use super::changes::{is_linked, size};
use super::copy::tracked_paths;
use super::directory::{Occupant, ProjectDirectory, is_plain_path, parents};
use super::git::{HistoryCopy, HistoryPolicy};
use super::{ChangeSet, Error, Projects, Workspace, blocking, merge};

/// The stored changes of a refresh.
pub(crate) struct RefreshPlan {
    pub workspace: StoredBatches,
    pub base: StoredBatches,
    pub history: HistoryCopy,
    /// What the project has of the agent's changes, relative to the new base.
    pub applied: ChangeSet,
    /// Whether any of the project's files was edited.
    pub has_edits: bool,
    /// The workspace's paths that change, and those of them that get conflict markers.
    pub changed: Vec<String>,
    pub marked: Vec<String>,
}

/// The changes of the workspace and of its base.
#[derive(Default)]
struct MergedEdits {
    workspace: Vec<FileChange>,
    base: Vec<FileChange>,
    applied: BTreeMap<String, FileChange>,
    marked: Vec<String>,
    conflicts: Vec<String>,
}

impl MergedEdits {
    fn add(&mut self, edit: FileChange, current: Option<FileVersion>, marks_conflicts: bool) {
        let change = |before, after| FileChange {
            path: edit.path.clone(),
            before,
            after,
        };
        match merge::file(&edit.before, &current, &edit.after) {
            Ok(merged) if merged == current => {}
            Ok(merged) => self.workspace.push(change(current, merged)),
            Err(_) => match marks_conflicts
                .then(|| merge::with_markers(&edit, current.as_ref()?))
                .flatten()
            {
                Some(marked) => {
                    self.workspace.push(change(current, Some(marked)));
                    self.marked.push(edit.path.clone());
                }
                None => self.conflicts.push(edit.path.clone()),
            },
        }
        let Some(applied) = self.applied.remove(&edit.path) else {
            self.base.push(edit);
            return;
        };
        // The base gets the edit without the applied change, which thereby stays in the diff.
        let base = merge::file(&edit.before, &applied.before, &edit.after)
            .unwrap_or_else(|_| applied.before.clone());
        if base != applied.before {
            self.base.push(change(applied.before, base.clone()));
        }
        if base != edit.after {
            self.applied
                .insert(edit.path.clone(), change(base, edit.after.clone()));
        }
    }
}

/// Whether a file is known to equal an entry that the node wrote, without reading that.
fn is_copy(entry: &Entry, file: &FileVersion) -> bool {
    entry.target.is_none()
        && FileKind::of_entry(entry) == file.kind
        && entry.tag.to_string() == hex::encode(digest(&SHA256, &file.bytes).as_ref())
}

fn too_large(bytes_max: u64) -> Error {
    Error::TooLarge {
        what: "the changed files",
        bytes_max,
    }
}

/// Reads the project's files that may have been edited. Blocks.
fn read_candidates(
    project: &ProjectDirectory,
    workspace: &Workspace,
    base: &Listing,
    template: &Listing,
    applied: &BTreeSet<String>,
    bytes_max: u64,
) -> Result<Vec<(String, Option<FileVersion>)>, Error> {
    let tracked = tracked_paths(project, bytes_max)?;
    let copied = base
        .keys()
        .filter(|path| !is_unchanged(template.get(*path), base.get(*path)));
    let paths: BTreeSet<&String> = copied.chain(&tracked).chain(applied).collect();
    let mut candidates = Vec::new();
    let mut bytes_left = bytes_max;
    for path in paths {
        if !is_plain_path(path) || workspace.excluded.contains(path) || is_linked(base, path) {
            continue;
        }
        let file = match project
            .read(path, bytes_max)
            .map_err(|error| Error::io(path, error))?
        {
            Occupant::File(file) => Some(file),
            Occupant::Nothing | Occupant::Directory => None,
            Occupant::Other => {
                return Err(Error::io(
                    path,
                    io::Error::other("it is too large or not a regular file"),
                ));
            }
        };
        if let Some(file) = &file {
            if !applied.contains(path) && base.get(path).is_some_and(|entry| is_copy(entry, file)) {
                continue;
            }
            bytes_left = bytes_left
                .checked_sub(file.bytes.len() as u64)
                .ok_or_else(|| too_large(bytes_max))?;
        }
        candidates.push((path.clone(), file));
    }
    Ok(candidates)
}

/// Converts changes to writes. A path that another file or directory obstructs is added to `conflicts`.
/// `existing` lacks the paths and names in `skipped`.
fn writes(
    changes: &[FileChange],
    existing: &Listing,
    skipped: &[String],
    conflicts: &mut Vec<String>,
) -> FileBatch {
    let mut remaining: BTreeSet<&str> = existing.keys().map(String::as_str).collect();
    remaining.extend(
        skipped
            .iter()
            .filter_map(|literal| literal.strip_prefix('/')),
    );
    let knows_all_paths = skipped.iter().all(|literal| literal.starts_with('/'));
    let deleted = changes
        .iter()
        .filter(|change| change.after.is_none())
        .map(|change| change.path.as_str());
    let deleted: Vec<_> = deleted.filter(|path| remaining.remove(*path)).collect();
    let has_files = |directory: &str| {
        let prefix = format!("{directory}/");
        let mut following =
            remaining.range::<str, _>((Bound::Included(prefix.as_str()), Bound::Unbounded));
        following
            .next()
            .is_some_and(|path| path.starts_with(&prefix))
    };
    // As in git, a directory disappears with its last file.
    let removed = deleted.into_iter().map(|path| {
        parents(path)
            .find(|parent| knows_all_paths && !has_files(parent))
            .unwrap_or(path)
    });
    let removal = |path: &str| (path.to_owned(), FileSource::Change(ChangeKind::Remove));
    let mut batch: FileBatch = removed
        .collect::<BTreeSet<_>>()
        .into_iter()
        .map(removal)
        .collect();
    for change in changes {
        let path = &change.path;
        let Some(file) = &change.after else {
            continue;
        };
        if has_files(path) || parents(path).any(|parent| remaining.contains(parent)) {
            conflicts.push(path.clone());
        }
        let old = existing.get(path);
        // A write in place would follow a symbolic link, and change all hard links.
        batch.extend(old.map(|_| removal(path)));
        let source = if file.kind == FileKind::Link {
            let target = String::from_utf8_lossy(&file.bytes).into_owned();
            FileSource::Change(ChangeKind::Link { target })
        } else {
            let old = old.filter(|entry| FileKind::of_entry(entry) == file.kind);
            let mode = old.map_or(file.kind.git_mode(), |entry| entry.mode);
            FileSource::Bytes {
                bytes: file.bytes.clone(),
                mode: Some(mode & 0o777),
            }
        };
        batch.push((path.clone(), source));
    }
    batch
}

impl Projects {
    /// Merges the edits that the project has besides `applied`. With a policy, also stores its new history.
    #[boxed]
    pub(crate) async fn plan_refresh(
        &self,
        project: &str,
        workspace: &Workspace,
        applied: ChangeSet,
        policy: Option<HistoryPolicy>,
        marks_conflicts: bool,
    ) -> Result<RefreshPlan, Error> {
        let owner = &workspace.owner;
        let _permit = self.comparisons.acquire(owner).await;
        let project = Arc::new(self.open(project).await?);
        let skipped = workspace.excluded.literals();
        let base = Box::pin(self.files.listing_without(owner, workspace.base, &skipped)).await?;
        let head = Box::pin(self.files.listing_without(owner, workspace.head, &skipped)).await?;
        let template = Box::pin(self.files.listing(owner, workspace.template)).await?;
        let mut merged = MergedEdits::default();
        for change in applied.changes {
            merged.applied.insert(change.path.clone(), change);
        }
        let bytes_max = self.bytes_max;
        let (candidates, base) = {
            let project = Arc::clone(&project);
            let workspace = workspace.clone();
            let applied: BTreeSet<String> = merged.applied.keys().cloned().collect();
            blocking(move || {
                (
                    read_candidates(&project, &workspace, &base, &template, &applied, bytes_max),
                    base,
                )
            })
            .await
        };

        let mut edits = Vec::new();
        let mut bytes_left = bytes_max;
        for (path, after) in candidates? {
            let bytes = size(base.get(&path)).max(size(head.get(&path)));
            bytes_left = bytes_left
                .checked_sub(bytes)
                .ok_or_else(|| too_large(bytes_max))?;
            let before = match merged.applied.get(&path) {
                Some(change) => change.after.clone(),
                None => self.version(base.get(&path)).await?,
            };
            if before != after {
                let current = self.version(head.get(&path)).await?;
                edits.push((
                    FileChange {
                        path,
                        before,
                        after,
                    },
                    current,
                ));
            }
        }
        let has_edits = !edits.is_empty();
        let mut merged = blocking(move || {
            for (edit, current) in edits {
                merged.add(edit, current, marks_conflicts);
            }
            merged
        })
        .await;

        let changed = merged
            .workspace
            .iter()
            .map(|change| change.path.clone())
            .collect();
        let workspace_writes = writes(&merged.workspace, &head, &skipped, &mut merged.conflicts);
        let base_writes = writes(&merged.base, &base, &skipped, &mut merged.conflicts);
        if !merged.conflicts.is_empty() {
            merged.conflicts.sort();
            merged.conflicts.dedup();
            return Err(Error::RefreshConflict {
                paths: merged.conflicts,
            });
        }
        let history = match &policy {
            Some(policy) => self.later_history(owner, &project, policy, &head).await?,
            None => HistoryCopy::default(),
        };
        let invalid = |error: io::Error| Error::io(".", error);
        Ok(RefreshPlan {
            workspace: self
                .files
                .store_batches(owner, vec![workspace_writes])
                .await?
                .map_err(invalid)?,
            base: self
                .files
                .store_batches(owner, vec![base_writes])
                .await?
                .map_err(invalid)?,
            history,
            applied: ChangeSet {
                heap: None,
                changes: merged.applied.into_values().collect(),
            },
            has_edits,
            changed,
            marked: merged.marked,
        })
    }
}
