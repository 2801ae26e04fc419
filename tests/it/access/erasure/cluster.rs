//! Erasure of owners in a cluster, with and without failures.

use std::path::Path;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::search::{Findings, canary};
use super::writer::CanaryWriter;
use super::{Bystander, FLAGS, erase, erase_ok, search_nodes, text};
use crate::access::person::Person;
use crate::access::{member_of, released};
use crate::cluster::fleet::{Fleet, Member};
use crate::support::s3_server::{BUCKET, S3Server};
use crate::support::stand_in::StandIn;
use crate::support::web_server::WebServer;
use crate::support::{PATIENCE, can_run_commands, repetitions, wait_until};

/// Keeps a busy machine from causing elections or lost leases.
const TIMING: &[&str] = &[
    "--heartbeat-ms=400",
    "--election-ms-min=3000",
    "--election-ms-max=6000",
    "--node-lease-secs=15",
];
const BUCKET_FLAGS: &[&str] = &["--s3-bucket", BUCKET, "--s3-claim-secs=2"];
const CONFIG: &str = "[history]\npack-after-secs = 1\n\
    [agents]\nowners = ['ada', 'cyd']\n[agents.projects]\nada = ['ada']\ncyd = ['cyd']";

/// Three voters, a compute node and a bucket, with agents and commands.
struct Deployment {
    fleet: Fleet,
    admin: Person,
    web: WebServer,
    _models: StandIn,
    _s3: S3Server,
}

impl Deployment {
    async fn start() -> Self {
        let mut fleet = Fleet::three_nodes_unstarted();
        let seed = fleet.members[0].endpoint();
        fleet.add("c1", &["--compute", "--join", &seed]);
        let mut scripts = json!({});
        for owner in ["ada", "cyd"] {
            let project = fleet.path(&format!("projects/{owner}"));
            std::fs::create_dir_all(&project).expect("a directory");
            std::fs::write(format!("{project}/notes"), canary(owner, "project")).expect("a file");
            let input = json!({"file_path": "new", "content": canary(owner, "agentfile")});
            scripts[format!("write for {owner}")] =
                json!([{"calls": [{"name": "write", "input": input}]}]);
        }
        let models = StandIn::start(scripts).await;
        let s3 = S3Server::start(Path::new(&fleet.path("bucket"))).await;
        let web = WebServer::start().await;
        fleet.environment = vec![
            ("PATH", std::env::var("PATH").expect("PATH is set")),
            ("PROJECTS_PATH", fleet.path("projects")),
        ];
        fleet.environment.extend(models.env());
        fleet.environment.extend(s3.environment());
        fleet.add_flags(&[FLAGS, TIMING, BUCKET_FLAGS].concat());
        fleet.add_flags(&["--allow-commands", "--allow-net", &web.host()]);
        fleet.configure(CONFIG);
        fleet.start_all().await;
        let admin = member_of(&fleet, &["root", "--role", "admin"]).await;
        Self {
            fleet,
            admin,
            web,
            _models: models,
            _s3: s3,
        }
    }

    /// Stores an owner's canaries, and checks that the search finds them.
    async fn store_canaries(&self, owner: &'static str) -> CanaryWriter {
        let members = &self.fleet.members;
        let mut writer = CanaryWriter::new(owner, &member_of(&self.fleet, &[owner]).await);
        let urls: Vec<_> = members.iter().map(|member| member.url("")).collect();
        writer
            .use_every_route(&self.admin, &urls, &self.web.url(""))
            .await;
        writer.expand("<project> <agentfile>");
        // Snapshots hold another copy of the rows.
        for member in members {
            self.fleet.admin_ok(&["snapshot", &member.name]).await;
        }
        let findings = self.search(members);
        writer.assert_stored(&findings);
        let files = findings.of(owner);
        let directories = members.iter().map(|member| member.directory.clone());
        for directory in directories.chain([self.fleet.path("bucket").into()]) {
            assert!(
                files.keys().any(|file| file.starts_with(&directory)),
                "no canary in {directory:?}"
            );
        }
        writer
    }

    /// A cheaper selection of canaries, in rows and in blobs.
    async fn store_few_canaries(&self, owner: &'static str) -> CanaryWriter {
        let mut writer = CanaryWriter::new(owner, &member_of(&self.fleet, &[owner]).await);
        let run =
            json!({"session": "<name>", "code": "'<code>'", "files": {"a": "<pack>".repeat(9000)}});
        writer.send("POST /api/exec", run).await;
        writer
            .send("PUT /api/tags/tag", json!({"value": "<tag>"}))
            .await;
        writer
            .send("POST /api/tasks", json!({"code": "await signal('<task>')"}))
            .await;
        for member in &self.fleet.members {
            // A linearizable read shows that the node has received all of this.
            self.admin
                .moved_to(member.url(""))
                .for_owner(owner)
                .get("/api/tags/tag")
                .await;
        }
        writer.assert_stored(&self.search(&self.fleet.members));
        writer
    }

