//! Finds the sessions, tags, templates and tasks that depend on an engine, and says how to move each.

use base::erased::boxed;
use base::names::Name;
use cluster::proto::{
    DeferralKind, EngineDependent, EngineDependents, EngineMoveProgress, EngineUsageReply,
    MovePolicy, SessionRecord, TaskRecord, TaskState,
};
use cluster::state::{PAGE_ROWS_MAX, StateReader};
use common::caller::Owner;
use common::util::hex;
use runs::templates::is_python_template;

use super::{Error, Migrator};

/// Maximum number of dependents of each kind that a reply names.
const LISTED_MAX: usize = 100;

const PROGRAM_REASON: &str = "it has an unfinished durable program, whose steps cannot be replayed; use `mcp-v8 admin \
                              engines move ENGINE --carry-values`, which moves it once that has finished";
const TAG_REASON: &str = "a tagged heap is not migrated; run `mcp-v8 session fork ANY NEW --heap HEAP`, migrate NEW, \
                          and run `mcp-v8 tag put` with the tag's value and the new heap";

impl Migrator {
    /// Reports what depends on the engine whose id starts with `engine`.
    ///
    /// # Errors
    /// Fails if the engine is unknown, or if the cluster state cannot be read.
    #[boxed]
    pub async fn usage(&self, engine: &str) -> Result<EngineUsageReply, Error> {
        let engine = self.engines.find(engine).await?;
        let policy = engine.active_move_policy();
        let scanner = UsageScanner {
            engine: engine.id,
            policy,
            state: self.cluster.state(),
        };
        let tasks = scanner.tasks().await?;
        Ok(EngineUsageReply {
            sessions: Some(scanner.sessions().await?),
            tags: Some(scanner.tags().await?),
            templates: Some(scanner.templates()),
            tasks: Some(tasks),
            moving: policy.map(|policy| EngineMoveProgress {
                carry_values: policy.carries_values,
                sweep_percent: policy.sweep_percent,
                initial_sessions: policy.initial_sessions,
            }),
        })
    }
}

struct UsageScanner<'a> {
    state: &'a StateReader,
    engine: Vec<u8>,
    policy: Option<MovePolicy>,
}

impl UsageScanner<'_> {
    async fn tasks(&self) -> Result<EngineDependents, sessions::Error> {
        let mut found = EngineDependents::default();
        let programs = self.state.engine_programs(&self.engine, None, LISTED_MAX);
        for task in programs.await?.rows {
            if let Some(reason) = task_reason(&task) {
                add(&mut found, &task.owner, &task.id, reason);
            }
        }
        found.count = self.state.engine_counts(&self.engine).await?.programs;
        let mut after = None;
        loop {
            let page = self
                .state
                .unstarted_tasks(after.as_deref(), PAGE_ROWS_MAX)
                .await?;
            for task in page.rows {
                if let Some(reason) = task_reason(&task)
                    && self.state.task_engine(&task).await?.as_ref() == Some(&self.engine)
                {
                    add(&mut found, &task.owner, &task.id, reason);
                }
                after = Some(task.id);
            }
            if !page.more {
                return Ok(found);
            }
        }
    }

    async fn sessions(&self) -> Result<EngineDependents, sessions::Error> {
        let mut found = EngineDependents::default();
        let sessions = self.state.engine_sessions(&self.engine, None, LISTED_MAX);
        for session in sessions.await?.rows {
            let name = Name::from_stored(&session.name);
            let programs = self.state.session_programs(&session.id, 1).await?;
            let reason = self.session_reason(session, !programs.rows.is_empty());
            // The reasons that earlier releases stored have this placeholder too.
            let command = format!("move {:.16}", hex::encode(&self.engine));
            let reason = reason.replace("move ENGINE", &command);
            add(&mut found, name.owner(), name.plain(), &reason);
        }
        found.count = self.state.engine_counts(&self.engine).await?.sessions;
        Ok(found)
    }

    fn session_reason(&self, session: SessionRecord, has_program: bool) -> String {
        if !session.agent.is_empty() {
            let agent = session.agent;
            format!(
                "it is the workspace of agent {agent}; apply the agent's changes, and delete the agent"
            )
        } else if let Some(policy) = &self.policy {
            policy_reason(policy, session, has_program)
        } else if has_program {
            PROGRAM_REASON.to_owned()
        } else if session.migration_obstacle.is_empty() {
            "it has not moved; run `mcp-v8 admin engines move ENGINE --carry-values` once all nodes are upgraded"
                .to_owned()
        } else {
            session.migration_obstacle
        }
    }

    async fn tags(&self) -> Result<EngineDependents, sessions::Error> {
        let mut found = EngineDependents::default();
        for tag in self.state.engine_tags(&self.engine, LISTED_MAX).await?.rows {
            let name = Name::from_stored(&tag.name);
            add(&mut found, name.owner(), name.plain(), TAG_REASON);
        }
        found.count = self.state.engine_counts(&self.engine).await?.tags;
        Ok(found)
    }

    fn templates(&self) -> EngineDependents {
        let mut found = EngineDependents::default();
        let templates = self.state.templates();
        for template in templates
            .all()
            .filter(|template| template.engine_id == self.engine)
        {
            let name = Name::from_stored(&template.name);
            let reason = if is_python_template(template) {
                "the cluster deletes it once every node has set up Python in a newer engine"
            } else {
                "new sessions start in its engine; run `mcp-v8 template rebuild`, or delete it"
            };
            add(&mut found, name.owner(), name.plain(), reason);
        }
        found
    }
}

/// Why a session has not moved under its engine's policy.
fn policy_reason(policy: &MovePolicy, session: SessionRecord, has_program: bool) -> String {
    match session.deferral_under(policy) {
        Some(DeferralKind::Undone) => {
            "a reset has returned it to this engine; repeat `mcp-v8 admin engines move` to move it again"
        }
        _ if has_program && policy.carries_values => {
            "it has an unfinished durable program, and moves once that has finished"
        }
        _ if has_program => return PROGRAM_REASON.to_owned(),
        Some(_) => return session.migration_obstacle,
        None if policy.sweep_percent == 0 => {
            "it moves at its next run; repeat `mcp-v8 admin engines move` with a --sweep-percent to move it sooner"
        }
        None => "it moves at its next run, or when the sweep reaches it",
    }
    .to_owned()
}

/// Why a task needs its engine, or `None` if the task has finished.
fn task_reason(task: &TaskRecord) -> Option<&'static str> {
    use TaskState::{Queued, Running, Scheduled, Waiting};

    if !matches!(task.state(), Queued | Running | Scheduled | Waiting) {
        None
    } else if task.program.is_some() {
        Some(
            "a durable program finishes in the engine in which it started; let it finish, or cancel it",
        )
    } else if task.parent_heap.is_empty() {
        Some("it runs in a session of this engine; move that session")
    } else {
        Some(
            "it starts from a heap of this engine; cancel it, and create it again with a migrated heap or template",
        )
    }
}

fn add(dependents: &mut EngineDependents, owner: &str, name: &str, reason: &str) {
    dependents.count += 1;
    if dependents.listed.len() < LISTED_MAX {
        dependents.listed.push(EngineDependent {
            owner: Owner::of_record(owner).to_string(),
            name: name.to_owned(),
            reason: reason.to_owned(),
        });
    }
}
