//! Tasks over MCP: the tasks extension on any node, and the `task_*` tools.

use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};

use crate::cluster::fleet::Fleet;
use crate::support::{Node, PATIENCE, wait_until};

/// Builds an MCP request. If `knows` is true, the client declares support for the tasks extension.
fn request(url: &str, method: &str, name: &str, mut params: Value, knows: bool) -> RequestBuilder {
    let capabilities = match knows {
        true => json!({ "extensions": { "io.modelcontextprotocol/tasks": {} } }),
        false => json!({}),
    };
    params["_meta"] = json!({
        "io.modelcontextprotocol/protocolVersion": "2026-07-28",
        "io.modelcontextprotocol/clientCapabilities": capabilities,
    });
    let body = json!({ "jsonrpc": "2.0", "id": 7, "method": method, "params": params });
    Client::new()
        .post(format!("{url}/mcp?replies=structured"))
        .header("content-type", "application/json")
        .header("accept", "application/json, text/event-stream")
        .header("mcp-protocol-version", "2026-07-28")
        .header("mcp-method", method)
        .header("mcp-name", name)
        .body(body.to_string())
}

/// Parses the messages in a response body, which is either one JSON message or an event stream.
fn messages(text: &str) -> Vec<Value> {
    let events = text.lines().filter_map(|line| line.strip_prefix("data: "));
    let parse = |text| serde_json::from_str(text).expect("JSON");
    match text.starts_with('{') {
        true => vec![parse(text)],
        false => events
            .filter(|data| data.starts_with('{'))
            .map(parse)
            .collect(),
    }
}

/// Sends a request and returns its result or its error.
async fn send_mcp_request(
    url: &str,
    method: &str,
    name: &str,
    params: Value,
    knows: bool,
) -> Value {
    let reply = request(url, method, name, params, knows).send().await;
    let text = reply
        .expect("a response")
        .text()
        .await
        .expect("a complete body");
    let reply = &messages(&text)[0];
    match reply.get("result") {
        Some(result) => result.clone(),
        None => reply["error"].clone(),
    }
}

async fn tool(url: &str, name: &str, arguments: Value, knows_tasks: bool) -> Value {
    let params = json!({ "name": name, "arguments": arguments });
    send_mcp_request(url, "tools/call", name, params, knows_tasks).await
}

