//! Compares the variables and files of two states of a session.

use common::caller::{Caller, Owner};
use futures::TryStreamExt as _;
use sessions::{Comparison, HeapId, Point};

use super::patch_limits::{PatchOmission, PatchWriter};
use super::{Error, Files, PERMIT_TIMEOUT};
use crate::diff::{Listing, differing_entries};
use crate::workspace::{Entry, EntryKind, FileLookup, FilePath, FileQuery, Refusal};

/// Maximum number of concurrent diffs. Each holds two complete file listings in memory.
pub(super) const DIFFS_MAX: usize = 1;
/// Maximum bytes that one diff reads to find out whether rewritten files of equal size still have equal contents.
/// Beyond that, a rewritten file counts as changed.
const COMPARED_BYTES_MAX: u64 = 64 << 20;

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
    /// Maximum total size of the unified diffs, or `None` for no unified diffs.
    pub patch_bytes_max: Option<usize>,
}

/// The differences between two states.
#[derive(Clone, Debug)]
pub struct SessionDiff {
    /// The two heaps, and the variables that differ.
    pub variables: Comparison,
    /// The files that differ, ordered by path.
    pub files: Vec<FileDifference>,
    /// The number of further files that differ.
    pub files_omitted: usize,
    /// Why the files could not be compared.
    pub refusal: Option<Refusal>,
}

/// A file or symbolic link that was added, changed or removed.
#[derive(Clone, Debug)]
pub struct FileDifference {
    /// The path relative to the workspace.
    pub path: String,
    /// The size in the first state, if the file exists there.
    pub before_bytes: Option<u64>,
    /// The size in the second state, if the file exists there.
    pub after_bytes: Option<u64>,
    /// The unified diff, if one was requested.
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
            Self::Session(head) => head.map_or(Point::Number(0), Point::Heap),
        }
    }
}

impl Files {
    /// Compares two states. Neither is modified.
    ///
    /// # Errors
    /// Fails if the session or a state does not exist, a heap or file cannot be read, or the wait for another diff
    /// times out.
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
        let permit = self
            .diffs
            .acquire_within(&caller.owner, PERMIT_TIMEOUT)
            .await;
        let _permit = permit.ok_or(sessions::Error::Busy {
            operations: "diffs",
        })?;
        let limits = self.executions.runs().largest_limits();
        // Boxed because the futures that wait for the cluster and a process are large.
        let variables = Box::pin(self.sessions()?.compare(caller, session, from, to, limits));
        let mut diff = SessionDiff {
            variables: variables.await?,
            files: Vec::new(),
            files_omitted: 0,
            refusal: None,
        };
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
        let before = self.listing(owner, diff.variables.from).await?;
        let after = self.listing(owner, diff.variables.to).await?;
        let mut patches = request.patch_bytes_max.map(PatchWriter::new);
        let mut compared_bytes_left = COMPARED_BYTES_MAX;
        for (path, old, new) in differing_entries(&before, &after) {
            if let Some((old, new)) = old.zip(new)
                && self.is_same(old, new, &mut compared_bytes_left).await?
            {
                continue;
            }
            if diff.files.len() == request.files_max {
                diff.files_omitted += 1;
                continue;
            }
            let patch = match &mut patches {
                Some(patches) => Some(patches.write(self, path, old, new).await?),
                None => None,
            };
            diff.files.push(FileDifference {
                path: path.clone(),
                before_bytes: old.map(size_of_entry),
                after_bytes: new.map(size_of_entry),
                patch,
            });
        }
        Ok(())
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
        if heap.is_none() {
            return Ok(Listing::new());
        }
        let query = FileQuery {
            paths: &[FilePath::workspace()],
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
        let entries = match found.ok_or(Refusal::NoFiles)? {
            Ok(found) => found.in_heap(heap).below,
            Err(Refusal::NotFound { .. }) => Vec::new(),
            Err(refusal) => return Err(refusal.into()),
        };
        let files = entries
            .into_iter()
            .filter(|it| it.kind != EntryKind::Directory);
        Ok(files.map(|it| (it.name.clone(), it)).collect())
    }

    async fn is_same(&self, old: &Entry, new: &Entry, bytes_left: &mut u64) -> Result<bool, Error> {
        if old.target.is_some() || new.target.is_some() {
            return Ok(old.target == new.target);
        }
        if old.bytes != new.bytes {
            return Ok(false);
        }
        if old.is_stored_like(new) {
            return Ok(true);
        }
        let Some(left) = bytes_left.checked_sub(old.bytes.saturating_mul(2)) else {
            return Ok(old.tag == new.tag);
        };
        *bytes_left = left;
        Ok(self.contents(old).await? == self.contents(new).await?)
    }

    /// Reads a whole file. The caller must have checked its size.
    pub async fn contents(&self, file: &Entry) -> Result<Vec<u8>, Error> {
        let parts = self.read(file.clone(), 0..file.bytes).await?;
        Ok(parts.try_collect::<Vec<_>>().await?.concat())
    }
}

/// The size as `lstat` reports it.
fn size_of_entry(entry: &Entry) -> u64 {
    let target = entry.target.as_ref();
    target.map_or(entry.bytes, |it| it.len() as u64)
}
