//! Tests that node names and addresses are validated at startup, and that each error says how to fix it.

use std::path::Path;

use clap::Parser as _;

use super::*;

#[derive(clap::Parser)]
struct Flags {
    #[command(flatten)]
    settings: Settings,
}

fn read(line: &str) -> Result<ClusterConfig, String> {
    let words = ["mcp-v8"].into_iter().chain(line.split_whitespace());
    let flags = Flags::try_parse_from(words).map_err(|error| error.to_string())?;
    ClusterConfig::new(&flags.settings).map_err(|error| error.to_string())
}

#[test]
fn defaults_to_single_node_without_directory() {
    let config = read("").unwrap();
    assert_eq!((config.directory, config.listen), (None, None));
    assert!(config.peers.is_empty() && config.join.is_empty());
    assert_eq!(config.timings, RaftTimings::default());
}

#[test]
fn parses_three_peers() {
    let line = "--node-id n2 --cluster-addr 127.0.0.1:7002 --directory-path d \
                --peers n1=a:7001,n2=127.0.0.1:7002,n3=[::1]:7003";
    let config = read(line).unwrap();
    assert_eq!(config.directory.as_deref(), Some(Path::new("d")));
    let peers: Vec<_> = config.peers.iter().map(|peer| &peer.address[..]).collect();
    assert_eq!(peers, ["a:7001", "127.0.0.1:7002", "[::1]:7003"]);
}

#[test]
fn errors_include_remedy() {
    let node = "--node-id n1 --directory-path d";
    for (line, expected) in [
        (format!("{node} --peers n1"), "NAME=HOST:PORT"),
        (format!("{node} --peers n1=a"), "HOST:PORT"),
        (format!("{node} --peers n1=:1"), "HOST:PORT"),
        (format!("{node} --peers n1=a:0"), "HOST:PORT"),
        (format!("{node} --peers n1=a:1,n1=b:1"), "twice"),
        (format!("{node} --compute"), "--join"),
        (format!("{node} --compute --peers n1=a:1"), "never votes"),
        (
            format!("{node} --voters 1 --peers n1=a:1,n2=b:1"),
            "raise --voters",
        ),
        ("--voters 0".into(), "voters"),
        ("--remove-after-secs 0".into(), "remove-after-secs"),
        (format!("{node} --join b:1 --standby"), "--standby"),
        ("--directory-path d --join b:1".into(), "--node-id"),
        ("--node-id n1 --join b:1".into(), "--directory-path"),
        ("--node-id=-n1".into(), "-n1"),
        ("--heartbeat-ms 1".into(), "--heartbeat-ms"),
        ("--election-ms-min 100".into(), "--election-ms-min"),
        ("--node-lease-secs 1".into(), "--node-lease-secs"),
        ("--snapshot-log-bytes 1".into(), "snapshot-log-bytes"),
    ] {
        let error = read(&line).unwrap_err();
        assert!(error.contains(expected), "{line}: {error}");
    }
}
