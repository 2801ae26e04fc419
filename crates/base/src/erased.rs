//! Type-erased futures and tasks, which keep the build short.
//!
//! The body of an `async fn` is compiled in every crate that polls it, and tokio's task code is compiled for every type
//! that is spawned. Behind a trait object, each is compiled once, at the cost of one allocation per call.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt as _;
pub use macros::{boxed, grpc_service};
use tokio::task::{JoinError, JoinHandle};
use tokio_util::task::TaskTracker;

type AnyOutput = Box<dyn Any + Send>;

/// Like [`tokio::spawn`], but compiled once per output type.
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(future.boxed())
}

/// Adds [`spawn`] to a [`TaskTracker`].
pub trait TrackerExt {
    /// Like [`TaskTracker::spawn`], but compiled once per output type.
    fn spawn_boxed<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T>;
}

impl TrackerExt for TaskTracker {
    fn spawn_boxed<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        spawn(self.track_future(future))
    }
}

/// Like [`tokio::task::spawn_blocking`], but compiled once.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> BlockingHandle<T> {
    BlockingHandle {
        task: spawn_any(Box::new(move || -> AnyOutput { Box::new(work()) })),
        output: PhantomData,
    }
}

fn spawn_any(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    tokio::task::spawn_blocking(work)
}

/// The pending result of [`spawn_blocking`]. The work continues if the handle is dropped.
pub struct BlockingHandle<T> {
    task: JoinHandle<AnyOutput>,
    output: PhantomData<fn() -> T>,
}

impl<T: 'static> Future for BlockingHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.task
            .poll_unpin(context)
            .map_ok(|output| *output.downcast::<T>().expect("the work returned a `T`"))
    }
}
