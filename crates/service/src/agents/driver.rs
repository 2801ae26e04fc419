//! Runs `loop.js` in a worker of its own, and connects its host calls to a [`LoopHost`].
//!
//! The loop is the service's own code and mostly waits, so it bypasses the queue, slots and time limit of executions.

use std::time::Duration;

use cluster::proto::{TaskFailure, TaskRecord};
use common::error_code::{CallerError as _, ErrorCode};
use supervisor::{
    CallHandler, CallMessage, Language, Outcome, ProtocolViolation, RunAction, RunHost, RunLimits,
    RunRequest, WorkerSender,
};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use worker_protocol::to_worker::Frame;
use worker_protocol::{Answer, Call, ConsoleLine, Operation};

use super::host::LoopHost;
use super::record::decode;
use super::{Agents, Error};
use crate::run::{default_limits, task_failure};

const SOURCE: &str = include_str!("loop.js");
/// A loop that runs this long without a pause is restarted from its last checkpoint.
const LOOP_TIMEOUT: Duration = Duration::from_secs(7 * 86_400);

/// A host call of the loop, and the channel for its answer.
type LoopCall = (Call, WorkerSender);

/// Queues the loop's host calls. The loop makes one at a time.
struct CallQueue(mpsc::Sender<LoopCall>);

struct CallForwarder(mpsc::Sender<LoopCall>, WorkerSender);

impl RunHost for CallQueue {
    fn print(&self, _: ConsoleLine) {}

    fn called_out(&self) -> bool {
        true
    }

    fn calls(&self, to_code: WorkerSender) -> Box<dyn CallHandler> {
        Box::new(CallForwarder(self.0.clone(), to_code))
    }
}

impl CallHandler for CallForwarder {
    fn take(&mut self, message: CallMessage) -> Result<(), ProtocolViolation> {
        let CallMessage::Call(call) = message else {
            return Ok(());
        };
        if call.operation() != Operation::Agent {
            return Err(ProtocolViolation("made a call that no agent makes"));
        }
        let queued = self.0.try_send((call, self.1.clone()));
        queued.map_err(|_| ProtocolViolation("made several agent calls at once"))
    }
}

impl Agents {
    /// Runs an agent's loop until the agent stops or is suspended. Dropping the future stops the loop and its calls.
    ///
    /// # Errors
    /// Returns why this attempt was abandoned. The task is then assigned again.
    pub(crate) async fn run_loop(&self, task: &TaskRecord) -> Result<(), TaskFailure> {
        let _permit = self.0.loops.acquire().await;
        let failure = |error: Error| TaskFailure {
            // An outage does not use up the task's attempts.
            unbegun: error.code().retryable(),
            ..task_failure(error.code(), &error.to_string())
        };
        let mut host = LoopHost::open(self, task).await.map_err(failure)?;
        let (sender, mut calls) = mpsc::channel(1);
        let cancel = CancellationToken::new();
        let _kill_worker = cancel.clone().drop_guard();
        // The worker has a tokio task of its own, which reaps the process even if this future is dropped.
        let (workers, request) = (self.0.parts.workers.clone(), self.loop_request());
        let mut worker =
            tokio::spawn(async move { workers.run(request, &CallQueue(sender), cancel).await });
        let serve = async {
            while let Some((call, to_code)) = calls.recv().await {
                let state = Box::pin(host.perform(decode(call.request.as_bytes())?)).await?;
                if state.is_over {
                    return Ok(true);
                }
                // If the worker has died, its task reports that.
                let _ = to_code.send(Frame::Answer(Answer {
                    id: call.id,
                    reply: serde_json::to_string(&state).expect("plain data serializes to JSON"),
                    piece: None,
                }));
            }
            Ok(false)
        };
        let why = match serve.await {
            Ok(true) | Err(Error::TaskOver | Error::NotFound { .. }) => return Ok(()),
            Err(error) if is_permanent(&error) => return host.fail(&error).await.map_err(failure),
            Err(error) => return Err(failure(error)),
            Ok(false) => match (&mut worker).await {
                Ok(Ok(run)) => match run.outcome {
                    Outcome::Done(done) => format!("{:?}", done.error),
                    outcome => format!("{outcome:?}"),
                },
                Ok(Err(error)) => error.to_string(),
                Err(error) => error.to_string(),
            },
        };
        let message = format!("the agent's loop ended early: {why}");
        Err(task_failure(ErrorCode::WorkerCrashed, &message))
    }

    fn loop_request(&self) -> RunRequest {
        RunRequest {
            code: SOURCE.to_owned(),
            language: Language::JavaScript,
            input_json: None,
            limits: RunLimits {
                timeout: LOOP_TIMEOUT,
                ..default_limits(&self.0.config.run)
            },
            reproducible: None,
            ask: RunAction::Run,
            secret_names: Vec::new(),
            files: None,
            program: None,
            features_json: r#"{"agent":true}"#.to_owned(),
        }
    }
}

/// Whether another attempt would run into the same error.
fn is_permanent(error: &Error) -> bool {
    match error.code() {
        ErrorCode::QuotaExceeded => true,
        ErrorCode::OutcomeUnknown
        | ErrorCode::ExecutionLost
        | ErrorCode::NodeStopped
        | ErrorCode::DiskFull => false,
        code => !code.retryable(),
    }
}
