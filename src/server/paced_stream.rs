//! A client's socket, whose writes fail once the client reads too slowly.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::sockopt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::api::ReplyReader;

/// Reports the progress of its writes to a [`ReplyReader`].
pub(super) struct PacedStream {
    pub socket: TcpStream,
    reader: ReplyReader,
    /// Until the socket has been full, there is no lag to make up.
    has_been_full: bool,
}

impl PacedStream {
    pub fn new(socket: TcpStream, reader: ReplyReader) -> Self {
        Self {
            socket,
            reader,
            has_been_full: false,
        }
    }

    /// The kernel reports room only once a third of its buffer is free, which can be more than a megabyte. It accepts
    /// data much earlier, so trying at each tick of the pace tells a slow reader from a stalled one.
    fn poll_write_when_full(
        &mut self,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.has_been_full = true;
        match rustix::io::writev(&self.socket, buffers) {
            Err(Errno::AGAIN | Errno::INTR) => {}
            written => return Poll::Ready(written.map_err(io::Error::from)),
        }
        let stalled = ready!(self.reader.poll_stalled(context));
        // A reset frees the kernel's buffer too, and cannot be mistaken for the end of the response.
        sockopt::set_socket_linger(&self.socket, Some(Duration::ZERO))?;
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, stalled)))
    }

    fn finish_write(
        &mut self,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
        attempt: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let bytes = match attempt {
            Poll::Ready(written) => written?,
            Poll::Pending => ready!(self.poll_write_when_full(context, buffers))?,
        };
        if self.has_been_full {
            self.reader.advance(bytes);
        }
        Poll::Ready(Ok(bytes))
    }
}

impl AsyncRead for PacedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for PacedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        let attempt = Pin::new(&mut self.socket).poll_write(context, buffer);
        self.finish_write(context, &[IoSlice::new(buffer)], attempt)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let attempt = Pin::new(&mut self.socket).poll_write_vectored(context, buffers);
        self.finish_write(context, buffers, attempt)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
