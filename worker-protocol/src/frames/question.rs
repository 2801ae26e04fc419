//! What code can't go on without: the bytes of a file, a package. A worker asks one question at a time, and does nothing
//! until it is told.

/// What a question is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Topic {
    /// One that this build does not know.
    Unknown = 0,
    /// Bytes of a pack.
    ReadPack = 1,
    /// Bytes that are to be a pack.
    StorePack = 2,
    /// Something in a directory of the node.
    Mount = 3,
    /// A package of a registry.
    Package = 4,
    /// A program is about to pause: behind the answer the node says nothing to this process.
    Pause = 5,
    /// What an earlier import of a package has come to, if the node has that. Only workers read the request and the bytes.
    Prepared = 6,
    /// The run that makes it asks for that request, and then comes with the bytes. No other run is answered.
    Preparing = 7,
}

/// Code asks, and stands still.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Question {
    /// The [`Topic`].
    #[prost(enumeration = "Topic", tag = "1")]
    pub topic: i32,
    /// What is asked, as JSON; its fields depend on the topic.
    #[prost(string, tag = "2")]
    pub request: String,
    /// What goes with it.
    #[prost(bytes = "vec", tag = "3")]
    pub body: Vec<u8>,
}

/// The answer to a [`Question`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Told {
    /// As JSON. Its field `error` tells why there is nothing else.
    #[prost(string, tag = "1")]
    pub reply: String,
    /// So many bytes follow outside of any frame, so that they can be read to where the code wants them.
    #[prost(uint32, tag = "2")]
    pub bytes_following: u32,
}

/// Whether the node takes contents of files out of a worker's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum Packing {
    /// It takes none.
    Never = 0,
    /// What does not fit: the files end with the run.
    WhenFull = 1,
    /// That, and at the end of the run all that is large: the process is kept.
    AtTheEnd = 2,
}

/// What a run's node does for its files.
#[derive(Clone, PartialEq, prost::Message)]
pub struct FileTerms {
    /// Contents of all files together, in MiB. With 0 nobody answers questions.
    #[prost(uint32, tag = "1")]
    pub workspace_mb: u32,
    /// The [`Packing`].
    #[prost(enumeration = "Packing", tag = "2")]
    pub packing: i32,
    /// What is done to files before the code runs, as JSON.
    #[prost(string, optional, tag = "3")]
    pub changes: Option<String>,
    /// What is to be told of files when it has run, as JSON.
    #[prost(string, optional, tag = "4")]
    pub wanted: Option<String>,
}

/// What a run gives beside its result.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Handed {
    /// What came of [`FileTerms::changes`], as JSON. Where they were refused, no code has run.
    #[prost(string, optional, tag = "1")]
    pub changed: Option<String>,
    /// What [`FileTerms::wanted`] asks for, as JSON.
    #[prost(string, optional, tag = "2")]
    pub found: Option<String>,
    /// The result, where it is the bytes of a picture.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub picture: Option<Vec<u8>>,
}

/// The media type of a picture that begins with these bytes; none for anything else.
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

/// So many bytes tell whether something is a picture.
pub const PICTURE_START_BYTES: usize = 512;
