//! An approval rule for a name also covers the name's address, and the reverse.

use serde_json::json;

use super::super::person::Person;
use super::nodes::configure;
use super::{approve, create, parked, result};
use crate::cluster::fleet::Fleet;
use crate::support::web_server::WebServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_allowed_alias_of_a_guarded_host_gets_nothing_unasked() {
    if !crate::support::can_run_commands() {
        return;
    }
    check_alias("localhost", "127.0.0.1").await;
    check_alias("127.0.0.1", "localhost").await;
}

async fn check_alias(listed: &str, alias: &str) {
    let bank = WebServer::start().await;
    let open = WebServer::start().await;
    let guarded = [bank.host().replace("127.0.0.1", listed)];
    let allowed = [&bank, &open].map(|server| server.host().replace("127.0.0.1", alias));
    let open_host = &allowed[1];
    let config = format!(
        "net.guarded = {{ hosts = {guarded:?}, private = true, approve = true }}
        net.allowed = {{ hosts = {allowed:?}, private = true }}
        commands.allow-net = {allowed:?}"
    );
    let mut fleet = Fleet::new();
    fleet.add("n1", &["--allow-commands", "--verify-states=false"]);
    fleet
        .environment
        .push(("PATH", std::env::var("PATH").expect("PATH is set")));
    configure(&mut fleet, 0, &config);
    fleet.start_all().await;
    let person = Person::at(fleet.members[0].url(""));
    let fetch = |url: &str| {
        format!(
            "await fetch('{url}', {{ method: 'POST' }}).then(reply => reply.status, error => error.cause.code)"
        )
    };
    for host in &allowed {
        let is_open = host == open_host;
        let url = format!("http://{host}/pay");
        for url in [url.clone(), format!("http://{open_host}/to?{url}")] {
            let reply = person.runs("s", &fetch(&url)).await;
            let expected = if is_open {
                json!(200)
            } else {
                json!("approval_required")
            };
            assert_eq!(reply["result"], expected, "{url}");
        }
        for tunnel in ["", "--proxytunnel"] {
            let code = format!("curl -fsS --noproxy '' {tunnel} -d paid {url}");
            let reply = person
                .succeeds("POST /api/exec", json!({"code": code, "language": "bash"}))
                .await;
            let expected = if is_open { "paid" } else { "403" };
            assert!(
                reply["output"].to_string().contains(expected),
                "{code}: {reply}"
            );
        }
    }
    let task = create(&person, json!({"code": fetch(&bank.url("/pay"))})).await;
    let approval = parked(&person, &task, 1).await.remove(0);
    assert!(bank.requests().is_empty());
    approve(&person, &approval).await;
    assert_eq!(result(&person, &task).await, 200);
    assert_eq!(bank.requests().len(), 1);
}
