//! State shared between the prelude's JavaScript and Rust. It lets simple runs avoid calling into the prelude at all.
//! Every JavaScript call dirties some pages, and each dirty page adds to a session's delta.

use std::cell::Cell;

use worker_protocol::{Run, RunFileSettings};

/// The first words hold the state of `Math.random`.
const SEED_WORDS: usize = 4;
/// Non-zero if there may be state that a run must wait for or that the next run must not see: a timer, a waiter, an
/// open console group or an input. Named `LEFT` in the prelude's files.
const LEFT: usize = SEED_WORDS;
/// A hash of the secret names that are in `process.env`. JavaScript does not read it.
const SECRETS: usize = LEFT + 1;
/// A counter that changes with each run. Named `RUN` in the prelude's files.
const RUN: usize = SECRETS + 1;
/// This word and the next hold the `RunFileSettings` fields of the same names for the current run.
const WORKSPACE_MB: usize = RUN + 1;
const PACKING: usize = WORKSPACE_MB + 1;
/// Non-zero if the files need cleanup at the end of the run.
const UNTIDY: usize = PACKING + 1;
/// A durable program's `request_bytes_max`, or 0 in an ordinary run.
const PROGRAM: usize = UNTIDY + 1;
/// The run's timeout.
const TIMEOUT_MS: usize = PROGRAM + 1;
/// The [`LoopFlag`]s, which only JavaScript writes.
const LOOP_FLAGS: usize = TIMEOUT_MS + 1;
/// A hash of the optional features that the prelude knows of. JavaScript does not read it.
const FEATURES: usize = LOOP_FLAGS + 1;
/// Non-zero if the session has kept processes, as far as this heap knows.
const KEPT_PROCESSES: usize = FEATURES + 1;
const WORDS: usize = KEPT_PROCESSES + 1;

const WORD: usize = size_of::<i32>();

/// A reason for the event loop to call into the prelude.
#[derive(Clone, Copy)]
pub enum LoopFlag {
    /// A `process.nextTick` callback is queued.
    Ticks = 1,
    /// This run has state in `js/run/lifetime.js`.
    RunHooks = 2,
    /// This run or an earlier one has added a listener for `exit` or `beforeExit`.
    ExitListeners = 4,
    /// The heap has TCP connections, or timers that go on with them.
    Connections = 8,
}

/// An array of 32-bit words, outside V8's heap, that both Rust and JavaScript access.
pub struct SharedWords(v8::SharedRef<v8::BackingStore>);

impl SharedWords {
    /// Allocates the words, and returns the typed array through which JavaScript accesses them.
    pub fn new<'s>(scope: &mut v8::PinScope<'s, '_>) -> (Self, v8::Local<'s, v8::Int32Array>) {
        let buffer = v8::ArrayBuffer::new(scope, WORDS * WORD);
        let words = v8::Int32Array::new(scope, buffer, 0, WORDS).expect("a view of a whole buffer");
        (Self(buffer.get_backing_store()), words)
    }

    /// Starts a run and reseeds `Math.random`. All slices of a durable program count as one run.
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
        // Avoid the all-zero state, which the generator never leaves.
        words[3] |= i32::from(words == [0; SEED_WORDS]);
        for (index, word) in words.into_iter().enumerate() {
            self.set(index, word);
        }
    }

    /// The state of `Math.random`, which changes with every call.
    pub fn random_state(&self) -> u128 {
        let bytes = &self.0[..SEED_WORDS * WORD];
        u128::from_ne_bytes(std::array::from_fn(|index| bytes[index].get()))
    }

    /// Publishes the run's file settings.
    pub fn set_file_terms(&self, terms: Option<&RunFileSettings>) {
        self.set(WORKSPACE_MB, terms.map_or(0, |it| it.workspace_mb as i32));
        self.set(PACKING, terms.map_or(0, |it| it.packing));
    }

    /// Whether the files need cleanup at the end of the run.
    pub fn files_need_cleanup(&self) -> bool {
        self.word(UNTIDY).iter().any(|byte| byte.get() != 0)
    }

    /// Whether the files must be exchanged with kept processes.
    pub fn has_kept_processes(&self) -> bool {
        self.word(KEPT_PROCESSES).iter().any(|byte| byte.get() != 0)
    }

    /// Whether there may be pending or leftover state. See [`LEFT`].
    pub fn has_leftovers(&self) -> bool {
        self.word(LEFT).iter().any(|byte| byte.get() != 0)
    }

    /// Whether `flag` is set.
    pub fn has_flag(&self, flag: LoopFlag) -> bool {
        let word = self.word(LOOP_FLAGS);
        i32::from_ne_bytes(std::array::from_fn(|at| word[at].get())) & flag as i32 != 0
    }

    /// Sets or clears the [`LEFT`] flag.
    pub fn set_leftovers(&self, is_left: bool) {
        self.set(LEFT, i32::from(is_left));
    }

    /// Records the secret names, and returns whether they differ from the previous ones.
    pub fn update_secret_names(&self, names: &[String]) -> bool {
        let bytes = names.iter().flat_map(|name| name.bytes().chain([0]));
        self.update_hash(SECRETS, bytes)
    }

    /// Records the optional features, and returns whether they differ from the previous ones.
    pub fn update_features(&self, json: &str) -> bool {
        self.update_hash(FEATURES, json.bytes())
    }

    fn update_hash(&self, index: usize, bytes: impl Iterator<Item = u8>) -> bool {
        // A variant of FNV-1a. The hash must be the same in every process, and 0 for no bytes.
        let hash = bytes.fold(0_u32, |hash, byte| {
            (hash ^ u32::from(byte) ^ 0x9dc5).wrapping_mul(0x0100_0193)
        });
        let hash = (hash as i32).to_ne_bytes();
        let known = self.word(index);
        let are_other = known
            .iter()
            .zip(hash)
            .any(|(cell, byte)| cell.get() != byte);
        if are_other {
            self.set(index, i32::from_ne_bytes(hash));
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

/// Derives the generator's state from `seed` by XORing its two halves.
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
