//! Replays one history in this node's engine.
//!
//! Equal responses do not prove equal state: `const id = crypto.randomUUID()` has no result. The original heap cannot
//! be read while its engine is suspended, so the history is replayed twice, and the two states are compared.
//! Two replays can agree on a date or a coin flip, and a comparison cannot read every value, so the worker must also
//! confirm that no run read a clock or random numbers.

use std::time::Duration;

use cluster::node::Cluster;
use cluster::proto::PurgeHeaps;
use cluster::proto::command::Kind;
use cluster::state::PURGED_MAX;
use common::caller::{Caller, Principal};
use common::error_code::CallerError as _;
use runs::executions::Executions;
use runs::files::{self, DiffRequest, Files};
use runs::run::{self, Execution, ExecutionRequest, Language, StoredReply};
use sessions::{HeapId, SessionId, Target, language_of};
use stored_data::proposal::Proposal;

use super::{Obstacle, RunDifference, VolatileRun};

/// A replay has no side effects, so it is repeated if a busy or leaderless node refuses it.
const ATTEMPTS_MAX: u32 = 4;
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Maximum number of differing runs, and of differing files, in a report.
const LISTED_MAX: usize = 100;

/// The original run may have taken a branch that its replay does not. Code that contains one of these is therefore
/// never migrated without its owner's consent.
const VOLATILE_EXPRESSIONS: [&str; 12] = [
    "Date.now",
    "Date()",
    "Temporal.Now",
    "performance.now",
    "hrtime",
    "Math.random",
    "randomUUID",
    "randomBytes",
    "randomInt",
    "randomFill",
    "getRandomValues",
    "generateKey",
];

/// Returns an expression in `code` whose value may differ in a replay.
fn volatile_expression(code: &str) -> Option<&'static str> {
    VOLATILE_EXPRESSIONS
        .into_iter()
        .find(|expression| code.contains(expression))
}

/// Whether `code` seems to assign to `process.env`. Engines up to 0.7.0 kept the value's type there, and ignored `TZ`.
fn assigns_environment(code: &str) -> bool {
    let is_in_key =
        |character: char| character.is_alphanumeric() || "_$.[]'\"`".contains(character);
    let mut uses = code.split("process.env").skip(1);
    code.contains("assign(process.env")
        || uses.any(|rest| {
            let operator = rest.trim_start_matches(is_in_key).trim_start();
            let value = operator
                .trim_start_matches(['?', '|', '+'])
                .strip_prefix('=');
            value.is_some_and(|value| !value.starts_with('='))
        })
}

/// Why the replay of `code` may have stored other values than the original run, as a predicate such as "uses `Date.now`".
fn volatile_cause(code: &str, read_clock_or_random: Option<bool>) -> Option<String> {
    match (volatile_expression(code), read_clock_or_random) {
        (Some(expression), _) => Some(format!("uses `{expression}`")),
        (None, Some(true) | None) => Some("read a clock or random numbers".to_owned()),
        (None, Some(false)) => assigns_environment(code)
            .then(|| "assigns to `process.env`, which engines treat differently".to_owned()),
    }
}

/// Deletes those of `heaps`, which are ordered oldest first, that nothing refers to.
pub(super) async fn discard_unused(cluster: &Cluster, caller: &Caller, heaps: &[HeapId]) {
    for batch in heaps.rchunks(PURGED_MAX) {
        // The state machine skips the heaps that are referenced.
        let heaps = batch.iter().rev().map(|heap| heap.0.to_vec()).collect();
        let command = Kind::PurgeHeaps(PurgeHeaps {
            heaps,
            reflog: Vec::new(),
        });
        if let Err(error) = Proposal::by(cluster, command, caller).send().await {
            return tracing::debug!(%error, "leaving a migration's unused heaps to garbage collection");
        }
    }
}

/// How a replay is checked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scrutiny {
    /// The first finding is an error. Nobody is there to accept it.
    Exact,
    /// All findings are collected.
    Full,
    /// The findings of one replay are collected, and there is no second one.
    Responses,
}

