//! Lists the global variables at a point in a session's history.

use std::time::Duration;

use base::erased::boxed;
use common::caller::Caller;
use supervisor::RunLimits;

use super::Point;
use crate::{Error, HeapId, Sessions};

/// Time limit for formatting the values. The session's runs may wait this long.
const FORMAT_TIMEOUT: Duration = Duration::from_secs(10);

/// A top-level declaration, or a property that code added to the global object.
#[derive(Clone, Debug)]
pub struct Variable {
    /// The variable's name.
    pub name: String,
    /// The start of the value as the console would print it. A function is shown as its source text.
    pub text: String,
    /// The length of the whole formatted value, in bytes.
    pub bytes: u64,
}

/// The variables of one heap.
#[derive(Clone, Debug)]
pub struct Variables {
    /// The heap, or `None` for the state before the first run.
    pub heap: Option<HeapId>,
    /// The variables, ordered by name.
    pub variables: Vec<Variable>,
}

impl Sessions {
    /// Lists the variables at a point in a session's history. The values are formatted in a fork that cannot make host
    /// calls and is discarded.
    ///
    /// # Errors
    /// Fails if the session or point does not exist, the heap cannot be inspected, or the wait for other inspections
    /// times out.
    #[boxed]
    pub async fn variables(
        &self,
        caller: &Caller,
        name: &str,
        point: Point,
        limits: RunLimits,
    ) -> Result<Variables, Error> {
        let record = self.record(caller, name).await?;
        let heap = self.heap_at(caller, &record, point).await?;
        let inspector = self
            .inner
            .inspector(&self.inner.inspections, &caller.owner)
            .await?;
        let limits = RunLimits {
            timeout: FORMAT_TIMEOUT,
            ..limits
        };
        let lender = caller.name(name);
        let globals = Box::pin(self.inner.globals(&inspector, Some(&lender), heap, limits)).await?;
        let variables = globals.by_name.into_values().map(|global| Variable {
            name: global.name,
            text: format!("{}{}", global.text, global.rest),
            bytes: global.text_bytes,
        });
        Ok(Variables {
            heap,
            variables: variables.collect(),
        })
    }
}
