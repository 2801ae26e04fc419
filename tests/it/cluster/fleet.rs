//! A test cluster whose nodes are processes of the real binary.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use cluster::proto::admin_client::AdminClient;
use cluster::proto::{NodeStatusReply, NodeStatusRequest};
use futures::future::join_all;
use reqwest::{Client, Response, StatusCode};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use wire::diagnosis::ClusterReport;

use super::wire::NodeProxies;
use crate::support::{PATIENCE, ProcessOutput, print_log, program, reserve_port, run, wait_until};

/// On a busy machine, the production timeouts would replace a leader that is only slow. These are variables, so that a
/// test's flags override them.
const RELAXED_TIMING: [(&str, &str); 4] = [
    ("MCP_V8_HEARTBEAT_MS", "200"),
    ("MCP_V8_ELECTION_MS_MIN", "1000"),
    ("MCP_V8_ELECTION_MS_MAX", "2000"),
    ("MCP_V8_NODE_LEASE_SECS", "8"),
];

/// How long one poll waits for a node, which may be frozen.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);

/// One node of a fleet, running or stopped.
pub struct Member {
    pub name: String,
    pub program: PathBuf,
    pub directory: PathBuf,
    pub http: u16,
    /// The port on which the node listens for other nodes.
    pub cluster: u16,
    /// The port advertised to other nodes: either the cluster port or a proxy port that forwards to it.
    pub advertised: u16,
    pub flags: Vec<String>,
    /// Additional environment variables for this node.
    pub environment: Vec<(&'static str, String)>,
    child: Option<Child>,
}

impl Member {
    pub fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.http)
    }

    pub fn endpoint(&self) -> String {
        format!("127.0.0.1:{}", self.cluster)
    }

    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("the node is running").id()
    }

    pub fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.pid()).ok().and_then(Pid::from_raw);
        kill_process(pid.expect("a process id"), signal).expect("the process exists");
    }

    /// Returns the node's own status, if it is running and responds.
    async fn status(&self) -> Option<NodeStatusReply> {
        self.child.as_ref()?;
        let call = async {
            let url = format!("http://{}", self.endpoint());
            let channel = tonic::transport::Endpoint::new(url).ok()?.connect_lazy();
            let reply = AdminClient::new(channel)
                .node_status(NodeStatusRequest::default())
                .await;
            Some(reply.ok()?.into_inner())
        };
        tokio::time::timeout(POLL_TIMEOUT, call).await.ok()?
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.directory.with_extension("log")).unwrap_or_default()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

pub struct Fleet {
    /// Environment variables for all nodes. Nodes inherit none from the test process.
    pub environment: Vec<(&'static str, String)>,
    /// The run slots of each node.
    pub runs_max: usize,
    /// Whether the nodes use the production timeouts. Mark such a test `alone` in `tests/suites/rust_tiers.txt`.
    pub has_production_timing: bool,
    pub members: Vec<Member>,
    pub client: Client,
    pub wires: Option<NodeProxies>,
    root: tempfile::TempDir,
}

impl Drop for Fleet {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        // The node logs often explain why a test timed out.
        for member in &self.members {
            print_log(&member.name, &member.log());
        }
    }
}

impl Fleet {
    pub fn new() -> Self {
        Self::with_root(tempfile::tempdir().expect("a directory for temporary files"))
    }

    /// Creates an empty fleet whose data directories are under `directory`.
    pub fn in_directory(directory: &Path) -> Self {
        let root = tempfile::tempdir_in(directory);
        Self::with_root(root.expect("a directory for temporary files"))
    }

    fn with_root(root: tempfile::TempDir) -> Self {
        Self {
            members: Vec::new(),
            client: Client::builder()
                .no_proxy()
                .timeout(PATIENCE)
                .build()
                .expect("a client"),
            environment: Vec::new(),
            runs_max: 8,
            has_production_timing: false,
            wires: None,
            root,
        }
    }

    /// Configures a three-node cluster without starting it.
    pub fn three_nodes_unstarted() -> Self {
        let mut fleet = Self::new();
        fleet.plan(3, &[]);
        fleet
    }

    /// Starts a three-node cluster and waits until it is ready.
    pub async fn start_three_nodes() -> Self {
        let mut fleet = Self::three_nodes_unstarted();
        fleet.start_all().await;
        fleet
    }

    /// Starts a three-node cluster whose nodes connect through proxies that can inject network faults.
    pub async fn start_three_proxied_nodes() -> Self {
        let mut fleet = Self::three_proxied_nodes_unstarted().await;
        fleet.start_all().await;
        fleet
    }

    /// Configures a three-node cluster with fault-injecting proxies, without starting it.
    pub async fn three_proxied_nodes_unstarted() -> Self {
        let mut fleet = Self::new();
        let wires = NodeProxies::new(3).await;
        fleet.plan(3, &wires.ports());
        for (index, member) in fleet.members.iter().enumerate() {
            wires.set_target_port(index, member.cluster);
        }
        fleet.wires = Some(wires);
        fleet
    }

