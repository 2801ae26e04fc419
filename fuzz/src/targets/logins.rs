//! Logins to databases, in which both the client and the server are untrusted.

use egress::secrets::{DatabaseUrl, Login};
use prost::Message;
use tcp::login::{ClientKind, Upstream, certificate_hash, serve};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

use crate::Target;
use crate::fixture::{FIXTURE, SECRET};

/// Accepts an input unless the node fails the login.
pub const TARGET: Target = Target {
    name: "logins",
    seeds,
    check: |input| Box::pin(check(input)),
};

const URLS: [&str; 5] = [
    "postgres://app:PASSWORD@127.0.0.1/shop",
    "mysql://app:PASSWORD@127.0.0.1/shop",
    "redis://app:PASSWORD@127.0.0.1",
    "postgres://app:PASSWORD@db.example/?channel_binding=require",
    "mysql://app:PASSWORD@db.example/",
];
/// Holds all that the node writes to one side, so that it never waits for a reader.
const PIPE_BYTES: usize = 4 << 20;

type Messages = Vec<Vec<u8>>;

/// Each side sends all its messages at once, and then ends its output.
#[derive(Message)]
struct Conversation {
    /// Selects one of [`URLS`].
    #[prost(uint32, tag = "1")]
    url: u32,
    #[prost(bool, tag = "2")]
    is_command: bool,
    #[prost(bytes = "vec", repeated, tag = "3")]
    from_client: Vec<Vec<u8>>,
    #[prost(bytes = "vec", repeated, tag = "4")]
    from_server: Vec<Vec<u8>>,
    #[prost(bytes = "vec", tag = "5")]
    certificate: Vec<u8>,
}

/// Returns a peer that has sent `messages`, and the node's end of its connection.
async fn peer(messages: &[Vec<u8>]) -> (DuplexStream, DuplexStream) {
    let (mut peer, node_end) = tokio::io::duplex(PIPE_BYTES);
    peer.write_all(&messages.concat()).await.expect("a pipe");
    peer.shutdown().await.expect("a pipe");
    (peer, node_end)
}

async fn check(input: &[u8]) -> bool {
    let Ok(conversation) = Conversation::decode(input) else {
        return false;
    };
    assert!([32, 48, 64].contains(&certificate_hash(&conversation.certificate).len()));
    let url = URLS[conversation.url as usize % URLS.len()].replace("PASSWORD", SECRET);
    let login = Login {
        name: "DB".to_owned(),
        host: "db.secret.invalid".to_owned(),
        url: DatabaseUrl::parse(&url).expect("a valid URL"),
    };
    let kind = if conversation.is_command {
        ClientKind::Command
    } else {
        ClientKind::Code
    };
    let (mut client, client_end) = peer(&conversation.from_client).await;
    let (_server, server_end) = peer(&conversation.from_server).await;
    let upstream = Upstream::new(&FIXTURE.egress, &login, Box::new(server_end));
    let outcome = serve(Box::new(client_end), kind, upstream, &|| {}).await;

    let mut received = Vec::new();
    client.read_to_end(&mut received).await.expect("a pipe");
    let visible = format!("{} {outcome:?}", received.escape_ascii());
    assert!(!visible.contains(SECRET), "the password leaked: {visible}");
    outcome.is_ok()
}

fn postgres_message(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn mysql_packet(sequence: u8, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    let mut header = (body.len() as u32).to_le_bytes();
    header[3] = sequence;
    [&header[..], &body].concat()
}

fn postgres_conversations() -> Vec<(Messages, Messages)> {
    let startup = b"\0\0\0\x1e\0\x03\0\0user\0root\0database\0a\0\0".to_vec();
    let tls_request = b"\0\0\0\x08\x04\xd2\x16\x2f".to_vec();
    let cancellation = b"\0\0\0\x10\x04\xd2\x16\x2epid.key.".to_vec();
    let challenge = |body: &[u8]| postgres_message(b'R', body);
    let echo = |tag| postgres_message(tag, format!("SFATAL\0C28P01\0M{SECRET}\0\0").as_bytes());
    let accepted = challenge(&[0; 4]);
    vec![
        (
            vec![tls_request, startup.clone()],
            vec![challenge(b"\0\0\0\x05salt"), accepted.clone(), echo(b'D')],
        ),
        (
            vec![startup.clone()],
            vec![echo(b'N'), challenge(b"\0\0\0\x03"), accepted],
        ),
        (
            vec![startup],
            vec![challenge(b"\0\0\0\x0aSCRAM-SHA-256\0\0"), echo(b'E')],
        ),
        (vec![cancellation], Vec::new()),
    ]
}

fn mysql_conversations() -> Vec<(Messages, Messages)> {
    let greeting = mysql_packet(
        0,
        &[
            b"\x0a9.6.0\0id..12345678\0\xff\xff\x2d\x02\0\xff\xdf\x15",
            &[0; 10],
            b"123456789012\0caching_sha2_password\0",
        ],
    );
    let settings = [&b"\x08\x82\x38\0\0\0\0\x01\x2d"[..], &[0; 23]].concat();
    let credentials = b"root\0\x02abshop\0mysql_native_password\0\x04\x01k\x01v";
    let response = mysql_packet(1, &[&settings, credentials]);
    let accepted = mysql_packet(4, &[b"\0\0\0\x02\0\0\0", SECRET.as_bytes()]);
    let refused = mysql_packet(4, &[b"\xff\x15\x04#28000", SECRET.as_bytes()]);
    let switch = mysql_packet(2, &[b"\xfemysql_native_password\0", &[b'n'; 20], b"\0"]);
    vec![
        (
            vec![mysql_packet(1, &[&settings]), response.clone()],
            vec![
                greeting.clone(),
                mysql_packet(2, &[&[1, 3]]),
                accepted.clone(),
            ],
        ),
        (
            vec![response.clone()],
            vec![greeting.clone(), switch, accepted],
        ),
        (
            vec![response],
            vec![greeting, mysql_packet(2, &[&[1, 4]]), refused.clone()],
        ),
        (Vec::new(), vec![refused]),
    ]
}

fn seeds() -> Vec<Vec<u8>> {
    let replies = vec![b"+OK\r\n".to_vec(), format!("+{SECRET}\r\n").into_bytes()];
    let redis = vec![(vec![b"PING\r\n".to_vec()], replies)];
    let mut seeds = Vec::new();
    for (url, conversations) in (0..).zip([postgres_conversations(), mysql_conversations(), redis])
    {
        for (from_client, from_server) in conversations {
            let conversation = Conversation {
                url,
                is_command: false,
                from_client,
                from_server,
                certificate:
                    b"\x30\x81\x10\x30\x02ab\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03"
                        .to_vec(),
            };
            seeds.push(conversation.encode_to_vec());
        }
    }
    seeds
}
