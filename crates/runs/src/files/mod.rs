//! Access to the files of a session from outside its code.
//!
//! The directory tree lives in the memory of the session's process. A change to the tree is therefore a run, and is
//! subject to the session lock, quotas, commits, the log and migration like any other run. A lookup is a read-only
//! inspection of a heap, which is never committed and does not wait for runs. File contents travel directly
//! between the caller and blob storage, without passing through a worker.

mod archive;
mod batch;
mod compare;
mod database;
mod diff_paths;
mod encoding;
mod error;
mod patch_limits;
mod returned;
mod upload;
pub mod view;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use base::erased::boxed;
use base::overload::Queue;
use bytes::Bytes;
use common::caller::{Caller, Owner};
use common::fair_queue::{FairQueue, QueuePermit};
use common::fair_semaphore::FairSemaphore;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use sessions::{HeapId, HeapInspection, Point, Sessions, Target};
use supervisor::RunLimits;
use worker_protocol::RunFileSettings;

pub use self::batch::{FileBatch, FileSource, StoredBatches};
pub use self::compare::{DiffRequest, FileDifference, SessionDiff};
pub use self::database::DatabasePreview;
pub use self::error::Error;
pub use self::patch_limits::{PatchOmission, PatchRequest};
pub use self::upload::{Upload, UploadFormat};
use super::executions::Executions;
use super::run::{ExecutionRequest, Language};
use super::workspace::{
    Change, ChangeKind, Conditions, ContentTag, Entry, FileInputs, FileLookup, FilePath, FileQuery,
    Refusal, RunFileRequest, Workspaces,
};
pub use crate::diff::quoted_path;

/// Time limit for a lookup. Lookups are fast, so this only guards against patched built-ins in old engines.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of concurrent uploads. Each uses a thread and holds a few packs in memory.
const UPLOADS_MAX: usize = 16;
/// Maximum time to wait for other uploads or diffs to finish.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// The streamed contents of a file or an archive.
pub type Download = BoxStream<'static, Result<Bytes, Error>>;

/// The file service for all sessions. Cheap to clone.
#[derive(Clone)]
pub struct Files {
    executions: Executions,
    sessions: Option<Sessions>,
    uploads: Arc<FairQueue>,
    diffs: Arc<FairQueue>,
    views: FairSemaphore,
    /// The template of the sessions that writes create.
    template: Option<String>,
}

/// The target of a request that changes a file.
pub struct FileTarget<'a> {
    /// The session's name.
    pub session: &'a str,
    /// The path in the session's workspace.
    pub path: FilePath,
    /// Preconditions that the file must satisfy.
    pub conditions: Conditions,
    /// The idempotency key, which makes a retry safe.
    pub key: Option<String>,
}

impl FileTarget<'_> {
    fn single_change(&self, kind: ChangeKind) -> FileInputs {
        let path = self.path.clone();
        FileInputs {
            changes: vec![Change { path, kind }],
            ..FileInputs::default()
        }
    }
}

/// The result of a write.
pub struct FileWriteResult {
    /// Whether the write created a new file.
    pub created: bool,
    /// The tag that identifies the file's contents, or `None` for an archive.
    pub tag: Option<ContentTag>,
    /// The warnings of the run that made the change.
    pub warnings: Vec<String>,
}

impl Files {
    /// Creates the file service. `sessions` is `None` on a stateless node.
    pub fn new(executions: Executions, sessions: Option<Sessions>) -> Self {
        let uploads = Arc::new(FairQueue::new(Queue::Files, UPLOADS_MAX));
        Self {
            executions,
            sessions,
            uploads,
            diffs: Arc::new(FairQueue::new(Queue::Files, compare::DIFFS_MAX)),
            views: FairSemaphore::new(view::VIEWS_MAX),
            template: None,
        }
    }

    /// Returns a handle whose writes create a missing session from `template`.
    #[must_use]
    pub fn with_template(&self, template: Option<String>) -> Self {
        Self {
            template,
            ..self.clone()
        }
    }

    /// The sessions, or an error if this node has none.
    pub fn sessions(&self) -> Result<&Sessions, Error> {
        Ok(self.sessions.as_ref().ok_or(sessions::Error::Off)?)
    }

    /// The node's side of runs' files.
    pub fn workspaces(&self) -> &Workspaces {
        self.executions.runs().workspaces()
    }

