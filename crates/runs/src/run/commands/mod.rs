//! Shell commands of runs. `crates/commands/src/checkout/DESIGN.md` follows a command from the worker to its commit.
//!
//! * `node`: the sandbox and the checkouts; `live`: the commands of one execution; `process`: their streams.
//! * `protocol`: the worker's blocking calls; `wake`: its host call; `packs`: file contents.
//! * `kept`: the sandboxes whose processes continue between the commands of a session.
//! * `journal`: recording and replay; `script` and `options`: `bash` runs; `warnings`: lost files.
//! * `access_monitor`: failures for lack of a mount or the network.

mod access_monitor;
mod journal;
mod kept;
mod live;
mod node;
mod options;
mod packs;
mod process;
mod project_mounts;
mod project_path;
mod protected_files;
mod protocol;
pub(super) mod script;
mod wake;
mod warnings;

use std::sync::Arc;
use std::time::Duration;

use base::erased::spawn_blocking;
use bytes::Bytes;
use common::caller::Identity;
use egress::{CallContext, StoredJournal};
use serde::Serialize;
use serde_json::json;
use sessions::{Scope, SessionId, SessionLock};
use supervisor::{BlockingResult as Reply, CallHandler, WorkerSender};
use worker_protocol::BlockingCall;

use self::access_monitor::AccessMonitor;
use self::journal::ReplayedCommands;
pub(super) use self::journal::journal_packs;
pub use self::kept::{COMMIT_FILES_CODE, KeptProcess, PortConnection, PortError};
use self::live::{LiveCommands, LiveState};
pub use self::node::{CommandSetup, Commands};
pub use self::node::{DEPENDENCY_DIRECTORIES, ORIGINAL_LINK, VENV_MARKER};
use self::options::ScriptRun;
pub use self::options::{ScriptOptions, ScriptOptionsError};
pub use self::project_path::project_locations;
use self::protocol::{CommandFailure, Interest, Purpose, Request};
pub(crate) use self::script::CommandsError;
use self::wake::WakeCalls;
pub use self::warnings::discarded_warning;
use super::context::CallMode;
use super::runs::Inner;
use super::{Error, RunScope, Status, StoredReply};
use crate::workspace::Workspace;

/// The commands of one execution. They outlive a slice of a durable program. Cheap to clone.
#[derive(Clone)]
pub(super) struct RunCommands(Mode);

#[derive(Clone)]
enum Mode {
    Refused(CommandsError),
    Live(Arc<LiveCommands>),
    Replayed(Arc<ReplayedCommands>),
}

impl Default for RunCommands {
    fn default() -> Self {
        Self(Mode::Refused(CommandsError::Off))
    }
}

impl RunCommands {
    pub fn new(node: &Inner, run: &RunScope<'_>, calls: &CallMode, output_bytes_max: u64) -> Self {
        let is_bash = run.request.language == super::Language::Bash;
        let script = run.request.script.clone().filter(|_| is_bash);
        let is_granted = run
            .grant
            .is_none_or(|grant| grant.config.commands.is_some());
        let config = run.grant.map_or(&node.config, |grant| &grant.config.run);
        Self(match (calls, node.commands.get().filter(|_| is_granted)) {
            (CallMode::Repeated(journal), _) => {
                Mode::Replayed(Arc::new(ReplayedCommands::new(journal, script)))
            }
            (_, None) => Mode::Refused(CommandsError::Off),
            (_, Some(commands)) => match commands.require_role(run.request) {
                Err(error) => Mode::Refused(error),
                Ok(()) => Mode::Live(Arc::new(LiveCommands {
                    poll_interrupt: tokio::sync::Notify::new(),
                    node: Arc::clone(commands),
                    admission: Arc::clone(&node.admission),
                    memory: node.memory.clone(),
                    owner: run.request.owner.clone(),
                    identity: Identity {
                        principal: run.request.principal.clone(),
                        owner: run.request.owner.clone(),
                        role: run.request.role(),
                    },
                    session: match run.lock.map(SessionLock::scope) {
                        Some(Scope::Session(id)) => Some(id),
                        Some(Scope::Heap(_)) | None => None,
                    },
                    host_lists: run.host_lists().map(<[String]>::to_vec).collect(),
                    program_session: run
                        .request
                        .program
                        .as_ref()
                        .and_then(|program| program.session_id),
                    has_data_link: node.config.python.is_some()
                        && super::data_link::is_free(&config.workspace.mounts),
                    warnings: run.warnings.clone(),
                    access: AccessMonitor::new(
                        run,
                        &node.config.workspace.mounts,
                        commands.config(),
                    )
                    .into(),
                    state: LiveState::new(
                        script.map(|options| ScriptRun::new(options, output_bytes_max)),
                    )
                    .into(),
                })),
            },
        })
    }

    /// The commands of a replay without `bash` options.
    pub fn replaying(journal: &StoredJournal) -> Self {
        Self(Mode::Replayed(Arc::new(ReplayedCommands::new(
            journal, None,
        ))))
    }

