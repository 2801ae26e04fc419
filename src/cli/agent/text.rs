//! Renders agents, their conversations and their diffs for a person.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};

use agents::code_tool::strip_escapes;
use agents::{
    Agent, AgentDelta, AgentEvent, AgentEventKind, AgentOutput, AgentToolCall, DeltaKind,
};
use common::util::shorten;

use crate::cli::plural::count;

const RESULT_LINES_MAX: usize = 6;
const LINE_CHARS_MAX: usize = 160;
/// A tool result is never longer than this, so it cannot repeat more of the live output.
const LIVE_BYTES_MAX: usize = 128 << 10;

const BOLD: &str = "1";
const DIM: &str = "2";
const RED: &str = "31";
const GREEN: &str = "32";
const CYAN: &str = "36";

/// What an output stream can display.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    is_terminal: bool,
    has_color: bool,
}

impl Style {
    /// Uses color on a terminal, unless `NO_COLOR` is set.
    pub fn of(stream: &impl IsTerminal) -> Self {
        let is_terminal = stream.is_terminal();
        let is_unwanted = std::env::var_os("NO_COLOR").is_some_and(|it| !it.is_empty());
        Self {
            is_terminal,
            has_color: is_terminal && !is_unwanted,
        }
    }

    fn paint(self, color: &str, text: &str) -> String {
        match self.has_color && !color.is_empty() {
            true => format!("\x1b[{color}m{}\x1b[0m", printable(text)),
            false => printable(text).into_owned(),
        }
    }
}

/// Makes control characters visible, so that a model or a file cannot send commands to the terminal or hide a change.
pub fn printable(text: &str) -> Cow<'_, str> {
    let is_unsafe = |c: char| c.is_control() && c != '\n' && c != '\t';
    if !text.contains(is_unsafe) {
        return text.into();
    }
    let text = text.replace("\r\n", "\n");
    text.chars()
        .map(|c| {
            if is_unsafe(c) {
                char::REPLACEMENT_CHARACTER
            } else {
                c
            }
        })
        .collect()
}

/// Writes a conversation as it happens.
pub struct Transcript<W> {
    out: W,
    style: Style,
    is_full: bool,
    /// Write only the stored events, as one line of JSON each.
    pub is_json: bool,
    /// The text of the current turn that deltas have already shown.
    streamed: String,
    /// The start of the running call's output as it was shown, and the position after the last part.
    live: String,
    live_offset: u64,
    /// Live output that waits for the end of its line.
    unfinished: String,
}

impl<W: Write> Transcript<W> {
    /// Unless `is_full` is set, tool calls and their results are shortened.
    pub fn new(out: W, style: Style, is_full: bool) -> Self {
        Self {
            out,
            style,
            is_full,
            is_json: false,
            streamed: String::new(),
            live: String::new(),
            live_offset: 0,
            unfinished: String::new(),
        }
    }

    fn line(&mut self, color: &str, text: &str) -> io::Result<()> {
        self.end_stream()?;
        match self.is_json {
            true => Ok(()),
            false => writeln!(self.out, "{}", self.style.paint(color, text)),
        }
    }

    fn end_stream(&mut self) -> io::Result<()> {
        let streamed = std::mem::take(&mut self.streamed);
        match streamed.is_empty() || streamed.ends_with('\n') {
            true => Ok(()),
            false => writeln!(self.out),
        }
    }

    /// Writes a line that is not part of the conversation.
    pub fn remark(&mut self, text: &str) -> io::Result<()> {
        self.line(DIM, text)
    }

    /// Writes streaming text.
    pub fn delta(&mut self, delta: &AgentDelta) -> io::Result<()> {
        match delta.kind {
            DeltaKind::Text if !self.is_json => self.stream(delta.turn, &delta.text),
            DeltaKind::Retry => self.remark("The model call failed; retrying."),
            DeltaKind::Text | DeltaKind::Thinking => Ok(()),
        }
    }

