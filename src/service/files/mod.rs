//! The files of sessions, for who is outside of them.
//!
//! Names are memory of a session's process. To change them is a run: turns, quotas, commits, the log and a migration know
//! it as they know all runs. To find one is a look at where the session stands, which is never kept and waits for no run.
//! The bytes go between the caller and the blobs, and through no process.

mod archive;
mod error;
mod upload;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::Semaphore;
use worker_protocol::FileTerms;

pub use self::error::Error;
pub use self::upload::{Form, Upload};
use super::executions::Executions;
use super::run::{ExecutionRequest, Language};
use super::sessions::{self, Look, Sessions, Target};
use super::workspace::{
    Brought, Change, ChangeKind, Conditions, ContentTag, Entry, FilePath, Finding, Order, Refusal,
    Wanted, Workspaces,
};
use crate::caller::Caller;
use crate::workers::RunLimits;

/// A look at a file takes moments; this only bounds what code of the session may have made of `node:fs`.
const LOOK_TIMEOUT: Duration = Duration::from_secs(10);
/// So many uploads at once: each has a thread, and some packs in memory.
const UPLOADS_MAX: usize = 16;
/// The wait for those that are under way.
const PATIENCE: Duration = Duration::from_secs(30);

/// The bytes of a file or an archive, as they are read.
pub type Download = BoxStream<'static, Result<Bytes, Error>>;

/// The files of all sessions. Cheap to clone.
#[derive(Clone)]
pub struct Files {
    executions: Executions,
    sessions: Option<Sessions>,
    uploads: Arc<Semaphore>,
}

/// Which file a request is to change.
pub struct Place<'a> {
    /// The session's name.
    pub session: &'a str,
    /// Where in its workspace.
    pub path: FilePath,
    /// What has to be true of it.
    pub conditions: Conditions,
    /// Makes a retry safe.
    pub key: Option<String>,
}

/// What was written.
pub struct Written {
    /// It is a file that was not there before.
    pub created: bool,
    /// The name of the contents of a file.
    pub tag: Option<ContentTag>,
}

impl Files {
    /// Those of these sessions.
    pub fn new(executions: Executions, sessions: Option<Sessions>) -> Self {
        let uploads = Arc::new(Semaphore::new(UPLOADS_MAX));
        Self {
            executions,
            sessions,
            uploads,
        }
    }

    fn sessions(&self) -> Result<&Sessions, Error> {
        Ok(self.sessions.as_ref().ok_or(sessions::Error::Off)?)
    }

    fn workspaces(&self) -> &Workspaces {
        self.executions.runs().workspaces()
    }

    /// What stands at a path where the session stands; of a directory what is in it, or with `deep` all below it.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn find(
        &self,
        caller: &Caller,
        session: &str,
        path: &FilePath,
        deep: bool,
    ) -> Result<Finding, Error> {
        let paths = std::slice::from_ref(path);
        self.look(
            caller,
            session,
            Wanted {
                paths,
                deep,
                all_contents: false,
            },
        )
        .await
    }

    /// A range of a file that was found.
    ///
    /// # Errors
    /// Its beginning can't be read; later errors end the stream.
    pub async fn read(&self, file: Entry, range: Range<u64>) -> Result<Download, Error> {
        let mut bytes = self
            .workspaces()
            .read(file, range)
            .map_err(Error::Unread)
            .boxed();
        let first = bytes.try_next().await?;
        Ok(stream::iter(first.map(Ok)).chain(bytes).boxed())
    }

    /// All below a directory, or one file, as a tar archive.
    ///
    /// # Errors
    /// As [`Error`] tells; later ones end the stream.
    pub async fn archive(
        &self,
        caller: &Caller,
        session: &str,
        path: &FilePath,
    ) -> Result<Download, Error> {
        let paths = std::slice::from_ref(path);
        let found = self.look(
            caller,
            session,
            Wanted {
                paths,
                deep: true,
                all_contents: true,
            },
        );
        Ok(archive::write(self.workspaces().clone(), found.await?))
    }

    async fn look(
        &self,
        caller: &Caller,
        session: &str,
        wanted: Wanted<'_>,
    ) -> Result<Finding, Error> {
        let look = Look {
            code: "",
            input_json: "null".to_owned(),
            limits: RunLimits {
                timeout: LOOK_TIMEOUT,
                ..self.executions.runs().largest_limits()
            },
        };
        let terms = FileTerms {
            wanted: Some(wanted.json()),
            ..FileTerms::default()
        };
        let done = self
            .sessions()?
            .look_with(caller, session, look, Some(terms));
        // In a box: what waits for the cluster and for a process is large.
        let done = Box::pin(done).await?;
        Ok(Finding::all_of(&done)?.pop().ok_or(Refusal::NoFiles)??)
    }

    /// Writes a file, or all of an archive, and makes the directories on the way and the session where there are none.
    /// When the bytes are durable it takes its turn as a run does.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn write(
        &self,
        caller: &Caller,
        place: Place<'_>,
        upload: Upload,
    ) -> Result<Written, Error> {
        self.sessions()?;
        self.workspaces().require_packs()?;
        let turn = tokio::time::timeout(PATIENCE, self.uploads.acquire()).await;
        let turn = turn.map_err(|_| Error::Busy {
            uploads_max: UPLOADS_MAX,
        })?;
        let form = upload.form;
        let (brought, _naming) =
            Box::pin(upload.keep(self.workspaces(), place.path.clone())).await?;
        drop(turn);
        let (verb, tag) = match (form, brought.changes.first().map(|it| &it.kind)) {
            (Form::File, Some(ChangeKind::File { tag, .. })) => ("write", Some(tag.clone())),
            _ => ("unpack into", None),
        };
        let created = self.change(caller, place, verb, brought).await? && tag.is_some();
        Ok(Written { created, tag })
    }

    /// Removes a file, or a directory with all that is in it. It takes its turn as a run does.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn remove(&self, caller: &Caller, place: Place<'_>) -> Result<(), Error> {
        // A run would make the session.
        self.sessions()?.require(caller, place.session).await?;
        let changes = vec![Change {
            path: place.path.clone(),
            kind: ChangeKind::Remove,
        }];
        let brought = Brought {
            changes,
            ..Brought::default()
        };
        self.change(caller, place, "remove", brought)
            .await
            .map(drop)
    }

    /// Tells whether a file was made.
    async fn change(
        &self,
        caller: &Caller,
        place: Place<'_>,
        verb: &str,
        brought: Brought,
    ) -> Result<bool, Error> {
        let Place {
            session,
            path,
            conditions,
            key,
        } = place;
        let request = ExecutionRequest {
            // A text that does nothing, for who reads the log.
            code: serde_json::json!(format!("{verb} /workspace/{path}")).to_string(),
            language: Language::JavaScript,
            files: Some(Arc::new(Order {
                brought,
                conditions,
                ..Order::default()
            })),
            target: Some(Target::Session(caller.name(session))),
            idempotency_key: key,
            principal: caller.principal.clone(),
            owner: caller.owner.clone(),
            ..ExecutionRequest::default()
        };
        // In a box: it is large, and a part of what each request waits for.
        let reply = Box::pin(self.executions.run(request, None)).await?.reply;
        match reply.error {
            None => Ok(reply.delivered.is_some_and(|it| it.created)),
            Some(error) => Err(Error::of_run(path, error)),
        }
    }
}
