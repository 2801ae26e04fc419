//! Package installation errors. Scripts can see these messages and `session migrate` compares them with the stored
//! history, so their wording must not change.

use std::time::Duration;

use axum::http::StatusCode;
use egress::Failure;

use super::unpack::ArchiveError;

/// The reason that a package could not be installed. Scripts see the full message, so it names a registry by host only.
#[derive(Clone, Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error("no packages are allowed: start the server with --allow-packages")]
    Off,
    #[error(
        "{name} is not among the packages that this server allows ({allowed}): add it to --allow-packages"
    )]
    NotAllowed { name: String, allowed: String },
    #[error("{name:?} is not a valid package name")]
    Name { name: String },
    #[error(
        "{name} is requested as {range:?}, which is not a version, range or tag: git, URL and path dependencies are \
         not supported"
    )]
    Range { name: String, range: String },
    #[error("the server has no registry for {name}: set a default registry with --npm-registry")]
    NoRegistry { name: String },
    #[error(
        "the registry for {name} in --npmrc uses the environment variable {variable}, which is not set: set it and \
         restart the server"
    )]
    UnsetVariable { name: String, variable: String },
    #[error("the registry {host} has no package {package} (404): check its name")]
    NotFound { package: String, host: String },
    #[error("no version of {name} matches {range:?}; the newest are: {newest}")]
    NoVersion {
        name: String,
        range: String,
        newest: String,
    },
    #[error("the registry {host} returned {status} for {package}: {}", remedy(*status))]
    Refused {
        package: String,
        host: String,
        status: StatusCode,
        retry_after: Option<Duration>,
    },
    #[error(
        "the registry {host} returned {status} for {package}{}: the package is blocked or withdrawn, or the token in \
         --npmrc may not read it",
        reason.as_ref().map(|it| format!(" ({it:?})")).unwrap_or_default()
    )]
    Blocked {
        package: String,
        host: String,
        status: StatusCode,
        reason: Option<String>,
    },
    #[error(
        "the download of {package} redirects to {host}, which is not allowed: add the host to --npm-hosts, and also \
         its address if that is private"
    )]
    HostDenied { package: String, host: String },
    #[error("{package} can't be fetched from {host}: {source}")]
    Unreachable {
        package: String,
        host: String,
        source: Failure,
    },
    #[error(
        "the registry {host} took more than {secs} s for {package}: try again, or raise --npm-timeout-secs"
    )]
    Slow {
        package: String,
        host: String,
        secs: u64,
    },
    #[error("the response of the registry {host} for {package} {why}: check --npm-registry")]
    Nonsense {
        package: String,
        host: String,
        why: &'static str,
    },
    #[error(
        "the registry provides no integrity hash for {package}, so it cannot be verified: use another version"
    )]
    NoIntegrity { package: String },
    #[error(
        "the download of {package} does not match its integrity hash {expected}: the registry or a cache has a \
         corrupt or modified copy"
    )]
    Integrity { package: String, expected: String },
    #[error(
        "the registry's copy of {package} does not match {file} ({expected}): check which is correct \
         before you regenerate the file"
    )]
    Locked {
        package: String,
        file: &'static str,
        expected: String,
    },
    #[error(
        "{file} has no valid SHA-512, SHA-384, SHA-256 or SHA-1 hash for {package} ({integrity}): regenerate \
         the file"
    )]
    InvalidLockHash {
        package: String,
        file: &'static str,
        integrity: String,
    },
    #[error(
        "the project's {file} cannot be read, because {cause:.300}: correct or regenerate the file"
    )]
    ProjectFile { file: &'static str, cause: String },
    #[error(
        "the format of the project's {file} is not supported: replace it with the text lock file of a current npm, Yarn, \
         pnpm or Bun, or {INSTALL_IN_A_COMMAND}"
    )]
    LockFormat { file: String },
    #[error(
        "the project overrides {name} with {range:?}, which is not a version, range, tag or alias of a registry: remove \
         the override, or {INSTALL_IN_A_COMMAND}"
    )]
    Override { name: String, range: String },
    #[error("the project's override or resolution cannot be met, because {source}")]
    UnmetOverride { source: Box<Error> },
    #[error(
        "an import cannot apply the project's `{key}` in {file} to {name}: remove that, or {INSTALL_IN_A_COMMAND}"
    )]
    Setting {
        file: &'static str,
        key: &'static str,
        name: String,
    },
    #[error(
        "the project's {file} names another registry for {name} than this server uses: add that registry to --npmrc, \
         remove the line, or add a lock file with the package's hash"
    )]
    OtherRegistry { file: &'static str, name: String },
    #[error("the archive of {package} is refused: {source}")]
    Archive {
        package: String,
        source: ArchiveError,
    },
    #[error("the download of {package} exceeds the package size limit of {mb} MiB")]
    LargeDownload { package: String, mb: u64 },
    #[error("with {package} this run would install more than {mb} MiB: raise --packages-mb")]
    Large { package: String, mb: u64 },
    #[error(
        "a run installs at most {max} packages: import the others in a later run of the session"
    )]
    Many { max: usize },
    #[error("the node cannot write {package} to its disk ({kind}): free some space, and try again")]
    Disk {
        package: String,
        kind: std::io::ErrorKind,
    },
    #[error("the node is stopping: try again")]
    Stopping,
    #[error("{by} depends on {name}, and {source}")]
    Dependency {
        by: String,
        name: String,
        source: Box<Error>,
    },
}

