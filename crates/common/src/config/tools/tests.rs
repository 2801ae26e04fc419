//! Tests for the settings of MCP servers and their tools.

use std::fs;

use super::pattern::glob_matches;
use super::*;
use crate::caller::Identity;
use crate::config::{ServerTransport, Template};

/// Loads a configuration file, and a JSON file in a workspace's `.vscode` directory.
fn load(toml: &str, json: &str) -> Result<ToolsConfig, String> {
    let directory = tempfile::tempdir().unwrap();
    let workspace = directory.path().join("shop");
    fs::create_dir_all(workspace.join(".vscode")).unwrap();
    fs::write(workspace.join(".env"), "# keys\nexport A='1 2'\nB=x=y\n").unwrap();
    let file = workspace.join(".vscode/mcp.json");
    fs::write(&file, json).unwrap();
    let mut settings: Settings = toml::from_str(toml).map_err(|it| it.message().to_owned())?;
    settings.mcp_servers = (!json.is_empty()).then(|| vec![file]);
    let environment = |name: &str| match name {
        "TOKEN" => Some("hunter2".to_owned()),
        "HOME" => Some("/home/ada".to_owned()),
        _ => None,
    };
    ToolsConfig::with_environment(&settings, &environment).map_err(|error| error.to_string())
}

/// The first server's name, address and variables or headers, on one line.
fn summary(config: &ToolsConfig) -> String {
    let render = |it: &Template| it.render(|name| format!("<{name}>").into());
    let server = &config.servers[0];
    let mut words = vec![server.name.clone()];
    let pairs = match &server.transport {
        ServerTransport::Stdio(stdio) => {
            words.push(stdio.command.clone());
            words.extend(stdio.args.iter().map(|it| render(it).reveal().to_owned()));
            &stdio.env
        }
        ServerTransport::Http(http) => {
            words.push(render(&http.url).reveal().to_owned());
            &http.headers
        }
    };
    for (name, value) in pairs {
        words.push(format!("{name}={}", render(value).reveal()));
    }
    words.join("|")
}

#[test]
fn reads_the_files_of_all_clients() {
    for (json, expected) in [
        (
            r#"{"mcpServers": {"a": {"command": "npx", "args": ["-y", 1], "env": {"T": "${TOKEN}", "P": 80}}}}"#,
            "a|npx|-y|1|P=80|T=hunter2",
        ),
        (
            r#"{"mcpServers": {"a": {"type": "http", "url": "${URL:-https://a.test/mcp}", "headers": null}}}"#,
            "a|https://a.test/mcp",
        ),
        (
            r#"{"inputs": [], // A comment.
                "servers": {"io.acme/db": {"type": "stdio", "command": "db", "envFile": "${workspaceFolder}/.env",
                "args": ["${workspaceFolderBasename}${/}${env:TOKEN}"],}}}"#,
            "io_acme_db|db|shop/hunter2|A=1 2|B=x=y",
        ),
        (
            r#"{"mcp": {"servers": {"a": {"url": "http://a.test", "headers": {"K": "${secret:KEY}!"}}}}}"#,
            "a|http://a.test|K=<KEY>!",
        ),
        (
            r#"{"theme": "dark", "mcp": {"excluded": ["a"]}, "mcpServers": {"a": {"command": "a"},
                "b": {"httpUrl": "http://b.test", "headers": {"K": "Bearer $TOKEN"}, "trust": true}}}"#,
            "b|http://b.test|K=Bearer hunter2",
        ),
        (
            r#"{"mcpServers": {"a": {"command": "${UNSET}", "disabled": true},
                "b": {"command": "mcp-v8", "args": ["--mcp-servers", "mcp.json"]},
                "c": {"command": "sh", "args": ["echo $HOME $${X}", "$TOKEN"]}}}"#,
            "c|sh|echo $HOME ${X}|hunter2",
        ),
        (
            r#"{"servers": {"a": {"command": "a ~", "env": {"F": "~/f"},
                "args": ["~/${TOKEN}", "--db=$HOME/d", "${UNSET:-~/u}", "~1.2", "a=~/b"]}}}"#,
            "a|a|/home/ada|/home/ada/hunter2|--db=/home/ada/d|/home/ada/u|~1.2|a=~/b|F=/home/ada/f",
        ),
        (
            r#"{"servers": {"a": {"command": "docker", "args": ["-v", "~/n:/n", "~/m"], "env": {"F": "~/f"}}}}"#,
            "a|docker|-v|/home/ada/n:/n|~/m|F=~/f",
        ),
        (
            r#"{"mcp": {"inputs": [{"id": "d", "default": "~/${workspaceFolderBasename}"}, {"id": "n", "default": 8},
                    {"id": "e", "default": ""}, {"id": "p", "default": "$TOKEN"}, {"id": "unused"}],
                "servers": {"a": {"command": "a${input:e}", "args": ["${input:d}", "${input:n}", "${input:p}"]}}}}"#,
            "a|a|/home/ada/shop|8|$TOKEN",
        ),
    ] {
        let config = load("[secrets.KEY]", json).expect(json);
        assert_eq!(summary(&config), expected);
        assert!(config.warnings.is_empty(), "{:?}", config.warnings);
        assert!(!format!("{config:?}").contains("hunter2"));
    }
}

