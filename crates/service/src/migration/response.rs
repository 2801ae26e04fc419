//! Compares a run's response with that of its replay.

use std::sync::Arc;

use runs::run::{Status, StoredReply};
use serde::Serialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::wording;

/// The parts of a run's response that a replay must reproduce. Values that differ on every run are excluded.
#[derive(Debug, Serialize)]
pub struct RunResponse {
    /// The run's status.
    pub status: Status,
    /// The result as JSON, which has the parts that `result_text` abbreviates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<Arc<RawValue>>,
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
            result: reply.result,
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
        // Engines differ in which values have a JSON form.
        let jsons = self.result.as_deref().zip(replay.result.as_deref());
        let same_json = jsons.is_none_or(|(was, is)| {
            let parse = |json: &RawValue| serde_json::from_str::<Value>(json.get()).ok();
            let parsed = || parse(was).zip(parse(is));
            was.get() == is.get() || parsed().is_some_and(|(was, is)| is_same_data(&was, &is))
        });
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
            && same_json
            && same_error
            && wording::is_equivalent(&self.output, &replay.output)
    }
}

fn is_same_data(was: &Value, is: &Value) -> bool {
    match (was, is) {
        // Engines up to 0.7.0 wrote this for a nested `Map` or `Set`.
        (Value::Object(was), _) if was.is_empty() => true,
        (Value::Object(was), Value::Object(is)) => {
            was.keys().eq(is.keys())
                && (was.values().zip(is.values())).all(|(was, is)| is_same_data(was, is))
        }
        (Value::Array(was), Value::Array(is)) => {
            was.len() == is.len() && was.iter().zip(is).all(|(was, is)| is_same_data(was, is))
        }
        (Value::String(was), Value::String(is)) => wording::is_equivalent(was, is),
        _ => was == is,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compares_the_part_of_a_result_that_is_not_printed() {
        let response = |json: &str| RunResponse {
            status: Status::Completed,
            result: RawValue::from_string(json.to_owned()).ok().map(Arc::from),
            result_text: Some("[ 1, ... 2 more items ]".into()),
            output: String::new(),
            error: None,
        };
        assert!(!response("[1,2,{}]").is_reproduced_by(&response("[1,3,{}]")));
        assert!(response("[1,2,{}]").is_reproduced_by(&response(r#"[1,2,{"key":1}]"#)));
    }

    #[test]
    fn accepts_old_wording_in_result_output_and_error() {
        let response = |name: &str, message: &str| RunResponse {
            status: Status::Completed,
            result: None,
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
