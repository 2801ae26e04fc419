//! Determines how far back each history is needed.
//!
//! Trimming at a commit shortens the history of all its descendants. Two histories can only meet at a commit with
//! several references, a *junction*, so the survey records for each junction the oldest run that is needed through it.

use std::collections::HashMap;

use base::names::Name;
use cluster::proto::{CommitRecord, SessionRecord, TaskRecord, TaskState};
use cluster::state::{Feature, PAGE_ROWS_MAX, StateReader};
use common::config::HistoryConfig;

use super::ancestors::Ancestors;
use crate::Error;

/// The part of a history that its holder needs. It always includes the newest commit.
#[derive(Clone, Copy)]
struct Window {
    runs: u64,
    since_ms: u64,
}

impl Window {
    const ALL: Self = Self::latest(u64::MAX);

    const fn latest(runs: u64) -> Self {
        Self { runs, since_ms: 0 }
    }
}

/// A session whose history exceeds the limit.
pub(super) struct Candidate {
    pub session: SessionRecord,
    /// The number of the oldest run within the limit.
    oldest: u64,
}

pub(super) struct Survey<'a> {
    pub state: &'a StateReader,
    pub candidates: Vec<Candidate>,
    /// The number of the oldest needed run, by junction.
    junctions: HashMap<Vec<u8>, u64>,
    /// Sorted prefixes of the heaps that idempotency keys refer to. A collision only retains more.
    keyed: Vec<[u8; 8]>,
    /// Whether all members can detach keys and tasks from trimmed runs.
    pub can_detach: bool,
    /// The finished tasks of sessions, by the last run in the session's history that each one holds.
    finished_tasks: HashMap<Vec<u8>, Vec<FinishedTask>>,
}

struct FinishedTask {
    id: String,
    /// `None` for a task without steps, whose commit names its session.
    session_id: Option<Vec<u8>>,
}

impl<'a> Survey<'a> {
    /// Reads the sessions first. The keys and tasks behind the commits that they had then are therefore all found.
    pub async fn take(
        state: &'a StateReader,
        config: HistoryConfig,
        now_ms: u64,
    ) -> Result<Self, Error> {
        let mut survey = Self {
            state,
            candidates: Vec::new(),
            junctions: HashMap::new(),
            keyed: Vec::new(),
            can_detach: state.all_members_support(Feature::CompleteTrims),
            finished_tasks: HashMap::new(),
        };
        let limit = Window {
            runs: config.runs_max().unwrap_or(u64::MAX),
            since_ms: config
                .age_ms_max()
                .map_or(0, |age| now_ms.saturating_sub(age)),
        };
        survey.add_sessions(limit).await?;
        if survey.candidates.is_empty() {
            return Ok(survey);
        }
        survey.keyed = state.keyed_id_prefixes().await?;
        survey.add_tasks().await?;
        survey.add_agents().await?;
        survey.add_tags().await?;
        let templates: Vec<_> = state
            .templates()
            .all()
            .map(|record| record.heap_id.clone())
            .collect();
        for heap in templates {
            // A rebuild replays all runs.
            survey.retain(&heap, Window::ALL).await?;
        }
        Ok(survey)
    }

    async fn add_sessions(&mut self, limit: Window) -> Result<(), Error> {
        let all = Name::from_stored("");
        let mut after = None;
        loop {
            let page = self
                .state
                .sessions(&all, after.as_ref(), PAGE_ROWS_MAX)
                .await?;
            for session in page.rows {
                after = Some(Name::from_stored(&session.name));
                let window = if session.agent.is_empty() {
                    limit
                } else {
                    Window::ALL
                };
                if let Some(oldest) = self.retain(&session.heap_id, window).await? {
                    self.candidates.push(Candidate { session, oldest });
                }
            }
            if !page.more {
                return Ok(());
            }
        }
    }

    async fn add_tasks(&mut self) -> Result<(), Error> {
        let mut after: Option<String> = None;
        loop {
            let page = self.state.tasks(after.as_deref(), PAGE_ROWS_MAX).await?;
            for task in page.rows {
                self.retain(&task.parent_heap, Window::latest(1)).await?;
                if let Some(program) = &task.program {
                    // A window that reached the previous task's run would chain all of a session's tasks together.
                    for heap in [&program.heap_id, &program.earlier_heap] {
                        self.retain(heap, Window::latest(program.steps)).await?;
                    }
                    self.retain(
                        &task.heap_id,
                        Window::latest(program.steps.saturating_add(1)),
                    )
                    .await?;
                }
                self.add_if_finished(&task);
                after = Some(task.id);
            }
            if !page.more {
                return Ok(());
            }
        }
    }

