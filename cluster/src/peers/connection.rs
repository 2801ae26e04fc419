//! An accepted connection, which counts towards the connection limit and can be aborted at shutdown.

use std::future::Future as _;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tonic::transport::server::{Connected, TcpConnectInfo};

/// An accepted connection. Releases its permit on drop.
pub(super) struct Connection<Io> {
    io: Io,
    /// What was read from `io` before the server got the connection.
    unread: Bytes,
    addresses: TcpConnectInfo,
    // tonic's per-connection tasks cannot be cancelled, so they are stopped by making their reads fail.
    cut: Pin<Box<WaitForCancellationFutureOwned>>,
    is_cut: bool,
    _place: OwnedSemaphorePermit,
}

impl<Io> Connection<Io> {
    pub(super) fn new(io: Io, cut: CancellationToken, permit: OwnedSemaphorePermit) -> Self {
        Self {
            io,
            unread: Bytes::new(),
            addresses: TcpConnectInfo {
                local_addr: None,
                remote_addr: None,
            },
            cut: Box::pin(cut.cancelled_owned()),
            is_cut: false,
            _place: permit,
        }
    }

    /// Adds the addresses of a TCP connection, and the bytes that were already read from it.
    pub(super) fn over_tcp(self, addresses: TcpConnectInfo, unread: Bytes) -> Self {
        Self {
            unread,
            addresses,
            ..self
        }
    }
}

impl<Io: AsyncRead + Unpin> AsyncRead for Connection<Io> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.is_cut && self.cut.as_mut().poll(context).is_ready() {
            self.is_cut = true;
        }
        if self.is_cut {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        if !self.unread.is_empty() {
            let length = self.unread.len().min(buffer.remaining());
            buffer.put_slice(&self.unread.split_to(length));
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.io).poll_read(context, buffer)
    }
}

impl<Io: AsyncWrite + Unpin> AsyncWrite for Connection<Io> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}

impl<Io> Connected for Connection<Io> {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        self.addresses.clone()
    }
}