#[test]
fn finds_credentials_by_name_and_position() {
    for (entry, expected) in [
        (
            r#"{"command": "a", "args": ["x-${TOKEN}", "${HOME}"]}"#,
            "hunter2",
        ),
        (
            r#"{"command": "a", "env": {"A": "${TOKEN:-other}", "PGPASSWORD": "p", "apiKey": "${HOME}/k"}}"#,
            "hunter2 p /home/ada/k",
        ),
        (
            r#"{"command": "a", "env_vars": ["TOKEN"], "env": {"DB": "postgres://u:a%2Fb@db/x"}}"#,
            "hunter2 a%2Fb a/b",
        ),
        (
            r#"{"command": "a", "args": ["--api-key", "k", "--token=t", "Authorization: Bearer b", "--no-auth", "--quiet"]}"#,
            "k t b",
        ),
        (
            r#"{"command": "a", "env": {"HEADERS": "{\"Authorization\": \"Bearer j\"}"}}"#,
            "j",
        ),
        (
            r#"{"command": "a", "args": ["--header=Authorization: Bearer b", "--env=API_TOKEN=t", "--header", "X-Team:${HOME}"]}"#,
            "b t /home/ada",
        ),
        (
            r#"{"command": "a", "args": ["Server=db;User Id=app;Password=a b;", "host=db password='c'", "u:d@tcp(db:3306)/x",
                "mongodb://u:e@one:1,two:2/x?authSource=admin", "https://a-token-of-twenty-bytes@git.test/x"]}"#,
            "a b c d e a-token-of-twenty-bytes",
        ),
        (
            r#"{"command": "a", "env": {"AUTH_HEADER": "Bearer h", "CONFIG": "{\"a\": {\"token\": \"j\"}}", "SECRETKEY": "s"}}"#,
            "h j s",
        ),
        (
            r#"{"command": "a", "args": ["npm:server@1", "https://ada@git.test/x", "https://auth.a.test:8443/x=y", "--key=/"]}"#,
            "",
        ),
        (
            r#"{"url": "http://a.test/?api_key=q&v=1", "headers": {"A": "${HOME}", "B": "plain"}}"#,
            "q /home/ada",
        ),
        (
            r#"{"url": "http://a.test", "bearer_token_env_var": "TOKEN"}"#,
            "hunter2",
        ),
        (
            r#"{"command": "a", "env": {"API_TOKENS": "a,bob:b", "PASSWORD_LIST": "[\"c\"]", "SENTRY_DSN": "https://d@o1.test/2"}}"#,
            r#"a,bob:b a bob:b b ["c"] c d"#,
        ),
        (
            r#"{"command": "a", "env": {"SLACK_WEBHOOK_URL": "https://a.test/services/T1/B2/0123456789abcdefghij"}}"#,
            "0123456789abcdefghij /services/T1/B2/0123456789abcdefghij",
        ),
        (
            r#"{"command": "a", "args": ["ghp_0123456789abcdefghij", "https://0123456789abcdefghij:@a.test/?sig=abcdefghij0123456789"]}"#,
            "ghp_0123456789abcdefghij 0123456789abcdefghij abcdefghij0123456789",
        ),
        (
            r#"{"url": "https://a.test/s/0123456789abcdefghij/mcp"}"#,
            "/s/0123456789abcdefghij/mcp",
        ),
        (
            r#"{"command": "a", "env": {"PAGE_URL": "https://a.test/0123456789abcdefghij", "WEBHOOK_URL": "https://a.test/events",
                "SESSION_MODE": "persistent", "SECRETS_REGION": "us-east-1", "JIRA_PROJECT_KEYS": "A,B"}}"#,
            "",
        ),
        (
            r#"{"command": "a", "env": {"TOKEN_FILE": "f", "AUTH_MODE": "m", "MAX_TOKENS": 9, "MONKEY": "m", "SSH_KEY": "/",
                "JIRA_PROJECT_KEY": "P", "DB_PASSWORD": "postgres", "KEY": "x-${secret:KEY}"}}"#,
            "",
        ),
    ] {
        let config = load(
            "[secrets.KEY]",
            &format!(r#"{{"mcpServers": {{"a": {entry}}}}}"#),
        )
        .expect(entry);
        let found = config.servers[0].credentials();
        let found: Vec<_> = found.iter().map(|value| value.reveal()).collect();
        assert_eq!(found.join(" "), expected, "{entry}");
    }
}

