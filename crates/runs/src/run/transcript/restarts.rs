//! The warning for a run whose code was started again.

use std::time::Duration;

use supervisor::RestartCause;

/// The restarts that no warning has reported yet.
#[derive(Default)]
pub(in crate::run) struct Restarts {
    count: u32,
    /// Set if the node's memory has caused one.
    memory_wait: Option<Duration>,
}

impl Restarts {
    pub fn record(&mut self, cause: RestartCause, waited: Duration) {
        self.count += 1;
        if cause == RestartCause::Memory {
            *self.memory_wait.get_or_insert_default() += waited;
        }
    }

    pub fn warning(&self) -> Option<String> {
        (self.count > 0).then(|| {
            let cause = match self.memory_wait {
                Some(waited) => format!(
                    "the node was short of memory, so the run waited {:.1} s and",
                    waited.as_secs_f64()
                ),
                None => "a garbage collection could not be committed, so the run".to_owned(),
            };
            let attempt = self.count + 1;
            format!("{cause} ended at attempt {attempt}; earlier attempts had no effect")
        })
    }
}
