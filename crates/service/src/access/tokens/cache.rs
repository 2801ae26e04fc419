//! An LRU cache of verified tokens.

use std::num::NonZeroUsize;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use lru::LruCache;
use sha2::{Digest as _, Sha256};

use super::VerifiedToken;
use common::util::clock;

/// Maximum number of cached tokens. Each takes a few hundred bytes.
const TOKENS_MAX: NonZeroUsize = NonZeroUsize::new(8192).expect("the value is not zero");
/// How long a token is cached before it is verified again, since its signing key may have been withdrawn.
const CACHE_TTL: Duration = Duration::from_secs(5 * 60);

/// Recently verified tokens.
pub struct TokenCache(Mutex<LruCache<Key, Entry>>);

/// The token's hash, so that a memory dump does not reveal cached tokens.
type Key = [u8; 32];

struct Entry {
    identified: VerifiedToken,
    until: Instant,
}

impl Default for TokenCache {
    fn default() -> Self {
        Self(Mutex::new(LruCache::new(TOKENS_MAX)))
    }
}

impl TokenCache {
    pub fn key(token: &str) -> Key {
        Sha256::digest(token).into()
    }

    /// Returns the cached identity, unless the entry is missing or has expired.
    pub fn get(&self, key: &Key) -> Option<VerifiedToken> {
        let mut tokens = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = tokens.get(key)?;
        if entry.until > Instant::now() {
            return Some(entry.identified.clone());
        }
        tokens.pop(key);
        None
    }

    pub fn insert(&self, key: Key, identified: &VerifiedToken) {
        let left = identified.expires_at.duration_since(clock::now());
        let entry = Entry {
            identified: identified.clone(),
            until: Instant::now() + left.unwrap_or_default().min(CACHE_TTL),
        };
        let mut tokens = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        tokens.put(key, entry);
    }
}
