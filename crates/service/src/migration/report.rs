//! What a migration has found, as the API and the command line show it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::RunResponse;

/// The outcome of a session's migration.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(example = json!({
    "session": "agent-7",
    "migrated": false,
    "from_engine": "5be1c0a7d2f94e6898e732078544c96b36c3d01cedf7caa332359d6f1d835670",
    "to_engine": "1b4f0e9851971998e732078544c96b36c3d01cedf7caa332359d6f1d83567014",
    "runs": 12,
    "differing_runs": 0,
    "differences": [],
    "volatile_runs": [{"number": 3, "cause": "uses `Math.random`"}],
    "changed_values": ["token"]
}))]
pub struct MigrationReport {
    /// The session name.
    pub session: String,
    /// Whether the session has moved. If not, it is unchanged.
    pub migrated: bool,
    /// The engine that the session was in.
    pub from_engine: String,
    /// The engine of the node that received the request.
    pub to_engine: String,
    /// The number of runs that were replayed.
    pub runs: usize,
    /// The number of runs whose replay had another response.
    pub differing_runs: usize,
    /// The first 100 of those runs.
    pub differences: Vec<RunDifference>,
    /// The runs with the same response whose replay may have stored other values.
    pub volatile_runs: Vec<VolatileRun>,
    /// The variables, and up to 100 files, that differ between two replays. Not checked with `force`, or if a response
    /// differs.
    pub changed_values: Vec<String>,
}

/// A run whose replay had another response.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RunDifference {
    /// The run's number.
    pub number: u64,
    /// Its code.
    pub code: String,
    /// The original response.
    pub was: RunResponse,
    /// The response of the replay.
    pub is: RunResponse,
}

/// A run that may depend on a clock or random numbers.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct VolatileRun {
    /// The run's number.
    pub number: u64,
    /// The evidence, such as "uses `Date.now`".
    pub cause: String,
}
