//! The configuration files of other clients, and the environment files that they name.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};
use tokio::process::Command;

use super::{Setup, UPSTREAM, assert_mentions};
use crate::support::{Node, program, run};

/// Starts the servers of the given files. `bin/server NAME ARGS` records its directory, arguments and environment.
async fn start_servers(setup: &Setup, files: &[(&str, &str)]) -> Node {
    let script = format!(
        "#!/usr/bin/env python3\nimport json, os, sys\n\
         with open(os.path.expanduser('~/' + sys.argv[1]), 'w') as file: \
         json.dump(dict(cwd=os.getcwd(), args=sys.argv[2:], env=dict(os.environ)), file)\n\
         os.execv(sys.executable, [sys.executable, {UPSTREAM:?}])\n"
    );
    for directory in ["bin", ".vscode", "elsewhere"] {
        fs::create_dir(setup.path(directory)).expect("created");
    }
    fs::write(setup.path("bin/server"), script).expect("written");
    fs::set_permissions(setup.path("bin/server"), fs::Permissions::from_mode(0o755))
        .expect("executable");
    let mut command = program();
    command.env("PATH", std::env::var_os("PATH").expect("PATH is set"));
    command
        .env("HOME", setup.0.path())
        .current_dir(setup.path("elsewhere"));
    command
        .args(["--http-port", "0", "--directory-path"])
        .arg(setup.path("data"));
    for (name, text) in files {
        fs::write(setup.path(name), text).expect("written");
        let flag = if *name == "node.toml" {
            "--config"
        } else {
            "--mcp-servers"
        };
        command.arg(flag).arg(setup.path(name));
    }
    let node = Node::spawn(command, 1).await;
    admin(setup, &["servers", "--start"]).await;
    node
}

async fn admin(setup: &Setup, arguments: &[&str]) -> String {
    let output = run(program()
        .arg("admin")
        .args(arguments)
        .arg("--directory-path")
        .arg(setup.path("data")))
    .await;
    assert_eq!(output.code, Some(0), "{output:?}");
    output.out
}

fn recorded(setup: &Setup, name: &str) -> Value {
    serde_json::from_slice(&fs::read(setup.path(name)).expect(name)).expect("JSON")
}

#[tokio::test]
async fn usable_entries_start_and_status_names_the_others() {
    let setup = Setup::new();
    let editor = r#"{"servers": {
        "legacy": {"type": "ws", "url": "https://a.test/${secret:KEY}"},
        "prompt": {"command": "a", "args": ["${input:key}"]},
        "own": {"command": "~/bin/server", "args": ["own", "A:${AUTH}", "${UNSET:-${AUTH}}"], "timeout": "60",
                "env": {"AUTH": "x", "NONE": null}, "transport": {"type": "stdio"}},
        "relative": {"command": "python3", "args": ["bin/server", "relative"], "disabled": "false"},
        "line": {"command": "python3 bin/server line", "cwd": "~"}
    }}"#;
    let opencode = r#"{"mcp": {"open": {"type": "local", "command": ["./bin/server", "open", "{env:HOME}"]}}}"#;
    let codex = "model = 'm'\n[mcp_servers.'a.b']\ncommand = '${workspaceRoot}/bin/server'\nargs = ['codex', 1]\n\
                 startup_timeout_ms = 50000\nenv_vars = ['UNSET']\n[mcp_servers.own]\ncommand = 'duplicate'";
    let table = "[secrets.KEY]\nvalue = 'only-for-a-skipped-entry'\n[mcp_servers.table]\ncommand = '~/bin/server'\n\
                 args = ['table']\nstartup_timeout_sec = 50.0\nrequired = true";
    let files = [
        (".vscode/mcp.json", editor),
        ("opencode.json", opencode),
        ("codex.toml", codex),
        ("node.toml", table),
    ];
    let _node = start_servers(&setup, &files).await;
    let home = setup.0.path();
    for (name, field, expected) in [
        ("own", "args", json!(["A:x", "x"])),
        ("own", "cwd", json!(setup.path("elsewhere"))),
        ("relative", "cwd", json!(home)),
        ("line", "cwd", json!(home)),
        ("open", "args", json!([home])),
        ("codex", "args", json!(["1"])),
        ("table", "args", json!([])),
    ] {
        assert_eq!(recorded(&setup, name)[field], expected, "{name}");
    }
    let status = admin(&setup, &["status"]).await;
    for part in [
        "\"legacy\" in",
        "${input:key}",
        "after 60 ms",
        "rename one",
        "\"required\"",
        "UNSET is not set",
    ] {
        assert_mentions(&status, part);
    }

    let misspelled = setup.write_config("[mcp_servers.a]\ncommand = 'a'\nowner = ['qa']");
    let refused = run(program().arg("--config").arg(misspelled)).await;
    assert_eq!(refused.code, Some(2), "{refused:?}");
    assert_mentions(&refused.err, "did you mean `owners`?");
}