    /// Looks up a path at the session's head. For a directory, also lists its children, or with `deep` all descendants.
    ///
    /// # Errors
    /// Fails if the session or path does not exist, or if the session cannot be inspected.
    pub async fn find(
        &self,
        caller: &Caller,
        session: &str,
        path: &FilePath,
        deep: bool,
    ) -> Result<FileLookup, Error> {
        self.find_at(caller, session, Point::Head, path, deep).await
    }

    /// Like [`Self::find`], at any point in the session's history.
    ///
    /// # Errors
    /// Fails if the session, point or path does not exist, or if the session cannot be inspected.
    pub async fn find_at(
        &self,
        caller: &Caller,
        session: &str,
        point: Point,
        path: &FilePath,
        deep: bool,
    ) -> Result<FileLookup, Error> {
        let paths = std::slice::from_ref(path);
        self.lookup(
            caller,
            session,
            point,
            FileQuery {
                paths,
                deep,
                all_contents: false,
            },
        )
        .await
    }

    /// Streams a byte range of a file that [`Self::find`] returned.
    ///
    /// # Errors
    /// Fails if the first chunk cannot be read. Later errors end the stream.
    pub async fn read(&self, file: Entry, range: Range<u64>) -> Result<Download, Error> {
        let mut bytes = self
            .workspaces()
            .read(file, range)
            .map_err(Error::Unread)
            .boxed();
        let first = bytes.try_next().await?;
        Ok(stream::iter(first.map(Ok)).chain(bytes).boxed())
    }

    /// Streams a directory tree, or a single file, as a tar archive.
    ///
    /// # Errors
    /// Fails if the session or path does not exist, or if the session cannot be inspected. Later errors end the stream.
    pub async fn archive(
        &self,
        caller: &Caller,
        session: &str,
        point: Point,
        path: &FilePath,
    ) -> Result<Download, Error> {
        let paths = std::slice::from_ref(path);
        let found = self.lookup(
            caller,
            session,
            point,
            FileQuery {
                paths,
                deep: true,
                all_contents: true,
            },
        );
        Ok(archive::write(self.workspaces().clone(), found.await?))
    }

    async fn lookup(
        &self,
        caller: &Caller,
        session: &str,
        point: Point,
        wanted: FileQuery<'_>,
    ) -> Result<FileLookup, Error> {
        let (look, terms) = self.inspection(wanted.json());
        let done = self
            .sessions()?
            .inspect_with(caller, session, point, look, Some(terms));
        // Boxed because the future that waits for the cluster and a process is large.
        let (heap, done) = Box::pin(done).await?;
        let found = FileLookup::parse_all(&done)?.pop();
        Ok(found.ok_or(Refusal::NoFiles)??.in_heap(heap))
    }

    /// Builds an inspection that runs no code and only answers a file query.
    fn inspection(&self, query_json: String) -> (HeapInspection, RunFileSettings) {
        let look = HeapInspection {
            code: "",
            input_json: "null".to_owned(),
            limits: RunLimits {
                timeout: LOOKUP_TIMEOUT,
                ..self.executions.runs().largest_limits()
            },
        };
        let settings = RunFileSettings {
            wanted: Some(query_json),
            ..RunFileSettings::default()
        };
        (look, settings)
    }

    async fn upload_permit(&self, owner: &Owner) -> Result<QueuePermit, Error> {
        let permit = self.uploads.enter(owner, PERMIT_TIMEOUT).await;
        permit.ok_or(Error::Busy {
            uploads_max: UPLOADS_MAX,
        })
    }

    /// Writes a file or unpacks an archive, creating parent directories and the session as needed. Once the contents
    /// are durable, the change waits for the session lock like any run.
    ///
    /// # Errors
    /// Fails if the upload is invalid or too large, the node is busy, a precondition is not met, or the run fails.
    #[boxed]
    pub async fn write(
        &self,
        caller: &Caller,
        target: FileTarget<'_>,
        upload: Upload,
    ) -> Result<FileWriteResult, Error> {
        self.sessions()?;
        let permit = self.upload_permit(&caller.owner).await?;
        let form = upload.form;
        let (uploaded, _references) =
            Box::pin(upload.store(self.workspaces(), &caller.owner, target.path.clone())).await?;
        drop(permit);
        let (verb, tag) = match (form, uploaded.changes.first().map(|it| &it.kind)) {
            (UploadFormat::File, Some(ChangeKind::File { tag, .. })) => {
                ("write", Some(tag.clone()))
            }
            _ => ("unpack into", None),
        };
        let changed = self.change(caller, target, verb, uploaded).await?;
        Ok(FileWriteResult {
            created: changed.created && tag.is_some(),
            tag,
            ..changed
        })
    }

