use std::io;

use process_image::{EngineId, ImageError, ScanError};

use crate::workers::Error;

/// Why a session could not be opened, or had no process to run in.
#[derive(Debug, thiserror::Error)]
pub enum SessionError {
    /// No process could be had.
    #[error(transparent)]
    Workers(#[from] Error),
    /// The image is refused.
    #[error("the image is refused")]
    Image(#[from] ImageError),
    /// The image is one of another engine.
    #[error("the image is one of engine {found}, not of {expected}")]
    Engine {
        /// The image's.
        found: EngineId,
        /// This node's.
        expected: EngineId,
    },
    /// The process could not be read.
    #[error("the process can't be read")]
    Scan(#[from] ScanError),
    /// The memory of its process is not its state. That is a defect of this program.
    #[error("{count} pages differ from the state")]
    Different {
        /// How many.
        count: usize,
    },
    /// The process's table of mappings is refused.
    #[error("the table of mappings is refused")]
    Table(#[source] process_image::TableError),
    /// The process ended, or did not do what it was told, before it was a session.
    #[error("the process did not become the image")]
    Entry(#[source] io::Error),
    /// The session's process is gone: it must be opened again.
    #[error("the session's process is gone")]
    Gone,
}