    fn add_if_finished(&mut self, task: &TaskRecord) {
        let is_finished = matches!(
            task.state(),
            TaskState::Succeeded | TaskState::Failed | TaskState::Cancelled | TaskState::Dead
        );
        let heap = match &task.program {
            // Its heap is the only copy of its changes.
            Some(program) if program.session_moved_on => return,
            Some(program) if task.heap_id.is_empty() || task.state() == TaskState::Cancelled => {
                &program.session_heap
            }
            _ => &task.heap_id,
        };
        if is_finished && task.trimmed.is_none() && !task.session.is_empty() && !heap.is_empty() {
            self.finished_tasks
                .entry(heap.clone())
                .or_default()
                .push(FinishedTask {
                    id: task.id.clone(),
                    session_id: task
                        .program
                        .as_ref()
                        .map(|program| program.session_id.clone()),
                });
        }
    }

    /// The ids of a session's finished tasks that hold `commit` and no later run of the session.
    pub(crate) fn tasks_holding(
        &self,
        commit: &CommitRecord,
        session: &SessionRecord,
    ) -> Vec<String> {
        let tasks = self
            .finished_tasks
            .get(&commit.heap_id)
            .into_iter()
            .flatten();
        tasks
            .filter(|task| *task.session_id.as_ref().unwrap_or(&commit.session_id) == session.id)
            .map(|task| task.id.clone())
            .collect()
    }

    /// Whether an idempotency key may depend on the commit.
    pub(crate) fn is_keyed(&self, commit: &CommitRecord) -> bool {
        let prefix = commit.heap_id.first_chunk::<8>();
        prefix.is_some_and(|prefix| self.keyed.binary_search(prefix).is_ok())
    }

    async fn add_agents(&mut self) -> Result<(), Error> {
        let mut after: Option<(u64, String)> = None;
        loop {
            let cursor = after
                .as_ref()
                .map(|(created_ms, id)| (*created_ms, &id[..]));
            let page = self
                .state
                .newest_agents(None, cursor, PAGE_ROWS_MAX)
                .await?;
            for agent in page.rows {
                // The turns that a forked agent has inherited name ancestors of this heap.
                self.retain(&agent.history_heap, Window::ALL).await?;
                after = Some((agent.created_ms, agent.id));
            }
            if !page.more {
                return Ok(());
            }
        }
    }

    async fn add_tags(&mut self) -> Result<(), Error> {
        let all = Name::from_stored("");
        let mut after = None;
        loop {
            let page = self.state.tags(&all, after.as_ref(), PAGE_ROWS_MAX).await?;
            for tag in page.rows {
                self.retain(&tag.heap_id, Window::latest(1)).await?;
                after = Some(Name::from_stored(&tag.name));
            }
            if !page.more {
                return Ok(());
            }
        }
    }

    /// Protects a window of a heap's history. If there are earlier runs, returns the number of the window's oldest.
    async fn retain(&mut self, heap: &[u8], mut window: Window) -> Result<Option<u64>, Error> {
        let mut ancestors = Ancestors::of(self.state, heap);
        let mut junctions = Vec::new();
        let mut runs = 0;
        let mut oldest = 0;
        let has_earlier = loop {
            let commit = match ancestors.next().await {
                Ok(Some(commit)) => commit,
                // A heap is missing only if its holder has released it.
                Ok(None) | Err(Error::HeapNotFound { .. }) => break false,
                Err(error) => return Err(error),
            };
            if runs > 0 && (runs >= window.runs || commit.committed_ms < window.since_ms) {
                break true;
            }
            // Approvals look up the remaining contributors in the ancestors.
            if commit.has_incomplete_contributors() {
                window = Window::ALL;
            }
            runs += 1;
            oldest = commit.number;
            if commit.is_trimmed() {
                break false;
            }
            if commit.references > 1 {
                junctions.push(commit.heap_id);
            }
        };
        for junction in junctions {
            let needed = self.junctions.entry(junction).or_insert(oldest);
            *needed = oldest.min(*needed);
        }
        Ok(has_earlier.then_some(oldest))
    }

    /// Returns the commit that should become the first of a session's history, unless nothing can be released.
    pub(crate) async fn first_retained(
        &self,
        candidate: &Candidate,
    ) -> Result<Option<CommitRecord>, Error> {
        let mut ancestors = Ancestors::of(self.state, &candidate.session.heap_id);
        let mut oldest = candidate.oldest;
        let mut needed_by_others = u64::MAX;
        let mut first: Option<CommitRecord> = None;
        while let Some(commit) = ancestors.next().await? {
            if first
                .as_ref()
                .is_some_and(|first| first.template_heap() == commit.heap_id)
            {
                break;
            }
            if let Some(needed) = self.junctions.get(&commit.heap_id) {
                needed_by_others = needed_by_others.min(*needed);
            }
            if commit.has_incomplete_contributors() {
                needed_by_others = 0;
            }
            // A key holds no reference, so without its own copy of the response, its run must stay in the history.
            if !self.can_detach && self.is_keyed(&commit) {
                oldest = oldest.min(commit.number);
                first = None;
            }
            let is_last = commit.is_trimmed();
            if first.is_none()
                && commit.number <= oldest.min(needed_by_others)
                && commit.own_template_bytes().is_none()
            {
                first = Some(commit);
            }
            if is_last {
                break;
            }
        }
        Ok(first.filter(|first| !first.is_trimmed() && first.parent != first.template_heap()))
    }
}
