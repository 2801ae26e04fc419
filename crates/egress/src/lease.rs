//! Holds back a task's requests while another node may have taken the task over.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

const POLL_PERIOD: Duration = Duration::from_millis(25);

/// This node's right to act for a task. The default, for a run outside a task, is always held.
#[derive(Clone, Default)]
pub struct TaskLease(Option<Arc<dyn Fn() -> bool + Send + Sync>>);

impl TaskLease {
    /// A lease that is held while `is_held` returns true. That function must not block.
    pub fn new(is_held: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(is_held)))
    }

    /// Whether a request may be written now.
    pub fn is_held(&self) -> bool {
        self.0.as_ref().is_none_or(|is_held| is_held())
    }

    /// Waits until the lease is held. Nothing else may be awaited between this and the write.
    ///
    /// A lapse is not an error, because the code would then see a fault that its task can survive. Either the lease is
    /// renewed, or the run is stopped, which drops this future.
    pub async fn held(&self) {
        while !self.is_held() {
            sleep(POLL_PERIOD).await;
        }
    }

    /// Makes every write to `stream` wait for the lease.
    pub fn guard<S>(&self, stream: S) -> LeasedStream<S> {
        LeasedStream {
            stream,
            lease: self.clone(),
            pause: None,
        }
    }
}

/// A connection that is written to only while a [`TaskLease`] is held.
pub struct LeasedStream<S> {
    stream: S,
    lease: TaskLease,
    pause: Option<Pin<Box<Sleep>>>,
}

impl<S: AsyncRead + Unpin> AsyncRead for LeasedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for LeasedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        while !self.lease.is_held() {
            let pause = self
                .pause
                .get_or_insert_with(|| Box::pin(sleep(POLL_PERIOD)));
            ready!(pause.as_mut().poll(context));
            self.pause = None;
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
