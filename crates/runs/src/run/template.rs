//! Runs a stateless execution in a fork of a template's process.

use std::time::Duration;

use common::config::RunConfig;
use sessions::phases::Phase;
use sessions::{Sessions, TemplateHeap, limits_in_template};
use supervisor::{FinishedRun, Language, Outcome, RunAction, RunRequest};
use tokio_util::sync::CancellationToken;
use worker_protocol::RunFileSettings;

use super::error::Error;
use super::limits::default_limits_of;
use super::record::ExecutionRecord;

/// The template of a stateless run, and the service that has its processes.
pub struct TemplateStart {
    pub sessions: Sessions,
    pub template: TemplateHeap,
    /// The lists of the template's heap.
    pub allowlists: sessions::allowlists::Allowlists,
}

impl TemplateStart {
    pub(super) async fn run(
        self,
        config: &RunConfig,
        mut request: RunRequest,
        record: &ExecutionRecord,
        cancel: &CancellationToken,
    ) -> Result<FinishedRun, Error> {
        let template_bytes = self.template.memory_bytes;
        let ceiling_bytes = config.limits.memory_mb.max << 20;
        let exempt =
            |limits, language| limits_in_template(limits, language, template_bytes, ceiling_bytes);
        request.limits = exempt(request.limits, request.language);
        // All later runs inherit what the warm-up leaves, so it gets nothing that belongs to this caller.
        let typical = |language: Language| RunRequest {
            code: String::new(),
            language,
            input_json: None,
            limits: exempt(default_limits_of(language, config), language),
            reproducible: None,
            ask: RunAction::Run,
            secret_names: request.secret_names.clone(),
            features_json: String::new(),
            files: request.files.as_ref().map(|settings| RunFileSettings {
                changes: None,
                wanted: None,
                ..*settings
            }),
            program: None,
        };
        let workers = self
            .sessions
            .template_workers(self.template, typical, config.runs_ready);
        record.context.phases.enter(Phase::Restore);
        let workers = cancel.run_until_cancelled(workers).await;
        record.context.phases.enter(Phase::Run);
        match workers {
            Some(workers) => Ok(workers?.run(request, record, cancel.clone()).await?),
            None => Ok(FinishedRun {
                outcome: Outcome::Cancelled,
                duration: Duration::ZERO,
                cpu: Duration::ZERO,
            }),
        }
    }
}
