//! The login to MySQL and MariaDB. The client gets the server's greeting and chooses the connection's settings, the
//! node supplies the credentials, and the client gets only the outcome.

use common::util::shorten;

use super::mysql_packets::{FIXED_BYTES, Fields, Greeting, Packet, Response, SSL};
use super::mysql_passwords::{Plugin, encrypt};
use super::peer::Peer;
use super::{ClientKind, LoginError, Upstream};

// The first bytes of the server's packets.
const OK: u8 = 0x00;
const MORE_DATA: u8 = 0x01;
const SWITCH_PLUGIN: u8 = 0xfe;
const ERROR: u8 = 0xff;
// The messages of `caching_sha2_password`.
const REQUEST_PUBLIC_KEY: u8 = 2;
const CACHE_HIT: u8 = 3;
const CACHE_MISS: u8 = 4;

/// An error's marker, number and state, which precede its text.
const ERROR_HEAD_BYTES: usize = 9;
const PACKETS_MAX: usize = 8;
const PLUGIN_NAME_BYTES_MAX: usize = 64;

pub(super) async fn log_in(
    client: &mut Peer,
    kind: ClientKind,
    server: &mut Upstream<'_>,
) -> Result<(), LoginError> {
    let first = Packet::read(&mut server.peer).await?;
    if first.body.first() == Some(&ERROR) {
        return pass_outcome(client, u8::MAX, server, &first.body).await;
    }
    let greeting = Greeting::parse(&first.body)
        .ok_or_else(|| LoginError::malformed("the server's greeting"))?;
    let uses_tls = server.wants_tls();
    if uses_tls && greeting.capabilities & SSL == 0 {
        return Err(Upstream::lacks_tls());
    }
    Packet::send_after(
        client,
        u8::MAX,
        &greeting.for_client(kind == ClientKind::Code),
    )
    .await?;
    let mut request = Packet::read(client).await?;
    if request.body.len() == FIXED_BYTES && kind == ClientKind::Code {
        request = Packet::read(client).await?;
    }
    let Some(mut response) = Response::parse(&request.body) else {
        return Err(LoginError::Failed(
            "the client does not speak MySQL's protocol".to_owned(),
        ));
    };
    let url = server.url();
    if response.database.is_empty() {
        response.database = url.database.as_bytes();
    }

    let mut sequence = first.sequence;
    if uses_tls {
        Packet::send_after(&mut server.peer, sequence, &response.fixed_part(true)).await?;
        sequence = sequence.wrapping_add(1);
        server.start_tls().await?;
    }
    // The server switches to the user's plugin if that is another one.
    let plugin = match Plugin::named(greeting.plugin) {
        Some(Plugin::CachingSha2) => Plugin::CachingSha2,
        _ => Plugin::Native,
    };
    let proof = plugin.proof(server.password(), &greeting.nonce);
    let packet = response.for_server(uses_tls, &url.user, plugin.name(), &proof);
    Packet::send_after(&mut server.peer, sequence, &packet).await?;
    let outcome = authenticate(server, greeting.nonce).await?;
    pass_outcome(client, request.sequence, server, &outcome).await
}

/// Answers the server's challenges, and returns its last packet.
async fn authenticate(
    server: &mut Upstream<'_>,
    mut nonce: Vec<u8>,
) -> Result<Vec<u8>, LoginError> {
    let password = server.password();
    let uses_tls = server.wants_tls();
    for _ in 0..PACKETS_MAX {
        let packet = Packet::read(&mut server.peer).await?;
        let reply = match &packet.body[..] {
            [OK | ERROR, ..] => return Ok(packet.body),
            [SWITCH_PLUGIN, rest @ ..] => {
                let mut fields = Fields(rest);
                let name = fields.string();
                let plugin =
                    Plugin::named(name).filter(|plugin| uses_tls || *plugin != Plugin::Clear);
                let plugin = plugin.ok_or_else(|| unsupported_plugin(&server.redact(name)))?;
                nonce = fields.0.strip_suffix(&[0]).unwrap_or(fields.0).to_vec();
                plugin.proof(password, &nonce)
            }
            [MORE_DATA, CACHE_HIT] => continue,
            [MORE_DATA, CACHE_MISS] if uses_tls => Plugin::Clear.proof(password, &nonce),
            [MORE_DATA, CACHE_MISS] => vec![REQUEST_PUBLIC_KEY],
            [MORE_DATA, key @ ..] => encrypt(password, &nonce, key)
                .ok_or_else(|| LoginError::malformed("the server's public key"))?,
            _ => break,
        };
        Packet::send_after(&mut server.peer, packet.sequence, &reply).await?;
    }
    Err(LoginError::malformed("the server's part of the login"))
}

/// Gives the client the server's acceptance or error, as the answer to the client's packet numbered `previous`.
async fn pass_outcome(
    client: &mut Peer,
    previous: u8,
    server: &mut Upstream<'_>,
    outcome: &[u8],
) -> Result<(), LoginError> {
    if outcome.first() == Some(&OK) {
        return Packet::send_after(client, previous, outcome).await;
    }
    let (head, text) = outcome.split_at(outcome.len().min(ERROR_HEAD_BYTES));
    Packet::send_after(client, previous, &[head, &server.redact(text)].concat()).await?;
    Err(LoginError::Ended)
}

fn unsupported_plugin(name: &[u8]) -> LoginError {
    let name = String::from_utf8_lossy(name);
    LoginError::Failed(format!(
        "the server asks for the plugin {:?}; the node supports caching_sha2_password, mysql_native_password, and \
         mysql_clear_password over TLS",
        shorten::ellipsize_bytes(&name, PLUGIN_NAME_BYTES_MAX)
    ))
}
