//! Tests that network tables are parsed correctly, that each error names its location and a remedy, and that no
//! error reveals a secret.

use std::io::Write as _;

use clap::Parser as _;

use super::*;
use crate::config::{SecretLocation, SecretSource};

#[derive(clap::Parser)]
struct Flags {
    #[command(flatten)]
    settings: Settings,
}

fn flags(line: &str) -> Settings {
    let words = ["mcp-v8"].into_iter().chain(line.split_whitespace());
    Flags::try_parse_from(words).expect("valid flags").settings
}

fn file(text: &str) -> Result<Settings, Error> {
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    file.write_all(text.as_bytes()).expect("written");
    Settings::from_file(file.path())
}

fn read(text: &str) -> Result<NetConfig, Error> {
    NetConfig::new(&file(text)?)
}

#[test]
fn denies_by_default_and_help_matches_limits() {
    let builtin = NetConfig::default();
    assert_eq!(
        NetConfig::new(&Settings::default()).expect("valid settings"),
        builtin
    );
    assert!(builtin.rules.is_empty());
    let limits = builtin.limits;
    let defaults = [
        ("net-run-calls-max", number(limits.run_calls_max)),
        ("net-calls-max", number(limits.calls_max)),
        ("net-sent-mb", limits.bytes_sent_max >> 20),
        ("net-received-mb", limits.bytes_received_max >> 20),
        ("net-redirects-max", limits.redirects_max.into()),
        ("net-header-kb", number(limits.header_bytes_max) >> 10),
        ("net-connect-secs", limits.connect_timeout.as_secs()),
        ("tcp-idle-secs", limits.tcp_idle.as_secs()),
        (
            "replies-kept-mb",
            number(limits.replies_kept_bytes_max) >> 20,
        ),
    ];
    let command = <Flags as clap::CommandFactory>::command();
    for (flag, default) in defaults {
        let mut arguments = command.get_arguments();
        let arg = arguments.find(|arg| arg.get_long() == Some(flag));
        let help = arg.and_then(|arg| arg.get_help()).expect(flag).to_string();
        assert!(help.ends_with(&format!("[default: {default}]")), "{help}");
    }
}

#[test]
fn combines_allow_list_and_tables() {
    let file = file(
        "allow-net = [\"replaced.test\"]\n\
         [net.github]\n\
         hosts = [\"api.github.com\", \"*.githubusercontent.com:8443\"]\n\
         ports = [443, 80]\n\
         methods = [\"get\", \"POST\"]\n\
         paths = [\"/repos/acme\"]\n\
         [net.\"data.base\"]\n\
         hosts = [\"db.corp\"]\n\
         private = true\n",
    );
    let settings = flags("--allow-net public:443,10.0.0.0/8").or(file.expect("valid settings"));
    let config = NetConfig::new(&settings).expect("valid settings");
    let rules = config.rules.iter().map(|rule| {
        let hosts: Vec<_> = rule.hosts.iter().map(HostEntry::to_string).collect();
        (rule.name.as_str(), hosts.join(" "), rule.private)
    });
    assert_eq!(
        rules.collect::<Vec<_>>(),
        [
            ("data.base", "db.corp".to_owned(), true),
            (
                "github",
                "api.github.com:443 api.github.com:80 *.githubusercontent.com:8443".to_owned(),
                false
            ),
            ("public:443", "public:443".to_owned(), false),
            ("10.0.0.0/8", "10.0.0.0/8".to_owned(), false),
        ]
    );
    assert_eq!(config.rules[1].methods, ["GET", "POST"]);
    assert_eq!(config.rules[1].paths, ["/repos/acme"]);
}

