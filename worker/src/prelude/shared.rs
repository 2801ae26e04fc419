//! What the prelude's JavaScript and Rust both read and write. With it a run that needs nothing of the prelude calls
//! none of it: every function of JavaScript that is called has some pages written, and a session pays for each.

use std::cell::Cell;

use worker_protocol::{FileTerms, Run};

/// The state of `Math.random` comes first.
const SEED_WORDS: usize = 4;
/// Not 0 when there may be something that a run waits for, or that the next run must not find: a timer, a waiter, an
/// open group, an input. `LEFT` in the prelude's files.
const LEFT: usize = SEED_WORDS;
/// Which secrets the code knows of: a hash of their names. JavaScript does not look at it.
const SECRETS: usize = LEFT + 1;
/// Another number in each run. `RUN` in the prelude's files.
const RUN: usize = SECRETS + 1;
/// What the node does for files in this run: the fields of `FileTerms` by these names.
const WORKSPACE_MB: usize = RUN + 1;
const PACKING: usize = WORKSPACE_MB + 1;
/// Not 0 when files have to be put in order at the end of the run.
const UNTIDY: usize = PACKING + 1;
/// Not 0 in a program: its `request_bytes_max`.
const PROGRAM: usize = UNTIDY + 1;
/// How long the run may take.
const TIMEOUT_MS: usize = PROGRAM + 1;
const WORDS: usize = TIMEOUT_MS + 1;

const WORD: usize = size_of::<i32>();

/// Some words outside V8's heap.
pub struct Shared(v8::SharedRef<v8::BackingStore>);

impl Shared {
    /// Such words, and the typed array through which JavaScript has them.
    pub fn new<'s>(scope: &mut v8::PinScope<'s, '_>) -> (Self, v8::Local<'s, v8::Int32Array>) {
        let buffer = v8::ArrayBuffer::new(scope, WORDS * WORD);
        let words = v8::Int32Array::new(scope, buffer, 0, WORDS).expect("a view of a whole buffer");
        (Self(buffer.get_backing_store()), words)
    }

    /// Begins a run, and `Math.random` anew. All stretches of a program are one run.
    pub fn begin_run(&self, run: &Run) {
        let program = run.program.as_deref();
        if !program.is_some_and(|it| it.resumes) {
            let number = self.word(RUN);
            let number = i32::from_ne_bytes(std::array::from_fn(|at| number[at].get()));
            self.set(RUN, number.wrapping_add(1));
        }
        self.set(PROGRAM, program.map_or(0, |it| it.request_bytes_max as i32));
        let timeout_ms = run.limits.as_ref().map_or(0, |it| it.timeout_ms);
        self.set(TIMEOUT_MS, i32::try_from(timeout_ms).unwrap_or(i32::MAX));
        let mut words = seed_words(&run.seed);
        // All zeros is the one state that never changes.
        words[3] |= i32::from(words == [0; SEED_WORDS]);
        for (index, word) in words.into_iter().enumerate() {
            self.set(index, word);
        }
    }

    /// Says what the node does for files.
    pub fn set_file_terms(&self, terms: Option<&FileTerms>) {
        self.set(WORKSPACE_MB, terms.map_or(0, |it| it.workspace_mb as i32));
        self.set(PACKING, terms.map_or(0, |it| it.packing));
    }

    /// Whether files have to be put in order.
    pub fn is_untidy(&self) -> bool {
        self.word(UNTIDY).iter().any(|byte| byte.get() != 0)
    }

    /// Whether something may be left.
    pub fn is_left(&self) -> bool {
        self.word(LEFT).iter().any(|byte| byte.get() != 0)
    }

    /// Says so, or that nothing is.
    pub fn set_left(&self, is_left: bool) {
        self.set(LEFT, i32::from(is_left));
    }

    /// Whether these are other secrets than the code knows of; it knows of them from then on.
    pub fn are_other_secrets(&self, names: &[String]) -> bool {
        // FNV-1a. It must be the same in each process, and 0 for none.
        let bytes = names.iter().flat_map(|name| name.bytes().chain([0]));
        let hash = bytes.fold(0_u32, |hash, byte| {
            (hash ^ u32::from(byte) ^ 0x9dc5).wrapping_mul(0x0100_0193)
        });
        let hash = (hash as i32).to_ne_bytes();
        let known = self.word(SECRETS);
        let are_other = known
            .iter()
            .zip(hash)
            .any(|(cell, byte)| cell.get() != byte);
        if are_other {
            self.set(SECRETS, i32::from_ne_bytes(hash));
        }
        are_other
    }

    fn word(&self, index: usize) -> &[Cell<u8>] {
        &self.0[index * WORD..][..WORD]
    }

    fn set(&self, index: usize, word: i32) {
        for (cell, byte) in self.word(index).iter().zip(word.to_ne_bytes()) {
            cell.set(byte);
        }
    }
}

/// The state of a generator that `seed` stands for: its halves, folded into one.
fn seed_words(seed: &[u8]) -> [i32; SEED_WORDS] {
    let mut words = [0; SEED_WORDS];
    for (index, byte) in seed.iter().enumerate() {
        words[index / 4 % 4] ^= i32::from(*byte) << (8 * (index % 4));
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_of_a_seed_counts() {
        let mut seen = std::collections::HashSet::from([seed_words(&[0; 32])]);
        for index in 0..32 {
            let mut seed = [0; 32];
            seed[index] = 1 + index as u8;
            assert!(seen.insert(seed_words(&seed)), "{index}");
        }
    }
}
