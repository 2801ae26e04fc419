//! Prints an execution's outcome, in the same format for local and remote executions.

use std::io::Write;

use agents::code_tool::{is_traceback, without_repeated_cause};
use anyhow::{Context as _, bail};
use common::hint::{Hint, HintName, Reader};
use runs::workspace::FileContents;
use serde::Deserialize;

use super::Exit;
use super::excerpt::RunSource;

/// The fields of an execution that are printed.
#[derive(Debug, Deserialize)]
pub struct Report {
    status: String,
    result_text: Option<String>,
    exit_code: Option<u8>,
    error: Option<ErrorReport>,
    #[serde(default)]
    warnings: Vec<String>,
    #[serde(default)]
    output: String,
    stdout: Option<FileContents>,
    stderr: Option<FileContents>,
}

#[derive(Debug, Deserialize)]
struct ErrorReport {
    code: String,
    name: String,
    message: String,
    stack: Option<String>,
    line: Option<u32>,
    column: Option<u32>,
    hint: Option<String>,
    hint_name: Option<HintName>,
    #[serde(skip)]
    excerpt: Option<String>,
}

impl Report {
    /// Parses an execution's JSON.
    pub fn parse(json: &[u8]) -> anyhow::Result<Self> {
        serde_json::from_slice(json).context("the response is not a valid execution record")
    }

    /// Adds the source line to the error, and advice about a file that was not sent.
    pub fn locate_error(&mut self, source: &RunSource) {
        let Some(error) = &mut self.error else { return };
        // A file that cannot be compiled has no stack frame. Its location ends the message.
        let in_file = source.file_excerpt(&error.message);
        let position = error.line.zip(error.column);
        error.excerpt = in_file.or_else(|| source.excerpt(error.stack.as_deref(), position));
        if let Some(hint) = source.host_files.hint(&error.message) {
            error.hint = Some(hint);
            error.hint_name = None;
        }
        // For a module, the position refers to the generated code that imports it, and the error names the file.
        if source.code.is_none() {
            error.line = None;
        }
    }

    /// The exit status that corresponds to the execution's status.
    pub fn exit(&self) -> anyhow::Result<Exit> {
        let of_script = self.exit_code.filter(|code| *code != 0).map(Exit::Script);
        match of_script.or(Exit::from_status(&self.status)) {
            Some(exit) => Ok(exit),
            None => bail!(
                "the execution has not finished: its status is {}",
                self.status
            ),
        }
    }

    /// Prints the retained console output.
    pub fn print_output(&self, out: &mut impl Write) -> std::io::Result<()> {
        out.write_all(self.output.as_bytes())?;
        if !self.output.is_empty() && !self.output.ends_with('\n') {
            writeln!(out)?;
        }
        Ok(())
    }

    /// Writes the separate streams of a script unchanged.
    pub fn print_streams(&self, out: &mut impl Write, err: &mut impl Write) -> std::io::Result<()> {
        if let (Some(stdout), Some(stderr)) = (&self.stdout, &self.stderr) {
            out.write_all(stdout.as_bytes())?;
            out.flush()?;
            err.write_all(stderr.as_bytes())?;
        }
        Ok(())
    }

    /// Prints the warnings to `err`, and then either the result to `out` or the error to `err`.
    pub fn print_end(&self, out: &mut impl Write, err: &mut impl Write) -> std::io::Result<()> {
        for warning in &self.warnings {
            writeln!(err, "warning: {}", Reader::Person.text(warning))?;
        }
        match (&self.error, &self.result_text) {
            // A script has printed its own error, and the exit code says the rest.
            _ if self.exit_code.is_some() => Ok(()),
            (Some(error), _) => error.print(err),
            // The result would become a part of the code's own output.
            (None, _) if self.stdout.is_some() => Ok(()),
            // Python prints nothing for a statement. A string with this text would have quotes.
            (None, Some(text)) if text == "None" => Ok(()),
            (None, Some(text)) => writeln!(out, "{text}"),
            (None, None) => Ok(()),
        }
    }
}

impl ErrorReport {
    fn print(&self, err: &mut impl Write) -> std::io::Result<()> {
        let stack = self.stack.as_deref();
        match &stack.map(|stack| without_repeated_cause(stack, &self.message)) {
            Some(stack) if is_traceback(stack) && stack.contains(&self.message) => {
                writeln!(err, "{}", stack.trim_end())?
            }
            // V8 starts a stack trace with the error's name and message.
            Some(stack) if stack.contains(&self.message) => writeln!(err, "{stack}")?,
            Some(stack) => writeln!(err, "{}: {}\n{stack}", self.name, self.message)?,
            None => writeln!(err, "{}: {}", self.name, self.message)?,
        }
        if let Some(excerpt) = &self.excerpt {
            writeln!(err, "{excerpt}")?;
        }
        match (self.line, self.column) {
            (Some(line), Some(column)) => {
                writeln!(err, "({} at line {line}, column {column})", self.code)?;
            }
            _ => writeln!(err, "({})", self.code)?,
        }
        match &self.hint {
            Some(text) => {
                let hint = Hint::new(text.clone(), self.hint_name);
                writeln!(err, "{}", Reader::Person.hint(&hint))
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(json: &str) -> (Exit, String, String) {
        let report = Report::parse(json.as_bytes()).unwrap();
        let (mut out, mut err) = (Vec::new(), Vec::new());
        report.print_output(&mut out).unwrap();
        report.print_end(&mut out, &mut err).unwrap();
        (
            report.exit().unwrap(),
            String::from_utf8(out).unwrap(),
            String::from_utf8(err).unwrap(),
        )
    }

    #[test]
    fn prints_output_and_result() {
        let json = r#"{"status":"completed","result":3,"result_text":"3","output":"hi","new":1,
                       "warnings":["one interval was cleared"]}"#;
        let (exit, out, err) = printed(json);
        assert_eq!(exit, Exit::Completed);
        assert_eq!(out, "hi\n3\n");
        assert_eq!(err, "warning: one interval was cleared\n");
    }

    #[test]
    fn prints_error_to_stderr() {
        let json = r#"{"status":"failed","output":"hi\n","error":{"code":"script_error",
            "name":"TypeError","message":"no","stack":"TypeError: no\n    at 1:7","line":1,"column":7}}"#;
        let (exit, out, err) = printed(json);
        assert_eq!(exit.code(), 1);
        assert_eq!(out, "hi\n");
        assert_eq!(
            err,
            "TypeError: no\n    at 1:7\n(script_error at line 1, column 7)\n"
        );
    }

    #[test]
    fn final_statuses_have_distinct_exit_codes() {
        let names = [
            "completed",
            "failed",
            "timed_out",
            "cancelled",
            "out_of_memory",
            "crashed",
        ];
        let codes = names.map(|name| Exit::from_status(name).unwrap().code());
        assert_eq!(codes, [0, 1, 124, 130, 137, 139]);
        assert_eq!(Exit::from_status("running"), None);
    }
}
