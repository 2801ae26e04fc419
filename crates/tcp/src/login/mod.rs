//! Logs in to a database for a client that has no password, and then relays bytes.
//!
//! * `postgres`, `mysql`, `redis`: the handshakes. `mysql_packets` and `mysql_passwords` serve `mysql`, and `scram`
//!   serves `postgres`.
//! * `peer`: bounded reads from the client and the server, both of which are untrusted.
//! * `mask`: hides the password in what the server sends.
//! * `certificate_hash`: the hash of a certificate that binds a login to its TLS connection.

mod certificate_hash;
mod mask;
mod mysql;
mod mysql_packets;
mod mysql_passwords;
mod peer;
mod postgres;
mod redis;
mod scram;
#[cfg(test)]
mod tests;

use std::future::pending;
use std::io;

use bytes::BytesMut;
use egress::net::Transport;
use egress::secrets::{DatabaseKind, DatabaseUrl, Encryption, Login};
use egress::{Egress, Failure, FailureCode};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

pub use self::certificate_hash::certificate_hash;
use self::mask::PasswordMask;
use self::peer::Peer;
use crate::link::READ_BYTES_MAX;
use crate::target::lost;
use crate::tls::{self, TlsOptions};

/// Who connects to a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientKind {
    /// Code in a worker. If it asks for TLS, its link pretends a handshake, and the bytes stay plain.
    Code,
    /// A shell command, which is told that there is no TLS.
    Command,
}

/// The node's connection to the database.
pub struct Upstream<'a> {
    egress: &'a Egress,
    login: &'a Login,
    peer: Peer,
    /// The server's certificate, once TLS has started.
    certificate: Option<Vec<u8>>,
}

/// Why a login has not succeeded.
enum LoginError {
    /// The client has closed its connection, or has been given the server's refusal.
    Ended,
    /// The text follows "the node could not log in to …:".
    Failed(String),
    Other(Failure),
}

impl LoginError {
    fn malformed(what: &str) -> Self {
        Self::Failed(format!(
            "{what} is malformed; check the URL's scheme and port"
        ))
    }
}

impl<'a> Upstream<'a> {
    /// Wraps a new connection to the login's server.
    pub fn new(egress: &'a Egress, login: &'a Login, stream: Transport) -> Self {
        Self {
            egress,
            login,
            peer: Peer::server(stream, egress.limits().connect_timeout),
            certificate: None,
        }
    }

    fn url(&self) -> &'a DatabaseUrl {
        &self.login.url
    }

    fn password(&self) -> &'a [u8] {
        self.url().password.reveal().as_bytes()
    }

    fn wants_tls(&self) -> bool {
        self.url().encryption != Encryption::None
    }

    fn lacks_tls() -> LoginError {
        let remedy = "enable it there, or add `sslmode=disable` to the URL";
        LoginError::Failed(format!("the server does not offer TLS; {remedy}"))
    }

    /// Starts TLS, and checks the certificate as the URL demands.
    async fn start_tls(&mut self) -> Result<(), LoginError> {
        let to = &self.url().destination;
        let stream = self.peer.take_stream()?;
        let mut options = TlsOptions::default();
        if self.url().starts_with_tls {
            options.alpn.push("postgresql".to_owned());
        }
        let secured = Box::pin(tls::handshake(self.egress, stream, to, options)).await;
        let (stream, session) = secured.map_err(LoginError::Other)?;
        let other_name = || "it was issued for a different host name".to_owned();
        let problem = session.problem.map(|problem| problem.message);
        if let Some(problem) = problem.or(session.has_other_name.then(other_name))
            && self.url().encryption == Encryption::Verified
        {
            let message = format!(
                "the certificate of {to} is not accepted: {problem}. With `sslmode=no-verify` in the URL of \
                 [secrets.{}], the node encrypts without checking it",
                self.login.name
            );
            return Err(LoginError::Other(Failure::new(
                FailureCode::TlsFailed,
                message,
            )));
        }
        self.peer.put_stream(stream);
        self.certificate = Some(session.certificate);
        Ok(())
    }

    /// Hides the password, however short it is, in a message that the server has sent during the login.
    fn redact(&self, message: &[u8]) -> Vec<u8> {
        let mut message = message.to_vec();
        PasswordMask::new(self.password()).apply(&mut message);
        message
    }
}

/// Logs in for `client`, and relays until the server closes. Calls `on_masked` if the server then sends the password.
///
/// # Errors
/// The login fails without an error of the database that the client could be given, or the connection breaks.
pub async fn serve(
    client: Transport,
    kind: ClientKind,
    mut server: Upstream<'_>,
    on_masked: &(dyn Fn() + Sync),
) -> Result<(), Failure> {
    let mut client = Peer::client(client, PasswordMask::for_data(server.password()));
    let url = server.url();
    let to = &url.destination;
    let outcome = match url.kind {
        DatabaseKind::Postgres => Box::pin(postgres::log_in(&mut client, kind, &mut server)).await,
        DatabaseKind::Mysql => Box::pin(mysql::log_in(&mut client, kind, &mut server)).await,
        DatabaseKind::Redis => Box::pin(redis::log_in(&mut server)).await,
    };
    let failure = match outcome {
        Ok(()) => {
            let relayed = relay(client, server.peer, on_masked).await;
            return relayed.map_err(|error| lost(to, &error));
        }
        Err(LoginError::Ended) => return Ok(()),
        Err(LoginError::Other(failure)) => failure,
        Err(LoginError::Failed(cause)) => {
            let name = &server.login.name;
            let message =
                format!("the node could not log in to {to} with [secrets.{name}]: {cause}");
            Failure::new(FailureCode::LoginFailed, message)
        }
    };
    Err(failure.at(to.to_string()))
}

async fn relay(client: Peer, server: Peer, on_masked: &(dyn Fn() + Sync)) -> io::Result<()> {
    let (client, client_input, mut mask) = client.into_parts();
    let (server, mut server_input, _) = server.into_parts();
    let (client_reader, mut client_writer) = tokio::io::split(client);
    let (mut server_reader, mut server_writer) = tokio::io::split(server);
    let upwards = async {
        let mut input = (&client_input[..]).chain(client_reader);
        // The other direction reports a failure, after the server's last words.
        let _ = tokio::io::copy(&mut input, &mut server_writer).await;
        let _ = server_writer.shutdown().await;
        pending().await
    };
    let downwards = async {
        loop {
            if mask.apply(&mut server_input) {
                on_masked();
            }
            if client_writer.write_all(&server_input).await.is_err() {
                return Ok(());
            }
            if read_next(&mut server_reader, &mut server_input).await? == 0 {
                return Ok(());
            }
        }
    };
    tokio::select! {
        biased;
        never = upwards => never,
        ended = downwards => ended,
    }
}

/// Replaces the buffer's contents. A TLS connection that closes without `close_notify` counts as closed.
async fn read_next(
    reader: &mut tokio::io::ReadHalf<Transport>,
    buffer: &mut BytesMut,
) -> io::Result<usize> {
    buffer.clear();
    buffer.reserve(READ_BYTES_MAX);
    match reader.read_buf(buffer).await {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(0),
        read => read,
    }
}
