//! The resources that calls between nodes hold.

use std::time::{Duration, Instant};

use cluster::peers::PeerChannel;
use cluster::proto::InspectRequest;
use cluster::proto::forward_client::ForwardClient;
use common::caller::{Caller, Owner};
use common::util::hex;
use prost::Message as _;
use rustix::process::Signal;
use serde_json::json;
use supervisor::RunLimits;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::runs::SLEEP;
use super::voter_and_compute_node;
use crate::access::member_of;
use crate::access::person::Person;
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

pub async fn peer_inspections_and_cancellations() {
    let mut fleet = voter_and_compute_node();
    fleet.start_all().await;
    let greedy = member_of(&fleet, &["greedy"]).await;
    let modest = member_of(&fleet, &["modest"]).await;
    inspections(&fleet, &modest).await;
    fleet.members[1].signal(Signal::STOP);
    cancellations(&greedy, &modest).await;
}

/// Sends the calls that a node of another architecture would send.
async fn inspections(fleet: &Fleet, modest: &Person) {
    modest.runs("s", "1").await;
    let session = modest.get("/api/sessions/s").await;
    let engine_id = session["engine"]
        .as_str()
        .and_then(hex::decode_hash)
        .expect("an engine id");
    let channel =
        PeerChannel::connect_unix(&fleet.members[0].directory.join("admin.sock")).expect("a path");
    let limits = RunLimits {
        timeout: Duration::from_secs(250),
        heap_bytes_max: 64 << 20,
        array_buffer_bytes_max: 64 << 20,
        memory_bytes_max: 128 << 20,
        stack_bytes_max: 512 << 10,
        template_bytes: 0,
        result_bytes_max: 1000,
    };
    let inspect = |owner: &str, code: &str| {
        let run = worker_protocol::Run {
            code: code.to_owned(),
            ..Default::default()
        };
        let mut call = tonic::Request::new(InspectRequest {
            engine_id: engine_id.to_vec(),
            heap_id: Vec::new(),
            run: run.encode_to_vec(),
            limits_json: serde_json::to_vec(&limits).expect("JSON"),
        });
        Caller::anonymous_admin()
            .for_owner(Owner::of_record(owner))
            .write_peer_headers(call.metadata_mut().as_mut());
        let mut client = ForwardClient::new(channel.clone());
        async move { client.inspect(call).await.expect("the inspection succeeds") }
    };
    let mut stalled: JoinSet<_> = (0..2).map(|_| inspect("greedy", SLEEP)).collect();
    wait_until("a further inspection to wait", async || {
        timeout(Duration::from_secs(1), inspect("greedy", "1"))
            .await
            .is_err()
    })
    .await;
    inspect("modest", "1").await;
    assert!(stalled.try_join_next().is_none());
}

/// A forwarded cancellation waits for the stopped node. One that is over its owner's share returns at once.
async fn cancellations(greedy: &Person, modest: &Person) {
    const FORWARDED_MAX: usize = 32;
    const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
    let cancel = |person: &Person| {
        let message = json!({"jsonrpc": "2.0", "method": "notifications/cancelled", "params": {"requestId": 1}});
        person
            .request("POST /mcp")
            .header("mcp-session-id", "client")
            .header("mcp-protocol-version", "2025-11-25")
            .json(&message)
            .send()
    };
    // A call also ends early at the moment when its connection fails a ping.
    wait_until("the cancellation to be forwarded", async || {
        let mut flood: JoinSet<_> = (0..=FORWARDED_MAX).map(|_| cancel(greedy)).collect();
        let excess = flood
            .join_next()
            .await
            .expect("a request")
            .expect("no panic");
        assert_eq!(excess.expect("a response").status(), 202);
        let started = Instant::now();
        assert_eq!(cancel(modest).await.expect("a response").status(), 202);
        started.elapsed() >= REPLY_TIMEOUT
    })
    .await;
}
