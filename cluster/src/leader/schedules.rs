//! Keeps schedules running when the time goes back, without firing an occurrence twice.

use base::clock::OFFSET_MS_MAX;

use crate::proto::command::Kind;
use crate::proto::{RewindSchedule, TaskRecord, TaskState};
use crate::schedule::Schedule;
use crate::state::{StateReader, StoreError};

/// Returns a command for a schedule that waits for a later occurrence than its next one.
pub(crate) fn rewind(task: &TaskRecord, now_ms: u64) -> Option<Kind> {
    if task.state() != TaskState::Scheduled || task.is_paused() {
        return None;
    }
    let schedule = Schedule::parse(&task.cron, &task.time_zone).ok()?;
    // The previous leader's clock may have been slightly ahead.
    if task.run_at_ms <= schedule.next_ms(now_ms + OFFSET_MS_MAX)? {
        return None;
    }
    Some(Kind::RewindSchedule(RewindSchedule {
        id: task.id.clone(),
        due_ms: task.run_at_ms,
        next_ms: schedule.next_ms(now_ms)?,
        passed_ms: schedule.last_ms(task.run_at_ms - 1)?,
    }))
}

/// Whether the occurrence whose task would have the id `task_id` has passed before.
pub(super) async fn has_passed(
    state: &StateReader,
    schedule: &TaskRecord,
    task_id: &str,
) -> Result<bool, StoreError> {
    let mut recent = schedule.recent_runs_ms.iter();
    let is_recent = recent.any(|time_ms| task_id == format!("{}.{time_ms}", schedule.id));
    Ok(is_recent || state.task(task_id).await?.is_some())
}
