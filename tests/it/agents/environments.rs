//! A project's installed environment in an agent's workspace, for each layout in `layouts.sh`.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::{Api, requests, start_node, text};
use crate::support::stand_in::StandIn;

const CONFIGURATION: &str = r#"
[agents]
dependencies-mb = 1
[agents.environments.pip]
copy-ignored = [".env"]
setup = "export $(cat .env); cd venv; id -un > prepared"
[agents.environments.c]
copy-ignored = ["build/main"]
setup = "echo no compiler; false; touch unreachable"
"#;
const CHECKSUMS: &str = "find . -type f -exec cksum {} + | sort";

fn on_host(directory: &Path, script: &str) -> String {
    let mut command = Command::new("bash");
    command
        .args(["-c", script])
        .current_dir(directory)
        .env("PWD", directory);
    let output = command.output().expect("bash starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// An idle agent.
struct Workspace<'a> {
    api: &'a Api,
    path: String,
    agent: Value,
}

impl<'a> Workspace<'a> {
    async fn new(api: &'a Api, project: &str) -> Self {
        let path = api
            .start(json!({"prompt": "Wait", "project": project}))
            .await;
        let agent = api.stopped(&path, "idle").await;
        Self { api, path, agent }
    }

    async fn run(&self, language: &str, code: &str) -> String {
        let request = json!({"session": self.agent["session"], "language": language, "code": code});
        let reply = self.api.json("POST /api/exec", request).await;
        assert_eq!(
            reply["status"], "completed",
            "{}: {reply}",
            self.agent["project"]
        );
        text(&reply["output"]).to_owned()
    }

    fn warning(&self, code: &str) -> &str {
        let mut warnings = self.agent["warnings"].as_array().into_iter().flatten();
        warnings
            .find(|warning| warning["code"] == code)
            .map_or("", |warning| text(&warning["message"]))
    }

    /// The heap of the workspace's first commit.
    async fn first_heap(&self) -> String {
        let log = self
            .api
            .get(&format!(
                "/api/sessions/{}/log",
                text(&self.agent["session"])
            ))
            .await;
        let mut commits = log["commits"].as_array().expect("commits").iter();
        text(
            &commits
                .find(|commit| commit["number"] == 1)
                .expect("a first commit")["heap"],
        )
        .to_owned()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn installed_environments_run_the_workspaces_code() {
    if !crate::support::can_run_commands() {
        return;
    }
    // The projects have two paths. One is under /tmp, which belongs to the session's files.
    let real = tempfile::tempdir_in("/var/tmp").unwrap();
    let scratch = tempfile::tempdir_in("/tmp").unwrap();
    let root = scratch.path().join("projects");
    std::os::unix::fs::symlink(real.path(), &root).unwrap();
    on_host(&root, include_str!("layouts.sh"));
    let original = on_host(&root, CHECKSUMS);
    let config = scratch.path().join("config.toml");
    std::fs::write(&config, CONFIGURATION).unwrap();
    let model = StandIn::start(json!({"Wait": [{"text": "Ready."}]})).await;
    let flags = [
        "--allow-commands",
        "--projects-path",
        root.to_str().unwrap(),
        "--config",
        config.to_str().unwrap(),
    ];
    let (_node, api) = start_node(&model, &flags).await;

    let layouts = ["pip", "uv", "large", "npm", "pnpm", "c"];
    for project in layouts {
        let workspace = Workspace::new(&api, project).await;
        assert_eq!(
            workspace.run("bash", "bash test.sh").await,
            "old\n",
            "{project}"
        );
        let edit = "sed -i s/old/newer/ $(grep -rIl old src) && bash test.sh";
        assert_eq!(workspace.run("bash", edit).await, "newer\n", "{project}");
        match project {
            "pip" => ignored_files_stay_in_the_workspace(&workspace).await,
            "large" => {
                assert!(
                    workspace
                        .warning("copy_incomplete")
                        .contains("dependencies-mb")
                );
                workspace
                    .run(
                        "bash",
                        "cd env/lib/*/site-packages && touch added.py && ! touch show/a",
                    )
                    .await;
            }
            "npm" | "pnpm" => {
                assert_eq!(
                    workspace
                        .run("javascript", "console.log(require('./app'))")
                        .await,
                    "newer\n"
                );
            }
            "c" => assert!(workspace.warning("setup_failed").contains("no compiler")),
            _ => assert_eq!(workspace.run("bash", "echo $UV_NO_SYNC").await, "1\n"),
        }
        let diff = api.diff(&workspace.path).await;
        assert_eq!(diff.matches("diff --git").count(), 1, "{diff}");
    }
    let prompt = requests(&model, "Wait").await[0]["body"]["system"].to_string();
    assert!(prompt.contains("left.log"), "{prompt}");
    assert_eq!(on_host(&root, CHECKSUMS), original);
    for project in layouts {
        assert_eq!(on_host(&root.join(project), "bash test.sh"), "old\n");
    }
    later_agents_share_what_is_unchanged(&api, &root).await;
}

async fn ignored_files_stay_in_the_workspace(workspace: &Workspace<'_>) {
    let script = "echo $TOKEN $PWD $(cat venv/prepared); test ! -e left.log && echo '# edited' | tee -a .env venv/bin/check \
                  > venv/installed && git add -f .env venv/installed";
    assert_eq!(
        workspace.run("bash", script).await,
        "private /workspace user\n"
    );
    let api = workspace.api;
    let agent = api
        .json(&format!("POST {}/fork", workspace.path), json!({"turn": 0}))
        .await;
    let fork = Workspace {
        api,
        path: super::path_of(&agent),
        agent,
    };
    let script = "test -e venv/prepared -a ! -e venv/installed && bash test.sh && rm -r .env venv";
    assert_eq!(fork.run("bash", script).await, "old\n");
    assert_eq!(api.diff(&fork.path).await, "");
}

async fn later_agents_share_what_is_unchanged(api: &Api, root: &Path) {
    let first = Workspace::new(api, "npm").await;
    // The file keeps its size, its inode and its modification time.
    on_host(
        root,
        "cd npm/src; cp -p index.js old; sed s/old/own/ old > index.js; touch -r old index.js; rm old",
    );
    let second = Workspace::new(api, "npm").await;
    assert_eq!(first.first_heap().await, second.first_heap().await);
    api.json(&format!("DELETE {}", first.path), Value::Null)
        .await;
    assert_eq!(second.run("bash", "bash test.sh").await, "own\n");
}