/// How a replay differs from the original history.
#[derive(Default)]
pub(super) struct Findings {
    pub runs: usize,
    pub differing_runs: usize,
    pub differences: Vec<RunDifference>,
    pub volatile_runs: Vec<VolatileRun>,
    pub changed_values: Vec<String>,
}

impl Findings {
    pub fn is_exact(&self) -> bool {
        self.differing_runs == 0 && self.volatile_runs.is_empty() && self.changed_values.is_empty()
    }
}

/// One replay of a run.
struct ReplayedRun {
    heap: Option<HeapId>,
    is_committed: bool,
    volatile_cause: Option<String>,
    responses: RunDifference,
}

impl ReplayedRun {
    fn differs(&self) -> bool {
        !self.is_committed || !self.responses.was.is_reproduced_by(&self.responses.is)
    }
}

/// Two replays of a history, which can be extended when the history grows.
pub(super) struct Replayer<'a> {
    executions: &'a Executions,
    files: &'a Files,
    caller: &'a Caller,
    /// The last original heap that was replayed.
    original: Option<HeapId>,
    /// The corresponding heap of each replay.
    copies: [Option<HeapId>; 2],
    /// Every heap that the replays have committed, oldest first.
    committed: Vec<HeapId>,
    scrutiny: Scrutiny,
    pub findings: Findings,
}

impl<'a> Replayer<'a> {
    pub fn new(
        executions: &'a Executions,
        files: &'a Files,
        caller: &'a Caller,
        scrutiny: Scrutiny,
    ) -> Self {
        Self {
            executions,
            files,
            caller,
            original: None,
            copies: [None; 2],
            committed: Vec::new(),
            scrutiny,
            findings: Findings::default(),
        }
    }

    /// Returns the runs up to `head` that have yet to be replayed, oldest first. Fails if one of them cannot be.
    pub async fn pending_runs(&self, head: Option<HeapId>) -> Result<Vec<HeapId>, Obstacle> {
        let sessions = self.executions.sessions()?;
        let mut runs = Vec::new();
        let mut next = head;
        while next != self.original {
            let heap = next.ok_or(Obstacle::Changed)?;
            let commit = sessions.commit_at(heap).await?;
            let refusal = if commit.is_trimmed() {
                Some("the history before it was trimmed")
            } else {
                StoredReply::of_commit(heap, &sessions.reply_of(heap).await?)?.why_not_replayable()
            };
            if let Some(reason) = refusal {
                return Err(Obstacle::NotReplayable {
                    number: commit.number,
                    reason,
                });
            }
            if self.scrutiny == Scrutiny::Exact {
                // Replays would load the interpreter, only to find that it has read the clock.
                if language_of(&commit.language) == Some(Language::Python) {
                    return Err(Obstacle::Python);
                }
                if let Some(expression) = volatile_expression(&sessions.run_of(heap).await?.0) {
                    return Err(Obstacle::MayDiffer {
                        number: commit.number,
                        cause: format!("uses `{expression}`"),
                    });
                }
            }
            runs.push(heap);
            next = HeapId::parent_of(&commit)?;
        }
        runs.reverse();
        Ok(runs)
    }

    /// Replays `runs` of the session `name`, and returns the heap that replaces the last of them.
    pub async fn replay(
        &mut self,
        id: SessionId,
        name: &str,
        runs: &[HeapId],
    ) -> Result<Option<HeapId>, Obstacle> {
        for original in runs {
            let run = Box::pin(self.replay_run(id, *original, self.copies[0])).await?;
            self.copies[0] = run.heap;
            self.check(run)?;
        }
        self.original = runs.last().copied().or(self.original);
        if self.scrutiny == Scrutiny::Responses || self.findings.differing_runs > 0 {
            return Ok(self.copies[0]);
        }
        for original in runs {
            let run = Box::pin(self.replay_run(id, *original, self.copies[1])).await?;
            self.copies[1] = run.heap;
            if run.differs() {
                self.add_difference(run.responses)?;
            }
        }
        if let [Some(first), Some(second)] = self.copies {
            self.findings.changed_values = self.changed_values(name, first, second).await?;
        }
        if self.scrutiny == Scrutiny::Exact && !self.findings.is_exact() {
            return Err(Obstacle::StateDiffers);
        }
        Ok(self.copies[0])
    }

