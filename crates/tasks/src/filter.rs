//! Decides which tasks a list includes.

use base::names::Name;
use cluster::proto::{TaskRecord, TaskState};
use cluster::state::open_approvals;

use super::{Error, TaskFilter, progress, record};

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

    /// Whether no finished task can match.
    pub(super) fn excludes_finished(&self) -> bool {
        self.has_question
            || self.is_waiting == Some(true)
            || self.status.is_some_and(|status| !status.is_final())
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
