//! The login to PostgreSQL. The client's startup message goes to the server under the URL's user, the node answers the
//! server's challenges, and the client gets only the outcome.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base::erased::spawn_blocking;
use bytes::{Bytes, BytesMut};
use egress::secrets::AuthMethod;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{SCRAM_SHA_256, SCRAM_SHA_256_PLUS};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;

use super::peer::Peer;
use super::scram::Exchange;
use super::{ClientKind, LoginError, Upstream, certificate_hash};

// What takes the place of the protocol version in the other first messages.
const CANCEL_REQUEST: u32 = 80_877_102;
const SSL_REQUEST: u32 = 80_877_103;
const GSS_REQUEST: u32 = 80_877_104;
/// Maximum number of messages from either side before the login has ended.
const MESSAGES_MAX: usize = 16;

pub(super) async fn log_in(
    client: &mut Peer,
    kind: ClientKind,
    server: &mut Upstream<'_>,
) -> Result<(), LoginError> {
    let (version, body) = read_startup(client, kind).await?;
    if server.url().starts_with_tls {
        server.start_tls().await.map_err(|error| match error {
            LoginError::Other(mut failure) => {
                failure.message += ". `sslnegotiation=direct` needs PostgreSQL 17 or later";
                LoginError::Other(failure)
            }
            other => other,
        })?;
    } else if server.wants_tls() {
        server.peer.send(&first_message(SSL_REQUEST, &[])).await?;
        if server.peer.take_array().await? != *b"S" {
            return Err(Upstream::lacks_tls());
        }
        server.start_tls().await?;
    }
    // The key in a cancellation is its only credential.
    if version == CANCEL_REQUEST {
        return server.peer.send(&first_message(version, &body)).await;
    }
    let parameters = parameters_for(server, &body)?;
    server
        .peer
        .send(&first_message(version, &parameters))
        .await?;
    authenticate(client, server).await
}

/// Answers the client's requests for encryption. Returns the version and the body of the message after them.
async fn read_startup(client: &mut Peer, kind: ClientKind) -> Result<(u32, Bytes), LoginError> {
    let malformed =
        || LoginError::Failed("the client does not speak PostgreSQL's protocol".to_owned());
    for _ in 0..MESSAGES_MAX {
        let length = u32::from_be_bytes(client.take_array().await?) as usize;
        let version = u32::from_be_bytes(client.take_array().await?);
        let is_known = version >> 16 == 3 || (CANCEL_REQUEST..=GSS_REQUEST).contains(&version);
        let body_bytes = length.checked_sub(8).filter(|_| is_known);
        let body = client.take(body_bytes.ok_or_else(malformed)?).await?;
        match version {
            SSL_REQUEST if kind == ClientKind::Code => client.send(b"S").await?,
            SSL_REQUEST | GSS_REQUEST => client.send(b"N").await?,
            _ => return Ok((version, body)),
        }
    }
    Err(malformed())
}

fn first_message(version: u32, body: &[u8]) -> Vec<u8> {
    let length = body.len() as u32 + 8;
    [&length.to_be_bytes(), &version.to_be_bytes(), body].concat()
}

/// The client's parameters, with the URL's user, and with the URL's database unless the client names one.
fn parameters_for(server: &Upstream<'_>, body: &[u8]) -> Result<Vec<u8>, LoginError> {
    let url = server.url();
    let mut pairs = Vec::new();
    if !url.database.is_empty() {
        // Of two parameters with one name, the server takes the last.
        pairs.push([&b"database"[..], url.database.as_bytes()]);
    }
    let mut strings = body.split(|byte| *byte == 0);
    while let Some(name) = strings.next().filter(|name| !name.is_empty()) {
        let value = strings
            .next()
            .ok_or_else(|| LoginError::malformed("the client's first message"))?;
        if name != b"user" && !value.is_empty() {
            pairs.push([name, value]);
        }
    }
    pairs.push([b"user", url.user.as_bytes()]);
    let mut parameters = pairs.concat().join(&0);
    parameters.extend([0, 0]);
    Ok(parameters)
}

/// The progress of SCRAM, in which the server must also prove that it knows the password.
enum Scram {
    Unused,
    Started(Exchange),
    Answered { expected_proof: String },
    Finished,
}

