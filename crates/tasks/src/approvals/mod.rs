//! Approvals: lists the calls that wait for a person, and records decisions.
//!
//! `run::program::pending_calls::approvals` is the other side, which holds the calls back. `announcer` reports new
//! approvals to a webhook.

mod announcer;
mod contributors;
mod types;

use std::collections::BTreeSet;
use std::sync::Arc;

use base::erased::boxed;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{ApprovalDecision, DecideApproval, Reason, TaskRecord};
use cluster::state::{APPROVAL_OUTCOME_BYTES_MAX, APPROVAL_REASON_BYTES_MAX, PAGE_ROWS_MAX};
use common::audit::AuditNote;
use common::caller::{Caller, Owner, Principal, Role};
use common::config::Config;
use runs::run::program::{Step, load_step};
use stored_data::proposal::{Proposal, confirm_durable};

use self::contributors::ContributorLookup;
pub(crate) use self::types::ApprovalError;
pub use self::types::{Approval, ApprovalId, ApprovalKind, Decision, MalformedApprovalId};
use super::{Error, SCANNED_MAX, TaskId, Tasks, steps};

/// A page ends once the arguments on it exceed this size.
const PAGE_BYTES_MAX: usize = 8 << 20;

/// The approvals of the cluster. Cheap to clone.
#[derive(Clone)]
pub struct Approvals {
    tasks: Tasks,
    config: Arc<Config>,
    contributors: Arc<ContributorLookup>,
}

/// A page of open approvals, oldest first.
#[derive(Debug, Default)]
pub struct ApprovalPage {
    /// The approvals, with their arguments.
    pub approvals: Vec<Approval>,
    /// The approvals that the caller may decide.
    pub decidable: BTreeSet<ApprovalId>,
    /// The id after which the next page starts, or `None` on the last page.
    pub next: Option<ApprovalId>,
}

/// The way in which a decision reaches the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecisionChannel {
    /// The HTTP API, which the command line and the console use.
    Api,
    /// A form in an MCP client. The node cannot tell whether a person or a model has filled it in.
    McpClient,
}

impl Approvals {
    /// Creates the service.
    pub fn new(tasks: Tasks, config: Arc<Config>) -> Self {
        let contributors = Arc::new(ContributorLookup::new(tasks.inner.cluster.state().clone()));
        Self {
            tasks,
            config,
            contributors,
        }
    }

    /// Whether this node has approval rules, and its tasks can wait for approvals.
    pub fn are_in_use(&self) -> bool {
        let (config, inner) = (&self.config, &self.tasks.inner);
        (!config.tools.approve.is_empty() || config.net.rules.iter().any(|it| it.approve))
            && inner.executions.has_sessions()
    }

    /// Checks that the caller may decide the approvals of a task that `author` started. On the channel
    /// [`DecisionChannel::Api`], [`Self::decide`] also excludes the other contributors.
    ///
    /// # Errors
    /// Says why the caller may not.
    pub fn authorize(
        &self,
        caller: &Caller,
        author: &Principal,
        channel: DecisionChannel,
    ) -> Result<(), ApprovalError> {
        let tools = &self.config.tools;
        match channel {
            _ if caller.role < Role::User => Err(ApprovalError::NotApprover),
            DecisionChannel::McpClient if !tools.approve_in_client => Err(ApprovalError::InClient),
            DecisionChannel::McpClient if caller.principal == *author => Ok(()),
            _ if tools.may_approve(caller, author) => Ok(()),
            _ if tools.is_approver(caller) => Err(ApprovalError::Author),
            _ => Err(ApprovalError::NotApprover),
        }
    }

    /// An approver sees the approvals of all owners, although not their tasks.
    fn is_visible(&self, caller: &Caller, task: &TaskRecord) -> bool {
        caller.can_see(&Owner::of_record(&task.owner))
            || (caller.role >= Role::User && self.config.tools.is_approver(caller))
    }

