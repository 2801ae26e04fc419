//! Determines how far back each history is needed.
//!
//! Trimming at a commit shortens the history of all its descendants. Two histories can only meet at a commit with
//! several references, a *junction*, so the survey records for each junction the oldest run that is needed through it.
//! It looks for the other holders only at the junctions of a history that exceeds the limit.

use std::collections::{HashMap, HashSet};

use cluster::proto::{CommitRecord, SessionRecord, TaskRecord, TaskState};
use cluster::state::StateReader;
use common::config::HistoryConfig;

use super::ancestors::Ancestors;
use super::descendants::Descendants;
use crate::Error;

/// The survey forgets its findings between two sessions once it has this many.
const JUNCTIONS_MAX: usize = 65_536;
/// No holder can need an older run than this.
const FIRST_RUN: u64 = 1;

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
    /// Something else needs an older run, and may release it without any change to this session.
    pub is_held_back: bool,
}

pub(super) struct Survey<'a> {
    pub state: &'a StateReader,
    limit: Window,
    /// The number of the oldest needed run, by junction.
    junctions: HashMap<Vec<u8>, u64>,
    /// The junctions whose holders, and those of all their descendants, are in `junctions`.
    explored: HashSet<Vec<u8>>,
    has_templates: bool,
}

/// Whether `commit` is the last run in the session's history that a finished task of that session holds.
fn is_finished_at(task: &TaskRecord, commit: &CommitRecord, session: &SessionRecord) -> bool {
    let is_finished = matches!(
        task.state(),
        TaskState::Succeeded | TaskState::Failed | TaskState::Cancelled | TaskState::Dead
    );
    let heap = match &task.program {
        // Its heap is the only copy of its changes.
        Some(program) if program.session_moved_on => return false,
        Some(program) if task.heap_id.is_empty() || task.state() == TaskState::Cancelled => {
            &program.session_heap
        }
        _ => &task.heap_id,
    };
    // The commit of a task without steps names its session.
    let session_id = task
        .program
        .as_ref()
        .map_or(&commit.session_id, |program| &program.session_id);
    is_finished
        && task.trimmed.is_none()
        && !task.session.is_empty()
        && *heap == commit.heap_id
        && *session_id == session.id
}

/// The number of runs that a task needs of the history of `heap`, or 0.
fn runs_needed(task: &TaskRecord, heap: &[u8]) -> u64 {
    let mut needs = vec![(&task.parent_heap, 1)];
    if let Some(program) = &task.program {
        // A window that reached the previous task's run would chain all of a session's tasks together.
        let steps = program.steps.max(1);
        needs.extend([
            (&program.heap_id, steps),
            (&program.earlier_heap, steps),
            (&task.heap_id, program.steps.saturating_add(1)),
        ]);
    }
    let own = needs.into_iter().filter(|(held, _)| *held == heap);
    own.map(|(_, runs)| runs).max().unwrap_or(0)
}

impl<'a> Survey<'a> {
    pub fn new(state: &'a StateReader, config: HistoryConfig, now_ms: u64) -> Self {
        Self {
            state,
            limit: Window {
                runs: config.runs_max().unwrap_or(u64::MAX),
                since_ms: config
                    .age_ms_max()
                    .map_or(0, |age| now_ms.saturating_sub(age)),
            },
            junctions: HashMap::new(),
            explored: HashSet::new(),
            has_templates: false,
        }
    }

    /// The time of the oldest run within the age limit, in Unix milliseconds.
    pub fn since_ms(&self) -> u64 {
        self.limit.since_ms
    }

    /// Returns `None` if a session's history is within the limit. The keys and tasks are read later, so those behind
    /// the commits that the session has now are all found.
    pub async fn candidate(&mut self, session: SessionRecord) -> Result<Option<Candidate>, Error> {
        if self.junctions.len() + self.explored.len() > JUNCTIONS_MAX {
            self.junctions.clear();
            self.explored.clear();
            self.has_templates = false;
        }
        if !session.agent.is_empty() {
            return Ok(None);
        }
        let oldest = self.retain(&session.heap_id, self.limit).await?;
        Ok(oldest.map(|oldest| Candidate {
            session,
            oldest,
            is_held_back: false,
        }))
    }

