//! The sparse format of a delta's page data, which omits runs of zero words.

use super::DeltaError;
use crate::codec::{Reader, put_number};

/// Encodes page data that arrives in chunks. A run continues across chunks, because decoders allow no room for the
/// lengths of additional runs.
#[derive(Default)]
pub(crate) struct SparseEncoder {
    finished_runs: Vec<u8>,
    /// The number of zero words at the start of the current run.
    zeros: usize,
    /// The non-zero words of the current run.
    words: Vec<[u8; 8]>,
}

impl SparseEncoder {
    /// Reserves `bytes` for the encoded data, which saves copying it as it grows.
    pub fn with_capacity(bytes: usize) -> Self {
        Self {
            finished_runs: Vec::with_capacity(bytes),
            ..Self::default()
        }
    }

    /// Appends a whole number of words.
    pub fn push(&mut self, chunk: &[u8]) {
        let mut rest = chunk.as_chunks::<8>().0;
        while !rest.is_empty() {
            let zeros = leading_zeros(rest);
            if zeros > 0 && !self.words.is_empty() {
                self.finish_run();
            }
            self.zeros += zeros;
            rest = &rest[zeros..];
            let count = rest.iter().take_while(|word| !is_zero(word)).count();
            self.words.extend_from_slice(&rest[..count]);
            rest = &rest[count..];
        }
    }

    /// Returns the encoded data.
    pub fn finish(mut self) -> Vec<u8> {
        if self.zeros > 0 || !self.words.is_empty() {
            self.finish_run();
        }
        self.finished_runs
    }

    /// Returns the `pages_bytes` that were pushed.
    pub fn into_pages(self, pages_bytes: usize) -> Vec<u8> {
        decode_sparse(Reader::new(&self.finish()), pages_bytes)
            .expect("the encoder's output is valid")
    }

    fn finish_run(&mut self) {
        put_number(&mut self.finished_runs, self.zeros as u64);
        put_number(&mut self.finished_runs, self.words.len() as u64);
        self.finished_runs
            .extend_from_slice(self.words.as_flattened());
        self.zeros = 0;
        self.words.clear();
    }
}

/// Counts the leading zero words. Most words are zero, so this tests eight at a time.
fn leading_zeros(words: &[[u8; 8]]) -> usize {
    let blocks = words.as_chunks::<8>().0.iter();
    let bits = |block: &[[u8; 8]; 8]| {
        block
            .iter()
            .fold(0, |bits, word| bits | u64::from_ne_bytes(*word))
    };
    let passed = 8 * blocks.take_while(|block| bits(block) == 0).count();
    let rest = words[passed..].iter();
    passed + rest.take_while(|word| is_zero(word)).count()
}

fn is_zero(word: &[u8; 8]) -> bool {
    u64::from_ne_bytes(*word) == 0
}

/// Decodes the output of a [`SparseEncoder`], which must expand to exactly `pages_bytes` bytes and have no trailing data.
pub(super) fn decode_sparse(reader: Reader<'_>, pages_bytes: usize) -> Result<Vec<u8>, DeltaError> {
    let mut pages = vec![[0; 8]; pages_bytes / 8];
    for_each_run(reader, pages.len(), |start, words| {
        pages[start..start + words.len()].copy_from_slice(words);
    })?;
    Ok(pages.into_flattened())
}

/// Passes `visit` the non-zero words of each run, with the index of the first. The runs must cover exactly `word_count`.
pub(super) fn for_each_run(
    mut reader: Reader<'_>,
    word_count: usize,
    mut visit: impl FnMut(usize, &[[u8; 8]]),
) -> Result<(), DeltaError> {
    let mut position = 0;
    while position < word_count {
        let zeros = reader.number()?;
        let others = reader.number()?;
        let remaining = (word_count - position) as u64;
        if zeros > remaining || others > remaining - zeros || zeros + others == 0 {
            return Err(DeltaError::Compression);
        }
        position += zeros as usize;
        visit(position, reader.take(others as usize * 8)?.as_chunks().0);
        position += others as usize;
    }
    Ok(reader.end()?)
}
