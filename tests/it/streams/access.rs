//! Stdio clients that share a data directory keep the access that their own flags give.

use std::fs;

use serde_json::{Value, json};
use tokio::process::Command;

use super::{Client, User, kill};
use crate::access::released;
use crate::packages::registry::Registry;
use crate::support::stand_in::StandIn;
use crate::support::web_server::WebServer;
use crate::support::{Node, wait_until};

const READ_NAME: &str = "require('fs').readFileSync('/mnt/project/name', 'utf8')";
const LIST_MOUNTS: &str = "require('fs').readdirSync('/mnt')";
const SECRET: &str = "secrets.KEY = { value = '0123456789abcdef', hosts = ['a.example'] }";

impl User {
    /// The program as an editor starts it: in a project's directory, which has a file with the project's name.
    fn editor(&self, project: &str, settings: &str) -> Command {
        let directory = self.0.path().join(project);
        fs::create_dir_all(&directory).expect("a directory");
        fs::write(directory.join("name"), project).expect("written");
        fs::write(directory.join("config.toml"), settings).expect("written");
        let mut command = self.program();
        command
            .current_dir(directory)
            .args(["--mount", "project=.:rw", "--config", "config.toml"]);
        command
    }

    pub(super) async fn open(&self, project: &str, settings: &str) -> Client {
        Client::start(self.editor(project, settings)).await
    }

    /// Kills the process that runs the node, and waits until `successor` has the directory.
    pub(super) async fn take_over(&self, successor: &Client) {
        kill(self.lock_holder());
        wait_until("the takeover", async || {
            fs::read_to_string(self.data().join("mcp.lock"))
                .is_ok_and(|pid| pid == successor.pid().to_string())
        })
        .await;
    }
}

impl Client {
    async fn call(&mut self, tool: &str, arguments: Value) -> Value {
        let id = self
            .send_request("tools/call", json!({"name": tool, "arguments": arguments}))
            .await;
        self.wait_for_response(id).await
    }

    async fn body(&mut self, tool: &str, arguments: Value) -> Value {
        let mut reply = self.call(tool, arguments).await;
        assert_eq!(reply["isError"], false, "{reply}");
        reply["structuredContent"].take()
    }

    /// Creates a task that reads the project's name after a signal.
    async fn create_task(&mut self) -> Value {
        self.body("task_create", waiting_task()).await["task_id"].take()
    }

    async fn finish_task(&mut self, id: &Value) -> Value {
        self.body("task_signal", json!({"task_id": id, "name": "go"}))
            .await;
        let mut task = self
            .body("task_get", json!({"task_id": id, "wait_ms": 50_000}))
            .await;
        assert_eq!(task["status"], "succeeded", "{task}");
        task["report"]["result"].take()
    }
}

fn waiting_task() -> Value {
    json!({"code": format!("await signal('go'); {READ_NAME}")})
}