    /// Writes output of the running call. A new connection repeats the latest output, which is shown only once.
    pub fn output(&mut self, output: &AgentOutput) -> io::Result<()> {
        let repeated = self.live_offset.saturating_sub(output.offset) as usize;
        let Some(text) = output.text.get(repeated..) else {
            return Ok(());
        };
        if output.offset > self.live_offset {
            self.unfinished.clear();
            self.remark(&format!(
                "    … {} skipped",
                count(output.offset - self.live_offset, "byte")
            ))?;
        }
        self.live_offset = output.offset + output.text.len() as u64;
        self.unfinished.push_str(text);
        let pending = self.unfinished.trim_end_matches('\r');
        let end = match pending.rfind(['\n', '\r']) {
            _ if self.unfinished.len() > LIVE_BYTES_MAX => self.unfinished.len(),
            Some(index) => index + 1,
            None => return Ok(()),
        };
        let text: String = self.unfinished.drain(..end).collect();
        let text = strip_escapes(&text);
        if self.live.len() < LIVE_BYTES_MAX {
            self.live.push_str(&text);
        }
        for line in text.lines() {
            // The last state of a progress bar.
            let line = line
                .rsplit('\r')
                .find(|state| !state.is_empty())
                .unwrap_or_default();
            self.remark(&format!("    {}", self.shorten(line)))?;
        }
        Ok(())
    }

    fn stream(&mut self, turn: u64, text: &str) -> io::Result<()> {
        if self.streamed.is_empty() && !text.is_empty() {
            write!(
                self.out,
                "{} ",
                self.style.paint(CYAN, &format!("[{turn}]"))
            )?;
        }
        self.streamed.push_str(text);
        write!(self.out, "{}", printable(text))?;
        self.out.flush()
    }

    /// Writes a stored event.
    pub fn event(&mut self, event: &AgentEvent) -> io::Result<()> {
        if self.is_json {
            return writeln!(self.out, "{}", serde_json::to_string(event)?);
        }
        match &event.kind {
            AgentEventKind::Message {
                text,
                sender,
                image_types,
            } => {
                let sender = sender.as_deref().unwrap_or_default();
                self.line(BOLD, &format!("{sender}> {}", text.trim_end()))?;
                image_types
                    .iter()
                    .try_for_each(|media_type| self.remark(&format!("    [{media_type}]")))
            }
            AgentEventKind::Turn {
                turn,
                text,
                tool_calls,
                ..
            } => {
                // Deltas can be lost, and then the turn is shown again as a whole.
                if !text.starts_with(&self.streamed) {
                    self.end_stream()?;
                }
                self.stream(*turn, &text[self.streamed.len()..])?;
                self.end_stream()?;
                tool_calls.iter().try_for_each(|call| {
                    let summary = self.call_summary(call);
                    self.line(CYAN, &format!("[{turn}] {} {summary}", call.name))
                })
            }
            AgentEventKind::ToolResult { text, is_error, .. } => {
                let text = strip_escapes(text).into_owned();
                let live = std::mem::take(&mut self.live);
                self.unfinished.clear();
                // Output that was shown live is completed, because its end matters most.
                let is_live = std::mem::take(&mut self.live_offset) > 0;
                let text = match text.strip_prefix(live.trim_end()) {
                    Some(rest) if is_live => rest.trim_start_matches('\n'),
                    None if !self.is_full => {
                        self.remark("    … the result ends with:")?;
                        text.rmatch_indices('\n')
                            .nth(RESULT_LINES_MAX - 1)
                            .map_or(text.as_str(), |(end, _)| &text[end + 1..])
                    }
                    _ => text.as_str(),
                };
                let shown = if self.is_full || is_live {
                    usize::MAX
                } else {
                    RESULT_LINES_MAX
                };
                for line in text.lines().take(shown) {
                    let line = format!("    {}", self.shorten(line));
                    self.line(if *is_error { RED } else { DIM }, &line)?;
                }
                match text.lines().count().saturating_sub(shown) {
                    0 => Ok(()),
                    more => self.remark(&format!("    … {}", count(more as u64, "more line"))),
                }
            }
            AgentEventKind::Note { text } => self.remark(text),
            AgentEventKind::Compaction { text } if self.is_full => {
                self.remark(&format!("Summary: {text}"))
            }
            AgentEventKind::Compaction { .. } => {
                self.remark("The conversation was replaced by a summary.")
            }
        }
    }

