//! Tests of policy decisions. They open no connections and resolve no names.

use std::net::IpAddr;

use common::config::{SecretConfig, SecretSource};
use url::Url;

use super::*;
use crate::FailureCode;

fn rule(hosts: &[&str]) -> NetRule {
    let hosts = hosts.iter().map(|it| it.parse().expect(it)).collect();
    NetRule {
        name: "rule".to_owned(),
        hosts,
        methods: Vec::new(),
        paths: Vec::new(),
        private: false,
        approve: false,
        effects: common::config::Effects::default(),
    }
}

fn policy(rules: &[NetRule]) -> Policy {
    Policy::new(&NetConfig {
        rules: rules.to_vec(),
        ..NetConfig::default()
    })
}

/// Builds a policy from the syntax of `--allow-net`.
fn allowing(hosts: &str) -> Policy {
    let entries = hosts.split(',').filter(|it| !it.is_empty());
    let rules = entries.map(|it| NetRule::of(it.parse().expect(it)));
    policy(&rules.collect::<Vec<_>>())
}

fn ask(policy: &Policy, method: &str, url: &str) -> Result<Permit, Failure> {
    let url = Url::parse(url).expect(url);
    let to = Destination::of(&url).expect("the URL has a destination");
    policy.permit(&to, method, url.path())
}

fn refusal(policy: &Policy, url: &str) -> String {
    let failure = ask(policy, "GET", url).expect_err(url);
    assert_eq!(failure.code, FailureCode::NetworkDenied);
    failure.message
}

fn address(text: &str) -> IpAddr {
    text.parse().expect(text)
}

fn listed(hosts: &[&str]) -> Vec<String> {
    hosts.iter().map(|it| (*it).to_owned()).collect()
}

#[test]
fn tcp_entries_and_http_entries_allow_only_their_own_kind() {
    let connect = |policy: &Policy, host, port| {
        policy.permit_tcp(&Destination::tcp(host, port).expect("a valid host"))
    };
    for (hosts, host, port, is_allowed) in [
        ("tcp://db.test:5432", "DB.test.", 5432, true),
        ("tcp://db.test:5432", "db.test", 5433, false),
        ("tcp://*.test:5432", "db.test", 5432, true),
        ("tcp://10.0.0.0/8:5432", "::ffff:10.0.0.1", 5432, true),
        ("tcp://public:5432", "10.0.0.1", 5432, false),
        ("tcp://public:80", "169.254.169.254", 80, false),
        ("db.test,db.test:5432,*.test,public", "db.test", 5432, false),
        ("10.0.0.0/8,localhost", "10.0.0.1", 5432, false),
    ] {
        let outcome = connect(&allowing(hosts), host, port);
        assert_eq!(outcome.is_ok(), is_allowed, "{hosts}: {host}:{port}");
        if let Err(failure) = outcome {
            assert!(failure.message.contains("tcp://"), "{}", failure.message);
        }
    }
    let node = allowing("tcp://db.test:443");
    for url in ["https://db.test", "wss://db.test", "http://db.test:443"] {
        refusal(&node, url);
    }
    for (hosts, is_allowed) in [
        (&["tcp://db.test:443"][..], true),
        (&["db.test", "public"], false),
        (&[], false),
    ] {
        let narrowed = node.narrowed(&listed(hosts)).expect("a valid list");
        assert_eq!(connect(&narrowed, "db.test", 443).is_ok(), is_allowed);
    }
}

#[test]
fn a_tcp_host_name_is_bounded_in_its_encoded_form() {
    assert!(Destination::tcp(&"ü.".repeat(20), 1).is_some());
    assert!(Destination::tcp(&"ü.".repeat(80), 1).is_none());
}

