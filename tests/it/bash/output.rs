//! The output of commands reaches the caller unchanged.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;

use super::{ShellNode, bash};
use crate::sessions::Random;
use crate::support::wait_until;

/// Text, control characters, line breaks and invalid UTF-8.
const FRAGMENTS: [&[u8]; 12] = [
    b"y",
    b"%s ",
    b"\n",
    b"\r",
    b"\r\n",
    b"\0=\0",
    b"\x1b[0m",
    "é".as_bytes(),
    "😀".as_bytes(),
    "\u{feff}".as_bytes(),
    b"\xff",
    b"\xf0\x9f",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_output_passes_through_a_command() {
    if !crate::support::can_run_commands() {
        return;
    }
    let seed = std::env::var("SEED").map_or(1, |text| text.parse().expect("a number"));
    let rounds = std::env::var("OUTPUT_ROUNDS").map_or(12, |text| text.parse().expect("a number"));
    println!("seed {seed}");
    let mut random = Random(seed);
    let shell = ShellNode::start("").await;
    for round in 0..rounds {
        let mut bytes = Vec::new();
        for _ in 0..30 {
            let count = if random.below(10) == 0 {
                random.below(70_000)
            } else {
                1
            };
            bytes.extend(FRAGMENTS[random.below(12) as usize].repeat(count as usize));
        }
        bytes.truncate(600_000);
        // Every second cycle of the six routes ends inside a character.
        if round % 12 >= 6 {
            bytes.extend(b"\xf0\x9f");
        }
        // The pauses end chunks at arbitrary bytes, also inside characters.
        let sizes = [9, 99, 99_999]
            .map(|max| random.below(max).to_string())
            .join(" ");
        let script = format!(
            "base64 -d text >bytes; {{ for n in {sizes}; do head -c $n; sleep 0.02; done; cat; }} <bytes"
        );
        let call = [
            None,
            Some("spawn(input, {shell: true, stdio: 'inherit'})"),
            None,
            Some("spawn(input, {shell: true}).stdout.pipe(process.stdout)"),
            None,
            Some("execSync(input, {stdio: 'inherit'})"),
        ][round % 6];
        let mut request = match call {
            None => json!({"language": "bash", "code": script}),
            Some(call) => {
                json!({"code": format!("void require('child_process').{call}"), "input": script})
            }
        };
        request["files"] = json!({"text": BASE64_STANDARD.encode(&bytes)});
        request["output_bytes"] = json!(4 << 20);
        let reply = shell.exec(request).await;
        let mut expected = String::from_utf8_lossy(&bytes).into_owned();
        if !expected.ends_with('\n') {
            expected.push('\n');
        }
        let output = reply["output"].as_str().expect("text");
        let difference = output
            .bytes()
            .zip(expected.bytes())
            .position(|(left, right)| left != right);
        assert_eq!(
            (difference, output.len()),
            (None, expected.len()),
            "round {round}: {}",
            reply["error"]
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unfinished_line_survives_a_timeout_and_a_cancellation() {
    if !crate::support::can_run_commands() {
        return;
    }
    let shell = ShellNode::start("").await;
    let script = r"/usr/bin/printf 'start\ntest_a ... '; sleep 600";
    let expected = "start\ntest_a ... \n";
    let cancel = async {
        wait_until("the unfinished line", async || {
            super::failures::has_printed(&shell, "start\ntest_a ... ").await
        })
        .await;
        let running = shell.get("/api/executions?status=running").await;
        let id = running["executions"][0]["execution_id"]
            .as_str()
            .expect("an id");
        shell
            .post(&format!("/api/executions/{id}/cancel"), json!({}))
            .await;
    };
    let (reply, ()) = tokio::join!(shell.bash("s", script), cancel);
    assert_eq!(
        [&reply["status"], &reply["output"]],
        ["cancelled", expected],
        "{reply}"
    );

    let inherited = json!({"code": "require('child_process').execSync(input, {stdio: 'inherit'})", "input": script});
    let runs = [bash("s", script), inherited].map(|mut request| {
        request["timeout_ms"] = json!(8000);
        shell.exec(request)
    });
    for reply in futures::future::join_all(runs).await {
        assert_eq!(
            [&reply["status"], &reply["output"]],
            ["timed_out", expected],
            "{reply}"
        );
    }
}
