//! Tests of the commands that suspend an engine and move its sessions.

use cluster::proto::{self, command::Kind};
use prost::Message as _;

use super::golden::hex;

#[test]
fn suspension_has_a_stable_encoding() {
    for (suspended, bytes) in [
        (None, "ca02030a0107"),
        (Some(true), "ca02050a01071801"),
        (Some(false), "ca02050a01071800"),
    ] {
        let kind = Kind::SetEngineState(proto::SetEngineState {
            id: vec![7],
            state: 0,
            suspended,
        });
        let command = proto::Command {
            kind: Some(kind),
            ..Default::default()
        };
        assert_eq!(hex(&command.encode_to_vec()), bytes);
    }
}

#[test]
fn moves_have_a_stable_encoding() {
    let policy = proto::MovePolicy {
        carries_values: true,
        sweep_percent: 10,
        initial_sessions: 3,
        index: 4,
    };
    let set = Kind::SetMovePolicy(proto::SetMovePolicy {
        engine_id: vec![7],
        policy: Some(policy),
    });
    let defer = Kind::DeferMove(proto::DeferMove {
        session_id: vec![7],
        if_reset_ms: 1,
        reason: "r".to_owned(),
        deferral: Some(proto::MoveDeferral {
            policy_index: 4,
            kind: proto::DeferralKind::Slow.into(),
            retry_ms: 5,
        }),
    });
    let clear = Kind::ClearMoveNotice(proto::ClearMoveNotice {
        session_id: vec![7],
        if_reset_ms: 1,
    });
    let switch = Kind::MoveSession(proto::MoveSession {
        notice: "n".to_owned(),
        ..proto::MoveSession::default()
    });
    for (kind, bytes) in [
        (set, "a2150d0a010712080801100a18032004"),
        (defer, "aa15100a010710011a01722206080410021805"),
        (clear, "b215050a01071001"),
        (switch, "8a040332016e"),
    ] {
        let mut encoded = Vec::new();
        kind.encode(&mut encoded);
        assert_eq!(hex(&encoded), bytes);
    }
}
