//! Checks end to end that scripts can use a secret without its value being exposed.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rustix::process::Signal;
use serde_json::json;

use super::completed;
use crate::support::web_server::WebServer;
use crate::support::{Node, children, program, wait_until};

/// Whether any file below `directory` contains these bytes.
fn is_in_files(directory: &Path, bytes: &[u8]) -> bool {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.into_iter().any(|entry| {
        let path = entry.path();
        match path.is_dir() {
            true => is_in_files(&path, bytes),
            false => memchr::memmem::find(&fs::read(&path).unwrap_or_default(), bytes).is_some(),
        }
    })
}

/// Whether a process has these bytes in its environment, its command line or its memory. Returns `None` if the process
/// has exited.
fn is_in_process(pid: i32, bytes: &[u8]) -> Option<bool> {
    let process = format!("/proc/{pid}");
    let told = ["environ", "cmdline"].map(|file| fs::read(format!("{process}/{file}")));
    let maps = fs::read_to_string(format!("{process}/maps")).unwrap_or_default();
    let memory = fs::File::open(format!("{process}/mem")).ok()?;
    let range = |line: &str| {
        let (range, rest) = line.split_once(' ')?;
        let (from, to) = range.split_once('-')?;
        let at = |digits| u64::from_str_radix(digits, 16).ok();
        rest.starts_with('r').then_some((at(from)?, at(to)?))
    };
    let mapped = maps.lines().filter_map(range).map(|(from, to)| {
        let mut bytes = vec![0; usize::try_from(to - from).expect("a mapping")];
        // Kernel-owned mappings cannot be read, and contain no data from the node.
        let read = memory.read_at(&mut bytes, from).unwrap_or(0);
        bytes.truncate(read);
        bytes
    });
    let mut all = told.into_iter().flatten().chain(mapped);
    Some(all.any(|found| memchr::memmem::find(&found, bytes).is_some()))
}

/// The value appears neither in the worker nor in anything that the node stores, returns or logs.
#[tokio::test(flavor = "multi_thread")]
async fn script_uses_secret_without_seeing_it() {
    let web = WebServer::start().await;
    let other = WebServer::start().await;
    let directory = tempfile::tempdir().expect("a directory");
    let value = "the-first-value-0123456789";
    let secret = directory.path().join("token");
    fs::write(&secret, value).expect("written");
    let rules = directory.path().join("rules.toml");
    let config = format!(
        "allow-net = [\"{}\", \"{}\"]\n[secrets.TOKEN]\nfrom-file = {secret:?}\nhosts = [\"{}\"]\n",
        web.host(),
        other.host(),
        web.host(),
    );
    fs::write(&rules, config).expect("written");
    let data = directory.path().join("data");
    let mut command = program();
    command.args(["--http-port", "0", "--config"]).arg(&rules);
    command.arg("--directory-path").arg(&data);
    command.env("RUST_LOG", "trace");
    let node = Node::spawn(command, 1).await;

    let code = "globalThis.token = process.env.TOKEN;
                globalThis.said = await (await fetch(input, { headers: { authorization: `Bearer ${token}` } })).text();
                [token, said]";
    let ask = |url: String| json!({ "code": code, "input": url, "session": "s" });
    let reply = completed(&node, ask(web.url("/whoami"))).await;
    let placeholder = reply["result"][0].as_str().expect("a placeholder");
    assert!(placeholder.starts_with("mcpv8_TOKEN_"), "{reply}");
    let sent = || web.requests().last().expect("a request")["headers"]["authorization"].clone();
    assert_eq!(sent(), format!("Bearer {value}"));
    // The server echoed the value, and the script sees the placeholder instead.
    assert!(
        reply["result"][1]
            .as_str()
            .expect("a text")
            .contains(placeholder),
        "{reply}"
    );

    // The session's process is still alive, as are the idle processes for other runs.
    let pid = node.pid();
    let workers = children(pid).into_iter();
    let found = workers.filter_map(|worker| is_in_process(worker.pid, value.as_bytes()));
    let found: Vec<bool> = found.collect();
    assert!(found.len() > 1 && !found.contains(&true), "{found:?}");
    assert_eq!(is_in_process(pid, value.as_bytes()), Some(true), "it looks");

    completed(&node, ask(other.url("/other"))).await;
    let asked = &other.requests()[0]["headers"]["authorization"];
    assert_eq!(asked, &format!("Bearer {placeholder}"));

    let metrics = node.get("/metrics").await.text().await.expect("a text");
    assert!(!metrics.contains(value) && !reply.to_string().contains(value));
    let export = node.get("/api/sessions/s/export").await;
    let export = export.bytes().await.expect("a file");
    assert!(memchr::memmem::find(&export, value.as_bytes()).is_none());
    assert!(
        !is_in_files(&data, value.as_bytes()),
        "the secret was written to disk"
    );

    // A changed value is used for later calls.
    fs::write(&secret, "another-value-9876543210").expect("written");
    node.signal(Signal::HUP);
    wait_until("the new value", async || {
        completed(&node, ask(web.url("/again"))).await;
        sent() == "Bearer another-value-9876543210"
    })
    .await;
    fs::write(&secret, "8-bytes!").expect("written");
    node.signal(Signal::HUP);
    wait_until("the shortest value", async || {
        let reply = completed(&node, ask(web.url("/short"))).await;
        assert!(!reply.to_string().contains("8-bytes!"), "{reply}");
        sent() == "Bearer 8-bytes!"
    })
    .await;
    node.signal(Signal::TERM);
    let (_, log) = node.wait_for_exit().await;
    assert!(!log.contains(value), "the secret was logged");
}

/// The key and the message are those of GitHub's guide "Validating webhook deliveries".
#[tokio::test(flavor = "multi_thread")]
async fn script_signs_only_with_an_hmac_key_and_never_sees_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let value = "It's a Secret to Everybody";
    let rules = directory.path().join("rules.toml");
    let config = format!(
        "[secrets.HOOK]\nvalue = {value:?}\nsign = 'hmac'\n[secrets.TOKEN]\nvalue = {value:?}\nhosts = ['a.example']\n"
    );
    fs::write(&rules, config).expect("written");
    let data = directory.path().join("data");
    let mut command = program();
    command.args(["--http-port", "0", "--config"]).arg(&rules);
    command.arg("--directory-path").arg(&data);
    let node = Node::spawn(command, 1).await;

    let code = "import { createHash, createHmac } from 'node:crypto';
                const sign = (key) => createHmac('sha256', key).update('Hello, World!').digest('hex');
                const { HOOK, TOKEN } = process.env;
                const attempts = [() => sign(HOOK), () => sign(TOKEN), () => createHash('sha256').update(HOOK)];
                const changed = [btoa(HOOK), Buffer.from(HOOK).toString('hex'), Buffer.from(HOOK, 'utf16le')];
                attempts.push(...changed.map((key) => () => sign(key)));
                attempts.map((attempt) => { try { return attempt() } catch (error) { return error.code } })";
    let reply = completed(&node, json!({ "code": code, "session": "s" })).await;
    let signature = "757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
    let refusal = "ERR_SECRET_PLACEHOLDER";
    assert_eq!(
        reply["result"],
        json!([signature, refusal, refusal, refusal, refusal, refusal])
    );

    let workers = children(node.pid()).into_iter();
    let found = workers.filter_map(|worker| is_in_process(worker.pid, value.as_bytes()));
    let found: Vec<bool> = found.collect();
    assert!(found.len() > 1 && !found.contains(&true), "{found:?}");
    assert!(!is_in_files(&data, value.as_bytes()));
}