#[test]
fn parses_secret_tables() {
    let config = read(
        "[secrets.GITHUB_TOKEN]\n\
         from-env = \"TOKEN\"\n\
         hosts = [\"api.github.com\"]\n\
         in = [\"query\", \"body\"]\n\
         [secrets.AWS_ACCESS_KEY_ID]\n\
         value = \"id\"\n\
         hosts = [\"*.amazonaws.com\"]\n\
         [secrets.AWS_SECRET_ACCESS_KEY]\n\
         from-file = \"/run/secrets/aws\"\n\
         hosts = [\"*.amazonaws.com\"]\n\
         sign = \"aws4\"\n\
         key-id = \"AWS_ACCESS_KEY_ID\"\n",
    )
    .expect("valid settings");
    let [id, key, token] = config.secrets.as_slice() else {
        panic!("expected three secrets");
    };
    assert_eq!(id.source, SecretSource::Value("id".to_owned().into()));
    assert_eq!(key.source, SecretSource::File("/run/secrets/aws".into()));
    assert_eq!(key.aws4_key_id.as_deref(), Some("AWS_ACCESS_KEY_ID"));
    assert_eq!(token.source, SecretSource::Env("TOKEN".to_owned()));
    assert_eq!(token.places, [SecretLocation::Query, SecretLocation::Body]);
}

