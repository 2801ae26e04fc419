//! Frames for console output.

/// A batch of console lines, in the order printed.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Console {
    /// The lines.
    #[prost(message, repeated, tag = "1")]
    pub lines: Vec<ConsoleLine>,
}

/// One call of a console method.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ConsoleLine {
    /// The call's [`ConsoleLevel`].
    #[prost(enumeration = "ConsoleLevel", tag = "1")]
    pub level: i32,
    /// The formatted text, without a trailing newline.
    #[prost(string, tag = "2")]
    pub text: String,
    /// The text is a chunk of standard output or, at the error level, of standard error. It contains its own line
    /// breaks, and may end inside a line.
    #[prost(bool, tag = "3")]
    pub is_chunk: bool,
}

impl ConsoleLine {
    /// A complete line.
    pub fn new(level: ConsoleLevel, text: String) -> Self {
        Self {
            level: level.into(),
            text,
            is_chunk: false,
        }
    }
}

/// The level of a console line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum ConsoleLevel {
    /// `console.log`.
    Log = 0,
    /// `console.debug` and `console.trace`.
    Debug = 1,
    /// `console.info`.
    Info = 2,
    /// `console.warn`.
    Warn = 3,
    /// `console.error` and a failed `console.assert`.
    Error = 4,
}
