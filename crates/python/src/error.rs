//! Errors of the set-up and of installations. Callers see the messages, so they contain no paths of the node and no full URLs.

use std::io;
use std::sync::Arc;

use common::config::PYODIDE_VERSION;
use runs::packages::DownloadError;
use runs::templates;
use tokio::task::JoinError;

/// Why Pyodide or a package cannot be obtained.
#[derive(Clone, Debug, thiserror::Error)]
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
        "the registry's copy of Pyodide {PYODIDE_VERSION} is not the published one; correct --npm-registry, or set \
         `runtime` in [python]"
    )]
    RuntimeIntegrity,
    #[error(
        "the index has no pure-Python or WebAssembly wheel with a SHA-256 hash for {wanted}; check the name, or choose \
         another version or package"
    )]
    NoWheel { wanted: String },
    #[error("{wanted} conflicts with version {version:.40}, which {reason}; choose other versions")]
    Conflict {
        wanted: String,
        version: String,
        reason: &'static str,
    },
    #[error(
        "{name:.100} is not allowed; ask the operator to add it to `packages` in [python] (--python-packages)"
    )]
    Denied { name: String },
    #[error(
        "the package {name} has no module {module}; install the right package with `%pip install NAME`"
    )]
    NoModule { name: String, module: String },
    #[error(
        "{file} has the hash sha256:{sha256}, which is not among those given with --hash; if you trust this file, add its \
         hash. A WebAssembly wheel never has the hash of a native one"
    )]
    HashMismatch { file: String, sha256: String },
    #[error(
        "with --hash or --require-hashes, every package needs a hash, but {wanted} lacks one; \
         add it to the requirements"
    )]
    HashMissing { wanted: String },
    #[error("{file} is not a valid wheel; choose another version")]
    InvalidWheel { file: String },
    #[error(
        "{origin} has the unsupported requirement `{text:.200}`; only names, extras and version ranges are supported"
    )]
    Requirement { origin: String, text: String },
    #[error(
        "the Python packages cannot be resolved in {max} steps; request fewer packages, or pin their versions"
    )]
    TooComplex { max: usize },
    #[error("the Python packages exceed {mb} MiB; raise --packages-mb, or request fewer packages")]
    TooLarge { mb: u64 },
    #[error("the node is stopping")]
    Stopping(#[source] Arc<JoinError>),
}

/// Why one attempt to set up Python failed.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error(transparent)]
    Packages(#[from] Error),
    #[error("an admin has replaced the template {name}; delete it")]
    Replaced { name: String },
    #[error(transparent)]
    Template(#[from] templates::Error),
    #[error(transparent)]
    Cluster(#[from] sessions::Error),
}

impl SetupError {
    /// Whether a layer cannot be opened, which a retry would not change.
    pub(crate) fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Cluster(sessions::Error::Damaged { .. })
                | Self::Template(templates::Error::Run(runs::run::Error::Session(
                    sessions::Error::Damaged { .. }
                )))
        )
    }
}

impl Error {
    /// Whether a source lacks the file, which a retry would not change.
    pub(crate) fn is_absence(&self) -> bool {
        match self {
            Self::LocalFile { kind, .. } => *kind == io::ErrorKind::NotFound,
            Self::Download(cause) => cause.is_absence(),
            _ => false,
        }
    }
}

impl From<JoinError> for Error {
    fn from(error: JoinError) -> Self {
        Self::Stopping(Arc::new(error))
    }
}