    fn call_summary(&self, call: &AgentToolCall) -> String {
        let names = ["file_path", "pattern", "command", "code", "question"];
        match names.iter().find_map(|name| call.input[name].as_str()) {
            Some(main) if !self.is_full => {
                self.shorten(&main.split_whitespace().collect::<Vec<_>>().join(" "))
            }
            _ => self.shorten(&call.input.to_string()),
        }
    }

    fn shorten(&self, line: &str) -> String {
        if self.is_full {
            line.to_owned()
        } else {
            shorten::ellipsize_chars(line, LINE_CHARS_MAX)
        }
    }

    /// Writes why the agent has stopped, and the command that continues.
    pub fn conclusion(&mut self, agent: &Agent, has_changes: bool) -> io::Result<()> {
        let id = &agent.agent_id;
        self.remark(&format!(
            "Agent {id} is {}: {}",
            agent.status.as_str(),
            usage(agent)
        ))?;
        if let Some(error) = &agent.error {
            self.line(RED, error)?;
        }
        if let Some(wait) = &agent.waiting {
            self.line(BOLD, &wait.message)?;
            return self.remark(&match &wait.task_id {
                Some(task) => format!("To see how to answer: mcp-v8 task show {task}"),
                None => format!("To continue: mcp-v8 agent send {id} TEXT"),
            });
        }
        match agent.project.as_ref().filter(|_| has_changes) {
            Some(project) => self.remark(&format!("To change {project}: mcp-v8 agent apply {id}")),
            None => Ok(()),
        }
    }
}

fn usage(agent: &Agent) -> String {
    let cost = agent
        .cost_usd
        .map_or_else(String::new, |usd| format!(", ${usd:.4}"));
    format!(
        "{}, {}{cost}",
        count(agent.turns, "turn"),
        count(agent.usage.total_tokens(), "token")
    )
}

/// Writes a patch: byte for byte to a file or a pipe, and in color to a terminal.
pub fn write_diff(patch: &[u8], style: Style, out: &mut dyn Write) -> io::Result<()> {
    if !style.is_terminal {
        out.write_all(patch)?;
        return out.flush();
    }
    let mut is_in_hunk = false;
    for line in String::from_utf8_lossy(patch).lines() {
        is_in_hunk = line.starts_with("@@") || (is_in_hunk && !line.starts_with("diff "));
        let color = match line.chars().next() {
            _ if !is_in_hunk => BOLD,
            Some('@') => CYAN,
            Some('+') => GREEN,
            Some('-') => RED,
            _ => "",
        };
        writeln!(out, "{}", style.paint(color, line))?;
    }
    Ok(())
}

/// Writes an agent as a row of a list.
pub fn write_line(agent: &Agent, out: &mut dyn Write) -> io::Result<()> {
    let project = agent.project.as_deref().unwrap_or("-");
    let (id, status) = (&agent.agent_id, agent.status.as_str());
    let row = format!(
        "{id}  {status:<9}  {}  {project}  {}",
        agent.updated_at, agent.title
    );
    writeln!(out, "{}", printable(&row))
}

