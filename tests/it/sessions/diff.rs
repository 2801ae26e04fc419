//! Tests of comparing two states of a session.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use reqwest::StatusCode;
use serde_json::{Value, json};

use super::{get, post, run};
use crate::support::{Node, program, run as run_program};

fn names(diff: &Value) -> Vec<(String, Value, Value)> {
    let differences = diff["differences"]
        .as_array()
        .unwrap_or_else(|| panic!("{diff}"));
    let told = |it: &Value| {
        let name = it["name"].as_str().expect("a name").to_owned();
        (
            name,
            it["before"]["text"].clone(),
            it["after"]["text"].clone(),
        )
    };
    differences.iter().map(told).collect()
}

#[tokio::test]
async fn diff_reports_changed_variables() {
    let node = Node::start(&[]).await;
    run(&node, "s", "let a = 1; const list = [1, 2]; var v = {deep: {x: 1}}; function f() { return 1 } late = 5").await;
    run(
        &node,
        "s",
        "a = 2; list.push(3); v.deep.x = 2; f = () => 2; class C {}; delete globalThis.late",
    )
    .await;
    run(&node, "s", "a").await;
    let (status, diff) = get(&node, "/api/sessions/s/diff?from=1&to=2").await;
    assert_eq!(status, StatusCode::OK, "{diff}");
    let found = names(&diff);
    let expected = [
        ("C", Value::Null, json!("class C {}")),
        ("a", json!("1"), json!("2")),
        ("f", json!("function f() { return 1 }"), json!("() => 2")),
        ("late", json!("5"), Value::Null),
        ("list", json!("[ 1, 2 ]"), json!("[ 1, 2, 3 ]")),
        (
            "v",
            json!("{ deep: { x: 1 } }"),
            json!("{ deep: { x: 2 } }"),
        ),
    ];
    let expected = expected.map(|(name, before, after)| (name.to_owned(), before, after));
    assert_eq!(found, expected, "{diff}");
    // Without `from` and `to`, the diff covers the last run.
    let (_, last) = get(&node, "/api/sessions/s/diff").await;
    assert_eq!(names(&last), [], "{last}");
    // A diff from the initial state lists all user variables, but none of the engine's globals.
    let (_, all) = get(&node, "/api/sessions/s/diff?from=0").await;
    let all: Vec<_> = names(&all).into_iter().map(|it| it.0).collect();
    assert_eq!(all, ["C", "a", "f", "list", "v"]);
    // Changes deep inside large collections are detected.
    run(&node, "long", "const rows = Array.from({length: 500}, (_, i) => ({i, v: 0})); const map = new Map(rows.map(r => [r.i, 0])); const numbers = new Float64Array(1000); 0").await;
    run(
        &node,
        "long",
        "rows[400].v = 1; map.set(400, 1); numbers[900] = 1",
    )
    .await;
    let (_, diff) = get(&node, "/api/sessions/long/diff").await;
    let found: Vec<_> = names(&diff).into_iter().map(|it| it.0).collect();
    assert_eq!(found, ["map", "numbers", "rows"], "{diff}");
    // A replaced built-in is reported. The diff does not invoke accessors or change the session.
    let trap = "globalThis.parseInt = 7; Object.defineProperty(globalThis, 'trap', \
                {get() { globalThis.hit = 1; return 1 }, configurable: true}); 0";
    run(&node, "s", trap).await;
    let (_, diff) = get(&node, "/api/sessions/s/diff").await;
    let found: Vec<_> = names(&diff).into_iter().map(|it| (it.0, it.2)).collect();
    let expected = [
        ("parseInt".to_owned(), json!("7")),
        ("trap".to_owned(), json!("[Accessor]")),
    ];
    assert_eq!(found, expected);
    let said = run(&node, "s", "typeof hit").await;
    assert_eq!(said["result"], "undefined");
    assert_eq!(said["result_text"], "'undefined'");
    for (query, status, code) in [
        ("from=x", 400, "invalid_request"),
        ("from=99", 404, "heap_not_found"),
        ("to=0", 200, ""),
    ] {
        let (told, body) = get(&node, &format!("/api/sessions/s/diff?{query}")).await;
        assert_eq!(told.as_u16(), status, "{query}: {body}");
        assert_eq!(body["code"].as_str().unwrap_or_default(), code, "{body}");
    }
    let mut command = program();
    command.args([
        "session",
        "--url",
        &node.url(""),
        "diff",
        "s",
        "--from",
        "1",
        "--to",
        "2",
    ]);
    let told = run_program(&mut command).await;
    assert_eq!(told.code, Some(0), "{told:?}");
    assert!(told.out.contains("- a = 1\n+ a = 2\n"), "{}", told.out);
}

