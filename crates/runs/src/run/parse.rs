//! Checks the syntax of code without running it.

use common::error_code::ErrorCode;
use supervisor::{FinishedRun, NullHost, Outcome, RunAction, RunRequest};
use tokio_util::sync::CancellationToken;

use super::admission::Admitted;
use super::limits::Limits;
use super::reply::execution_error::ExecutionError;
use super::reply::outcome;
use super::runs::Runs;
use super::types::{ExecutionRequest, Language};

/// Prefix that ends the run before any user code executes. V8 still parses the whole script first.
const ABORT_PREFIX: &str = "throw 0;";

impl Runs {
    /// Returns the error that prevents the code from ever running: a syntax error or unsupported module syntax.
    /// Returns `None` if the code parses, and also if no worker is free to check it immediately.
    pub async fn syntax_error(&self, request: &ExecutionRequest) -> Option<ExecutionError> {
        // With the prefix, code in another language would be misjudged, or even run.
        if matches!(request.language, Language::Python | Language::Bash) {
            return None;
        }
        let code = request.code.trim();
        // A shebang is valid only at the very start, so the prefix would break it.
        if code.starts_with("#!") {
            return None;
        }
        // As in a browser console, code in braces is tried as an object literal first.
        if code.starts_with('{')
            && code.ends_with('}')
            && self
                .parse(request, format!("{ABORT_PREFIX}({code}\n)"))
                .await
                .is_none()
        {
            return None;
        }
        let mut error = self
            .parse(request, format!("{ABORT_PREFIX}{}", request.code))
            .await?;
        if error.line == Some(1) {
            let ours = u32::try_from(ABORT_PREFIX.len()).unwrap_or(0);
            error.column = error
                .column
                .map(|column| column.saturating_sub(ours).max(1));
        }
        Some(error)
    }

    async fn parse(&self, request: &ExecutionRequest, code: String) -> Option<ExecutionError> {
        let inner = &self.inner;
        let limits = Limits::resolve(&inner.config, &request.options.limits).ok()?;
        let Ok(Admitted::Now(_run_slot)) = inner.admission.admit(&request.owner, false) else {
            return None;
        };
        let run = RunRequest {
            code,
            language: request.language,
            input_json: None,
            limits: limits.run,
            reproducible: None,
            ask: RunAction::Run,
            secret_names: Vec::new(),
            features_json: String::new(),
            program: None,
            files: None,
        };
        let ran = inner
            .workers
            .run(run, &NullHost, CancellationToken::new())
            .await;
        let Ok(FinishedRun {
            outcome: outcome @ Outcome::Done(_),
            ..
        }) = ran
        else {
            return None;
        };
        let error = outcome::reply(outcome, &limits, &inner.config).error?;
        let is_final = matches!(
            error.code,
            ErrorCode::SyntaxError | ErrorCode::ModulesUnsupported
        );
        is_final.then_some(error)
    }
}
