//! The options of a `bash` run. One of them, `separate_output`, applies to every language.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::protocol::Events;
use crate::run::reply::StoredReply;
use crate::run::transcript::streams::SeparateStreams;
use crate::run::types::Language;
use crate::workspace::FileContents;

/// Maximum total size of `env`, which is the kernel's limit on one variable.
const ENV_BYTES_MAX: usize = 128 << 10;
const CWD_BYTES_MAX: usize = 4095;

/// The options of a `bash` run. Workers read them, and commits and tasks store them, so serialized names must not change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ScriptOptions {
    /// The script's standard input.
    pub stdin: Option<FileContents>,
    /// Variables that are exported for this run only.
    pub env: BTreeMap<String, String>,
    /// The working directory of this run only, absolute or relative to `/workspace`.
    pub cwd: Option<String>,
    /// Whether the reply has standard output and standard error separately. It applies to every language.
    pub separate_output: bool,
    /// Whether the processes that the script leaves behind continue.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_processes: bool,
    /// With `keep_processes`, the agent whose end also ends the processes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub agent_id: Option<String>,
}

/// The options of a `bash` run are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScriptOptionsError {
    /// The named option is set for another language.
    #[error("`{0}` applies only to the language `bash`")]
    Language(&'static str),
    /// A task in another language asks for separate streams, which the steps of a durable program do not store.
    #[error(
        "in a task, `separate_output` applies only to the language `bash`; use a run, or write to files"
    )]
    SeparateOutputInTask,
    /// A script has `input`, which it could not read.
    #[error("a `bash` script cannot read `input`; pass the value in `stdin`, `env` or a file")]
    Input,
    /// The named variable is invalid.
    #[error(
        "`env` has the invalid variable {0:?}: a name must not be empty or contain `=`, and NUL is not allowed"
    )]
    Variable(String),
    /// The variables are too large.
    #[error("`env` exceeds {ENV_BYTES_MAX} bytes; pass large values in `stdin` or in a file")]
    EnvTooLarge,
    /// The working directory is not a path.
    #[error("`cwd` must be a path of 1 to {CWD_BYTES_MAX} bytes without NUL")]
    Directory,
}

impl ScriptOptionsError {
    /// The invalid request field.
    pub fn field(&self) -> &'static str {
        match self {
            Self::Language(field) => field,
            Self::Variable(_) | Self::EnvTooLarge => "env",
            Self::Directory => "cwd",
            Self::Input => "input",
            Self::SeparateOutputInTask => "separate_output",
        }
    }
}

impl ScriptOptions {
    /// Validates the options of a request. Returns `None` if none is set.
    ///
    /// # Errors
    /// An option is invalid, or does not apply to the language.
    pub fn validate(
        self,
        language: Language,
        input: Option<&RawValue>,
    ) -> Result<Option<Arc<Self>>, ScriptOptionsError> {
        if language == Language::Bash && input.is_some_and(|json| json.get() != "null") {
            return Err(ScriptOptionsError::Input);
        }
        if self == Self::default() {
            return Ok(None);
        }
        let bash_fields = [
            ("stdin", self.stdin.is_some()),
            ("env", !self.env.is_empty()),
            ("cwd", self.cwd.is_some()),
            ("keep_processes", self.keep_processes),
        ];
        if language != Language::Bash
            && let Some((field, _)) = bash_fields.into_iter().find(|(_, is_set)| *is_set)
        {
            return Err(ScriptOptionsError::Language(field));
        }
        if self.env_bytes() > ENV_BYTES_MAX {
            return Err(ScriptOptionsError::EnvTooLarge);
        }
        for (name, value) in &self.env {
            if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
                return Err(ScriptOptionsError::Variable(name.clone()));
            }
        }
        if let Some(cwd) = &self.cwd
            && (cwd.is_empty() || cwd.len() > CWD_BYTES_MAX || cwd.contains('\0'))
        {
            return Err(ScriptOptionsError::Directory);
        }
        Ok(Some(Arc::new(self)))
    }

    /// Approximate size in memory.
    pub(in crate::run) fn bytes(&self) -> usize {
        self.stdin_bytes().len() + self.env_bytes()
    }

    /// The options that a worker and a replay need. The node itself writes the input to the command.
    pub(in crate::run) fn without_stdin(&self) -> Self {
        Self {
            stdin: None,
            env: self.env.clone(),
            cwd: self.cwd.clone(),
            separate_output: self.separate_output,
            keep_processes: self.keep_processes,
            agent_id: None,
        }
    }

    fn stdin_bytes(&self) -> &[u8] {
        self.stdin
            .as_ref()
            .map(FileContents::as_bytes)
            .unwrap_or_default()
    }

    fn env_bytes(&self) -> usize {
        self.env
            .iter()
            .map(|(name, value)| name.len() + value.len() + 2)
            .sum()
    }
}

/// A `bash` run with options.
pub(super) struct ScriptRun {
    pub options: Arc<ScriptOptions>,
    /// Whether the worker has asked for the options. An older engine would ignore them.
    pub is_acknowledged: bool,
    streams: SeparateStreams,
}

impl ScriptRun {
    pub fn new(options: Arc<ScriptOptions>, stream_bytes_max: u64) -> Self {
        Self {
            options,
            is_acknowledged: false,
            streams: SeparateStreams::new(stream_bytes_max),
        }
    }

    /// Returns the options for the worker.
    pub fn acknowledge(&mut self) -> ScriptOptions {
        self.is_acknowledged = true;
        self.options.without_stdin()
    }

    pub fn stdin(&self) -> Bytes {
        Bytes::copy_from_slice(self.options.stdin_bytes())
    }

    pub fn capture(&mut self, events: &Events) {
        if !self.options.separate_output {
            return;
        }
        let mut rest = events.bytes.clone();
        for &(fd, length) in &events.output {
            let chunk = rest.split_to(length);
            match fd {
                1 => self.streams.stdout.push(&chunk),
                2 => self.streams.stderr.push(&chunk),
                _ => {}
            }
        }
    }

    /// Adds the streams to the run's reply, if the request asked for them and the script has started.
    pub fn attach_streams(self, reply: &mut StoredReply) {
        if self.options.separate_output && self.is_acknowledged {
            self.streams.attach(reply);
        }
    }
}
