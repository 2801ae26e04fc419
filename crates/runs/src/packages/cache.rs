//! An in-memory LRU cache for data fetched from registries.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use lru::LruCache;
use tokio::sync::OnceCell;

use super::error::Error;

/// The overhead charged per entry, so that the number of small entries is bounded too.
const ENTRY_BYTES: u64 = 1024;

type Fetching<T, E> = OnceCell<Result<Arc<T>, E>>;

/// A cache with a size limit in bytes that evicts the least recently used entry first.
pub struct Cache<T, E = Error> {
    bytes_max: u64,
    state: Mutex<State<T, E>>,
}

struct State<T, E> {
    kept: LruCache<String, (Arc<T>, u64)>,
    bytes: u64,
    /// The values that did not fit, for as long as something else holds them.
    evicted: HashMap<String, Weak<T>>,
    fetching: HashMap<String, Weak<Fetching<T, E>>>,
}

impl<T, E> State<T, E> {
    fn evict_down_to(&mut self, bytes_max: u64) {
        while self.bytes > bytes_max
            && let Some((key, (value, bytes))) = self.kept.pop_lru()
        {
            self.evicted.insert(key, Arc::downgrade(&value));
            self.bytes -= bytes;
        }
    }
}

impl<T, E: Clone> Cache<T, E> {
    /// An empty cache of this size.
    pub fn new(bytes_max: u64) -> Self {
        let state = State {
            kept: LruCache::unbounded(),
            bytes: 0,
            evicted: HashMap::new(),
            fetching: HashMap::new(),
        };
        Self {
            bytes_max,
            state: Mutex::new(state),
        }
    }

    /// The value, if it is cached or still in use.
    pub fn get(&self, key: &str) -> Option<Arc<T>> {
        let mut state = self.lock();
        match state.kept.get(key) {
            Some((value, _)) => Some(Arc::clone(value)),
            None => state.evicted.get(key)?.upgrade(),
        }
    }

    /// Runs `fetch` and caches the value with the size that it returns. Concurrent callers for one key share a single
    /// fetch. If the fetching caller is cancelled, the next one takes over.
    pub async fn fill(
        &self,
        key: &str,
        fetch: impl Future<Output = Result<(T, u64), E>>,
    ) -> Result<Arc<T>, E> {
        let fetching = self.fetching(key);
        let fetched = fetching.get_or_init(|| async {
            let (value, bytes) = fetch.await?;
            let value = Arc::new(value);
            self.insert(key, &value, bytes);
            Ok(value)
        });
        fetched.await.clone()
    }

    fn fetching(&self, key: &str) -> Arc<Fetching<T, E>> {
        let all = &mut self.lock().fetching;
        all.retain(|_, it| it.strong_count() > 0);
        all.get(key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let fetching = Arc::default();
            all.insert(key.to_owned(), Arc::downgrade(&fetching));
            fetching
        })
    }

    /// Inserts a value of size `bytes`, unless it exceeds the capacity of the whole cache.
    pub fn insert(&self, key: &str, value: &Arc<T>, bytes: u64) {
        let bytes = bytes + ENTRY_BYTES;
        let mut state = self.lock();
        if let Some((_, before)) = state.kept.pop(key) {
            state.bytes -= before;
        }
        state.evicted.retain(|_, value| value.strong_count() > 0);
        if bytes > self.bytes_max {
            state.evicted.insert(key.to_owned(), Arc::downgrade(value));
            return;
        }
        state.kept.put(key.to_owned(), (Arc::clone(value), bytes));
        state.bytes += bytes;
        state.evict_down_to(self.bytes_max);
    }

    /// Evicts every value. Those that are in use can still be found.
    pub fn evict_all(&self) {
        self.lock().evict_down_to(0);
    }

    fn lock(&self) -> MutexGuard<'_, State<T, E>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evicting_all_frees_only_unused_values() {
        let cache = Cache::<u8, ()>::new(1 << 20);
        let used = Arc::new(1);
        cache.insert("used", &used, 1);
        cache.insert("unused", &Arc::new(2), 1);
        assert!(cache.get("unused").is_some());
        cache.evict_all();
        assert_eq!((cache.get("used"), cache.get("unused")), (Some(used), None));
    }
}
