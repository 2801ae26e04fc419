//! Encodes the non-zero words of a delta's page data as tokens, which zstd compresses far better than the words.
//!
//! Most words lie in new pages, where the XOR with the parent is the word itself. Objects of one shape follow each other
//! there, so a word can usually be predicted from the last word that came after the same two kinds of words. The model
//! needs nothing but the delta. It is a stored format, so every constant and rule in this file is final.

use crate::codec::{Malformed, Reader, put_number};
use crate::layout::PAGE;

// The streams. Each holds one kind of data, so that each gets its own entropy tables.
const LITERALS: usize = 0;
const SHORT_LITERALS: usize = 1;
const TOKENS: usize = 2;
const GAPS: usize = 3;
const DISTANCES: usize = 4;
const INTEGERS: usize = 5;
pub const STREAMS: usize = 6;

/// The word equals the predicted one.
const SAME: u8 = 0;
/// The word is as far from its own address as the predicted one was.
const SAME_OFFSET: u8 = 1;
/// The word continues an arithmetic sequence.
const SAME_STEP: u8 = 2;
/// This token and the next two select one of [`Model::origins`], and take a signed distance in words.
const NEAR: u8 = 3;
/// The word is a pointer, whose offset in the region is among the distances.
const POINTER: u8 = 6;
/// The word's lower half is zero, as in V8's small integers.
const INTEGER: u8 = 7;
const LITERAL: u8 = 8;
/// This token and the next three stand for a literal of one to four bytes.
const SHORT_LITERAL: u8 = 9;
/// Zero words, whose number is among the gaps.
const LONG_GAP: u8 = 13;
/// The low four bits of these 16 tokens, and the next byte, select a pointer that has occurred before.
const KNOWN: u8 = 16;
/// This token and all higher ones stand for one or more zero words.
const GAP: u8 = 32;

const REGION_START: u64 = 1 << 44;
const REGION_BYTES: u64 = 1 << 43;
const HASH_BITS: u32 = 12;
/// The largest encoded distance that takes one byte.
const SHORT_DISTANCE_MAX: u64 = 127;
pub const PAGE_WORDS: usize = PAGE / 8;

/// The last word in one context.
#[derive(Clone, Copy, Default)]
struct Prediction {
    word: u64,
    /// Its difference from the word that it replaced.
    step: u64,
    /// Its difference from its address.
    offset: u64,
}

/// What both the encoder and the decoder know from the earlier words.
struct Model {
    predictions: Box<[Prediction; 1 << HASH_BITS]>,
    pointers: Box<[u64; 1 << HASH_BITS]>,
    newest_pointer: u64,
    previous_kind: usize,
    context: usize,
}

impl Model {
    fn new() -> Self {
        Self {
            predictions: Box::new([Prediction::default(); _]),
            pointers: Box::new([0; _]),
            newest_pointer: 0,
            previous_kind: 0,
            context: 0,
        }
    }

    /// The values that a new pointer is likely to be close to. V8's pointers have their lowest bit set.
    fn origins(&self, address: u64) -> [u64; 3] {
        [
            address | 1,
            self.predictions[self.context].word,
            self.newest_pointer,
        ]
    }

    #[inline(always)]
    fn learn(&mut self, address: u64, word: u64, token: u8) {
        let prediction = &mut self.predictions[self.context];
        *prediction = Prediction {
            word,
            step: word.wrapping_sub(prediction.word),
            offset: word.wrapping_sub(address),
        };
        // A recurring pointer, such as an object's map, is a kind of its own.
        let kind = if !is_pointer(word) {
            2 + usize::from(word as u32 != 0)
        } else if self.pointers[hash(word)] != word {
            self.pointers[hash(word)] = word;
            self.newest_pointer = word;
            1
        } else if matches!(token, SAME_OFFSET | SAME_STEP) {
            1
        } else {
            hash(word)
        };
        self.context = hash((self.previous_kind << HASH_BITS | kind) as u64);
        self.previous_kind = kind;
    }
}

fn is_pointer(word: u64) -> bool {
    word.wrapping_sub(REGION_START) < REGION_BYTES
}

fn hash(value: u64) -> usize {
    (value.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - HASH_BITS)) as usize
}

/// The distance in whole words, with its sign in the lowest bit.
fn distance(origin: u64, word: u64) -> Option<u64> {
    let bytes = word.wrapping_sub(origin).cast_signed();
    (bytes % 8 == 0).then_some((bytes >> 2 ^ bytes >> 63).cast_unsigned())
}

fn at_distance(origin: u64, distance: u64) -> u64 {
    let words = distance >> 1 ^ (distance & 1).wrapping_neg();
    origin.wrapping_add(words << 3)
}

/// Writes the streams of one delta.
pub struct WordEncoder {
    model: Model,
    streams: [Vec<u8>; STREAMS],
}

impl WordEncoder {
    /// Reserves the room that the streams of about `word_count` words usually need.
    pub fn new(word_count: usize) -> Self {
        Self {
            model: Model::new(),
            streams: std::array::from_fn(|_| Vec::with_capacity(2 * word_count)),
        }
    }

