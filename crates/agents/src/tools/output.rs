//! Turns the reply of a tool's run into text for the model.

use bytes::Bytes;
use runs::run::{Status, StoredReply};
use serde::{Deserialize, Serialize};

use super::FileCall;
use super::instructions::Instructions;
use super::write::WriteInput;
use crate::code_tool::{model_images, unlabelled_text};

/// Maximum length of a tool result in the conversation, apart from the note that replaces its middle.
const OUTPUT_CHARS_MAX: usize = 30_000;

/// The result of a tool call, before it is cut.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ToolOutput {
    /// The output or the error message.
    pub text: String,
    /// Whether the call failed.
    pub is_error: bool,
    /// Whether the run printed more than it retained.
    #[serde(skip)]
    pub is_truncated: bool,
    /// An image file, which has not been validated.
    #[serde(skip)]
    pub image: Option<Bytes>,
    /// The instructions that apply to the call's file and are new to the model.
    #[serde(skip)]
    pub instructions: Vec<Instructions>,
}

impl ToolOutput {
    /// The result of a call that succeeded.
    pub fn succeeded(text: String) -> Self {
        Self {
            text,
            ..Self::default()
        }
    }

    /// The result of a call that failed.
    pub fn failed(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            is_error: true,
            ..Self::default()
        }
    }
}

/// Renders the reply of `run_js` or `bash`.
pub fn result(reply: &StoredReply) -> ToolOutput {
    let mut text = unlabelled_text(reply);
    if text.is_empty() {
        text.push_str("(no output)");
    }
    if model_images(reply).count() > 1 {
        text.push_str("\nOnly the first image is shown. Return the others one at a time.");
    }
    ToolOutput {
        is_error: reply.status != Status::Completed,
        is_truncated: reply.is_output_truncated(),
        image: model_images(reply)
            .next()
            .map(|image| image.base64.0.clone()),
        ..ToolOutput::succeeded(text)
    }
}

/// Removes the middle of a long text. Returns the rest, and the call that saves the whole text at `path`.
pub fn cut(output: &ToolOutput, path: &str) -> Option<(String, FileCall)> {
    let text = output.text.as_str();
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
    let saved = if output.is_truncated {
        "The output exceeded its limit, so write it to a file if you need all of it. Its start and end are"
    } else {
        "The whole output is"
    };
    let rest = format!(
        "{head}\n[{} characters are omitted here, in lines {first_line} to {last_line}. {saved} in {path}. \
         Use read or grep on it.]\n{tail}",
        middle.chars().count()
    );
    let file = WriteInput {
        file_path: path.to_owned(),
        content: text.to_owned(),
    };
    Some((rest, FileCall::Write(file)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn cuts_the_middle_at_character_boundaries() {
        assert!(
            cut(
                &ToolOutput::succeeded("é".repeat(OUTPUT_CHARS_MAX)),
                "/tmp/a"
            )
            .is_none()
        );
        let half = "é".repeat(OUTPUT_CHARS_MAX / 2);
        let text = format!("{half}x\ny{half}");
        let (rest, save) = cut(&ToolOutput::succeeded(text.clone()), "/tmp/a").unwrap();
        let note = "[3 characters are omitted here, in lines 1 to 2. The whole output is in /tmp/a. \
                    Use read or grep on it.]";
        assert_eq!(rest, format!("{half}\n{note}\n{half}"));
        assert!(
            matches!(save, FileCall::Write(file) if file.file_path == "/tmp/a" && file.content == text)
        );
    }

    #[test]
    fn renders_replies() {
        for (reply, text, is_error) in [
            (
                json!({"status": "completed", "output": "a\n", "output_bytes": 2, "result_text": "2"}),
                "a\n2",
                false,
            ),
            (
                json!({"status": "completed", "result_text": "undefined"}),
                "(no output)",
                false,
            ),
            (
                json!({"status": "completed", "output": "a\n", "output_bytes": 2, "exit_code": 0}),
                "a",
                false,
            ),
            (
                json!({"status": "failed", "output": "a\n", "output_bytes": 2, "exit_code": 2}),
                "a\nExit code 2",
                true,
            ),
        ] {
            let reply = serde_json::from_str(&reply.to_string()).unwrap();
            assert_eq!(
                result(&reply),
                ToolOutput {
                    text: text.to_owned(),
                    is_error,
                    ..ToolOutput::default()
                }
            );
        }
    }
}
