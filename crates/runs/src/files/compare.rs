//! Compares the variables and files of two states of a session.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use base::erased::boxed;
use common::caller::{Caller, Owner};
use futures::TryStreamExt as _;
use sessions::{Comparison, HeapId, Point};

use super::diff_paths::{PathFilter, tool_directory};
use super::patch_limits::{PatchOmission, PatchRequest, PatchWriter};
use super::{Error, Files, PERMIT_TIMEOUT};
use crate::diff::Listing;
use crate::workspace::{Entry, EntryKind, FileLookup, FilePath, FileQuery, Refusal};

/// Maximum number of concurrent diffs. Each holds two complete file listings in memory.
pub(super) const DIFFS_MAX: usize = 1;
/// Maximum bytes that one diff reads to find out whether rewritten files of equal size still have equal contents.
/// Beyond that, a rewritten file counts as changed.
const COMPARED_BYTES_MAX: u64 = 64 << 20;
/// Maximum number of tools' directories that a diff names.
const TOOL_DIRECTORIES_MAX: usize = 20;
const PERMISSION_BITS: u32 = 0o7777;

/// The two states to compare, and the size of the answer.
#[derive(Clone, Debug)]
pub struct DiffRequest {
    /// The first state: a point in the history, or a session's name. Defaults to the parent of `to` or, if `to` is a
    /// session's name, to the head.
    pub from: Option<String>,
    /// The second state. Defaults to the head.
    pub to: Option<String>,
    /// Maximum number of files to list.
    pub files_max: usize,
    /// Compares only the files that match this path or glob pattern, and no variables.
    pub path: Option<String>,
    /// The patches to write, if any.
    pub patches: Option<PatchRequest>,
}

/// The differences between two states.
#[derive(Clone, Debug, Default)]
pub struct SessionDiff {
    /// The first heap, or `None` for the empty one.
    pub from: Option<HeapId>,
    /// The second heap.
    pub to: Option<HeapId>,
    /// The variables that differ, or may differ.
    pub variables: Comparison,
    /// The files that differ, ordered by path, with those in `/tmp` last.
    pub files: Vec<FileDifference>,
    /// The number of further files that differ.
    pub files_omitted: usize,
    /// How many of those are in each directory that a tool has filled.
    pub tool_directories: BTreeMap<String, usize>,
    /// The number of rewritten files that count as changed without having been read.
    pub files_unread: usize,
    /// The request's `path`, if it matches nothing in either state.
    pub unmatched_path: Option<String>,
    /// Why the files could not be compared.
    pub refusal: Option<Refusal>,
}

/// A file, symbolic link or directory that was added, changed or removed.
#[derive(Clone, Debug)]
pub struct FileDifference {
    /// The path relative to the workspace, or the absolute path in `/tmp`. That of a directory ends with a slash.
    pub path: String,
    /// The size in the first state, if the file exists there.
    pub before_bytes: Option<u64>,
    /// The size in the second state, if the file exists there.
    pub after_bytes: Option<u64>,
    /// The permissions in both states, if they differ.
    pub modes: Option<(u32, u32)>,
    /// The git patch, if one was requested.
    pub patch: Option<Result<String, PatchOmission>>,
}

/// One side of a diff.
#[derive(Clone, Copy)]
enum State {
    Point(Point),
    /// The head of a session that was given by name.
    Session(Option<HeapId>),
}

impl State {
    fn point(self) -> Point {
        match self {
            Self::Point(point) => point,
            Self::Session(head) => head.map_or(Point::Empty, Point::Heap),
        }
    }
}

impl Files {
    /// Compares two states. Neither is modified.
    ///
    /// # Errors
    /// Fails if the session or a state does not exist, a heap or file cannot be read, or the wait for another diff
    /// times out.
    #[boxed]
    pub async fn diff(
        &self,
        caller: &Caller,
        session: &str,
        request: DiffRequest,
    ) -> Result<SessionDiff, Error> {
        let from = self.state(caller, "from", request.from.as_deref()).await?;
        let to = self.state(caller, "to", request.to.as_deref()).await?;
        let from = match (from, to) {
            (None, Some(State::Session(_))) => Some(Point::Head),
            _ => from.map(State::point),
        };
        let to = to.map_or(Point::Head, State::point);
        let permit = self.diffs.enter(&caller.owner, PERMIT_TIMEOUT).await;
        let _permit = permit.ok_or(sessions::Error::Busy {
            operations: "diffs",
        })?;
        let sessions = self.sessions()?;
        let [from, to] = sessions.heaps_at(caller, session, from, to).await?;
        let mut diff = SessionDiff {
            from,
            to,
            ..SessionDiff::default()
        };
        if request.path.is_none() {
            let limits = self.executions.runs().largest_limits();
            diff.variables = sessions.compare(&caller.owner, from, to, limits).await?;
        }
        match Box::pin(self.add_files(&caller.owner, &mut diff, &request)).await {
            Ok(()) => {}
            Err(Error::Refused(refusal)) => diff.refusal = Some(refusal),
            Err(error) => return Err(error),
        }
        Ok(diff)
    }

