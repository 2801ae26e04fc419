//! Coding agents: stored conversations with a model, each with a workspace session. See `DESIGN.md`.
//!
//! Code belongs here if it talks to a model, or writes what a model reads. The providers' protocols are in `models`.
//!
//! * `create`: new agents, forks and messages; `follow`: event streams; `report`: diff and report;
//!   `apply`: apply and undo; `git`: the repository, bundles and refreshes; `notify`: the webhook.
//! * `validation`: checks of requests; `draft`: a new agent's workspace; `forks`: related agents.
//! * `checks`: warnings about the model and the toolchains.
//! * `reservation`: deletes a workspace whose agent is never created.
//! * `record`, `events`: the stored forms; `transcript`: the model's view of the events.
//! * `agent_loop`: runs an agent; `decision`, `stall`: choose its next action; `host`: performs and commits that, with
//!   `model_calls` and `tool_calls`.
//! * `running_call`: live output and interrupts; `images`: checks and limits of images.
//! * `guards`: caps on budgets and readers of projects; `audit`: entries of the audit log.
//! * `tools`, `prompt`, `surroundings`: what the model is offered and told.
//! * `code_tool`: the description of `run_js` and the reply to a run, also for the models of MCP clients and libraries.
//! * `projects`: copies a project into an agent's workspace, and applies the diff.

mod agent_loop;
mod apply;
mod audit;
pub mod checks;
pub mod code_tool;
mod create;
mod decision;
mod draft;
mod error;
mod events;
mod file_calls;
mod follow;
mod forks;
mod git;
mod guards;
mod host;
mod images;
mod model_calls;
mod notify;
pub mod projects;
mod prompt;
mod record;
mod report;
mod reservation;
mod run_options;
mod running_call;
mod setup;
mod stall;
mod surroundings;
mod tool_calls;
mod tools;
mod transcript;
mod types;
mod validation;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::node::Cluster;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{AgentRecord, AgentState, CancelAgent, DeleteAgent};
use cluster::state::{PAGE_ROWS_MAX, StateReader};
use common::audit::Audit;
use common::caller::{Caller, Owner, Role, Scope};
use common::config::Config;
use common::error_code::{CallerError as _, ErrorCode};
use common::fair_semaphore::FairSemaphore;
use models::Models;
use runs::executions::Executions;
use runs::files::Files;
use serde::{Deserialize, Serialize};
use stored_data::blobs::Blobs;
use stored_data::proposal::{Proposal, prepare_deletion};
use stored_data::quotas::Quotas;
use supervisor::Workers;
use tasks::Tasks;
use tokio_util::sync::CancellationToken;

pub use self::error::Error;
use self::follow::DeltaChannels;
pub use self::forks::AgentForks;
pub use self::git::{ConflictHandling, RefreshedWorkspace};
pub use self::record::has_finished;
use self::running_call::RunningCall;
pub use self::types::*;
use crate::projects::Projects;

/// Maximum number of agents scanned for one page, however few match the filter.
const SCANNED_MAX: usize = 10_000;
/// How much of a running call's output a snapshot of the agent has.
const OUTPUT_TAIL_BYTES: u64 = 4096;

/// The agents of the cluster. Cheap to clone.
#[derive(Clone)]
pub struct Agents(Arc<Inner>);

/// The services that agents are built from.
#[expect(missing_docs, reason = "each field is the service that its type names")]
pub struct AgentParts {
    pub audit: Option<Audit>,
    pub cluster: Cluster,
    pub blobs: Blobs,
    pub workers: Workers,
    pub executions: Executions,
    pub tasks: Tasks,
    pub files: Files,
    pub quotas: Quotas,
    /// Cancelled when the node stops.
    pub streams: CancellationToken,
}

struct Inner {
    config: Arc<Config>,
    parts: AgentParts,
    projects: Projects,
    models: Models,
    /// One permit for each loop that may run on this node.
    loops: FairSemaphore,
    deltas: DeltaChannels,
}

/// The input of an agent's task.
#[derive(Serialize, Deserialize)]
struct LoopInput {
    /// The role with which the task's tools run.
    role: Role,
    /// The access of the stdio client that sent the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    access: Option<Arc<common::config::ClientAccess>>,
}

/// The role for the tools of an agent that `caller` starts. The owner's users can steer a running agent, so an admin's
/// message must not give it more rights than they have.
fn tool_role(caller: &Caller) -> Role {
    match caller.owner.is_admin() {
        true => caller.role,
        false => Role::User,
    }
}

