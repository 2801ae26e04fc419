//! Passes the output of one attempt of a run to its host.

use worker_protocol::{Console, ConsoleLine, ToWorker, to_worker};

use crate::RunHost;

/// Ends the host's output when it is dropped.
pub struct Printer<'a> {
    host: &'a dyn RunHost,
    has_printed: bool,
    is_shell_script: bool,
    is_in_line: bool,
}

impl<'a> Printer<'a> {
    /// Creates the printer for the run that `frame` starts.
    pub fn new(host: &'a dyn RunHost, frame: &ToWorker) -> Self {
        let is_shell_script =
            matches!(&frame.frame, Some(to_worker::Frame::Run(run)) if run.shell_script.is_some());
        Self {
            host,
            has_printed: false,
            is_shell_script,
            is_in_line: false,
        }
    }

    /// Whether the worker has sent any output.
    pub fn has_printed(&self) -> bool {
        self.has_printed
    }

    /// Passes a batch on.
    pub fn print(&mut self, console: Console) {
        for line in console.lines {
            self.has_printed = true;
            self.forward(line);
        }
    }

    fn forward(&mut self, line: ConsoleLine) {
        // A script writes only chunks. Anything else is a message about it, which must not pass for its output.
        if self.is_shell_script && self.is_in_line && !line.is_chunk {
            self.host
                .print(ConsoleLine::new(line.level(), String::new()));
        }
        if !line.text.is_empty() {
            self.is_in_line = line.is_chunk && !line.text.ends_with('\n');
        }
        self.host.print(line);
    }
}

impl Drop for Printer<'_> {
    fn drop(&mut self) {
        self.host.end_output();
    }
}