    /// Resolves one side of a diff. A point in the history takes precedence over a session of the same name.
    async fn state(
        &self,
        caller: &Caller,
        field: &'static str,
        given: Option<&str>,
    ) -> Result<Option<State>, Error> {
        let Some(given) = given else {
            return Ok(None);
        };
        let sessions = self.sessions()?;
        let mut text = given.to_owned();
        let not_found = match sessions.complete_point(caller, &mut text).await {
            Ok(()) => match text.parse() {
                Ok(point) => return Ok(Some(State::Point(point))),
                Err(_) => Error::UnknownState { field, given: text },
            },
            // A name such as `cafe` looks like an abbreviated heap id.
            Err(error @ sessions::Error::NoneBegins { .. }) => error.into(),
            Err(error) => return Err(error.into()),
        };
        match Box::pin(sessions.info(caller, given)).await {
            Ok(info) => Ok(Some(State::Session(info.heap))),
            Err(sessions::Error::NotFound { .. } | sessions::Error::Name { .. }) => Err(not_found),
            Err(error) => Err(error.into()),
        }
    }

    async fn add_files(
        &self,
        owner: &Owner,
        diff: &mut SessionDiff,
        request: &DiffRequest,
    ) -> Result<(), Error> {
        let before = Box::pin(self.tree(owner, diff.from)).await?;
        let after = Box::pin(self.tree(owner, diff.to)).await?;
        let filter = request.path.as_deref().map(PathFilter::new);
        let paths: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
        let mut paths: Vec<(Option<&str>, &String)> = paths
            .into_iter()
            .filter(|path| filter.as_ref().is_none_or(|it| it.matches(path)))
            .map(|path| {
                (
                    tool_directory(path, [&before, &after], filter.as_ref()),
                    path,
                )
            })
            .collect();
        if paths.is_empty() {
            diff.unmatched_path.clone_from(&request.path);
        }
        // The limits go to the workspace's own files first.
        paths.sort_by_key(|(directory, path)| (directory.is_some(), path.starts_with('/')));
        let mut patches = request.patches.map(PatchWriter::new);
        let mut bytes_left = COMPARED_BYTES_MAX;
        for (directory, path) in paths {
            let (old, new) = (before.get(path), after.get(path));
            let (mut has_same_contents, mut modes) = (false, None);
            if let Some((old, new)) = old.zip(new) {
                let is_same = self.is_same(old, new, &mut bytes_left).await?;
                diff.files_unread += usize::from(is_same.is_none());
                has_same_contents = is_same == Some(true);
                modes = changed_modes(old, new);
                if has_same_contents && modes.is_none() {
                    continue;
                }
            } else if has_children(&before, path) || has_children(&after, path) {
                // Its files imply the directory.
                continue;
            }
            if let Some(directory) = directory
                && (diff.tool_directories.len() < TOOL_DIRECTORIES_MAX
                    || diff.tool_directories.contains_key(directory))
            {
                *diff.tool_directories.entry(directory.into()).or_default() += 1;
            }
            if directory.is_some() || diff.files.len() == request.files_max {
                diff.files_omitted += 1;
                continue;
            }
            let patch = match &mut patches {
                Some(writer) => Some(
                    writer
                        .write(self, path, old, new, has_same_contents)
                        .await?,
                ),
                None => None,
            };
            diff.files.push(FileDifference {
                path: path.clone(),
                before_bytes: old.map(size_of_entry),
                after_bytes: new.map(size_of_entry),
                modes,
                patch,
            });
        }
        Ok(())
    }

