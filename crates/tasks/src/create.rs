//! Validates and creates tasks.

use std::time::Instant;

use base::erased::boxed;
use base::names::is_name;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{Contributors, CreateTask, Reason, Refused};
use cluster::state::{TEXT_BYTES_MAX, are_labels};
use common::caller::Caller;
use common::offload;
use runs::run::is_idempotency_key;
use runs::run::program::LOSSES_MAX;
use sessions::{HeapId, Target};
use sha2::{Digest as _, Sha256};
use stored_data::internal_error::BrokenInvariant;
use stored_data::proposal::{Proposal, admit_write};

use super::schedules::first_time;
use super::{
    Error, NewTask, PAUSE_MS_MAX, RETRIES_MAX, Task, TaskId, Tasks, WAIT_MS_MAX, When, now_ms,
    record, requirements,
};

/// The scope under which the state machine stores the idempotency keys of new tasks.
const KEY_SCOPE: &[u8] = b"task";
/// Maximum length of an idempotency key, in bytes.
const KEY_BYTES_MAX: usize = 255;
/// Maximum length of a task's name, in bytes.
const NAME_BYTES_MAX: usize = 128;

/// A new task is admitted like a write of this size plus its code and input, because it is checked, assigned and run.
pub(super) const TASK_COST_BYTES: usize = 16 << 10;
/// The most that code and input count, because long ones are stored as a blob, outside the log.
const REQUEST_COST_BYTES_MAX: usize = 64 << 10;

/// The result of a request to create a task.
#[derive(Clone, Debug)]
pub struct CreatedTask {
    /// The task.
    pub task: Task,
    /// Whether this is an existing task that was found by its idempotency key.
    pub replayed: bool,
}

/// How a request that can be either a run or a task was executed. Runs and tasks have separate idempotency keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EarlierAttempt {
    /// As a run.
    Run,
    /// As a task.
    Task,
}

impl Tasks {
    /// Finds an earlier attempt with the request's idempotency key in the local state. A retry must take the same form.
    ///
    /// # Errors
    /// Fails if the state cannot be read.
    #[boxed]
    pub async fn earlier_attempt(
        &self,
        caller: &Caller,
        new: &NewTask,
    ) -> Result<Option<EarlierAttempt>, Error> {
        let key = new.request.idempotency_key.as_deref();
        let Some(key) = key.filter(|key| is_idempotency_key(key)) else {
            return Ok(None);
        };
        let writer = caller.writer();
        let state = self.inner.cluster.state();
        let record = state
            .idempotency(writer.principal, writer.owner, KEY_SCOPE, key)
            .await?;
        if let Some(record) = record
            && record.request_digest == offloaded_digest(new).await
        {
            return Ok(Some(EarlierAttempt::Task));
        }
        let has_run = self.inner.executions.has_earlier_run(&new.request).await?;
        Ok(has_run.then_some(EarlierAttempt::Run))
    }

    /// Creates a task. On success, it is committed on a majority of the nodes.
    ///
    /// # Errors
    /// Fails if the request is invalid, a rate limit or quota is exceeded, the idempotency key was used for a different
    /// request, or the cluster cannot commit. Only after [`cluster::node::ProposeError::Unknown`] may the task have
    /// been created anyway.
    #[boxed]
    pub async fn create(&self, caller: &Caller, new: NewTask) -> Result<CreatedTask, Error> {
        self.create_with_contributors(caller, new, None).await
    }

