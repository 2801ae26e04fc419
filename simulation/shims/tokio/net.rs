//! turmoil's sockets, with the additions that a gRPC server needs.

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::{Connected, TcpConnectInfo};
use turmoil_net::shim::tokio::net::{self as turmoil, ToSocketAddrs};

/// Resolves `host:port` among the simulated hosts.
pub async fn lookup_host(address: String) -> io::Result<impl Iterator<Item = SocketAddr>> {
    address.to_socket_addr().map(std::iter::once)
}

/// A simulated listener.
#[derive(Debug)]
pub struct TcpListener(turmoil::TcpListener);

impl TcpListener {
    /// Listens on a port of the current machine.
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        turmoil::TcpListener::bind(address).await.map(Self)
    }

    /// Waits for a connection.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let (stream, peer) = self.0.accept().await?;
        Ok((TcpStream(stream), peer))
    }

    /// The address that the listener is bound to.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// A simulated connection.
#[derive(Debug)]
pub struct TcpStream(turmoil::TcpStream);

impl TcpStream {
    /// Connects to a simulated host.
    pub async fn connect(address: impl AsRef<str>) -> io::Result<Self> {
        let stream = turmoil::TcpStream::connect(address.as_ref()).await?;
        Ok(Self(stream))
    }

    /// Sets `TCP_NODELAY`.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        self.0.set_nodelay(nodelay)
    }

    /// Fails, because a simulated process has no real sockets.
    pub fn from_std(_: std::net::TcpStream) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl AsFd for TcpStream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        unreachable!("a simulated process has one runtime, so no socket moves to another")
    }
}

impl Connected for TcpStream {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        TcpConnectInfo {
            local_addr: self.0.local_addr().ok(),
            remote_addr: self.0.peer_addr().ok(),
        }
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        // turmoil zeroes all of the buffer that it is given, which for HTTP/2 is far larger than a message.
        let mut chunk = [0; 2048];
        let length = buffer.remaining().min(chunk.len());
        let mut chunk = ReadBuf::new(&mut chunk[..length]);
        let read = Pin::new(&mut self.0).poll_read(context, &mut chunk);
        buffer.put_slice(chunk.filled());
        read
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}

/// The operator's socket, to which nobody connects.
#[derive(Debug)]
pub struct UnixListener;

impl UnixListener {
    /// Creates an empty file in place of the socket.
    pub fn bind(path: impl AsRef<Path>) -> io::Result<Self> {
        std::fs::write(path, "").map(|()| Self)
    }

    /// Waits forever.
    pub async fn accept(&self) -> io::Result<(UnixStream, ())> {
        std::future::pending().await
    }
}

// No value of this type is created: a simulated runtime has no I/O driver.
pub use tokio::net::UnixStream;
