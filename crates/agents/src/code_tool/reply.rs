//! Renders the outcome of a run for a model. The text names no id, route or other tool, so it suits every front end.

use std::borrow::Cow;

use common::error_code::ErrorCode;
use common::hint::Reader;
use common::util::shorten::head_and_tail;
use runs::files::quoted_path;
use runs::run::{
    ExecutionError, KeptProcess, Status, StoredReply, discarded_warning, with_commit_hint,
};
use runs::workspace::{FileContents, Picture, RunAttachments};
use serde::{Deserialize, Serialize};
use tasks::{Task, TaskStatus};
use utoipa::ToSchema;

use super::{is_traceback, result_text, strip_escapes};

/// Size that the error, result and output share. A model can follow this much, and clients display it in full.
pub const TEXT_BYTES_MAX: usize = 24 << 10;
/// Maximum bytes of the text used for an error.
pub const ERROR_BYTES_MAX: usize = 6 << 10;
/// Maximum bytes of the text used for the result when there is also console output.
const RESULT_BYTES_MAX: usize = 12 << 10;
/// Maximum size of the list of files, and of the warnings.
const LIST_BYTES_MAX: usize = 3 << 10;
/// How JavaScript and Python print binary data.
const BYTES_PREFIXES: [&str; 9] = [
    "<Buffer ",
    "Uint8",
    "ArrayBuffer ",
    "DataView ",
    "Blob {",
    "File {",
    "b'",
    "b\"",
    "bytearray(",
];

/// The outcome of a run, ready to be passed to a language model as a tool result.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ModelReply {
    /// The error, result, console output, file names and warnings, truncated to about 24 KiB.
    pub text: String,
    /// Whether the code failed.
    pub is_error: bool,
    /// The images in the result. SVG is converted to PNG.
    pub images: Vec<Picture>,
}

impl ModelReply {
    /// Renders a run. Returns `None` until it has finished.
    pub fn of_run(reply: &StoredReply) -> Option<Self> {
        reply.status.is_final().then(|| Self {
            text: ReplyText::for_reader(reply, Reader::CodeOnly).text,
            is_error: reply.status != Status::Completed,
            images: model_images(reply).cloned().collect(),
        })
    }

    /// Renders a task as the same code would be rendered in a run. Returns `None` until it has ended.
    pub fn of_task(task: &Task) -> Option<Self> {
        task.status
            .is_final()
            .then(|| Self::of_run(&final_report(task)))?
    }
}

/// The report of a task that has ended, together with the task's own warnings.
pub fn final_report(task: &Task) -> StoredReply {
    let status = match task.status {
        TaskStatus::Succeeded => Status::Completed,
        TaskStatus::Cancelled => Status::Cancelled,
        _ => Status::Failed,
    };
    let mut reply = task.report.clone().unwrap_or_else(|| StoredReply {
        warnings: vec![format!(
            "the task ended with status {} and has no stored result",
            task.status.as_str()
        )],
        ..StoredReply::new(status)
    });
    // A task can have a result, and then be cancelled while it waits for its timers.
    if reply.status == Status::Completed || !reply.status.is_final() {
        reply.status = status;
    }
    // A commit stores the error without the remark about the session's state, which a run adds when it responds.
    let has_thrown = reply
        .error
        .as_ref()
        .is_some_and(|error| error.code == ErrorCode::ScriptError);
    if has_thrown && task.session.is_some() && task.heap.is_some() {
        reply = with_commit_hint(reply, task.session_with_state().is_some());
    }
    reply.warnings.extend_from_slice(&task.progress.warnings);
    let unknown_calls = task.progress.under_way.iter();
    reply.warnings.extend(
        unknown_calls.map(|call| format!("this call may or may not have taken effect: {call}")),
    );
    reply
}

/// The run's images in formats that model APIs accept.
pub(crate) fn model_images(reply: &StoredReply) -> impl Iterator<Item = &Picture> {
    let pictures = reply
        .delivered
        .iter()
        .flat_map(|attachments| attachments.pictures());
    pictures.filter(|picture| picture.media_type != Picture::SVG)
}