    /// Removes a file, or a directory and its contents. The change waits for the session lock like any run.
    ///
    /// # Errors
    /// Fails if the session does not exist, the workspace rejects the removal, or the run fails.
    #[boxed]
    pub async fn remove(
        &self,
        caller: &Caller,
        target: FileTarget<'_>,
    ) -> Result<FileWriteResult, Error> {
        // Check first, because the run would create a missing session.
        self.sessions()?.require(caller, target.session).await?;
        let uploaded = target.single_change(ChangeKind::Remove);
        self.change(caller, target, "remove", uploaded).await
    }

    /// Creates a directory, its parents and the session, unless they exist. The change waits for the session lock.
    ///
    /// # Errors
    /// Fails if the path or one of its parents is a file, or if the run fails.
    #[boxed]
    pub async fn create_directory(
        &self,
        caller: &Caller,
        target: FileTarget<'_>,
    ) -> Result<FileWriteResult, Error> {
        let uploaded = target.single_change(ChangeKind::Directory);
        self.change(caller, target, "create", uploaded).await
    }

    /// Moves a file or a directory to the target's path, and creates its parents. The change waits for the session lock.
    ///
    /// # Errors
    /// Fails if the session or `source` does not exist, if the target exists and may not be overwritten, or if the run
    /// fails.
    #[boxed]
    pub async fn move_to(
        &self,
        caller: &Caller,
        source: FilePath,
        target: FileTarget<'_>,
        overwrite: bool,
    ) -> Result<FileWriteResult, Error> {
        // Check first, because the run would create a missing session.
        self.sessions()?.require(caller, target.session).await?;
        let verb = format!("move {} to", source.absolute());
        let uploaded = target.single_change(ChangeKind::Move { source, overwrite });
        self.change(caller, target, &verb, uploaded).await
    }

    /// Applies changes whose packs are already stored, and then runs `code`. Returns the new heap.
    pub async fn commit_inputs(
        &self,
        caller: &Caller,
        session: &str,
        code: String,
        uploaded: FileInputs,
    ) -> Result<Option<HeapId>, Error> {
        let request = ExecutionRequest {
            code,
            language: Language::JavaScript,
            files: Some(Arc::new(RunFileRequest {
                uploaded,
                ..RunFileRequest::default()
            })),
            target: Some(Target::Session(caller.name(session))),
            session_id: caller.expected_session_id(session).map(str::to_owned),
            ..ExecutionRequest::new(caller)
        };
        let execution = Box::pin(self.executions.run(request, None)).await?;
        match execution.reply.error {
            None => Ok(execution.position.and_then(|position| position.heap)),
            Some(error) => Err(Error::of_run(FilePath::workspace(), error)),
        }
    }

    /// Applies changes to the workspace as a run.
    async fn change(
        &self,
        caller: &Caller,
        place: FileTarget<'_>,
        verb: &str,
        uploaded: FileInputs,
    ) -> Result<FileWriteResult, Error> {
        let FileTarget {
            session,
            path,
            conditions,
            key,
        } = place;
        let request = ExecutionRequest {
            // The code is just a string literal, which describes the change in the session's log.
            code: serde_json::json!(format!("{verb} {}", path.absolute())).to_string(),
            language: Language::JavaScript,
            files: Some(Arc::new(RunFileRequest {
                uploaded,
                conditions,
                ..RunFileRequest::default()
            })),
            target: Some(Target::Session(caller.name(session))),
            session_id: caller.expected_session_id(session).map(str::to_owned),
            idempotency_key: key,
            template: self.template.clone(),
            ..ExecutionRequest::new(caller)
        };
        // Boxed because this future is large and would otherwise be embedded in that of every request.
        let reply = Box::pin(self.executions.run(request, None)).await?.reply;
        match reply.error {
            None => Ok(FileWriteResult {
                created: reply.delivered.is_some_and(|delivered| delivered.created),
                tag: None,
                warnings: reply.warnings,
            }),
            Some(error) => Err(Error::of_run(path, error)),
        }
    }
}