    /// Creates a task whose code comes from `contributors`, who cannot decide its approvals.
    #[boxed]
    pub(super) async fn create_with_contributors(
        &self,
        caller: &Caller,
        mut new: NewTask,
        contributors: Option<Contributors>,
    ) -> Result<CreatedTask, Error> {
        self.check(&new)?;
        let inner = &*self.inner;
        let input_bytes = new
            .request
            .input
            .as_ref()
            .map_or(0, |input| input.get().len());
        let request_bytes = new.request.code.len() + input_bytes;
        let bytes = TASK_COST_BYTES + request_bytes.min(REQUEST_COST_BYTES_MAX);
        let _permit = admit_write(&inner.cluster, caller, bytes).await?;
        let deadline = caller.deadline();
        let id = TaskId::random();
        let digest = match new.request.idempotency_key {
            Some(_) => offloaded_digest(&new).await.to_vec(),
            None => Vec::new(),
        };
        if let Err(error) = Box::pin(self.admit(caller, &mut new)).await {
            // A retry gets its task even if, for example, its template has been deleted since.
            let key = new.request.idempotency_key.as_deref();
            if !self.is_retry(caller, KEY_SCOPE, key, &digest).await? {
                return Err(error);
            }
        }
        let when = new.when.clone();
        let needs = inner.needs_of(&new.request);
        let (mut command, long) = record::command(&id, new);
        record::check_options(&command)?;
        requirements::add_needs(&mut command, needs);
        let mut command = CreateTask {
            request_digest: digest,
            contributors,
            attempts_max: command.failures_max.saturating_add(LOSSES_MAX),
            live_max: inner.config.live_max,
            waiting_max: inner.config.waiting_max,
            ..command
        };
        let now_ms = now_ms();
        match when {
            When::Now => command.run_at_ms = now_ms,
            When::At(time_ms) => command.run_at_ms = time_ms,
            When::After(ms) => command.run_at_ms = now_ms.saturating_add(ms),
            When::Cron {
                cron,
                time_zone,
                late_ms_max,
            } => {
                let cron = storable_cron(&cron)?;
                command.run_at_ms = first_time(&cron, &time_zone, now_ms)?;
                command.cron = cron;
                command.time_zone = time_zone;
                command.late_ms_max = late_ms_max;
            }
        }
        let _references = inner.blobs.reference_guard();
        if let Some(long) = long {
            let json = offload::encode_json(&caller.owner, long).await;
            let put = inner.blobs.put_for(&caller.owner, json.into(), deadline);
            command.request_blob = put.await?.0.to_vec();
        }
        let heap = HeapId::from_bytes(&command.parent_heap);
        let kind = Kind::CreateTask(command);
        let to_error = |refused: &Refused| match (refused.reason(), heap) {
            (Reason::NotFound, Some(heap)) => Error::from(sessions::Error::HeapNotFound { heap }),
            _ => self.refused(refused, &id),
        };
        let proposal = Proposal::new(&inner.cluster, kind, caller.writer(), deadline);
        let Outcome::TaskCreated(made) = proposal.applied_locally().commit(to_error).await? else {
            return Err(BrokenInvariant("CreateTask had an unexpected outcome").into());
        };
        let id = TaskId::of_record(&made.id);
        Ok(CreatedTask {
            task: self.load_local(&id).await.map_err(Error::after_commit)?,
            replayed: made.replayed,
        })
    }

