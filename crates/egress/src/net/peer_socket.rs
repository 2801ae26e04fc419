//! Access to a connection's socket after its stream has been wrapped in TLS or a tunnel.

use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};

use common::net::keepalive::Keepalive;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// The socket that leads to a destination or its proxy. This does not keep it open.
#[derive(Debug)]
pub struct PeerSocket {
    /// The destination's address, unless a proxy has resolved its name.
    pub address: Option<IpAddr>,
    stream: Weak<Mutex<TcpStream>>,
}

impl PeerSocket {
    pub(super) fn share(stream: TcpStream, address: Option<IpAddr>) -> (SharedStream, Self) {
        let shared = SharedStream(Arc::new(Mutex::new(stream)));
        let stream = Arc::downgrade(&shared.0);
        (shared, Self { address, stream })
    }

    /// Changes the keepalive, unless the connection has ended.
    pub fn set_keepalive(&self, keepalive: Keepalive) {
        if let Some(stream) = self.stream.upgrade() {
            let _ = keepalive.apply(&*SharedStream(stream).lock());
        }
    }
}

pub(super) struct SharedStream(Arc<Mutex<TcpStream>>);

impl SharedStream {
    fn lock(&self) -> MutexGuard<'_, TcpStream> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AsyncRead for SharedStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.lock()).poll_read(context, buffer)
    }
}

impl AsyncWrite for SharedStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.lock()).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *self.lock()).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.lock().is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.lock()).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *self.lock()).poll_shutdown(context)
    }
}
