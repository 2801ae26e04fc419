//! What the file tools share: access to files, the time limit, and errors.

use std::time::{Duration, Instant};

use bytes::Bytes;
use common::util::file_text::{self, is_binary};
use runs::files;
use runs::files::view::{FileView, Inode, ResolvedPath, ViewError, WriteTarget, join};
use runs::workspace::{Failure, Refusal};
use supervisor::{RunLimits, Workers};
use tokio_util::sync::CancellationToken;

use super::ToolOutput;

pub(super) const ROOT: &str = "/workspace";
/// Maximum size of a file that a tool reads.
pub(super) const FILE_BYTES_MAX: u64 = 32 << 20;
/// The directories that a search enters only on request.
pub(super) const SKIPPED_DIRECTORIES: [&str; 3] = ["node_modules", ".git", ".venv"];

/// Why a file tool has no result.
#[derive(Debug)]
pub enum ToolError {
    /// The call failed. The message is for the model.
    Failed(String),
    /// The workspace is unavailable.
    Service(Box<files::Error>),
    /// The agent's loop or the node is stopping.
    Cancelled,
}

impl ToolError {
    pub(super) fn at(path: &str, error: ViewError) -> Self {
        match error {
            ViewError::File(failure) => Self::Failed(describe_failure(path, &failure)),
            ViewError::Service(error) if *error == files::Error::Refused(Refusal::NoFiles) => {
                Self::Failed(error.to_string())
            }
            ViewError::Service(error) => Self::Service(error),
            ViewError::Cancelled => Self::Cancelled,
        }
    }
}

/// Words a failure as Node.js does, which models know.
pub fn describe_failure(path: &str, failure: &Failure) -> String {
    let reason = match failure.code {
        _ if !failure.message.is_empty() => failure.message.as_str(),
        "EACCES" | "EPERM" => "permission denied",
        "EINVAL" => "invalid argument",
        "EISDIR" => "illegal operation on a directory",
        "ELOOP" => "too many symbolic links encountered",
        "ENAMETOOLONG" => "name too long",
        "ENOENT" => "no such file or directory",
        "ENOSPC" => "no space left on device",
        "ENOTDIR" => "not a directory",
        _ => "the operation failed",
    };
    format!("{}: {reason}, open '{path}'", failure.code)
}

pub(super) fn fail<T>(message: impl Into<String>) -> Result<T, ToolError> {
    Err(ToolError::Failed(message.into()))
}

/// Returns `None` for a path that cannot be accessed, so that a search can continue. An outage remains an error.
pub(super) fn if_accessible<T>(result: Result<T, ViewError>) -> Result<Option<T>, ToolError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(ViewError::File(_)) => Ok(None),
        Err(error) => Err(ToolError::at(ROOT, error)),
    }
}

/// The result of a file tool. The text is true only once the write has been performed.
pub struct ToolPlan {
    pub output: ToolOutput,
    pub write: Option<PlannedWrite>,
}

impl From<ToolOutput> for ToolPlan {
    fn from(output: ToolOutput) -> Self {
        Self {
            output,
            write: None,
        }
    }
}

/// The new contents of one file.
pub struct PlannedWrite {
    /// The absolute path as the model named it.
    pub path: String,
    pub target: WriteTarget,
    pub contents: Bytes,
}

/// Ends a computation that takes too long or is no longer wanted.
pub(super) struct TimeLimit {
    started: Instant,
    timeout: Duration,
    cancel: CancellationToken,
}

impl TimeLimit {
    pub fn start(timeout: Duration, cancel: CancellationToken) -> Self {
        Self {
            started: Instant::now(),
            timeout,
            cancel,
        }
    }

    /// Returns the remaining time, or fails if there is none.
    pub fn check(&self) -> Result<Duration, ToolError> {
        if self.cancel.is_cancelled() {
            return Err(ToolError::Cancelled);
        }
        self.timeout
            .checked_sub(self.started.elapsed())
            .ok_or_else(|| self.exceeded())
    }

    pub fn exceeded(&self) -> ToolError {
        let timeout_ms = self.timeout.as_millis();
        ToolError::Failed(format!(
            "The call timed out after {timeout_ms} ms. Make it simpler or narrower."
        ))
    }
}

/// The environment of one call of a file tool. Methods block.
pub struct ToolContext {
    pub view: FileView,
    /// Evaluates the regular expressions that need backtracking.
    pub workers: Workers,
    /// The limits of those evaluations. The timeout applies to the whole call.
    pub limits: RunLimits,
    pub cancel: CancellationToken,
}

impl ToolContext {
    pub(super) fn time_limit(&self) -> TimeLimit {
        TimeLimit::start(self.limits.timeout, self.cancel.clone())
    }

    pub(super) fn resolve(&mut self, path: &str) -> Result<ResolvedPath, ToolError> {
        self.view
            .resolve(path)
            .map_err(|error| ToolError::at(path, error))
    }

    /// Reads a file that is neither binary nor very large.
    pub(super) fn read_text(
        &mut self,
        path: &str,
        file: &ResolvedPath,
    ) -> Result<Vec<u8>, ToolError> {
        require_text(path, self.read_file(path, file)?)
    }

    /// Reads a file that is not very large.
    pub(super) fn read_file(
        &mut self,
        path: &str,
        file: &ResolvedPath,
    ) -> Result<Vec<u8>, ToolError> {
        let name = display(path);
        let bytes = match file.inode {
            Some(Inode::File { bytes }) => bytes,
            Some(_) => {
                return fail(format!(
                    "{name} is not a file. Use glob to list a directory."
                ));
            }
            None => return fail(format!("{name} does not exist. Use glob to find files.")),
        };
        if bytes > FILE_BYTES_MAX {
            return fail(format!(
                "{name} has {bytes} bytes, which is too large. Use run_js."
            ));
        }
        let contents = self.view.read(&file.real, bytes, FILE_BYTES_MAX);
        contents.map_err(|error| ToolError::at(path, error))
    }

    pub(super) fn plan_write(
        &mut self,
        path: String,
        file: &ResolvedPath,
        contents: Vec<u8>,
    ) -> Result<PlannedWrite, ToolError> {
        let target = self
            .view
            .write_target(file)
            .map_err(|error| ToolError::at(&path, error))?;
        Ok(PlannedWrite {
            path,
            target,
            contents: contents.into(),
        })
    }
}

/// Makes a path absolute, whatever the session's current directory is.
pub(super) fn absolute(path: &str) -> String {
    join(ROOT, path)
}

/// Shortens an absolute path for the model.
pub(super) fn display(path: &str) -> &str {
    path.strip_prefix("/workspace/").unwrap_or(path)
}

pub(super) fn require_text(path: &str, contents: Vec<u8>) -> Result<Vec<u8>, ToolError> {
    if is_binary(&contents) {
        return fail(format!(
            "{} is a binary file of {} bytes. Use run_js.",
            display(path),
            contents.len()
        ));
    }
    Ok(contents)
}

/// A file as the model sees it.
#[derive(Default)]
pub(super) struct ShownText {
    /// Without a byte order mark, and with line feeds as line endings.
    pub text: String,
    /// Names an encoding that was guessed.
    pub note: Option<String>,
}

/// A binary file has no text.
pub(super) fn decode(contents: &[u8]) -> ShownText {
    let Some(file) = file_text::decode(contents) else {
        return ShownText::default();
    };
    // Excel on a Mac can end every line with a lone carriage return.
    let ending = if file.text.contains('\n') {
        "\r\n"
    } else {
        "\r"
    };
    ShownText {
        text: file.text.replace(ending, "\n"),
        note: file.note(),
    }
}