    /// Makes the checks whose result can change between a request and its retry.
    async fn admit(&self, caller: &Caller, new: &mut NewTask) -> Result<(), Error> {
        self.bind_to_restricted_session(caller, new).await?;
        let new = &*new;
        let inner = &*self.inner;
        inner.executions.require_python_node(&new.request).await?;
        if let Some(Target::Heap(heap)) = new.request.target {
            inner.executions.require_heap_access(caller, heap).await?;
        }
        if let (Some(Target::Session(name)), Some(id)) =
            (&new.request.target, &new.request.session_id)
        {
            inner.executions.sessions()?.require_id(name, id).await?;
        }
        inner.require_free_session(caller, new).await?;
        // The name is resolved again when the task starts, so a schedule follows a template that is replaced.
        if new.request.template.is_some() {
            match Box::pin(inner.executions.template_of(&new.request)).await {
                // The task waits for a node whose Python is ready.
                Ok(_) | Err(sessions::Error::Python(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        if !inner.pace.take(&caller.owner, Instant::now()) {
            return Err(Error::TooFast {
                per_second: inner.config.per_second_max,
            });
        }
        inner.require_valid_syntax(new).await
    }

    /// Ties a task to the id of its session if that has allowlists, so that it never runs in another of the same name.
    async fn bind_to_restricted_session(
        &self,
        caller: &Caller,
        new: &mut NewTask,
    ) -> Result<(), Error> {
        let request = &mut new.request;
        let (Some(Target::Session(name)), None) = (&request.target, &request.session_id) else {
            return Ok(());
        };
        let state = self.inner.cluster.linearizable(caller.deadline()).await?;
        match state.session_by_name(name).await? {
            Some(session) if session.is_restricted() => {
                request.session_id = Some(common::util::hex::encode(&session.id));
            }
            Some(_) => {}
            None => {
                let sessions = self.inner.executions.sessions()?;
                sessions.require_open_name(name).await?;
            }
        }
        Ok(())
    }

    /// Whether the same request was already committed with this key. Proposing it again then changes nothing.
    #[boxed]
    pub(super) async fn is_retry(
        &self,
        caller: &Caller,
        scope: &[u8],
        key: Option<&str>,
        digest: &[u8],
    ) -> Result<bool, Error> {
        let Some(key) = key else { return Ok(false) };
        let state = self.inner.cluster.linearizable(caller.deadline()).await?;
        let writer = caller.writer();
        let record = state
            .idempotency(writer.principal, writer.owner, scope, key)
            .await?;
        Ok(record.is_some_and(|record| record.request_digest == digest))
    }

    fn check(&self, new: &NewTask) -> Result<(), Error> {
        let field = |field, reason: &str| {
            let reason = reason.to_owned();
            Err(Error::Field { field, reason })
        };
        let request = &new.request;
        match self.inner.executions.runs().check(request) {
            // The cluster assigns the task to a node that has Python.
            Err(runs::run::Error::Session(sessions::Error::Python(_))) => {}
            checked => checked?,
        }
        if request.code.is_empty() {
            return field("code", "`code` is empty");
        }
        if let Some(Target::Session(name)) = &request.target
            && !is_name(name.plain())
        {
            let bytes = name.plain().len();
            return Err(sessions::Error::Name { bytes }.into());
        }
        if let Some(Target::Session(name)) = &request.target {
            sessions::refuse_dot_name(name.plain())?;
        }
        let needs_sessions = request.target.is_some() || request.client_tools.is_some();
        if needs_sessions && !self.inner.executions.has_sessions() {
            return Err(sessions::Error::Off.into());
        }
        check_key(request.idempotency_key.as_deref())?;
        if let Some(name) = &new.name
            && (name.trim().is_empty()
                || name.len() > NAME_BYTES_MAX
                || name.chars().any(char::is_control))
        {
            let reason = "a task's name must be 1 to 128 bytes of text without control characters";
            return field("name", reason);
        }
        if !are_labels(&new.labels) {
            return Err(Error::Labels);
        }
        if new.retries > RETRIES_MAX {
            return field("retries", "a task can have at most 100 retries");
        }
        if new.backoff_ms > PAUSE_MS_MAX || new.backoff_ms_max > PAUSE_MS_MAX {
            return field(
                "backoff_ms",
                "the backoff can be at most one day (86400000 ms)",
            );
        }
        let wait_ms = match &new.when {
            When::Now | When::Cron { .. } => 0,
            When::At(time_ms) => time_ms.saturating_sub(now_ms()),
            When::After(ms) => *ms,
        };
        if new.deadline_ms > WAIT_MS_MAX {
            return field("deadline", "the deadline can be at most ten years away");
        }
        if wait_ms > WAIT_MS_MAX {
            return field("run_at", "the start time can be at most ten years away");
        }
        Ok(())
    }
}

/// Separates the fields with single spaces, because a record holds no tab or line break.
fn storable_cron(cron: &str) -> Result<String, Error> {
    let cron = cron.split_whitespace().collect::<Vec<_>>().join(" ");
    if cron.len() > TEXT_BYTES_MAX {
        let reason = format!(
            "`cron` has {} bytes, and the limit is {TEXT_BYTES_MAX}; use ranges or steps, such as 0-30/2",
            cron.len()
        );
        return Err(Error::Field {
            field: "cron",
            reason,
        });
    }
    Ok(cron)
}

pub(super) fn check_key(key: Option<&str>) -> Result<(), Error> {
    if let Some(key) = key
        && (key.is_empty() || key.len() > KEY_BYTES_MAX || key.chars().any(char::is_control))
    {
        let reason = "an idempotency key must be 1 to 255 bytes without control characters";
        return Err(Error::Field {
            field: "idempotency_key",
            reason: reason.to_owned(),
        });
    }
    Ok(())
}

async fn offloaded_digest(new: &NewTask) -> [u8; 32] {
    let copy = Box::new(new.clone());
    offload::run(&new.request.owner, new.request.bytes(), move || {
        digest(&copy)
    })
    .await
}

/// Hashes a request, to detect that an idempotency key is reused for a different one.
fn digest(new: &NewTask) -> [u8; 32] {
    // The role is not part of what was asked, and stored digests lack it.
    let mut request = new.request.clone();
    request.role = None;
    let access = request.access.take();
    let asked = (
        &request,
        &new.when,
        new.retries,
        (new.backoff_ms, new.backoff_ms_max),
        &new.labels,
    );
    let mut json = serde_json::to_vec(&asked).expect("plain data serializes to JSON");
    // Hash these newer fields only when they are set, so that the digests of other requests do not change.
    if new.deadline_ms > 0 || new.skips_overlap {
        json.extend(format!("{} {}", new.deadline_ms, new.skips_overlap).bytes());
    }
    if let Some(name) = &new.name {
        json.extend(format!("\nname {name}").bytes());
    }
    if let Some(access) = access {
        json.extend(access.idempotency_part());
    }
    Sha256::digest(json).into()
}

#[cfg(test)]
mod tests {
    use crate::golden_requests;
    use common::util::hex;

    use super::*;

    #[test]
    fn digests_are_stable() {
        let tasks = golden_requests::all().map(|request| NewTask {
            backoff_ms: 1000,
            backoff_ms_max: 60_000,
            ..NewTask::once(request)
        });
        assert_eq!(
            tasks.map(|task| hex::encode(&digest(&task))),
            [
                "154610c69dd82dc7f7c9596baa486783fc2dba823223d43aa60deaa32a65be4e",
                "039621658b50643b147f58170f2da3559e3f223eef746e2139da47bf57a961e1"
            ]
        );
    }
}
