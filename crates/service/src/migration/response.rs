//! Compares a run's response with that of its replay.

use std::sync::Arc;

use common::util::bounded::Extent;
use common::util::raw_json;
use runs::run::{Status, StoredReply};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// Larger results must be equal as text, because their trees would take too much memory.
const COMPARED_VALUES_MAX: usize = 100_000;

/// The parts of a run's response that a replay must reproduce. Values that differ on every run are excluded.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RunResponse {
    /// The run's status.
    pub status: Status,
    /// The result as JSON, which has the parts that `result_text` abbreviates.
    #[serde(default, with = "raw_json", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<serde_json::Value>)]
    pub result: Option<Arc<RawValue>>,
    /// The result as a console prints it.
    #[schema(value_type = Option<String>)]
    pub result_text: Option<Arc<str>>,
    /// The console output.
    pub output: String,
    /// The error's name and message.
    #[schema(value_type = Option<Vec<String>>)]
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
    /// Whether `replay` is the same response, apart from the positions in stack frames.
    pub(super) fn is_reproduced_by(&self, replay: &Self) -> bool {
        let same_result = match (&self.result_text, &replay.result_text) {
            (Some(was), Some(is)) => is_same_text(was, is),
            (was, is) => was == is,
        };
        // Engines differ in which values have a JSON form.
        let jsons = self.result.as_deref().zip(replay.result.as_deref());
        let same_json = jsons.is_none_or(|(was, is)| {
            let parse = |json: &RawValue| {
                let is_small = Extent::of(json.get().as_bytes()).values <= COMPARED_VALUES_MAX;
                is_small.then(|| serde_json::from_str::<Value>(json.get()).ok())?
            };
            let parsed = || parse(was).zip(parse(is));
            was.get() == is.get() || parsed().is_some_and(|(was, is)| is_same_data(&was, &is))
        });
        let same_error = match (&self.error, &replay.error) {
            (Some(was), Some(is)) => was.0 == is.0 && is_same_text(&was.1, &is.1),
            (was, is) => was == is,
        };
        self.status == replay.status
            && same_result
            && same_json
            && same_error
            && is_same_text(&self.output, &replay.output)
    }
}

fn is_same_text(was: &str, is: &str) -> bool {
    was == is || without_positions(was) == without_positions(is)
}

/// Removes lines and columns from stack frames, because those of the built-ins change with every engine.
fn without_positions(text: &str) -> String {
    let lines = text.split_inclusive('\n').map(|line| {
        if !line.contains("    at ") {
            return line.to_owned();
        }
        let mut parts = line.split(':');
        let start = parts.next();
        let rest = parts.map(|part| part.trim_start_matches(|next: char| next.is_ascii_digit()));
        start.into_iter().chain(rest).collect::<Vec<_>>().join(":")
    });
    lines.collect()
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
        (Value::String(was), Value::String(is)) => is_same_text(was, is),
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
    fn ignores_only_the_positions_in_stack_frames() {
        let response = |name: &str, message: &str| RunResponse {
            status: Status::Completed,
            result: None,
            result_text: Some(message.into()),
            output: format!("{message}\n"),
            error: Some((name.to_owned(), message.to_owned())),
        };
        let recorded = response("TypeError", "a:1\n    at f (main.js:12:3)");
        let current = "a:1\n    at f (main.js:7:15)";
        assert!(recorded.is_reproduced_by(&response("TypeError", current)));
        assert!(!recorded.is_reproduced_by(&response("RangeError", current)));
        assert!(!recorded.is_reproduced_by(&response("TypeError", "a:2\n    at f (main.js:12:3)")));
        let without_error = RunResponse {
            error: None,
            ..response("TypeError", current)
        };
        assert!(!recorded.is_reproduced_by(&without_error));
    }
}
