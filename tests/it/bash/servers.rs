//! Tests of the advice for a server that runs until its command times out.

use serde_json::json;

use super::{ShellNode, bash_with};
use crate::support::wait_until;

const SERVER: &str = "python3 -m http.server 8123";

#[tokio::test(flavor = "multi_thread")]
async fn timeout_names_the_listening_port() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("[commands]\nallow-net = ['example.com']").await;
    let limit = json!({"timeout_ms": 1000});
    let reply = shell.exec(bash_with("s", "sleep 60", limit.clone())).await;
    assert_eq!(reply["status"], "timed_out");
    assert!(!reply.to_string().contains("listening"), "{reply}");
    for request in [
        bash_with("s", SERVER, limit),
        json!({"code": format!("require('child_process').execSync('{SERVER}')"), "timeout_ms": 1000}),
        json!({"code": format!("require('child_process').execSync('{SERVER}', {{ timeout: 1000 }})")}),
    ] {
        // On a busy machine, the server may start too late.
        wait_until("advice", async || {
            shell
                .exec(request.clone())
                .await
                .to_string()
                .contains("listening on port 8123")
        })
        .await;
    }
}