    fn plan(&mut self, count: usize, advertised: &[u16]) {
        for index in 0..count {
            let name = format!("n{}", index + 1);
            let at = self.add(&name, &[]);
            if let Some(port) = advertised.get(index) {
                self.members[at].advertised = *port;
            }
        }
        let peers: Vec<_> = self
            .members
            .iter()
            .map(|member| format!("{}=127.0.0.1:{}", member.name, member.advertised))
            .collect();
        for member in &mut self.members {
            member.flags = vec!["--peers".to_owned(), peers.join(",")];
        }
    }

    /// Adds a node with these flags, without starting it, and returns its index.
    pub fn add(&mut self, name: &str, flags: &[&str]) -> usize {
        let cluster = reserve_port();
        self.members.push(Member {
            name: name.to_owned(),
            directory: self
                .root
                .path()
                .join(format!("{name}-{}", self.members.len())),
            program: env!("CARGO_BIN_EXE_mcp-v8").into(),
            http: reserve_port(),
            cluster,
            advertised: cluster,
            flags: flags.iter().map(|flag| (*flag).to_owned()).collect(),
            environment: Vec::new(),
            child: None,
        });
        self.members.len() - 1
    }

    /// Adds flags to all nodes.
    pub fn add_flags(&mut self, flags: &[&str]) {
        for member in &mut self.members {
            member
                .flags
                .extend(flags.iter().map(|flag| (*flag).to_owned()));
        }
    }

    /// Gives all nodes a configuration file with this text.
    pub fn configure(&mut self, toml: &str) {
        let path = self.path("config.toml");
        std::fs::write(&path, toml).expect("the file can be written");
        self.add_flags(&["--config", &path]);
    }

    /// Returns a path that is deleted with the fleet.
    pub fn path(&self, name: &str) -> String {
        self.root.path().join(name).display().to_string()
    }

    /// Waits until a node's metric without labels is in `range`.
    pub async fn wait_for_metric(
        &self,
        index: usize,
        name: &str,
        range: impl std::ops::RangeBounds<u64>,
    ) {
        let member = &self.members[index];
        wait_until(&format!("{name} on {}", member.name), async || {
            let reply = self.client.get(member.url("/metrics")).send().await;
            let text = reply
                .expect("the node responds")
                .text()
                .await
                .expect("text");
            let value = text
                .lines()
                .find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
            range.contains(&value.expect("the metric exists"))
        })
        .await;
    }

    fn command(&self, index: usize) -> Command {
        let member = &self.members[index];
        let mut command = Command::new(&member.program);
        command.env_clear();
        if !self.has_production_timing {
            command.envs(RELAXED_TIMING);
        }
        command
            .envs(self.environment.clone())
            .envs(member.environment.clone())
            .args(["--http-port", &member.http.to_string(), "--runs-ready", "1"])
            .args([
                "--runs-max",
                &self.runs_max.to_string(),
                "--node-id",
                &member.name,
            ])
            .args(["--cluster-addr", &member.endpoint()])
            .args([
                "--advertise-addr",
                &format!("127.0.0.1:{}", member.advertised),
            ])
            .arg("--directory-path")
            .arg(&member.directory)
            .args(&member.flags)
            .stdin(Stdio::null());
        command
    }

