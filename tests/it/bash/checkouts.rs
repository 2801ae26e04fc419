//! Files that commands and JavaScript share, and the checkouts that hold them.

use serde_json::json;

use super::{ShellNode, bash};
use crate::sessions::Random;
use crate::support::wait_until;

/// Lists every file with its type, mode, link count and contents, as `LIST_IN_BASH` does.
const LIST_IN_JS: &str = r"var list = directory => fs.readdirSync(directory).flatMap(name => {
        const path = `${directory}/${name}`, stat = fs.lstatSync(path), mode = (stat.mode & 0o777).toString(8);
        if (stat.isSymbolicLink()) return [`${path} -> ${fs.readlinkSync(path)}\n`];
        if (stat.isDirectory()) return [`${path}/ ${mode}\n`, ...list(path)];
        return [`${path} ${mode} ${stat.nlink} ${stat.size}\n`, ...stat.size ? [`${path}:${fs.readFileSync(path)}\n`] : []];
    });
    list('.').sort().join('')";
const LIST_IN_BASH: &str = r"{ find . -mindepth 1 -type l -printf '%p -> %l\n' -o -type d -printf '%p/ %m\n' \
    -o -printf '%p %m %n %s\n'; grep -r '' .; } | LC_ALL=C sort";

/// One random change as (JavaScript, bash). Many fail, for example because the parent is a file.
fn random_change(random: &mut Random) -> (String, String) {
    let [a, b] = [(); 2].map(|()| {
        let names: Vec<_> = (0..=random.below(3))
            .map(|_| random.below(3).to_string())
            .collect();
        names.join("/")
    });
    let (text, mode) = (random.below(90) + 10, 0o700 + random.below(0o100));
    match random.below(10) {
        0 | 1 => (
            format!("fs.writeFileSync('{a}', '{text}')"),
            format!("printf {text} >{a}"),
        ),
        2 => (
            format!("fs.appendFileSync('{a}', '{text}')"),
            format!("printf {text} >>{a}"),
        ),
        3 | 4 => (
            format!("fs.mkdirSync('{a}', {{recursive: true}})"),
            format!("mkdir -p {a}"),
        ),
        5 => (
            format!("fs.renameSync('{a}', '{b}')"),
            format!("mv -T {a} {b}"),
        ),
        6 => (
            format!("fs.rmSync('{a}', {{recursive: true}})"),
            format!("rm -r {a}"),
        ),
        7 => (
            format!("fs.symlinkSync('/none/{b}', '{a}')"),
            format!("ln -sT /none/{b} {a}"),
        ),
        8 => (
            format!("fs.linkSync('{a}', '{b}')"),
            format!("ln -T {a} {b}"),
        ),
        _ => (
            format!("fs.chmodSync('{a}', {mode})"),
            format!("chmod {mode:o} {a}"),
        ),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_sides_see_the_same_files_after_random_changes() {
    if !crate::support::can_run_commands() {
        return;
    }
    let seed = std::env::var("SEED").map_or(1, |it| it.parse().expect("a number"));
    let rounds = std::env::var("CHECKOUT_ROUNDS").map_or(8, |it| it.parse().expect("a number"));
    println!("seed {seed}");
    let mut random = Random(seed);
    let shell = ShellNode::start("").await;
    for round in 0..rounds {
        let (in_js, _): (Vec<_>, Vec<_>) = (0..10).map(|_| random_change(&mut random)).unzip();
        let (_, in_bash): (Vec<_>, Vec<_>) = (0..10).map(|_| random_change(&mut random)).unzip();
        let in_js: String = in_js
            .iter()
            .map(|it| format!("try {{ {it} }} catch {{}}\n"))
            .collect();
        let in_bash = format!("{{ {}; }} 2>/dev/null", in_bash.join("; "));
        let js_view = shell.js("s", &format!("{in_js}{LIST_IN_JS}")).await;
        if round % 4 == 3 {
            let killed = format!(
                "var child = cp.spawn('bash', ['-c', {:?}]);",
                format!("{in_bash}; echo; exec sleep 600")
            );
            let wait =
                "await new Promise(done => child.stdout.once('data', done)); child.kill('SIGKILL')";
            shell.js("s", &format!("{killed} {wait}")).await;
        }
        let views = shell
            .output(
                "s",
                &format!("{LIST_IN_BASH}; echo =; {in_bash}; {LIST_IN_BASH}"),
            )
            .await;
        let (before, after) = views.split_once("=\n").expect("two listings");
        assert_eq!(js_view, before, "round {round}: {in_js}");
        assert_eq!(
            shell.js("s", LIST_IN_JS).await,
            after,
            "round {round}: {in_bash}"
        );
    }
    shell
        .post("/api/sessions", json!({"name": "fork", "from": "s"}))
        .await;
    assert_eq!(
        shell.js("s", LIST_IN_JS).await,
        shell.output("fork", LIST_IN_BASH).await
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn checkouts_are_only_a_cache() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("[commands]\ncaches = ['target']").await;
    let build = "mkdir -p target node_modules/m; echo 'exports.n = 7' | tee target/out >node_modules/m/index.js";
    let has_cache = async || shell.output("s", "find . -name out").await == "./target/out\n";
    let first = shell.bash("s", build).await;
    assert_eq!(
        shell.js("s", "[require('m').n, fs.readdirSync('.')]").await,
        json!([7, ["node_modules"]])
    );
    shell
        .js("s", "fs.writeFileSync('large', Buffer.alloc(5e6, 'ab'))")
        .await;
    assert!(has_cache().await);

    let mut timed_out = bash("s", "rm -r node_modules large; export A=1; sleep 600");
    timed_out["timeout_ms"] = json!(500);
    let reply = shell.exec(timed_out).await;
    assert_eq!(
        (&reply["status"], &reply["error"]["code"]),
        (&json!("timed_out"), &json!("timeout"))
    );
    assert!(!has_cache().await);
    let show = "echo $A; cat node_modules/m/*; wc -c <large";
    assert_eq!(shell.output("s", show).await, "\nexports.n = 7\n5000000\n");

    let checkouts = shell.directory.path().join("data/checkouts");
    std::fs::remove_dir_all(checkouts).expect("delete the checkouts");
    assert_eq!(shell.output("s", show).await, "\nexports.n = 7\n5000000\n");

    shell.bash("s", build).await;
    shell
        .post("/api/sessions/s/reset", json!({"heap": first["heap"]}))
        .await;
    assert!(!has_cache().await);

    // Concurrent commands have separate checkouts, and their changes are merged with those of the code.
    let concurrent = "var exec = require('util').promisify(cp.exec);
        var all = Promise.all([1, 2, 3, 4, 5, 6].map(n => exec(`mkdir -p d; echo ${n} >d/${n}`)));
        fs.writeFileSync('meanwhile', 'm'); await all; String(cp.execSync('cat d/* meanwhile'))";
    assert_eq!(shell.js("s", concurrent).await, "1\n2\n3\n4\n5\n6\nm");

    shell
        .exec(json!({"language": "bash", "code": "touch stateless"}))
        .await;
    let deleted = reqwest::Client::new()
        .delete(shell.node.url("/api/sessions/s"))
        .send()
        .await;
    assert!(deleted.expect("a response").status().is_success());
    wait_until("the checkouts to be deleted", async || {
        shell.checkout_count() == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hostile_files_and_exceeded_limits_lose_nothing() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("workspace-mb = 8\n[commands]\noutput-mb = 1\ndisk-mb = 64").await;
    let config = shell.directory.path().join("config.toml");
    let hostile = format!(
        "echo kept >kept; ln -s {} link; mkfifo pipe; truncate -s 1M sparse; mkdir -m 0 locked",
        config.display()
    );
    let reply = shell.bash("s", &hostile).await;
    let warning = reply["warnings"][0]
        .as_str()
        .unwrap_or_else(|| panic!("{reply}"));
    assert!(
        warning.starts_with("1 of the command's files") && warning.contains("/workspace/pipe"),
        "{warning}"
    );
    let view = "[fs.readdirSync('.'), fs.existsSync('link'), fs.statSync('sparse').size]";
    let expected = json!([["kept", "link", "locked", "sparse"], false, 1 << 20]);
    assert_eq!(shell.js("s", view).await, expected);

    shell
        .js(
            "s",
            "fs.writeFileSync('/tmp/counted', Buffer.alloc(3 << 20))",
        )
        .await;
    for (script, cause) in [
        ("head -c 9M /dev/zero >large", "--workspace-mb"),
        ("head -c 6M /dev/zero >large", "--workspace-mb"),
        ("mkdir -p $(printf 'd/%.0s' {1..200})", "levels deep"),
        ("yes", "output-mb"),
    ] {
        let reply = shell.bash("s", &format!("rm kept; {script}")).await;
        let message = reply["error"]["message"].as_str().unwrap_or_default();
        assert!(
            reply["error"]["code"] == "command_limit" && message.contains(cause),
            "{script}: {}",
            reply["error"]
        );
        assert_eq!(shell.js("s", view).await, expected, "{script}");
        assert_eq!(
            shell.output("s", "cat kept; ls").await,
            "kept\nkept\nlink\nlocked\nsparse\n",
            "{script}"
        );
    }
}