    /// Returns the number of the oldest run that any holder needs through a junction. The caller has come from
    /// `child`, and has called this for each junction on its way.
    async fn needed_through(&mut self, junction: &[u8], child: &[u8]) -> Result<u64, Error> {
        if !std::mem::replace(&mut self.has_templates, true) {
            let templates = self.state.templates();
            let heaps: Vec<_> = templates
                .all()
                .map(|record| record.heap_id.clone())
                .collect();
            for heap in heaps {
                // A rebuild replays all runs.
                let retained = self.retain(&heap, Window::ALL).await;
                retained.inspect_err(|_| self.has_templates = false)?;
            }
        }
        let mut descendants = Descendants::of(self.state, junction);
        loop {
            let needed = self.junctions.get(junction).copied().unwrap_or(u64::MAX);
            if needed <= FIRST_RUN {
                return Ok(needed);
            }
            let Some(heap) = descendants.next().await? else {
                self.explored.insert(junction.to_vec());
                return Ok(needed);
            };
            if heap == child || self.explored.contains(&heap) {
                descendants.skip_children();
            } else {
                self.add_holders(&heap).await?;
            }
        }
    }

    async fn add_holders(&mut self, heap: &[u8]) -> Result<(), Error> {
        let holders = self.state.heap_holders(heap.to_vec()).await?;
        let author = self.state.session(&holders.author).await?;
        let author = author.filter(|author| author.heap_id == heap);
        // The turns that a forked agent has inherited name ancestors of its heap.
        if holders.has_agent
            || author
                .as_ref()
                .is_some_and(|author| !author.agent.is_empty())
        {
            return self.retain(heap, Window::ALL).await.map(drop);
        }
        if holders.has_session || author.is_some() {
            self.retain(heap, self.limit).await?;
        }
        let mut runs = u64::from(holders.has_tag);
        if holders.has_task {
            let mut include = |task: TaskRecord| runs = runs.max(runs_needed(&task, heap));
            self.state.visit_heap_tasks(heap, &mut include).await?;
        }
        if runs > 0 {
            self.retain(heap, Window::latest(runs)).await?;
        }
        Ok(())
    }

    /// The ids of a session's finished tasks that hold `commit` and no later run of the session.
    pub(crate) async fn tasks_holding(
        &self,
        commit: &CommitRecord,
        session: &SessionRecord,
    ) -> Result<Vec<String>, Error> {
        let mut ids = Vec::new();
        let mut collect = |task: TaskRecord| {
            if is_finished_at(&task, commit, session) {
                ids.push(task.id);
            }
        };
        self.state
            .visit_heap_tasks(&commit.heap_id, &mut collect)
            .await?;
        Ok(ids)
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
        &mut self,
        candidate: &mut Candidate,
    ) -> Result<Option<CommitRecord>, Error> {
        let mut ancestors = Ancestors::of(self.state, &candidate.session.heap_id);
        let oldest = candidate.oldest;
        let mut needed_by_others = u64::MAX;
        let mut first: Option<CommitRecord> = None;
        let mut child = Vec::new();
        while let Some(commit) = ancestors.next().await? {
            if first
                .as_ref()
                .is_some_and(|first| first.template_heap() == commit.heap_id)
            {
                break;
            }
            if commit.references > 1 && needed_by_others > FIRST_RUN && first.is_none() {
                let needed = self.needed_through(&commit.heap_id, &child).await?;
                needed_by_others = needed_by_others.min(needed);
            }
            child.clone_from(&commit.heap_id);
            if commit.has_incomplete_contributors() {
                needed_by_others = 0;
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
        let is_complete = first.as_ref().is_some_and(|first| first.number == oldest);
        candidate.is_held_back = !is_complete && needed_by_others < oldest;
        Ok(first.filter(|first| !first.is_trimmed() && first.parent != first.template_heap()))
    }
}
