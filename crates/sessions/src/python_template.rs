//! The template that Python runs start from, and the reasons why Python cannot run.

use std::sync::Arc;
use std::time::Duration;

use common::caller::Owner;
use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;
use common::old_engine::{EngineCapability, NOTHING_RAN};
use worker_protocol::Language;

use super::commit::language_of;
use super::{DeferredLoad, Error, HeapId, Sessions, Target, TemplateHeap};

/// The name of this node's Python template, for the owners who have no other template of that name.
pub const PYTHON_TEMPLATE: &str = "python";
/// The start of the stored names of Python templates. There is one for each engine and package list.
pub const PYTHON_TEMPLATE_PREFIX: &str = "python-";

/// How long a request waits for the template.
pub const PYTHON_BUILD_WAIT_MAX: Duration = Duration::from_secs(600);

/// The name of the template that adds SciPy and scikit-learn to the Python template `first`.
pub fn second_template_name(first: &str) -> String {
    format!("{first}-scipy")
}

/// The state of this node's Python template.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PythonTemplate {
    /// Python is disabled.
    Off,
    /// The template is being built.
    Building,
    /// The template is the shared one with this name. If that is deleted, it counts as being built.
    Named(String),
    /// The last attempt to build the template failed for this reason.
    Failed(Arc<str>),
}

/// Why Python code cannot run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PythonError {
    /// The operator has not enabled Python.
    #[error("Python is disabled on this node; start it with --python")]
    Off,
    /// The template is not ready yet.
    #[error("this node is still setting up Python; its log shows the progress")]
    Building,
    /// The template could not be built.
    #[error("this node could not set up Python, and will try again: {reason}")]
    Failed {
        /// A human-readable cause.
        reason: Arc<str>,
    },
    /// The heap's engine predates Python.
    #[error("{}", EngineCapability::Python.missing())]
    OldEngine,
}

impl CallerError for PythonError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Off => ErrorCode::PythonOff,
            Self::Building | Self::Failed { .. } => ErrorCode::PythonUnavailable,
            Self::OldEngine => ErrorCode::EngineUnavailable,
        }
    }

    fn hint(&self) -> Option<Hint> {
        match self {
            Self::OldEngine => Some(NOTHING_RAN.into()),
            _ => super::hint(self.code()),
        }
    }
}

impl Sessions {
    /// Records the progress of the template's build, and wakes the requests that wait for it.
    pub fn set_python_template(&self, state: PythonTemplate) {
        self.inner.python_template.send_replace(state);
    }

    /// Whether `name` stands for the Python template in the requests of `owner`.
    pub fn is_python_template(&self, owner: &Owner, name: Option<&str>) -> bool {
        name == Some(PYTHON_TEMPLATE) && {
            let templates = self.inner.cluster.state().templates();
            templates.resolve(owner.record(), PYTHON_TEMPLATE).is_none()
        }
    }

    /// Returns the Python template without waiting for it.
    pub fn python_template(&self) -> Result<TemplateHeap, Error> {
        let state = self.inner.cluster.state();
        let template = self.inner.python_template.borrow().clone();
        let name = match template {
            PythonTemplate::Named(name) => name,
            PythonTemplate::Off => return Err(PythonError::Off.into()),
            PythonTemplate::Building => return Err(PythonError::Building.into()),
            PythonTemplate::Failed(reason) => return Err(PythonError::Failed { reason }.into()),
        };
        TemplateHeap::of(
            state
                .templates()
                .owned("", &name)
                .ok_or(PythonError::Building)?,
        )
    }

    /// Like [`Self::python_template`], but returns the second template if that is preferred and exists.
    pub fn best_python_template(&self, prefers_second: bool) -> Result<TemplateHeap, Error> {
        let first = self.python_template()?;
        if prefers_second
            && let PythonTemplate::Named(name) = &*self.inner.python_template.borrow()
            && let Some(second) = self.inner.cluster.state().templates().owned("", &second_template_name(name))
            // An admin's own template of that name has no `preload`.
            && !second.preload.is_empty()
            && second.engine_id == first.engine.0
        {
            return TemplateHeap::of(second);
        }
        Ok(first)
    }

    /// The load of the second template from the user's cache.
    pub fn second_template_load(&self) -> &DeferredLoad {
        &self.inner.second_template_load
    }

    /// Whether the Python template is being built.
    pub fn is_building_python(&self) -> bool {
        matches!(
            self.python_template(),
            Err(Error::Python(PythonError::Building))
        )
    }

    /// Waits until the build of the Python template has succeeded or failed.
    ///
    /// # Errors
    /// Fails if the build takes too long, or the node stops.
    pub async fn await_python_template(&self) -> Result<(), Error> {
        let mut progress = self.inner.python_template.subscribe();
        let mut records = self.inner.cluster.state().watch_templates();
        let deadline = tokio::time::Instant::now() + PYTHON_BUILD_WAIT_MAX;
        while self.is_building_python() {
            tokio::select! {
                Ok(()) = progress.changed() => {}
                Ok(()) = records.changed() => {}
                _ = tokio::time::timeout_at(deadline, self.inner.stop.cancelled()) => {
                    return Err(PythonError::Building.into());
                }
            }
        }
        Ok(())
    }

    /// Whether the target is known to have an interpreter, because its last run or its template was Python.
    pub async fn has_interpreter(&self, target: &Target) -> Result<bool, Error> {
        let head = match target {
            Target::Heap(heap) => Some(*heap),
            Target::Session(name) => match self.inner.find(name).await? {
                Some(record) => HeapId::head_of(&record)?,
                None => None,
            },
        };
        for heap in head.into_iter().chain(self.template_base(head).await?) {
            if self.is_python_heap(heap).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a Python run produced `heap`.
    pub async fn is_python_heap(&self, heap: HeapId) -> Result<bool, Error> {
        let commit = self.inner.cluster.state().commit(&heap.0).await?;
        Ok(commit.is_some_and(|commit| language_of(&commit.language) == Some(Language::Python)))
    }
}
