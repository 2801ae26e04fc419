//! The pause of all tasks and schedules, and the hold on those of a restored state. Both are stored as settings.

use super::{StateReader, StoreError};
use crate::proto::command::Kind;
use crate::proto::{SetSetting, TaskRecord};

pub(super) const SETTING: &str = "tasks-paused";
/// The value is a time in Unix milliseconds. The tasks that were created until then are held.
pub(super) const HOLD_SETTING: &str = "restored-tasks-held";

/// Holds back the tasks and schedules of a restored state, whose next calls the old cluster may already have sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreHold {
    /// When the newest task of that state was created. The restoring machine's clock plays no part.
    newest_ms: u64,
}

impl RestoreHold {
    /// Whether the task must wait for an operator.
    pub fn covers(self, task: &TaskRecord) -> bool {
        task.created_ms <= self.newest_ms && super::apply::is_live_task(task.state())
    }

    /// The command that sets a hold, or ends it.
    pub fn command(hold: Option<Self>) -> Kind {
        Kind::SetSetting(SetSetting {
            name: HOLD_SETTING.to_owned(),
            value: hold.map_or_else(String::new, |hold| hold.newest_ms.to_string()),
        })
    }
}

/// The command that pauses or resumes all tasks and schedules.
pub fn task_pause_command(is_paused: bool) -> Kind {
    let value = if is_paused { "true" } else { "" };
    Kind::SetSetting(SetSetting {
        name: SETTING.to_owned(),
        value: value.to_owned(),
    })
}

impl StateReader {
    /// Whether the leader must neither assign tasks nor fire schedules.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    pub async fn are_tasks_paused(&self) -> Result<bool, StoreError> {
        Ok(self.setting(SETTING).await?.is_some())
    }

    /// Returns the hold on restored tasks, until an operator ends it.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    pub async fn restore_hold(&self) -> Result<Option<RestoreHold>, StoreError> {
        Ok(self
            .setting(HOLD_SETTING)
            .await?
            .map(|setting| RestoreHold {
                newest_ms: setting.value.parse().unwrap_or(u64::MAX),
            }))
    }

    /// Returns a hold that covers all unfinished tasks, or `None` if there are none.
    pub(crate) async fn hold_of_unfinished_tasks(&self) -> Result<Option<RestoreHold>, StoreError> {
        let counts = self.task_counts().await?;
        if counts.scheduled + counts.queued + counts.running + counts.waiting == 0 {
            return Ok(None);
        }
        let newest = self.newest_tasks(None, 1).await?;
        Ok(newest.rows.first().map(|task| RestoreHold {
            newest_ms: task.created_ms,
        }))
    }
}
