//! Durable programs, which are tasks that wait and make host calls: normal use (`waits`, `steps`), lost responses
//! (`losses`), killed workers and nodes (`twins`), and upgrades (`upgrades`).

#[cfg(target_arch = "x86_64")]
mod architectures;
mod bank;
mod cancellation;
mod cleanup;
mod endings;
mod losses;
mod races;
mod releases;
mod schemas;
mod steps;
mod timeline;
mod twins;
mod upgrades;
mod waits;

use reqwest::Method;
use serde_json::{Value, json};

use self::bank::CountingHost;
use crate::cluster::fleet::Fleet;
use crate::support::{children, program, run, wait_until};

/// A fleet and the mock host that it may call. Tasks receive the host's URL as `input`.
struct ProgramFixture {
    fleet: Fleet,
    bank: CountingHost,
}

impl ProgramFixture {
    async fn single_node() -> Self {
        let mut fleet = Fleet::new();
        fleet.add("n1", &[]);
        Self::start(fleet).await
    }

    /// Starts three nodes that, as in production, do not verify a program's whole memory after each step.
    async fn three_nodes_without_verification() -> Self {
        let mut fleet = Fleet::three_nodes_unstarted();
        for member in &mut fleet.members {
            member
                .environment
                .push(("MCP_V8_VERIFY_STATES", "false".to_owned()));
        }
        Self::start(fleet).await
    }

    async fn start(mut fleet: Fleet) -> Self {
        let bank = CountingHost::open().await;
        for member in &mut fleet.members {
            let path = member.directory.with_extension("toml");
            let own = std::fs::read_to_string(&path).unwrap_or_default();
            std::fs::write(&path, format!("task-park-ms = 100\n{}{own}", bank.rules()))
                .expect("the file can be written");
            member.flags.push(format!("--config={}", path.display()));
        }
        fleet.start_all().await;
        Self { fleet, bank }
    }

    async fn crash(&mut self) {
        (0..self.fleet.members.len()).for_each(|it| self.fleet.kill(it));
        self.fleet.start_all().await;
    }

    /// Sends a request to the first node, and retries on status 503 while the cluster elects a leader.
    async fn request_with_retry(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> (u16, Value) {
        let mut answer = (0, Value::Null);
        wait_until(path, async || {
            let mut request = self
                .fleet
                .client
                .request(method.clone(), self.fleet.members[0].url(path));
            if let Some(body) = &body {
                request = request.json(body);
            }
            let reply = request.send().await.expect("the node responds");
            answer = (reply.status().as_u16(), reply.json().await.expect("JSON"));
            answer.0 != 503
        })
        .await;
        answer
    }

    async fn post(&self, path: &str, body: Value) -> (u16, Value) {
        self.request_with_retry(Method::POST, path, Some(body))
            .await
    }

    async fn get(&self, path: &str) -> Value {
        let (status, body) = self.request_with_retry(Method::GET, path, None).await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    async fn create(&self, mut body: Value) -> String {
        body["input"] = json!(self.bank.url());
        let (status, task) = self.post("/api/tasks", body).await;
        assert_eq!(status, 201, "{task}");
        task["task_id"].as_str().expect("an id").to_owned()
    }

    async fn start_task(&self, code: &str) -> String {
        self.create(json!({ "code": code })).await
    }

    async fn exec(&self, session: &str, code: &str) -> Value {
        let (_, ran) = self
            .post("/api/exec", json!({"session": session, "code": code}))
            .await;
        assert_eq!(ran["status"], "completed", "{ran}");
        ran["result"].clone()
    }

    /// Polls a task until `holds` is true, and returns it. Panics if the task finishes without meeting the condition.
    async fn wait_for_task(&self, id: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let mut last = Value::Null;
        wait_until("the task to reach the expected state", async || {
            let mut task = self.get(&format!("/api/tasks/{id}")).await;
            task["code"].take();
            if task != last {
                println!("{task}");
            }
            last = task;
            assert!(
                holds(&last) || last["finished_at"].is_null(),
                "the task finished without reaching the expected state: {last}"
            );
            holds(&last)
        })
        .await;
        last
    }

    async fn wait_until_parked(&self, id: &str) -> Value {
        self.wait_for_task(id, |it| it["waiting"]["parked"] == true)
            .await
    }

    /// Waits until the task's first pending signal wait is named `name`, and returns that wait.
    async fn wait_for_signal_request(&self, id: &str, name: &str) -> Value {
        let task = self
            .wait_for_task(id, |it| it["waiting"]["signals"][0]["name"] == name)
            .await;
        task["waiting"]["signals"][0].clone()
    }

    async fn wait_until_finished(&self, id: &str) -> Value {
        self.wait_for_task(id, |it| it["finished_at"].is_string())
            .await
    }

    async fn result(&self, id: &str) -> Value {
        let task = self.wait_until_finished(id).await;
        assert_eq!(task["status"], "succeeded", "{task}");
        task["report"]["result"].clone()
    }

    async fn try_signal(&self, id: &str, name: &str, value: Value) -> (u16, Value) {
        self.post(&format!("/api/tasks/{id}/signals/{name}"), value)
            .await
    }

    async fn signal(&self, id: &str, name: &str, value: Value) {
        let (status, body) = self.try_signal(id, name, value).await;
        assert_eq!(status, 200, "{body}");
    }

    /// Runs a CLI command against the first node, asserts that it succeeds, and returns its trimmed output.
    async fn command(&self, arguments: &[&str]) -> String {
        let ended = run(program()
            .args(arguments)
            .args(["--url", &self.fleet.members[0].url("")]))
        .await;
        assert_eq!(ended.code, Some(0), "{ended:?}");
        ended.out.trim().to_owned()
    }

    /// Returns the process ids of a node's live descendants.
    fn processes(&self, index: usize) -> Vec<i32> {
        let (mut found, mut at) = (vec![self.fleet.members[index].pid() as i32], 0);
        while let Some(parent) = found.get(at) {
            found.extend(
                children(*parent)
                    .iter()
                    .filter(|it| it.state != 'Z')
                    .map(|it| it.pid),
            );
            at += 1;
        }
        found.split_off(1)
    }
}
