//! A delta in either of the forms in which it is stored.

use bytes::Bytes;
use cluster::proto::PackedCommit;
use process_image::fold::{DeltaFolder, FoldError, StateRestorer};
use process_image::{Bounds, Delta, DeltaError, DeltaLimits, StateId, TOKEN_STREAMS, TokenDelta};

/// Limits for decoding a committed delta. The committing node enforced its own, so these only contain corruption.
const LIMITS: DeltaLimits = DeltaLimits {
    body_bytes_max: 8 << 30,
    pages_max: 1 << 21,
};

/// A commit's delta as it is stored.
pub enum StoredDelta {
    /// The delta as it was committed.
    Encoded(Bytes),
    /// The delta split into streams, which compress better in a history pack.
    Tokens {
        /// The streams of tokens.
        streams: Box<[Bytes; TOKEN_STREAMS]>,
        /// The size of the delta when it was committed.
        encoded_bytes: u64,
        /// The size of the memory that the delta changes.
        memory_bytes: u64,
    },
}

impl StoredDelta {
    /// The delta of a commit in a history pack. `encoded_bytes` is its size when it was committed.
    pub fn of_packed(commit: PackedCommit, encoded_bytes: u64) -> Self {
        match Box::<[Bytes; TOKEN_STREAMS]>::try_from(commit.delta_tokens) {
            Ok(streams) => Self::Tokens {
                memory_bytes: tokens(&streams).memory_bytes(),
                streams,
                encoded_bytes,
            },
            Err(_) => Self::Encoded(commit.delta.into()),
        }
    }

    /// The size of the delta when it was committed.
    pub fn encoded_bytes(&self) -> u64 {
        match self {
            Self::Encoded(encoded) => encoded.len() as u64,
            Self::Tokens { encoded_bytes, .. } => *encoded_bytes,
        }
    }

    /// An estimate of the memory that the delta's pages take.
    pub fn memory_bytes(&self) -> u64 {
        match self {
            Self::Encoded(encoded) => Delta::memory_bytes(encoded),
            Self::Tokens { memory_bytes, .. } => *memory_bytes,
        }
    }

    /// Returns the delta as it was committed. Blocks.
    pub fn encode(self) -> Result<Vec<u8>, DeltaError> {
        match self {
            Self::Encoded(encoded) => Ok(encoded.into()),
            Self::Tokens { streams, .. } => tokens(&streams).encode(),
        }
    }

    /// Applies the delta, which leads to `state`. Blocks.
    pub fn fold_into(
        self,
        folder: &mut DeltaFolder<'_>,
        state: StateId,
        bounds: &Bounds,
    ) -> Result<(), FoldError> {
        match self {
            Self::Encoded(encoded) => folder.add(state, Delta::decode(&encoded, &LIMITS, bounds)?),
            Self::Tokens { streams, .. } => folder.add_tokens(state, tokens(&streams)),
        }
    }

    /// Like [`Self::fold_into`], for a state that is written to a file.
    pub fn restore_into<'a>(
        &'a self,
        restorer: &mut StateRestorer<'a>,
        state: StateId,
    ) -> Result<(), FoldError> {
        match self {
            Self::Encoded(encoded) => restorer.add(state, encoded, &LIMITS),
            Self::Tokens { streams, .. } => restorer.add_tokens(state, tokens(streams)),
        }
    }
}

fn tokens(streams: &[Bytes; TOKEN_STREAMS]) -> TokenDelta<'_> {
    TokenDelta(streams.each_ref().map(|stream| &stream[..]))
}