#[test]
fn allows_url_with_matching_host() {
    let table = [
        ("", "https://example.com", false),
        ("example.com", "https://example.com", true),
        ("example.com", "http://example.com:8080/x", true),
        ("example.com", "https://EXAMPLE.com./", true),
        ("example.com", "https://api.example.com", false),
        ("example.com", "https://example.com.evil.test", false),
        ("example.com", "https://evilexample.com", false),
        ("example.com", "https://example.com@evil.test", false),
        ("example.com:443", "https://example.com", true),
        ("example.com:443", "wss://example.com", true),
        ("example.com:443", "http://example.com", false),
        ("*.example.com", "https://a.b.example.com", true),
        ("*.example.com", "https://example.com", false),
        ("*.example.com", "https://evilexample.com", false),
        ("bücher.example", "https://xn--bcher-kva.example", true),
        ("public", "https://example.com", true),
        ("public:443", "http://example.com", false),
        ("public", "https://1.1.1.1", true),
        ("public", "https://[2606:4700::1111]", true),
        ("public", "http://localhost", true),
        ("public", "http://127.0.0.1", false),
        ("public", "http://127.1", false),
        ("public", "http://0177.0.0.1", false),
        ("public", "http://0x7f.1", false),
        ("public", "http://2130706433", false),
        ("public", "http://169.254.169.254/latest", false),
        ("public", "http://[::1]", false),
        ("public", "http://[::ffff:10.0.0.1]", false),
        ("public", "http://[64:ff9b::10.0.0.1]", false),
        ("public", "http://[2002:a00:1::]", false),
        (
            "public",
            "http://[2001:0:4136:e378:8000:63bf:f5ff:fffe]",
            false,
        ),
        ("example.com", "https://1.1.1.1", false),
        ("1.1.1.1", "https://1.1.1.1", true),
        ("1.1.1.1", "https://1.1.1.2", false),
        ("127.0.0.1:8080", "http://127.0.0.1:8080", true),
        ("127.0.0.1:8080", "http://127.0.0.1:8081", false),
        ("10.0.0.0/8", "http://10.1.2.3", true),
        ("10.0.0.0/8", "http://[::ffff:10.1.2.3]", true),
        ("10.0.0.0/8", "http://[64:ff9b::10.1.2.3]", true),
        ("10.0.0.0/8", "http://11.1.2.3", false),
        ("10.0.0.0/8", "http://intranet", false),
        ("::ffff:10.0.0.1", "http://10.0.0.1", true),
        ("2000::/3", "http://[2606:4700::1111]", true),
        ("2000::/3", "http://[2002:a00:1::]", false),
        ("::/0", "http://[::ffff:10.0.0.1]", false),
        ("2002:a00::/32", "http://[2002:a00:1::]", true),
        ("localhost", "http://localhost:11434", true),
        ("localhost", "http://127.0.0.1:11434", false),
        ("localhost", "http://app.localhost", false),
    ];
    for (hosts, url, is_allowed) in table {
        let verdict = ask(&allowing(hosts), "GET", url);
        assert_eq!(verdict.is_ok(), is_allowed, "{hosts}: {url}: {verdict:?}");
    }
}

#[test]
fn checks_resolved_addresses() {
    let table = [
        ("example.com", "example.com", "1.1.1.1", true),
        ("example.com", "example.com", "10.0.0.1", false),
        ("example.com", "example.com", "127.0.0.1", false),
        ("example.com", "example.com", "169.254.169.254", false),
        ("example.com", "example.com", "::ffff:10.0.0.1", false),
        ("example.com", "example.com", "64:ff9b::a00:1", false),
        ("example.com", "example.com", "fd00::1", false),
        ("example.com,10.0.0.0/8", "example.com", "10.0.0.1", true),
        (
            "example.com,10.0.0.0/8",
            "example.com",
            "::ffff:10.0.0.1",
            true,
        ),
        (
            "example.com,10.0.0.0/8",
            "example.com",
            "192.168.0.1",
            false,
        ),
        (
            "example.com,10.0.0.0/8:81",
            "example.com",
            "10.0.0.1",
            false,
        ),
        ("public", "example.com", "1.1.1.1", true),
        ("public", "example.com", "192.168.0.1", false),
        ("public", "localhost", "127.0.0.1", false),
        ("public,192.168.0.1", "example.com", "192.168.0.1", true),
        ("localhost", "localhost", "127.0.0.1", true),
        ("localhost", "localhost", "127.8.8.8", true),
        ("localhost", "localhost", "::1", true),
        ("localhost", "localhost", "::ffff:127.0.0.1", true),
        ("localhost", "localhost", "10.0.0.1", false),
        ("localhost", "localhost", "1.1.1.1", false),
        ("*.localhost", "app.localhost", "127.0.0.1", true),
        ("*.example.com", "a.example.com", "127.0.0.1", false),
    ];
    for (hosts, name, led_to, is_allowed) in table {
        let permit = ask(&allowing(hosts), "GET", &format!("http://{name}"))
            .expect("a rule allows the request");
        let verdict = permit.check(address(led_to));
        assert_eq!(
            verdict.is_ok(),
            is_allowed,
            "{hosts}: {name} → {led_to}: {verdict:?}"
        );
    }
}