fn task_labels(id: &str) -> BTreeMap<String, String> {
    [("agent".to_owned(), id.to_owned())].into()
}

/// The capability that a node needs to call a model, given by its full name.
fn model_capability(model: &str) -> String {
    let provider = model.split_once('/').map_or(model, |it| it.0);
    format!("model:{provider}")
}

impl Agents {
    /// Creates the service. Fails if the configuration of the models is unusable.
    pub fn new(config: Arc<Config>, parts: AgentParts) -> io::Result<Self> {
        Ok(Self(Arc::new(Inner {
            projects: Projects::new(&config, parts.files.clone()),
            models: Models::new(&config.models, &config.net).map_err(io::Error::other)?,
            loops: FairSemaphore::new(config.agents.running_max as usize),
            deltas: DeltaChannels::default(),
            config,
            parts,
        })))
    }

    /// Whether this node can run agents: it has sessions, and a key or address for some model.
    pub fn is_configured(&self) -> bool {
        self.0.models.is_configured() && self.0.parts.executions.has_sessions()
    }

    /// The model client, whose metrics the node registers.
    pub fn models(&self) -> &Models {
        &self.0.models
    }

    /// Returns an agent, after waiting up to `wait` for it to stop running.
    ///
    /// # Errors
    /// Fails if the agent does not exist for this caller, or if the cluster cannot be read.
    #[boxed]
    pub async fn get(&self, caller: &Caller, id: &str, wait: Duration) -> Result<Agent, Error> {
        let mut changed = self.state().watch_agent(id);
        let mut record = self.visible_record(caller, id).await?;
        let until = Instant::now() + wait;
        while record.state() == AgentState::Running {
            let changed = tokio::time::timeout_at(until.into(), changed.changed());
            let changed = self.0.parts.streams.run_until_cancelled(changed).await;
            record = self.local_record(id).await?;
            if !matches!(changed, Some(Ok(Ok(())))) || Instant::now() >= until {
                break;
            }
        }
        let mut agent = record::render(&record)?;
        if let Some(call) = RunningCall::of(&record) {
            agent.output = self
                .latest_output(caller, &call, 0, OUTPUT_TAIL_BYTES)
                .await;
        }
        Ok(agent)
    }