    /// Lists the open approvals that the caller may see, oldest first.
    ///
    /// # Errors
    /// Fails if `limit` is out of range, or if the state or a task's step cannot be read.
    #[boxed]
    pub async fn list(
        &self,
        caller: &Caller,
        after: Option<ApprovalId>,
        limit: usize,
    ) -> Result<ApprovalPage, Error> {
        if !(1..=PAGE_ROWS_MAX).contains(&limit) {
            let max = PAGE_ROWS_MAX;
            return Err(Error::Limit { given: limit, max });
        }
        let cluster = &self.tasks.inner.cluster;
        cluster.linearizable(caller.deadline()).await?;
        let is_listed = |task: &TaskRecord| self.is_visible(caller, task);
        let mut page = self.read_page(after, limit, usize::MAX, is_listed).await?;
        for approvals in page.approvals.chunk_by(have_same_task) {
            let first = &approvals[0];
            if self
                .authorize(caller, &first.author, DecisionChannel::Api)
                .is_ok()
                && let Some(task) = cluster.state().task(first.task.as_str()).await?
                && !self.contributors.includes(&task, &caller.principal).await?
            {
                page.decidable
                    .extend(approvals.iter().map(|approval| approval.id));
            }
        }
        Ok(page)
    }

    /// Reads a page from this node's state, with the arguments that are at most `arguments_bytes_max` long.
    async fn read_page(
        &self,
        mut after: Option<ApprovalId>,
        limit: usize,
        arguments_bytes_max: usize,
        is_listed: impl Fn(&TaskRecord) -> bool,
    ) -> Result<ApprovalPage, Error> {
        let state = self.tasks.inner.cluster.state();
        let (mut approvals, mut bytes, mut scanned) = (Vec::new(), 0, 0);
        // The approvals of one task are usually adjacent, so its record and step are read once.
        let (mut task, mut step) = (TaskRecord::default(), None);
        loop {
            let from = after.map(|id| (id.index, id.call));
            let page = state.open_approvals(from, PAGE_ROWS_MAX).await?;
            for entry in page.rows {
                if approvals.len() == limit || bytes >= PAGE_BYTES_MAX || scanned == SCANNED_MAX {
                    let next = after;
                    return Ok(ApprovalPage {
                        approvals,
                        next,
                        ..ApprovalPage::default()
                    });
                }
                let (index, call) = (entry.index, entry.call);
                after = Some(ApprovalId { index, call });
                scanned += 1;
                if task.id != entry.task {
                    (task, step) = (state.task(&entry.task).await?.unwrap_or_default(), None);
                }
                let found = Approval::open_in(&task).find(|it| Some(it.id) == after);
                let Some(mut approval) = found.filter(|_| is_listed(&task)) else {
                    continue;
                };
                if approval.arguments.is_none() && step.is_none() {
                    step = self.last_step(&task).await;
                }
                if let Some(step) = &step {
                    approval.load_arguments(step, arguments_bytes_max);
                }
                approval.warning = self.tasks.inner.overtaking_warning(&task).await?;
                bytes += approval.arguments.as_ref().map_or(0, |it| it.len());
                approvals.push(approval);
            }
            if !page.more {
                let next = None;
                return Ok(ApprovalPage {
                    approvals,
                    next,
                    ..ApprovalPage::default()
                });
            }
        }
    }

    /// Loads a task's latest step. An unreadable step must not hide the approvals of other tasks.
    async fn last_step(&self, task: &TaskRecord) -> Option<Arc<Step>> {
        let sessions = self.tasks.inner.executions.sessions().ok()?;
        let loaded = Box::pin(load_step(sessions, steps::last_step(task)?)).await;
        let loaded = loaded.inspect_err(|error| {
            tracing::warn!(task = task.id, %error, "cannot read the arguments of an approval");
        });
        loaded.ok()?.reply.step
    }