    /// Records what a run of the first replay shows.
    fn check(&mut self, run: ReplayedRun) -> Result<(), Obstacle> {
        self.findings.runs += 1;
        if run.differs() {
            return self.add_difference(run.responses);
        }
        if let Some(cause) = run.volatile_cause {
            let number = run.responses.number;
            if self.scrutiny == Scrutiny::Exact {
                return Err(Obstacle::MayDiffer { number, cause });
            }
            let volatile_run = VolatileRun { number, cause };
            self.findings.volatile_runs.push(volatile_run);
        }
        Ok(())
    }

    fn add_difference(&mut self, difference: RunDifference) -> Result<(), Obstacle> {
        if self.scrutiny == Scrutiny::Exact {
            let number = difference.number;
            return Err(Obstacle::ResponseDiffers { number });
        }
        self.findings.differing_runs += 1;
        if self.findings.differences.len() < LISTED_MAX {
            self.findings.differences.push(difference);
        }
        Ok(())
    }

    /// The variables and files that differ between two heaps.
    async fn changed_values(
        &self,
        session: &str,
        first: HeapId,
        second: HeapId,
    ) -> Result<Vec<String>, Obstacle> {
        let request = DiffRequest {
            from: Some(first.to_string()),
            to: Some(second.to_string()),
            files_max: LISTED_MAX,
            path: None,
            patches: None,
        };
        let diff = Box::pin(self.files.diff(self.caller, session, request)).await?;
        if let Some(refusal) = diff.refusal {
            return Err(files::Error::Refused(refusal).into());
        }
        let variables = diff.variables.differences.into_iter();
        let files = diff.files.into_iter().map(|file| file.path);
        let names = variables.map(|variable| variable.name).chain(files);
        Ok(names.chain(diff.tool_directories.into_keys()).collect())
    }

    /// Deletes the replayed heaps that the session does not use, which would count against its owner's quota for days.
    pub async fn discard_unused(&self, cluster: &Cluster) {
        discard_unused(cluster, self.caller, &self.committed).await;
    }

    /// Replays the run that produced `original` on top of `parent`.
    async fn replay_run(
        &mut self,
        session: SessionId,
        original: HeapId,
        parent: Option<HeapId>,
    ) -> Result<ReplayedRun, Obstacle> {
        let sessions = self.executions.sessions()?;
        let commit = sessions.commit_at(original).await?;
        let (code, language, reply) = Box::pin(sessions.run_of(original)).await?;
        let reply = StoredReply::of_commit(original, &reply)?;
        // Whoever asks for a migration can change the session's values, and so becomes a contributor.
        let principal = match self.scrutiny {
            Scrutiny::Exact => Principal::of_record(&commit.principal),
            Scrutiny::Full | Scrutiny::Responses => self.caller.principal.clone(),
        };
        let request = ExecutionRequest {
            code,
            language,
            input: reply.inputs.input.clone(),
            target: parent.map(Target::Heap),
            options: reply.inputs.limits.unwrap_or_default().into(),
            replies_of: Some(original),
            migrated_session: Some(session),
            principal,
            ..ExecutionRequest::new(self.caller)
        };
        let execution = self.execute(&request).await?;
        let heap = execution.position.and_then(|position| position.heap);
        self.committed.extend(heap);
        Ok(ReplayedRun {
            heap: heap.or(parent),
            is_committed: heap.is_some(),
            volatile_cause: volatile_cause(&request.code, execution.reply.read_clock_or_random),
            responses: RunDifference {
                number: commit.number,
                code: request.code,
                was: reply.into(),
                is: execution.reply.into(),
            },
        })
    }

    async fn execute(&self, request: &ExecutionRequest) -> Result<Execution, run::Error> {
        let mut attempts = 1;
        loop {
            let result = match request.target {
                None => Box::pin(self.executions.run_setup(request.clone())).await,
                Some(_) => self.executions.run(request.clone(), None).await,
            };
            match result {
                Err(error) if error.code().retryable() && attempts < ATTEMPTS_MAX => attempts += 1,
                result => return result,
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}
