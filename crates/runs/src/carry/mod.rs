//! Copies a heap's files and variables into this node's engine. `DESIGN.md` explains the steps and the scripts.
//!
//! * `extraction`: runs scripts in discarded forks of the old heap; `tree`: turns their listings into file changes.
//! * `restoration`: commits the runs that build the new heap.
//! * `scripts`: the code of both sides; `report`: what they tell the node, and the warning for the session's next run.

mod error;
mod extraction;
mod report;
mod restoration;
mod scripts;
mod tree;

use base::erased::boxed;
use common::caller::Caller;
use sessions::{HeapId, SessionId};

pub use self::error::Error;
use self::extraction::{Extraction, Extractor};
pub use self::report::with_earlier_notice;
use self::report::{PythonExclusions, PythonValues, Report};
use self::restoration::Restorer;
use crate::executions::Executions;

/// Maximum number of times that Python's values are extracted again, without those that could not be loaded.
const PYTHON_ROUNDS_MAX: usize = 12;

/// A heap in this node's engine with the values of another.
pub struct CarriedHeap {
    /// The new heap, which belongs to no session yet.
    pub heap: HeapId,
    /// The warning for the next run, which names what is absent.
    pub notice: String,
    /// The number of variables that were not carried.
    pub absent_count: usize,
}

/// Carries the values of one session.
pub struct Carrier<'a> {
    executions: &'a Executions,
    caller: &'a Caller,
    restorer: Restorer<'a>,
}

impl<'a> Carrier<'a> {
    /// `caller` has the session's owner, and the principal and role of the runs.
    pub fn new(executions: &'a Executions, caller: &'a Caller, session: SessionId) -> Self {
        Self {
            executions,
            caller,
            restorer: Restorer::new(executions, caller, session),
        }
    }

    /// Every heap that has been committed so far, oldest first. Those of failed attempts are garbage.
    pub fn committed(&self) -> &[HeapId] {
        &self.restorer.committed
    }

    /// Builds a heap with the values of `original`.
    ///
    /// # Errors
    /// Fails if the old engine cannot run, or if a step exceeds a limit. `original` is never changed.
    #[boxed]
    pub async fn carry(&mut self, original: HeapId) -> Result<CarriedHeap, Error> {
        let extractor = Extractor::new(self.executions, &self.caller.owner, original)?;
        let (has_python, files) = extractor.files().await?;
        let python = if has_python {
            // Fail before any work if this node cannot load the values.
            self.executions.sessions()?.python_template()?;
            Some(extractor.python(&PythonExclusions::default()).await?)
        } else {
            None
        };
        let python_names = python.iter().flat_map(|python| &python.result.names);
        let javascript = extractor
            .javascript(python_names.cloned().collect())
            .await?;

        let template = match &python {
            Some(python) => Some(self.python_template(&python.result).await?),
            None => None,
        };
        let (mut heap, mut report) = self
            .restorer
            .javascript(template, &files, &javascript)
            .await?;
        if let Some(python) = python {
            heap = self
                .restore_python(&extractor, python, heap, &mut report)
                .await?;
        }
        let heap = self.restorer.finish(heap, &files, &report).await?;
        self.executions
            .carry_contributors(&self.caller.principal, original, heap)
            .await?;
        Ok(CarriedHeap {
            heap,
            notice: report.notice(),
            absent_count: report.absent.len(),
        })
    }

    async fn python_template(&self, values: &PythonValues) -> Result<HeapId, Error> {
        let sessions = self.executions.sessions()?;
        if values.uses_scipy {
            sessions.second_template_load().request().await;
        }
        Ok(sessions.best_python_template(true)?.heap)
    }

    /// Variables share one stream, which keeps their shared references. One that cannot be loaded therefore spoils
    /// those after it, and the stream is written again without it.
    async fn restore_python(
        &mut self,
        extractor: &Extractor<'_>,
        mut values: Extraction<PythonValues>,
        parent: HeapId,
        report: &mut Report,
    ) -> Result<HeapId, Error> {
        let mut exclusions = PythonExclusions::default();
        for _ in 0..PYTHON_ROUNDS_MAX {
            let (heap, mut restored) = self.restorer.python(parent, &values).await?;
            let Some(failures) = restored.failures.take() else {
                report.include(restored);
                return Ok(heap);
            };
            exclusions.include(failures);
            values = extractor.python(&exclusions).await?;
        }
        Err(Error::TooManyFailures {
            rounds: PYTHON_ROUNDS_MAX,
        })
    }
}
