//! Finds the changes of a workspace that git would report.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use runs::diff::{FileChange, FileKind, FileVersion, Listing, differing_entries, is_unchanged};
use runs::run::DEPENDENCY_DIRECTORIES;
use runs::workspace::Entry;

use super::directory::{is_git_path, is_plain_path, is_staging_path};
use super::history::ChangeSet;
use super::ignore::{PathFilter, WorkspaceRules};
use super::repository::{self, INDEX_BYTES_MAX, RULES_BYTES_MAX};
use super::{Error, Projects, Workspace, blocking};

/// The result of comparing a workspace with its starting state.
#[derive(Default)]
pub(super) struct Comparison {
    pub changed: ChangeSet,
    /// The new files that do not belong to the project, those nearest to the root first.
    pub omitted: Vec<String>,
}

fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// Whether a path is, or lies in, a directory of dependencies that the workspace received as a link.
pub(super) fn is_linked(start: &Listing, path: &str) -> bool {
    let slashes = path.match_indices('/').map(|(slash, _)| slash);
    slashes.chain([path.len()]).any(|end| {
        let target = start
            .get(&path[..end])
            .and_then(|entry| entry.target.as_deref());
        DEPENDENCY_DIRECTORIES.contains(&file_name(&path[..end]))
            && target.is_some_and(|target| target.starts_with("/mnt/"))
    })
}

impl Projects {
    /// Compares a workspace with its starting state. A file in `applied` counts as tracked, so that a later ignore rule
    /// does not look like its deletion.
    pub(super) async fn compare(
        &self,
        workspace: &Workspace,
        applied: &ChangeSet,
    ) -> Result<Comparison, Error> {
        if workspace.head == workspace.base && applied.changes.is_empty() {
            return Ok(Comparison::default());
        }
        let skipped = workspace.excluded.literals();
        let owner = &workspace.owner;
        let mut before =
            Box::pin(self.files.listing_without(owner, workspace.base, &skipped)).await?;
        let after = Box::pin(self.files.listing_without(owner, workspace.head, &skipped)).await?;
        // The project never had a template's files. One that the agent changes is therefore a new file.
        let mut template = Box::pin(self.files.listing(owner, workspace.template)).await?;
        template.retain(|path, entry| {
            let start = before
                .get(path)
                .filter(|start| start.modified_ms == entry.modified_ms);
            is_unchanged(start, Some(&*entry))
        });
        before.retain(|path, _| !template.contains_key(path));

        let applied: BTreeMap<_, _> = applied
            .changes
            .iter()
            .map(|change| (&change.path[..], change))
            .collect();
        let mut paths = Vec::new();
        let mut new_paths = Vec::new();
        let mut omitted = Vec::new();
        for (path, _, new) in differing_entries(&before, &after) {
            if is_git_path(path) {
                continue;
            }
            if workspace.excluded.contains(path)
                || is_linked(&before, path)
                || is_staging_path(path)
            {
                omitted.extend(new.map(|_| path.clone()));
            } else if !is_plain_path(path) {
                // The paths come from a worker, which is not trusted.
                return Err(Error::io(path, io::ErrorKind::InvalidFilename));
            } else if before.contains_key(path) || applied.contains_key(&path[..]) {
                paths.push(path.clone());
            } else if !is_unchanged(template.get(path), new) {
                new_paths.push(path.clone());
            }
        }
        if !new_paths.is_empty() {
            let mut rules = self.workspace_rules(&before, &after, &applied).await?;
            // In release 0.3.0, the first commit has all files of the template, even ignored ones.
            rules
                .tracked
                .retain(|path| !template.contains_key(&*path.to_string_lossy()));
            let (included, ignored) = self.partition(workspace, rules, new_paths).await?;
            paths.extend(included);
            omitted.extend(ignored);
        }
        paths.sort();
        omitted.sort_by_cached_key(|path| path.matches('/').count());
        let changed = ChangeSet {
            heap: workspace.head,
            changes: self.load(paths, &before, &after).await?,
        };
        Ok(Comparison { changed, omitted })
    }