    /// Starts a node's process without waiting for it to become ready.
    pub fn launch(&mut self, index: usize) {
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.members[index].directory.with_extension("log"))
            .expect("the log file can be opened");
        let mut command = self.command(index);
        command
            .stdout(log.try_clone().expect("the file handle can be cloned"))
            .stderr(log);
        let child = command.spawn().expect("the program starts");
        if let Some(wires) = &self.wires {
            wires.register_process(index, child.id());
        }
        self.members[index].child = Some(child);
    }

    /// Starts a node and waits until it is ready.
    pub async fn start(&mut self, index: usize) {
        self.launch(index);
        self.ready(index).await;
    }

    pub async fn start_all(&mut self) {
        for index in 0..self.members.len() {
            self.launch(index);
        }
        for index in 0..self.members.len() {
            self.ready(index).await;
        }
    }

    pub async fn ready(&self, index: usize) {
        let member = &self.members[index];
        let what = format!("{} to be ready", member.name);
        wait_until(&what, async || self.is_ready(index).await).await;
    }

    pub async fn is_ready(&self, index: usize) -> bool {
        let asked = self
            .client
            .get(self.members[index].url("/readyz"))
            .send()
            .await;
        asked.is_ok_and(|reply| reply.status() == StatusCode::OK)
    }

    /// Whether a launched node's process has ended.
    pub fn has_exited(&mut self, index: usize) -> bool {
        let child = self.members[index].child.as_mut();
        let status = child.expect("the node was launched").try_wait();
        status.expect("the node is a child process").is_some()
    }

    /// Kills a node with SIGKILL to simulate a crash.
    pub fn kill(&mut self, index: usize) {
        let mut child = self.members[index]
            .child
            .take()
            .expect("the node is running");
        child.kill().expect("the node is a child process");
        child.wait().expect("the node is a child process");
    }

    /// Stops a node gracefully with SIGTERM and returns its exit status.
    pub async fn stop(&mut self, index: usize) -> ExitStatus {
        self.members[index].signal(Signal::TERM);
        self.wait_for_exit(index).await
    }

    /// Makes all nodes run `program` from their next start.
    pub fn set_program(&mut self, program: &Path) {
        for member in &mut self.members {
            program.clone_into(&mut member.program);
        }
    }

    /// Stops all nodes, and starts them with the current binary.
    pub async fn upgrade_after_full_stop(&mut self) {
        for member in &self.members {
            member.signal(Signal::TERM);
        }
        for index in 0..self.members.len() {
            self.wait_for_exit(index).await;
        }
        self.set_program(Path::new(env!("CARGO_BIN_EXE_mcp-v8")));
        self.start_all().await;
    }

    /// Waits for a node to exit and returns its exit status.
    pub async fn wait_for_exit(&mut self, index: usize) -> ExitStatus {
        let mut child = self.members[index]
            .child
            .take()
            .expect("the node is running");
        let mut status = None;
        wait_until("a node to exit", async || {
            status = child.try_wait().expect("the node is a child process");
            status.is_some()
        })
        .await;
        status.expect("the node has exited")
    }

    /// Waits for a running leader that a majority follows, and returns its index.
    pub async fn leader(&self) -> usize {
        let mut found = None;
        wait_until("a leader", async || {
            found = self.current_leader().await;
            found.is_some()
        })
        .await;
        found.expect("a leader was found")
    }

    async fn current_leader(&self) -> Option<usize> {
        let statuses = join_all(self.members.iter().map(Member::status)).await;
        let report = ClusterReport {
            overview: statuses.iter().flatten().next()?,
            statuses: statuses.iter().flatten().collect(),
        };
        let leader = report.leader()?;
        statuses
            .iter()
            .position(|status| status.as_ref() == Some(leader))
    }

    /// Returns the index of a node that is not the leader.
    pub async fn follower(&self) -> usize {
        (self.leader().await + 1) % self.members.len()
    }

    /// Returns the JSON output of `mcp-v8 admin status`.
    pub async fn status(&self) -> Value {
        let ended = self.admin(&["-o", "json", "status"]).await;
        serde_json::from_str(&ended.out).unwrap_or(Value::Null)
    }

    /// Runs `mcp-v8 admin` with all running nodes as endpoints.
    pub async fn admin(&self, arguments: &[&str]) -> ProcessOutput {
        // The command's own timeout comes first, because its message says what it was waiting for.
        let timeout_secs = PATIENCE.as_secs() - 5;
        let endpoints: Vec<_> = self
            .members
            .iter()
            .filter(|member| member.child.is_some())
            .map(Member::endpoint)
            .collect();
        let mut command = program();
        command.args([
            "admin",
            "--timeout-secs",
            &timeout_secs.to_string(),
            "--endpoints",
            &endpoints.join(","),
        ]);
        run(command.args(arguments)).await
    }

    /// Runs `mcp-v8 admin`, asserts that it succeeds, and returns its standard output.
    pub async fn admin_ok(&self, arguments: &[&str]) -> String {
        let ended = self.admin(arguments).await;
        assert_eq!(
            ended.code,
            Some(0),
            "{arguments:?}: {} {}",
            ended.out,
            ended.err
        );
        ended.out
    }

    pub async fn put(&self, index: usize, name: &str, value: Value) -> Response {
        let url = self.members[index].url(&format!("/api/tags/{name}"));
        let request = self.client.put(url).json(&json!({ "value": value }));
        request.send().await.expect("the node responds")
    }

    pub async fn get(&self, index: usize, path: &str) -> (StatusCode, Value) {
        let reply = self.client.get(self.members[index].url(path)).send().await;
        let reply = reply.expect("the node responds");
        (reply.status(), reply.json().await.expect("JSON"))
    }

    /// Asserts that all nodes have the same state, both by their running hashes and by a scan of their disks. First
    /// waits until every node reports a hash, because a node that was considered dead must be seen as alive again.
    pub async fn assert_same_state(&self) {
        let mut hashes = Value::Null;
        wait_until("a hash of each node", async || {
            let told = self.admin(&["-o", "json", "hash"]).await;
            hashes = serde_json::from_str(&told.out).unwrap_or_default();
            let nodes = hashes["nodes"].as_array().cloned().unwrap_or_default();
            nodes.len() >= self.members.len() && nodes.iter().all(|node| node["hash"].is_string())
        })
        .await;
        let nodes = hashes["nodes"].as_array().expect("a list");
        for node in nodes {
            assert_eq!(node["hash"], nodes[0]["hash"], "{hashes}");
            assert_eq!(node["index"], nodes[0]["index"], "{hashes}");
        }
        self.admin_ok(&["hash", "--scan"]).await;
    }
}