#[tokio::test]
async fn diff_locates_a_change_in_a_long_value() {
    let node = Node::start(&[]).await;
    run(
        &node,
        "s",
        "const big = Array.from({length: 500}, (_, i) => i)",
    )
    .await;
    run(&node, "s", "big[400] = -1").await;
    let (_, diff) = get(&node, "/api/sessions/s/diff").await;
    let excerpt = &diff["differences"][0]["excerpt"];
    assert!(excerpt["before"].to_string().contains("400,"), "{diff}");
    assert!(excerpt["after"].to_string().contains("-1,"), "{diff}");
    assert_eq!((&diff["files"], diff.get("warnings")), (&json!([]), None));
}

#[tokio::test]
async fn diff_reports_changed_files() {
    let node = Node::start(&[]).await;
    let first = "const fs = require('fs'), write = fs.writeFileSync; fs.mkdirSync('src'); write('src/gone.js', 'a\\n');
        write('text', 'a\\nb\\n'); write('binary', '\\0a'); write('large', 'x'.repeat(2e6)); fs.symlinkSync('text', 'link')";
    run(&node, "s", first).await;
    let uploaded = reqwest::Client::new().put(node.url("/api/sessions/s/files/same"));
    let uploaded = uploaded.body("same").send().await.expect("a response");
    assert_eq!(uploaded.status(), StatusCode::CREATED);
    let second =
        "fs.rmSync('src', {recursive: true}); write('text', 'a\\nc\\n'); write('binary', '\\0b');
        write('large', 'x'.repeat(2e6 - 1) + 'y'); write('same', 'same'); write('new', 'n')";
    run(&node, "s", second).await;
    let (_, diff) = get(&node, "/api/sessions/s/diff?patch=true").await;
    let text_patch = "--- a/text\n+++ b/text\n@@ -1,2 +1,2 @@\n a\n-b\n+c\n";
    let files = diff["files"].as_array().expect("a list").iter();
    let listed: Vec<_> = files
        .map(|file| json!([file["path"], file["change"], file["patch_omitted"]]))
        .collect();
    let expected = json!([
        ["binary", "changed", null],
        ["large", "changed", "too_large"],
        ["new", "added", null],
        ["src/gone.js", "removed", null],
        ["text", "changed", null],
    ]);
    assert_eq!(json!(listed), expected, "{diff}");
    let (_, all) = get(&node, "/api/sessions/s/diff?from=0").await;
    assert_eq!(all["files"].as_array().map(Vec::len), Some(6), "{all}");
    assert_eq!(
        all["files"][0],
        json!({"path": "binary", "change": "added", "after_bytes": 2})
    );

    let mut command = program();
    command.args(["session", "--url", &node.url(""), "diff", "s", "--patch"]);
    let printed = run_program(&mut command).await;
    assert!(
        printed.out.contains("removed src/gone.js (2 bytes)\n"),
        "{printed:?}"
    );
    assert!(printed.out.ends_with(text_patch), "{printed:?}");
    assert_eq!(printed.code, Some(1), "{printed:?}");
    assert!(printed.err.contains("leaves out large"), "{printed:?}");
}