/// The text that a model reads about a run, and which parts of it were truncated.
#[derive(Default)]
pub struct ReplyText {
    /// The sections, separated by blank lines.
    pub text: String,
    /// Whether the console output was truncated.
    pub output_is_cut: bool,
    /// Whether any other part was truncated.
    pub result_is_cut: bool,
    /// The parts of the text that no field of a JSON body has.
    pub notes: Vec<String>,
}

impl ReplyText {
    /// Renders a reply. For a run that has not finished, that is only its output so far.
    pub fn of(reply: &StoredReply) -> Self {
        Self::for_reader(reply, Reader::Model)
    }

    fn for_reader(reply: &StoredReply, reader: Reader) -> Self {
        let mut text = Self::default();
        text.add_status(reply, reader);
        text.add_result(reply);
        text.add_output(reply);
        if let Some(files) = reply.delivered.as_deref().and_then(file_list) {
            text.result_is_cut |= text.add_bounded("Files:\n", &files, LIST_BYTES_MAX);
        }
        if let Some(files) = reply.delivered.as_deref().and_then(written_list) {
            text.result_is_cut |= text.add_bounded("Changed files:\n", &files, LIST_BYTES_MAX);
        }
        if let Some(processes) = process_list(reply) {
            text.add_bounded("", &processes, LIST_BYTES_MAX);
        }
        if let Some(error) = reply.error.as_ref().filter(|error| error.hint.is_some()) {
            text.notes
                .extend(limit_advice(error.code).map(str::to_owned));
        }
        let images = model_images(reply)
            .map(|image| format!("The reply's content has an image: {}", picture_label(image)));
        text.notes.extend(images);
        let warnings = warnings(reply, reader).join("\n\n");
        if !warnings.is_empty() {
            text.result_is_cut |= text.add_bounded("", &warnings, LIST_BYTES_MAX);
        }
        text
    }

    fn add(&mut self, section: &str) {
        if !self.text.is_empty() {
            self.text.push_str("\n\n");
        }
        self.text.push_str(section);
    }

    /// Adds a section whose contents the code controls. Returns whether it was truncated.
    fn add_bounded(&mut self, label: &str, contents: &str, bytes_max: usize) -> bool {
        let plain = strip_escapes(contents);
        let shown = head_and_tail(&plain, bytes_max, || {
            "filter or slice in the code to see them".to_owned()
        });
        self.add(&format!("{label}{shown}"));
        matches!(shown, Cow::Owned(_))
    }

    fn bytes_left(&self) -> usize {
        TEXT_BYTES_MAX
            .saturating_sub(self.text.len())
            .max(TEXT_BYTES_MAX / 6)
    }

    fn add_status(&mut self, reply: &StoredReply, reader: Reader) {
        match (reply.status, reply.exit_code, &reply.error) {
            (Status::Queued | Status::Running, ..) | (Status::Completed, None, None) => {}
            (_, Some(code), _) => self.add(&format!("Exit code: {code}")),
            (status, None, Some(error)) => {
                self.result_is_cut |= self.add_bounded("", &error_trace(error), ERROR_BYTES_MAX);
                self.text += &format!(
                    "\n({}, {}{}){}",
                    status.as_str(),
                    error.code.as_str(),
                    position(error),
                    hint(error, reader)
                );
            }
            (status, None, None) => self.add(&format!("Execution status: {}.", status.as_str())),
        }
    }

    fn add_result(&mut self, reply: &StoredReply) {
        let Some(result) = result(reply) else {
            return;
        };
        let mut bytes_max = self.bytes_left();
        if !reply.output.is_empty() {
            bytes_max = bytes_max.min(RESULT_BYTES_MAX);
        }
        self.result_is_cut |= self.add_bounded("Result:\n", &result, bytes_max);
        if reply.result_truncated {
            self.add("The result was truncated at the result_bytes limit.");
        }
    }

