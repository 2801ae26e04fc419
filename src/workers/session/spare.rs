//! The process before a small run, in the place of the next fork.
//!
//! To fork and to end a process are a third of what a small run costs. The one that would end lacks only the few pages
//! that the run has changed: with these it is a copy of the session, as a fork is, and is killed as one when its run is
//! not kept. So two processes take turns until a run is larger, changes a mapping, or fails.

use std::io;
use std::sync::Arc;

use process_image::capture::CatchUp;

use super::Living;
use super::ahead::{self, Preparing, Ready};
use super::seen::Seen;
use crate::workers::supply::Supply;

/// Makes the process `before` a run ready for the next one; or orders a fork of that `after` it, where it can't.
pub fn prepare(
    (before, catch_up): (Living, CatchUp),
    after: Arc<Living>,
    supply: Arc<Supply>,
    page_table_bytes_max: u64,
) -> Preparing {
    tokio::spawn(async move {
        if after.page_table_bytes() <= page_table_bytes_max {
            match caught_up(before, &catch_up, &after) {
                Ok(ready) => return Ok(ready),
                Err(error) => tracing::debug!(%error, "a process can't catch up with its session"),
            }
        }
        ahead::fork_now(after, supply, page_table_bytes_max).await
    })
}

/// It writes 1 MiB at the most, which is in memory on both sides, to a process that waits.
fn caught_up(before: Living, catch_up: &CatchUp, after: &Living) -> io::Result<Ready> {
    let pid = before.line.process().pid();
    let seen = before.seen.map_or_else(|| Seen::open(pid), Ok)?;
    catch_up.apply(&after.known, &before.memory)?;
    before.line.get().order_to_go_on()?;
    Ok(Ready {
        child: before.line.try_map(|line| Ok(line.gone_on()))?,
        memory: before.memory,
        seen,
        pages_apart: before.known.count() + after.known.count(),
    })
}