impl Error {
    /// Returns the code that scripts see in `error.cause.code`.
    pub fn code(&self) -> &'static str {
        match self {
            Self::Off => "packages_off",
            Self::NotAllowed { .. } => "package_denied",
            Self::Name { .. }
            | Self::Range { .. }
            | Self::NoRegistry { .. }
            | Self::NotFound { .. }
            | Self::NoVersion { .. } => NOT_FOUND,
            Self::Refused { .. }
            | Self::Blocked { .. }
            | Self::HostDenied { .. }
            | Self::UnsetVariable { .. }
            | Self::Unreachable { .. }
            | Self::Slow { .. }
            | Self::Nonsense { .. }
            | Self::Stopping => "registry_failed",
            Self::NoIntegrity { .. }
            | Self::Integrity { .. }
            | Self::Locked { .. }
            | Self::InvalidLockHash { .. }
            | Self::Archive { .. } => "package_damaged",
            Self::Disk { .. }
            | Self::LargeDownload { .. }
            | Self::Large { .. }
            | Self::Many { .. } => "packages_limit",
            Self::ProjectFile { .. }
            | Self::LockFormat { .. }
            | Self::Override { .. }
            | Self::Setting { .. }
            | Self::OtherRegistry { .. } => "project_unsupported",
            Self::Dependency { source, .. } | Self::UnmetOverride { source } => source.code(),
        }
    }

    /// Whether the package is missing or blocked, which a retry would not change.
    pub fn is_absence(&self) -> bool {
        match self {
            Self::Blocked { .. } | Self::UnsetVariable { .. } => true,
            Self::Dependency { source, .. } | Self::UnmetOverride { source } => source.is_absence(),
            _ => self.code() == NOT_FOUND,
        }
    }

    /// Whether the failure is temporary, so that a retry may succeed.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Refused { status, .. } => {
                status.is_server_error() || *status == StatusCode::TOO_MANY_REQUESTS
            }
            Self::Unreachable { .. } | Self::Slow { .. } => true,
            _ => false,
        }
    }
}

const NOT_FOUND: &str = "package_not_found";
const INSTALL_IN_A_COMMAND: &str = "run the project's package manager in a shell command";

fn remedy(status: StatusCode) -> &'static str {
    match status {
        StatusCode::UNAUTHORIZED => "add a token with read access to the --npmrc file",
        _ => "try again later",
    }
}
