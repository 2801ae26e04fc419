//! Errors of the template service.

use base::cluster_settings::TEMPLATE_TEXT_BYTES_MAX;
use cluster::state::{OWNER_TEMPLATES_MAX, TEMPLATES_MAX};
use common::error_code::{CallerError, ErrorCode};
use common::hint::Hint;

use super::NAME_BYTES_MAX;
use crate::run;
use crate::run::ExecutionError;

/// Why an operation on a template failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// The name is invalid.
    #[error(
        "a template name must be 1 to {NAME_BYTES_MAX} letters, digits, `-`, `_` or `.`, and must not start with `.`"
    )]
    Name,
    /// The description is invalid.
    #[error("a description must be one line of at most {TEMPLATE_TEXT_BYTES_MAX} bytes")]
    Description,
    /// The caller may not write a shared template.
    #[error(
        "only an admin, acting as the owner `admin`, may share a template or change a shared one"
    )]
    Shared,
    /// A run that should build the template failed.
    #[error("run {number} of the template failed: {}", describe(.error))]
    Failed {
        /// The run's number in the template's history.
        number: u64,
        /// The run's error.
        error: Box<ExecutionError>,
    },
    /// A run of the template's history cannot be replayed.
    #[error("run {number} of the template cannot be replayed: {reason}")]
    NotReplayable {
        /// The run's number.
        number: u64,
        /// The cause.
        reason: &'static str,
    },
    /// The heap exceeds the size limit.
    #[error("the template needs {mb} MiB; the limit is {mb_max} MiB")]
    TooLarge {
        /// The heap's memory.
        mb: u64,
        /// The limit.
        mb_max: u64,
    },
    /// The owner or the cluster has too many templates.
    #[error("an owner can have {OWNER_TEMPLATES_MAX} templates, and the cluster {TEMPLATES_MAX}")]
    TooMany,
    /// The template does not have the expected version.
    #[error(
        "the template is not at the expected version: its version is {version} (0 if it does not exist)"
    )]
    Changed {
        /// The current version.
        version: u64,
    },
    /// A run could not start, or a heap or the cluster was unavailable.
    #[error(transparent)]
    Run(#[from] run::Error),
}

fn is_too_large(error: &ExecutionError) -> bool {
    matches!(error.code, ErrorCode::DeltaLimit | ErrorCode::PagesLimit)
}

fn describe(error: &ExecutionError) -> String {
    let line = error.line.map(|line| format!(" (line {line})"));
    let limit = if is_too_large(error) {
        "; a setup's changes are limited by `size-mb` in [templates], and to 256 MiB after compression"
    } else {
        ""
    };
    format!(
        "{}: {}{}{limit}",
        error.name,
        error.message,
        line.unwrap_or_default()
    )
}

impl From<sessions::Error> for Error {
    fn from(error: sessions::Error) -> Self {
        Self::Run(error.into())
    }
}

impl CallerError for Error {
    fn code(&self) -> ErrorCode {
        match self {
            Self::Name | Self::Description => ErrorCode::InvalidRequest,
            Self::Shared => ErrorCode::Forbidden,
            Self::Failed { .. } | Self::NotReplayable { .. } => ErrorCode::TemplateFailed,
            Self::TooLarge { .. } | Self::TooMany => ErrorCode::TemplateLimit,
            Self::Changed { .. } => ErrorCode::TemplateChanged,
            Self::Run(error) => error.code(),
        }
    }

    fn hint(&self) -> Option<Hint> {
        let text = match self {
            Self::Name | Self::Description | Self::Shared => return None,
            Self::Failed { error, .. } if !is_too_large(error) => {
                "no template was changed: correct the code and create the template again"
            }
            Self::NotReplayable { .. } => {
                "the template is unchanged: create it again from its code"
            }
            Self::Failed { .. } | Self::TooLarge { .. } => {
                "keep large data in files; an operator can raise `size-mb` in [templates]"
            }
            Self::TooMany => "delete templates that are no longer used",
            Self::Changed { .. } => "read the template, then decide whether to retry",
            Self::Run(error) => match error.code() {
                ErrorCode::SessionsOff => "templates need a node without --stateless",
                ErrorCode::OutcomeUnknown => "read the template to see whether it was written",
                _ => return error.hint(),
            },
        };
        Some(text.into())
    }

    fn field(&self) -> Option<&'static str> {
        match self {
            Self::Name => Some("name"),
            Self::Description => Some("description"),
            Self::Run(error) => error.field(),
            _ => None,
        }
    }

    fn retry_after_ms(&self) -> Option<u64> {
        match self {
            Self::Run(error) => error.retry_after_ms(),
            _ => None,
        }
    }
}
