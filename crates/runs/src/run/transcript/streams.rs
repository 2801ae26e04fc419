//! The standard output and standard error of a run with `separate_output`.

use std::sync::Arc;

use common::hint::by_words;
use worker_protocol::{ConsoleLevel, ConsoleLine};

use crate::run::reply::StoredReply;
use crate::workspace::{FileContents, OutputStreams};

/// The beginning of each stream. The node collects them, so that they survive a timeout, which kills the worker.
pub(in crate::run) struct SeparateStreams {
    pub stdout: CapturedStream,
    pub stderr: CapturedStream,
}

pub(in crate::run) struct CapturedStream {
    bytes: Vec<u8>,
    bytes_max: usize,
    is_truncated: bool,
}

impl CapturedStream {
    fn new(bytes_max: u64) -> Self {
        Self {
            bytes: Vec::new(),
            bytes_max: usize::try_from(bytes_max).unwrap_or(usize::MAX),
            is_truncated: false,
        }
    }

    pub fn push(&mut self, chunk: &[u8]) {
        let length = chunk.len().min(self.bytes_max - self.bytes.len());
        self.bytes.extend_from_slice(&chunk[..length]);
        self.is_truncated |= length < chunk.len();
    }

    fn into_contents(mut self) -> FileContents {
        // Text stays text if the limit falls inside a character.
        if self.is_truncated
            && let Err(error) = std::str::from_utf8(&self.bytes)
            && error.error_len().is_none()
        {
            self.bytes.truncate(error.valid_up_to());
        }
        self.bytes.shrink_to_fit();
        self.bytes.into()
    }
}

impl SeparateStreams {
    pub fn new(stream_bytes_max: u64) -> Self {
        Self {
            stdout: CapturedStream::new(stream_bytes_max),
            stderr: CapturedStream::new(stream_bytes_max),
        }
    }

    /// Adds the console output of JavaScript or Python. As in Node.js, warnings and errors go to standard error.
    pub fn push_console(&mut self, line: &ConsoleLine) {
        let stream = match line.level() {
            ConsoleLevel::Log | ConsoleLevel::Debug | ConsoleLevel::Info => &mut self.stdout,
            ConsoleLevel::Warn | ConsoleLevel::Error => &mut self.stderr,
        };
        stream.push(line.text.as_bytes());
        if !line.is_chunk {
            stream.push(b"\n");
        }
    }

    /// Moves the streams into a run's reply.
    pub fn attach(self, reply: &mut StoredReply) {
        for (name, stream) in [("stdout", &self.stdout), ("stderr", &self.stderr)] {
            if stream.is_truncated {
                reply.warnings.push(format!(
                    "{name} was truncated after {} bytes; {}, or write to a file",
                    stream.bytes_max,
                    by_words::raise_limit("output_bytes")
                ));
            }
        }
        Arc::make_mut(reply.delivered.get_or_insert_default()).streams = OutputStreams {
            is_truncated: self.stdout.is_truncated || self.stderr.is_truncated,
            stdout: Some(self.stdout.into_contents()),
            stderr: Some(self.stderr.into_contents()),
        };
    }
}
