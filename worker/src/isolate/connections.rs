//! Tells drivers of lost TCP connections before any code of a run.

use super::run::Evaluator;
use crate::prelude::Prelude;

/// The turns of the event loop in which drivers react to a loss. A socket's `close` event comes in the first.
const REACTION_TURNS: usize = 8;

impl Evaluator<'_, '_, '_> {
    /// Resumes the heap's connections. A pool then has dropped its dead ones by the time that the code asks for one.
    ///
    /// Pools report such a loss as an `error` event that few programs listen for. That error belongs to no code of this
    /// run, so it is ignored. The node adds a warning.
    pub(super) fn resume_connections(&mut self) {
        if !self.prelude.resume_connections(self.scope) {
            return;
        }
        for turn in 0..=REACTION_TURNS {
            if turn > 0 {
                Prelude::run_tasks(self.scope);
            }
            self.checkpoint();
            self.state.uncaught.replace(None);
            self.state.rejections.take();
        }
        Prelude::end_loss_reports(self.scope);
    }
}
