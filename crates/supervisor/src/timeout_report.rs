//! Asks a run that has timed out where its code is. `worker/src/isolate/deadline.rs` is the other side.

use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use worker_protocol::{TimeoutReport, from_worker};

use crate::printer::Printer;
use crate::process::child::Receiver;
use crate::process::proc_file;

/// How long the worker has to reply. It needs under a millisecond, unless it is in native code or waits for a CPU.
const REPLY_TIMEOUT: Duration = Duration::from_millis(100);

/// Signals the process once and waits for its report. Output is still passed on. All other frames are
/// discarded, because the run is over.
pub async fn request(
    pid: Pid,
    receiver: &mut Receiver<'_>,
    printer: &mut Printer<'_>,
) -> Option<Box<TimeoutReport>> {
    let path = format!("/proc/{}/status", pid.as_raw_nonzero());
    // Older engines have no handler, and would appear to have crashed.
    if !handles_signal(&proc_file::read(&path).ok()?) {
        return None;
    }
    // The process id cannot have been reused, because the caller has not reaped the child.
    kill_process(pid, Signal::SEGV).ok()?;
    let report = async {
        loop {
            match receiver.receive().await.ok()? {
                Some(from_worker::Frame::Fatal(fatal)) => return fatal.timeout,
                Some(from_worker::Frame::Done(_)) => return None,
                Some(from_worker::Frame::Console(console)) => printer.print(console),
                _ => {}
            }
            // A worker that sends continuously must not keep the timeout from firing.
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(REPLY_TIMEOUT, report).await.ok()?
}

/// Whether a process with this `/proc/PID/status` has a handler for `SIGSEGV`.
fn handles_signal(status: &str) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & (1 << (libc::SIGSEGV - 1)) != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_mask_of_caught_signals() {
        assert!(handles_signal("SigIgn:\t0\nSigCgt:\t0000000000000400\n"));
        assert!(!handles_signal("SigIgn:\t400\nSigCgt:\t0000000100000000\n"));
        assert!(!handles_signal("Name:\tworker\n"));
    }
}