    /// Appends `count` zero words.
    pub fn skip(&mut self, count: u64) {
        if count > u64::from(u8::MAX - GAP) {
            self.streams[TOKENS].push(LONG_GAP);
            put_number(&mut self.streams[GAPS], count);
        } else if count > 0 {
            self.streams[TOKENS].push(GAP + count as u8 - 1);
        }
    }

    /// Appends the word at `address`.
    #[inline]
    pub fn push(&mut self, address: u64, word: u64) {
        let prediction = self.model.predictions[self.model.context];
        let token = if word == prediction.word {
            SAME
        } else if is_pointer(word) && word == address.wrapping_add(prediction.offset) {
            SAME_OFFSET
        } else if word == prediction.word.wrapping_add(prediction.step) {
            SAME_STEP
        } else if !is_pointer(word) {
            self.put_value(word)
        } else if self.model.pointers[hash(word)] == word {
            KNOWN + (hash(word) >> 8) as u8
        } else {
            self.put_pointer(address, word)
        };
        self.streams[TOKENS].push(token);
        if token >= KNOWN {
            self.streams[TOKENS].push(hash(word) as u8);
        }
        self.model.learn(address, word, token);
    }

    fn put_value(&mut self, word: u64) -> u8 {
        if word as u32 == 0 {
            put_number(&mut self.streams[INTEGERS], word >> 32);
            INTEGER
        } else if word >> 32 == 0 {
            let last_byte = word.ilog2() as usize / 8;
            self.streams[SHORT_LITERALS].extend_from_slice(&word.to_le_bytes()[..=last_byte]);
            SHORT_LITERAL + last_byte as u8
        } else {
            self.streams[LITERALS].extend_from_slice(&word.to_le_bytes());
            LITERAL
        }
    }

    fn put_pointer(&mut self, address: u64, word: u64) -> u8 {
        let mut token = POINTER;
        let mut shortest = word - REGION_START;
        for (candidate, origin) in (NEAR..).zip(self.model.origins(address)) {
            if shortest > SHORT_DISTANCE_MAX
                && let Some(distance) = distance(origin, word)
                && distance < shortest
            {
                token = candidate;
                shortest = distance;
            }
        }
        put_number(&mut self.streams[DISTANCES], shortest);
        token
    }

    pub fn finish(self) -> [Vec<u8>; STREAMS] {
        self.streams
    }
}

/// Reads the streams of one delta, a page at a time.
pub struct WordDecoder<'a> {
    model: Model,
    streams: [Reader<'a>; STREAMS],
    /// The index of the next word, counted from the start of the next page.
    position: usize,
}

impl<'a> WordDecoder<'a> {
    pub fn new(streams: [&'a [u8]; STREAMS]) -> Self {
        Self {
            model: Model::new(),
            streams: streams.map(Reader::new),
            position: 0,
        }
    }

    /// XORs the delta's next page, whose number is `page`, into `contents`.
    pub fn apply_page(&mut self, page: u64, contents: &mut [u8]) -> Result<(), Malformed> {
        let words = &mut contents.as_chunks_mut::<8>().0[..PAGE_WORDS];
        let mut position = self.position;
        while let Some(target) = words.get_mut(position) {
            let count = match self.streams[TOKENS].array()? {
                [LONG_GAP] => self.streams[GAPS].number()? as usize,
                [token @ GAP..=u8::MAX] => usize::from(token - GAP) + 1,
                [token] => {
                    let address = page * PAGE as u64 + position as u64 * 8;
                    let word = self.word(address, token)?;
                    self.model.learn(address, word, token);
                    *target = (u64::from_le_bytes(*target) ^ word).to_le_bytes();
                    1
                }
            };
            position = position.saturating_add(count);
        }
        self.position = position - PAGE_WORDS;
        Ok(())
    }

    #[inline(always)]
    fn word(&mut self, address: u64, token: u8) -> Result<u64, Malformed> {
        let prediction = self.model.predictions[self.model.context];
        Ok(match token {
            SAME => prediction.word,
            SAME_OFFSET => address.wrapping_add(prediction.offset),
            SAME_STEP => prediction.word.wrapping_add(prediction.step),
            NEAR..POINTER => {
                let origin = self.model.origins(address)[usize::from(token - NEAR)];
                at_distance(origin, self.streams[DISTANCES].number()?)
            }
            POINTER => REGION_START.wrapping_add(self.streams[DISTANCES].number()?),
            INTEGER => self.streams[INTEGERS].number()? << 32,
            LITERAL => u64::from_le_bytes(self.streams[LITERALS].array()?),
            SHORT_LITERAL..LONG_GAP => {
                let bytes =
                    self.streams[SHORT_LITERALS].take(usize::from(token - SHORT_LITERAL) + 1)?;
                bytes
                    .iter()
                    .rfold(0, |word, byte| word << 8 | u64::from(*byte))
            }
            KNOWN..GAP => {
                let [low] = self.streams[TOKENS].array()?;
                self.model.pointers[usize::from(token - KNOWN) << 8 | usize::from(low)]
            }
            _ => return Err(Malformed::Number),
        })
    }

    /// Checks that the streams end with the last page.
    pub fn finish(self) -> Result<(), Malformed> {
        if self.position > 0 {
            let bytes = self.position.saturating_mul(8);
            return Err(Malformed::Trailing { bytes });
        }
        self.streams.into_iter().try_for_each(Reader::end)
    }
}
