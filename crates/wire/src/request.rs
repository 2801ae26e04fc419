//! The JSON body of a request to run code, and the validation errors shared by all request bodies.

use std::collections::BTreeMap;
use std::sync::Arc;

use common::caller::{Caller, MalformedOwner};
use common::config::HostError;
use common::error_code::{CallerError, ErrorCode};
use common::util::raw_json;
use common::with_run_options;
use runs::client_tools::{ClientTool, ClientTools, DeclarationError};
use runs::run::{ExecutionRequest, Language, RunOptions, ScriptOptions, ScriptOptionsError};
use runs::workspace::{FileContents, FilePath, RunFileRequest};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sessions::{MalformedHeap, Target};
use utoipa::ToSchema;

with_shared_fields! {
    /// Code to run.
    #[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema, ToSchema)]
    #[serde(deny_unknown_fields)]
    #[schema(example = json!({
        "code": "const { a, b } = input;\nconsole.log('adding');\n({ sum: a + b })",
        "input": {"a": 1, "b": 2},
        "timeout_ms": 5000
    }))]
    pub struct ExecutionRequestBody {
        ..code
        {
            /// The name of the session to run in, created if needed. Its state persists for the next run, on any node.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schema(min_length = 1, max_length = 256)]
            pub session: Option<String>,
        }
        ..starting_state
    } then {
        /// Functions of the client that the code can call as `tools.NAME()`. Requires `Accept: text/event-stream`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schemars(skip)]
        pub tools: Option<Vec<ClientTool>>,
        /// The heap of an earlier run whose recorded replies answer this run's external calls, so that nothing is sent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(min_length = 64, max_length = 64)]
        pub replies_of: Option<String>,
        /// Makes retries safe: repeating a request with the same key returns the stored response. Equivalent to the
        /// `Idempotency-Key` header. In a session, the key is scoped to the session and stored by the cluster.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(min_length = 1, max_length = 255)]
        pub idempotency_key: Option<String>,
    }
}

/// The language of the code.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum LanguageName {
    /// JavaScript, falling back to TypeScript.
    #[default]
    Auto,
    /// JavaScript.
    #[serde(alias = "js")]
    JavaScript,
    /// TypeScript. Types are stripped, not checked.
    #[serde(alias = "ts")]
    TypeScript,
    /// A bash script. Requires `--allow-commands`.
    Bash,
    /// Python. Requires `--python`.
    #[serde(alias = "py")]
    Python,
}

