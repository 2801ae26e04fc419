//! Buffers the standard streams of a running command between the worker's calls, and enforces the output limit.

use std::sync::Arc;
use std::time::Duration;

use base::erased;
use bytes::Bytes;
use commands::{Exit, RunningCommand};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe;
use tokio::sync::watch;

use super::protocol::{CommandEnd, CommandFailure, Events, Interest};

const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const REPORT: u8 = 3;
const READ_BYTES: usize = 64 << 10;
/// Once this much output is waiting for the worker, the command blocks in its writes.
const BUFFER_BYTES_MAX: usize = 256 << 10;

pub(super) struct Process {
    command: RunningCommand,
    output_bytes_max: u64,
    streams: watch::Sender<Streams>,
}

#[derive(Default)]
struct Streams {
    output: Vec<u8>,
    chunks: Vec<(u8, usize)>,
    output_bytes_total: u64,
    input: Option<Bytes>,
    is_input_ended: bool,
    /// All processes are dead, so the rest of the output is read whether or not the worker takes it.
    is_dead: bool,
    /// `end` is set once, after all output. It is taken by the poll that reports it.
    has_ended: bool,
    end: Option<CommandEnd>,
}

impl Streams {
    fn push(&mut self, fd: u8, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
        match self.chunks.last_mut() {
            Some((last, length)) if *last == fd => *length += bytes.len(),
            _ => self.chunks.push((fd, bytes.len())),
        }
    }
}

impl Process {
    /// Takes over a command's streams. The task that serves them ends with the command. `final_input` follows the
    /// worker's input.
    pub fn start(
        mut command: RunningCommand,
        output_bytes_max: u64,
        final_input: Bytes,
    ) -> Arc<Self> {
        let report = command.report.take();
        let (stdin, stdout, stderr) = (
            command.stdin.take(),
            command.stdout.take(),
            command.stderr.take(),
        );
        let process = Arc::new(Self {
            command,
            output_bytes_max,
            streams: watch::Sender::default(),
        });
        let this = Arc::clone(&process);
        erased::spawn(async move {
            tokio::select! {
                () = this.collect(stdout, stderr, report) => {}
                never = this.feed(stdin, final_input) => match never {},
            }
        });
        process
    }

    /// Replaces the pending input. A worker that does not wait for the previous write only loses its own data.
    pub fn write(&self, bytes: Bytes) {
        self.streams
            .send_modify(|streams| streams.input = Some(bytes));
    }

    pub fn end_input(&self) {
        self.streams
            .send_modify(|streams| streams.is_input_ended = true);
    }

    pub fn signal(&self, signal: i32) {
        self.command.signal(signal);
    }

    pub fn kill(&self) {
        self.command.kill();
    }

    pub(crate) fn listening_port(&self, except: &[u16]) -> Option<u16> {
        self.command.listening_port(except)
    }

    pub(crate) fn network_failures(&self) -> commands::NetworkFailures {
        self.command.network_failures()
    }

    pub(crate) fn denied_connections(&self) -> Vec<String> {
        self.command.denied_connections()
    }

    pub(crate) fn cpu_time(&self) -> Duration {
        self.command.cpu_time()
    }

    /// Waits until all processes of the command are dead.
    pub async fn dead(&self) {
        self.until(|streams| streams.is_dead).await;
    }

    /// Waits for the command's end, and returns some of the temporary files that it left behind.
    pub(crate) async fn discarded_paths(&self) -> Vec<String> {
        self.command.wait().await.discarded_paths
    }

    /// Waits until [`Self::take_events`] has something of interest.
    pub async fn ready(&self, interest: Interest) {
        self.until(|streams| {
            streams.has_ended
                || (interest.output && !streams.output.is_empty())
                || (interest.drain && streams.input.is_none())
        })
        .await;
    }

    pub(crate) fn take_events(&self, interest: Interest) -> Events {
        let mut events = Events::default();
        self.streams.send_modify(|streams| {
            events.end = streams.end.take();
            events.is_drained = streams.input.is_none();
            if interest.output || events.end.is_some() {
                events.output = std::mem::take(&mut streams.chunks);
                events.bytes = std::mem::take(&mut streams.output).into();
            }
        });
        events
    }

    async fn until(&self, condition: impl FnMut(&Streams) -> bool) {
        // The sender is a field of `self`, so the wait cannot fail.
        let _ = self.streams.subscribe().wait_for(condition).await.map(drop);
    }

    async fn collect(
        &self,
        stdout: Option<pipe::Receiver>,
        stderr: Option<pipe::Receiver>,
        report: Option<pipe::Receiver>,
    ) {
        let messages_fd = if report.is_some() { REPORT } else { STDERR };
        let waited = async {
            let finished = self.command.wait().await;
            self.streams.send_modify(|streams| streams.is_dead = true);
            finished
        };
        let (finished, (), (), ()) = tokio::join!(
            waited,
            self.read(STDOUT, stdout),
            self.read(STDERR, stderr),
            self.read(REPORT, report)
        );
        self.streams.send_modify(|streams| {
            // Most programs hide the reason that the proxy gave.
            for denial in finished.denied_connections.iter().chain(&finished.mount_notices) {
                streams.push(messages_fd, format!("{denial}\n").as_bytes());
            }
            let mut end = CommandEnd::default();
            match &finished.exit {
                _ if streams.output_bytes_total > self.output_bytes_max => {
                    end.failure = Some(CommandFailure::limit(format!(
                        "the command printed more than {} MiB; redirect its output to a file, or raise `output-mb` of \
                         [commands]",
                        self.output_bytes_max >> 20
                    )));
                }
                Exit::Code(code) => end.code = Some(*code),
                Exit::Signal(signal) => end.signal = Some(*signal),
                Exit::Limit(limit) => end.failure = Some(CommandFailure::limit(limit)),
            }
            (streams.has_ended, streams.end) = (true, Some(end));
        });
    }

    async fn read(&self, fd: u8, pipe: Option<pipe::Receiver>) {
        let Some(mut pipe) = pipe else {
            return;
        };
        let mut buffer = Vec::with_capacity(READ_BYTES);
        while let Ok(length @ 1..) = pipe.read_buf(&mut buffer).await {
            let mut is_over_limit = false;
            self.streams.send_modify(|streams| {
                streams.push(fd, &buffer);
                streams.output_bytes_total += length as u64;
                is_over_limit = streams.output_bytes_total > self.output_bytes_max;
            });
            if is_over_limit {
                return self.kill();
            }
            buffer.clear();
            self.until(|streams| streams.is_dead || streams.output.len() < BUFFER_BYTES_MAX)
                .await;
        }
    }

    async fn feed(
        &self,
        mut stdin: Option<pipe::Sender>,
        final_input: Bytes,
    ) -> std::convert::Infallible {
        loop {
            self.until(|streams| streams.input.is_some() || streams.is_input_ended)
                .await;
            let Some(bytes) = self.streams.borrow().input.clone() else {
                break;
            };
            // Once the command has closed its input, further writes are discarded.
            if let Some(pipe) = &mut stdin
                && pipe.write_all(&bytes).await.is_err()
            {
                stdin = None;
            }
            self.streams.send_modify(|streams| streams.input = None);
        }
        if let Some(mut pipe) = stdin {
            // The command need not read its input.
            let _ = pipe.write_all(&final_input).await;
        }
        std::future::pending().await
    }
}
