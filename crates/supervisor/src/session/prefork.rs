//! Pre-forks a session's process for the next run.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use base::erased;
use process_image::layout::PAGE;
use process_image::{PageSet, ProcessMemory};
use worker_protocol::layout::TABLE_START;

use super::SessionProcess;
use crate::fork_pool::ForkPool;
use crate::process::guard::Guard;
use crate::process::parked::{
    FORK_RETRY_DELAY, ParkableChild, ParkedEvent, ParkedProcess, PendingParkableChild,
};

/// Maximum time for a session's process to fork. If a fork is killed before it takes its channel, the next fork takes
/// that stale channel instead, so the parent is no longer usable.
const FORK_TIMEOUT: Duration = Duration::from_secs(5);

/// A process that is ready for a run.
pub struct ReadyProcess {
    pub child: Guard<ParkableChild>,
    /// Opened before the run, so that it cannot refer to a later process with the same id.
    pub memory: ProcessMemory,
    /// Upper bound on the process's unshared pages before the run. Zero for a fork.
    pub pages_apart: u64,
}

/// A task that is preparing a [`ReadyProcess`] process.
pub type PreforkTask = tokio::task::JoinHandle<io::Result<ReadyProcess>>;

/// Orders a fork for the next run. This must not happen before the process has been captured, because a fork makes all
/// pages shared again.
///
/// The order is sent from a task, once the caller yields. By then the caller's commit is on its way to the disk.
/// Otherwise the disk thread would find the CPU busy with the fork.
///
/// The fork prefaults the pages in `likely`.
pub fn fork(
    parked: Arc<SessionProcess>,
    likely: PageSet,
    supply: Arc<ForkPool>,
    page_table_bytes_max: u64,
) -> PreforkTask {
    erased::spawn(fork_now(parked, likely, supply, page_table_bytes_max))
}

/// Like [`fork`], but in the caller's task.
pub async fn fork_now(
    parked: Arc<SessionProcess>,
    likely: PageSet,
    supply: Arc<ForkPool>,
    page_table_bytes_max: u64,
) -> io::Result<ReadyProcess> {
    // A private copy of the mapping table would look like a changed mapping, which rules out a spare.
    let table = PageSet::from_iter([(TABLE_START / PAGE) as u64]);
    let ordered = parked
        .line
        .get()
        .fork_parkable(&likely.difference(&table))?;
    let forked = wait_for_fork(parked.line.get(), ordered);
    let child = tokio::time::timeout(FORK_TIMEOUT, forked).await??;
    let child = Guard::new(child, supply);
    // Failing here makes the session reopen from its stored state, which has only the listed mappings.
    if parked.page_table_bytes() > page_table_bytes_max {
        return Err(io::ErrorKind::OutOfMemory.into());
    }
    let pid = child.process().pid();
    let memory = ProcessMemory::open(pid.as_raw_nonzero().get() as u32)?;
    Ok(ReadyProcess {
        child,
        memory,
        pages_apart: 0,
    })
}

/// Waits for the ordered fork, and repeats the order while the kernel lacks the resources for it.
async fn wait_for_fork(
    line: &ParkedProcess,
    ordered: PendingParkableChild,
) -> io::Result<ParkableChild> {
    let mut ready = pin!(ordered.ready());
    loop {
        tokio::select! {
            biased;
            child = &mut ready => return child,
            news = line.next_event() => match news {
                ParkedEvent::ForkFailed(_) => {
                    tokio::time::sleep(FORK_RETRY_DELAY).await;
                    line.order()?;
                }
                ParkedEvent::Ended => return Err(io::ErrorKind::UnexpectedEof.into()),
            },
        }
    }
}
