//! Drives one run from its request frame to its outcome, and enforces its deadline and memory limit.

use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::FusedFuture as _;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use worker_protocol::{Fatal, FatalKind, Language, Limits, Run, ToWorker, from_worker, to_worker};

use super::call_router::{self, CallRouter};
use super::printer::Printer;
use super::{OomCause, Outcome, RunAction, RunHost, RunLimits, RunRequest, timeout_report};
use crate::process::child::{Child, ReadError};
use crate::run_monitor::RunMonitor;

/// Each semi-space of V8's young generation may use the run's memory limit divided by this.
const YOUNG_SHARE: u64 = 32;

/// How a run ended, as observed on its channel.
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every run ends with the large variant"
)]
pub enum ChannelOutcome {
    /// The outcome is known.
    Outcome(Outcome),
    /// The process closed its channel without a result. Its exit status determines the outcome.
    Gone {
        /// The process had not read its request frame, so none of the code ran.
        unsent: bool,
    },
}

/// Tracks the garbage collection that a session's process may do after its code, outside the run's time limit.
#[derive(Debug, Default)]
pub struct Collection {
    /// Maximum duration of the collection.
    pub timeout: Duration,
    /// Whether the collection has started.
    pub has_begun: bool,
}

/// Builds the frame for a request. It allows a session's process to collect garbage after the run.
pub fn frame(request: RunRequest) -> ToWorker {
    let seed = match request.reproducible {
        Some(reproducible) => reproducible.seed.to_vec(),
        None => {
            let mut seed = vec![0; 32];
            getrandom::fill(&mut seed).expect("the kernel provides random bytes");
            seed
        }
    };
    let limits = request.limits;
    let (code, shell_script, python_source) = match request.language {
        Language::Bash => (String::new(), Some(request.code), None),
        Language::Python => (String::new(), None, Some(request.code)),
        Language::Auto | Language::JavaScript | Language::TypeScript => (request.code, None, None),
    };
    ToWorker {
        frame: Some(to_worker::Frame::Run(Run {
            seed,
            code,
            shell_script,
            python_source,
            language: request.language as i32,
            input_json: request.input_json,
            limits: Some(Limits {
                heap_bytes: limits.heap_bytes_max,
                array_buffer_bytes: limits.array_buffer_bytes_max,
                stack_bytes: limits.stack_bytes_max,
                result_bytes: limits.result_bytes_max,
                timeout_ms: u64::try_from(limits.timeout.as_millis()).unwrap_or(u64::MAX),
                memory_bytes: limits
                    .memory_bytes_max
                    .saturating_add(limits.template_bytes),
                young_bytes: match request.ask {
                    RunAction::Run => limits.memory_bytes_max / YOUNG_SHARE,
                    _ => 0,
                },
            }),
            virtual_clock: request.reproducible.map(|settings| settings.clock),
            ask: request.ask as i32,
            // A read-only request is never committed, so collecting garbage would be wasted.
            keep_garbage: request.ask != RunAction::Run,
            compile_eagerly: false,
            accepts_output_chunks: true,
            corrected_time_ms: common::util::clock::corrected_ms(),
            secret_names: request.secret_names,
            features_json: request.features_json,
            files: request.files,
            program: request.program,
        })),
    }
}

/// Whether the state of a process that replied to `frame` with `done` should be committed.
pub fn should_commit(frame: &ToWorker, done: &worker_protocol::Done) -> bool {
    !matches!(&frame.frame, Some(to_worker::Frame::Run(run)) if !run.keeps(done))
}

/// Changes the frame so that the process compiles all functions of the modules that it loads.
pub fn compile_eagerly(frame: &mut ToWorker) {
    if let Some(to_worker::Frame::Run(run)) = &mut frame.frame {
        run.compile_eagerly = true;
    }
}

/// Changes the frame so that the process skips garbage collection after the run.
pub fn keep_garbage(frame: &mut ToWorker) {
    if let Some(to_worker::Frame::Run(run)) = &mut frame.frame {
        run.keep_garbage = true;
        run.limits
            .iter_mut()
            .for_each(|limits| limits.young_bytes = 0);
    }
}

