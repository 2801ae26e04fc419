//! The Python template of a process without sessions, which exists only in its memory.

use std::sync::Arc;

use base::erased::boxed;
use sessions::{
    DeferredLoad, PYTHON_BUILD_WAIT_MAX, PythonError, TemplateLayer, limits_in_template,
};
use supervisor::session::StateLimits;
use supervisor::{FinishedRun, RunAction, RunRequest, TemplateWorkers, Workers};
use tokio_util::sync::CancellationToken;

use super::build::unavailable;
use crate::run::error::Error;
use crate::run::limits::default_limits_of;
use crate::run::record::ExecutionRecord;
use crate::run::runs::Runs;
use crate::run::types::{ExecutionRequest, Language};
use crate::workspace::{SpooledPack, Workspace};

/// The processes of a template, and the packs that its heap can read.
pub struct LocalTemplate {
    workers: TemplateWorkers,
    memory_bytes: u64,
    packs: Vec<SpooledPack>,
}

/// The templates that Python runs start from in a process without sessions.
#[derive(Default)]
pub struct LocalTemplates {
    /// Whether Python requests should wait for `first`.
    pub is_building: bool,
    /// Without it, each run loads the interpreter.
    pub first: Option<Arc<LocalTemplate>>,
    /// The template with SciPy.
    pub second: Option<Arc<LocalTemplate>>,
}

impl LocalTemplate {
    pub(in crate::run) fn supply_packs(&self, workspace: &Workspace) {
        for pack in &self.packs {
            workspace.supply_pack(pack.clone());
        }
    }

    pub(in crate::run) async fn run(
        &self,
        mut request: RunRequest,
        record: &ExecutionRecord,
        cancel: CancellationToken,
    ) -> Result<FinishedRun, Error> {
        request.limits = limits_in_template(request.limits, Language::Python, self.memory_bytes, 0);
        Ok(self.workers.run(request, record, cancel).await?)
    }
}

impl Runs {
    /// The workers of this process's own engine.
    pub fn workers(&self) -> &Workers {
        &self.inner.workers
    }

    /// Starts the processes of the template that consists of `layers`, which must have added `packs`.
    ///
    /// # Errors
    /// The layers are damaged, or no process is available.
    #[boxed]
    pub async fn open_local_template(
        &self,
        layers: &[&TemplateLayer],
        packs: Vec<SpooledPack>,
        state_limits: StateLimits,
    ) -> Result<Arc<LocalTemplate>, sessions::Error> {
        let session = TemplateLayer::open(layers, self.workers(), state_limits).await?;
        let memory_bytes = session.added_bytes();
        let limits = default_limits_of(Language::Python, self.config());
        let typical = RunRequest {
            code: String::new(),
            language: Language::Python,
            input_json: None,
            limits: limits_in_template(limits, Language::Python, memory_bytes, 0),
            reproducible: None,
            ask: RunAction::Run,
            secret_names: self.inner.egress.placeholder_names(),
            features_json: String::new(),
            files: Some(self.admin_workspace().file_settings(false).await),
            program: None,
        };
        let workers = Box::pin(session.into_template(typical, self.config().runs_ready)).await;
        Ok(Arc::new(LocalTemplate {
            workers: workers.map_err(unavailable)?,
            memory_bytes,
            packs,
        }))
    }

    /// Changes the templates, and wakes the requests that wait for them.
    pub fn update_local_templates(&self, update: impl FnOnce(&mut LocalTemplates)) {
        self.inner.local_templates.send_modify(update);
    }

    /// The load of the second template from the user's cache.
    pub fn second_template_load(&self) -> &DeferredLoad {
        &self.inner.second_template_load
    }

    /// Whether a Python request would have to wait for its template.
    pub(crate) fn is_building_local_template(&self) -> bool {
        self.inner.local_templates.borrow().is_building
    }

    /// Waits until the template's build has succeeded or failed.
    pub(crate) async fn await_local_template(&self) -> Result<(), sessions::Error> {
        let mut templates = self.inner.local_templates.subscribe();
        let built = templates.wait_for(|templates| !templates.is_building);
        let built = tokio::time::timeout(PYTHON_BUILD_WAIT_MAX, built).await;
        Ok(built.map(drop).map_err(|_| PythonError::Building)?)
    }

    /// Returns the template that a stateless request starts from. An empty name asks for none.
    pub(in crate::run) fn local_template(
        &self,
        request: &ExecutionRequest,
    ) -> Option<Arc<LocalTemplate>> {
        if request.language != Language::Python || request.template.is_some() {
            return None;
        }
        let templates = self.inner.local_templates.borrow();
        let second = templates
            .second
            .as_ref()
            .filter(|_| request.prefers_second_template());
        second.or(templates.first.as_ref()).cloned()
    }
}
