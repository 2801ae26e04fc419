//! Large heaps have a file behind them.

use std::time::Duration;

use rustix::process::Signal;

use super::{node_in, run, said};
use crate::server::{children, wait_until};
use crate::support::Node;

fn maps_a_heap(node: &Node) -> bool {
    children(node.pid() as i32).iter().any(|child| {
        let maps = std::fs::read_to_string(format!("/proc/{}/maps", child.pid));
        maps.is_ok_and(|maps| maps.contains("mcp-v8-heap"))
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_heap_is_mapped_when_it_has_grown_and_when_it_is_restored() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = node_in(directory.path(), &[]).await;
    run(&node, "s", "var n = 0").await;
    assert!(!maps_a_heap(&node));
    run(&node, "s", "var b = new Uint8Array(16 << 20).fill(1); 0").await;
    wait_until(
        "the heap to be mapped",
        Duration::from_secs(60),
        async || maps_a_heap(&node),
    )
    .await;
    assert_eq!(
        said(&node, "s", "b.fill(2, 7 << 20); b[9] + ++n").await,
        "2"
    );
    node.signal(Signal::KILL);
    node.ended().await;

    let node = node_in(directory.path(), &[]).await;
    let code = "[b.indexOf(2) >> 20, b.includes(0), n].join()";
    assert_eq!(said(&node, "s", code).await, "'7,false,1'");
    assert!(maps_a_heap(&node));
}