/// Sends the frame to a child and handles its frames until the run ends for any reason. Does not kill the process.
pub async fn drive(
    child: &mut Child,
    frame: &ToWorker,
    limits: &RunLimits,
    monitor: &mut RunMonitor,
    collection: &mut Collection,
    host: &dyn RunHost,
    cancel: &CancellationToken,
) -> ChannelOutcome {
    let pid = child.process().pid();
    let (mut sender, mut receiver) = child.split();
    let sending = async move { sender.send(frame).await.map(|()| sender) };
    let mut sending = pin!(sending.fuse());
    let mut router = CallRouter::new(
        host,
        pid,
        monitor.memory_estimator(),
        limits.memory_bytes_max,
    );
    let mut deadline = pin!(tokio::time::sleep(limits.timeout));
    let mut printer = Printer::new(host, frame);
    let mut violation = pin!(monitor.violation(limits.memory_bytes_max, host));
    let is_cancelled = loop {
        tokio::select! {
            biased;
            sent = &mut sending, if !sending.is_terminated() => match sent {
                Ok(sender) => router.open(sender),
                Err(_) => return ChannelOutcome::Gone { unsent: true },
            },
            received = receiver.receive() => match received {
                Ok(Some(from_worker::Frame::Console(console))) => printer.print(console),
                Ok(Some(from_worker::Frame::Collecting(_))) if !collection.has_begun => {
                    collection.has_begun = true;
                    deadline.as_mut().reset(Instant::now() + collection.timeout);
                }
                Ok(Some(from_worker::Frame::Done(done))) => {
                    return ChannelOutcome::Outcome(Outcome::Done(done));
                }
                Ok(Some(from_worker::Frame::Fatal(fatal))) => {
                    return ChannelOutcome::Outcome(fatal_outcome(fatal));
                }
                Ok(Some(other)) => {
                    let taken = match other {
                        from_worker::Frame::Call(call) if call_router::is_costly(&call) => router.take_costly(call).await,
                        other => router.take(other),
                    };
                    if let Err(violation) = taken {
                        let message = Some(violation.to_string());
                        return ChannelOutcome::Outcome(Outcome::Crashed { signal: None, message });
                    }
                }
                // Ignore unknown frames: they cannot end a run.
                Ok(None) => {}
                Err(ReadError::Closed) => {
                    return ChannelOutcome::Gone { unsent: !sending.is_terminated() };
                }
                Err(ReadError::Unread) => return ChannelOutcome::Gone { unsent: true },
                Err(ReadError::Frame(error)) => {
                    let message = Some(error.to_string());
                    return ChannelOutcome::Outcome(Outcome::Crashed { signal: None, message });
                }
            },
            () = router.answer() => {}
            () = &mut deadline => break false,
            () = cancel.cancelled() => break true,
            outcome = &mut violation => return ChannelOutcome::Outcome(outcome),
        }
        // A child that sends continuously would starve the other branches of the biased select, so check them here.
        if deadline.is_elapsed() || Instant::now() >= deadline.deadline() {
            break false;
        }
        if cancel.is_cancelled() {
            break true;
        }
        if let Poll::Ready(outcome) = futures::poll!(&mut violation) {
            return ChannelOutcome::Outcome(outcome);
        }
    };
    // The run is over, so abort its host calls before waiting for the report.
    drop(router);
    // Before its report, the worker sends the output that it still holds.
    let report = if collection.has_begun || (is_cancelled && !printer.has_printed()) {
        None
    } else {
        timeout_report::request(pid, &mut receiver, &mut printer).await
    };
    ChannelOutcome::Outcome(if is_cancelled {
        Outcome::Cancelled
    } else {
        Outcome::TimedOut(report)
    })
}