async fn authenticate(client: &mut Peer, server: &mut Upstream<'_>) -> Result<(), LoginError> {
    let malformed = |_| LoginError::malformed("the server's challenge");
    let url = server.url();
    let mut scram = Scram::Unused;
    let mut has_answered = false;
    for _ in 0..MESSAGES_MAX {
        let header: [u8; 5] = server.peer.take_array().await?;
        let [tag, length @ ..] = header;
        if !b"RENv".contains(&tag) {
            return Err(LoginError::malformed("the server's answer"));
        }
        let body_bytes = (u32::from_be_bytes(length) as usize).checked_sub(4);
        let body = server.peer.take(body_bytes.unwrap_or(usize::MAX)).await?;
        if tag != b'R' {
            client
                .send(&[&header[..], &redact_fields(server, &body)].concat())
                .await?;
            match tag {
                // A notice, or the protocol version that the server supports.
                b'N' | b'v' => continue,
                _ => return Err(LoginError::Ended),
            }
        }
        let mut bytes = BytesMut::from(&[&header[..], &body].concat()[..]);
        let mut reply = BytesMut::new();
        let message = Message::parse(&mut bytes).map_err(malformed)?;
        let method = match &message {
            Some(Message::AuthenticationOk) if !has_answered => Some(AuthMethod::None),
            Some(Message::AuthenticationCleartextPassword) => Some(AuthMethod::Password),
            Some(Message::AuthenticationMd5Password(_)) => Some(AuthMethod::Md5),
            Some(Message::AuthenticationSasl(_)) => Some(AuthMethod::Scram),
            _ => None,
        };
        if let Some(method) = method.filter(|method| !url.auth_methods.allows(*method)) {
            return Err(LoginError::Failed(format!(
                "the server asks for the method `{}`, which `require_auth` in the URL excludes; check its pg_hba.conf",
                method.name()
            )));
        }
        match (message, scram) {
            (Some(Message::AuthenticationOk), Scram::Finished) => {
                return client.send(&[&header[..], &body].concat()).await;
            }
            (Some(Message::AuthenticationSasl(_)), Scram::Unused) => {
                let (mechanism, started) = start_scram(server, &body)?;
                frontend::sasl_initial_response(
                    mechanism,
                    started.first_message().as_bytes(),
                    &mut reply,
                )
                .map_err(malformed)?;
                scram = Scram::Started(started);
            }
            (Some(Message::AuthenticationSaslContinue(challenge)), Scram::Started(started)) => {
                let response = spawn_blocking(move || started.respond(challenge.data())).await;
                let response = response
                    .map_err(std::io::Error::other)
                    .map_err(malformed)??;
                frontend::sasl_response(response.message.as_bytes(), &mut reply)
                    .map_err(malformed)?;
                scram = Scram::Answered {
                    expected_proof: response.expected_proof,
                };
            }
            (Some(Message::AuthenticationSaslFinal(proof)), Scram::Answered { expected_proof }) => {
                let unproven = |_| {
                    LoginError::Failed(
                        "the server has not proved that it knows the password".to_owned(),
                    )
                };
                verify_slices_are_equal(proof.data(), expected_proof.as_bytes())
                    .map_err(unproven)?;
                scram = Scram::Finished;
            }
            (_, Scram::Started(_) | Scram::Answered { .. } | Scram::Finished) => {
                return Err(LoginError::malformed("the server's part of SCRAM"));
            }
            _ if url.requires_channel_binding => return Err(lacks_channel_binding()),
            (Some(Message::AuthenticationOk), _) => {
                return client.send(&[&header[..], &body].concat()).await;
            }
            (Some(Message::AuthenticationCleartextPassword), unused) => {
                frontend::password_message(server.password(), &mut reply).map_err(malformed)?;
                scram = unused;
            }
            (Some(Message::AuthenticationMd5Password(challenge)), unused) => {
                let hash = md5_hash(url.user.as_bytes(), server.password(), challenge.salt());
                frontend::password_message(hash.as_bytes(), &mut reply).map_err(malformed)?;
                scram = unused;
            }
            _ => return Err(unsupported_method()),
        }
        server.peer.send(&reply).await?;
        has_answered = true;
    }
    Err(LoginError::malformed("the server's part of the login"))
}

/// Hides the password in the texts of an error. Severities and codes stay, because drivers compare them.
fn redact_fields(server: &Upstream<'_>, body: &[u8]) -> Vec<u8> {
    let fields = body.split(|byte| *byte == 0).map(|field| match field {
        [b'S' | b'V' | b'C', ..] if field.len() <= 8 => field.to_vec(),
        _ => server.redact(field),
    });
    fields.collect::<Vec<_>>().join(&0)
}

/// `offer` is the body of the server's message: its code, and the names of its mechanisms.
fn start_scram(
    server: &Upstream<'_>,
    offer: &[u8],
) -> Result<(&'static str, Exchange), LoginError> {
    let names = offer.get(4..).unwrap_or_default();
    let is_offered = |name: &str| {
        names
            .split(|byte| *byte == 0)
            .any(|offered| offered == name.as_bytes())
    };
    let (mechanism, binding) = if server.url().requires_channel_binding {
        let certificate = server
            .certificate
            .as_ref()
            .filter(|_| is_offered(SCRAM_SHA_256_PLUS));
        let hash = certificate_hash(certificate.ok_or_else(lacks_channel_binding)?);
        (SCRAM_SHA_256_PLUS, Some(hash))
    } else if is_offered(SCRAM_SHA_256) {
        (SCRAM_SHA_256, None)
    } else {
        return Err(unsupported_method());
    };
    Ok((
        mechanism,
        Exchange::new(server.url().password.reveal(), binding),
    ))
}

fn lacks_channel_binding() -> LoginError {
    LoginError::Failed(
        "the URL has `channel_binding=require`, which needs TLS and scram-sha-256 on the server"
            .to_owned(),
    )
}

fn unsupported_method() -> LoginError {
    LoginError::Failed("the server asks for another method than scram-sha-256, md5 or password; change its pg_hba.conf".to_owned())
}
