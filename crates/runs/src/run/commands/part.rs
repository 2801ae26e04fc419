//! The commands of one execution, as a part of its lifecycle.

use std::sync::Arc;
use std::time::Duration;

use base::erased::spawn_blocking;
use bytes::Bytes;
use egress::{CallContext, StoredJournal};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde_json::json;
use supervisor::{BlockingResult as Reply, CallHandler, WorkerSender};
use worker_protocol::{BlockingCall, Topic};

use super::journal::ReplayedCommands;
use super::live::LiveCommands;
use super::protocol::{CommandFailure, Interest, Purpose, Request};
use super::replies::reply_with;
use super::script::CommandsError;
use super::wake::WakeCalls;
use super::warnings::{path_list, server_advice};
use crate::run::error::Error;
use crate::run::feature::part::{CallScope, CommitKind, Confirmation, RunPart};
use crate::run::reply::StoredReply;
use crate::run::types::Status;
use crate::workspace::Workspace;

/// The commands of one execution. Cheap to clone.
#[derive(Clone)]
pub(in crate::run) struct RunCommands(pub(super) Mode);

#[derive(Clone)]
pub(super) enum Mode {
    Refused(CommandsError),
    Live(Arc<LiveCommands>),
    Replayed(Arc<ReplayedCommands>),
}

impl RunCommands {
    /// The commands of a replay without `bash` options.
    pub fn replaying(journal: &StoredJournal) -> Self {
        Self(Mode::Replayed(Arc::new(ReplayedCommands::new(
            journal, None,
        ))))
    }

    /// Serves a blocking call. `calls` is `None` only in a replay.
    pub async fn serve(
        &self,
        call: BlockingCall,
        workspace: &Arc<Workspace>,
        calls: Option<&CallContext>,
    ) -> Reply {
        let answered = match (parse(call.request).await, &self.0, calls) {
            // The parser quotes the request with escapes, which could make the reply too long for a frame.
            (Err(error), ..) => Err(CommandFailure::new(
                "EINVAL",
                format!("{:.1000}", error.to_string()),
            )),
            (_, Mode::Refused(error), _) => Err(CommandFailure::of(error)),
            (Ok(request), Mode::Replayed(commands), _) => commands.answer(request, workspace).await,
            (Ok(request), Mode::Live(commands), Some(calls)) => {
                Box::pin(commands.answer(request, call.body.into(), workspace, calls)).await
            }
            (_, Mode::Live(_), None) => Err(CommandFailure::of(&CommandsError::Off)),
        };
        answered.unwrap_or_else(|failure| reply_with(&json!({ "error": failure }), Bytes::new()))
    }

    pub(super) async fn ready(&self, id: u64, interest: Interest) {
        match &self.0 {
            Mode::Live(commands) => commands.ready(id, interest).await,
            Mode::Replayed(commands) if !interest.drain => commands.ready(id).await,
            Mode::Replayed(_) | Mode::Refused(_) => {}
        }
    }

    fn live(&self) -> Option<&Arc<LiveCommands>> {
        match &self.0 {
            Mode::Live(commands) => Some(commands),
            Mode::Refused(_) | Mode::Replayed(_) => None,
        }
    }
}

impl RunPart for RunCommands {
    fn topic(&self) -> Option<Topic> {
        Some(Topic::Command)
    }

    fn answer<'a>(&'a self, call: BlockingCall, scope: CallScope<'a>) -> BoxFuture<'a, Reply> {
        self.serve(call, scope.workspace, scope.calls).boxed()
    }

    /// Names the command that the call is about to start or to wait for.
    fn effect_of(&self, call: &BlockingCall) -> Option<String> {
        match serde_json::from_str::<Request>(&call.request).ok()? {
            Request::Open {
                command, purpose, ..
            } if purpose != Purpose::Refresh => Some(format!("command {:.200}", command.program)),
            Request::Poll { wait_ms, .. } if wait_ms != Some(0) => {
                Some("the rest of a running command".to_owned())
            }
            _ => None,
        }
    }