#[test]
fn only_private_hosts_may_resolve_to_any_address() {
    let private = NetRule {
        private: true,
        ..rule(&["db.corp", "*.lan"])
    };
    let policy = policy(&[private, rule(&["public"])]);
    for (name, is_allowed) in [("db.corp", true), ("a.lan", true), ("else.corp", false)] {
        let permit =
            ask(&policy, "GET", &format!("http://{name}")).expect("`public` matches every name");
        assert_eq!(
            permit.check(address("10.0.0.1")).is_ok(),
            is_allowed,
            "{name}"
        );
        assert!(permit.check(address("1.1.1.1")).is_ok());
    }
    // `private` applies only to names. An address must be listed explicitly.
    assert!(ask(&policy, "GET", "http://10.0.0.1").is_err());
}

#[test]
fn a_rule_may_have_methods_and_paths() {
    let read = NetRule {
        name: "read".to_owned(),
        methods: vec!["GET".to_owned()],
        ..rule(&["api.test"])
    };
    let write = NetRule {
        name: "write".to_owned(),
        methods: vec!["POST".to_owned(), "WEBSOCKET".to_owned()],
        paths: vec!["/v1/chat".to_owned()],
        ..rule(&["api.test"])
    };
    let policy = policy(&[read, write]);
    let table = [
        ("GET", "https://api.test/v1/chat", Some("read")),
        ("POST", "https://api.test/v1/chat?x=/v2", Some("write")),
        ("POST", "https://api.test/v1/chat/1", Some("write")),
        ("POST", "https://api.test/v1/../v2", None),
        ("POST", "https://api.test/v1/chat/..%2f..%2fv2", None),
        ("WEBSOCKET", "wss://api.test/v1/chat", Some("write")),
        ("DELETE", "https://api.test/v1/chat", None),
        ("get", "https://api.test/", None),
    ];
    for (method, url, name) in table {
        let permit = ask(&policy, method, url).ok();
        assert_eq!(permit.as_ref().map(|it| &*it.rule), name, "{method} {url}");
    }
    let error =
        ask(&policy, "DELETE", "https://api.test/v1/chat").expect_err("no rule allows the request");
    assert!(error.message.contains("DELETE"), "{error}");
    assert!(error.message.contains("[net.read], [net.write]"), "{error}");
}

/// A connection allowed for one request must not be reused by a request that may not reach its address.
#[test]
fn permits_differ_by_allowed_addresses() {
    let network = NetRule {
        methods: vec!["POST".to_owned()],
        ..rule(&["10.0.0.0/8"])
    };
    let policy = policy(&[rule(&["db.corp"]), network]);
    let [get, head, post] = ["GET", "HEAD", "POST"]
        .map(|method| ask(&policy, method, "http://db.corp/x").expect("a rule allows the request"));
    assert!(post.check(address("10.0.0.1")).is_ok());
    assert!(get.check(address("10.0.0.1")).is_err());
    assert_ne!(get, post);
    assert_eq!(get, head);
}

