//! What a caller sees of a run that was stopped for lack of memory and started again.

use std::time::Duration;

use worker_protocol::{ConsoleLevel, ConsoleLine};

use super::output::Output;

const NOTICE: &str = "the node ran short of memory, so the code starts again; the output above is from a discarded attempt";

/// The restarts of one execution.
#[derive(Default)]
pub(super) struct Restarts {
    count: u32,
    waited: Duration,
    /// Whether a caller may have seen some of the output.
    pub is_output_read: bool,
}

impl Restarts {
    /// Discards the stopped attempt's output, or marks its end if that is too late. Skipping the lines that the next
    /// attempt prints again would show values that the committed state does not have.
    pub fn record(&mut self, waited: Duration, output: &mut Output) {
        self.count += 1;
        self.waited += waited;
        if self.is_output_read {
            output.end_line();
            output.push(&ConsoleLine::new(ConsoleLevel::Warn, NOTICE.to_owned()));
        } else {
            output.clear();
        }
    }

    pub fn warning(&self) -> Option<String> {
        (self.count > 0).then(|| {
            format!(
                "the node was short of memory, so the run waited {:.1} s and ended at attempt {}; earlier attempts had no effect",
                self.waited.as_secs_f64(),
                self.count + 1
            )
        })
    }
}