fn fatal_outcome(fatal: Fatal) -> Outcome {
    match fatal.kind() {
        FatalKind::HeapLimit => Outcome::OutOfMemory(OomCause::Heap),
        FatalKind::OutOfMemory => Outcome::OutOfMemory(OomCause::System),
        FatalKind::Interpreter => Outcome::InterpreterFailed {
            message: fatal.message,
        },
        FatalKind::Internal => Outcome::Crashed {
            signal: None,
            message: Some(fatal.message),
        },
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::os::unix::net::UnixStream;
    use std::process::Command;

    use rustix::process::Pid;
    use worker_protocol::{Collecting, Console, ConsoleLine, Done, FromWorker, encode};

    use super::*;
    use crate::NullHost;
    use crate::process::Process;
    use crate::process::child::PendingChild;

    /// Larger than any socket buffer.
    const LONG: usize = 8 << 20;

    fn long_frame() -> ToWorker {
        ToWorker {
            frame: Some(to_worker::Frame::Run(Run {
                code: " ".repeat(LONG),
                ..Run::default()
            })),
        }
    }

    fn send_frame(theirs: &mut UnixStream, frame: from_worker::Frame) {
        let bytes = encode(&FromWorker { frame: Some(frame) });
        // The node may already have closed the channel.
        let _ = theirs.write_all(&bytes);
    }

    /// Drives a run with this `timeout` against `worker`, which plays the other end of the channel.
    async fn drive_fake_worker(
        frame: ToWorker,
        timeout: Duration,
        collection: &mut Collection,
        worker: impl FnOnce(UnixStream) + Send + 'static,
    ) -> ChannelOutcome {
        let (forking, theirs) = PendingChild::pair().expect("create a socket pair");
        let worker = std::thread::spawn(move || worker(theirs.into()));
        let mut sleeper = Command::new("sleep")
            .arg("60")
            .spawn()
            .expect("spawn `sleep`");
        let process = Process::open(Pid::from_child(&sleeper)).expect("open the process");
        let limits = RunLimits {
            timeout,
            heap_bytes_max: u64::MAX,
            array_buffer_bytes_max: u64::MAX,
            memory_bytes_max: u64::MAX,
            stack_bytes_max: u64::MAX,
            template_bytes: 0,
            result_bytes_max: u64::MAX,
        };
        let mut monitor = RunMonitor::stateless(&process);
        let outcome = drive(
            &mut forking.started(process),
            &frame,
            &limits,
            &mut monitor,
            collection,
            &NullHost,
            &CancellationToken::new(),
        )
        .await;
        worker.join().expect("the worker thread should not panic");
        sleeper.kill().expect("kill the child");
        sleeper.wait().expect("reap the child");
        outcome
    }

    #[tokio::test]
    async fn garbage_collection_has_its_own_deadline() {
        let timeout = Duration::from_millis(100);
        let nothing = || ToWorker { frame: None };
        let collects = move |mut theirs: UnixStream| {
            send_frame(&mut theirs, from_worker::Frame::Collecting(Collecting {}));
            std::thread::sleep(timeout * 2);
            send_frame(&mut theirs, from_worker::Frame::Done(Done::default()));
        };
        let mut long = Collection {
            timeout: Duration::from_secs(60),
            ..Collection::default()
        };
        let outcome = drive_fake_worker(nothing(), timeout, &mut long, collects).await;
        assert!(matches!(outcome, ChannelOutcome::Outcome(Outcome::Done(_))));
        // The extra time is granted only once.
        let outcome = drive_fake_worker(nothing(), timeout, &mut long, collects).await;
        assert!(matches!(
            outcome,
            ChannelOutcome::Outcome(Outcome::TimedOut(_))
        ));
        // A stateless run gets no extra time.
        let outcome =
            drive_fake_worker(nothing(), timeout, &mut Collection::default(), collects).await;
        assert!(matches!(
            outcome,
            ChannelOutcome::Outcome(Outcome::TimedOut(_))
        ));
    }

    /// The worker reads nothing until it has sent all of its output.
    #[tokio::test]
    async fn receives_output_while_sending_a_large_frame() {
        let frame = long_frame();
        let expected = encode(&frame);
        let worker = move |mut theirs: UnixStream| {
            let line = ConsoleLine {
                text: " ".repeat(LONG),
                ..ConsoleLine::default()
            };
            let lines = vec![line];
            send_frame(&mut theirs, from_worker::Frame::Console(Console { lines }));
            let mut taken = vec![0; expected.len()];
            theirs.read_exact(&mut taken).expect("read the whole frame");
            assert!(taken == expected);
            send_frame(&mut theirs, from_worker::Frame::Done(Done::default()));
        };
        let timeout = Duration::from_secs(60);
        let outcome = drive_fake_worker(frame, timeout, &mut Collection::default(), worker).await;
        assert!(matches!(outcome, ChannelOutcome::Outcome(Outcome::Done(_))));
    }

    /// This lets the caller retry the frame on another process.
    #[tokio::test]
    async fn death_during_the_frame_counts_as_unsent() {
        let worker = |mut theirs: UnixStream| {
            theirs
                .read_exact(&mut [0; 100])
                .expect("read part of the frame");
        };
        let timeout = Duration::from_secs(60);
        let outcome =
            drive_fake_worker(long_frame(), timeout, &mut Collection::default(), worker).await;
        assert!(matches!(outcome, ChannelOutcome::Gone { unsent: true }));
    }
}
