//! The cluster-wide pause of tasks and schedules, which is stored as a setting.

use super::{StateReader, StoreError};
use crate::proto::SetSetting;
use crate::proto::command::Kind;

pub(super) const SETTING: &str = "tasks-paused";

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
}
