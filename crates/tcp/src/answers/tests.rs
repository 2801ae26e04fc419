use super::{Replies, Requests};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Answered,
    Owed,
    Opaque,
}

/// Each turn is a write, the input after it, and the resulting state. The bytes arrive whole, and one at a time.
#[track_caller]
fn check(turns: &[(&[u8], &[u8], State)]) {
    for piece_bytes in [usize::MAX, 1] {
        let (mut requests, mut replies) = (Requests::default(), Replies::default());
        for (index, (write, input, expected)) in turns.iter().enumerate() {
            for piece in write.chunks(piece_bytes) {
                requests.read(piece);
            }
            for piece in input.chunks(piece_bytes) {
                replies.read(piece, &requests);
            }
            let state = match replies.are_incomplete(&requests) {
                _ if replies.is_opaque(&requests) => State::Opaque,
                true => State::Owed,
                false => State::Answered,
            };
            assert_eq!(state, *expected, "turn {index} in pieces of {piece_bytes}");
        }
    }
}

/// A PostgreSQL message for each tag. Their bodies contain the bytes of `ReadyForQuery`.
fn messages(tags: &str) -> Vec<u8> {
    let message = |tag| [&[tag][..], b"\0\0\0\x0aZ\0\0\0\x05I"].concat();
    tags.bytes().flat_map(message).collect()
}

#[test]
fn postgres_answers_end_with_ready_for_query() {
    check(&[
        (b"\0\0\0\x08\x04\xd2\x16\x2f", b"S", State::Answered),
        (
            b"\0\0\0\x09\0\x03\0\0\0",
            &messages("RSKZ"),
            State::Answered,
        ),
        (&messages("Q"), &messages("NAS"), State::Owed),
        (b"", &messages("CZ"), State::Answered),
        (&messages("PBESPBES"), &messages("12CZ"), State::Owed),
        (b"", &messages("EZ"), State::Answered),
        (&messages("PBEHS"), &messages("12G"), State::Owed),
        (&messages("ddcS"), &messages("CZ"), State::Answered),
        (&messages("Q"), &messages("W"), State::Opaque),
    ]);
}

#[test]
fn redis_answers_each_command_once() {
    const GET: &[u8] = b"*2\r\n$3\r\nGET\r\n$4\r\n*1\r\n\r\n";
    const SUBSCRIBE: &[u8] = b"*3\r\n$9\r\nSUBSCRIBE\r\n$1\r\na\r\n$1\r\nb\r\n";
    check(&[
        (&[GET, GET].concat(), b"$-1\r\n", State::Owed),
        (b"", b">2\r\n+invalidate\r\n*0\r\n", State::Owed),
        (b"", b"|1\r\n+a\r\n:1\r\n%1\r\n$2\r\n\r\n\r\n", State::Owed),
        (b"", b"*-1\r\n", State::Answered),
        (SUBSCRIBE, b"*1\r\n:1\r\n*1\r\n:2\r\n", State::Answered),
        (GET, b"$3\r\nab", State::Owed),
        (b"", b"c\r\n", State::Answered),
        (
            b"*3\r\n$6\r\nclient\r\n$5\r\nreply\r\n$3\r\noff\r\n",
            b"",
            State::Opaque,
        ),
    ]);
}

#[test]
fn other_protocols_are_opaque() {
    check(&[
        (b"", b"220 ready\r\n", State::Opaque),
        (b"*1\r\n", b"", State::Opaque),
    ]);
    check(&[(b"PING\r\n", b"+PONG\r\n", State::Opaque)]);
    check(&[(b"\0\0\0\x10\0\x12\0\x03", b"", State::Opaque)]);
    check(&[(b"*1\r\n$4\r\nPING\r\n", b"$99999999999\r\n", State::Opaque)]);
}
