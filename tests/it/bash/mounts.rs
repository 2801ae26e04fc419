//! The protected files of mounts, for JavaScript and shell commands. Real git and SQLite judge from the host.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::Command;

use super::{ShellNode, bash_with};
use crate::support::{can_run_commands, run, wait_until};

const SECRET: &str = "hunter2";
const TRY: &str =
    "var tried = (call) => { try { call(); return 'done' } catch (error) { return error.code } };";
/// A repository with a remote, a nested one, husky's layout, and `.env` files under several names.
const PROJECT: &str = r#"
    git init -q --bare remote.git
    git init -q -b main . && git remote add origin ./remote.git
    git init -q nested && rm -r nested/.git/hooks
    mkdir -p app private scripts .husky/_ node_modules/package
    for file in .env app/.env.local app/.ENV .envrc app/prod.env private/values; do echo KEY=hunter2 >$file; done
    mkdir -p api/deep vault; echo KEY=hunter2 | tee vault/linked >api/deep/.env.test
    ln -s linked vault/step; ln -s ../../vault/step api/deep/.env.production; ln api/deep/.env.test vault/hard
    ln .env hard; ln -s .env soft; ln -s private/values .env.local
    echo KEY= | tee .env.example >node_modules/package/.env
    echo true | tee scripts/check >.husky/pre-commit
    ln -s ../../scripts/check .git/hooks/pre-push
    git config include.path ../team.gitconfig; touch team.gitconfig
    git config core.hooksPath .husky/_
    printf '%s\n' remote.git nested private vault hard node_modules >.gitignore
    git add .gitignore .env.example && git commit -qm first
"#;

/// A host directory that the user of commands owns.
struct Host(TempDir);

impl Host {
    async fn new(script: &str) -> Self {
        let host = Self(tempfile::tempdir().expect("a directory"));
        host.shell(script).await;
        host
    }

    /// Runs a script in the directory, and returns its output.
    async fn shell(&self, script: &str) -> String {
        let script = format!(
            "git() {{ command git -c safe.directory='*' -c user.name=a -c user.email=a@b \"$@\"; }}\n{script}\n\
             if [ $(id -u) = 0 ]; then chown -Rh 65534:65534 .; fi"
        );
        let mut command = Command::new("bash");
        command.args(["-ec", &script]).current_dir(self.0.path());
        let output = run(command.env("GIT_CONFIG_GLOBAL", "/dev/null")).await;
        assert_eq!(output.code, Some(0), "{script}: {output:?}");
        output.out
    }

    async fn mounted(&self, name: &str, options: &str) -> ShellNode {
        let path = self.0.path().display();
        let config = format!("mount = ['{name}={path}{options}']\ncommands-mounts = ['{name}']");
        ShellNode::start(&config).await
    }

    fn path(&self, relative: impl AsRef<Path>) -> PathBuf {
        self.0.path().join(relative)
    }
}

fn mentions(reply: &Value, field: &str, part: &str) -> bool {
    reply[field].to_string().contains(part)
}

