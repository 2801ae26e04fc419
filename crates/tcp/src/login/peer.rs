//! Bounded reads and writes during a login.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use egress::net::Transport;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::LoginError;
use super::mask::PasswordMask;

/// Maximum size of a message during a login. The largest real ones are a few hundred bytes.
const MESSAGE_BYTES_MAX: usize = 64 << 10;
const READ_BYTES: usize = 4096;

/// One side of a login.
pub(super) struct Peer {
    stream: Transport,
    /// Input that has been read and not taken.
    input: BytesMut,
    /// How long the server may take for a message. A client has no limit, because its run may be paused.
    timeout: Option<Duration>,
    /// Applies to all output.
    mask: PasswordMask,
}

impl Peer {
    pub fn client(stream: Transport, mask: PasswordMask) -> Self {
        Self {
            stream,
            input: BytesMut::new(),
            timeout: None,
            mask,
        }
    }

    pub fn server(stream: Transport, timeout: Duration) -> Self {
        Self {
            timeout: Some(timeout),
            ..Self::client(stream, PasswordMask::new(b""))
        }
    }

    /// Reads exactly `count` bytes.
    pub async fn take(&mut self, count: usize) -> Result<Bytes, LoginError> {
        if count > MESSAGE_BYTES_MAX {
            return Err(LoginError::malformed("the length of a message"));
        }
        let timeout = self.timeout;
        let filling = async {
            while self.input.len() < count {
                self.input.reserve(READ_BYTES);
                if !matches!(self.stream.read_buf(&mut self.input).await, Ok(1..)) {
                    return false;
                }
            }
            true
        };
        let is_filled = match timeout {
            None => filling.await,
            Some(timeout) => tokio::time::timeout(timeout, filling).await.map_err(|_| {
                LoginError::Failed(format!(
                    "the server did not answer within {} s (--net-connect-secs); check the URL's scheme and port",
                    timeout.as_secs()
                ))
            })?,
        };
        if !is_filled {
            return Err(self.closed());
        }
        Ok(self.input.split_to(count).freeze())
    }

    pub async fn take_array<const COUNT: usize>(&mut self) -> Result<[u8; COUNT], LoginError> {
        let mut array = [0; COUNT];
        array.copy_from_slice(&self.take(COUNT).await?);
        Ok(array)
    }

    pub async fn send(&mut self, bytes: &[u8]) -> Result<(), LoginError> {
        let mut bytes = bytes.to_vec();
        self.mask.apply(&mut bytes);
        if self.stream.write_all(&bytes).await.is_err() || self.stream.flush().await.is_err() {
            return Err(self.closed());
        }
        Ok(())
    }

    fn closed(&self) -> LoginError {
        match self.timeout {
            None => LoginError::Ended,
            Some(_) => LoginError::Failed(
                "the server closed the connection; check the URL's scheme, port and `sslmode`"
                    .to_owned(),
            ),
        }
    }

    /// Takes the stream for a TLS handshake. Input from before it would later pass for protected input.
    pub fn take_stream(&mut self) -> Result<Transport, LoginError> {
        if !self.input.is_empty() {
            return Err(LoginError::malformed("the server's consent to TLS"));
        }
        Ok(std::mem::replace(
            &mut self.stream,
            Box::new(tokio::io::empty()),
        ))
    }

    pub fn put_stream(&mut self, stream: Transport) {
        self.stream = stream;
    }

    /// The stream, the input that has already been read from it, and the mask for its further output.
    pub fn into_parts(self) -> (Transport, BytesMut, PasswordMask) {
        (self.stream, self.input, self.mask)
    }
}
