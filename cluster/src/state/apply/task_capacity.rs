//! The cluster-wide limits on unfinished tasks.
//!
//! One owner may use a whole limit. A reserve of the same size beyond it admits only owners who have few tasks.

use super::task_rows::counts;
use super::{Abort, Context, StoreError, Transaction, View, refuse_as};
use crate::proto::{OwnerRecord, Reason};
use crate::state::level::LEVEL_11;
use crate::state::table::{self, Table};

/// An owner's share of the reserve is this fraction of the limit.
const SHARE_DIVISOR: u64 = 10;
/// The share of a small limit. A schedule or an agent needs two tasks.
const SMALL_SHARE: u64 = 4;
/// Maximum number of owners whose records one command reads.
const OWNERS_READ_MAX: usize = 4096;

/// Rejects a new task of `owner` if too many are unfinished.
pub(super) fn require_capacity<V: View>(
    rows: &mut Transaction<V>,
    context: &Context<'_>,
    owner: &str,
    live_max: u64,
    waiting_max: u64,
) -> Result<(), Abort> {
    if live_max == 0 {
        return Ok(());
    }
    let counts = counts(rows)?;
    let live = counts.scheduled + counts.queued + counts.running;
    // Admitted tasks are always allowed to suspend, so one owner can exceed `waiting_max` by `live_max`.
    for (count, max, overshoot) in [(live, live_max, 0), (counts.waiting, waiting_max, live_max)] {
        if max == 0 || count < max {
            continue;
        }
        let share = (max / SHARE_DIVISOR).max(SMALL_SHARE.min(max.div_ceil(2)));
        let may_use_reserve = context.level >= LEVEL_11
            && count - max < max.saturating_add(overshoot)
            && unfinished_tasks(rows, owner, live + counts.waiting)? < share;
        if !may_use_reserve {
            return refuse_as(Reason::Full, count);
        }
    }
    Ok(())
}

/// Counts an owner's tasks. `admin` has no record, and owns the part of `total` that no record accounts for.
fn unfinished_tasks<V: View>(
    rows: &mut Transaction<V>,
    owner: &str,
    total: u64,
) -> Result<u64, StoreError> {
    if !owner.is_empty() {
        let record: Option<OwnerRecord> = rows.record(&table::owner(owner))?;
        return Ok(record.map_or(0, |record| record.tasks));
    }
    let mut remaining = total;
    for key in rows.keys_before(
        &Table::Owners.key(&[]),
        &Table::Owners.end(),
        OWNERS_READ_MAX,
    )? {
        let record: OwnerRecord = rows.record(&key)?.unwrap_or_default();
        remaining = remaining.saturating_sub(record.tasks);
    }
    Ok(remaining)
}
