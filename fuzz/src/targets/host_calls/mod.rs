//! Every kind of host call and blocking call, up to the point where the node would connect, open a file or start a
//! process.

mod seeds;

use std::sync::{Arc, LazyLock};

use egress::{CallContext, Operations, StoredJournal};
use prost::Message as _;
use runs::client_tools::ClientTools;
use runs::run::fuzzing::{CommandReplayer, signal_request};
use runs::tools::fuzzing::tool_calls;
use runs::workspace::RunFileRequest;
use serde_json::Value;
use stored_data::blobs::{Pack, PackEncoding};
use supervisor::CallMessage;
use tcp::ConnectionTable;
use tokio::sync::mpsc;
use worker_protocol::from_worker::Frame;
use worker_protocol::{Call, FromWorker, Operation, Topic, to_worker};

pub(super) use self::seeds::journal;
pub use self::seeds::{blocking_call, call};
use super::{Frames, PACK_CONTENTS};
use crate::Target;
use crate::fixture::{FIXTURE, SECRET};

/// Accepts an input unless the node rejects a request as invalid or denied, or reports a protocol violation.
pub const TARGET: Target = Target {
    name: "host_calls",
    seeds: seeds::all,
    check: |input| Box::pin(check(input)),
};

/// The node has no data to return, so only a reply that quotes too much of its request can be longer.
const REPLY_BYTES_MAX: usize = 1 << 20;
const RECORDED_KEY_BYTES_MAX: usize = 4096;

static TOOLS: LazyLock<Arc<ClientTools>> = LazyLock::new(|| Arc::new(seeds::tools()));
static JOURNAL: LazyLock<StoredJournal> =
    LazyLock::new(|| StoredJournal::decode(&journal(), 1 << 20).expect("a valid journal"));

/// A run's context, and its table of TCP connections.
fn call_context() -> (CallContext, Arc<ConnectionTable>) {
    let policy = FIXTURE.egress.policy(std::iter::empty());
    let policy = policy.expect("there is no host list to reject");
    let connections = Arc::new(ConnectionTable::new(
        FIXTURE.egress.clone(),
        Arc::clone(&policy),
        Default::default(),
    ));
    let mut operations = Operations::default();
    operations.insert(Operation::Tcp, Arc::clone(&connections) as _);
    operations.insert(
        Operation::Tool,
        tool_calls(FIXTURE.servers.clone(), Arc::clone(&TOOLS)),
    );
    let context = CallContext {
        principal: Default::default(),
        owner: Default::default(),
        policy,
        call_log: Arc::default(),
        before_calls: None,
        lease: Default::default(),
        may_call: None,
        journal: Some(FIXTURE.egress.new_journal()),
        operations,
    };
    (context, connections)
}

async fn check(input: &[u8]) -> bool {
    let Ok(frames) = Frames::decode(input) else {
        return false;
    };
    let (context, connections) = call_context();
    let (_, workspace) = FIXTURE.workspace(RunFileRequest::default());
    workspace.supply_pack(Pack::new(PACK_CONTENTS, PackEncoding::Plain));
    let commands = CommandReplayer::new(&JOURNAL);
    #[expect(
        clippy::disallowed_methods,
        reason = "workers use an unbounded channel"
    )]
    let (to_worker, mut replies) = mpsc::unbounded_channel();
    let handler = FIXTURE.egress.calls(context.clone(), to_worker.clone());
    let mut handler = commands.with_wake_calls(to_worker, handler);
    let mut unanswered = Vec::new();
    let mut is_accepted = true;
    for body in frames.bodies {
        let Ok(FromWorker { frame: Some(frame) }) = worker_protocol::decode(&body) else {
            return false;
        };
        let message = match frame {
            Frame::Call(call) => {
                is_accepted &= classify(&context, &call);
                unanswered.push(call.id);
                CallMessage::Call(call)
            }
            Frame::Piece(chunk) => CallMessage::Piece(chunk),
            Frame::Want(request) => CallMessage::Want(request),
            Frame::Close(close) => {
                unanswered.retain(|id| *id != close.id);
                CallMessage::Close(close)
            }
            Frame::Question(call) if call.topic() == Topic::Tcp => {
                let (reply, _) = Box::pin(connections.answer(&call.request)).await;
                is_accepted &= check_reply(&reply.to_string());
                continue;
            }
            Frame::Question(call) => {
                let result = match call.topic() {
                    Topic::Command => Box::pin(commands.answer(call, &workspace)).await,
                    _ => Box::pin(workspace.answer(call, Some(&context))).await,
                };
                is_accepted &= check_reply(&result.reply);
                continue;
            }
            _ => continue,
        };
        if handler.take(message).is_err() {
            return false;
        }
    }
    for key in workspace.file_inputs().unwrap_or_default().notes.keys() {
        assert!(
            key.len() <= RECORDED_KEY_BYTES_MAX,
            "the run retains a request of {} bytes",
            key.len()
        );
    }
    // A call that never gets an answer makes the input time out.
    while !unanswered.is_empty() {
        if let Some(to_worker::Frame::Answer(answer)) = replies.recv().await {
            unanswered.retain(|id| *id != answer.id);
            is_accepted &= check_reply(&answer.reply);
        }
    }
    is_accepted
}

/// Examines a call as a durable program does before it sends it. Returns false for an invalid signal.
fn classify(context: &CallContext, call: &Call) -> bool {
    let operation = context.operations.get(call.operation);
    if let Some(effect) = operation.effect(&context.policy, &call.request) {
        assert!(effect.what.chars().count() <= 256, "{}", effect.what);
    }
    call.operation() != Operation::Signal || signal_request(&call.request).is_ok()
}

/// Returns whether the request has passed validation.
fn check_reply(reply: &str) -> bool {
    assert!(
        reply.len() <= REPLY_BYTES_MAX,
        "a reply has {} bytes",
        reply.len()
    );
    assert!(!reply.contains(SECRET), "a secret leaked: {reply}");
    let reply: Value = serde_json::from_str(reply).expect("a reply should be JSON");
    !matches!(
        reply["error"]["code"].as_str(),
        Some(
            "EINVAL"
                | "invalid_request"
                | "invalid_arguments"
                | "network_denied"
                | "not_recorded"
                | "tool_not_found"
        )
    )
}
