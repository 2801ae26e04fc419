//! The fork of a session's process that waits for the next run.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use process_image::ProcessMemory;

use super::Living;
use super::seen::Seen;
use crate::workers::guard::Guard;
use crate::workers::line::{FORK_RETRY_DELAY, ForkingLine, Line, LineChild, News};
use crate::workers::supply::Supply;

/// How long a session's process may take to fork. One whose fork was killed before it took its channel
/// hands that channel to the next fork, and is of no use any more.
const FORK_TIMEOUT: Duration = Duration::from_secs(5);

/// A process that is ready for a run.
pub struct Ready {
    pub child: Guard<LineChild>,
    /// Opened before the run: whoever has the process's number later is not meant.
    pub memory: ProcessMemory,
    pub seen: Seen,
    /// The most pages that it has of its own before the run: none for a fork.
    pub pages_apart: u64,
}

/// One that is on its way.
pub type Preparing = tokio::task::JoinHandle<io::Result<Ready>>;

/// Orders a fork that waits for a frame. It is never done before the process was read: a fork makes all
/// pages shared again.
///
/// The order is given a moment later, when the caller waits. Its commit is on its way to the disk then, whose
/// thread would otherwise find the processor taken by the fork.
pub fn fork(living: Arc<Living>, supply: Arc<Supply>, page_table_bytes_max: u64) -> Preparing {
    tokio::spawn(fork_now(living, supply, page_table_bytes_max))
}

/// The same without a task.
pub async fn fork_now(
    living: Arc<Living>,
    supply: Arc<Supply>,
    page_table_bytes_max: u64,
) -> io::Result<Ready> {
    let ordered = living.line.get().fork_line(&living.changed)?;
    let forked = forked(living.line.get(), ordered);
    let child = tokio::time::timeout(FORK_TIMEOUT, forked).await??;
    let child = Guard::new(child, supply);
    // Without a fork the session is opened from what is kept, which has only the mappings that are told.
    if living.page_table_bytes() > page_table_bytes_max {
        return Err(io::ErrorKind::OutOfMemory.into());
    }
    let pid = child.process().pid();
    let memory = ProcessMemory::open(pid.as_raw_nonzero().get() as u32)?;
    let seen = Seen::open(pid)?;
    Ok(Ready {
        child,
        memory,
        seen,
        pages_apart: 0,
    })
}

/// The fork that was ordered; it is ordered again as long as the kernel has no place for it.
async fn forked(line: &Line, ordered: ForkingLine) -> io::Result<LineChild> {
    let mut ready = pin!(ordered.ready());
    loop {
        tokio::select! {
            biased;
            child = &mut ready => return child,
            news = line.news() => match news {
                News::ForkFailed(_) => {
                    tokio::time::sleep(FORK_RETRY_DELAY).await;
                    line.order()?;
                }
                News::Ended => return Err(io::ErrorKind::UnexpectedEof.into()),
            },
        }
    }
}