/// A validation error in a request that deserialized successfully.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValidationError {
    /// Two mutually exclusive fields are both set.
    #[error("`{field}` and `{other}` cannot both be set; remove one of them")]
    Both {
        /// The field that the error is reported for.
        field: &'static str,
        /// The conflicting field.
        other: &'static str,
    },
    /// One of two fields is required, but neither is set.
    #[error("`{field}` is missing; set either it or `{other}`")]
    Neither {
        /// The field that the error is reported for.
        field: &'static str,
        /// The alternative field.
        other: &'static str,
    },
    /// A field is set without another field that it depends on.
    #[error("`{field}` requires `{other}`, which is missing")]
    Needs {
        /// The field that is set.
        field: &'static str,
        /// The missing field.
        other: &'static str,
    },
    /// A timestamp is malformed or earlier than 1970.
    #[error("`{field}` must be an RFC 3339 time such as 2026-01-02T03:04:05Z, in 1970 or later")]
    Time {
        /// The field that holds the timestamp.
        field: &'static str,
    },
    /// The deadline is not a valid duration.
    #[error("`deadline`: {0}")]
    Deadline(#[from] common::util::duration::MalformedDuration),
    /// The owner name is malformed.
    #[error("`owner`: {0}")]
    Owner(#[from] MalformedOwner),
    /// The heap id is malformed.
    #[error("`heap`: {0}")]
    Heap(#[from] MalformedHeap),
    /// An entry of `allow_net` is malformed.
    #[error("`allow_net`: {0}")]
    AllowNet(#[from] HostError),
    /// `allow_tools` is malformed.
    #[error("`allow_tools`: {0}")]
    AllowTools(#[from] runs::run::ToolListError),
    /// The declared tools are invalid.
    #[error("`tools`: {0}")]
    Tools(#[from] DeclarationError),
    /// An option of a `bash` run is invalid.
    #[error(transparent)]
    Script(#[from] ScriptOptionsError),
}

impl CallerError for ValidationError {
    fn code(&self) -> ErrorCode {
        ErrorCode::InvalidRequest
    }

    fn field(&self) -> Option<&'static str> {
        Some(match self {
            Self::Both { field, .. }
            | Self::Neither { field, .. }
            | Self::Needs { field, .. }
            | Self::Time { field } => field,
            Self::Heap(_) => "heap",
            Self::Deadline(_) => "deadline",
            Self::Owner(_) => "owner",
            Self::AllowNet(_) => "allow_net",
            Self::AllowTools(_) => "allow_tools",
            Self::Tools(_) => "tools",
            Self::Script(error) => error.field(),
        })
    }
}

/// Parses the session or heap that a request runs in.
///
/// # Errors
/// Fails if both are set, or if the heap id is malformed.
pub fn target(
    caller: &Caller,
    session: Option<String>,
    heap: Option<String>,
) -> Result<Option<Target>, ValidationError> {
    match (session, heap) {
        (Some(_), Some(_)) => Err(ValidationError::Both {
            field: "session",
            other: "heap",
        }),
        (Some(session), None) => Ok(Some(Target::Session(caller.name(&session)))),
        (None, Some(heap)) => Ok(Some(Target::Heap(heap.parse()?))),
        (None, None) => Ok(None),
    }
}

/// Validates the template that a request starts from.
///
/// # Errors
/// Fails if the request also names a heap.
pub fn template(
    name: Option<String>,
    heap: Option<&str>,
) -> Result<Option<String>, ValidationError> {
    match (name, heap) {
        (Some(name), Some(_)) if !name.is_empty() => Err(ValidationError::Both {
            field: "template",
            other: "heap",
        }),
        (name, _) => Ok(name),
    }
}

impl From<Language> for LanguageName {
    fn from(language: Language) -> Self {
        match language {
            Language::Auto => Self::Auto,
            Language::JavaScript => Self::JavaScript,
            Language::TypeScript => Self::TypeScript,
            Language::Bash => Self::Bash,
            Language::Python => Self::Python,
        }
    }
}

impl From<LanguageName> for Language {
    fn from(name: LanguageName) -> Self {
        match name {
            LanguageName::Auto => Self::Auto,
            LanguageName::JavaScript => Self::JavaScript,
            LanguageName::TypeScript => Self::TypeScript,
            LanguageName::Bash => Self::Bash,
            LanguageName::Python => Self::Python,
        }
    }
}

impl ExecutionRequestBody {
    /// Validates the body and converts it into an execution request for `caller`.
    pub fn into_request(self, caller: &Caller) -> Result<ExecutionRequest, ValidationError> {
        if self.session_id.is_some() && self.session.is_none() {
            return Err(ValidationError::Needs {
                field: "session_id",
                other: "session",
            });
        }
        let options = RunOptions::from(&self);
        runs::run::Allowlists::check_tools(self.allow_tools.as_deref())?;
        let has_files = !self.files.is_empty() || !self.return_files.is_empty();
        let files = RunFileRequest {
            inline: self.files,
            returned: self.return_files,
            ..RunFileRequest::default()
        };
        let language = self.language.unwrap_or_default().into();
        let script = ScriptOptions {
            stdin: self.stdin,
            env: self.env.unwrap_or_default(),
            cwd: self.cwd,
            separate_output: self.separate_output.unwrap_or_default(),
            keep_processes: self.keep_processes.unwrap_or_default(),
            agent_id: None,
        };
        Ok(ExecutionRequest {
            files: has_files.then(|| Arc::new(files)),
            code: self.code,
            language,
            script: script.validate(language, self.input.as_deref())?,
            client_tools: ClientTools::validate(self.tools.unwrap_or_default(), language)?,
            input: self.input,
            template: template(self.template, self.heap.as_deref())?,
            target: target(caller, self.session, self.heap)?,
            session_id: self.session_id,
            options,
            replies_of: self.replies_of.map(|heap| heap.parse()).transpose()?,
            idempotency_key: self.idempotency_key,
            ..ExecutionRequest::new(caller)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(json: &str) -> Result<ExecutionRequestBody, serde_json::Error> {
        serde_json::from_str(json)
    }

    #[test]
    fn null_is_valid_input_and_unset_limit() {
        let body = parse(r#"{"code":"1","input":null,"timeout_ms":null}"#).expect("well formed");
        assert_eq!(body.input.as_ref().expect("a value").get(), "null");
        assert_eq!(body.timeout_ms, None);
        assert!(
            parse(r#"{"code":"1"}"#)
                .expect("well formed")
                .input
                .is_none()
        );
    }

    #[test]
    fn unknown_fields_are_refused_by_name() {
        let error = parse(r#"{"code":"1","tiemout_ms":1}"#).expect_err("unknown");
        assert!(error.to_string().contains("tiemout_ms"));
    }
}
