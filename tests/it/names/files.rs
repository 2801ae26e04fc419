//! File names that are not UTF-8, in archives, mounts, code and the command line.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::symlink;
use std::path::Path;

use reqwest::Method;
use serde_json::json;
use tar::EntryType;

use super::{assert_no_sessions, assert_refused, send};
use crate::support::{Node, program, run};
use crate::tasks::wait_for_task_end;

/// Müller.csv and Möller.csv in Windows-1252.
const LEGACY_NAMES: [&[u8]; 2] = [b"M\xFCller.csv", b"M\xF6ller.csv"];

fn write_legacy_files(directory: &Path) {
    fs::create_dir_all(directory).expect("create the directory");
    for name in LEGACY_NAMES {
        fs::write(directory.join(OsStr::from_bytes(name)), name).expect("write a file");
    }
}

#[tokio::test]
async fn uploads_with_legacy_names_store_nothing() {
    let node = Node::start(&[]).await;
    let long = [&[b'a'; 150][..], b"\xB1\xB1\xBE\xA9"].concat();
    for (kind, name, target) in [
        (EntryType::Regular, &b"\xB1\xB1\xBE\xA9.csv"[..], &b""[..]),
        (EntryType::Regular, &long, b""),
        (EntryType::Directory, b"\xB1\xB1", b""),
        (EntryType::Symlink, b"link", b"\xB1\xB1"),
        (EntryType::Link, b"link", b"\xB1\xB1"),
    ] {
        let mut archive = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_gnu();
        header.set_size(0);
        archive
            .append_data(&mut header.clone(), "valid", &[][..])
            .expect("append a file");
        header.set_entry_type(kind);
        header
            .set_link_name_literal(target)
            .expect("a short target");
        archive
            .append_data(&mut header, OsStr::from_bytes(name), &[][..])
            .expect("append an entry");
        let body = archive.into_inner().expect("an archive");
        let reply = send(
            &node,
            Method::PUT,
            "/api/sessions/s/files?format=tar",
            "application/x-tar",
            body,
        )
        .await;
        assert_refused(reply, r"\xB1\xB1");
    }

    let here = tempfile::tempdir().expect("a directory");
    write_legacy_files(&here.path().join("test/fixtures"));
    fs::write(here.path().join("test/a.test.js"), "").expect("write a file");
    for arguments in [
        ["session", "cp", "test", "s:"],
        ["exec", "--session=s", "--test", "test/a.test.js"],
    ] {
        let mut command = program();
        command
            .current_dir(here.path())
            .env("MCP_V8_URL", node.url(""));
        let ended = run(command.args(arguments)).await;
        assert!(
            ended.code != Some(0) && ended.err.contains("ller.csv\" is not valid UTF-8"),
            "{ended:?}"
        );
    }
    assert_no_sessions(&node).await;
}

#[tokio::test]
async fn listing_a_mount_names_what_it_omits() {
    let mount = tempfile::tempdir().expect("a directory");
    let directory = mount.path().join("old");
    write_legacy_files(&directory);
    fs::write(directory.join("M\u{FFFD}ller.csv"), "another file").expect("write a file");
    symlink(OsStr::from_bytes(LEGACY_NAMES[0]), directory.join("link")).expect("create a link");
    let node = Node::start(&["--mount", &format!("m={}", mount.path().display())]).await;
    for code in [
        "fs.readdirSync('/mnt/m/old')",
        "fs.globSync('*', { cwd: '/mnt/m/old' })",
    ] {
        let (_, reply) = node
            .exec(json!({"code": format!("const fs = require('fs'); {code}")}))
            .await;
        assert_eq!(reply["result"], json!(["M\u{FFFD}ller.csv"]), "{reply}");
        let warning = reply["warnings"][0].as_str().unwrap_or_default();
        let names = [r"/mnt/m/old/M\xFCller.csv", r"M\xF6ller.csv", "old/link"];
        assert!(names.iter().all(|name| warning.contains(name)), "{reply}");
    }
    let code = "require('fs').readdirSync('/mnt/m/old'); await signal('never', { timeout: 1 }).catch(() => {})";
    let body = json!({"code": code}).to_string();
    let (_, task) = send(&node, Method::POST, "/api/tasks", "application/json", body).await;
    let ended = wait_for_task_end(&node.url(""), &task).await;
    assert!(
        ended["report"]["output"]
            .to_string()
            .contains("xFCller.csv"),
        "{ended}"
    );
    let (_, reply) = node
        .exec(json!({"code": "require('fs').readFileSync('/mnt/m/old/link')"}))
        .await;
    assert!(
        reply["error"]["message"].to_string().contains("EILSEQ"),
        "{reply}"
    );
    let (_, reply) = node
        .exec(json!({"code": "require('fs').readdirSync('/mnt/m')"}))
        .await;
    assert_eq!(
        (&reply["result"], reply.get("warnings")),
        (&json!(["old"]), None)
    );
}

#[tokio::test]
async fn javascript_paths_lead_to_different_files_or_fail() {
    let node = Node::start(&[]).await;
    let code = r#"
        const fs = require('fs'), assert = require('assert'), { DatabaseSync } = require('node:sqlite');
        const legacy = Buffer.from('Müller', 'latin1');
        fs.writeFileSync('a', '');
        for (const call of [
            () => fs.writeFileSync(legacy, ''), () => fs.mkdirSync(new Uint8Array(legacy)), () => fs.renameSync('a', legacy),
            () => fs.symlinkSync(legacy, 'link'), () => fs.copyFileSync('a', legacy), () => fs.mkdtempSync(legacy),
            () => fs.promises.open(legacy, 'w'), () => new DatabaseSync(legacy),
        ]) await assert.rejects(async () => call(), { code: 'EILSEQ' }, `${call}`);
        assert.throws(() => new DatabaseSync(':memory:').exec("attach cast(x'4dfc' as text) as other"));
        assert.throws(() => new DatabaseSync(new URL('file:///workspace/M%FC')));
        assert.equal(fs.existsSync(legacy), false);
        fs.writeFileSync(Buffer.from('\ufeffü\ufffd'), '');

        fs.mkdirSync('d');
        fs.writeFileSync('cut\ud83d', 'first');
        fs.writeFileSync('d/cut\ud83e', 'elsewhere');
        for (const call of [
            () => fs.writeFileSync('cut\ud83e', ''), () => fs.renameSync('a', './d/../cut\udcfc'),
            () => fs.rmSync('/workspace/cut\ud83e'), () => new DatabaseSync('cut\ud83e'),
        ]) assert.throws(call, { code: 'EILSEQ' }, `${call}`);
        [fs.readdirSync('.'), fs.readFileSync('cut\ud83d', 'utf8')]"#;
    let (_, reply) = node.exec(json!({"code": code})).await;
    let names = ["a", "cut\u{FFFD}", "d", "\u{FEFF}ü\u{FFFD}"];
    assert_eq!(reply["result"], json!([names, "first"]), "{reply}");
    assert!(
        reply["warnings"].to_string().contains("surrogate"),
        "{reply}"
    );
}
