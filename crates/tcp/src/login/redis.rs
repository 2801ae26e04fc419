//! The login to Redis, which is one `AUTH` command. The client takes no part in it.

use super::{LoginError, Upstream};

const REPLY_BYTES_MAX: usize = 1024;

pub(super) async fn log_in(server: &mut Upstream<'_>) -> Result<(), LoginError> {
    if server.wants_tls() {
        // Redis does not negotiate TLS, so a server without it shows only as a failed handshake.
        server.start_tls().await.map_err(|error| match error {
            LoginError::Other(mut failure) => {
                failure.message += ". For a server without TLS, add `sslmode=disable` to the URL";
                LoginError::Other(failure)
            }
            other => other,
        })?;
    }
    let user = server.url().user.as_bytes();
    let arguments: &[&[u8]] = match (user, server.password()) {
        (b"", b"") => return Ok(()),
        (b"", password) => &[b"AUTH", password],
        (user, password) => &[b"AUTH", user, password],
    };
    let mut command = format!("*{}\r\n", arguments.len()).into_bytes();
    for argument in arguments {
        command.extend(format!("${}\r\n", argument.len()).into_bytes());
        command.extend([*argument, b"\r\n"].concat());
    }
    server.peer.send(&command).await?;

    let mut reply = Vec::new();
    while !reply.ends_with(b"\r\n") && reply.len() < REPLY_BYTES_MAX {
        reply.extend(server.peer.take(1).await?);
    }
    match reply.strip_suffix(b"\r\n") {
        Some(b"+OK") => Ok(()),
        Some([b'-', error @ ..]) => {
            let error = server.redact(error);
            Err(LoginError::Failed(
                String::from_utf8_lossy(&error).into_owned(),
            ))
        }
        _ => Err(LoginError::malformed("the server's reply to AUTH")),
    }
}