#[tokio::test]
async fn diff_distinguishes_lone_surrogates_in_keys_and_names() {
    let node = Node::start(&[]).await;
    let setup =
        r"let map = new Map([['\ud800', 1]]); globalThis['\ud800'] = globalThis['\ud801'] = 1";
    run(&node, "s", setup).await;
    let changes = r"map = new Map([['\ud801', 1]]); globalThis['\ud800'] = 2";
    run(&node, "s", changes).await;
    let (_, diff) = get(&node, "/api/sessions/s/diff").await;
    let found: Vec<_> = names(&diff).into_iter().map(|it| it.0).collect();
    assert_eq!(found, [r#""\ud800""#, "map"], "{diff}");
}

/// A name, its first value, and a change that its printed form does not show.
const HIDDEN_CHANGES: [(&str, &str, &str); 22] = [
    ("buffer", "Buffer.alloc(4096)", "buffer[2000] = 1"),
    ("weights", "new Float32Array(1e6)", "weights[500000] = -0"),
    (
        "memory",
        "new ArrayBuffer(1e5)",
        "new Uint8Array(memory)[9e4] = 1",
    ),
    (
        "text",
        "'a'.repeat(1e5) + '\\ud800'",
        "text = 'a'.repeat(1e5) + '\\ud801'",
    ),
    (
        "rows",
        "Array.from({length: 5e4}, (_, i) => ({i}))",
        "rows[4e4].i = 0",
    ),
    (
        "deep",
        "nest(5000)",
        "{ let at = deep; while (at.next) at = at.next; at.end = 2 }",
    ),
    (
        "map",
        "new Map(rows.map((_, i) => [i, 0]))",
        "map.set(4e4, 1)",
    ),
    (
        "set",
        "new Set(map.keys())",
        "set.delete(49999); set.add(-1)",
    ),
    ("account", "new Account()", "account.add()"),
    (
        "Counter",
        "class { static #n = 0; static add() { this.#n++ } }",
        "Counter.add()",
    ),
    (
        "count",
        "(() => { let n = 0.5; return () => n++ })()",
        "count()",
    ),
    ("bound", "((it) => it.n++).bind(null, {n: 0})", "bound()"),
    ("tagged", "() => 1", "tagged.note = 1"),
    (
        "hidden",
        "Object.defineProperty({}, 'x', {value: 1, writable: true})",
        "hidden.x = 2",
    ),
    (
        "child",
        "Object.create({x: 1})",
        "Object.getPrototypeOf(child).x = 2",
    ),
    (
        "custom",
        "{x: 1, [Symbol.for('nodejs.util.inspect.custom')]: () => 'same'}",
        "custom.x = 2",
    ),
    ("frozen", "{x: 1}", "Object.freeze(frozen)"),
    ("pattern", "/a/g", "pattern.test('aa')"),
    ("proxy", "new Proxy({}, {get: () => 1})", "proxy.x = 1"),
    (
        "emitter",
        "new (require('events'))()",
        "emitter.on('x', () => 1)",
    ),
    ("aliases", "[{}, {}]", "aliases[1] = aliases[0]"),
    ("file", "require('./counter.js').next", "file()"),
];

#[tokio::test]
async fn diff_compares_whole_values_or_names_them() {
    let node = Node::start(&[]).await;
    let mut setup = "require('fs').writeFileSync('counter.js', 'let n = 0; exports.next = () => n++');
        class Account { #balance = 0; #step() { return 1 } add() { this.#balance += this.#step() } }
        function nest(depth) { let top = {end: 1}; while (depth--) top = {next: top}; return top }
        const fs = require('fs'), url = new URL('http://a.test/'), other = new Account(), error = new Error('e');
        const numbers = (function* () { for (let i = 0; ; i++) yield i })(), weak = new WeakMap();
        const database = new (require('node:sqlite').DatabaseSync)(':memory:'), path = require('path');"
        .to_owned();
    for (name, value, _) in HIDDEN_CHANGES {
        setup += &format!("let {name} = {value};\n");
    }
    assert_eq!(run(&node, "s", &setup).await["status"], "completed");
    let changes = HIDDEN_CHANGES.map(|(_, _, change)| change).join(";\n");
    let changes = format!("{changes}; numbers.next(); weak.set(fs, 1); 0");
    assert_eq!(run(&node, "s", &changes).await["status"], "completed");
    let (_, diff) = get(&node, "/api/sessions/s/diff").await;
    let found: Vec<_> = names(&diff).into_iter().map(|it| it.0).collect();
    let mut expected = HIDDEN_CHANGES.map(|(name, _, _)| name).to_vec();
    // It refers to the files that the session has loaded.
    expected.push("module");
    expected.sort_unstable();
    assert_eq!(found, expected);
    assert_eq!(
        diff["partly_compared"],
        json!(["database", "numbers", "weak"])
    );
    assert!(diff["warnings"].to_string().contains("numbers"));

    // Reading values, and building equal ones, changes nothing.
    let reads = "rows = rows.map((row) => ({...row})); fs.readdirSync('.'); url.href; error.stack; nest(9); 0";
    run(&node, "s", reads).await;
    let (_, diff) = get(&node, "/api/sessions/s/diff").await;
    assert_eq!(names(&diff), []);
}

/// Returns the path, the executable bit and the contents or target of everything but directories.
const DESCRIBE_TREE: &str = "fs.readdirSync('.', {recursive: true}).sort().flatMap((path) => {
    const stats = fs.lstatSync(path);
    if (stats.isDirectory() || path.includes('.venv')) return [];
    return [stats.isFile() ? [path, (stats.mode & 64) > 0, [...fs.readFileSync(path)]] : [path, fs.readlinkSync(path)]];
})";

fn describe_tree(root: &Path, directory: &Path, found: &mut Vec<Value>) {
    for entry in std::fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        let name = path.strip_prefix(root).expect("below the root");
        let metadata = path.symlink_metadata().expect("metadata");
        if metadata.is_dir() {
            describe_tree(root, &path, found);
        } else if metadata.is_symlink() {
            found.push(json!([name, path.read_link().expect("a target")]));
        } else {
            let contents = std::fs::read(&path).expect("contents");
            found.push(json!([name, metadata.mode() & 0o100 > 0, contents]));
        }
    }
}

