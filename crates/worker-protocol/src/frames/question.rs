//! Frames for blocking calls, such as reading a file or loading a package. A worker makes one blocking call at a time
//! and does nothing else until the response arrives.

/// The kind of a blocking call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Topic {
    /// A topic that this build does not know.
    Unknown = 0,
    /// Read bytes from a pack.
    ReadPack = 1,
    /// Store bytes as a pack.
    StorePack = 2,
    /// Access a mounted directory on the node.
    Mount = 3,
    /// Load a package from a registry.
    Package = 4,
    /// A durable program is about to pause. After the response, the node sends nothing more to this process.
    Pause = 5,
    /// Fetch the cached result of an earlier package import, if any. The request and bytes are opaque to the node.
    Prepared = 6,
    /// Used by the run that prepares an import or compiles a wheel: first to get the request, then to submit the bytes.
    /// The node rejects this topic from any other run.
    Preparing = 7,
    /// List the tools of other MCP servers.
    Tools = 8,
    /// Start, feed, poll or kill a command.
    Command = 9,
    /// Load the Python interpreter, or list or load its packages.
    Python = 10,
    /// Look up a TCP destination, or resume, leave or close the heap's connections.
    Tcp = 11,
    /// Compute an HMAC with a secret, or compare a value with it.
    Secret = 12,
}

/// A blocking call from the code to the node.
#[derive(Clone, PartialEq, prost::Message)]
pub struct BlockingCall {
    /// The [`Topic`].
    #[prost(enumeration = "Topic", tag = "1")]
    pub topic: i32,
    /// The request as JSON. Its fields depend on the topic.
    #[prost(string, tag = "2")]
    pub request: String,
    /// The request body.
    #[prost(bytes = "vec", tag = "3")]
    pub body: Vec<u8>,
    /// The [`super::Origin`].
    #[prost(enumeration = "super::Origin", tag = "4")]
    pub origin: i32,
}

/// The response to a [`BlockingCall`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct BlockingReply {
    /// The response as JSON. On failure it has only an `error` field.
    #[prost(string, tag = "1")]
    pub reply: String,
    /// The number of unframed bytes that follow, which the worker can read directly into their destination.
    #[prost(uint32, tag = "2")]
    pub bytes_following: u32,
}

/// When the worker moves file contents out of its memory into packs on the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Packing {
    /// Never.
    Never = 0,
    /// Only when they do not fit in memory. Used when the files are discarded after the run.
    WhenFull = 1,
    /// When they do not fit, and for all large contents at the end of the run. Used when the process is kept.
    AtTheEnd = 2,
}

/// The file settings of a run.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RunFileSettings {
    /// Maximum total size of all files, in MiB. 0 means that the node does not serve blocking calls.
    #[prost(uint32, tag = "1")]
    pub workspace_mb: u32,
    /// The [`Packing`].
    #[prost(enumeration = "Packing", tag = "2")]
    pub packing: i32,
    /// File changes to apply before the code runs, as JSON.
    #[prost(string, optional, tag = "3")]
    pub changes: Option<String>,
    /// A query about the files to answer after the code has run, as JSON.
    #[prost(string, optional, tag = "4")]
    pub wanted: Option<String>,
    /// Whether the files are discarded after the run, so that the worker should fill [`RunAttachments::discarded`].
    #[prost(bool, tag = "5")]
    pub is_temporary: bool,
}

/// Additional outputs of a run besides its result.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RunAttachments {
    /// The outcome of [`RunFileSettings::changes`], as JSON. If the changes were rejected, no code has run.
    #[prost(string, optional, tag = "1")]
    pub changed: Option<String>,
    /// The answer to [`RunFileSettings::wanted`], as JSON.
    #[prost(string, optional, tag = "2")]
    pub found: Option<String>,
    /// The result's bytes, if the result is an image.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub picture: Option<Vec<u8>>,
    /// The result, if it is a `File`.
    #[prost(message, optional, tag = "4")]
    pub file: Option<ResultFile>,
    /// The first few paths of the files that the code wrote and that [`RunFileSettings::wanted`] does not cover.
    #[prost(string, repeated, tag = "5")]
    pub discarded: Vec<String>,
    /// How [`super::Run::shell_script`] ended, as JSON. An engine without commands leaves it unset.
    #[prost(string, optional, tag = "6")]
    pub script_outcome: Option<String>,
    /// The images inside a result that is an array or an object.
    #[prost(bytes = "vec", repeated, tag = "7")]
    pub nested_pictures: Vec<Vec<u8>>,
    /// The number of further such images, which exceed a limit.
    #[prost(uint32, tag = "8")]
    pub omitted_pictures: u32,
    /// The images that [`Self::picture`] combines, if a Python run has shown several.
    #[prost(bytes = "vec", repeated, tag = "9")]
    pub figures: Vec<Vec<u8>>,
    /// The first few files that the code created or changed, and the number of the others, as JSON.
    #[prost(string, optional, tag = "10")]
    pub written: Option<String>,
}

/// A `File` that is the result of a run.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ResultFile {
    /// The file's `name`.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The file's `type`, which may be empty.
    #[prost(string, tag = "2")]
    pub media_type: String,
    /// The file's `size`.
    #[prost(uint64, tag = "3")]
    pub size_bytes: u64,
    /// The contents, unless they exceed the run's result limit.
    #[prost(bytes = "vec", optional, tag = "4")]
    pub contents: Option<Vec<u8>>,
}

/// Detects an image's media type from its leading bytes. Returns `None` for other data.
pub fn picture_type(bytes: &[u8]) -> Option<&'static str> {
    let start = &bytes[..bytes.len().min(PICTURE_START_BYTES)];
    let is_svg = || {
        let text = start.trim_ascii_start();
        text.starts_with(b"<svg")
            || (text.starts_with(b"<?xml") && text.windows(4).any(|part| part == b"<svg"))
    };
    match start {
        [0x89, b'P', b'N', b'G', b'\r', b'\n', 0x1a, b'\n', ..] => Some("image/png"),
        [0xff, 0xd8, 0xff, ..] => Some("image/jpeg"),
        [b'G', b'I', b'F', b'8', b'7' | b'9', b'a', ..] => Some("image/gif"),
        _ if start.starts_with(b"RIFF") && start.get(8..12) == Some(b"WEBP") => Some("image/webp"),
        _ => is_svg().then_some("image/svg+xml"),
    }
}

/// Maximum number of images that one run returns.
pub const PICTURES_MAX: usize = 8;
/// The number of leading bytes that [`picture_type`] examines.
pub const PICTURE_START_BYTES: usize = 512;
