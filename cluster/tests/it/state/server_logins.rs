//! Tests the conditional writes that let only one node refresh a login.

use cluster::command::Command;
use cluster::proto::{self, command::Kind};
use cluster::types::{Entry, EntryPayload};
use prost::Message as _;

use super::generator::{LogGenerator, log_id};
use super::harness::StateHarness;

fn command(ciphertext: &[u8], if_version: Option<u64>) -> Command {
    Command::encode(&proto::Command {
        level: 10,
        kind: Some(Kind::PutServerLogin(proto::PutServerLogin {
            server: "s".to_owned(),
            ciphertext: ciphertext.to_vec(),
            if_version,
        })),
        ..proto::Command::default()
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn outdated_writers_change_nothing_and_the_encoding_is_stable() {
    assert_eq!(
        command(b"a", Some(1)).bytes().to_vec(),
        b"\x20\x0a\xe2\x0d\x08\x0a\x01s\x12\x01a\x18\x01"
    );
    let directory = tempfile::tempdir().unwrap();
    let mut state = StateHarness::open(directory.path()).unwrap();
    state.apply(LogGenerator { seed: 1 }.entries(0..1)).await;
    for (step, write, expected) in [
        ("login", command(b"a", None), "\x0a\x01a\x10\x01"),
        ("claim", command(b"b", Some(1)), "\x0a\x01b\x10\x02"),
        ("second claim", command(b"c", Some(1)), "\x0a\x01b\x10\x02"),
        ("logout", command(b"", None), ""),
        ("refresh after the logout", command(b"d", Some(2)), ""),
        ("oversized login", command(&vec![0; 129 << 10], None), ""),
    ] {
        let entry = Entry {
            log_id: log_id(state.next()),
            payload: EntryPayload::Normal(write),
        };
        state.apply(vec![entry]).await;
        let record = state.reader.server_login("s").await.unwrap();
        assert_eq!(
            record.unwrap_or_default().encode_to_vec(),
            expected.as_bytes(),
            "{step}"
        );
    }
}