#[tokio::test]
async fn git_applies_the_patches_of_a_session() {
    let node = Node::start(&[]).await;
    let first = r#"const fs = require('fs'), write = fs.writeFileSync;
        for (const name of ['run.sh', 'gone', 'to link', 'to directory', 'private', 'emptied']) write(name, 'a\n');
        write('empty and gone', ''); write('binary', '\0a'); write('crlf', 'a\r\nb\r'); write('no newline', 'a');
        write('latin1', Buffer.from('caf\xe9\n', 'latin1')); fs.symlinkSync('gone', 'link'); fs.symlinkSync('.', 'to file')"#;
    let second = r#"fs.chmodSync('run.sh', 0o755); fs.chmodSync('private', 0o600); write('emptied', '');
        for (const name of ['gone', 'empty and gone', 'to link', 'to directory', 'link']) fs.rmSync(name);
        fs.unlinkSync('to file'); write('to file', 'b'); fs.symlinkSync('crlf', 'to link'); fs.symlinkSync('binary', 'link');
        for (const name of ['to directory', 'empty', '.venv']) fs.mkdirSync(name);
        write('to directory/__init__.py', ''); write('binary', '\0b'); write('crlf', 'a\r\nc\r\n'); write('no newline', 'a\nb');
        write('latin1', Buffer.from('th\xe9\n', 'latin1')); write('.venv/a', ''); write('.venv/b', ''); write('/tmp/scratch', 'a');
        for (const name of ['tab\t"quote"\\', 'line\nbreak', 'ü 日本', '-dash ']) write(name, '-- a\n', {mode: 0o755})"#;
    let checkout = tempfile::tempdir().expect("a directory");
    let patch = tempfile::NamedTempFile::new().expect("a file");
    for code in [first, second] {
        assert_eq!(run(&node, "s", code).await["status"], "completed");
        let mut command = program();
        command.args(["session", "--url", &node.url(""), "diff", "s", "--patch"]);
        let printed = run_program(&mut command).await;
        assert_eq!(printed.code, Some(0), "{printed:?}");
        std::fs::write(&patch, &printed.out).expect("written");
        let mut git = std::process::Command::new("git");
        git.arg("apply").arg(patch.path()).current_dir(&checkout);
        git.env("GIT_CEILING_DIRECTORIES", std::env::temp_dir());
        let applied = git.output().expect("git is installed");
        assert!(applied.status.success(), "{applied:?}\n{}", printed.out);
    }
    let (_, diff) = get(&node, "/api/sessions/s/diff?patch=true").await;
    let files = diff["files"].as_array().expect("a list").iter();
    let left_out = files.filter(|file| file["patch_omitted"] == "unsupported");
    let left_out: Vec<_> = left_out.map(|file| &file["path"]).collect();
    assert_eq!(
        json!(left_out),
        json!(["empty/", "private", "/tmp/scratch"])
    );
    assert_eq!(diff["tool_directories"], json!({".venv": 2}));
    for (filter, paths) in [
        (".venv", json!([".venv/a", ".venv/b"])),
        (
            "*.%7Bpy,sh%7D",
            json!(["run.sh", "to directory/__init__.py"]),
        ),
        ("/workspace/crlf", json!(["crlf"])),
        ("typo", json!([])),
    ] {
        let (_, diff) = get(&node, &format!("/api/sessions/s/diff?path={filter}")).await;
        let files = diff["files"].as_array().expect("a list").iter();
        let listed: Vec<_> = files.map(|file| &file["path"]).collect();
        assert_eq!(json!(listed), paths, "{filter}");
        assert_eq!(diff.get("warnings").is_some(), filter == "typo", "{diff}");
    }

    let mut applied = Vec::new();
    describe_tree(checkout.path(), checkout.path(), &mut applied);
    applied.sort_by(|one, other| one[0].as_str().cmp(&other[0].as_str()));
    assert_eq!(
        json!(applied),
        run(&node, "s", DESCRIBE_TREE).await["result"]
    );
}

#[tokio::test]
async fn run_0_is_the_template_of_a_session() {
    let node = Node::start(&[]).await;
    let template = reqwest::Client::new().put(node.url("/api/templates/base"));
    let template = template.json(&json!({"code": "var rate = 2"})).send().await;
    assert!(template.expect("a response").status().is_success());
    let first = json!({"code": "var own = 1", "session": "s", "template": "base"});
    node.exec(first).await;
    let (_, diff) = get(&node, "/api/sessions/s/diff?from=0").await;
    assert_eq!(names(&diff), [("own".to_owned(), Value::Null, json!("1"))]);
    let (status, problem) = post(&node, "/api/sessions/s/reset", json!({"commit": -2})).await;
    assert!(!status.is_success(), "{problem}");
    post(&node, "/api/sessions/s/reset", json!({"commit": 0})).await;
    let state = run(&node, "s", "[typeof rate, typeof own]").await;
    assert_eq!(state["result"], json!(["number", "undefined"]));
}
