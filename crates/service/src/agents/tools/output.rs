//! Turns the reply of a tool's run into text for the model.

use common::caller::Caller;
use serde::Deserialize;

use super::{FILE_TOOLS, WRITE_SCRIPT, WriteInput, script};
use crate::run::{ExecutionError, ExecutionRequest, Status, StoredReply};

/// Maximum length of a tool result in the conversation, apart from the note that replaces its middle.
const OUTPUT_CHARS_MAX: usize = 30_000;

/// The result of a tool call, before it is cut.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct ToolOutput {
    /// The output or the error message.
    pub text: String,
    /// Whether the call failed.
    pub is_error: bool,
}

/// Renders the reply of the run that [`super::request`] returned for the tool `name`.
pub fn result(name: &str, reply: &StoredReply) -> ToolOutput {
    let is_error = reply.status != Status::Completed;
    if FILE_TOOLS.contains(&name) && !is_error {
        let output = reply
            .result
            .as_ref()
            .and_then(|it| serde_json::from_str(it.get()).ok());
        return output.unwrap_or_else(|| ToolOutput {
            text: "The tool finished, but its output exceeds the server's result limit.".to_owned(),
            is_error: false,
        });
    }
    let mut parts = vec![reply.output.trim_end().to_owned()];
    match (reply.exit_code, &reply.error) {
        (Some(0), None) => {}
        (Some(code @ 1..), _) if reply.status == Status::Failed => {
            parts.push(format!("Exit code {code}"))
        }
        (_, Some(error)) => parts.push(describe(error)),
        (_, None) => {
            let value = reply.result_text.as_deref().filter(|it| *it != "undefined");
            parts.extend(value.map(str::to_owned));
        }
    }
    parts.extend(reply.warnings.iter().map(|it| format!("Warning: {it}")));
    parts.retain(|part| !part.is_empty());
    let text = match parts.is_empty() {
        true => "(no output)".to_owned(),
        false => parts.join("\n"),
    };
    ToolOutput { text, is_error }
}

fn describe(error: &ExecutionError) -> String {
    let summary = format!("{}: {}", error.name, error.message);
    let text = match &error.stack {
        Some(stack) if stack.contains(&error.message) => stack.clone(),
        Some(stack) => format!("{summary}\n{stack}"),
        None => summary,
    };
    match &error.hint {
        Some(hint) => format!("{text}\nHint: {hint}"),
        None => text,
    }
}

/// Removes the middle of a long text. Returns the rest, and the run that saves the whole text at `path`.
pub fn cut(caller: &Caller, text: &str, path: &str) -> Option<(String, ExecutionRequest)> {
    text.chars().nth(OUTPUT_CHARS_MAX)?;
    let (head_end, _) = text.char_indices().nth(OUTPUT_CHARS_MAX / 2)?;
    let (tail_start, _) = text.char_indices().nth_back(OUTPUT_CHARS_MAX / 2 - 1)?;
    let (head, middle, tail) = (
        &text[..head_end],
        &text[head_end..tail_start],
        &text[tail_start..],
    );
    let first_line = 1 + head.matches('\n').count();
    let last_line = first_line + middle.matches('\n').count();
    let rest = format!(
        "{head}\n[{} characters are omitted here, in lines {first_line} to {last_line}. The whole output is in {path}.]\n{tail}",
        middle.chars().count()
    );
    let file = WriteInput {
        file_path: path.to_owned(),
        content: text.to_owned(),
    };
    Some((rest, script(caller, WRITE_SCRIPT, &file)))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn cuts_the_middle_at_character_boundaries() {
        assert!(cut(&Caller::default(), &"é".repeat(OUTPUT_CHARS_MAX), "/tmp/a").is_none());
        let half = "é".repeat(OUTPUT_CHARS_MAX / 2);
        let text = format!("{half}x\ny{half}");
        let (rest, save) = cut(&Caller::default(), &text, "/tmp/a").unwrap();
        let note =
            "[3 characters are omitted here, in lines 1 to 2. The whole output is in /tmp/a.]";
        assert_eq!(rest, format!("{half}\n{note}\n{half}"));
        let saved: Value = serde_json::from_str(save.input.unwrap().get()).unwrap();
        assert_eq!(saved, json!({"file_path": "/tmp/a", "content": text}));
    }

    #[test]
    fn renders_replies() {
        for (name, reply, text, is_error) in [
            (
                "run_js",
                json!({"status": "completed", "output": "a\n", "result_text": "2"}),
                "a\n2",
                false,
            ),
            (
                "run_js",
                json!({"status": "completed", "result_text": "undefined"}),
                "(no output)",
                false,
            ),
            (
                "bash",
                json!({"status": "completed", "output": "a\n", "exit_code": 0}),
                "a",
                false,
            ),
            (
                "bash",
                json!({"status": "failed", "output": "a\n", "exit_code": 2}),
                "a\nExit code 2",
                true,
            ),
            (
                "read",
                json!({"status": "completed", "result": {"text": "no", "is_error": true}}),
                "no",
                true,
            ),
        ] {
            let reply = serde_json::from_str(&reply.to_string()).unwrap();
            assert_eq!(
                result(name, &reply),
                ToolOutput {
                    text: text.to_owned(),
                    is_error
                }
            );
        }
    }
}
