//! Errors of the Python set-up. Callers see the messages, so they contain no paths of the node and no full URLs.

use std::io;

use common::config::PYODIDE_VERSION;

use crate::packages::DownloadError;
use crate::{sessions, templates};

/// Why one attempt to set up Python failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Download(#[from] DownloadError),
    #[error(
        "cannot read {file} in the `runtime` directory of [python] ({kind}); add or repair that file"
    )]
    LocalFile { file: String, kind: io::ErrorKind },
    #[error(
        "Pyodide's {file} is missing or invalid; supply an unmodified copy of Pyodide {PYODIDE_VERSION}"
    )]
    InvalidRuntime { file: &'static str },
    #[error("the runtime is Pyodide {found:.40}; supply version {PYODIDE_VERSION}")]
    RuntimeVersion { found: String },
    #[error(
        "{file} does not match its SHA-256 hash {expected:.64}; replace the corrupt or modified copy at its source"
    )]
    Integrity { file: String, expected: String },
    #[error(
        "Pyodide has no package {wanted}; correct `packages` in [python], or set `index` there"
    )]
    NoIndex { wanted: String },
    #[error(
        "the index has no pure-Python or WebAssembly wheel with a SHA-256 hash for {wanted}; correct `packages` in \
         [python], or pin other versions there"
    )]
    NoWheel { wanted: String },
    #[error("{file} is not a valid wheel; pin another version in `packages` of [python]")]
    InvalidWheel { file: String },
    #[error(
        "{origin} has the unsupported requirement `{text:.200}`; pin another version in `packages` of [python]"
    )]
    Requirement { origin: String, text: String },
    #[error(
        "the Python packages have more than {max} requirements; shorten `packages` in [python]"
    )]
    TooManyRequirements { max: usize },
    #[error(
        "the Python packages exceed {mb} MiB; raise --packages-mb, or shorten `packages` in [python]"
    )]
    TooLarge { mb: u64 },
    #[error("an admin has replaced the template {name}; delete it")]
    Replaced { name: String },
    #[error("the node is stopping")]
    Stopping(#[from] tokio::task::JoinError),
    #[error(transparent)]
    Template(#[from] templates::Error),
    #[error(transparent)]
    Cluster(#[from] sessions::Error),
}