    fn add_output(&mut self, reply: &StoredReply) {
        let bytes_max = self.bytes_left();
        let streams = reply
            .delivered
            .as_deref()
            .map(|attachments| &attachments.streams);
        if let Some(streams) = streams.filter(|streams| !streams.is_absent()) {
            for (label, stream) in [
                ("Stdout:\n", &streams.stdout),
                ("Stderr:\n", &streams.stderr),
            ] {
                let bytes = stream
                    .as_ref()
                    .map(FileContents::as_bytes)
                    .unwrap_or_default();
                self.result_is_cut |=
                    self.add_bounded(label, &String::from_utf8_lossy(bytes), bytes_max / 2);
            }
        } else if !reply.output.is_empty() {
            self.output_is_cut = self.add_bounded("Console:\n", &reply.output, bytes_max);
            self.text.truncate(self.text.trim_end_matches('\n').len());
            if reply.is_output_truncated() {
                self.add(&format!(
                    "The code printed {} bytes in total; the middle was dropped at the output_bytes limit.",
                    reply.output_bytes
                ));
            }
        }
    }
}

/// Renders the same parts in a terminal's order and in full, for an agent, which saves a long text to a file.
pub(crate) fn unlabelled_text(reply: &StoredReply) -> String {
    let mut parts = vec![reply.output.trim_end().to_owned()];
    match (reply.exit_code, &reply.error) {
        (Some(0), None) => {}
        (Some(code @ 1..), _) if reply.status == Status::Failed => {
            parts.push(format!("Exit code {code}"))
        }
        (_, Some(error)) => parts.push(error_trace(error) + &hint(error, Reader::Agent)),
        _ if matches!(reply.result_text.as_deref(), Some("undefined" | "None"))
            && model_images(reply).next().is_none() => {}
        _ => parts.extend(result(reply).map(Cow::into_owned)),
    }
    parts.extend(process_list(reply));
    parts.extend(warnings(reply, Reader::Agent));
    parts.retain(|part| !part.is_empty());
    strip_escapes(&parts.join("\n")).into_owned()
}

fn result(reply: &StoredReply) -> Option<Cow<'_, str>> {
    let console_text = reply.result_text.as_deref()?;
    let text = || result_text::compact(reply.result.as_deref(), console_text);
    let attachments = reply.delivered.as_deref();
    if let Some(json) = attachments
        .zip(reply.result.as_deref())
        .and_then(|(attachments, json)| without_image_data(json.get(), attachments))
    {
        return Some(json.into());
    }
    // Python can draw a figure and also return data.
    let has_both = attachments.is_some_and(|attachments| attachments.picture.is_some())
        && console_text != "None"
        && !BYTES_PREFIXES
            .iter()
            .any(|prefix| console_text.starts_with(prefix));
    Some(match attachments.and_then(attachment_label) {
        Some(label) if has_both => format!("{}\n{label}", text()).into(),
        Some(label) => label.into(),
        None => text(),
    })
}

/// Replaces the base64 of each attached image in a result's JSON with a label. Returns `None` if there is none.
fn without_image_data(json: &str, attachments: &RunAttachments) -> Option<String> {
    let mut shortened: Option<String> = None;
    for picture in attachments.pictures() {
        let text = shortened.as_deref().unwrap_or(json);
        let base64 = picture.base64.text();
        if text.starts_with(['[', '{']) && text.contains(&base64) {
            shortened = Some(text.replace(&base64, &picture_label(picture)));
        }
    }
    shortened
}

fn picture_label(picture: &Picture) -> String {
    format!("[{}, {} bytes]", picture.media_type, picture.base64.0.len())
}

/// Replaces the text of a result that is an image or a file, which would be a hex dump, SVG source or metadata.
fn attachment_label(attachments: &RunAttachments) -> Option<String> {
    if attachments.picture.is_some() {
        let labels: Vec<_> = attachments.original_pictures().map(picture_label).collect();
        return Some(labels.join("\n"));
    }
    if attachments.picture_png.is_some() {
        return Some("[image/svg+xml, shown as PNG]".to_owned());
    }
    let file = attachments.result_file.as_ref()?;
    Some(format!("[File {}]", quoted_path(&file.name)))
}