#[tokio::test]
async fn environment_files_keep_their_values() {
    let setup = Setup::new();
    let seed = getrandom::u32().expect("a seed");
    let mut state = seed;
    let mut pick = |choices: &[&'static str]| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        choices[(state >> 16) as usize % choices.len()]
    };
    let mut text = String::new();
    for index in 0..300 {
        let quote = pick(&["", "'", "\""]);
        let special: &[&str] = match quote {
            "" => &[r"\d"],
            "'" => &[r"\n", r"\d", r"\$", r"\ ", "a\n", "#"],
            _ => &[r"\n", "#"],
        };
        let parts = [&["a", " ", "$B", "${C}", "=", "é😀"][..], special].concat();
        let value: String = (0..5).map(|_| pick(&parts)).collect();
        let export = pick(&["", "export "]);
        let comment = pick(&["", " # note"]);
        text.push_str(&format!(
            "{export}R{index}={quote}x{value}{quote}{comment}\n"
        ));
    }
    fs::write(setup.path("random.env"), &text).expect("written");
    let mut judge = Command::new("node");
    judge.arg("--env-file").arg(setup.path("random.env"));
    let judged = run(judge.args(["-p", "JSON.stringify(process.env)"])).await;
    // Node.js exits with 9 for an unknown option.
    if judged.code == Some(9) {
        return crate::support::skip("`node --env-file` needs Node.js 20.6 or later");
    }
    let judged: Value = serde_json::from_str(&judged.out).expect("Node.js prints JSON");

    let forms = [
        ("a#b", "a#b"),
        ("#fff", "#fff"),
        (" # note", ""),
        (r"'\\host\new dir'", r"\\host\new dir"),
        (r"'C:\dir\'", r"C:\dir\"),
        (r#""C:\\temp\\new""#, r"C:\temp\new"),
        ("\"it's\n\\\"a\\\"\"", "it's\n\"a\""),
        (r#" "a\t\"b\"\\" # "note""#, "a\t\"b\"\\"),
        (r#"'{"a": 1}'"#, r#"{"a": 1}"#),
        ("''", ""),
    ];
    for (index, (written, _)) in forms.iter().enumerate() {
        text.push_str(&format!("export\tF{index} ={written}\n"));
    }
    fs::write(
        setup.path(".env"),
        format!("\u{FEFF}{}", text.replace('\n', "\r\n")),
    )
    .expect("written");
    let servers = json!({"servers": {"a": {"command": setup.path("bin/server"), "args": ["a"], "envFile": ".env"}}});
    let _node = start_servers(&setup, &[("mcp.json", servers.to_string().as_str())]).await;
    let env = &recorded(&setup, "a")["env"];
    for name in (0..300).map(|index| format!("R{index}")) {
        assert_eq!(env[&name], judged[&name], "{name} with seed {seed}");
    }
    for (index, (written, expected)) in forms.into_iter().enumerate() {
        assert_eq!(env[format!("F{index}")], expected, "{written}");
    }
}
