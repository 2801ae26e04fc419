//! Logins against servers that misbehave. `tests/interop/databases/` has the real ones.

use common::config::NetConfig;

use super::*;

const PASSWORD: &str = "a-long-and-secret-password";
const POSTGRES_STARTUP: &[u8] = b"\0\0\0\x13\0\x03\0\0user\0root\0\0";

struct Transcript {
    outcome: Result<(), Failure>,
    to_client: Vec<u8>,
    to_server: Vec<u8>,
}

/// Runs a login in which each side sends all its bytes at once, and then ends its output.
async fn log_in(url: &str, from_client: &[u8], from_server: &[u8]) -> Transcript {
    let egress = Egress::new(&NetConfig::default()).unwrap();
    let login = Login {
        name: "DB".to_owned(),
        host: "db.secret.invalid".to_owned(),
        url: DatabaseUrl::parse(&url.replace("PASSWORD", PASSWORD)).unwrap(),
    };
    let (mut client, client_side) = tokio::io::duplex(1 << 20);
    let (mut server, server_side) = tokio::io::duplex(1 << 20);
    for (stream, bytes) in [(&mut client, from_client), (&mut server, from_server)] {
        stream.write_all(bytes).await.unwrap();
        stream.shutdown().await.unwrap();
    }
    let upstream = Upstream::new(&egress, &login, Box::new(server_side));
    let mut transcript = Transcript {
        outcome: serve(Box::new(client_side), ClientKind::Command, upstream, &|| {}).await,
        to_client: Vec::new(),
        to_server: Vec::new(),
    };
    client.read_to_end(&mut transcript.to_client).await.unwrap();
    server.read_to_end(&mut transcript.to_server).await.unwrap();
    assert!(!contains(&transcript.to_client, PASSWORD));
    assert!(!format!("{:?}", transcript.outcome).contains(PASSWORD));
    transcript
}

fn contains(bytes: &[u8], text: &str) -> bool {
    memchr::memmem::find(bytes, text.as_bytes()).is_some()
}

