//! The form in which a history pack holds a delta: uncompressed streams of tokens.

use super::parts::{self, PART_BYTES};
use super::sparse::for_each_run;
use super::words::{self, PAGE_WORDS, WordDecoder, WordEncoder};
use super::{Delta, DeltaError, DeltaLimits, Envelope, SparseEncoder, pack};
use crate::codec::{Malformed, Reader, put_number};
use crate::ids::{EngineId, StateId};
use crate::layout::PAGE;
use crate::mapping_table::Bounds;

/// The number of streams in a [`TokenDelta`].
pub const TOKEN_STREAMS: usize = words::STREAMS + 1;

/// A larger delta is decoded faster in parallel parts, and gains little from its neighbours in a pack.
const LIMITS: DeltaLimits = DeltaLimits {
    body_bytes_max: 20 << 20,
    pages_max: 4096,
};
/// The mappings are checked against the engine's bounds when the delta is applied.
const BOUNDS: Bounds = Bounds {
    segments: Vec::new(),
    code: 0..0,
    mappings_max: 1 << 14,
};

/// A [`Delta`] as streams that compress well together with those of its neighbours. It depends on no other data.
///
/// The last stream holds, in order:
///
/// 1. The engine id and the parent state id.
/// 2. The number of frames of pages in a version 1 delta, and the number of pages in each. Version 2 has none.
/// 3. The tables, as in the delta's body.
///
/// The other streams hold the page data, as `words.rs` defines.
#[derive(Clone, Copy)]
pub struct TokenDelta<'a>(pub [&'a [u8]; TOKEN_STREAMS]);

/// A delta without its page data, and the number of pages in each of its frames.
struct Outline {
    delta: Delta,
    frame_pages: Vec<u64>,
}

impl<'a> TokenDelta<'a> {
    /// Converts an encoded delta, then decodes the tokens and compares them with it. Returns `None` if the delta is too
    /// large, or not laid out as this crate writes it.
    ///
    /// The caller must have verified the delta, as with [`Delta::has_valid_checksum`], because tokens have no checksum.
    pub fn streams_of(encoded: &[u8]) -> Option<[Vec<u8>; TOKEN_STREAMS]> {
        let (outline, runs) = decompress(encoded)?;
        let pages: Vec<u64> = outline.delta.changed.pages().collect();
        let mut encoder = WordEncoder::new(runs.len() / 8);
        let mut end = 0;
        for_each_run(
            Reader::new(&runs),
            pages.len() * PAGE_WORDS,
            |start, words| {
                encoder.skip((start - end) as u64);
                for (index, word) in (start..).zip(words) {
                    let address =
                        pages[index / PAGE_WORDS] * PAGE as u64 + (index % PAGE_WORDS * 8) as u64;
                    encoder.push(address, u64::from_le_bytes(*word));
                }
                end = start + words.len();
            },
        )
        .ok()?;
        let mut word_streams = encoder.finish().into_iter();
        let streams =
            std::array::from_fn(|_| word_streams.next().unwrap_or_else(|| outline.encode()));

        let tokens = TokenDelta(streams.each_ref().map(Vec::as_slice));
        let decoded = tokens.outline().ok()?;
        let is_same = decoded.delta == outline.delta
            && decoded.frame_pages == outline.frame_pages
            && tokens
                .sparse_pages(&decoded.delta, runs.len())
                .ok()?
                .finish()
                == runs;
        is_same.then_some(streams)
    }

    /// Encodes the delta. The result equals the source of the tokens if the same zstd compressed that.
    ///
    /// # Errors
    /// Fails if a stream is malformed.
    pub fn encode(self) -> Result<Vec<u8>, DeltaError> {
        let Outline { delta, frame_pages } = self.outline()?;
        if frame_pages.is_empty() {
            return Ok(delta.encode_sparse(self.sparse_pages(&delta, 0)?).bytes);
        }
        let mut decoder = self.words();
        let mut pages = delta.changed.pages();
        let mut frames = Vec::new();
        for count in frame_pages {
            let mut part = vec![0; count as usize * PAGE];
            for (contents, page) in part.chunks_mut(PAGE).zip(&mut pages) {
                decoder.apply_page(page, contents)?;
            }
            frames.push(pack(&part));
        }
        decoder.finish()?;
        Ok(delta.encode_parts(frames).bytes)
    }

    /// The size of the changed pages, or 0 if the delta is malformed.
    pub fn memory_bytes(self) -> u64 {
        self.without_pages()
            .map_or(0, |delta| delta.changed.count() * PAGE as u64)
    }

    /// Decodes everything but `xor`.
    pub(crate) fn without_pages(self) -> Result<Delta, DeltaError> {
        Ok(self.outline()?.delta)
    }

    pub(crate) fn words(self) -> WordDecoder<'a> {
        let [streams @ .., _] = self.0;
        WordDecoder::new(streams)
    }

    fn outline(self) -> Result<Outline, DeltaError> {
        Outline::decode(Reader::new(self.0[words::STREAMS]))
    }

    fn sparse_pages(
        self,
        delta: &Delta,
        expected_bytes: usize,
    ) -> Result<SparseEncoder, Malformed> {
        let mut decoder = self.words();
        let mut encoder = SparseEncoder::with_capacity(expected_bytes);
        for page in delta.changed.pages() {
            let mut contents = [0; PAGE];
            decoder.apply_page(page, &mut contents)?;
            encoder.push(&contents);
        }
        decoder.finish()?;
        Ok(encoder)
    }
}

impl Outline {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = [self.delta.engine.0, self.delta.parent.0].concat();
        put_number(&mut bytes, self.frame_pages.len() as u64);
        for count in &self.frame_pages {
            put_number(&mut bytes, *count);
        }
        bytes.extend(self.delta.tables());
        bytes
    }

    fn decode(mut reader: Reader<'_>) -> Result<Self, DeltaError> {
        let engine = EngineId(reader.array()?);
        let parent = StateId(reader.array()?);
        let frame_pages = (0..reader.number()?)
            .map(|_| reader.number())
            .collect::<Result<Vec<_>, _>>()?;
        let delta = Delta::decode_tables(engine, parent, &mut reader, &LIMITS, &BOUNDS)?;
        reader.end()?;
        let part_pages = 1..=(PART_BYTES / PAGE) as u64;
        let is_valid = if frame_pages.is_empty() {
            !delta.is_large()
        } else {
            delta.is_large()
                && frame_pages.iter().all(|count| part_pages.contains(count))
                && frame_pages.iter().sum::<u64>() == delta.changed.count()
        };
        if !is_valid {
            return Err(DeltaError::Compression);
        }
        Ok(Self { delta, frame_pages })
    }
}

/// Returns a delta's outline, and its page data in the sparse format.
fn decompress(encoded: &[u8]) -> Option<(Outline, Vec<u8>)> {
    let mut frame_pages = Vec::new();
    let Some((delta, parts)) = parts::split(encoded, &LIMITS, &BOUNDS) else {
        let envelope = Envelope::open(encoded).ok().filter(Envelope::is_sparse)?;
        let (delta, runs) = envelope.unpack(&LIMITS, &BOUNDS).ok()?;
        return Some((Outline { delta, frame_pages }, runs));
    };
    let mut zstd = Default::default();
    let mut contents = Vec::new();
    let mut runs = SparseEncoder::default();
    for part in parts {
        part.unpack(&mut zstd, &mut contents).ok()?;
        runs.push(&contents);
        frame_pages.push(part.pages.count());
    }
    delta
        .is_large()
        .then(|| (Outline { delta, frame_pages }, runs.finish()))
}

#[cfg(test)]
mod tests;
