//! Runs a stateless execution in a fork of a template's process.

use std::time::Duration;

use common::config::RunConfig;
use supervisor::{FinishedRun, Language, Outcome, RunAction, RunLimits, RunRequest};
use worker_protocol::RunFileSettings;

use super::record::ExecutionRecord;
use super::{Error, default_limits};
use crate::sessions::{Sessions, TemplateHeap};

/// The template of a stateless run, and the service that has its processes.
pub(crate) struct TemplateStart {
    pub sessions: Sessions,
    pub template: TemplateHeap,
}

/// Also raises the limit on private memory, up to the operator's maximum: V8 lets garbage grow in proportion to the
/// whole heap, and a collection copies pages of the template.
fn exempt(limits: RunLimits, template_bytes: u64, config: &RunConfig) -> RunLimits {
    let memory_bytes = limits.memory_bytes_max.saturating_add(template_bytes);
    RunLimits {
        memory_bytes_max: memory_bytes.min(config.limits.memory_mb.max << 20),
        ..limits.excluding(template_bytes)
    }
}

impl TemplateStart {
    pub(super) async fn run(
        self,
        config: &RunConfig,
        mut request: RunRequest,
        record: &ExecutionRecord,
    ) -> Result<FinishedRun, Error> {
        let template_bytes = self.template.memory_bytes;
        request.limits = exempt(request.limits, template_bytes, config);
        // All later runs inherit what the warm-up leaves, so it gets nothing that belongs to this caller.
        let typical = || RunRequest {
            code: String::new(),
            language: Language::Auto,
            input_json: None,
            limits: exempt(default_limits(config), template_bytes, config),
            reproducible: None,
            ask: RunAction::Run,
            secret_names: request.secret_names.clone(),
            features_json: String::new(),
            files: request.files.as_ref().map(|it| RunFileSettings {
                changes: None,
                wanted: None,
                ..*it
            }),
            program: None,
        };
        let workers = self
            .sessions
            .template_workers(self.template, typical, config.runs_ready);
        match record.cancel.run_until_cancelled(workers).await {
            Some(workers) => Ok(workers?.run(request, record, record.cancel.clone()).await?),
            None => Ok(FinishedRun {
                outcome: Outcome::Cancelled,
                duration: Duration::ZERO,
                cpu: Duration::ZERO,
            }),
        }
    }
}