/// Writes an agent's fields.
pub fn write_details(agent: &Agent, out: &mut dyn Write) -> io::Result<()> {
    let origin = agent.forked_from.as_ref();
    for (name, value) in [
        ("agent", Some(agent.agent_id.clone())),
        ("title", Some(agent.title.clone())),
        ("status", Some(agent.status.as_str().to_owned())),
        ("model", Some(agent.model.clone())),
        ("project", agent.project.clone()),
        ("session", Some(agent.session.clone())),
        (
            "fork of",
            origin.map(|it| format!("{}, turn {}", it.agent_id, it.turn)),
        ),
        ("usage", Some(usage(agent))),
        ("created", Some(agent.created_at.clone())),
        ("updated", Some(agent.updated_at.clone())),
        (
            "waiting",
            agent.waiting.as_ref().map(|it| it.message.clone()),
        ),
        ("error", agent.error.clone()),
        (
            "output",
            agent
                .output
                .as_ref()
                .map(|output| strip_escapes(&output.text).trim_end().to_owned()),
        ),
        ("answer", agent.answer.clone()),
    ] {
        if let Some(value) = value {
            writeln!(out, "{name:<8} {}", printable(&value))?;
        }
    }
    write_warnings(agent, out)
}

/// Writes the problems that were found when the agent was created.
pub fn write_warnings(agent: &Agent, out: &mut dyn Write) -> io::Result<()> {
    for warning in &agent.warnings {
        writeln!(out, "warning  {}", printable(&warning.message))?;
        for line in warning.configuration.iter().flat_map(|text| text.lines()) {
            writeln!(out, "           {}", printable(line))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const PLAIN: Style = Style {
        is_terminal: false,
        has_color: false,
    };

    #[test]
    fn a_turn_completes_or_repeats_its_deltas() {
        let turn = json!({"seq": 1, "time": "", "type": "turn", "turn": 2, "text": "one two", "tool_calls": [], "usage": {}});
        for (streamed, expected) in [
            ("", "[2] one two\n"),
            ("one ", "[2] one two\n"),
            ("two", "[2] two\n[2] one two\n"),
        ] {
            let mut transcript = Transcript::new(Vec::new(), PLAIN, false);
            transcript.stream(2, streamed).unwrap();
            transcript
                .event(&serde_json::from_value(turn.clone()).unwrap())
                .unwrap();
            assert_eq!(String::from_utf8(transcript.out).unwrap(), expected);
        }
    }

    #[test]
    fn live_output_is_shown_once_without_colors() {
        let mut transcript = Transcript::new(Vec::new(), PLAIN, false);
        for text in ["\x1b[32ma\n", "\x1b[32ma\nb\x1b[0m\n"] {
            let output = json!({"turn": 1, "call_id": "c", "offset": 0, "text": text});
            transcript
                .output(&serde_json::from_value(output).unwrap())
                .unwrap();
        }
        let result = json!({"seq": 1, "time": "", "type": "tool_result", "turn": 1, "call_id": "c", "name": "bash",
            "text": "a\nb\n\x1b[1mc", "is_error": false});
        transcript
            .event(&serde_json::from_value(result).unwrap())
            .unwrap();
        assert_eq!(transcript.out, b"    a\n    b\n    c\n");
    }

    #[test]
    fn a_diff_is_colored_and_escaped_only_on_a_terminal() {
        let patch = b"--- a/f\n@@ -1 +1 @@\n--- old\n+\x1b[2J\n";
        let (mut plain, mut colored) = (Vec::new(), Vec::new());
        write_diff(patch, PLAIN, &mut plain).unwrap();
        write_diff(
            patch,
            Style {
                is_terminal: true,
                has_color: true,
            },
            &mut colored,
        )
        .unwrap();
        assert_eq!(plain, patch);
        assert_eq!(
            String::from_utf8(colored).unwrap(),
            "\x1b[1m--- a/f\x1b[0m\n\x1b[36m@@ -1 +1 @@\x1b[0m\n\x1b[31m--- old\x1b[0m\n\x1b[32m+\u{FFFD}[2J\x1b[0m\n"
        );
    }
}
