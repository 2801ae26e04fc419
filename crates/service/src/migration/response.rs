//! Compares a run's response with that of its replay.

use std::sync::Arc;

use runs::run::{Status, StoredReply};
use serde::Serialize;

use super::wording;

/// The parts of a run's response that a replay must reproduce. Values that differ on every run are excluded.
#[derive(Debug, Serialize)]
pub struct RunResponse {
    /// The run's status.
    pub status: Status,
    /// The result as a console prints it.
    pub result_text: Option<Arc<str>>,
    /// The console output.
    pub output: String,
    /// The error's name and message.
    pub error: Option<(String, String)>,
}

impl From<StoredReply> for RunResponse {
    fn from(reply: StoredReply) -> Self {
        Self {
            status: reply.status,
            result_text: reply.result_text,
            output: reply.output,
            error: reply.error.map(|error| (error.name, error.message)),
        }
    }
}

impl RunResponse {
    /// Whether `replay` is the same response, apart from messages that a later release reworded.
    pub fn is_reproduced_by(&self, replay: &Self) -> bool {
        let same_result = match (&self.result_text, &replay.result_text) {
            (Some(was), Some(is)) => wording::is_equivalent(was, is),
            (was, is) => was == is,
        };
        let same_error = match (&self.error, &replay.error) {
            (Some(was), Some(is)) => {
                was.0 == is.0
                    && (wording::is_equivalent(&was.1, &is.1)
                        || wording::adds_inner_errors(&was.0, &was.1, &is.1))
            }
            (was, is) => was == is,
        };
        self.status == replay.status
            && same_result
            && same_error
            && wording::is_equivalent(&self.output, &replay.output)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_old_wording_in_result_output_and_error() {
        let response = |name: &str, message: &str| RunResponse {
            status: Status::Completed,
            result_text: Some(message.into()),
            output: format!("{message}\n"),
            error: Some((name.to_owned(), message.to_owned())),
        };
        let recorded = response("TypeError", "the data has no form as JSON");
        let current = "the data is not JSON serializable";
        assert!(recorded.is_reproduced_by(&response("TypeError", current)));
        assert!(!recorded.is_reproduced_by(&response("RangeError", current)));
        assert!(!recorded.is_reproduced_by(&response("TypeError", "another message")));
        let without_error = RunResponse {
            error: None,
            ..response("TypeError", current)
        };
        assert!(!recorded.is_reproduced_by(&without_error));
    }
}
