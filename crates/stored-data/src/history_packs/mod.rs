//! History packs: the blobs that hold the deltas, code and replies of older commits. See `DESIGN.md`.

mod backlog;
mod cache;
mod format;
mod packer;
mod sources;
mod stored_delta;
mod writer;

use cluster::node::ProposeError;
use cluster::proto::Reason;
use cluster::state::StoreError;

pub use self::cache::PackCache;
pub use self::format::{decode, encode};
pub use self::packer::Packer;
pub use self::stored_delta::StoredDelta;
pub use self::writer::PackWriter;
use crate::blobs;

/// Why a pack could not be read or written.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error(transparent)]
    Blob(#[from] blobs::Error),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error(transparent)]
    State(#[from] StoreError),
    #[error("the history pack is malformed or lacks the commit")]
    Malformed,
    #[error("the work on the history pack was interrupted")]
    Interrupted,
    #[error("the cluster refused the history pack: {0:?}")]
    Refused(Reason),
}

impl Error {
    /// Whether a read proved that the data is gone. After any other error, a later read may succeed.
    pub fn is_loss(&self) -> bool {
        match self {
            Self::Blob(error) => error.is_loss(),
            Self::Malformed => true,
            Self::Propose(_) | Self::State(_) | Self::Interrupted | Self::Refused(_) => false,
        }
    }
}

/// Runs the CPU-bound part of packing, which no run should wait for.
async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    let result = base::erased::spawn_blocking(|| supervisor::run_in_background(work)).await;
    result.map_err(|_| Error::Interrupted)
}
