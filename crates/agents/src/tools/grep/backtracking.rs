//! Evaluates a pattern with V8, in a fresh worker that has run no other code and is killed at the time limit.

use base::erased;
use serde_json::json;
use supervisor::{Language, NullHost, Outcome, RunAction, RunLimits, RunRequest};
use tokio::runtime::Handle;

use super::pattern::Pattern;
use crate::tools::context::{TimeLimit, ToolContext, ToolError, fail};

const SCRIPT: &str = "const pattern = new RegExp(input.source, input.flags); input.lines.map((line) => line.search(pattern))";
/// Enough for one number for each line of a batch.
const RESULT_BYTES_MAX: u64 = 1 << 20;

/// Returns the byte offset of the first match in each line. Fails if the pattern is invalid.
pub(super) fn search(
    context: &ToolContext,
    pattern: &Pattern,
    lines: &[&str],
    limit: &TimeLimit,
) -> Result<Vec<Option<usize>>, ToolError> {
    let flags = if pattern.ignores_case { "i" } else { "" };
    let request = RunRequest {
        code: SCRIPT.to_owned(),
        language: Language::JavaScript,
        input_json: Some(
            json!({"source": pattern.source, "flags": flags, "lines": lines}).to_string(),
        ),
        limits: RunLimits {
            timeout: limit.check()?,
            result_bytes_max: RESULT_BYTES_MAX,
            ..context.limits
        },
        reproducible: None,
        ask: RunAction::Run,
        secret_names: Vec::new(),
        features_json: String::new(),
        program: None,
        files: None,
    };
    let workers = context.workers.clone();
    let cancel = context.cancel.clone();
    let task =
        erased::spawn(async move { Box::pin(workers.run(request, &NullHost, cancel)).await });
    let run = Handle::current()
        .block_on(task)
        .map_err(|_| ToolError::Cancelled)?;
    let done = match run.map(|run| run.outcome) {
        Ok(Outcome::Done(done)) => done,
        Ok(Outcome::TimedOut(_)) => return Err(limit.exceeded()),
        Ok(Outcome::Cancelled) => return Err(ToolError::Cancelled),
        Ok(_) => {
            return fail(
                "The search ran out of memory or crashed. Simplify the pattern, or narrow the path.",
            );
        }
        Err(error) => return fail(format!("The search could not start: {error}. Try again.")),
    };
    if let Some(error) = done.error {
        return fail(error.message);
    }
    let columns: Vec<isize> = serde_json::from_str(&done.result_json.unwrap_or_default())
        .or_else(|error| fail(format!("The search returned an invalid result: {error}.")))?;
    let offsets = lines
        .iter()
        .zip(columns)
        .map(|(line, column)| Some(byte_offset(line, column.try_into().ok()?)));
    Ok(offsets.collect())
}

fn byte_offset(line: &str, utf16_offset: usize) -> usize {
    let mut units = 0;
    line.find(|character: char| {
        units += character.len_utf16();
        units > utf16_offset
    })
    .unwrap_or(line.len())
}
