//! Runs a request and streams its output and client calls, from whichever node executes it.

use std::time::Duration;

use base::erased::boxed;
use common::caller::Caller;
use common::error_code::{CallerError as _, ErrorCode};
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::{Executions, StopOnDrop};
use crate::client_tools::{CallResult, Receipt};
use crate::run::{
    ClientEvent, Error, Event, Execution, ExecutionId, ExecutionRequest, RoutingState,
};

/// Maximum number of times that a queued run follows its session to another node.
const RESTARTS_MAX: u32 = 8;
/// After this time, the stream opens without an execution, so that a run that waits for a draining node gets keep-alives.
const SILENT_START_MAX: Duration = Duration::from_secs(20);

/// The events of a run. The last item is its end or an error.
pub type RunEvents = BoxStream<'static, Result<ClientEvent, Error>>;

struct StreamedRun {
    executions: Executions,
    caller: Caller,
    request: ExecutionRequest,
    attempt: Attempt,
    restarts: u32,
}

/// One execution of a streamed run.
struct Attempt {
    id: ExecutionId,
    is_replayed: bool,
    events: BoxStream<'static, ClientEvent>,
    stop: Option<StopOnDrop>,
    /// Set if the execution is on another node.
    _relay: Option<TaskTrackerToken>,
}

impl Executions {
    /// Starts a run and returns its events. Dropping them cancels the run, unless it has an idempotency key or client
    /// tools.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::run`].
    #[boxed]
    pub async fn stream(
        &self,
        caller: &Caller,
        request: ExecutionRequest,
    ) -> Result<RunEvents, Error> {
        let mut opening = Box::pin(self.clone().open_stream(caller.clone(), request));
        match tokio::time::timeout(SILENT_START_MAX, &mut opening).await {
            Ok(events) => events,
            Err(_) => Ok(stream::once(opening).try_flatten().boxed()),
        }
    }

    async fn open_stream(
        self,
        caller: Caller,
        request: ExecutionRequest,
    ) -> Result<RunEvents, Error> {
        let attempt = self.start_attempt(&caller, &request).await?;
        let run = Box::new(StreamedRun {
            executions: self,
            caller,
            request,
            attempt,
            restarts: 0,
        });
        let events = stream::unfold(Some(run), |run| async move {
            let mut run = run?;
            let event = run.next_event().await;
            let is_last = matches!(event, Err(_) | Ok(ClientEvent::Output(Event::End(_))));
            Some((event, (!is_last).then_some(run)))
        });
        Ok(events.boxed())
    }

    /// Passes the result of a client call to its run. Returns false if the call is not open.
    ///
    /// # Errors
    /// Fails if the caller did not start the run, and in the same cases as [`Self::get`].
    #[boxed]
    pub async fn answer_call(
        &self,
        caller: &Caller,
        id: &ExecutionId,
        call_id: &str,
        result: CallResult,
    ) -> Result<bool, Error> {
        let receipt = match self.remote_for(caller, id).await? {
            Some(remote) => Box::pin(remote.answer_call(caller, id, call_id, result)).await?,
            None => self.runs.answer_call(caller, id, call_id, result)?,
        };
        match receipt {
            Receipt::Accepted => Ok(true),
            Receipt::Closed => Ok(false),
            Receipt::Forbidden => Err(Error::NotClient),
        }
    }

    #[boxed]
    async fn start_attempt(
        &self,
        caller: &Caller,
        request: &ExecutionRequest,
    ) -> Result<Attempt, Error> {
        let relay = self.relay_guard();
        let execution = self
            .run_with_routing(
                request.clone(),
                RoutingState::awaited(),
                Some(Duration::ZERO),
            )
            .await?;
        let id = execution.id;
        let ends_with_client = request.idempotency_key.is_none() && request.client_tools.is_none();
        let stop = ends_with_client.then(|| self.cancel_on_drop(caller, id));
        // The run has been admitted, so a failure to follow it must not be reported as a refusal.
        let followed = self.client_events(caller, &id).await;
        let events = followed.unwrap_or_else(|_| stream::empty().boxed());
        Ok(Attempt {
            id,
            is_replayed: execution.is_replayed,
            events: stream::iter([ClientEvent::Started(id)])
                .chain(events)
                .boxed(),
            stop,
            _relay: (self.cluster.node() != Some(id.node)).then_some(relay),
        })
    }

    async fn client_events(
        &self,
        caller: &Caller,
        id: &ExecutionId,
    ) -> Result<BoxStream<'static, ClientEvent>, Error> {
        match self.remote_for(caller, id).await? {
            Some(remote) => Box::pin(remote.follow_as_client(caller, id)).await,
            None => self.runs.client_events(caller, id),
        }
    }
}

impl StreamedRun {
    async fn next_event(&mut self) -> Result<ClientEvent, Error> {
        loop {
            let event = self.attempt.events.next().await;
            let mut execution = match event {
                Some(ClientEvent::Output(Event::End(execution))) => execution,
                Some(event) => return Ok(event),
                None => Box::new(self.recover().await?),
            };
            if let Some(stop) = self.attempt.stop.take() {
                stop.disarm();
            }
            execution.is_replayed |= self.attempt.is_replayed;
            let Some(error) = execution.reply.refusal() else {
                return Ok(ClientEvent::Output(Event::End(execution)));
            };
            // These refusals come after the wait for the session lock, when routing has already returned.
            let may_restart = match error.code() {
                ErrorCode::SessionMoved => self.restarts < RESTARTS_MAX,
                ErrorCode::QueueFull => self.restarts == 0,
                _ => execution.superseded_by.is_some() && self.restarts < RESTARTS_MAX,
            };
            if !may_restart {
                return Err(error);
            }
            self.restarts += 1;
            self.attempt = self
                .executions
                .start_attempt(&self.caller, &self.request)
                .await?;
        }
    }

    /// Finds the result by its idempotency key after the stream from the run's node has broken off.
    async fn recover(&mut self) -> Result<Execution, Error> {
        self.attempt.events = stream::empty().boxed();
        let node = self
            .executions
            .cluster
            .peers()
            .name_of(self.attempt.id.node);
        if self.request.idempotency_key.is_none() || self.request.target.is_none() {
            return Err(Error::BrokeOff { node });
        }
        let routing = RoutingState {
            is_lookup_only: self.executions.may_call_out(&self.request),
            ..RoutingState::default()
        };
        let found = self
            .executions
            .run_with_routing(self.request.clone(), routing, None)
            .await;
        found.map_err(|_| Error::BrokeOff { node })
    }
}
