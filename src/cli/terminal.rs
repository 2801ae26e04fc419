//! The CLI's standard output and standard error.
//!
//! Much of what commands print was written by other users. A terminal gets it with control characters escaped, and a
//! pipe or a file gets the exact bytes. Commands must write through this module.

use std::io::{self, IsTerminal, Write};

use common::util::escape;

/// Shadows the standard macro in all of `cli`.
macro_rules! eprintln {
    ($($arguments:tt)*) => {{
        let out: &mut dyn ::std::io::Write = &mut $crate::cli::terminal::stderr();
        // There is nowhere to report a failure.
        let _ = writeln!(out, $($arguments)*);
    }};
}

/// An output stream that escapes what it writes to a terminal. Each write must consist of whole characters.
pub struct Output<W> {
    stream: W,
    is_terminal: bool,
}

/// Standard output.
pub fn stdout() -> Output<io::Stdout> {
    Output::new(io::stdout())
}

/// Standard error.
pub fn stderr() -> Output<io::Stderr> {
    Output::new(io::stderr())
}

/// On a terminal, indents the later lines of a field's value, so that they cannot pass for other fields.
pub fn field(value: &str) -> String {
    if io::stdout().is_terminal() {
        value.replace('\n', "\n          ")
    } else {
        value.to_owned()
    }
}

impl<W: IsTerminal> Output<W> {
    fn new(stream: W) -> Self {
        Self {
            is_terminal: stream.is_terminal(),
            stream,
        }
    }
}

impl<W: Write> Output<W> {
    /// Writes and flushes a run's output. Its carriage returns also reach a terminal, so that a progress bar redraws
    /// itself. They can overwrite only a line of that output.
    pub fn write_progress(&mut self, text: &str) -> io::Result<()> {
        for (index, part) in text.split('\r').enumerate() {
            if index > 0 {
                self.stream.write_all(b"\r")?;
            }
            self.write_all(part.as_bytes())?;
        }
        self.flush()
    }
}

impl<W: Write> Write for Output<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.is_terminal {
            super::python_status::erase();
            let safe = escape::for_terminal(&String::from_utf8_lossy(bytes));
            self.stream.write_all(safe.as_bytes())?;
        } else {
            self.stream.write_all(bytes)?;
        }
        Ok(bytes.len())
    }

    /// Writes the text in one piece, so that other threads cannot interleave theirs.
    fn write_fmt(&mut self, arguments: std::fmt::Arguments<'_>) -> io::Result<()> {
        self.write_all(arguments.to_string().as_bytes())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}
