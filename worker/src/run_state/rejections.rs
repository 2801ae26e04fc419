//! The rejected promises that have no handler yet.

use std::collections::{BTreeMap, BTreeSet};

/// A rejected promise without a handler.
pub struct Rejection {
    pub promise: v8::Global<v8::Promise>,
    pub reason: v8::Global<v8::Value>,
    /// The async context at the time of the rejection, in which the listeners run.
    pub context: v8::Global<v8::Value>,
}

/// A queue of rejections from which any one can leave. `Promise.allSettled` may handle a million of them at once.
#[derive(Default)]
pub struct Rejections {
    /// The identity hash of each promise and its rejection, by rising sequence numbers.
    queue: BTreeMap<u64, (i32, Rejection)>,
    /// The same pairs of identity hash and sequence number, sorted by the hash.
    by_hash: BTreeSet<(i32, u64)>,
}

impl Rejections {
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Appends the rejection of `promise`.
    pub fn push(&mut self, promise: v8::Local<'_, v8::Promise>, rejection: Rejection) {
        let hash = promise.get_identity_hash().get();
        let number = self.queue.last_key_value().map_or(0, |(last, _)| last + 1);
        self.queue.insert(number, (hash, rejection));
        self.by_hash.insert((hash, number));
    }

    /// Removes the rejection of `promise`. Returns whether there was one.
    pub fn remove(&mut self, promise: v8::Local<'_, v8::Promise>) -> bool {
        if self.is_empty() {
            return false;
        }
        let hash = promise.get_identity_hash().get();
        let mut candidates = self.by_hash.range((hash, 0)..=(hash, u64::MAX));
        let found = candidates.find(|(_, number)| self.queue[number].1.promise == promise);
        let Some(&(_, number)) = found else {
            return false;
        };
        self.by_hash.remove(&(hash, number));
        self.queue.remove(&number);
        true
    }

    /// Removes the oldest rejection.
    pub fn pop(&mut self) -> Option<Rejection> {
        let (number, (hash, rejection)) = self.queue.pop_first()?;
        self.by_hash.remove(&(hash, number));
        Some(rejection)
    }
}
