//! Determines which engine and architecture a heap or a task needs.

use base::erased::boxed;
use base::names::Name;

use super::StateReader;
use crate::architecture::Architecture;
use crate::proto::{NodeRecord, TaskRecord};
use crate::state::StoreError;

impl StateReader {
    /// Returns whether the members have more than one architecture. This reads only memory.
    pub fn has_mixed_architectures(&self) -> bool {
        let nodes = self.0.nodes.borrow();
        let mut architectures = nodes.values().filter_map(NodeRecord::architecture);
        let first = architectures.next();
        architectures.any(|it| Some(it) != first)
    }

    /// Returns the architecture of a registered engine.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn engine_architecture(&self, id: &[u8]) -> Result<Option<Architecture>, StoreError> {
        Ok(self.engine(id).await?.map(|it| it.architecture()))
    }

    /// Returns the architecture of the state that a task continues from, if the choice of node depends on it.
    pub(crate) async fn task_architecture(
        &self,
        task: &TaskRecord,
    ) -> Result<Option<Architecture>, StoreError> {
        if !self.has_mixed_architectures() {
            return Ok(None);
        }
        match self.task_engine(task).await? {
            Some(engine) => self.engine_architecture(&engine).await,
            None => Ok(None),
        }
    }

    /// Returns the id of the engine of the step, heap or session that a task continues from.
    ///
    /// # Errors
    /// Fails if the database cannot be read or a row is corrupt.
    #[boxed]
    pub async fn task_engine(&self, task: &TaskRecord) -> Result<Option<Vec<u8>>, StoreError> {
        Ok(match &task.program {
            Some(program) if !program.engine_id.is_empty() => Some(program.engine_id.clone()),
            _ if !task.parent_heap.is_empty() => {
                self.commit(&task.parent_heap).await?.map(|it| it.engine_id)
            }
            _ if !task.session.is_empty() => {
                let session = self
                    .session_by_name(&Name::from_stored(&task.session))
                    .await?;
                session.map(|it| it.engine_id)
            }
            _ => None,
        })
    }
}
