//! What an execution shows its caller beside the result: console output, separate streams and warnings.
//!
//! * `output`: the console output; `streams`: the same as separate streams; `restarts`: the warning about repeats.

pub(super) mod output;
mod restarts;
pub(super) mod streams;

use std::time::Duration;

use common::warnings::Warnings;
use supervisor::RestartCause;
use worker_protocol::{ConsoleLevel, ConsoleLine};

use self::output::Output;
use self::restarts::Restarts;
use self::streams::SeparateStreams;
use super::reply::StoredReply;

/// The transcript of one execution.
pub(super) struct Transcript {
    printed: Printed,
    /// A restart leaves them: only code that has used no feature is repeated, so none is from the discarded attempt.
    warnings: Warnings,
    restarts: Restarts,
    bytes_max: u64,
    /// Whether a caller may have seen some of the output.
    is_read: bool,
    /// Replaces the output when the execution finishes.
    final_output: Option<Box<Output>>,
    /// What `final_output` has replaced. Followers keep reading it, because their positions refer to it.
    own_output: Option<Box<Output>>,
}

/// What one attempt has printed.
struct Printed {
    output: Output,
    /// The same as separate streams, until they move into the reply.
    streams: Option<Box<SeparateStreams>>,
}

impl Printed {
    fn new(bytes_max: u64, has_streams: bool) -> Self {
        Self {
            output: Output::new(bytes_max),
            streams: has_streams.then(|| Box::new(SeparateStreams::new(bytes_max))),
        }
    }
}

impl Transcript {
    /// `bytes_max` limits the output and each stream.
    pub fn new(bytes_max: u64, has_streams: bool, warnings: Warnings) -> Self {
        Self {
            printed: Printed::new(bytes_max, has_streams),
            warnings,
            restarts: Restarts::default(),
            bytes_max,
            is_read: false,
            final_output: None,
            own_output: None,
        }
    }

    pub fn print(&mut self, line: &ConsoleLine) {
        self.printed.output.push(line);
        if let Some(streams) = &mut self.printed.streams {
            streams.push_console(line);
        }
    }

    /// Discards what the stopped attempt has printed, or marks the end of its output if that is too late. Skipping the
    /// lines that the next attempt prints again would show values that the committed state does not have.
    pub fn restart(&mut self, cause: RestartCause, waited: Duration) {
        self.restarts.record(cause, waited);
        let next = Printed::new(self.bytes_max, self.printed.streams.is_some());
        let mut output = std::mem::replace(&mut self.printed, next).output;
        if self.is_read {
            output.end_line();
            output.push(&ConsoleLine::new(ConsoleLevel::Warn, cause.notice()));
            self.printed.output = output;
        }
    }

    /// Notes a reader of the output, whose positions must stay valid from then on.
    pub fn mark_read(&mut self) {
        self.is_read |= self.printed.output.bytes_total() > 0;
    }

    pub fn output(&self) -> &Output {
        &self.printed.output
    }

    pub fn output_mut(&mut self) -> &mut Output {
        &mut self.printed.output
    }

    /// The output that the positions of followers refer to.
    pub fn followed_output(&self) -> &Output {
        self.own_output.as_deref().unwrap_or(&self.printed.output)
    }

    pub fn set_final_output(&mut self, output: Output) {
        self.final_output = Some(Box::new(output));
    }

    /// The warnings so far, including the one about restarts.
    pub fn warnings(&mut self) -> &Warnings {
        self.warnings
            .extend(std::mem::take(&mut self.restarts).warning());
        &self.warnings
    }

    /// Moves the separate streams into a reply. Later calls do nothing.
    pub fn attach_streams(&mut self, reply: &mut StoredReply) {
        if let Some(streams) = self.printed.streams.take() {
            streams.attach(reply);
        }
    }

    /// Completes the transcript, and returns the bytes of memory that it retains. `replayed` is the output of an earlier
    /// run whose reply the execution returns.
    pub fn finish(&mut self, replayed: Option<String>) -> u64 {
        self.printed.streams = None;
        let output = &mut self.printed.output;
        if let Some(final_output) = self.final_output.take() {
            let mut own = std::mem::replace(output, *final_output);
            own.shrink();
            self.own_output = Some(Box::new(own));
        }
        if let Some(text) = replayed {
            *output = Output::new(u64::MAX);
            output.write(ConsoleLevel::Log, &text);
        }
        output.shrink();
        let own_bytes = self.own_output.as_deref().map_or(0, Output::retained_bytes);
        (output.retained_bytes() + own_bytes) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::types::Status;

    /// Returns the output, `stdout` and the warnings of a run whose first attempt was stopped.
    fn repeated(is_read: bool) -> (String, Vec<u8>, Vec<String>) {
        let line = |text: &str| ConsoleLine::new(ConsoleLevel::Log, text.to_owned());
        let mut transcript = Transcript::new(1 << 10, true, Warnings::default());
        transcript.print(&line("first"));
        if is_read {
            transcript.mark_read();
        }
        transcript.restart(RestartCause::Memory, Duration::from_secs(1));
        transcript.print(&line("second"));
        let mut reply = StoredReply::new(Status::Completed);
        transcript.attach_streams(&mut reply);
        let stdout = reply.delivered.unwrap().streams.stdout.clone().unwrap();
        let warnings = transcript.warnings().to_stored();
        (
            transcript.output().render(),
            stdout.as_bytes().to_vec(),
            warnings,
        )
    }

    #[test]
    fn a_restart_discards_the_output_and_the_streams() {
        let (output, stdout, warnings) = repeated(false);
        assert_eq!(output, "second\n");
        assert_eq!(stdout, b"second\n");
        assert!(matches!(&warnings[..], [warning] if warning.contains("attempt 2")));
    }

    #[test]
    fn output_that_was_read_stays_and_is_marked() {
        let (output, stdout, _) = repeated(true);
        let notice = RestartCause::Memory.notice();
        assert_eq!(output, format!("first\n[WARN] {notice}\nsecond\n"));
        assert_eq!(stdout, b"second\n");
    }
}