async fn task(url: &str, method: &str, id: &str) -> Value {
    send_mcp_request(url, method, id, json!({ "taskId": id }), true).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn task_is_visible_on_all_nodes_and_outlives_its_creator() {
    let mut fleet = Fleet::start_three_nodes().await;
    let urls: Vec<String> = fleet.members.iter().map(|member| member.url("")).collect();
    // A run that finishes quickly returns its result directly.
    let quick = tool(&urls[0], "run_js", json!({"code": "1 + 2"}), true).await;
    assert_eq!(quick["resultType"], "complete", "{quick}");
    assert_eq!(quick["structuredContent"]["result"], 3);
    // A client without the tasks extension never receives a task.
    let slow = json!({
        "code": "await new Promise((done) => setTimeout(done, input)); console.log('late'); 'done'",
        "input": 3000,
        "timeout_ms": 20_000,
    });
    let waited = tool(&urls[0], "run_js", slow.clone(), false).await;
    assert_eq!(waited["structuredContent"]["result"], "done", "{waited}");
    let refused = send_mcp_request(&urls[0], "tasks/get", "x", json!({"taskId": "x"}), false).await;
    assert_eq!(refused["code"], -32021, "{refused}");

    let given = tool(&urls[0], "run_js", slow, true).await;
    assert_eq!(
        (&given["resultType"], &given["status"]),
        (&json!("task"), &json!("working")),
        "{given}"
    );
    let id = given["taskId"].as_str().expect("an id").to_owned();
    assert_eq!(task(&urls[1], "tasks/get", &id).await["status"], "working");
    // Kill the node that created the task, whichever node is running it.
    fleet.kill(0);
    let mut last = Value::Null;
    wait_until("the task to end", async || {
        last = task(&urls[2], "tasks/get", &id).await;
        last["status"] == "completed"
    })
    .await;
    assert_eq!(
        last["result"]["structuredContent"]["result"], "done",
        "{last}"
    );
    assert_eq!(last["result"]["structuredContent"]["output"], "late\n");
    assert_eq!(last["result"]["isError"], false);
    fleet.start(0).await;

    // Cancel through nodes other than the creator. The second cancellation arrives after the task has ended.
    let endless = json!({"code": "for (;;);", "timeout_ms": 60_000, "wait_ms": 0});
    let given = tool(&urls[1], "run_js", endless, true).await;
    let id = given["taskId"].as_str().expect("an id").to_owned();
    for url in [&urls[2], &urls[0]] {
        assert_eq!(
            task(url, "tasks/cancel", &id).await["resultType"],
            "complete"
        );
    }
    let cancelled = task(&urls[1], "tasks/get", &id).await;
    assert_eq!(cancelled["status"], "cancelled", "{cancelled}");
    assert_eq!(cancelled.get("result"), None);
    // A script that throws yields a tool result. An unknown task id yields a protocol error.
    let thrown = tool(
        &urls[0],
        "run_js",
        json!({"code": "throw new Error('no')"}),
        true,
    )
    .await;
    assert_eq!(thrown["isError"], true, "{thrown}");
    for unknown in ["x", "00000000000000000000000000000000"] {
        let error = task(&urls[0], "tasks/get", unknown).await;
        assert_eq!(error["code"], -32602, "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn notifies_client_of_task_changes() {
    let fleet = Fleet::start_three_nodes().await;
    let urls: Vec<String> = fleet.members.iter().map(|member| member.url("")).collect();
    let endless = json!({"code": "for (;;);", "timeout_ms": 60_000, "wait_ms": 0});
    let given = tool(&urls[0], "run_js", endless, true).await;
    let endless = given["taskId"].as_str().expect("an id").to_owned();
    let short = json!({"code": "1 + 1", "wait_ms": 0});
    let given = tool(&urls[0], "run_js", short, true).await;
    // The run may have finished before the response was sent, in which case there is no task.
    let short = given["taskId"].as_str().map(str::to_owned);

    let unknown = "00000000000000000000000000000000";
    let ids: Vec<&str> = [endless.as_str(), unknown, "x"]
        .into_iter()
        .chain(short.as_deref())
        .collect();
    let method = "subscriptions/listen";
    let params = json!({ "notifications": { "taskIds": ids, "toolsListChanged": true } });
    let listening = request(&urls[1], method, "", params.clone(), true).send();
    let mut stream = listening.await.expect("a response");
    let mut text = String::new();
    let mut cancelled = false;
    while let Some(bytes) = stream
        .chunk()
        .await
        .expect("the stream ends without an error")
    {
        text.push_str(std::str::from_utf8(&bytes).expect("text"));
        // Once the stream has reported the task's status, cancel the task through a third node.
        if !cancelled && text.contains("notifications/tasks") && text.contains("working") {
            task(&urls[2], "tasks/cancel", &endless).await;
            cancelled = true;
        }
    }
    let messages = messages(&text);
    let (first, rest) = messages.split_first().expect("an acknowledgement");
    assert_eq!(first["method"], "notifications/subscriptions/acknowledged");
    let mut accepted = vec![endless.as_str()];
    accepted.extend(short.as_deref());
    accepted.sort_unstable();
    assert_eq!(
        first["params"]["notifications"],
        json!({ "taskIds": accepted })
    );
    let (last, updates) = rest.split_last().expect("a final response");
    assert_eq!(
        (&last["id"], &last["result"]["resultType"]),
        (&json!(7), &json!("complete"))
    );
    for message in [&first["params"], &last["result"]]
        .into_iter()
        .chain(updates.iter().map(|update| &update["params"]))
    {
        let id = &message["_meta"]["io.modelcontextprotocol/subscriptionId"];
        assert_eq!(id, 7, "{message}");
    }
    for (id, status) in [(Some(endless), "cancelled"), (short, "completed")] {
        let Some(id) = id else { continue };
        let of_it = |update: &&Value| update["params"]["taskId"] == *id;
        let mut told = updates
            .iter()
            .rfind(of_it)
            .expect("a notification for the task")["params"]
            .clone();
        assert_eq!(told["status"], status, "{told}");
        // The notification has the same content as a `tasks/get` response.
        let mut asked = task(&urls[0], "tasks/get", &id).await;
        for of_the_message in ["_meta", "resultType"] {
            told.as_object_mut()
                .expect("an object")
                .remove(of_the_message);
            asked
                .as_object_mut()
                .expect("an object")
                .remove(of_the_message);
        }
        assert_eq!(told, asked);
    }

    let refused = send_mcp_request(&urls[0], method, "", params, false).await;
    assert_eq!(refused["code"], -32021, "{refused}");
    let many = json!({ "notifications": { "taskIds": vec!["x"; 101] } });
    for wrong in [many, json!({ "notifications": { "taskIds": "x" } })] {
        let refused = send_mcp_request(&urls[0], method, "", wrong, true).await;
        assert_eq!(refused["code"], -32602, "{refused}");
    }
    // Only tasks can be subscribed to, because nothing else on this server changes.
    let lists = json!({ "notifications": { "toolsListChanged": true } });
    let refused = send_mcp_request(&urls[0], method, "", lists, true).await;
    assert_eq!(refused["code"], -32601, "{refused}");
}

#[tokio::test]
async fn task_tools_work_without_the_extension() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let call = async |name: &str, arguments: Value| tool(&url, name, arguments, false).await;
    let made = call(
        "task_create",
        json!({"code": "input.n + 1", "input": {"n": 1}, "labels": {"by": "agent"}, "retries": 2}),
    )
    .await;
    let id = made["structuredContent"]["task_id"].clone();
    assert_eq!(made["structuredContent"]["retries"], 2, "{made}");
    let got = call("task_get", json!({"task_id": id, "wait_ms": 20_000})).await;
    assert_eq!(got["structuredContent"]["report"]["result"], 2, "{got}");
    let text = got["content"][0]["text"].as_str().expect("a string");
    assert!(
        text.contains(": succeeded.") && text.contains("Result:\n2"),
        "{text}"
    );
    let cron = json!({"code": "1", "cron": "0 3 * * *", "time_zone": "Europe/Berlin"});
    let cron = call("task_create", cron).await;
    assert_eq!(cron["structuredContent"]["status"], "scheduled", "{cron}");
    let listed = call("task_list", json!({"labels": {"by": "agent"}})).await;
    assert_eq!(
        listed["structuredContent"]["tasks"]
            .as_array()
            .map(Vec::len),
        Some(1)
    );
    let listed = call("task_list", json!({"status": "scheduled"})).await;
    let tasks = &listed["structuredContent"]["tasks"];
    assert_eq!(tasks[0]["task_id"], cron["structuredContent"]["task_id"]);
    let id = tasks[0]["task_id"].clone();
    let cancelled = call("task_cancel", json!({"task_id": id})).await;
    assert_eq!(cancelled["structuredContent"]["status"], "cancelled");
    for (name, arguments, word) in [
        ("task_create", json!({"code": "1", "cron": "often"}), "cron"),
        (
            "task_create",
            json!({"code": "1", "labels": {"a": 1}}),
            "labels",
        ),
        ("task_create", json!({"code": "1", "delay": 1}), "delay"),
        ("task_get", json!({"task_id": "x"}), "task_id"),
        ("task_list", json!({"status": "done"}), "status"),
        ("task_list", json!({"cursor": "x"}), "cursor"),
    ] {
        let refused = call(name, arguments).await;
        assert_eq!(refused["isError"], true, "{refused}");
        let text = refused["content"][0]["text"].as_str().expect("a string");
        assert!(
            text.starts_with("invalid_request") && text.contains(word),
            "{text}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_answers_task_input_requests() {
    let mut fleet = Fleet::new();
    fleet.add("n1", &[]);
    fleet.start_all().await;
    let url = fleet.members[0].url("");
    let code = "const ask = question => signal('ok', { question, schema: { type: 'boolean' } }).catch(it => it.name);
        [await ask('A?'), await ask('B?'), await signal('plain')]";
    let given = tool(&url, "run_js", json!({"code": code, "wait_ms": 0}), true).await;
    let id = given["taskId"].as_str().expect("an id");
    let when = async |status: &str| {
        let mut last = Value::Null;
        wait_until(status, async || {
            last = task(&url, "tasks/get", id).await;
            last["status"] == status
        })
        .await;
        last
    };
    for (question, response) in [
        (
            "A?",
            json!({"action": "accept", "content": {"value": true}}),
        ),
        ("B?", json!({"action": "decline"})),
    ] {
        let asking = when("input_required").await;
        let (key, request) = asking["inputRequests"]
            .as_object()
            .and_then(|it| it.iter().next())
            .expect("a request");
        assert_eq!(request["params"]["message"], question, "{asking}");
        let updated = send_mcp_request(
            &url,
            "tasks/update",
            id,
            json!({"taskId": id, "inputResponses": {key: response}}),
            true,
        )
        .await;
        assert!(updated.get("code").is_none(), "{updated}");
    }
    tool(
        &url,
        "task_signal",
        json!({"task_id": id, "name": "plain", "value": 3}),
        false,
    )
    .await;
    assert_eq!(
        when("completed").await["result"]["structuredContent"]["result"],
        json!([true, "NotAllowedError", 3])
    );
}

#[tokio::test]
async fn task_get_returns_at_a_question_and_a_misnamed_signal_warns() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let code = "await signal('approve', {question: 'Proceed?'})";
    let created = tool(&url, "task_create", json!({"code": code}), false).await;
    let id = &created["structuredContent"]["task_id"];
    let get = async || {
        tool(
            &url,
            "task_get",
            json!({"task_id": id, "wait_ms": 120_000}),
            false,
        )
        .await
    };
    let asked = tokio::time::timeout(PATIENCE, get())
        .await
        .expect("the question ends the wait");
    assert!(asked["content"].to_string().contains("Proceed?"), "{asked}");
    for (name, warns) in [("approval", true), ("approve", false)] {
        let sent = tool(
            &url,
            "task_signal",
            json!({"task_id": id, "name": name, "value": 1}),
            false,
        )
        .await;
        assert_eq!(
            sent["content"].to_string().contains("was not waiting"),
            warns,
            "{sent}"
        );
    }
    assert_eq!(get().await["structuredContent"]["status"], "succeeded");
}

#[tokio::test]
async fn files_work_for_clients_with_the_tasks_extension() {
    let node = Node::start(&[]).await;
    let url = node.url("");
    let copy = json!({"code": "require('fs').copyFileSync('a', 'b')", "files": {"a": "x"}, "return_files": ["b"]});
    let copied = tool(&url, "run_js", copy, true).await;
    assert_eq!(
        copied["structuredContent"]["files"],
        json!({"b": "x"}),
        "{copied}"
    );
    let code = "require('fs').writeFileSync('lost', 'x'); new File(['y'], 'c')";
    let reply = tool(
        &url,
        "run_js",
        json!({"code": code, "wait_ms": 60_000}),
        true,
    )
    .await;
    assert!(
        reply["content"]
            .to_string()
            .contains("discarded, including lost"),
        "{reply}"
    );
    let uri = reply["content"][1]["uri"].as_str().expect("a link");
    let read = send_mcp_request(&url, "resources/read", uri, json!({"uri": uri}), true).await;
    assert_eq!(read["contents"][0]["text"], "y", "{read}");
}