/// The error with which a process answers `initialize`.
async fn refusal(command: Command) -> String {
    let mut client = Client::spawn(command);
    client.send_request("initialize", json!({})).await;
    let message = client.receive_message().await["error"]["message"].to_string();
    assert!(message.contains("--directory-path"), "{message}");
    client.input = None;
    assert!(!client.child.wait().await.expect("an exit").success());
    message
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_and_their_tasks_keep_their_own_access() {
    let user = User::new();
    let registry = Registry::start().await;
    registry.publish_plain("a@1.0.0 b@1.0.0");
    let servers = [WebServer::start().await, WebServer::start().await];
    let settings = |package: &str, server: &WebServer| {
        format!(
            "allow-packages = ['{package}']\nnpm-registry = '{}'\nallow-net = ['{}']",
            registry.url,
            server.host()
        )
    };
    let probe = format!(
        "[{READ_NAME}, ...(await Promise.allSettled([fetch('{}'), import('npm:a'), fetch('{}'), import('npm:b')]))\
         .map(outcome => outcome.status === 'fulfilled')]",
        servers[0].url("/"),
        servers[1].url("/"),
    );
    let of_a = json!(["A", true, true, false, false]);
    let of_b = json!(["B", false, false, true, true]);
    let mut first = user.open("A", &settings("a", &servers[0])).await;
    let mut second = user.open("B", &settings("b", &servers[1])).await;
    let mut plain = user.client().await;
    assert_eq!(first.run(&probe, "a").await, of_a);
    assert_eq!(second.run(&probe, "b").await, of_b);
    let of_plain = probe.replace(READ_NAME, LIST_MOUNTS);
    assert_eq!(
        plain.run(&of_plain, "c").await,
        json!([[], false, false, false, false])
    );
    first.run("const shared = 7", "a").await;
    assert_eq!(
        second.run(&format!("shared + {READ_NAME}"), "a").await,
        "7B"
    );

    // The second client must not get the first one's result for another directory.
    let write = json!({"code": "require('fs').writeFileSync('/mnt/project/out', '')", "idempotency_key": "k"});
    second.body("run_js", write.clone()).await;
    let conflict = first.call("run_js", write).await.to_string();
    assert!(conflict.contains("idempotency_conflict"), "{conflict}");
    assert_eq!(
        ["A/out", "B/out"].map(|path| user.0.path().join(path).exists()),
        [false, true]
    );

    // This client's access is too large for a task's record.
    let hosts: Vec<_> = (0..400)
        .map(|index| format!("host-{index}.example"))
        .collect();
    let mut large = user.open("C", &format!("allow-net = {hosts:?}")).await;
    let tasks = [
        (first.create_task().await, "A"),
        (large.create_task().await, "C"),
    ];
    let listing = json!({"code": format!("await signal('go'); {LIST_MOUNTS}")});
    let task_of_plain = plain.body("task_create", listing).await["task_id"].take();
    plain.disconnect().await;
    large.disconnect().await;
    user.take_over(&second).await;
    for (task, project) in tasks {
        assert_eq!(second.finish_task(&task).await, project);
    }
    assert_eq!(second.finish_task(&task_of_plain).await, json!([]));
    assert_eq!(second.run(&probe, "d").await, of_b);
    let mut first = user.open("A", &settings("a", &servers[0])).await;
    assert_eq!(first.run(&probe, "e").await, of_a);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_access_applies_a_guests_or_refuses_it() {
    let user = User::new();
    let mut holder = user.client().await;
    let mut guest = user.open("A", "").await;
    assert!(
        guest.instructions[..250].contains("/mnt/project") && !holder.instructions.contains("/mnt")
    );
    assert_eq!(guest.run(READ_NAME, "s").await, "A");
    assert_eq!(
        holder.run("require('fs').readdirSync('/mnt')", "s").await,
        json!([])
    );
    let read = format!("try {{ {READ_NAME} }} catch (error) {{ error.message }}");
    let message = holder.run(&read, "s").await.to_string();
    assert!(
        message.contains("this run has no mount") && message.contains("through another client"),
        "{message}"
    );
    for (settings, name) in [
        ("allow-commands = true", "--allow-commands"),
        (SECRET, "[secrets]"),
        (
            "mcp_servers.notes.command = 'true'",
            "the MCP server `notes`",
        ),
        (
            "net.pay = { hosts = ['a.example'], approve = true }",
            "approval rules",
        ),
        ("projects-path = '.'", "the mount `projects`"),
    ] {
        let message = refusal(user.editor("B", settings)).await;
        assert!(message.contains(name), "{message}");
    }
    assert_eq!(guest.run(READ_NAME, "s").await, "A");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_without_flags_gets_nothing_from_a_server() {
    let user = User::new();
    let web = WebServer::start().await;
    let settings = format!(
        "allow-net = ['{0}']\nsecrets.KEY = {{ value = '0123456789abcdef', hosts = ['{0}'] }}\n\
         mcp_servers.notes.command = 'true'",
        web.host()
    );
    let mut command = user.editor("server", &settings);
    command.args(["--http-port", "0"]);
    let _node = Node::spawn(command, 1).await;
    let mut plain = user.client().await;
    assert!(
        plain
            .instructions
            .starts_with("Runs JavaScript and TypeScript."),
        "{}",
        plain.instructions
    );
    assert_eq!(plain.run(LIST_MOUNTS, "s").await, json!([]));
    for code in [
        format!("await fetch('{}')", web.url("/")),
        "await tools.notes.list()".to_owned(),
    ] {
        let reply = plain.call("run_js", json!({"code": code})).await;
        assert_eq!(reply["isError"], true, "{reply}");
        assert!(!reply.to_string().contains("exited"), "{reply}");
    }
    assert!(web.requests().is_empty());

    // An agent would copy a project for this client.
    let other = User::new();
    let _holder = other.open("A", "projects-path = '.'").await;
    let message = refusal(other.program()).await;
    assert!(message.contains("the mount `projects`"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_task_fails_rather_than_use_another_clients_secrets() {
    let user = User::new();
    let mut first = user.open("A", "allow-net = ['a.example']").await;
    let schedule = first
        .body("task_create", json!({"code": "1", "cron": "* * * * * *"}))
        .await["task_id"]
        .take();
    first.disconnect().await;
    let mut second = user.open("B", SECRET).await;
    wait_until("a task of the schedule to fail", async || {
        let schedule = second.body("task_get", json!({"task_id": schedule})).await;
        schedule["runs"]
            .to_string()
            .contains("created with other settings")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_of_an_http_server_keep_its_access_after_a_takeover() {
    let user = User::new();
    let mut command = user.editor("server", "");
    command.args(["--http-port", "0"]);
    let node = Node::spawn(command, 1).await;
    let mut guest = user.open("B", "").await;
    let created = node
        .post_request("/api/tasks")
        .json(&waiting_task())
        .send()
        .await;
    let task: Value = created.expect("a response").json().await.expect("JSON");
    assert_eq!(guest.run(READ_NAME, "s").await, "B");
    user.take_over(&guest).await;
    assert_eq!(guest.finish_task(&task["task_id"]).await, "server");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_has_the_access_of_its_client() {
    let script = |name: &str, input: Value| json!([{"calls": [{"name": name, "input": input}]}, {"text": "{result}"}]);
    let model = StandIn::start(json!({
        "use code": script("run_js", json!({"code": READ_NAME})),
        "use the file tool": script("read", json!({"file_path": "/mnt/project/name"})),
    }))
    .await;
    let user = User::new();
    let mut command = user.editor("first", "");
    command.envs(model.env());
    let _holder = Client::start(command).await;
    let mut guest = user.open("second", "").await;
    for prompt in ["use code", "use the file tool"] {
        let agent = guest
            .body(
                "agent_start",
                json!({"prompt": prompt, "model": "anthropic/any", "wait_ms": 50_000}),
            )
            .await;
        assert!(agent["answer"].to_string().contains("second"), "{agent}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replies_and_tools_are_chosen_per_client() {
    let user = User::new();
    let open_for_model = async |project: &str, settings: &str| {
        let mut command = user.editor(project, settings);
        command.env_remove("MCP_V8_MCP_REPLIES");
        Client::start(command).await
    };
    let mut holder = open_for_model("A", "").await;
    let mut script = user.client().await;
    let mut guest = open_for_model("B", "mcp-tools = ['run_js']").await;
    assert_eq!(script.run("1 + 2", "s").await, 3);
    for client in [&mut holder, &mut guest] {
        let reply = client.call("run_js", json!({"code": "1 + 2"})).await;
        assert_eq!(
            reply,
            json!({"content": [{"type": "text", "text": "Result:\n3"}], "isError": false})
        );
    }
    let id = guest.send_request("tools/list", json!({})).await;
    assert_eq!(
        guest.wait_for_response(id).await["tools"]
            .as_array()
            .map(Vec::len),
        Some(1)
    );
    // The relay must not take this text for the node's own error, and hold the call back for a successor.
    let mut command = user.program();
    command.args(["--mcp-replies", "text", "--mount", "data=/usr"]);
    let code = "throw Object.assign(new Error('x'), { name: 'node_stopped' })";
    let reply = Client::start(command)
        .await
        .call("run_js", json!({"code": code}))
        .await;
    assert_eq!(
        reply["_meta"]["mcp-v8/errorCode"], "script_error",
        "{reply}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_previous_release_neither_gives_nor_gets_access() {
    let Some(binary) = released::binary(7) else {
        return;
    };
    let user = User::new();
    let old_program = || {
        let mut command = Command::new(&binary);
        command
            .env_clear()
            .kill_on_drop(true)
            .args(["--mcp-replies=structured", "--directory-path"])
            .arg(user.data());
        command
    };
    let mut command = old_program();
    command.args(["--mount", "data=/usr"]);
    let mut old = Client::start(command).await;
    assert_eq!(old.run(LIST_MOUNTS, "s").await, json!(["data"]));
    let mut new = user.client().await;
    assert_eq!(new.run(LIST_MOUNTS, "s").await, json!([]));
    new.disconnect().await;
    old.disconnect().await;

    let _holder = user.open("A", "").await;
    let mut old = Client::start(old_program()).await;
    assert_eq!(old.run(LIST_MOUNTS, "t").await, json!([]));
}
