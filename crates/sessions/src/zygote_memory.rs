//! Charges warm sessions for replaced zygotes, whose pages stay in use until their last descendant ends.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use supervisor::EngineId;

use super::usage::{Total, UsageGuard};

/// The approximate size of a zygote's base image and its copy of the code.
const ZYGOTE_BYTES: u64 = 64 << 20;

/// The newest zygote of each engine from which a session was opened.
#[derive(Default)]
pub struct Zygotes(Mutex<HashMap<EngineId, Weak<ZygoteMemory>>>);

/// The memory of one zygote, which the sessions that descend from it share.
pub struct ZygoteMemory {
    generation: u64,
    /// Set once a session descends from a newer zygote.
    charge: OnceLock<UsageGuard>,
}

impl Zygotes {
    /// Whether the newest zygote of any engine that matches still has a session process.
    pub fn has_descendants(&self, matches: impl Fn(EngineId) -> bool) -> bool {
        let zygotes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        zygotes
            .iter()
            .any(|(engine, zygote)| zygote.strong_count() > 0 && matches(*engine))
    }

    /// Registers a new descendant of a zygote. The engine's previous zygote then counts towards `bytes`.
    pub fn share(&self, engine: EngineId, generation: u64, bytes: &Total) -> Arc<ZygoteMemory> {
        let mut zygotes = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        zygotes.retain(|_, zygote| zygote.strong_count() > 0);
        if let Some(known) = zygotes.get(&engine).and_then(Weak::upgrade) {
            if known.generation >= generation {
                return known;
            }
            known.charge.get_or_init(|| bytes.count(ZYGOTE_BYTES));
        }
        let zygote = Arc::new(ZygoteMemory {
            generation,
            charge: OnceLock::new(),
        });
        zygotes.insert(engine, Arc::downgrade(&zygote));
        zygote
    }
}

impl ZygoteMemory {
    /// The memory that counts towards the budget of warm sessions.
    pub fn bytes(&self) -> u64 {
        self.charge.get().map_or(0, UsageGuard::get)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_zygote_counts_until_its_last_descendant_ends() {
        let zygotes = Zygotes::default();
        let bytes = Total::default();
        let [first, second, _newer] =
            [1, 1, 2].map(|generation| zygotes.share(EngineId([0; 32]), generation, &bytes));
        drop(first);
        assert_eq!(bytes.get(), ZYGOTE_BYTES);
        drop(second);
        assert_eq!(bytes.get(), 0);
    }
}