#[tokio::test(flavor = "multi_thread")]
async fn code_cannot_read_secrets_or_change_what_git_runs() {
    if !can_run_commands() {
        return;
    }
    let host = Host::new(PROJECT).await;
    let shell = host.mounted("p", ":rw").await;
    shell.output("s", "cd /mnt/p").await;
    let state = "cat .git/config nested/.git/config remote.git/config team.gitconfig scripts/check .husky/pre-commit .env
        ls .git/hooks nested/.git/hooks remote.git/hooks .husky/_";
    let before = host.shell(state).await;
    let secrets = ".env app/.env.local app/.ENV .envrc app/prod.env .env.local private/values hard soft app/../.env \
                   vault/linked vault/step vault/hard";
    let settings = ".git/config .git/hooks/pre-commit nested/.git/config nested/.git/hooks/pre-commit \
                    remote.git/hooks/update team.gitconfig scripts/check .husky/pre-commit .husky/_/pre-commit .env";
    let names = ".env .env.local private .git .git/hooks .git/config .husky nested/.git scripts \
                 vault vault/step api api/deep";
    let cases = [
        (secrets, "fs.readFileSync(path)", "cat $path"),
        (
            secrets,
            "fs.copyFileSync(path, 'copy')",
            "cp $path /workspace",
        ),
        (settings, "fs.appendFileSync(path, '#')", "echo >>$path"),
        (
            names,
            "fs.renameSync(path, '/mnt/p/moved')",
            "mv $path moved",
        ),
    ];
    for (paths, call, command) in cases {
        let code = format!(
            "{TRY} '{paths}'.split(' ').map((name) => `/mnt/p/${{name}}`)
                .filter((path) => tried(() => {call}) !== 'EACCES')"
        );
        assert_eq!(shell.js("s", &code).await, json!([]), "{call}");
        let script = format!("for path in {paths}; do {command} 2>/dev/null && echo $path; done");
        let reply = shell
            .bash("s", &format!("{{ {script}; }} 2>/dev/null"))
            .await;
        assert_eq!(reply["output"], "", "{command}: {reply}");
    }
    let others = "[() => fs.mkdirSync('/mnt/p/app/.git'), () => fs.writeFileSync('/mnt/p/app/.GIT', 'gitdir: a'),
        () => fs.writeFileSync('/mnt/p/.git/commondir', '../a'), () => fs.rmSync('/mnt/p/remote.git/HEAD'),
        () => fs.renameSync('/mnt/p/app', '/mnt/p/node_modules/app'), () => fs.chmodSync('/mnt/p/.git/config', 0o666),
    ].map(tried)";
    let refused = shell.js("s", &format!("{TRY} {others}")).await;
    assert_eq!(refused, json!(vec!["EACCES"; 6]));
    assert_eq!(host.shell(state).await, before);

    // The file is there, and the remedy reaches the caller even if the program drops the error.
    let code = "try { require('fs').readFileSync('/mnt/p/.env') } catch {} require('fs').statSync('/mnt/p/.env').size";
    let reply = shell.exec(json!({"code": code})).await;
    assert_eq!(reply["result"], 12, "{reply}");
    assert!(mentions(&reply, "warnings", ":allow=.env"), "{reply}");
    let reply = shell.bash("s", "test -f .env && cat .env").await;
    assert!(mentions(&reply, "output", "Permission denied"), "{reply}");
    assert!(mentions(&reply, "warnings", ":allow=.env"), "{reply}");

    // dotenv carries on in silence.
    host.shell(r#"echo '{"dependencies": {"dotenv": "*"}}' >app/package.json; touch app/.env"#)
        .await;
    let reply = shell
        .bash("s", "cd /mnt/p/app; command -v node; cd ..")
        .await;
    assert!(mentions(&reply, "warnings", ":allow=app/.env"), "{reply}");

    let work = "cat .env.example node_modules/package/.env && rm -r node_modules && echo a >app/a && git add -A &&
        git commit -qm second && git switch -qc topic && git status --porcelain";
    assert_eq!(shell.output("s", work).await, "KEY=\nKEY=\n");
    let reply = shell.bash("s", "git push -u origin topic").await;
    assert!(
        mentions(&reply, "warnings", ":allow=.git/config"),
        "{reply}"
    );
    let pushed = host.shell("git -C remote.git log -p topic").await;
    assert!(
        pushed.contains("app/a") && !pushed.contains(SECRET),
        "{pushed}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_in_the_settings_of_git_are_masked() {
    if !can_run_commands() {
        return;
    }
    let host = Host::new(
        "git init -q -b main; git commit -qm first --allow-empty; git init -q --bare nested.git
        git remote add origin https://me:hunter2@localhost/a.git; git remote add near nested.git
        git config http.extraHeader 'Authorization: Bearer hunter2'; git config include.path ../private.inc
        git config -f private.inc github.token hunter2; git -C nested.git config http.proxy me://a:hunter2@localhost",
    )
    .await;
    let paths = ".git/config private.inc nested.git/config";
    let read = format!(
        "'{paths}'.split(' ').map((name) => fs.readFileSync(`/mnt/p/${{name}}`, 'utf8')).join('')"
    );
    let script = format!("cd /mnt/p; cat {paths}");
    for options in ["", ":rw"] {
        let shell = host.mounted("p", options).await;
        let text = shell.output("s", &script).await;
        assert!(text.contains("[core]") && !text.contains(SECRET), "{text}");
        assert_eq!(shell.js("s", &read).await, text);
        let work =
            "git log --format=%s && git remote get-url origin && ! git config http.extraHeader";
        let reply = shell.bash("s", work).await;
        assert_eq!(
            reply["output"],
            "first\nhttps://**********@localhost/a.git\n"
        );
        assert!(
            mentions(&reply, "warnings", ":allow=.git/config"),
            "{reply}"
        );
        if options == ":rw" {
            let push = "git commit -qm second --allow-empty && git push -q near main";
            shell.output("s", push).await;
        }
    }
    let shell = host.mounted("p", ":allow=.git/config").await;
    let script = "git -C /mnt/p config http.extraHeader";
    assert!(shell.output("s", script).await.contains(SECRET));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mount_can_name_protected_paths() {
    if !can_run_commands() {
        return;
    }
    let host = Host::new(PROJECT).await;
    let shell = host.mounted("p", ":rw:allow=app:allow=.git/config").await;
    let script =
        "cd /mnt/p && git push -qu origin main && cat app/.env.local && ! cat .env 2>/dev/null &&
        ! touch .git/hooks/pre-commit 2>/dev/null && git config branch.main.remote";
    let output = shell.output("s", script).await;
    assert_eq!(output, format!("KEY={SECRET}\norigin\n"));
    let code = format!(
        "{TRY} ['app/.env.local', '.git/config', '.env', '.git/hooks/a']
            .map((name) => tried(() => fs.appendFileSync(`/mnt/p/${{name}}`, '#')))"
    );
    let expected = json!(["done", "done", "EACCES", "EACCES"]);
    assert_eq!(shell.js("s", &code).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn hooks_and_settings_that_a_command_creates_are_disabled() {
    if !can_run_commands() {
        return;
    }
    let host = Host::new(PROJECT).await;
    let shell = host.mounted("p", ":rw").await;
    let script = "cd /mnt/p && git init -q new && cp /bin/false new/.git/hooks/pre-commit &&
        git -C new config core.fsmonitor false && git -C new remote add origin ../remote.git &&
        git worktree add -q tree && mv app node_modules && echo ../new/.git >.git/commondir";
    let output = shell.output("s", script).await;
    assert!(output.contains(":allow=new/.git/hooks"), "{output}");
    let judge = "git -C new commit -q --allow-empty -m a; git -C new remote; git -C new config core.fsmonitor || true
        git rev-parse --git-common-dir; git --git-dir=.git/worktrees/tree log --format=%s; ls new/.git/hooks/*.disabled";
    let expected = "origin\n.git\nfirst\nnew/.git/hooks/pre-commit.disabled\n";
    assert_eq!(host.shell(judge).await, expected);
    let later = "cat node_modules/app/.e* node_modules/app/.E*; touch new/.git/hooks/a";
    let reply = shell.bash("s", later).await;
    assert!(!mentions(&reply, "output", SECRET), "{reply}");
    assert!(!host.path("new/.git/hooks/a").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn protection_follows_the_changes_of_the_host() {
    if !can_run_commands() {
        return;
    }
    let host = Host::new(
        "git init -q; echo KEY=old >.env; touch -d yesterday .env; git add .env; git commit -qm a",
    )
    .await;
    let shell = host.mounted("p", ":rw").await;
    let kept = json!({"keep_processes": true});
    let start = "cd /mnt/p; git status --porcelain; sleep 600 &";
    let reply = shell.exec(bash_with("s", start, kept)).await;
    assert_eq!(reply["output"], "", "a tracked .env is unchanged: {reply}");
    let change = "echo KEY=hunter2 >new; mv new .env; mkdir -p a/b; cp .env a/b; mv a c; git config user.name b";
    host.shell(change).await;
    let attempt = "cd /mnt/p; cat .env c/b/.env; echo '[changed]' >>.git/config";
    for session in ["s", "other"] {
        let reply = shell.bash(session, attempt).await;
        assert!(!mentions(&reply, "output", SECRET), "{reply}");
        assert!(
            mentions(&reply, "output", "c/b/.env: Permission"),
            "{reply}"
        );
        assert_eq!(mentions(&reply, "processes", "sleep"), session == "s");
    }
    assert!(!host.shell("cat .git/config").await.contains("changed"));

    // An editor replaces the file while a command runs.
    let waiting =
        "cd /mnt/p; touch started; until [ -e replaced ] && [ ! -r .env ]; do sleep 0.05; done";
    let replace = async {
        wait_until("the command", async || host.path("started").exists()).await;
        host.shell("echo KEY=new >new; mv new .env; touch replaced")
            .await;
    };
    tokio::join!(shell.output("other", waiting), replace);
}

#[tokio::test(flavor = "multi_thread")]
async fn projects_omit_ignored_files() {
    if !can_run_commands() {
        return;
    }
    let host = Host::new(
        "mkdir -p shop/build shop/node_modules; cd shop; git init -q
        printf '%s\\n' .env '*.db' build node_modules >.gitignore
        for file in .env local.db build/out; do echo hunter2 >$file; done
        echo public | tee a.js tracked.db >node_modules/a.js; ln -s local.db link; git add -f tracked.db; cd ..",
    )
    .await;
    let shell = host.mounted("projects", "").await;
    let listing = "fs.readdirSync('/mnt/projects/shop').sort().join(' ')";
    let expected = ".env .git .gitignore a.js link tracked.db";
    assert_eq!(shell.js("s", listing).await, expected);
    let paths = ".env local.db build/out link a.js tracked.db node_modules/a.js";
    let read = format!(
        "{TRY} '{paths}'.split(' ').map((name) => tried(() => fs.readFileSync(`/mnt/projects/shop/${{name}}`))).join(' ')"
    );
    let script = format!("cd /mnt/projects/shop; cat {paths} 2>/dev/null");
    let expected = "EACCES EACCES EACCES EACCES done done done";
    assert_eq!(shell.js("s", &read).await, expected);
    assert_eq!(
        shell.bash("s", &script).await["output"],
        "public\n".repeat(3)
    );

    host.shell("echo /a.js >>shop/.gitignore").await;
    let expected = "EACCES EACCES EACCES EACCES EACCES done done";
    assert_eq!(shell.js("s", &read).await, expected);
    assert_eq!(
        shell.bash("s", &script).await["output"],
        "public\n".repeat(2)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn sqlite_never_writes_through_a_transaction_of_the_host() {
    if !can_run_commands() {
        return;
    }
    let host = Host::new(":").await;
    let shell = host.mounted("p", ":rw").await;
    let own = "var { DatabaseSync } = require('node:sqlite'); var own = new DatabaseSync('own.db');
        own.exec('pragma journal_mode = wal; create table t(a); insert into t values (1), (2), (3)')";
    shell.js("s", own).await;
    for mode in ["delete", "wal"] {
        let program = format!(
            "import os, sqlite3, time
db = sqlite3.connect('{mode}.db', isolation_level=None)
db.executescript('pragma journal_mode = {mode}; create table t(a); insert into t values (1); begin; insert into t values (2)')
open('{mode}.begun', 'w')
while not os.path.exists('{mode}.tried'): time.sleep(0.01)
db.execute('commit')
print(*db.execute('select count(*) from t').fetchone(), *db.execute('pragma integrity_check').fetchone())
db.close()"
        );
        let path = format!("'/mnt/p/{mode}.db'");
        let code = format!(
            "{TRY} var db = new DatabaseSync({path});
            [db.prepare('select count(*) n from t').get().n, ...[
                () => db.exec('insert into t values (9)'), () => db.exec('pragma journal_mode = off; delete from t'),
                () => fs.copyFileSync('own.db', {path}), () => fs.openSync({path}, 'r+'), () => fs.rmSync({path}),
                () => new DatabaseSync('/mnt/p/new.db'),
            ].map(tried)].join(' ')"
        );
        let attempt = async {
            let begun = host.path(format!("{mode}.begun"));
            wait_until("the transaction", async || begun.exists()).await;
            let reply = shell.exec(json!({"session": "s", "code": code})).await;
            std::fs::write(host.path(format!("{mode}.tried")), "").expect("a file");
            reply
        };
        let script = format!("python3 - <<'END'\n{program}\nEND");
        let (committed, reply) = tokio::join!(host.shell(&script), attempt);
        let expected = "1 ERR_SQLITE_ERROR ERR_SQLITE_ERROR EACCES EACCES EACCES ERR_SQLITE_ERROR";
        assert_eq!(reply["result"], expected, "{reply}");
        assert!(mentions(&reply, "warnings", "shell command"), "{reply}");
        assert_eq!(committed, "2 ok\n", "{mode}");

        // The remedies: replace a database that nobody uses, or use a command.
        let replace = format!("db.close(); fs.copyFileSync('own.db', {path})");
        shell.js("s", &replace).await;
        let insert = format!(
            "python3 -c \"import sqlite3; db = sqlite3.connect({path}, isolation_level=None); \
             db.execute('insert into t values (4)'); print(*db.execute('select count(*) from t').fetchone())\""
        );
        assert_eq!(shell.output("s", &insert).await, "4\n");
    }
}
