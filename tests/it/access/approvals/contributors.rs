//! Nobody decides a call to which they contributed, and a transferred task has only its new owner's rights.

use serde_json::{Value, json};

use super::super::member_of;
use super::super::person::Person;
use super::super::released::binary;
use super::nodes::configure;
use super::{approve, create, decision_route, parked, result, text};
use crate::cluster::fleet::Fleet;
use crate::support::stand_in::StandIn;
use crate::support::web_server::WebServer;

/// A node with two users of one owner, and an approver of another.
struct Team {
    fleet: Fleet,
    model: StandIn,
    author: Person,
    /// An approver who shares the author's sessions, tasks and agents.
    teammate: Person,
    outsider: Person,
    /// Code that needs approval.
    pay: String,
    _web: WebServer,
}

impl Team {
    async fn start(program: Option<std::path::PathBuf>) -> Self {
        let web = WebServer::start().await;
        let pay = format!("(await fetch('{}')).status", web.url("/pay"));
        let model = StandIn::start(json!({
            "think": [{"text": "Thinking.", "hold": true}],
            "pay": [{"calls": [{"name": "run_js", "input": {"code": pay}}]}],
            "write": [{"calls": [{"name": "write", "input": {"file_path": "a", "content": "a"}}]}],
        }))
        .await;
        let config = format!(
            "net.pay = {{ hosts = ['{}'], approve = true }}
            tools.approvers = ['teammate', 'outsider']
            agents.owners = ['*']
            mcp_servers.shop = {{ command = 'python3', args = ['{}/tests/harness/mcp_servers/upstream.py'], roles = ['admin'] }}",
            web.host(),
            env!("CARGO_MANIFEST_DIR")
        );
        let mut fleet = Fleet::new();
        fleet.add("n1", &["--auth=keys", "--verify-states=false"]);
        if let Some(program) = program {
            fleet.members[0].program = program;
        }
        fleet.environment.extend(model.env());
        fleet
            .environment
            .push(("PATH", std::env::var("PATH").expect("PATH is set")));
        configure(&mut fleet, 0, &config);
        fleet.start_all().await;
        Self {
            author: member_of(&fleet, &["author", "--owner", "team:shop"]).await,
            teammate: member_of(&fleet, &["teammate", "--owner", "team:shop"]).await,
            outsider: member_of(&fleet, &["outsider"]).await,
            fleet,
            model,
            pay,
            _web: web,
        }
    }

    /// Checks whether the teammate may decide a task's approval, and completes the task.
    async fn check(&self, case: &str, task: &str, may_decide: bool) {
        let approval = parked(&self.teammate, task, 1).await.remove(0);
        let (status, reply) = self
            .teammate
            .ask(&decision_route(&approval), json!({"approve": true}))
            .await;
        assert_eq!(
            status,
            if may_decide { 200 } else { 403 },
            "{case}: {reply}"
        );
        assert_eq!(approval["can_decide"], may_decide, "{case}");
        if !may_decide {
            approve(&self.outsider, &approval).await;
        }
        assert_eq!(result(&self.author, task).await, 200, "{case}");
    }

    /// Checks a task of the author that starts from a session, heap or template.
    async fn check_in(&self, field: &str, name: &str, may_decide: bool) {
        let task = create(&self.author, json!({"code": self.pay, field: name})).await;
        self.check(&format!("{field} {name}"), &task, may_decide)
            .await;
    }

    async fn stopped(&self, agent: &str) -> Value {
        self.author
            .get(&format!("/api/agents/{agent}?wait=50"))
            .await
    }

    async fn check_agent(&self, case: &str, agent: &str, may_decide: bool) {
        let stopped = self.stopped(agent).await;
        self.check(case, text(&stopped["waiting"]["task_id"]), may_decide)
            .await;
    }
}

