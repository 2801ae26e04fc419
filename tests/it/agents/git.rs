//! A workspace's git history, its bundle and `agent refresh`, with git on the host as the judge.

use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Api, call, path_of, requests, start_node_with, text};
use crate::support::stand_in::StandIn;
use crate::support::{Node, can_run_commands, program, run};

/// Creates `shop`, with packed and loose objects and refs, and every kind of uncommitted change.
const SHOP: &str = "git init -q -b main shop; cd shop; mkdir d; seq 9 >a; echo b >b; echo c >c; echo x >d/x
    echo .env >.gitignore; git add .; git commit -qm one; git tag -am v1 v1; git branch side/old; git gc -q
    echo two >two; git add two; git commit -qm two; echo staged >>b; git add b; echo edited >>c; echo n >notes
    echo key >.env; echo local >>.git/info/exclude; git remote add origin https://me:SECRET@example.invalid/shop
    printf '#!/bin/sh\\necho SECRET' >.git/hooks/pre-push";
const DESCRIBE: &str = "git status -sb | sed 's/[.][.][.].*//'; git for-each-ref; git log --all --format='%H %P' | sort
    git diff; git diff --cached; git submodule status; git fsck --no-dangling 2>/dev/null";

/// Runs a script on the host, and returns its output.
pub(super) async fn shell(directory: &Path, script: &str) -> String {
    let mut command = tokio::process::Command::new("bash");
    command.args(["-ec", script]).current_dir(directory).envs([
        ("GIT_CONFIG_GLOBAL", "/dev/null"),
        ("GIT_AUTHOR_NAME", "person"),
        ("GIT_COMMITTER_NAME", "person"),
        ("EMAIL", "person@localhost"),
        ("GIT_ALLOW_PROTOCOL", "file"),
    ]);
    let output = run(&mut command).await;
    assert_eq!(output.code, Some(0), "{script}: {output:?}");
    output.out
}

/// Runs a script in the workspace of a stopped agent, and returns its output.
pub(super) async fn inside(api: &Api, agent: &str, script: &str) -> String {
    let session = api.get(agent).await["session"].take();
    let request =
        json!({"language": "bash", "code": format!("set -e; {script}"), "session": session});
    let reply = api.json("POST /api/exec", request).await;
    assert_eq!(reply["exit_code"], 0, "{script}: {reply}");
    reply["output"].as_str().unwrap_or_default().to_owned()
}

struct Fixture {
    root: TempDir,
    model: StandIn,
    api: Api,
    _node: Node,
}

impl Fixture {
    async fn start() -> Self {
        let root = tempfile::tempdir().expect("create a directory");
        shell(
            root.path(),
            &format!("mkdir projects allowed; cd projects; {SHOP}"),
        )
        .await;
        let path = root.path().display();
        let config = format!("{path}/config.toml");
        let settings = format!(
            "[agents]\nhistory-mb = 1\ngit-directories = ['{path}/allowed']\n[agents.environments.shop]\ncopy-ignored = ['.env']"
        );
        std::fs::write(&config, settings).expect("write a file");
        let model =
            StandIn::start(json!({"ask me": [call("ask_user", json!({"question": "Ready?"}))]}))
                .await;
        let projects = format!("{path}/projects");
        let mut command = program();
        command.env("XDG_CONFIG_HOME", root.path().join("xdg"));
        let (_node, api) = start_node_with(
            command,
            &model,
            &[
                "--allow-commands",
                "--config",
                &config,
                "--projects-path",
                &projects,
            ],
        )
        .await;
        Self {
            root,
            model,
            api,
            _node,
        }
    }

    async fn host(&self, project: &str, script: &str) -> String {
        shell(&self.root.path().join("projects").join(project), script).await
    }

    async fn agent(&self, project: &str) -> String {
        let agent = self
            .api
            .start(json!({"prompt": "wait", "project": project}))
            .await;
        self.api.stopped(&agent, "idle").await;
        agent
    }