    /// Commits a decision and returns it. Repeating one's own decision is not an error.
    ///
    /// # Errors
    /// Fails if the caller may not decide, the approval is not open, the decision is invalid, or the cluster cannot
    /// commit.
    pub async fn decide(
        &self,
        caller: &Caller,
        (task_id, id): (&TaskId, ApprovalId),
        decision: Decision,
        channel: DecisionChannel,
    ) -> Result<ApprovalDecision, Error> {
        let (cluster, deadline) = (&self.tasks.inner.cluster, caller.deadline());
        let state = cluster.linearizable(deadline).await?;
        let task = state.task(task_id.as_str()).await?;
        let not_found = || Error::NotFound {
            id: task_id.clone(),
        };
        let mut task = task
            .filter(|it| self.is_visible(caller, it))
            .ok_or_else(not_found)?;
        let open = Approval::open_in(&task).find(|approval| approval.id == id);
        AuditNote::update_current(|entry| {
            entry.target.belongs_to = Some(Owner::of_record(&task.owner));
            entry.target.tool = open.as_ref().map(|approval| approval.tool.clone());
        });
        self.authorize(caller, &Principal::of_record(&task.principal), channel)?;
        if let Some(approval) = open {
            // `approve-in-client` admits the author, so it admits the other contributors too.
            let excludes_contributors =
                channel == DecisionChannel::Api && !caller.principal.is_empty();
            if excludes_contributors && self.contributors.includes(&task, &caller.principal).await?
            {
                return Err(ApprovalError::Contributor.into());
            }
            let command = Kind::DecideApproval(DecideApproval {
                excludes_contributors,
                ..command(&approval, &decision)?
            });
            let committed = Proposal::new(cluster, command, caller.writer(), deadline)
                .send()
                .await?;
            match committed.result {
                Ok(Outcome::Done(_)) => {
                    tracing::info!(task = task.id, approval = %id, approved = decision.approve,
                        principal = &*caller.principal, "an approval was decided");
                    return Ok(ApprovalDecision {
                        approved: decision.approve,
                        principal: caller.principal.to_string(),
                        time_ms: super::now_ms(),
                        reason: decision.reason,
                        outcome: String::new(),
                    });
                }
                Err(refused) if refused.reason() == Reason::Contributor => {
                    return Err(ApprovalError::Contributor.into());
                }
                Err(refused)
                    if !matches!(refused.reason(), Reason::Conflict | Reason::WrongState) =>
                {
                    return Err(self.tasks.refused(&refused, task_id));
                }
                _ => {}
            }
            let state = cluster.linearizable(deadline).await?;
            task = state.task(task_id.as_str()).await?.ok_or_else(not_found)?;
        }
        let program = task.program.unwrap_or_default();
        let mut known = program.approvals.into_iter().chain(program.used_approvals);
        let earlier = known.find(|it| ApprovalId::of(it) == id);
        match earlier.and_then(|it| it.decision) {
            Some(it) if it.approved == decision.approve && it.principal == *caller.principal => {
                confirm_durable(cluster, deadline).await?;
                Ok(it)
            }
            Some(ApprovalDecision {
                approved, time_ms, ..
            }) => Err(ApprovalError::Decided {
                id,
                approved,
                time_ms,
            }
            .into()),
            None => Err(ApprovalError::NotOpen { id }.into()),
        }
    }
}

fn have_same_task(first: &Approval, second: &Approval) -> bool {
    first.task.as_str() == second.task.as_str()
}

/// Validates a decision and builds its command.
fn command(approval: &Approval, decision: &Decision) -> Result<DecideApproval, Error> {
    let invalid = |field, reason: String| Err(Error::Field { field, reason });
    if decision.reason.len() > APPROVAL_REASON_BYTES_MAX {
        let reason = format!("`reason` can be at most {APPROVAL_REASON_BYTES_MAX} bytes");
        return invalid("reason", reason);
    }
    let outcome = decision.outcome.as_ref();
    if outcome.is_some() && (decision.approve || approval.kind == ApprovalKind::Call) {
        let reason = "`outcome` needs `approve: false` and an approval of the kind `outcome`";
        return invalid("outcome", reason.to_owned());
    }
    if approval.tool == egress::FETCH_TOOL
        && outcome.is_some_and(|it| !egress::is_fetch_outcome(it))
    {
        let reason =
            r#"the outcome of a fetch has the form {"status": 200, "headers": {…}, "body": …}"#;
        return invalid("outcome", reason.to_owned());
    }
    let outcome = outcome.map(ToString::to_string).unwrap_or_default();
    if outcome.len() > APPROVAL_OUTCOME_BYTES_MAX {
        let reason = format!("`outcome` can be at most {APPROVAL_OUTCOME_BYTES_MAX} bytes");
        return invalid("outcome", reason);
    }
    Ok(DecideApproval {
        id: approval.task.to_string(),
        index: approval.id.index,
        call: approval.id.call,
        approve: decision.approve,
        reason: decision.reason.clone(),
        outcome,
        excludes_contributors: false,
    })
}