    /// Searches these nodes and the bucket.
    fn search<'m>(&self, nodes: impl IntoIterator<Item = &'m Member>) -> Findings {
        let mut findings = search_nodes(nodes);
        findings.add_tree(Path::new(&self.fleet.path("bucket")));
        findings
    }

    async fn assert_erased(&self, owner: &str, writer: &CanaryWriter) {
        let findings = self.search(&self.fleet.members);
        findings.assert_clean(owner);
        findings.assert_has("bob", &["file"]);
        for member in &self.fleet.members {
            writer
                .assert_not_served(&self.admin.moved_to(member.url("")).for_owner(owner))
                .await;
        }
    }

    /// Erases an owner while a client follows one of its agents.
    async fn erase_with_open_stream(&self, owner: &str) {
        let reader = self.admin.for_owner(owner);
        let agents = reader.get("/api/agents").await;
        let events = format!(
            "GET /api/agents/{}/events",
            text(&agents, "/agents/0/agent_id")
        );
        let stream = reader
            .request(&events)
            .header("accept", "text/event-stream")
            .send()
            .await
            .expect("the node responds");
        assert_eq!(stream.status(), 200);
        let report = erase_ok(&self.fleet.members[0], &format!("owner {owner} --yes")).await;
        assert_eq!(report["phase"], "done", "{report}");
        let ended = tokio::time::timeout(PATIENCE, stream.text()).await;
        assert!(ended.is_ok(), "the agent's stream is still open");
    }

    /// Erases an owner, kills a voter meanwhile, and restarts it once the others are clean.
    async fn erase_with_killed_node(&mut self, owner: &str) {
        let leader = self.fleet.leader().await;
        let victim = (leader + 1) % 3;
        let members = &self.fleet.members;
        let victim_only = json!([members[victim].name]);
        // A frozen node cannot finish its part before it is killed.
        members[victim].signal(Signal::STOP);
        let arguments = format!("owner {owner} --yes");
        let (output, ()) = tokio::join!(erase(&members[leader], &arguments), async {
            wait_until("the erasure to begin", async || {
                !erasure_of(&members[leader], owner).await.is_null()
            })
            .await;
            members[victim].signal(Signal::KILL);
        });
        assert_eq!(output.code, Some(1), "{output:?}");
        let report: Value = serde_json::from_str(&output.out).expect("a report");
        assert_eq!(report["down_nodes"], victim_only, "{report}");
        assert_eq!(report["pending_nodes"], victim_only, "{report}");
        let others = members
            .iter()
            .filter(|member| member.name != members[victim].name);
        self.search(others).assert_clean(owner);
        let mut unreached = Findings::default();
        unreached.add_tree(&members[victim].directory);
        unreached.assert_has(owner, &["code", "tag"]);

        self.fleet.wait_for_exit(victim).await;
        self.fleet.start(victim).await;
        wait_for_erasure(&self.fleet.members[leader], &report).await;
    }
}

/// The report of an owner's erasure, or null.
async fn erasure_of(node: &Member, owner: &str) -> Value {
    let list = erase_ok(node, "list").await;
    let mut erasures = list["erasures"].as_array().expect("a list").iter();
    erasures
        .find(|erasure| erasure["owner"] == owner)
        .cloned()
        .unwrap_or_default()
}

async fn wait_for_erasure(node: &Member, report: &Value) {
    erase_ok(node, &format!("wait {}", report["id"])).await;
    assert_eq!(
        erasure_of(node, text(report, "/owner")).await["phase"],
        "done"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erases_owners_from_all_nodes_and_the_bucket() {
    if !can_run_commands() {
        return;
    }
    let mut deployment = Deployment::start().await;
    let bystander = Bystander::create(&deployment.fleet).await;

    let ada = deployment.store_canaries("ada").await;
    deployment.erase_with_open_stream("ada").await;
    deployment.assert_erased("ada", &ada).await;
    bystander.client.get(&bystander.execution).await;

    let full_rounds = repetitions(1, 2);
    let cyd = if full_rounds == 2 {
        deployment.store_canaries("cyd").await
    } else {
        deployment.store_few_canaries("cyd").await
    };
    deployment.erase_with_killed_node("cyd").await;
    deployment.assert_erased("cyd", &cyd).await;
    let fleet = &mut deployment.fleet;
    bystander.assert_whole(fleet.members[3].url("")).await;
    fleet.assert_same_state().await;

    // The bucket alone still restores the cluster, and brings nothing back.
    (0..4).for_each(|index| fleet.kill(index));
    let restored = fleet.add("restored", &[FLAGS, BUCKET_FLAGS].concat());
    fleet.start(restored).await;
    let restored = &deployment.fleet.members[restored];
    bystander.assert_whole(restored.url("")).await;
    let findings = deployment.search([restored]);
    findings.assert_clean("ada");
    findings.assert_clean("cyd");
}

/// Without a bucket, the voters hold the blobs.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erases_after_an_upgrade_and_survives_the_leader() {
    let Some(released) = released::binary(4) else {
        return;
    };
    let mut fleet = Fleet::three_nodes_unstarted();
    fleet.add_flags(&[&["--auth=keys", "--verify-states=false"], TIMING].concat());
    fleet.set_program(&released);
    fleet.start_all().await;
    let ada = member_of(&fleet, &["ada"]).await;
    let mut writer = CanaryWriter::new("ada", &ada.moved_to(fleet.members[1].url("")));
    writer
        .send("PUT /api/tags/tag", json!({"value": "<tag>"}))
        .await;
    let input = format!("<blob>{}", " ".repeat(540_000));
    writer
        .send(
            "POST /api/tasks",
            json!({"code": "1", "input": input, "delay_ms": 3_600_000}),
        )
        .await;

    fleet.upgrade_after_full_stop().await;
    writer.assert_served().await;
    writer.assert_stored(&search_nodes(&fleet.members));

    let leader = fleet.leader().await;
    let report = erase_ok(&fleet.members[leader], "owner ada --yes --no-wait").await;
    fleet.kill(leader);
    fleet.start(leader).await;
    wait_for_erasure(&fleet.members[leader], &report).await;
    search_nodes(&fleet.members).assert_clean("ada");
    fleet.assert_same_state().await;
}
