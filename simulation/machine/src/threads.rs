//! Threads as coroutines. Each is a task of the process's runtime, and yields to the other tasks where it would block.

#![expect(
    deprecated,
    reason = "a scope cannot be passed through the simulated code, so only `yield_with` can suspend it"
)]

use std::cell::{Cell, RefCell};
use std::io;
use std::pin::{Pin, pin};
use std::sync::mpsc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use generator::{Generator, Gn};

const STACK_WORDS: usize = 64 << 10;
/// Maximum time that a new thread waits for a processor.
const START_DELAY_MS_MAX: u64 = 1;

thread_local! {
    /// The waker of the running coroutine.
    static WAKER: RefCell<Option<Waker>> = const { RefCell::new(None) };
    /// The number of mutexes that the running coroutine holds.
    pub(crate) static LOCKS_HELD: Cell<isize> = const { Cell::new(0) };
    /// Finished coroutines, whose stacks are reused because mapping one takes longer than most blocking tasks.
    static IDLE: RefCell<Vec<Generator<'static, (), ()>>> = const { RefCell::new(Vec::new()) };
}

/// Runs blocking code as a future. Dropping it unwinds the code's stack.
struct Coroutine {
    generator: Option<Generator<'static, (), ()>>,
    locks_held: isize,
}

impl Coroutine {
    fn new(work: impl FnOnce() + Send + 'static) -> Self {
        let idle = IDLE.with_borrow_mut(Vec::pop);
        let generator = match idle {
            Some(mut generator) => {
                generator.init_code(work);
                generator
            }
            None => Gn::new_opt(STACK_WORDS, work),
        };
        Self {
            generator: Some(generator),
            locks_held: 0,
        }
    }
}

impl Future for Coroutine {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let mut generator = self.generator.take().expect("the thread has not finished");
        WAKER.set(Some(context.waker().clone()));
        LOCKS_HELD.set(self.locks_held);
        generator.resume();
        self.locks_held = LOCKS_HELD.get();
        WAKER.set(None);
        if generator.is_done() {
            IDLE.with_borrow_mut(|idle| idle.push(generator));
            return Poll::Ready(());
        }
        self.generator = Some(generator);
        Poll::Pending
    }
}

/// Whether the caller is a thread, as opposed to an async task.
pub(crate) fn can_block() -> bool {
    WAKER.with_borrow(Option::is_some)
}

/// Suspends the calling thread until `future` is ready.
///
/// # Panics
/// If an async task would have to wait. That would stall a real runtime too.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    loop {
        let waker = WAKER.with_borrow(Clone::clone);
        let waker = waker.expect("an async task must not block");
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        generator::yield_with(());
    }
}

/// Replaces [`std::thread::sleep`].
pub fn sleep(duration: Duration) {
    block_on(tokio::time::sleep(duration));
}

/// Replaces [`tokio::task::spawn_blocking`].
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    let delay = crate::current().random_delay(START_DELAY_MS_MAX);
    tokio::spawn(async move {
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        let (sender, receiver) = mpsc::sync_channel(1);
        Coroutine::new(move || drop(sender.send(work()))).await;
        receiver.try_recv().expect("the thread has finished")
    })
}

/// Replaces [`std::thread::Builder`].
#[derive(Default)]
pub struct Builder;

impl Builder {
    /// Creates a builder.
    pub fn new() -> Self {
        Self
    }

    /// Ignores the name.
    pub fn name(self, _name: String) -> Self {
        self
    }

    /// Starts the thread.
    pub fn spawn<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<JoinHandle<T>> {
        Ok(JoinHandle(spawn_blocking(work)))
    }
}

/// Replaces [`std::thread::JoinHandle`].
pub struct JoinHandle<T>(tokio::task::JoinHandle<T>);

impl<T> JoinHandle<T> {
    /// Waits for the thread's result.
    pub fn join(self) -> std::thread::Result<T> {
        block_on(self.0).map_err(tokio::task::JoinError::into_panic)
    }
}