    /// Lists agents, newest first. A page with a `status` filter may be short even if more follow.
    ///
    /// # Errors
    /// Fails if the cursor or limit is invalid, or if the cluster cannot be read.
    #[boxed]
    pub async fn list(
        &self,
        caller: &Caller,
        status: Option<AgentStatus>,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<AgentList, Error> {
        check_limit(limit)?;
        let mut position = cursor.map(parse_cursor).transpose()?;
        let state = self.0.parts.cluster.linearizable(caller.deadline()).await?;
        let owner = match caller.scope() {
            Scope::All => None,
            Scope::One(owner) => Some(owner.record()),
        };
        let (mut agents, mut scanned) = (Vec::new(), 0);
        loop {
            let after = position.as_ref().map(|(time_ms, id)| (*time_ms, &id[..]));
            let page = state.newest_agents(owner, after, limit.max(100)).await?;
            for record in page.rows {
                if agents.len() == limit || scanned == SCANNED_MAX {
                    let next_cursor = position.map(|(time_ms, id)| format!("{time_ms:x}-{id}"));
                    return Ok(AgentList {
                        agents,
                        next_cursor,
                    });
                }
                scanned += 1;
                let agent = record::render(&record)?;
                agents.extend(Some(agent).filter(|it| status.is_none_or(|only| it.status == only)));
                position = Some((record.created_ms, record.id));
            }
            if !page.more {
                return Ok(AgentList {
                    agents,
                    next_cursor: None,
                });
            }
        }
    }

    /// Returns at most `limit` of the events after number `after`.
    ///
    /// # Errors
    /// Fails if the limit is invalid, the agent does not exist for this caller, or its events cannot be read.
    #[boxed]
    pub async fn log(
        &self,
        caller: &Caller,
        id: &str,
        after: u64,
        limit: usize,
    ) -> Result<AgentLog, Error> {
        check_limit(limit)?;
        let record = self.visible_record(caller, id).await?;
        // The first event is internal.
        let after = after.clamp(1, record.events.max(1));
        let entries = self.entries(&record, after, limit).await?;
        let last = after + entries.len() as u64;
        let events = entries.into_iter().zip(after + 1..);
        Ok(AgentLog {
            events: events.filter_map(|(it, seq)| it.render(seq)).collect(),
            next_cursor: (last < record.events).then(|| last.to_string()),
        })
    }

    /// Stops an agent and its current call. An agent that has already stopped is unchanged.
    ///
    /// # Errors
    /// Fails if the agent does not exist for this caller, or if the cluster cannot commit.
    #[boxed]
    pub async fn cancel(&self, caller: &Caller, id: &str) -> Result<Agent, Error> {
        self.visible_record(caller, id).await?;
        let cancel = Kind::CancelAgent(CancelAgent { id: id.to_owned() });
        self.propose(caller, id, cancel).await?;
        self.local(id).await.map_err(Error::after_commit)
    }

    /// Stops an agent, and deletes its conversation, workspace and tasks. Its forks are unaffected.
    ///
    /// # Errors
    /// Fails like [`Self::cancel`]. The agent may then be partly deleted.
    #[boxed]
    pub async fn delete(&self, caller: &Caller, id: &str) -> Result<(), Error> {
        prepare_deletion(&self.0.parts.cluster).await;
        self.visible_record(caller, id).await?;
        let delete = Kind::DeleteAgent(DeleteAgent {
            id: id.to_owned(),
            deletes_tasks: true,
        });
        while let Outcome::Expired(_) = self.propose(caller, id, delete.clone()).await? {}
        Ok(())
    }

    fn state(&self) -> &StateReader {
        self.0.parts.cluster.state()
    }

    /// Applies the rule for secrets. Not at startup, because a model's key in the environment may be for other programs.
    fn require_protected(&self) -> Result<(), Error> {
        match self.0.config.is_exposed() {
            true => Err(Error::OpenToAll),
            false => Ok(()),
        }
    }

    fn may_run_commands(&self, caller: &Caller) -> bool {
        let commands = self.0.config.commands.as_ref();
        commands.is_some_and(|it| it.roles.contains(&tool_role(caller)))
    }

    /// Reads an agent's record linearizably. Another owner's agent is reported as not found.
    async fn visible_record(&self, caller: &Caller, id: &str) -> Result<AgentRecord, Error> {
        self.0.parts.cluster.linearizable(caller.deadline()).await?;
        let record = self.local_record(id).await?;
        audit::note_agent(&record);
        match caller.can_see(&Owner::of_record(&record.owner)) {
            true => Ok(record),
            false => Err(Error::NotFound { id: id.to_owned() }),
        }
    }

    async fn local_record(&self, id: &str) -> Result<AgentRecord, Error> {
        let record = self.state().agent(id).await?;
        record.ok_or_else(|| Error::NotFound { id: id.to_owned() })
    }

    async fn local(&self, id: &str) -> Result<Agent, Error> {
        record::render(&self.local_record(id).await?)
    }

    /// Commits a command for the agent `id`, and waits until this node has applied it.
    async fn propose(&self, caller: &Caller, id: &str, kind: Kind) -> Result<Outcome, Error> {
        let outcome = Proposal::by(&self.0.parts.cluster, kind, caller)
            .applied_locally()
            .commit(|refused| Error::refused(refused, id))
            .await;
        let is_session_waiting = |error: &Error| error.code() == ErrorCode::SessionWaiting;
        // The refusal does not name the task.
        if outcome.as_ref().is_err_and(is_session_waiting)
            && let Some(agent) = self.state().agent(id).await?
        {
            let sessions = self.0.parts.executions.sessions()?;
            sessions.require_no_waiting_task(&agent.session_id).await?;
        }
        outcome
    }
}

fn check_limit(limit: usize) -> Result<(), Error> {
    let reason = || format!("limit is {limit}, but must be 1 to {PAGE_ROWS_MAX}");
    match (1..=PAGE_ROWS_MAX).contains(&limit) {
        true => Ok(()),
        false => Err(Error::invalid("limit", reason())),
    }
}

fn parse_cursor(text: &str) -> Result<(u64, String), Error> {
    let parsed = text
        .split_once('-')
        .and_then(|(time, id)| Some((u64::from_str_radix(time, 16).ok()?, id.to_owned())));
    let reason = "invalid cursor: pass the cursor from the previous page unchanged";
    parsed.ok_or_else(|| Error::invalid("cursor", reason))
}