    fn wrap_calls(
        &self,
        to_code: &WorkerSender,
        calls: Box<dyn CallHandler>,
    ) -> Box<dyn CallHandler> {
        Box::new(WakeCalls::new(self.clone(), to_code.clone(), calls))
    }

    fn is_working(&self) -> bool {
        self.live().is_some_and(|live| live.is_running())
    }

    fn cpu_time(&self) -> Duration {
        self.live().map(|live| live.cpu_time()).unwrap_or_default()
    }

    /// Makes code that is blocked on a command ask for it again, so that the cancellation can refuse to let it continue.
    fn interrupt(&self) {
        if let Some(live) = self.live() {
            live.poll_interrupt.notify_one();
        }
    }

    /// Fails if a commit would undo what the session's kept processes have done during the run, or if the worker has
    /// ignored the options of a `bash` run, in which case no command was started.
    fn check(&self) -> Result<(), Error> {
        let Some(live) = self.live() else {
            return Ok(());
        };
        let conflicts = live.state().conflicts.clone();
        if !conflicts.is_empty() {
            let paths = path_list(&conflicts).into();
            return Err(Error::FileConflict { paths });
        }
        Ok(live.require_options_support()?)
    }

    fn complete_reply(&self, reply: &mut StoredReply, _: bool) {
        let Some(live) = self.live() else {
            return;
        };
        live.warn_of_missing_access();
        attach_streams(live, reply);
        let processes = live.take_processes();
        if !processes.is_empty() {
            Arc::make_mut(reply.delivered.get_or_insert_default()).processes = processes;
        }
    }

    fn needs_commit(&self) -> bool {
        self.live().is_none_or(|live| {
            let state = live.state();
            state.commits_files_of.is_none() || state.collected.is_some()
        })
    }

    /// After the commit, the session's kept processes continue, and see the run's files.
    fn prepare_commit<'a>(&'a self, kind: CommitKind<'a>) -> Option<BoxFuture<'a, Confirmation>> {
        let is_end = matches!(kind, CommitKind::Run | CommitKind::ProgramEnd(_));
        let live = self
            .live()
            .filter(|live| is_end && live.state().awaits_commit())?;
        let live = Arc::clone(live);
        let confirmation = Confirmation(async move { live.commit_kept().await }.boxed());
        Some(std::future::ready(confirmation).boxed())
    }

    fn end(&self, reply: &mut StoredReply) {
        let Some(live) = self.live() else {
            return;
        };
        attach_streams(live, reply);
        if reply.status == Status::TimedOut {
            explain_timeout(live, reply);
        }
        live.warn_of_uncommitted(reply);
        live.end();
    }
}

/// Moves the separate streams of a `bash` run into its reply, and frees its input. Later calls do nothing.
fn attach_streams(live: &LiveCommands, reply: &mut StoredReply) {
    if let Some(script) = live.take_script() {
        script.attach_streams(reply);
    }
}

/// Extends the hint of a timeout if a command lacks the network or is a server. A longer timeout would not help those.
fn explain_timeout(live: &LiveCommands, reply: &mut StoredReply) {
    live.explain_missing_access(reply);
    if let Some(error) = &mut reply.error
        && let Some(port) = live.listening_port()
    {
        let mut hint = server_advice(port, live.may_keep());
        if let Some(usual) = error.hint.take() {
            hint = hint
                .then(". If it would have ended by itself, ")
                .then(usual);
        }
        error.hint = Some(hint);
    }
}

/// The description of a large tree takes too long to parse on the runtime's own threads.
async fn parse(json: String) -> std::io::Result<Request> {
    const INLINE_BYTES_MAX: usize = 64 << 10;
    Ok(match json.len() <= INLINE_BYTES_MAX {
        true => serde_json::from_str(&json)?,
        false => spawn_blocking(move || serde_json::from_str(&json)).await??,
    })
}