#[test]
fn denial_suggests_working_flag() {
    let nothing = Policy::default();
    let table = [
        ("https://api.example.com/x", "api.example.com"),
        ("http://api.example.com:8080", "api.example.com:8080"),
        ("http://localhost:11434", "localhost:11434"),
        ("http://127.0.0.1:81", "127.0.0.1:81"),
        ("http://10.0.0.5", "10.0.0.5"),
        ("http://[::1]:81", "[::1]:81"),
        ("http://[fd00::1]", "fd00::1"),
        ("http://[::ffff:10.0.0.5]", "10.0.0.5"),
        ("http://[64:ff9b::10.0.0.5]", "64:ff9b::a00:5"),
        ("http://[2002:a00:1::]", "2002:a00:1::"),
        ("http://[64:ff9b:1:a00:0:100::]", "64:ff9b:1:a00:0:100::"),
    ];
    for (url, hosts) in table {
        let message = refusal(&nothing, url);
        let remedy = format!(": start the server with --allow-net {hosts}");
        assert!(message.ends_with(&remedy), "{message}");
        let permit = ask(&allowing(hosts), "GET", url).expect("now it is allowed");
        if let Some(address) = permit.to.address() {
            assert_eq!(permit.check(address), Ok(()));
        }
    }
    assert_eq!(
        refusal(&nothing, "https://api.example.com"),
        "code may not reach api.example.com: start the server with --allow-net api.example.com"
    );
    assert_eq!(
        refusal(&allowing("public"), "http://10.0.0.5"),
        "code may not reach 10.0.0.5, a private address: start the server with --allow-net 10.0.0.5"
    );
    // When another port is already allowed, the suggestion must include the default port.
    let message = refusal(&allowing("example.com:8443"), "https://example.com");
    assert!(
        message.ends_with("--allow-net example.com:443"),
        "{message}"
    );

    let permit =
        ask(&allowing("db.corp"), "GET", "http://db.corp").expect("a rule allows the request");
    let error = permit.check(address("10.0.0.5")).expect_err("private");
    assert_eq!(
        (error.code, error.host.as_deref()),
        (FailureCode::NetworkDenied, Some("db.corp"))
    );
    assert!(error.message.contains("private = true"), "{error}");
    assert!(!error.message.contains("10.0.0.5"), "{error}");
    let permit =
        ask(&allowing("public"), "GET", "http://localhost").expect("`public` matches every name");
    let error = permit.check(address("127.0.0.1")).expect_err("loopback");
    assert!(error.message.ends_with("--allow-net localhost"), "{error}");
}

#[test]
fn proxy_requires_named_host() {
    let by_proxy = |hosts: &str, url: &str| {
        let permit = ask(&allowing(hosts), "GET", url).expect("a rule allows the request");
        permit.check_proxy().map_err(|error| error.message)
    };
    assert_eq!(by_proxy("example.com", "https://example.com"), Ok(()));
    assert_eq!(
        by_proxy("*.example.com,public", "https://a.example.com"),
        Ok(())
    );
    assert_eq!(by_proxy("public", "https://1.1.1.1"), Ok(()));
    let error = by_proxy("public", "https://example.com").expect_err("no rule names the host");
    assert!(
        error.contains("`public`") && error.ends_with("--allow-net example.com"),
        "{error}"
    );
    let error = by_proxy("localhost", "http://localhost:81")
        .expect_err("localhost would be the proxy itself");
    assert!(error.ends_with("NO_PROXY=localhost"), "{error}");
    let restrictions = allowing("example.com")
        .narrowed(&listed(&["public"]))
        .expect("a list");
    let permit = ask(&restrictions, "GET", "https://example.com")
        .expect("the node and the session allow the request");
    assert!(permit.check_proxy().is_err());
}

