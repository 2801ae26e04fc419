//! The list of a session's background processes.

use runs::run::KeptProcess;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The processes that a session's commands have left running.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(example = json!({"processes": [{"pid": 7, "name": "node", "ports": [5173]}]}))]
pub struct ProcessListBody {
    /// The processes; empty if there are none.
    pub processes: Vec<KeptProcess>,
}