#[test]
fn reads_tables() {
    let toml = "[mcp_servers.a]\nurl = 'http://a.test'\nbearer_token_env_var = 'TOKEN'\ntool_timeout_sec = 5\n\
                enabled_tools = ['get_*']\nexclude-tools = ['*_key']\nroles = ['user']\nowners = ['admin']";
    let config = load(toml, "").unwrap();
    assert_eq!(
        summary(&config),
        "a|http://a.test|Authorization=Bearer hunter2"
    );
    let server = config.server("a").unwrap();
    assert_eq!(server.call_timeout, Some(Duration::from_secs(5)));
    let offered = ["get_user", "get_key", "put"].map(|tool| server.offers(tool));
    assert_eq!(offered, [true, false, false]);
    let allowed = Role::ALL.map(|role| server.allows(&Owner::default(), role));
    assert_eq!(allowed, [false, true, true]);
    assert!(!server.allows(&"ada".parse().unwrap(), Role::Admin));
}

#[test]
fn headers_that_differ_in_case_cause_a_warning() {
    let toml = "[mcp_servers.a]\nurl = 'http://a.test'\nheaders = { X-Team = 'a', x-team = 'b' }";
    let warnings = load(toml, "").unwrap().warnings.join("\n");
    assert!(warnings.contains("is set more than once"), "{warnings}");
}

