//! Recognizes the runs that have rebuilt a session's values in a new engine.

use base::erased::boxed;

use crate::{Error, HeapId, Sessions};

/// The end of the first line of each such run's code.
pub const CARRIED_RUN_MARK: &str = "that the session had in its previous engine.";
/// The Python template's runs can precede them.
const TEMPLATE_RUNS_MAX: u64 = 2;

impl Sessions {
    /// Fails if going `count` runs back from `head` would undo such a run. The caller means the runs before the move, and
    /// would get a session without its variables.
    #[boxed]
    pub(super) async fn require_after_move(&self, head: HeapId, count: u64) -> Result<(), Error> {
        let state = self.inner.cluster.state();
        let mut commit = self.commit_at(head).await?;
        let first_undone = commit.number.saturating_sub(count) + 1;
        let last_checked = commit.number.min(first_undone + TEMPLATE_RUNS_MAX);
        for number in (first_undone..=last_checked).rev() {
            commit = state.ancestor(commit, number).await?;
            if commit.number == number
                && !commit.migrated_session_id.is_empty()
                && let Some(heap) = HeapId::from_bytes(&commit.heap_id)
            {
                let (code, _, _) = self.run_of(heap).await?;
                let mut first_line = code.lines().take(1);
                if first_line.any(|line| line.ends_with(CARRIED_RUN_MARK)) {
                    return Err(Error::BeforeMove { count });
                }
            }
        }
        Ok(())
    }
}