#[test]
fn session_can_only_narrow_policy() {
    let private = NetRule {
        private: true,
        ..rule(&["db.corp"])
    };
    let node = policy(&[
        private,
        rule(&["api.test", "*.example.com:443", "10.0.0.0/8"]),
    ]);
    let table: &[(&[&str], &str, bool)] = &[
        (&[], "https://api.test", false),
        (&["api.test"], "https://api.test", true),
        (&["api.test"], "https://a.example.com", false),
        (&["a.example.com"], "https://a.example.com", true),
        (&["a.example.com"], "https://b.example.com", false),
        (&["a.example.com"], "http://a.example.com", false),
        (&["public"], "https://api.test", true),
        (&["public"], "https://other.test", false),
        (&["other.test"], "https://other.test", false),
        (&["10.0.0.0/16"], "http://10.0.0.1", true),
        (&["10.0.0.0/16"], "http://10.1.0.1", false),
        (&["0.0.0.0/0"], "http://192.168.0.1", false),
    ];
    for (hosts, url, is_allowed) in table {
        let restrictions = node.narrowed(&listed(hosts)).expect("a list");
        assert_eq!(
            ask(&restrictions, "GET", url).is_ok(),
            *is_allowed,
            "{hosts:?} {url}"
        );
    }
    // The node decides which names may have private addresses. A session that lists the name inherits that.
    for (hosts, is_allowed) in [("db.corp", true), ("public", false)] {
        let restrictions = node.narrowed(&listed(&[hosts])).expect("a list");
        let permit = ask(&restrictions, "GET", "http://db.corp")
            .expect("the node and the session allow the request");
        assert_eq!(
            permit.check(address("192.168.0.1")).is_ok(),
            is_allowed,
            "{hosts}"
        );
    }
    // Narrowing twice gives the intersection of both lists.
    let restrictions = node.narrowed(&listed(&["api.test"])).expect("a list");
    let least = restrictions
        .narrowed(&listed(&["api.test", "a.example.com"]))
        .expect("a list");
    assert!(ask(&least, "GET", "https://api.test").is_ok());
    let message = refusal(&least, "https://a.example.com");
    assert!(message.contains("`allow_net` of this session"), "{message}");
}

#[test]
fn validates_request_host_list() {
    let node = Policy::default();
    let error = node
        .narrowed(&listed(&["ok.test", "https://x/y"]))
        .expect_err("a URL");
    assert!(matches!(error, PolicyError::Url { .. }));
    let many = vec!["a.test".to_owned(); LISTED_MAX + 1];
    let error = node.narrowed(&many).expect_err("too many");
    assert!(matches!(
        error,
        PolicyError::TooMany {
            max: LISTED_MAX,
            ..
        }
    ));
}

#[test]
fn equivalent_rules_have_same_fingerprint() {
    let of = |rules: &[NetRule]| policy(rules).fingerprint();
    let both = of(&[rule(&["a.test", "b.test"])]);
    assert_eq!(both.len(), 12);
    let other_name = NetRule {
        name: "another".to_owned(),
        ..rule(&["b.test"])
    };
    assert_eq!(
        both,
        of(&[other_name, rule(&["a.test"]), rule(&["a.test"])])
    );
    let differ = [
        rule(&["a.test"]),
        rule(&["a.test", "b.test:443"]),
        NetRule {
            private: true,
            ..rule(&["a.test", "b.test"])
        },
        NetRule {
            methods: vec!["GET".to_owned()],
            ..rule(&["a.test", "b.test"])
        },
        NetRule {
            paths: vec!["/x".to_owned()],
            ..rule(&["a.test", "b.test"])
        },
    ];
    for rule in &differ {
        assert_ne!(both, of(std::slice::from_ref(rule)), "{rule:?}");
    }

    let with_secret = |value: &str, host: &str| {
        let secret = SecretConfig {
            name: "TOKEN".to_owned(),
            source: SecretSource::Value(value.to_owned().into()),
            hosts: vec![host.parse().expect(host)],
            places: Vec::new(),
            aws4_key_id: None,
            is_hmac_key: false,
            is_login: false,
        };
        let secrets = vec![secret];
        let config = NetConfig {
            secrets,
            ..NetConfig::default()
        };
        Policy::new(&config).fingerprint()
    };
    assert_eq!(with_secret("one", "a.test"), with_secret("two", "a.test"));
    assert_ne!(with_secret("one", "a.test"), with_secret("one", "b.test"));
    assert_ne!(
        with_secret("one", "a.test"),
        Policy::default().fingerprint()
    );
}