    /// Splits new files into those that belong to the project and those that are ignored.
    async fn partition(
        &self,
        workspace: &Workspace,
        rules: WorkspaceRules,
        paths: Vec<String>,
    ) -> Result<(Vec<String>, Vec<String>), Error> {
        let project = self.project_of(workspace).await?;
        blocking(move || {
            let mut filter = PathFilter::new(project.as_ref(), rules)?;
            let mut included = Vec::new();
            let mut ignored = Vec::new();
            for path in paths {
                if filter.includes(Path::new(&path), false)? {
                    included.push(path);
                } else {
                    ignored.push(path);
                }
            }
            Ok((included, ignored))
        })
        .await
    }

    async fn load(
        &self,
        paths: Vec<String>,
        before: &Listing,
        after: &Listing,
    ) -> Result<Vec<FileChange>, Error> {
        let mut changes = Vec::new();
        let mut bytes = 0_u64;
        for path in paths {
            let old = before.get(&path);
            let new = after.get(&path);
            bytes = bytes.saturating_add(size(old).max(size(new)));
            if bytes > self.bytes_max {
                return Err(Error::TooLarge {
                    what: "the changed files",
                    bytes_max: self.bytes_max,
                });
            }
            let before = self.version(old).await?;
            let after = self.version(new).await?;
            if before != after {
                changes.push(FileChange {
                    path,
                    before,
                    after,
                });
            }
        }
        Ok(changes)
    }

    pub(super) async fn version(
        &self,
        entry: Option<&Entry>,
    ) -> Result<Option<FileVersion>, Error> {
        let Some(entry) = entry else {
            return Ok(None);
        };
        let bytes = match &entry.target {
            Some(target) => target.clone().into_bytes(),
            None => Box::pin(self.files.contents(entry)).await?,
        };
        Ok(Some(FileVersion {
            kind: FileKind::of_entry(entry),
            bytes: bytes.into(),
        }))
    }

    async fn workspace_rules(
        &self,
        before: &Listing,
        after: &Listing,
        applied: &BTreeMap<&str, &FileChange>,
    ) -> Result<WorkspaceRules, Error> {
        let paths: BTreeSet<&str> = (before.keys().chain(after.keys()))
            .map(String::as_str)
            .chain(applied.keys().copied())
            .filter(|path| file_name(path) == ".gitignore")
            .collect();
        let mut rules = WorkspaceRules::default();
        let mut bytes = 0_u64;
        for path in paths {
            let old = before.get(path);
            let new = after.get(path);
            bytes = bytes.saturating_add(size(old).max(size(new)));
            if bytes > RULES_BYTES_MAX {
                return Err(Error::TooLarge {
                    what: "the .gitignore files",
                    bytes_max: RULES_BYTES_MAX,
                });
            }
            let change = FileChange {
                path: path.to_owned(),
                before: match applied.get(path) {
                    Some(change) => change.after.clone(),
                    None => self.version(old).await?,
                },
                after: self.version(new).await?,
            };
            rules.ignore_files.insert(path.to_owned(), change);
        }
        // A repository that the agent has cloned into an ignored directory does not count.
        let submodules = before
            .keys()
            .filter_map(|path| path.strip_suffix(".git/HEAD"));
        let prefixes: Vec<&str> = std::iter::once("")
            .chain(submodules.filter(|prefix| prefix.ends_with('/')))
            .collect();
        let mut bytes_left = INDEX_BYTES_MAX;
        for prefix in prefixes {
            let index = after
                .get(&format!("{prefix}.git/index"))
                .filter(|index| index.bytes <= bytes_left);
            bytes_left -= size(index);
            if let Some(index) = self.version(index).await? {
                let paths = blocking(move || repository::workspace_index(&index.bytes)).await;
                rules
                    .tracked
                    .extend(paths.iter().map(|path| Path::new(prefix).join(path)));
            }
        }
        Ok(rules)
    }
}

pub(super) fn size(entry: Option<&Entry>) -> u64 {
    entry.map_or(0, |entry| entry.bytes)
}