fn file_list(attachments: &RunAttachments) -> Option<String> {
    let files = attachments.files.iter();
    let lines: Vec<_> = files
        .map(|(path, contents)| {
            format!(
                "{} ({} bytes)",
                quoted_path(path),
                contents.as_bytes().len()
            )
        })
        .collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Leaves out the files that [`file_list`] names.
fn written_list(attachments: &RunAttachments) -> Option<String> {
    let written = &attachments.written;
    let lines: Vec<_> = written
        .sizes
        .iter()
        .filter(|(path, _)| !attachments.files.contains_key(*path))
        .map(|(path, bytes)| format!("{} ({bytes} bytes)", quoted_path(path)))
        .chain((written.omitted > 0).then(|| format!("and {} more", written.omitted)))
        .collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Names the first few processes that continue after a command, starting with those that listen.
fn process_list(reply: &StoredReply) -> Option<String> {
    const NAMED_MAX: usize = 8;
    let mut processes: Vec<_> = reply.delivered.as_deref()?.processes.iter().collect();
    processes.sort_by_key(|process| process.ports.is_empty());
    let describe = |process: &&KeptProcess| {
        let ports = process.ports.iter().map(|port| format!(", port {port}"));
        format!(
            "{} (pid {}{})",
            process.name,
            process.pid,
            ports.collect::<String>()
        )
    };
    let mut named: Vec<_> = processes.iter().take(NAMED_MAX).map(describe).collect();
    if processes.len() > NAMED_MAX {
        named.push("and more".to_owned());
    }
    (!named.is_empty()).then(|| format!("Background processes: {}", named.join(", ")))
}

fn warnings(reply: &StoredReply, reader: Reader) -> Vec<String> {
    let discarded = reply
        .delivered
        .as_deref()
        .and_then(|attachments| discarded_warning(&attachments.discarded))
        .map(|warning| warning + "; or else return `new File([data], name)`");
    let all = reply.warnings.iter().chain(&discarded);
    all.map(|warning| format!("Warning: {}", reader.text(warning)))
        .collect()
}

/// Renders an error as a console would, with its properties and causes.
pub fn error_trace(error: &ExecutionError) -> String {
    let headline = format!("{}: {}", error.name, error.message);
    let stack = error.stack.as_deref();
    match &stack.map(|stack| super::without_repeated_cause(stack, &error.message)) {
        Some(stack) if is_traceback(stack) && stack.contains(&error.message) => {
            stack.trim_end().to_owned()
        }
        // V8 starts a stack trace with the name and message, unless the script has changed either since.
        Some(stack) if stack.starts_with(&error.name) && stack.contains(&error.message) => {
            stack.to_string()
        }
        // An error without frames is formatted in brackets, followed by any properties.
        Some(stack) if stack.starts_with(&format!("[{headline}]")) => {
            format!("{headline}{}", &stack[headline.len() + 2..])
        }
        Some(stack) => match after_other_headline(stack, &error.message) {
            Some(rest) => format!("{headline}{rest}"),
            None => format!("{headline}\n{stack}"),
        },
        None => headline,
    }
}

/// The rest of a stack trace that starts with the message under another name, as in `Error [ToolError]: message`.
fn after_other_headline<'a>(stack: &'a str, message: &str) -> Option<&'a str> {
    let (name, rest) = stack
        .split_once(": ")
        .filter(|(name, _)| !name.contains('\n') && !message.is_empty())?;
    let rest = rest.strip_prefix(message)?;
    if name.starts_with('[') {
        rest.strip_prefix(']')
    } else {
        Some(rest)
    }
}

fn position(error: &ExecutionError) -> String {
    match (error.line, error.column) {
        (Some(line), Some(column)) => format!(", line {line}, column {column}"),
        (Some(line), None) => format!(", line {line}"),
        (None, _) => String::new(),
    }
}

/// The hint's line, if any. A model may be unable to raise a limit, so it also learns what to change in its code.
fn hint(error: &ExecutionError, reader: Reader) -> String {
    let Some(hint) = &error.hint else {
        return String::new();
    };
    let alternative = limit_advice(error.code)
        .map(|advice| format!(". {advice}"))
        .unwrap_or_default();
    format!("\nHint: {}{alternative}", reader.hint(hint))
}

fn limit_advice(code: ErrorCode) -> Option<&'static str> {
    match code {
        ErrorCode::Timeout => Some("If you cannot raise the limit, do less work in one call"),
        ErrorCode::HeapLimit | ErrorCode::ArrayBufferLimit | ErrorCode::MemoryLimit => {
            Some("If you cannot raise the limit, process the data in smaller parts")
        }
        _ => None,
    }
}
