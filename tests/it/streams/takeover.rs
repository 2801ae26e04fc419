//! The calls and forms that a client has open when the process that runs the node exits.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{Client, User};
use crate::support::web_server::WebServer;
use crate::support::{signal, wait_until};

impl Client {
    async fn wait_for_method(&mut self, method: &str) -> Value {
        loop {
            let message = self.receive_message().await;
            if message["method"] == method {
                return message;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_answer_to_an_old_form_decides_nothing() {
    let user = User::new();
    let web = WebServer::start().await;
    let settings = format!(
        "tools.approve-in-client = true\nnet.pay = {{ hosts = ['{}'], approve = true }}",
        web.host()
    );
    let _holder = user.open("A", &settings).await;
    let mut guest = user.open("B", &settings).await;
    let code = format!("await fetch('{}', {{ method: 'POST' }})", web.url("/pay"));
    guest.start_run(&code, None).await;
    let old = guest.wait_for_method("elicitation/create").await;
    user.take_over(&guest).await;
    assert_eq!(
        guest.wait_for_method("notifications/cancelled").await["params"]["requestId"],
        old["id"]
    );
    let call = guest.start_run(&code, None).await;
    let new = guest.wait_for_method("elicitation/create").await;
    for (form, approve) in [(old, true), (new, false)] {
        let result = json!({"action": "accept", "content": {"approve": approve}});
        guest
            .send_message(json!({"jsonrpc": "2.0", "id": form["id"], "result": result}))
            .await;
    }
    let reply = guest.wait_for_response(call).await;
    assert!(
        reply["isError"] == true && web.requests().is_empty(),
        "{reply}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closing_client_lets_the_runs_of_others_finish() {
    let user = User::new();
    let web = WebServer::start().await;
    let mut holder = user.open("A", "").await;
    let mut guest = user
        .open("B", &format!("allow-net = ['{}']", web.host()))
        .await;
    let call = guest
        .start_run(
            &format!("(await fetch('{}')).status", web.url("/held")),
            None,
        )
        .await;
    wait_until("the request", async || web.held() == 1).await;
    holder.input = None;
    wait_until("the drain", async || {
        holder.log.text().contains("waiting up to")
    })
    .await;
    web.release();
    let reply = guest.wait_for_response(call).await;
    assert_eq!(reply["structuredContent"]["result"], 200, "{reply}");
    holder.disconnect().await;
    assert_eq!(guest.run("1", "s").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_run_gains_no_access_from_the_next_node() {
    let user = User::new();
    let _holder = user.client().await;
    let successor = user.open("B", "").await;
    let mut plain = user.client().await;
    let code = "console.log('started'); await sleep(3000); require('fs').readdirSync('/mnt')";
    let call = plain.start_run(code, None).await;
    plain.wait_for_method("notifications/message").await;
    signal(plain.pid().cast_signed(), Signal::STOP);
    user.take_over(&successor).await;
    signal(plain.pid().cast_signed(), Signal::CONT);
    let reply = plain.wait_for_response(call).await;
    assert_eq!(reply["structuredContent"]["result"], json!([]), "{reply}");
}