    async fn post(&self, agent: &str, route: &str) -> Value {
        self.api
            .json(&format!("POST {agent}/{route}"), Value::Null)
            .await
    }

    async fn changed(&self, agent: &str) -> Value {
        self.api.get(&format!("{agent}/report")).await["files_changed"].take()
    }

    /// Runs `mcp-v8 agent` in `shop`, and returns its output or its error.
    async fn cli(&self, agent: &str, arguments: &str) -> Result<String, String> {
        let mut command = program();
        command
            .args(["agent", "--url", &self.api.0])
            .args(arguments.split(' '));
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.current_dir(self.root.path().join("projects/shop"));
        let output = run(command.arg(agent.trim_start_matches("/api/agents/"))).await;
        if output.code == Some(0) {
            Ok(output.out)
        } else {
            Err(format!("{output:?}"))
        }
    }

    async fn assert_refused(&self, agent: &str, arguments: &str, reason: &str) {
        let error = self.cli(agent, arguments).await.expect_err(reason);
        assert!(error.contains(reason), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_branches_and_refreshes_agree_with_git() {
    if !can_run_commands() {
        return;
    }
    let fixture = Fixture::start().await;
    Box::pin(git_sees_each_kind_of_checkout_as_on_the_host(&fixture)).await;
    Box::pin(a_branch_has_only_the_changed_line(&fixture)).await;
    Box::pin(a_branch_that_would_differ_from_the_persons_is_refused(
        &fixture,
    ))
    .await;
    Box::pin(the_result_becomes_a_branch_even_after_the_project_drops_its_history(&fixture)).await;
    fixture.host("", SHOP).await;
    Box::pin(a_refresh_brings_later_edits_and_keeps_them_out_of_the_diff(
        &fixture,
    ))
    .await;
}

async fn git_sees_each_kind_of_checkout_as_on_the_host(fixture: &Fixture) {
    let layouts = "git clone -q shop ../allowed/main; git -C ../allowed/main worktree add -q $PWD/worktree
        git clone -q --depth 1 file://$PWD/shop shallow; git -C shallow checkout -q --detach; git -C shallow update-index --index-version 4
        git clone -q --shared shop super; cd super; git submodule -q add $PWD/../shop lib; git submodule -q add $PWD/../shop unused
        git commit -qm modules; git submodule -q deinit unused; echo dirty >>lib/a; git update-index --split-index; cd ..
        git init -q --object-format=sha256 unborn; echo a >unborn/a; git -C unborn add a
        git clone -q shop ../hidden; git -C ../hidden worktree add -q $PWD/outside; git clone -q --shared ../hidden borrower
        cd outside; mkdir d.e d-; seq 9999 >d.e/long; touch d-/empty d0; ln -s a link; chmod +x b; cd ..
        git clone -q shop large; head -c 1100000 /dev/urandom | git -C large hash-object -w --stdin";
    fixture.host("", layouts).await;
    for project in ["shop", "worktree", "shallow", "super", "unborn"] {
        let agent = fixture.agent(project).await;
        let script = format!("{DESCRIBE}; ! grep -rl SECRET .git");
        assert_eq!(
            inside(&fixture.api, &agent, &script).await,
            fixture.host(project, DESCRIBE).await,
            "{project}"
        );
        if project == "unborn" {
            inside(&fixture.api, &agent, "echo b >.gitignore; git mv a b").await;
            assert_eq!(
                fixture.changed(&agent).await,
                json!([".gitignore", "a", "b"])
            );
        }
        if project == "super" {
            inside(&fixture.api, &agent, "git -C lib mv b .env").await;
            assert_eq!(fixture.changed(&agent).await, json!(["lib/.env", "lib/b"]));
            fixture
                .assert_refused(&agent, "apply --branch x", "submodule lib")
                .await;
        }
    }
    for (project, remedy) in [
        ("outside", "/hidden/.git\"]"),
        ("borrower", "/hidden/.git/objects\"]"),
        ("large", "history-mb"),
    ] {
        let agent = fixture.agent(project).await;
        let warnings = fixture.api.get(&agent).await["warnings"].take();
        let warning = warnings
            .as_array()
            .expect("a list")
            .iter()
            .find(|warning| warning["code"] == "git_history_missing");
        assert!(
            text(&warning.expect("a warning")["configuration"]).contains(remedy),
            "{warnings}"
        );
        let script = "git fsck --strict; git verify-pack .git/objects/pack/*.idx; git status -s; git log --all --format='%s %T'";
        let tree = fixture.host(project, "git add -A; git write-tree").await;
        assert_eq!(
            inside(&fixture.api, &agent, script).await,
            format!("Starting state {tree}")
        );
    }
}

async fn a_branch_has_only_the_changed_line(fixture: &Fixture) {
    let layouts = "git clone -q shop crlf; cd crlf; git config -f .git/more core.autocrlf true; git config include.path more
        rm a b; git checkout -q .; git worktree add -q trees/x; git clone -q ../shop vendor; cd ..
        git clone -q shop attributes; cd attributes; echo '[ab] text eol=crlf' >.git/info/attributes
        echo 'x filter=lfs' >d/.gitattributes; git add d; git commit -qm filter; rm a b; git checkout -q .; cd ..
        git -C crlf config uploadpack.allowFilter true; git clone -q --filter=blob:none --sparse file://$PWD/crlf partial
        mkdir -p ../xdg/git; x=$PWD/../xdg/git; echo '* text eol=crlf' >$x/rules; git config -f $x/c core.attributesFile $x/rules
        git config -f $x/config includeIf.hasconfig:remote.*.url:work.path b; git config -f $x/b includeIf.onbranch:main.path c
        git -c core.autocrlf=true clone -q shop conditional; git -C conditional remote add work work
        git -c core.autocrlf=true clone -q shop own; cp $x/rules own/.git; git -C own config core.attributesFile .git/rules
        git clone -q --bare shop bare/.bare; cd bare; echo 'gitdir: .bare' >.git; git worktree add -q main";
    fixture.host("", layouts).await;
    for (project, is_limited) in [
        ("crlf", false),
        ("attributes", true),
        ("partial", true),
        ("conditional", false),
        ("own", false),
    ] {
        let agent = fixture.agent(project).await;
        let warnings = fixture.api.get(&agent).await["warnings"].to_string();
        assert_eq!(
            warnings.contains("git_history_limited"),
            is_limited,
            "{project}: {warnings}"
        );
        inside(
            &fixture.api,
            &agent,
            "sed -i s/3/three/ a; git add -A; git commit -qm mine",
        )
        .await;
        let arguments = format!("apply --branch fix --repository ../{project}");
        fixture.cli(&agent, &arguments).await.expect(project);
        let changes = fixture.host(project, "git diff --numstat main fix").await;
        assert_eq!(changes, "1\t1\ta\n", "{project}");
    }
    let agent = fixture.agent("bare").await;
    let warnings = fixture.api.get(&agent).await["warnings"].to_string();
    assert!(warnings.contains("is bare"), "{warnings}");
    assert_eq!(
        inside(&fixture.api, &agent, "git status -s; ls -A").await,
        ".git\nmain\n"
    );
}

async fn a_branch_that_would_differ_from_the_persons_is_refused(fixture: &Fixture) {
    // The person's setting is in a file that the node does not read.
    let layout = "git -c core.autocrlf=true clone -q shop unseen; cd unseen; git worktree add -q trees/x; echo b >b";
    fixture.host("", layout).await;
    let agent = fixture.agent("unseen").await;
    let arguments = "apply --branch fix --repository ../unseen";
    for (script, reason) in [
        ("sed -i s/3/three/ a", "line endings of a"),
        (
            "sed -i s/three/3/ a; touch c; git commit -qm mine c",
            "line endings of c",
        ),
        (
            "git reset -q HEAD~; touch trees/x/new",
            "separate repository",
        ),
    ] {
        inside(&fixture.api, &agent, script).await;
        fixture.assert_refused(&agent, arguments, reason).await;
    }
    inside(&fixture.api, &agent, r"rm trees/x/new; printf 'b\r\n' >b").await;
    fixture
        .cli(&agent, arguments)
        .await
        .expect("a conversion by the agent is bundled");
    assert_eq!(fixture.host("unseen", "git show fix:b").await, "b\r\n");
}

async fn the_result_becomes_a_branch_even_after_the_project_drops_its_history(fixture: &Fixture) {
    let checksums = "find .git -type f | sort | xargs cksum";
    let before = fixture.host("shop", checksums).await;
    let agent = fixture.agent("shop").await;
    fixture
        .assert_refused(&agent, "apply --branch fix", "no commits or changes")
        .await;
    fixture
        .assert_refused(&agent, "apply --branch a..b", "a..b")
        .await;
    let leak =
        "git add -f .env; git commit -qm leak .env; git rm -q --cached .env; git commit -qm hide";
    inside(&fixture.api, &agent, leak).await;
    fixture
        .assert_refused(&agent, "apply --branch fix", ".env")
        .await;
    let work =
        "git reset -q HEAD~2; echo 10 >>a; echo no >two; git commit -qm mine a two; echo two >two
        rm -r d; echo file >d; echo new >\"it's new\"; export GIT_AUTHOR_NAME=other";
    inside(&fixture.api, &agent, work).await;
    assert_eq!(fixture.host("shop", checksums).await, before);

    let fetched = fixture
        .cli(&agent, "apply --branch fix")
        .await
        .expect("the command succeeds");
    assert_eq!(
        fixture
            .cli(&agent, "apply --branch fix")
            .await
            .expect("the command succeeds"),
        fetched
    );
    assert_eq!(
        fixture
            .host(
                "shop",
                "git log --format='%an %s' main..fix; git diff --name-status main fix"
            )
            .await,
        "agent wait\nagent mine\nM\ta\nA\td\nD\td/x\nA\tit's new\n"
    );
    assert_eq!(
        inside(&fixture.api, &agent, "echo 11 >>a; git log -1 --format=%s").await,
        "mine\n"
    );
    fixture
        .assert_refused(&agent, "apply --branch fix", "--force")
        .await;
    fixture
        .cli(&agent, "apply --branch fix --force")
        .await
        .expect("the command succeeds");

    let prune = "git branch -qD fix; git commit -q --amend -m other; git reflog expire --expire=now --all; git gc -q --prune=now";
    fixture.host("shop", prune).await;
    fixture
        .assert_refused(&agent, "apply --branch fix", "--full")
        .await;
    fixture
        .cli(&agent, "apply --branch fix --full")
        .await
        .expect("the command succeeds");
    assert_eq!(
        fixture
            .host("shop", "git fsck --no-dangling; git log --format=%s fix")
            .await,
        "wait\nmine\ntwo\none\n"
    );
    fixture.host("", "rm -rf shop").await;
    inside(&fixture.api, &agent, "git fsck; git log -p").await;
    assert!(fixture.api.diff(&agent).await.contains("+10\n+11\n"));
}

async fn a_refresh_brings_later_edits_and_keeps_them_out_of_the_diff(fixture: &Fixture) {
    let api = &fixture.api;
    let agent = fixture.agent("shop").await;
    inside(api, &agent, "sed -i s/1/one/ a").await;
    fixture.post(&agent, "apply").await;
    api.send(&agent, "ask me").await;
    api.stopped(&agent, "waiting").await;

    let edits = "git switch -qc next; git rm -qr d; ln -s a d; chmod +x two; git add d two; git commit -qm three
        git tag v2; git branch -qD side/old; sed -i s/9/nine/ a; git gc -q";
    fixture.host("shop", edits).await;
    assert_eq!(
        fixture
            .cli(&agent, "refresh")
            .await
            .expect("the command succeeds"),
        "Changed 4 files in the workspace\n  a\n  d\n  d/x\n  two\nUpdated the git history\n"
    );
    assert_eq!(
        inside(api, &agent, DESCRIBE).await,
        fixture.host("shop", DESCRIBE).await
    );
    let diff = "diff --git a/a b/a\n--- a/a\n+++ b/a\n@@ -1,4 +1,4 @@\n-1\n+one\n 2\n 3\n 4\n";
    assert_eq!(api.diff(&agent).await, diff);
    assert_eq!(
        fixture.post(&agent, "refresh").await["history_changed"],
        false
    );
    assert_eq!(
        fixture.post(&agent, "apply").await["files_changed"],
        json!([])
    );

    let reset = format!(
        "POST /api/sessions/{}/reset",
        text(&api.get(&agent).await["session"])
    );
    assert_eq!(
        api.refusal(&reset, json!({"commit": 1})).await,
        "409 agent_state"
    );

    // The note must not separate the pending question from its answer.
    api.send(&agent, "Go ahead").await;
    let turns = api.stopped(&agent, "idle").await["turns"].take();
    let sent = requests(&fixture.model, "ask me")
        .await
        .pop()
        .expect("the model received it")["body"]["messages"]
        .to_string();
    assert!(
        sent.find("Go ahead").expect("the model received it")
            < sent
                .find("Changed files: a")
                .expect("the model received it")
    );
    for (turn, expected) in [(json!(1), ""), (turns, diff)] {
        let fork = path_of(
            &api.json(&format!("POST {agent}/fork"), json!({"turn": turn}))
                .await,
        );
        assert_eq!(api.diff(&fork).await, expected);
    }

    inside(
        api,
        &agent,
        "echo m >mine; git add mine; git commit -qm mine; sed -i s/5/agent/ a",
    )
    .await;
    fixture
        .host(
            "shop",
            "echo more >>b; git commit -qm four b; sed -i s/6/person/ a",
        )
        .await;
    fixture
        .assert_refused(&agent, "refresh", "--mark-conflicts")
        .await;
    assert_eq!(
        fixture.post(&agent, "refresh?conflicts=mark").await["files_conflicted"],
        json!(["a"])
    );
    let resolve = "sed -n 5,11p a; sed -i '5d;7,9d;11d' a; git show -s --format=%s HEAD^1 HEAD^2; git status -s";
    assert_eq!(
        inside(api, &agent, resolve).await,
        "<<<<<<< workspace\nagent\n6\n=======\n5\nperson\n>>>>>>> project\nmine\nfour\n M a\n M c\n?? notes\n"
    );
    assert_eq!(fixture.changed(&agent).await, json!(["a", "mine"]));
    fixture.post(&agent, "apply").await;
    assert_eq!(
        fixture.host("shop", "xargs <a").await,
        "one 2 3 4 agent person 7 8 nine\n"
    );

    inside(api, &agent, "mkdir new; echo mine >new/file").await;
    fixture.host("shop", "echo theirs >new").await;
    fixture
        .assert_refused(&agent, "refresh --mark-conflicts", "overlapping")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn names_that_are_not_utf8_are_reported() {
    if !can_run_commands() {
        return;
    }
    let fixture = Fixture::start().await;
    let refs = r"git branch $'M\xfcller' HEAD~; git branch $'M\xf6ller'; git pack-refs --all";
    fixture.host("shop", refs).await;
    let agent = fixture.agent("shop").await;
    let warnings = fixture.api.get(&agent).await["warnings"].to_string();
    assert!(
        warnings.contains("git_history_limited") && warnings.contains("UTF-8"),
        "{warnings}"
    );
    assert_eq!(
        inside(&fixture.api, &agent, "git branch").await,
        "* main\n  side/old\n"
    );

    fixture.host("shop", r"git checkout -q $'M\xf6ller'").await;
    let agent = fixture.agent("shop").await;
    let warnings = fixture.api.get(&agent).await["warnings"].to_string();
    assert!(
        warnings.contains("git_history_missing") && warnings.contains("git branch -m"),
        "{warnings}"
    );
}
