//! Every commit is a state that existed, whatever happens to a process that keeps writing.

use rustix::process::Signal;
use serde_json::{Value, json};

use super::{ShellNode, Sleeper, keep, loss};
use crate::bash::{bash, bash_with, start_in};
use crate::support::{can_run_commands, repetitions};

/// Counts in the file `a`, in a database, and in the file `z`, in that order. Thousands of files lie between the two.
const WRITER: &str = r#"
import os, sqlite3
db = sqlite3.connect("m.db", isolation_level=None)
db.execute("pragma journal_mode = " + os.environ["MODE"])
db.execute("pragma synchronous = off")
def write(name, count):
    with open(name + ".new", "w") as file: file.write(str(count))
    os.rename(name + ".new", name)
count = db.execute("select n from t").fetchone()[0]
write("a", count)
write("z", count)
open("ready", "w")
while True:
    count += 1
    write("a", count)
    db.executescript(f"begin; update t set n = {count}; update u set n = {count}, data = randomblob(20000); commit")
    write("z", count)
"#;
const SETUP: &str = "mkdir n; (cd n; seq 2000 | xargs touch); echo 0 | tee a z; python3 -c 'import sqlite3; \
    sqlite3.connect(\"m.db\").executescript(\"create table t(n); create table u(n, data); \
    insert into t values (0); insert into u values (0, 0)\")'";
const CHECK: &str = r#"python3 -c '
import sqlite3
db = sqlite3.connect("m.db")
assert db.execute("pragma integrity_check").fetchall() == [("ok",)]
t, u = db.execute("select t.n, u.n from t, u").fetchone()
a, z = int(open("a").read()), int(open("z").read())
assert t == u and z <= t <= a <= z + 1, (a, t, u, z)
print(a)'"#;

/// Opens a commit in a sandbox of its own, as after a power failure, and returns the count.
async fn check(shell: &ShellNode, heap: &Value, seed: u64) -> u64 {
    let reply = shell
        .exec(json!({"language": "bash", "code": CHECK, "heap": heap}))
        .await;
    let count = reply["output"]
        .as_str()
        .and_then(|output| output.trim().parse().ok());
    count.unwrap_or_else(|| panic!("seed {seed}: {reply}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_commit_is_a_state_that_existed() {
    if !can_run_commands() {
        return;
    }
    let chosen = std::env::var("KEPT_SEED")
        .ok()
        .and_then(|seed| seed.parse().ok());
    let seed = chosen.unwrap_or_else(|| getrandom::u64().expect("random bytes"));
    println!("KEPT_SEED={seed}");
    let mut state = seed;
    let mut below = |bound: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % bound
    };
    let mut shell = ShellNode::start("verify-states = false").await;
    let sleeper = Sleeper::new();
    let mut setup = bash("s0", SETUP);
    setup["files"] = json!({"writer.py": WRITER});
    shell.exec(setup).await;
    let mut session = "s0".to_owned();
    let mut heaps = Vec::new();
    let mut is_running = false;
    let mut count_max = 0;
    for round in 1..=repetitions(30, 600) {
        let action = if is_running { below(12) } else { usize::MAX };
        let reply = match action {
            usize::MAX => {
                let mode = ["delete", "wal"][below(2)];
                let start = format!(
                    "rm -f ready; MODE={mode} python3 writer.py & until [ -e ready ]; do sleep 0.02; done"
                );
                let reply = shell
                    .exec(keep(&session, &format!("{start}; {}", sleeper.script())))
                    .await;
                assert_eq!(loss(&reply).is_some(), round > 1, "seed {seed}: {reply}");
                assert_eq!(sleeper.count(), 1, "seed {seed}");
                is_running = true;
                reply
            }
            0..=3 => shell.bash(&session, "true").await,
            4..=7 => {
                let code = format!("require('fs').writeFileSync('n/1', '{round}')");
                shell.exec(json!({"session": session, "code": code})).await
            }
            fault => {
                let heap: &Value = &heaps[below(heaps.len())];
                if fault == 8 {
                    shell
                        .post(
                            &format!("/api/sessions/{session}/reset"),
                            json!({"heap": heap}),
                        )
                        .await;
                } else if fault == 9 {
                    let fork = format!("s{round}");
                    shell
                        .post("/api/sessions", json!({"name": fork, "from": session}))
                        .await;
                    let url = shell.node.url(&format!("/api/sessions/{session}"));
                    reqwest::Client::new()
                        .delete(url)
                        .send()
                        .await
                        .expect("a response");
                    session = fork;
                } else if fault == 10 {
                    shell
                        .exec(bash_with(&session, "sleep 600", json!({"timeout_ms": 200})))
                        .await;
                } else {
                    // The kill comes at a random point of a command, its scan or its commit.
                    let ShellNode { node, directory } = shell;
                    let command = reqwest::Client::new()
                        .post(node.url("/api/exec"))
                        .json(&bash(&session, "true"));
                    let delay = std::time::Duration::from_millis(below(80) as u64);
                    drop(tokio::join!(command.send(), async {
                        tokio::time::sleep(delay).await;
                        node.signal(Signal::KILL);
                    }));
                    node.wait_for_exit().await;
                    let node = start_in(directory.path()).await;
                    shell = ShellNode { node, directory };
                }
                sleeper.ended().await;
                is_running = false;
                let head = shell.get(&format!("/api/sessions/{session}")).await;
                check(&shell, &head["heap"], seed).await;
                continue;
            }
        };
        assert_eq!(reply["status"], "completed", "seed {seed}: {reply}");
        assert!(
            action == usize::MAX || loss(&reply).is_none(),
            "seed {seed}: {reply}"
        );
        count_max = count_max.max(check(&shell, &reply["heap"], seed).await);
        heaps.push(reply["heap"].clone());
    }
    assert!(count_max > 10, "seed {seed}: the writer has hardly run");
}
