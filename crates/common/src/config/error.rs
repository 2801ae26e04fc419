//! Configuration errors.

use std::path::PathBuf;

use super::auth::quotas::QuotasError;
use super::auth::tokens_error::TokensError;
use super::cluster::error::ClusterError;
use super::limits::capacity::InsufficientMemory;
use super::net::error::NetError;

/// An invalid configuration. Messages name the flag even if the value came from the environment or the file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The configuration file cannot be read.
    #[error("cannot read the configuration file {}: {source}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The I/O or text decoding error.
        source: std::io::Error,
    },
    /// The file in a `@FILE` value cannot be read.
    #[error("--{flag}: cannot read {}: {source}; write @@ for a text that starts with @", path.display())]
    TextFile {
        /// The flag.
        flag: &'static str,
        /// The file.
        path: PathBuf,
        /// The I/O or text decoding error.
        source: std::io::Error,
    },
    /// The environment variable of a removed setting is set.
    #[error(transparent)]
    Removed(#[from] crate::removed::RemovedName),
    /// The configuration file is not valid TOML, or contains an invalid value.
    #[error("the configuration file {} is not valid: {source}", path.display())]
    Parse {
        /// The file.
        path: PathBuf,
        /// The location and cause.
        source: Box<toml::de::Error>,
    },
    /// A character that only looks like ASCII makes the configuration file invalid.
    #[error("the configuration file {} is not valid: {cause}", path.display())]
    Lookalike {
        /// The file.
        path: PathBuf,
        /// The character and its line.
        cause: super::sources::lookalike::Lookalike,
    },
    /// A value in the configuration file is refused because of a character that cannot be seen.
    #[error("{}\n{cause}", refusal.to_string().trim_end())]
    HiddenCharacter {
        /// Why the value is refused.
        refusal: Box<Error>,
        /// The character and its line.
        cause: super::sources::lookalike::Lookalike,
    },
    /// A parse error after the file's first mention of a secret. The line is not quoted, because it may contain one.
    #[error(
        "the configuration file {} is not valid: line {line} (not shown, as it may contain a secret): {message}",
        path.display()
    )]
    ParseSecrets {
        /// The file.
        path: PathBuf,
        /// The 1-based line number.
        line: usize,
        /// The cause, without any value from the file.
        message: String,
    },
    /// The configuration file contains an unknown key.
    #[error("the configuration file {} has an unknown key `{key}` on line {line}: {advice}", path.display())]
    UnknownKey {
        /// The file.
        path: PathBuf,
        /// The 1-based line number.
        line: usize,
        /// The key as written.
        key: String,
        /// The closest valid key, or another way to fix the error.
        advice: String,
    },
    /// A number is outside its allowed range.
    #[error("--{flag} is {value}, but must be from {min} to {max} {unit}")]
    OutOfRange {
        /// The flag.
        flag: &'static str,
        /// The configured value.
        value: u64,
        /// The minimum allowed value.
        min: u64,
        /// The maximum allowed value.
        max: u64,
        /// The unit of the values.
        unit: &'static str,
    },
    /// A setting exceeds another setting that limits it.
    #[error("--{flag} is {value}, more than --{other}, which is {bound} {unit}: {advice}")]
    Over {
        /// The flag that is too large.
        flag: &'static str,
        /// The configured value.
        value: u64,
        /// The flag that sets the limit.
        other: &'static str,
        /// The limit.
        bound: u64,
        /// The unit of the values.
        unit: &'static str,
        /// How to fix the error.
        advice: &'static str,
    },
    /// Both listeners use the same port.
    #[error("--http-port and --sse-port are both {port}: use different ports")]
    SamePort {
        /// The port.
        port: u16,
    },
    /// A setting requires another setting that is missing.
    #[error("--{flag} needs --{other}")]
    Needs {
        /// The flag.
        flag: &'static str,
        /// The missing flag.
        other: &'static str,
    },
    /// Two settings conflict.
    #[error("--{flag} cannot be combined with --{other}: {advice}")]
    Against {
        /// The first flag.
        flag: &'static str,
        /// The conflicting flag.
        other: &'static str,
        /// The reason or the remedy.
        advice: &'static str,
    },
    /// A list contains an empty entry.
    #[error("--{flag} has an empty entry: separate entries with single commas")]
    EmptyEntry {
        /// The flag.
        flag: &'static str,
    },
    /// An entry of `--mcp-tools` matches no tool.
    #[error("--mcp-tools entry {wanted:?} matches no tool; the available tools are {tools}")]
    NoSuchTool {
        /// The entry.
        wanted: String,
        /// The names of all tools.
        tools: String,
    },
    /// A key in the configuration file needs a list, but has another kind of value.
    #[error("the value on line {line} of {} must be a list, such as [\"a\", \"b\"]", path.display())]
    NotAList {
        /// The configuration file.
        path: PathBuf,
        /// The line of the value, starting at 1.
        line: usize,
    },
    /// The directory of a `--mount` entry does not exist.
    #[error(
        "--mount {given:?}: there is no such directory: {}; a relative path starts at the working directory, and `~` \
         is not expanded",
        tried.display()
    )]
    MountDirectory {
        /// The entry.
        given: String,
        /// The absolute path that the entry names.
        tried: PathBuf,
    },
    /// An entry of `--mount` is invalid.
    #[error("--mount {given:?}: {why}; use NAME=DIRECTORY, or NAME=DIRECTORY:rw for write access")]
    Mount {
        /// The entry.
        given: String,
        /// Why the entry is invalid.
        why: &'static str,
    },
    /// The trace collector's URL is invalid.
    #[error(
        "--otlp-endpoint {given:?} is not valid: use an http:// URL with the collector's gRPC port"
    )]
    OtlpEndpoint {
        /// The configured value.
        given: String,
    },
    /// The node would be open to strangers.
    #[error(transparent)]
    Exposure(#[from] super::ExposureError),
    /// An invalid `[agents]` table.
    #[error(transparent)]
    Agents(#[from] super::AgentsError),
    /// A key of `[agents.readers]` misses the project that it was probably written for.
    #[error(
        "[agents.readers] restricts {name:?}, which is no project but resembles {project:?}: correct the name, or list \
         that project too"
    )]
    MisspelledProject {
        /// The key.
        name: String,
        /// The project.
        project: String,
    },
    /// An invalid `[history]` table.
    #[error(transparent)]
    History(#[from] super::HistoryError),
    /// The template settings are invalid.
    #[error(transparent)]
    Templates(#[from] super::TemplatesError),
    /// Invalid quota settings.
    #[error(transparent)]
    Quotas(#[from] QuotasError),
    /// Invalid token settings.
    #[error(transparent)]
    Tokens(#[from] TokensError),
    /// Invalid network rules or secrets.
    #[error(transparent)]
    Net(#[from] NetError),
    /// Invalid settings for MCP servers or their tools.
    #[error(transparent)]
    Tools(#[from] super::ToolsError),
    /// Invalid package settings.
    #[error(transparent)]
    Packages(#[from] super::PackagesError),
    /// Invalid Python settings.
    #[error(transparent)]
    Python(#[from] super::PythonError),
    /// Invalid settings for shell commands.
    #[error(transparent)]
    Commands(#[from] super::CommandsError),
    /// Invalid cluster settings.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The configured number of concurrent runs does not fit in memory.
    #[error(transparent)]
    DoesNotFit(#[from] InsufficientMemory),
}
