//! A look into a heap: something runs in it, and it stays what it is.

use std::time::Duration;

use tokio_util::sync::CancellationToken;
use worker_protocol::{Done, FileTerms};

use super::{Error, HeapId, Inner, Sessions};
use crate::caller::Caller;
use crate::workers::session::SessionError;
use crate::workers::{Ask, EngineId, Language, Nobody, Outcome, RunLimits, RunRequest};

/// So many looks at once: each has a process beside those of the runs that were let in.
pub(super) const LOOKS_MAX: usize = 2;
/// The wait for those that are under way.
const PATIENCE: Duration = Duration::from_secs(30);

/// Code of this program that looks around in a session.
pub struct Look {
    /// The code.
    pub code: &'static str,
    /// Its `input`.
    pub input_json: String,
    /// The bounds to keep.
    pub limits: RunLimits,
}

impl Sessions {
    /// Refuses a session that is none for a caller.
    ///
    /// # Errors
    /// There is none, or it can't be read.
    pub async fn require(&self, caller: &Caller, name: &str) -> Result<(), Error> {
        self.record(caller, name).await.map(drop)
    }

    /// What code gives as JSON where a session stands; none when it does not complete there. Nothing is kept of it, and
    /// it waits for no run.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn look(
        &self,
        caller: &Caller,
        name: &str,
        look: Look,
    ) -> Result<Option<String>, Error> {
        let done = self.look_with(caller, name, look, None).await?;
        Ok(done.result_json.filter(|_| done.error.is_none()))
    }

    /// The same with a question about files, and all that the worker says.
    ///
    /// # Errors
    /// As [`Error`] tells.
    pub async fn look_with(
        &self,
        caller: &Caller,
        name: &str,
        look: Look,
        files: Option<FileTerms>,
    ) -> Result<Done, Error> {
        let record = self.record(caller, name).await?;
        let heap = HeapId::from_record(&record.heap_id)?;
        let place = tokio::time::timeout(PATIENCE, self.inner.looks.acquire()).await;
        let _place = place.map_err(|_| Error::QueueFull {
            waiting_max: LOOKS_MAX,
        })?;
        let request = RunRequest {
            code: look.code.to_owned(),
            language: Language::JavaScript,
            input_json: Some(look.input_json),
            limits: look.limits,
            reproducible: None,
            ask: Ask::Run,
            secret_names: Vec::new(),
            program: None,
            files,
        };
        let engine = Some(&record.engine_id[..]);
        let (_, outcome) = self.inner.look_into(engine, heap, request).await?;
        match outcome {
            Outcome::Done(done) => Ok(done),
            outcome => Err(Error::Unavailable {
                reason: format!("it could not be looked at: {outcome:?}").into(),
            }),
        }
    }
}

impl Inner {
    /// What comes of a request in a heap, and the engine that it has.
    pub(super) async fn look_into(
        &self,
        engine: Option<&[u8]>,
        heap: Option<HeapId>,
        request: RunRequest,
    ) -> Result<(EngineId, Outcome), Error> {
        // In a box: its future is large, and a part of many others.
        Box::pin(self.run_in(engine, heap, request)).await
    }

    async fn run_in(
        &self,
        engine: Option<&[u8]>,
        heap: Option<HeapId>,
        request: RunRequest,
    ) -> Result<(EngineId, Outcome), Error> {
        let mut live = match heap.and_then(|heap| self.warm.take_branch(&heap)) {
            Some(live) => live,
            None => self.open(engine, heap).await?,
        };
        let mut asked = live
            .session
            .run(request.clone(), &Nobody, CancellationToken::new())
            .await;
        if matches!(asked, Err(SessionError::Gone)) {
            // A process that waited may have died meanwhile.
            live = self.open(engine, heap).await?;
            asked = live
                .session
                .run(request, &Nobody, CancellationToken::new())
                .await;
        }
        let ended = asked.map_err(|error| Error::Unavailable {
            reason: error.to_string().into(),
        })?;
        let ended = ended.abort();
        let engine = live.session.engine().id();
        match heap {
            Some(heap) => self.warm.put_branch(heap, live),
            None => live.into_session().close().await,
        }
        Ok((engine, ended.outcome))
    }
}
