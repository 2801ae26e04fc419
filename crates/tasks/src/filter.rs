//! Decides which tasks a list includes.

use base::names::Name;
use cluster::proto::{TaskRecord, TaskState};
use cluster::state::{TaskTerm, open_approvals};

use super::{Error, TaskFilter, TaskStatus, progress, record};

impl TaskFilter {
    pub(super) fn matches(&self, task: &TaskRecord) -> Result<bool, Error> {
        let has_label = |(name, value): (&String, &String)| task.labels.get(name) == Some(value);
        let session = Name::from_stored(&task.session);
        let status = record::status(task)?;
        Ok(self
            .session
            .as_ref()
            .is_none_or(|name| name == session.plain())
            && self
                .parent
                .as_ref()
                .is_none_or(|id| id.as_str() == task.parent)
            && (!self.groups_schedules || task.parent.is_empty())
            && self.labels.iter().all(has_label)
            && self.status.is_none_or(|wanted| wanted == status)
            && self
                .is_waiting
                .is_none_or(|wanted| wanted == is_waiting(task))
            && (!self.has_question || progress::has_question(task)?)
            && self
                .search
                .as_ref()
                .is_none_or(|text| contains_words(task, text)))
    }

    /// The indexed properties that every match has, or none if the plain list of tasks serves as well. `owner` and
    /// `session` are set if the list is limited to one owner.
    pub(super) fn terms<'a>(
        &'a self,
        owner: Option<&'a str>,
        session: Option<&'a Name>,
    ) -> Vec<TaskTerm<'a>> {
        let labels = self.labels.iter();
        let mut terms: Vec<_> = labels
            .map(|(name, value)| TaskTerm::Label(name, value))
            .collect();
        // An empty name selects the tasks without a session, which are not indexed as such.
        if let Some(name) = self.session.as_ref().filter(|name| !name.is_empty()) {
            terms.push(session.map_or(TaskTerm::SessionName(name), TaskTerm::Session));
        }
        terms.extend(self.parent.as_ref().map(|id| TaskTerm::Parent(id.as_str())));
        terms.extend(self.status.map(|status| TaskTerm::State(state_of(status))));
        if self.is_waiting == Some(true) {
            terms.push(TaskTerm::State(TaskState::Running));
        }
        // Only `admin` has no list of its own.
        let needs_owner = !terms.is_empty() || owner == Some("") && !self.groups_schedules;
        terms.extend(owner.filter(|_| needs_owner).map(TaskTerm::Owner));
        terms
    }

    /// Whether no finished task can match.
    pub(super) fn excludes_finished(&self) -> bool {
        self.has_question
            || self.is_waiting == Some(true)
            || self.status.is_some_and(|status| !status.is_final())
    }
}

fn state_of(status: TaskStatus) -> TaskState {
    match status {
        TaskStatus::Scheduled => TaskState::Scheduled,
        TaskStatus::Queued => TaskState::Queued,
        TaskStatus::Running => TaskState::Running,
        TaskStatus::Succeeded => TaskState::Succeeded,
        TaskStatus::Failed => TaskState::Failed,
        TaskStatus::Cancelled => TaskState::Cancelled,
        TaskStatus::Dead => TaskState::Dead,
    }
}

/// Whether the task is suspended, or is on a node and waits for a signal or an approval.
fn is_waiting(task: &TaskRecord) -> bool {
    let has_asks = task
        .program
        .as_ref()
        .is_some_and(|program| !program.asks.is_empty());
    match task.state() {
        TaskState::Waiting => true,
        TaskState::Running => has_asks || open_approvals(task).next().is_some(),
        _ => false,
    }
}

/// Whether each word of `search` starts the task's id or occurs in its name, code, session or labels, ignoring case.
fn contains_words(task: &TaskRecord, search: &str) -> bool {
    let mut texts = vec![
        record::name(task).unwrap_or_default(),
        record::stored_summary(task),
        task.code.clone(),
        Name::from_stored(&task.session).plain().to_owned(),
    ];
    texts.extend(
        task.labels
            .iter()
            .map(|(name, value)| format!("{name}={value}")),
    );
    let text = texts.join("\n").to_lowercase();
    search
        .to_lowercase()
        .split_whitespace()
        .all(|word| task.id.starts_with(word) || text.contains(word))
}
