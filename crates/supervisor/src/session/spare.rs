//! Reuses the previous process as a spare after a small run, in place of the next fork.
//!
//! Forking and tearing down a process are a third of the cost of a small run. The previous process lacks only the few
//! pages that the run changed. Once it has those, it is a copy of the session just as a fork is, and it is likewise
//! killed if its run is not committed. Two processes thus alternate until a run is larger, changes a mapping, or fails.

use std::io;
use std::sync::Arc;

use base::erased;
use process_image::capture::{CachedPages, CatchUp};

use super::SessionProcess;
use super::prefork::{self, PreforkTask, ReadyProcess};
use crate::fork_pool::ForkPool;

/// Updates the previous process (`before`) for the next run. If that fails, forks the current one (`after`).
pub fn prepare(
    (before, catch_up): (SessionProcess, CatchUp),
    (after, known): (Arc<SessionProcess>, Arc<CachedPages>),
    supply: Arc<ForkPool>,
    page_table_bytes_max: u64,
) -> PreforkTask {
    erased::spawn(async move {
        if after.page_table_bytes() <= page_table_bytes_max {
            match update_spare(before, &catch_up, &known) {
                Ok(ready) => return Ok(ready),
                Err(error) => {
                    tracing::debug!(%error, "failed to update the spare process, forking instead")
                }
            }
        }
        let likely = after.likely.clone();
        prefork::fork_now(after, likely, supply, page_table_bytes_max).await
    })
}

/// Writes the changed pages to the parked process. This is quick: at most 3 MiB, resident on both sides.
fn update_spare(
    before: SessionProcess,
    catch_up: &CatchUp,
    known: &CachedPages,
) -> io::Result<ReadyProcess> {
    catch_up.apply(known, &before.memory)?;
    before.line.get().order_resume()?;
    Ok(ReadyProcess {
        child: before.line.try_map(|line| Ok(line.into_resumed()))?,
        memory: before.memory,
        pages_apart: before.known.count() + known.count(),
    })
}