#[test]
fn errors_name_the_remedy_and_no_value() {
    for (entry, expected) in [
        (
            r#"{"command": "a", "env": {"K": "${UNSET}"}}"#,
            "${UNSET:-default}",
        ),
        (
            r#"{"command": "a", "env": {"K": "hunter2${"}}"#,
            "no closing",
        ),
        (
            r#"{"command": "a", "args": ["${input:key}"]}"#,
            "${env:NAME}",
        ),
        (
            r#"{"command": "a", "args": ["${secret:KEY}"]}"#,
            "[secrets.KEY]",
        ),
        (
            r#"{"command": "a", "args": "hunter2"}"#,
            "`args` is not valid: expected an object or a list",
        ),
        (
            r#"{"command": "a", "shared": true, "per": "session"}"#,
            "remove one",
        ),
        (
            r#"{"command": "a", "roles": ["root"]}"#,
            "`roles` is not valid",
        ),
        (r#"{"command": "a", "timeout": -1}"#, "more than zero"),
        (
            r#"{"command": "a", "envFile": "missing"}"#,
            "environment file",
        ),
        (
            r#"{"command": "a", "url": "http://a.test"}"#,
            "either `command`",
        ),
        (
            r#"{"type": "ws", "url": "http://a.test"}"#,
            "is not supported",
        ),
        (
            r#"{"url": "http://a.test", "oauth": "hunter2"}"#,
            "a table or false",
        ),
        (
            r#"{"url": "http://a.test", "oauth": {"grant": "hunter2"}}"#,
            "`oauth.grant` is not valid",
        ),
        (
            r#"{"url": "http://a.test", "oauth": {"clientSecret": "hunter2"}}"#,
            "`client-id` is missing",
        ),
        (
            r#"{"url": "http://a.test", "oauth": {"grant": "client_credentials"}}"#,
            "either `client-secret`",
        ),
        (
            r#"{"url": "http://a.test", "oauth": {"clientId": "a", "clientSecret": "hunter2"}}"#,
            "set `issuer`",
        ),
        (
            r#"{"url": "http://a.test", "oauth": {"isuer": "http://b.test"}}"#,
            "use `issuer`",
        ),
        (
            r#"{"url": "http://a.test", "roots": ["/a"]}"#,
            "`roots` does not apply",
        ),
        (
            r#"{"command": "a", "excludeTool": ["a"]}"#,
            "use `exclude-tools`",
        ),
        (
            r#"{"command": "a", "allowedTools": ["a"]}"#,
            "use `include-tools`",
        ),
        (r#"{"command": "a", "owner": ["a"]}"#, "use `owners`"),
        (
            r#"{"command": "a", "tools": {"a": {"approval_mode": "prompt"}}}"#,
            "use `approve`",
        ),
        (r#"{"command": "a", "sandboxEnabled": true}"#, "container"),
        (r#"{"url": "ws://a.test/hunter2"}"#, "https:// URL"),
        (r#"{"url": "http://a:hunter2@a.test"}"#, "`headers` instead"),
        (
            r#"{"url": "http://a.test", "headers": {"K": "hunter2\n"}}"#,
            "invalid character",
        ),
        (r#""hunter2""#, "expected a map"),
        (r#"{"command": "a"}, "a_b": {"command": "b"}"#, "rename one"),
    ] {
        let json = format!(r#"{{"mcpServers": {{"a-b": {entry}}}}}"#);
        let error = load("", &json).expect(entry).warnings.concat();
        assert!(error.contains("is skipped"), "{error}");
        assert!(
            error.contains(expected) && !error.contains("hunter2"),
            "{error}"
        );
    }
    assert!(load("", "{").unwrap_err().contains("not valid JSON"));
    assert!(load("", "[]").unwrap_err().contains("mcpServers"));
    for (line, expected) in [
        ("safe = 'all'", "\"hints\""),
        ("safe = true", "\"hints\""),
        ("approve = ['a.']", "SERVER.TOOL"),
        ("approve = ['a.{get,set}_item']", "only wildcard"),
        ("approvers = []", "is empty"),
        ("approvers = ['role:root']", "role:admin"),
        ("webhook = 'a.test'", "https://"),
        ("result-mb = 0", "from 1 to"),
    ] {
        let error = load(&format!("[tools]\n{line}"), "").expect_err(line);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn warns_of_unknown_keys_and_unused_permissions() {
    let json = r#"{"mcpServers": {"a": {"command": "a", "oauth": {}}}}"#;
    let warnings = load("[tools]\nsafe = ['b.*']", json).unwrap().warnings;
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[0].contains("oauth") && warnings[1].contains("b.*"));
}

#[test]
fn an_approval_pattern_needs_its_server() {
    let servers = r#"{"mcpServers": {"git.hub": {"command": "a"}, "off": {"enabled": false}, "skipped": {}}}"#;
    for (pattern, json, is_valid) in [
        ("git_hub.*", servers, true),
        ("off.*", servers, true),
        ("skipped.*", servers, true),
        ("client.pay", servers, true),
        ("git_hb.*", servers, false),
        ("delete_*", servers, false),
        ("github.*", "", true),
        ("clients.pay", "", false),
    ] {
        let config = load(&format!("[tools]\napprove = ['{pattern}']"), json);
        assert_eq!(config.is_ok(), is_valid, "{pattern}: {config:?}");
    }
}

#[test]
fn approval_overrides_safe() {
    let hinted = load(
        "[tools]\nsafe = 'hints'\napprove = ['git_hub.delete_*']",
        "",
    )
    .unwrap();
    assert!(hinted.is_safe("git-hub", "get", true) && !hinted.is_safe("git-hub", "get", false));
    assert!(hinted.needs_approval("git-hub", "delete-repo"));
    assert!(!hinted.is_safe("git-hub", "delete-repo", true));
    let listed = load("[tools]\nsafe = ['time']", "").unwrap();
    assert!(listed.is_safe("time", "now", false) && !listed.is_safe("other", "now", true));
}

#[test]
fn author_never_approves() {
    let caller = |name: &str, owner: &str, role| {
        Caller::anonymous_admin().with_identity(Identity {
            principal: Principal::of_record(name),
            owner: owner.parse().unwrap(),
            role,
        })
    };
    let author = Principal::of_record("bot");
    let default = ToolsConfig::default();
    assert!(default.may_approve(&caller("root", "admin", Role::Admin), &author));
    assert!(!default.may_approve(&caller("bot", "admin", Role::Admin), &author));
    assert!(!default.may_approve(&caller("ada", "ada", Role::User), &author));
    assert!(default.may_approve(&Caller::anonymous_admin(), &Principal::default()));

    let listed = load("[tools]\napprovers = ['ada', 'owner:ops']", "").unwrap();
    assert!(listed.may_approve(&caller("ada", "ada", Role::User), &author));
    assert!(listed.may_approve(&caller("bob", "ops", Role::User), &author));
    assert!(!listed.may_approve(&caller("eve", "ops", Role::Viewer), &author));
    assert!(!listed.may_approve(&caller("root", "admin", Role::Admin), &author));
}

/// Every text of up to five characters from `alphabet`.
fn all_texts(alphabet: &str) -> Vec<String> {
    let mut texts = vec![String::new()];
    let mut next = 0;
    while texts[next].len() < 5 {
        let prefix = texts[next].clone();
        texts.extend(alphabet.chars().map(|letter| format!("{prefix}{letter}")));
        next += 1;
    }
    texts
}

#[test]
fn globs_agree_with_their_definition() {
    fn by_definition(glob: &[u8], name: &[u8]) -> bool {
        match glob {
            [] => name.is_empty(),
            [b'*', rest @ ..] => (0..=name.len()).any(|at| by_definition(rest, &name[at..])),
            [first, rest @ ..] => name.first() == Some(first) && by_definition(rest, &name[1..]),
        }
    }
    let names = all_texts("ab");
    for glob in all_texts("ab*") {
        for name in &names {
            let expected = by_definition(glob.as_bytes(), name.as_bytes());
            assert_eq!(glob_matches(&glob, name), expected, "{glob} {name}");
        }
    }
}

#[test]
fn expansion_accepts_any_text() {
    let variables = Variables {
        environment: &|_| Some("x".to_owned()),
        secrets: Vec::new(),
        workspace: "/".into(),
        entry_env: &[],
        input_defaults: &[],
    };
    for text in all_texts("${}:é") {
        match variables.expand_plain("command", &text) {
            Ok(expanded) => assert!(text.contains("${") || expanded == text, "{text}"),
            Err(error) => assert!(text.contains("${"), "{text}: {error}"),
        }
    }
}

#[test]
fn reads_the_oauth_settings_of_other_clients() {
    let json = r#"{"mcpServers": {
        "a": {"type": "sse", "url": "http://a.test", "scopes": ["z"],
              "oauth": {"clientId": "id", "callbackPort": 81, "scope": "x y", "audiences": []}},
        "b": {"url": "http://a.test", "oauth": false},
        "c": {"url": "http://a.test", "bearer_token": "t"},
        "d": {"url": "http://a.test"}
    }}"#;
    let config = load("", json).unwrap();
    let enabled: Vec<_> = config
        .servers
        .iter()
        .map(|server| server.oauth().is_some())
        .collect();
    assert_eq!(enabled, [true, false, false, true]);
    assert_eq!(config.servers[0].transport.as_str(), "sse");
    let oauth = config.servers[0].oauth().unwrap();
    assert_eq!(oauth.client_id.as_deref(), Some("id"));
    assert_eq!(oauth.scopes, ["x", "y", "z"]);
    assert_eq!(
        oauth.redirect_uri.as_deref(),
        Some("http://localhost:81/callback")
    );
    assert!(config.warnings.concat().contains("audiences"));
}
