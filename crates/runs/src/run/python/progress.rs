//! The downloads and builds that Python runs may be waiting for, as text for their callers.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use common::caller::Owner;

use crate::run::runs::Runs;

/// The steps in progress, oldest first. Cheap to clone.
#[derive(Clone, Default)]
pub struct PythonProgress(Arc<Mutex<Vec<Weak<ProgressStep>>>>);

/// A step, which lasts until it is dropped.
pub struct ProgressStep {
    /// The only owner who may see the step, because it names a package that their code uses.
    owner: Option<Owner>,
    text: String,
}

impl PythonProgress {
    /// Begins a step for one owner, or for all.
    #[must_use]
    pub fn begin(&self, owner: Option<&Owner>, text: impl Into<String>) -> Arc<ProgressStep> {
        let step = Arc::new(ProgressStep {
            owner: owner.cloned(),
            text: text.into(),
        });
        let mut steps = self.steps();
        steps.retain(|step| step.strong_count() > 0);
        steps.push(Arc::downgrade(&step));
        step
    }

    /// Returns the latest step that `owner` may see.
    pub fn current(&self, owner: &Owner) -> Option<String> {
        let steps = self.steps();
        let mut live = steps.iter().rev().filter_map(Weak::upgrade);
        let visible = live.find(|step| step.owner.as_ref().is_none_or(|other| other == owner));
        visible.map(|step| step.text.clone())
    }

    fn steps(&self) -> MutexGuard<'_, Vec<Weak<ProgressStep>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Runs {
    /// What this node is doing for Python runs.
    pub fn python_progress(&self) -> &PythonProgress {
        &self.inner.python_progress
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_owner_sees_the_latest_step_that_is_theirs_or_shared() {
        let [alice, bob] = ["alice", "bob"].map(Owner::of_record);
        let progress = PythonProgress::default();
        let shared = progress.begin(None, "building");
        let own = progress.begin(Some(&alice), "downloading");
        assert_eq!(progress.current(&alice).unwrap(), "downloading");
        assert_eq!(progress.current(&bob).unwrap(), "building");
        drop(own);
        assert_eq!(progress.current(&alice).unwrap(), "building");
        drop(shared);
        assert_eq!(progress.current(&alice), None);
    }
}
