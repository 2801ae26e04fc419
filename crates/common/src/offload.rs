//! Keeps work that grows with a request or a reply off the runtime's threads, which also serve heartbeats and probes.

use std::any::Any;
use std::io;
use std::sync::LazyLock;

use base::erased::spawn_blocking;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::caller::Owner;
use crate::fair_semaphore::FairSemaphore;

/// Parsing this much takes under a millisecond, which is not worth a change of threads.
pub const INLINE_BYTES_MAX: usize = 64 << 10;
/// Work up to this size has its own threads, so that it does not wait behind its owner's largest bodies.
const MEDIUM_BYTES_MAX: usize = 1 << 20;

static MEDIUM_SLOTS: LazyLock<FairSemaphore> = LazyLock::new(slots);
static LARGE_SLOTS: LazyLock<FairSemaphore> = LazyLock::new(slots);

type AnyOutput = Box<dyn Any + Send>;

fn slots() -> FairSemaphore {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    FairSemaphore::new((cores / 2).max(1))
}

/// Runs `work`, whose CPU time is in proportion to `bytes`: at once if that is small, and otherwise on one of a few
/// threads that owners share fairly. `work` must not wait for anything.
///
/// Dropping the future drops work that has not started. A panic in `work` continues in the caller.
pub async fn run<T: Send + 'static>(
    owner: &Owner,
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    if bytes <= INLINE_BYTES_MAX {
        return work();
    }
    let work = move || -> AnyOutput { Box::new(work()) };
    let output = run_on_thread(owner, bytes, Box::new(work)).await;
    *output.downcast::<T>().expect("the work returned a `T`")
}

/// Boxed, so that it is compiled once and adds little to the futures of small requests.
fn run_on_thread(
    owner: &Owner,
    bytes: usize,
    work: Box<dyn FnOnce() -> AnyOutput + Send>,
) -> BoxFuture<'_, AnyOutput> {
    async move {
        let slots = if bytes <= MEDIUM_BYTES_MAX {
            &MEDIUM_SLOTS
        } else {
            &LARGE_SLOTS
        };
        let slot = slots.acquire(owner).await;
        let span = tracing::Span::current();
        let done = spawn_blocking(move || {
            let _slot = slot;
            span.in_scope(work)
        });
        match done.await {
            Ok(output) => output,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down, and is about to drop the caller too.
            Err(_) => std::future::pending().await,
        }
    }
    .boxed()
}

/// Parses JSON with [`run`].
///
/// # Errors
/// The bytes are not JSON, or do not match `T`.
pub async fn parse_json<T: DeserializeOwned + Send + 'static>(
    owner: &Owner,
    json: Vec<u8>,
) -> serde_json::Result<T> {
    run(owner, json.len(), move || serde_json::from_slice(&json)).await
}

/// Encodes plain data as JSON: at once if the result is small, and otherwise on another thread.
pub fn encode_json<T: Serialize + Send + 'static>(
    owner: &Owner,
    value: T,
) -> impl Future<Output = Vec<u8>> + Send + use<'_, T> {
    // Encoded before the future is made, which then need not have room for `value`.
    let encoded = encode_if_small(value);
    async move {
        match encoded {
            Ok(json) => json,
            Err(large) => large.encode(owner).await,
        }
    }
}

/// Encodes plain data as JSON, for a caller that cannot wait.
///
/// # Errors
/// The JSON exceeds [`INLINE_BYTES_MAX`].
pub fn encode_if_small<T: Serialize + Send + 'static>(value: T) -> Result<Vec<u8>, LargeJson> {
    encode_within(&value, INLINE_BYTES_MAX).ok_or_else(|| {
        LargeJson(Box::new(move |bytes_max: usize| {
            encode_within(&value, bytes_max)
        }))
    })
}

/// A value whose JSON is too large to encode on the runtime's threads.
pub struct LargeJson(Box<dyn Fn(usize) -> Option<Vec<u8>> + Send>);

impl LargeJson {
    /// Encodes the value. Its size is unknown, so it goes to the threads for the largest work only after an attempt on
    /// the others.
    pub fn encode(self, owner: &Owner) -> BoxFuture<'_, Vec<u8>> {
        let encode = self.0;
        async move {
            let attempt = move || encode(MEDIUM_BYTES_MAX).ok_or(encode);
            match run(owner, MEDIUM_BYTES_MAX, attempt).await {
                Ok(json) => json,
                Err(encode) => {
                    let json = run(owner, usize::MAX, move || encode(usize::MAX)).await;
                    json.expect("there was no limit")
                }
            }
        }
        .boxed()
    }
}

fn encode_within(value: &impl Serialize, bytes_max: usize) -> Option<Vec<u8>> {
    let mut buffer = BoundedBuffer {
        bytes: Vec::with_capacity(256),
        bytes_max,
    };
    match serde_json::to_writer(&mut buffer, value) {
        Ok(()) => Some(buffer.bytes),
        Err(error) => {
            assert!(error.is_io(), "plain data serializes to JSON: {error}");
            None
        }
    }
}

struct BoundedBuffer {
    bytes: Vec<u8>,
    bytes_max: usize,
}

impl io::Write for BoundedBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all(bytes).map(|()| bytes.len())
    }

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() > self.bytes_max - self.bytes.len() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::panic::AssertUnwindSafe;
    use std::sync::{Arc, RwLock};
    use std::thread;

    use super::*;

    #[tokio::test]
    async fn only_large_work_changes_threads() {
        let (owner, here) = (Owner::default(), thread::current().id());
        let thread_id = || thread::current().id();
        assert_eq!(run(&owner, INLINE_BYTES_MAX, thread_id).await, here);
        assert_ne!(run(&owner, INLINE_BYTES_MAX + 1, thread_id).await, here);
    }

    #[tokio::test]
    async fn json_of_every_size_is_complete() {
        let owner = Owner::default();
        for limit in [INLINE_BYTES_MAX, MEDIUM_BYTES_MAX] {
            for bytes in [limit, limit + 1] {
                let text = "a".repeat(bytes - 2);
                let is_small = encode_if_small(text.clone()).is_ok();
                assert_eq!(is_small, bytes == INLINE_BYTES_MAX);
                let json = encode_json(&owner, text.clone()).await;
                assert!(parse_json::<String>(&owner, json).await.unwrap() == text);
            }
        }
    }

    #[tokio::test]
    async fn a_panic_reaches_the_caller() {
        let owner = Owner::default();
        let work = run::<()>(&owner, INLINE_BYTES_MAX + 1, || panic!("planted"));
        assert!(AssertUnwindSafe(work).catch_unwind().await.is_err());
    }

    #[test]
    fn large_work_delays_neither_other_owners_nor_smaller_work() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let (busy, other) = (Owner::of_record("busy"), Owner::of_record("other"));
        let gate = Arc::new(RwLock::new(()));
        let closed = gate.write().unwrap();
        let blocked = (0..=LARGE_SLOTS.capacity()).map(|_| {
            let gate = gate.clone();
            run(&busy, usize::MAX, move || drop(gate.read()))
        });
        let mut blocked = Box::pin(futures::future::join_all(blocked));
        runtime.block_on(async {
            assert!(blocked.as_mut().now_or_never().is_none());
            assert_eq!(run(&other, usize::MAX, || 1).await, 1);
            assert_eq!(run(&busy, MEDIUM_BYTES_MAX, || 2).await, 2);
        });
        drop(closed);
        runtime.block_on(blocked);
    }
}
