//! Pauses the processes of a kept sandbox, so that its files can be read as of one moment. Everything here blocks.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::sandbox::running::Control;

/// Maximum time for all threads to stop. One that is writing to a slow disk stops only afterwards.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(20);
/// How long the first attempt waits. Each further one waits twice as long.
const FIRST_ATTEMPT: Duration = Duration::from_millis(50);
const POLL_PERIOD: Duration = Duration::from_micros(500);

/// Paused processes. They continue when this value is dropped.
pub struct Pause {
    control: Arc<Control>,
    /// The processes that this pause has stopped. One that a command has stopped stays so afterwards.
    stopped: BTreeSet<u64>,
}

impl Pause {
    pub(super) fn begin(control: Arc<Control>) -> io::Result<Self> {
        let deadline = Instant::now() + PAUSE_TIMEOUT;
        let mut pause = Self {
            control,
            stopped: BTreeSet::new(),
        };
        let mut attempt = FIRST_ATTEMPT;
        while Instant::now() < deadline {
            let attempt_end = deadline.min(Instant::now() + attempt);
            while Instant::now() < attempt_end {
                if pause.advance()? {
                    return Ok(pause);
                }
                std::thread::sleep(POLL_PERIOD);
            }
            // The parent in a `vfork` cannot stop before its child has continued.
            if pause.control.freezer.is_none() {
                pause.resume();
                std::thread::sleep(attempt / 8);
            }
            attempt *= 2;
        }
        Err(io::Error::other("a background process did not stop"))
    }

    /// Whether no process is running. Without a cgroup, a process can set a timer that continues it.
    pub fn is_intact(&self) -> bool {
        let table = &self.control.processes;
        self.control.freezer.is_some() || table.kept_pids().all(|pid| table.is_stopped(pid))
    }

    /// Stops whatever is running, and returns whether nothing was.
    fn advance(&mut self) -> io::Result<bool> {
        if let Some(freezer) = &self.control.freezer {
            freezer.set_frozen(true)?;
            return freezer.is_frozen();
        }
        let table = &self.control.processes;
        let pids: Vec<_> = table.kept_pids().collect();
        let running: Vec<_> = pids.iter().filter(|pid| !table.is_stopped(**pid)).collect();
        // Parents come first, so that none of them sees its child stop.
        for pid in &running {
            table.signal(**pid, Signal::STOP);
            self.stopped.insert(**pid);
        }
        // A process may have forked, and then stopped or exited, after the listing.
        Ok(running.is_empty() && table.kept_pids().eq(pids))
    }

    fn resume(&mut self) {
        if let Some(freezer) = &self.control.freezer {
            // This fails only if the sandbox has ended.
            drop(freezer.set_frozen(false));
        }
        for pid in std::mem::take(&mut self.stopped).into_iter().rev() {
            self.control.processes.signal(pid, Signal::CONT);
        }
    }
}

impl Drop for Pause {
    fn drop(&mut self) {
        self.resume();
    }
}
