//! Recognises the few messages of clients that the rules for unanswered writes would misjudge, or that a login
//! cannot serve.

use crate::link::Action;

/// The messages with which clients of PostgreSQL and MySQL take their leave. No server answers them.
const FAREWELLS: [&[u8]; 2] = [b"X\0\0\0\x04", b"\x01\0\0\0\x01"];
/// How PostgreSQL's request to cancel a query starts. It has a connection of its own, and no answer.
const CANCEL_REQUEST: &[u8] = b"\0\0\0\x10\x04\xd2\x16\x2e";
/// How the last command of SMTP, Redis and other text protocols ends.
const QUIT: &[u8] = b"quit\r\n";
/// Bytes 12 to 20 of a MongoDB message: `OP_MSG`, with only the flag `exhaustAllowed`.
const STREAMING_REQUEST: &[u8] = b"\xdd\x07\0\0\0\0\x01\0";
const HEARTBEAT_BYTES_MAX: usize = 512;
/// The commands with which drivers of Redis Cluster and Sentinel find the servers that they then connect to.
const DISCOVERY_COMMANDS: [&[u8]; 4] = [
    b"*2\r\n$7\r\ncluster\r\n$5\r\nslots\r\n",
    b"*2\r\n$7\r\ncluster\r\n$6\r\nshards\r\n",
    b"*2\r\n$8\r\nsentinel\r\n$7\r\nmasters\r\n",
    b"*3\r\n$8\r\nsentinel\r\n$23\r\nget-master-addr-by-name\r\n",
];
/// Drivers send those commands alone, or after a short greeting.
const DISCOVERY_BYTES_MAX: usize = 512;

/// Whether the action asks Redis for the addresses of other servers.
pub(crate) fn asks_for_other_servers(action: &Action) -> bool {
    let Action::Write(bytes) = action else {
        return false;
    };
    if bytes.len() > DISCOVERY_BYTES_MAX || !bytes.starts_with(b"*") {
        return false;
    }
    let text = bytes.to_ascii_lowercase();
    let is_sent = |command: &&[u8]| memchr::memmem::find(&text, command).is_some();
    DISCOVERY_COMMANDS.iter().any(is_sent)
}

/// Whether the action may have an effect, which only an answer can confirm.
pub(crate) fn expects_answer(action: &Action) -> bool {
    matches!(action, Action::Write(bytes) if !is_silent_farewell(bytes) && !is_heartbeat(bytes))
}

/// Whether the server is expected to close the connection after this action.
pub(crate) fn ends_conversation(action: &Action) -> bool {
    match action {
        Action::Shutdown => true,
        Action::StartTls(_) => false,
        Action::Write(bytes) => {
            let end = &bytes[bytes.len().saturating_sub(QUIT.len())..];
            is_silent_farewell(bytes) || end.eq_ignore_ascii_case(QUIT)
        }
    }
}

fn is_silent_farewell(bytes: &[u8]) -> bool {
    FAREWELLS.contains(&bytes) || (bytes.len() == 16 && bytes.starts_with(CANCEL_REQUEST))
}

/// A MongoDB driver always has one `hello` outstanding, which the server answers only after seconds.
pub(crate) fn is_heartbeat(bytes: &[u8]) -> bool {
    bytes.len() <= HEARTBEAT_BYTES_MAX
        && bytes.get(12..20) == Some(STREAMING_REQUEST)
        && memchr::memmem::find(bytes, b"maxAwaitTimeMS\0").is_some()
}