async fn copy_session(name: &str, exporter: &Person, importer: &Person) {
    let export = exporter.request(&format!("GET /api/sessions/{name}/export"));
    let file = export.send().await.expect("a response").bytes().await;
    let import = importer.request(&format!("POST /api/sessions/{name}/import"));
    let reply = import
        .body(file.expect("a body"))
        .send()
        .await
        .expect("a response");
    assert!(reply.status().is_success(), "{:?}", reply.text().await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_files_and_signals_exclude_their_senders() {
    let team = Team::start(None).await;
    let Team {
        author,
        teammate,
        pay,
        ..
    } = &team;
    let own = create(teammate, json!({"code": pay})).await;
    parked(teammate, &own, 1).await;
    let resumed = author
        .succeeds(
            &format!("POST /api/tasks/{own}/steps/1/resume"),
            Value::Null,
        )
        .await;
    team.check("resumed step", text(&resumed["task_id"]), false)
        .await;
    author
        .succeeds(
            "POST /api/sessions",
            json!({"name": "step", "from": {"task": own, "step": 1}}),
        )
        .await;
    let resumed = author
        .succeeds("POST /api/sessions/step/resume", Value::Null)
        .await;
    team.check("resumed fork", text(&resumed["task_id"]), false)
        .await;

    let before = author.runs("shared", "var amount = 1").await;
    let changed = teammate.runs("shared", "var amount = 2").await;
    let after = author.runs("shared", "amount").await;
    author
        .succeeds("PUT /api/templates/shared", json!({"heap": after["heap"]}))
        .await;
    let replay =
        json!({"code": "var amount = 2", "session": "replay", "replies_of": changed["heap"]});
    author.succeeds("POST /api/exec", replay).await;
    teammate
        .succeeds("PUT /api/sessions/upload/files/a.json", json!(2))
        .await;
    for session in ["shared", "replay", "upload"] {
        team.check_in("session", session, false).await;
    }
    team.check_in("template", "shared", false).await;
    team.check_in("heap", text(&after["heap"]), false).await;
    team.check_in("heap", text(&before["heap"]), true).await;

    let code = format!("await signal('amount'); {pay}");
    let task = create(author, json!({"code": code, "session": "signalled"})).await;
    teammate
        .succeeds(&format!("POST /api/tasks/{task}/signals/amount"), json!(2))
        .await;
    team.check("signal", &task, false).await;
    team.check_in("session", "signalled", false).await;

    // Neither reading nor deciding is a contribution.
    author
        .runs("read", "require('fs').writeFileSync('a.json', '1')")
        .await;
    teammate.get("/api/sessions/read/files/a.json").await;
    team.check_in("session", "read", true).await;
    team.check_in("session", "read", true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_keeps_contributors_and_adds_the_importer() {
    let source = Team::start(None).await;
    let target = Team::start(None).await;
    let task = create(
        &source.author,
        json!({"code": "await signal('go')", "session": "signalled"}),
    )
    .await;
    source
        .teammate
        .succeeds(&format!("POST /api/tasks/{task}/signals/go"), json!(1))
        .await;
    result(&source.author, &task).await;
    source.author.runs("plain", "1").await;
    for (name, importer) in [("signalled", &target.author), ("plain", &target.teammate)] {
        copy_session(name, &source.author, importer).await;
        target.check_in("session", name, false).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_to_an_agent_exclude_their_senders() {
    let team = Team::start(None).await;
    let steer = async |message: &str| {
        let agent = team
            .author
            .succeeds("POST /api/agents", json!({"prompt": "think"}))
            .await;
        let id = text(&agent["agent_id"]).to_owned();
        team.model.control("/held?wait=1", json!({})).await;
        team.teammate
            .succeeds(
                &format!("POST /api/agents/{id}/messages"),
                json!({"text": message}),
            )
            .await;
        team.model.control("/release", json!({})).await;
        id
    };
    let agent = steer("pay").await;
    team.check_agent("running agent", &agent, false).await;
    let log = team.author.get(&format!("/api/agents/{agent}/log")).await;
    let events = log["events"].as_array().unwrap().iter();
    let senders: Vec<_> = events
        .filter_map(|event| event["sender"].as_str())
        .collect();
    assert_eq!(senders, ["author", "teammate"]);

    let stopped = team.stopped(&steer("write").await).await;
    assert_eq!(stopped["status"], "idle", "{stopped}");
    team.check_in("session", text(&stopped["session"]), false)
        .await;

    // This conversation leaves no trace in the workspace.
    let agent = team
        .author
        .succeeds("POST /api/agents", json!({"prompt": "hello"}))
        .await;
    let agent = text(&agent["agent_id"]);
    let messages = format!("POST /api/agents/{agent}/messages");
    team.stopped(agent).await;
    team.teammate
        .succeeds(&messages, json!({"text": "hello"}))
        .await;
    team.stopped(agent).await;
    for (turn, may_decide) in [(1, true), (2, false)] {
        let fork = team
            .author
            .succeeds(
                &format!("POST /api/agents/{agent}/fork"),
                json!({"turn": turn, "text": "pay"}),
            )
            .await;
        team.check_agent("fork", text(&fork["agent_id"]), may_decide)
            .await;
    }
    team.author
        .succeeds(&messages, json!({"text": "pay"}))
        .await;
    team.check_agent("later run", agent, false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn code_from_before_the_upgrade_excludes_its_author() {
    let Some(released) = binary(3) else { return };
    let mut team = Team::start(Some(released)).await;
    team.teammate.runs("old", "var amount = 2").await;
    // The state machine reads fewer commits than this.
    for _ in 0..20 {
        team.author.runs("old", "amount++").await;
    }
    let task = create(&team.author, json!({"code": team.pay, "session": "old"})).await;
    parked(&team.author, &task, 1).await;
    team.fleet.stop(0).await;
    team.fleet.members[0].program = env!("CARGO_BIN_EXE_mcp-v8").into();
    team.fleet.start(0).await;
    team.check("waiting task", &task, false).await;
    team.check_in("session", "old", false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transferred_task_loses_the_admin_role() {
    let team = Team::start(None).await;
    let admin = member_of(&team.fleet, &["root", "--role", "admin"]).await;
    let code = "const id = await signal('id');
        try { (await tools.shop.delete_item({ id })).deleted } catch { 'refused' }";
    for (owner, expected) in [("admin", "a"), ("team:shop", "refused")] {
        let task = create(&admin, json!({"code": code})).await;
        parked(&admin, &task, 0).await;
        admin
            .succeeds(
                &format!("POST /api/tasks/{task}/chown"),
                json!({"owner": owner}),
            )
            .await;
        admin
            .succeeds(&format!("POST /api/tasks/{task}/signals/id"), json!("a"))
            .await;
        assert_eq!(result(&admin, &task).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reruns_and_triggers_grant_no_rights() {
    let team = Team::start(None).await;
    let start = async |person: &Person, task: &str, action: &str| {
        let created = person
            .succeeds(&format!("POST /api/tasks/{task}/{action}"), Value::Null)
            .await;
        text(&created["task_id"]).to_owned()
    };
    let original = create(&team.teammate, json!({"code": team.pay})).await;
    team.check("original", &original, false).await;
    let again = start(&team.author, &original, "rerun?force=true").await;
    team.check("rerun by another", &again, false).await;
    let leap_day = json!({"code": team.pay, "cron": "0 0 29 2 *"});
    let schedule = create(&team.author, leap_day.clone()).await;
    let triggered = start(&team.teammate, &schedule, "trigger").await;
    team.check("trigger", &triggered, false).await;

    // Only admins see the server `shop`.
    let admin = member_of(&team.fleet, &["root", "--role", "admin"]).await;
    let as_admin = "POST /api/tasks?owner=team:shop";
    let probe = json!({"code": "Object.keys(globalThis.tools ?? {}).includes('shop')"});
    let privileged = admin.succeeds(as_admin, probe).await;
    let privileged = text(&privileged["task_id"]);
    assert_eq!(result(&admin, privileged).await, true);
    let by_user = start(&team.author, privileged, "rerun").await;
    assert_eq!(result(&team.author, &by_user).await, false);
    let by_admin = start(&admin, &by_user, "rerun").await;
    assert_eq!(result(&team.author, &by_admin).await, false);
    let schedule = admin.succeeds(as_admin, leap_day).await;
    for (action, status) in [("pause", 200), ("resume", 403), ("trigger", 403)] {
        let route = format!("POST /api/tasks/{}/{action}", text(&schedule["task_id"]));
        assert_eq!(team.author.ask(&route, Value::Null).await.0, status);
    }
}