fn postgres_message(tag: u8, body: &[u8]) -> Vec<u8> {
    [&[tag][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn failure_of(transcript: &Transcript) -> &str {
    &transcript
        .outcome
        .as_ref()
        .expect_err("the login fails")
        .message
}

#[tokio::test]
async fn the_client_cannot_choose_the_user_and_sees_no_challenge() {
    let accepted = postgres_message(b'R', &[0; 4]);
    let from_server = [postgres_message(b'R', &[0, 0, 0, 3]), accepted.clone()].concat();
    let transcript = log_in(
        "postgres://app:PASSWORD@127.0.0.1/shop",
        POSTGRES_STARTUP,
        &from_server,
    )
    .await;
    assert_eq!(transcript.outcome, Ok(()));
    assert_eq!(transcript.to_client, accepted);
    assert!(contains(
        &transcript.to_server,
        "database\0shop\0user\0app\0\0"
    ));
    assert!(!contains(&transcript.to_server, "root"));
}

#[tokio::test]
async fn an_echoed_password_is_masked() {
    let error = postgres_message(b'E', format!("SFATAL\0Mwrong: {PASSWORD}\0\0").as_bytes());
    let transcript = log_in(
        "postgres://app:PASSWORD@127.0.0.1/",
        POSTGRES_STARTUP,
        &error,
    )
    .await;
    assert!(contains(&transcript.to_client, "Mwrong: ****"));

    let refusal = format!("-ERR unknown command AUTH {PASSWORD}\r\n");
    let transcript = log_in("redis://:PASSWORD@127.0.0.1", b"", refusal.as_bytes()).await;
    assert!(failure_of(&transcript).contains("AUTH ****"));

    let value = format!("+OK\r\n+{PASSWORD}\r\n");
    let transcript = log_in("redis://:PASSWORD@127.0.0.1", b"", value.as_bytes()).await;
    assert_eq!(transcript.to_client.len(), PASSWORD.len() + 3);
}

#[tokio::test]
async fn nothing_is_sent_to_a_server_that_declines_tls_or_injects_bytes_before_it() {
    for (from_server, expected) in [(&b"N"[..], "sslmode=disable"), (b"SR", "consent to TLS")] {
        let transcript = log_in("postgres://app:PASSWORD@db/", POSTGRES_STARTUP, from_server).await;
        assert!(
            failure_of(&transcript).contains(expected),
            "{:?}",
            transcript.outcome
        );
        assert_eq!(transcript.to_server.len(), 8);
    }
}

#[tokio::test]
async fn a_server_cannot_skip_its_part_of_scram_or_the_channel_binding() {
    let accepted = postgres_message(b'R', &[0; 4]);
    let from_server = [
        postgres_message(b'R', b"\0\0\0\x0aSCRAM-SHA-256\0\0"),
        accepted.clone(),
    ]
    .concat();
    let transcript = log_in(
        "postgres://app:PASSWORD@127.0.0.1/",
        POSTGRES_STARTUP,
        &from_server,
    )
    .await;
    assert!(failure_of(&transcript).contains("SCRAM"));

    let url = "postgres://app:PASSWORD@127.0.0.1/?channel_binding=require";
    for from_server in [accepted, postgres_message(b'R', &[0, 0, 0, 3])] {
        let transcript = log_in(url, POSTGRES_STARTUP, &from_server).await;
        assert!(failure_of(&transcript).contains("channel_binding"));
        assert!(!contains(&transcript.to_server, PASSWORD));
    }
}

#[tokio::test]
async fn an_address_other_than_loopback_gets_no_password_without_tls() {
    let asks_for_password = postgres_message(b'R', &[0, 0, 0, 3]);
    for (url, from_server) in [
        ("postgres://app:PASSWORD@192.0.2.1/", &asks_for_password[..]),
        (
            "postgres://app:PASSWORD@[2001:db8::1]/",
            &asks_for_password[..],
        ),
        ("redis://:PASSWORD@192.0.2.1", &b"+OK\r\n"[..]),
        ("redis://:PASSWORD@cache", &b"+OK\r\n"[..]),
        ("redis+tls://:PASSWORD@127.0.0.1", &b"+OK\r\n"[..]),
    ] {
        let transcript = log_in(url, POSTGRES_STARTUP, from_server).await;
        assert!(failure_of(&transcript).contains("sslmode=disable"), "{url}");
        assert!(!contains(&transcript.to_server, PASSWORD), "{url}");
    }
}

#[tokio::test]
async fn a_server_gets_no_answer_for_a_method_that_the_url_excludes() {
    let accepted = postgres_message(b'R', &[0; 4]);
    let after = |challenge: &[u8]| [postgres_message(b'R', challenge), accepted.clone()].concat();
    let servers = [
        accepted.clone(),
        after(b"\0\0\0\x03"),
        after(b"\0\0\0\x05salt"),
    ];
    for (methods, expected) in [
        ("scram-sha-256", [false, false, false]),
        ("md5,none", [true, false, true]),
        ("password", [false, true, false]),
        ("!password,!none", [false, false, true]),
    ] {
        let url = format!("postgres://app:PASSWORD@127.0.0.1/?require_auth={methods}");
        for (from_server, is_allowed) in servers.iter().zip(expected) {
            let transcript = log_in(&url, POSTGRES_STARTUP, from_server).await;
            assert_eq!(transcript.outcome.is_ok(), is_allowed, "{methods}");
            assert_eq!(
                transcript.to_server.ends_with(b"user\0app\0\0"),
                !is_allowed || *from_server == accepted
            );
        }
    }
}

#[tokio::test]
async fn lengths_and_message_counts_are_bounded() {
    let notices = postgres_message(b'N', b"\0").repeat(1000);
    for (url, from_client, from_server) in [
        (
            "postgres://app:PASSWORD@127.0.0.1/",
            POSTGRES_STARTUP,
            &b"R\x7f\xff\xff\xff"[..],
        ),
        (
            "postgres://app:PASSWORD@127.0.0.1/",
            POSTGRES_STARTUP,
            b"R\0\0\0\0",
        ),
        (
            "postgres://app:PASSWORD@127.0.0.1/",
            POSTGRES_STARTUP,
            &notices,
        ),
        ("mysql://app:PASSWORD@127.0.0.1/", b"", b"\xff\xff\xff\0"),
        ("redis://:PASSWORD@127.0.0.1", b"", &[b'-'; 5000]),
    ] {
        let transcript = log_in(url, from_client, from_server).await;
        assert!(failure_of(&transcript).contains("malformed"), "{url}");
    }
}
