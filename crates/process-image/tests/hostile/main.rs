//! Tests with malicious images and deltas: truncated, corrupted, or forged with valid checksums. They share their
//! decoding steps and invariants with the fuzz targets.

mod bombs;
mod corpus;
mod deltas;
#[path = "../../fuzz/src/lib.rs"]
mod fuzz;
mod images;
mod mutations;

/// A deterministic pseudo-random number generator (xorshift).
struct Random(u64);

impl Random {
    /// Creates a generator and prints the seed, so that a failing test shows it.
    fn from_seed(seed: u64) -> Self {
        println!("seed {seed:#x}");
        Self(seed)
    }

    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % bound as u64) as usize
    }

    fn bytes(&mut self, count: usize) -> Vec<u8> {
        (0..count).map(|_| self.below(256) as u8).collect()
    }
}