#[test]
fn errors_name_location_and_remedy() {
    let table = [
        (
            "allow-net = [\"*\"]",
            "--allow-net: `*` is not allowed: use `public`",
        ),
        ("[net.a]", "[net.a] names no host"),
        (
            "[net.a]\nhosts = [\"a.test/x\"]",
            "`hosts` of [net.a]: \"a.test/x\" is a URL, not a host",
        ),
        (
            "[net.a]\nhosts = [\"public\"]\nprivate = true",
            "list the names",
        ),
        (
            "[net.a]\nhosts = [\"a.test\"]\nports = [0]",
            "a port is a number from 1",
        ),
        ("[net.a]\nhosts = [\"a.test\"]\nports = [65536]", "65536"),
        (
            "[net.a]\nhosts = [\"a.test\"]\npaths = [\"v1\"]",
            "a path begins with `/`",
        ),
        (
            "[net.a]\nhosts = [\"a.test\"]\npaths = [\"/v1?x\"]",
            "no `?`",
        ),
        (
            "[net.a]\nhosts = [\"a.test\"]\nmethods = [\"GET POST\"]",
            "\"GET POST\"",
        ),
        (
            "[net.\"a b\"]\nhosts = [\"a.test\"]",
            "[net.a b] has an invalid name",
        ),
        (
            "[net.a]\nhost = [\"a.test\"]",
            "unknown key `host` on line 2: did you mean `hosts`?",
        ),
        (
            "[secrets.A]\nhosts = [\"a.test\"]",
            "[secrets.A] needs one of `from-env`",
        ),
        (
            "[secrets.A]\nvalue = \"x\"\nfrom-env = \"A\"\nhosts = [\"a.test\"]",
            "needs one of",
        ),
        ("[secrets.A]\nvalue = \"x\"", "[secrets.A] names no host"),
        (
            "[secrets.A]\nvalue = \"x\"\nhosts = [\"public\"]",
            "list the specific hosts that may receive the secret",
        ),
        (
            "[secrets.A-B]\nvalue = \"x\"\nhosts = [\"a.test\"]",
            "process.env",
        ),
        (
            "[secrets.1A]\nvalue = \"x\"\nhosts = [\"a.test\"]",
            "process.env",
        ),
        (
            "[secrets.A]\nvalue = \"x\"\nhosts = [\"a.test\"]\nsign = \"aws4\"",
            "must be set together",
        ),
        (
            "[secrets.A]\nvalue = \"x\"\nhosts = [\"a.test\"]\nkey-id = \"A\"",
            "must be set together",
        ),
        (
            "[secrets.A]\nvalue = \"x\"\nhosts = [\"a.test\"]\nsign = \"aws4\"\nkey-id = \"AKIA\"",
            "`key-id` of [secrets.A] does not name a secret",
        ),
        (
            "[net.a]\nhosts = [\"tcp://a.test:1\"]\nmethods = [\"GET\"]",
            "[net.a] combines `methods` with tcp://a.test:1",
        ),
        (
            "[net.a]\nhosts = [\"a.test\", \"tcp://a.test:1\"]\napprove = true",
            "combines `approve`",
        ),
        (
            "[secrets.A]\nvalue = \"x\"\nhosts = [\"tcp://a.test:1\"]",
            "set `login = true`",
        ),
        (
            "[secrets.A]\nvalue = \"x\"\nlogin = true\nhosts = [\"a.test\"]",
            "combines `login = true` with `hosts`",
        ),
        (
            "[secrets.A]\nvalue = \"x\"\nlogin = true\n[secrets.a]\nvalue = \"x\"\nlogin = true",
            "by more than case",
        ),
    ];
    for (text, expected) in table {
        let error = read(text).expect_err(text).to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
    let error = NetConfig::new(&flags("--net-redirects-max 21")).expect_err("too many");
    let expected = "--net-redirects-max is 21, but must be from 0 to 20 redirects";
    assert_eq!(error.to_string(), expected);
}

/// A typo near a secret must not put the secret in a log.
#[test]
fn errors_and_debug_output_omit_secrets() {
    let broken = [
        "[secrets.A]\nvlaue = \"hunter2\"",
        "[secrets.A]\nvalue = \"hunter2",
        "[secrets.A]\nvalue = hunter2",
        "[secrets.A]\nvalue = [\"hunter2\"]",
        "[secrets.A]\nhosts = \"hunter2\"",
        "[secrets.A]\nsign = \"hunter2\"",
        "[secrets.A]\nin = [\"hunter2\"]",
        "[secrets]\nA = \"hunter2\"",
        "secrets.A = \"hunter2\"",
        "[secrets.A]\nvalue = \"hunter2\" x",
        "[secrets.A]\nvalue = \"hunter2\"\nvalue = \"hunter2\"",
        "[secrets.A]\nvalue = \"x\"\nhosts = [\"a.test\"]\nsign = \"aws4\"\nkey-id = \"hunter2\"",
        "[secrets.A]\nlogin = true\nfrom-env = \"postgres://a:hunter2@db/\"",
        "[secrets.A]\nlogin = true\nfrom-file = \"postgres://a:hunter2@db/\"",
        "cluster-secret = \"hunter2\" x",
    ];
    for text in broken {
        let error = read(text).expect_err(text);
        assert!(
            !format!("{error} {error:?}").contains("hunter2"),
            "{text}: {error:?}"
        );
    }
    let error = read("[secrets.A]\nvlaue = \"x\"")
        .expect_err("the key is misspelled")
        .to_string();
    assert!(
        error.contains("line 2") && error.contains("unknown key `vlaue`"),
        "{error}"
    );

    let settings =
        file("[secrets.A]\nvalue = \"hunter2\"\nhosts = [\"a.test\"]").expect("valid settings");
    let config = NetConfig::new(&settings).expect("valid settings");
    assert!(!format!("{settings:?} {config:?}").contains("hunter2"));
}

/// A CLI command that reads a server's configuration file uses only its network and package settings.
#[test]
fn commands_use_only_network_settings() {
    let text = "timeout-secs = 5\nallow-net = [\"a.test\"]\nnet-sent-mb = 1\n[net.b]\nhosts = [\"b.test\"]";
    let names = |allow_net: Option<&str>| {
        let allow_net = allow_net.map(|host| vec![host.to_owned()]);
        let settings = file(text)
            .expect("valid settings")
            .network_settings_only(allow_net);
        assert_eq!(
            (settings.timeout_secs, settings.net_sent_mb),
            (None, Some(1))
        );
        let rules = NetConfig::new(&settings).expect("valid settings").rules;
        rules.into_iter().map(|rule| rule.name).collect::<Vec<_>>()
    };
    assert_eq!(names(None), ["b", "a.test"]);
    assert_eq!(names(Some("c.test")), ["b", "c.test"]);
}

#[test]
fn documented_examples_are_valid() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/network.md");
    let page = std::fs::read_to_string(page).expect("the page exists");
    let examples = page.split("```toml\n").skip(1);
    let examples = examples.map(|rest| rest.split("```").next().expect("the code block ends"));
    let mut count = 0;
    for example in examples {
        read(example).unwrap_or_else(|error| panic!("{example}: {error}"));
        count += 1;
    }
    assert!(count > 2);
}
