//! Parses and applies the `Prefer` request header (RFC 7240).

use std::time::Duration;

use agents::code_tool::ModelReply;
use axum::http::HeaderMap;
use runs::run::Execution;
use tasks::Task;
use wire::{ExecutionBody, TaskBody};

/// The request preferences (RFC 7240) that this server honours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Prefer {
    /// Respond immediately instead of waiting for the execution to finish.
    pub respond_async: bool,
    /// With `respond_async`, how long to wait for the result before responding without it.
    pub wait: Option<Duration>,
    /// Add `model_reply` to the response.
    pub model_reply: bool,
}

/// Maximum time to delay a response for a caller that can poll again. Load balancers commonly time out after 60 s.
pub const LONG_POLL_MAX: Duration = Duration::from_secs(50);

impl Prefer {
    /// Parses the `Prefer` headers. Unknown preferences are ignored, as the RFC requires.
    pub fn of(headers: &HeaderMap) -> Self {
        let mut prefer = Self::default();
        let values = headers
            .get_all("prefer")
            .iter()
            .filter_map(|value| value.to_str().ok());
        for token in values.flat_map(|value| value.split(',')) {
            let token = token
                .split(';')
                .next()
                .unwrap_or_default()
                .trim()
                .to_ascii_lowercase();
            if token == "respond-async" {
                prefer.respond_async = true;
            } else if token == "model-reply" {
                prefer.model_reply = true;
            } else if let Some(seconds) = token.strip_prefix("wait=") {
                let seconds = seconds.trim_matches('"').parse().ok();
                prefer.wait = prefer.wait.or(seconds.map(Duration::from_secs));
            }
        }
        prefer.wait = prefer.wait.map(|wait| wait.min(LONG_POLL_MAX));
        prefer
    }

    /// Renders an execution.
    pub fn execution_body(self, execution: Execution) -> ExecutionBody {
        let model_reply = self
            .model_reply
            .then(|| ModelReply::of_run(&execution.reply))
            .flatten();
        ExecutionBody {
            model_reply,
            ..execution.into()
        }
    }

    /// Renders a task.
    pub fn task_body(self, task: Task) -> TaskBody {
        let model_reply = self
            .model_reply
            .then(|| ModelReply::of_task(&task))
            .flatten();
        TaskBody {
            model_reply,
            ..task.into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefer(values: &[&str]) -> Prefer {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append("prefer", value.parse().expect("a header"));
        }
        Prefer::of(&headers)
    }

    #[test]
    fn parses_preferences_in_any_position() {
        assert_eq!(prefer(&[]), Prefer::default());
        assert!(prefer(&["handling=lenient, Respond-Async; foo=bar"]).respond_async);
        let both = prefer(&["return=minimal", "wait=5, respond-async"]);
        assert!(both.respond_async);
        assert_eq!(both.wait, Some(Duration::from_secs(5)));
        assert_eq!(prefer(&["wait=999999"]).wait, Some(LONG_POLL_MAX));
        assert_eq!(prefer(&["wait=soon"]), Prefer::default());
    }
}