    /// Lists everything in a heap's workspace and `/tmp`, under the paths of [`FileDifference`].
    async fn tree(&self, owner: &Owner, heap: Option<HeapId>) -> Result<Listing, Error> {
        let tmp = FilePath::of_request("/tmp")?;
        let mut tree = Listing::new();
        for (root, prefix) in [(FilePath::workspace(), ""), (tmp, "/tmp/")] {
            for entry in Box::pin(self.entries_below(owner, heap, root, &[])).await? {
                let slash = if entry.kind == EntryKind::Directory {
                    "/"
                } else {
                    ""
                };
                tree.insert(format!("{prefix}{}{slash}", entry.name), entry);
            }
        }
        Ok(tree)
    }

    /// Lists the files and symbolic links of a heap that the caller is known to have access to.
    pub async fn listing(&self, owner: &Owner, heap: Option<HeapId>) -> Result<Listing, Error> {
        self.listing_without(owner, heap, &[]).await
    }

    /// Like [`Self::listing`], but may omit the directories in `skipped`: names, or paths with a leading slash.
    pub async fn listing_without(
        &self,
        owner: &Owner,
        heap: Option<HeapId>,
        skipped: &[String],
    ) -> Result<Listing, Error> {
        let entries = self.entries_below(owner, heap, FilePath::workspace(), skipped);
        let entries = entries.await?.into_iter();
        let files = entries.filter(|it| it.kind != EntryKind::Directory);
        Ok(files.map(|it| (it.name.clone(), it)).collect())
    }

    async fn entries_below(
        &self,
        owner: &Owner,
        heap: Option<HeapId>,
        root: FilePath,
        skipped: &[String],
    ) -> Result<Vec<Entry>, Error> {
        if heap.is_none() {
            return Ok(Vec::new());
        }
        let query = FileQuery {
            paths: &[root],
            deep: true,
            all_contents: true,
        };
        let mut query = serde_json::json!(query);
        query["skip"] = serde_json::json!(skipped);
        let (look, terms) = self.inspection(query.to_string());
        let done = self
            .sessions()?
            .inspect_at(owner, None, heap, look, Some(terms));
        let found = FileLookup::parse_all(&Box::pin(done).await?)?.pop();
        match found.ok_or(Refusal::NoFiles)? {
            Ok(found) => Ok(found.in_heap(heap).below),
            Err(Refusal::NotFound { .. }) => Ok(Vec::new()),
            Err(refusal) => Err(refusal.into()),
        }
    }

    /// Whether two entries have the same contents, or `None` if reading them would exceed `bytes_left`.
    async fn is_same(
        &self,
        old: &Entry,
        new: &Entry,
        bytes_left: &mut u64,
    ) -> Result<Option<bool>, Error> {
        if old.target.is_some() || new.target.is_some() || old.kind == EntryKind::Directory {
            return Ok(Some(old.target == new.target));
        }
        if old.bytes != new.bytes || old.is_stored_like(new) {
            return Ok(Some(old.bytes == new.bytes));
        }
        let Some(left) = bytes_left.checked_sub(old.bytes.saturating_mul(2)) else {
            return Ok(None);
        };
        *bytes_left = left;
        Ok(Some(self.contents(old).await? == self.contents(new).await?))
    }

    /// Reads a whole file. The caller must have checked its size.
    pub async fn contents(&self, file: &Entry) -> Result<Vec<u8>, Error> {
        let parts = self.read(file.clone(), 0..file.bytes).await?;
        Ok(parts.try_collect::<Vec<_>>().await?.concat())
    }
}

/// A link reports the mode of its target.
fn changed_modes(old: &Entry, new: &Entry) -> Option<(u32, u32)> {
    let modes = (old.mode & PERMISSION_BITS, new.mode & PERMISSION_BITS);
    (old.target.is_none() && new.target.is_none() && modes.0 != modes.1).then_some(modes)
}

fn has_children(tree: &Listing, path: &str) -> bool {
    let mut following = tree.range::<str, _>((Bound::Excluded(path), Bound::Unbounded));
    path.ends_with('/') && following.next().is_some_and(|(it, _)| it.starts_with(path))
}

/// The size of a file's contents, or of a link's target.
fn size_of_entry(entry: &Entry) -> u64 {
    if entry.kind == EntryKind::Directory {
        return 0;
    }
    let target = entry.target.as_ref();
    target.map_or(entry.bytes, |it| it.len() as u64)
}