    /// Serves a blocking call. `calls` is `None` only in a replay.
    pub async fn answer(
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

    /// Adds the wake-up calls of commands to a run's call handler.
    pub fn with_wake_calls(
        &self,
        to_code: WorkerSender,
        other_calls: Box<dyn CallHandler>,
    ) -> Box<dyn CallHandler> {
        Box::new(WakeCalls::new(self.clone(), to_code, other_calls))
    }

    /// Whether a command is using the run's slot or another one.
    pub fn is_running(&self) -> bool {
        self.live().is_some_and(LiveCommands::is_running)
    }

    /// Makes code that is blocked on a command ask for it again, so that a cancellation can refuse to let it continue.
    pub fn interrupt_poll(&self) {
        if let Some(commands) = self.live() {
            commands.poll_interrupt.notify_one();
        }
    }

    /// The CPU time that the run's commands have used so far.
    pub fn cpu_time(&self) -> Duration {
        self.live().map(LiveCommands::cpu_time).unwrap_or_default()
    }

    pub fn warn_of_missing_access(&self) {
        if let Some(commands) = self.live() {
            commands.warn_of_missing_access();
        }
    }

    /// Fails if the worker has ignored the options of a `bash` run, in which case no command was started.
    pub fn require_options_support(&self) -> Result<(), CommandsError> {
        self.live()
            .map_or(Ok(()), LiveCommands::require_options_support)
    }

    /// Fails if committing the run would undo what the session's kept processes have done during it.
    pub fn require_no_conflict(&self) -> Result<(), Error> {
        let conflicts = self
            .live()
            .map(|commands| commands.state().conflicts.clone());
        match conflicts.filter(|paths| !paths.is_empty()) {
            Some(paths) => Err(Error::FileConflict {
                paths: warnings::path_list(&paths).into(),
            }),
            None => Ok(()),
        }
    }

    /// Makes this the node's own run, which commits the files of that session's dead processes.
    pub fn commit_files_of(&self, session: Option<SessionId>) {
        if let Some(commands) = self.live() {
            commands.state().commits_files_of = session;
        }
    }

    /// Whether this is such a run.
    pub fn is_for_remains(&self) -> bool {
        self.live().is_some_and(LiveCommands::is_for_remains)
    }

    /// Whether this is such a run, and has found nothing to commit.
    pub fn is_needless(&self) -> bool {
        self.is_for_remains() && (self.live()).is_some_and(|live| live.state().collected.is_none())
    }

    /// Moves the separate streams of a `bash` run into its reply, and frees its input. Later calls do nothing.
    pub fn attach_streams(&self, reply: &mut StoredReply) {
        if let Some(script) = self.live().and_then(LiveCommands::take_script) {
            script.attach_streams(reply);
        }
    }

    /// Extends the hint of a timeout if a command is a server, which a longer timeout would not help.
    pub fn explain_timeout(&self, reply: &mut StoredReply) {
        if reply.status == Status::TimedOut
            && let Some(commands) = self.live()
        {
            commands.explain_missing_access(reply);
        }
        if reply.status == Status::TimedOut
            && let Some(error) = &mut reply.error
            && let Some(commands) = self.live()
            && let Some(port) = commands.listening_port()
        {
            let mut hint = warnings::server_advice(port, commands.may_keep());
            if let Some(usual) = error.hint.take() {
                hint = hint
                    .then(". If it would have ended by itself, ")
                    .then(usual);
            }
            error.hint = Some(hint);
        }
    }

    /// Adds the processes that the run leaves behind to its reply.
    pub fn attach_processes(&self, reply: &mut StoredReply) {
        let processes = self
            .live()
            .map(LiveCommands::take_processes)
            .unwrap_or_default();
        if !processes.is_empty() {
            Arc::make_mut(reply.delivered.get_or_insert_default()).processes = processes;
        }
    }

    /// Lets the session's kept processes continue, and see the run's files. Call it once the run is committed.
    pub async fn committed(&self) {
        if let Some(commands) = self.live() {
            Box::pin(commands.commit_kept()).await;
        }
    }

    /// Warns if the end of the run ends the session's kept processes.
    pub fn explain_lost_processes(&self, reply: &mut StoredReply) {
        if let Some(commands) = self.live() {
            commands.warn_of_uncommitted(reply);
        }
    }

    /// Kills whatever is still running.
    pub fn end(&self) {
        self.live().into_iter().for_each(LiveCommands::end);
    }

    async fn ready(&self, id: u64, interest: Interest) {
        match &self.0 {
            Mode::Live(commands) => commands.ready(id, interest).await,
            Mode::Replayed(commands) if !interest.drain => commands.ready(id).await,
            Mode::Replayed(_) | Mode::Refused(_) => {}
        }
    }

    fn live(&self) -> Option<&LiveCommands> {
        match &self.0 {
            Mode::Live(commands) => Some(commands),
            Mode::Refused(_) | Mode::Replayed(_) => None,
        }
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

/// Names the command that a blocking call is about to start or to wait for, if any.
pub(super) fn effect_of(call: &BlockingCall) -> Option<String> {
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

fn reply_with(value: &impl Serialize, bytes: Bytes) -> Reply {
    let reply = serde_json::to_string(value).expect("plain data serializes to JSON");
    Reply { reply, bytes }
}

fn options_reply(options: Option<&ScriptOptions>) -> Reply {
    reply_with(&json!({ "options": options }), Bytes::new())
}

fn empty_reply() -> Reply {
    reply_with(&json!({}), Bytes::new())
}
