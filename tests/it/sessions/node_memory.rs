//! The memory of the node's own process does not grow with its warm sessions.

use futures::{StreamExt as _, stream};
use serde_json::json;

use super::packing::metric;
use crate::support::{CostProbe, Node};

/// The node's reserve of 272 MiB, less what a release build takes at its start and what its database may cache.
const GROWTH_BYTES_MAX: usize = 128 << 20;
/// Changes about 0.5 MiB of its session's pages, which is still a small run.
const TURN: &str =
    "globalThis.turns ??= new Uint8Array(200_000); turns.fill(turns[0] + 1); turns.at(-1)";

async fn converse(node: &Node, sessions: usize, turn: usize) {
    let run = async |session: usize| {
        let body = json!({"code": TURN, "session": format!("s{session}")});
        assert_eq!(node.exec_ok(body).await["result"], turn);
    };
    stream::iter(0..sessions).for_each_concurrent(4, run).await;
}

#[tokio::test]
async fn many_small_conversations_fit_the_reserve() {
    const SESSIONS: usize = 300;
    let node = Node::start(&["--verify-states=false"]).await;
    node.exec_ok(json!({"code": "1", "session": "first"})).await;
    let probe = CostProbe::start(node.pid());
    for turn in 1..=2 {
        converse(&node, SESSIONS, turn).await;
    }
    let cost = probe.cost();
    assert!(cost.peak_bytes < GROWTH_BYTES_MAX, "{cost:?}");
    let warm = metric(&node, "mcp_v8_session_warm_processes").await;
    assert_eq!(warm, SESSIONS as u64 + 1);
}

/// The node compares each session's whole memory with its deltas, which it computes without the evicted copies.
#[tokio::test]
async fn sessions_stay_exact_after_their_pages_were_evicted() {
    let node = Node::start(&["--verify-states=true"]).await;
    for turn in 1..=2 {
        converse(&node, 120, turn).await;
    }
}
