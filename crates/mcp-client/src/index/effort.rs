//! Counts the work of one validation, and ends it when that is too much or when nobody waits for it.

use tokio_util::sync::CancellationToken;

/// The steps between two looks at the token: well under a millisecond.
const PERIOD_STEPS: usize = 4096;

/// Why a validation has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Interruption {
    TooComplex,
    Abandoned,
}

/// The work that a validation may still do. A step, such as the check of one keyword, takes about 20 ns.
pub(super) struct Effort<'a> {
    steps: usize,
    steps_max: usize,
    next_look: usize,
    abandoned: &'a CancellationToken,
}

impl<'a> Effort<'a> {
    pub fn new(steps_max: usize, abandoned: &'a CancellationToken) -> Self {
        Self {
            steps: 0,
            steps_max,
            next_look: PERIOD_STEPS,
            abandoned,
        }
    }

    pub fn spend(&mut self, steps: usize) -> Result<(), Interruption> {
        self.steps += steps;
        if self.steps > self.steps_max {
            return Err(Interruption::TooComplex);
        }
        if self.steps >= self.next_look {
            if self.abandoned.is_cancelled() {
                return Err(Interruption::Abandoned);
            }
            self.next_look = self.steps + PERIOD_STEPS;
        }
        Ok(())
    }

    /// Pays for finding the end of a value, or of a name.
    pub fn skip(&mut self, text: &str) -> Result<(), Interruption> {
        self.spend(1 + text.len() / 64)
    }
}
