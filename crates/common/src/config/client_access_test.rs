use super::*;
use crate::config::Machine;

fn config(text: &str) -> Config {
    Config::new(toml::from_str(text).unwrap(), &Machine::read()).unwrap()
}

fn conflicts(client: &str, node: &str) -> Vec<String> {
    config(client)
        .client_access
        .node_settings
        .conflicts(&config(node).client_access.node_settings)
}

const EVERYTHING: &str = r#"
mount = ["data=/usr:rw"]
projects-path = "/etc"
allow-net = ["b.example"]
preload = ["zod"]
npm-registry = "https://user:hunter2@registry.example/"
allow-commands = true
sandbox = "require"
net-ca = "/ca.pem"
commands = { mounts = ["data"], allow-net = ["c.example"] }
net.pay = { hosts = ["a.example"], methods = ["POST"], approve = true }
net.shop = { hosts = ["shop.example"], idempotency = { for = "24h" }, unknown = "reject" }
secrets.KEY = { value = "hunter2-0123456789", hosts = ["a.example"], in = ["query"] }
mcp_servers.local = { command = "true", args = ["${secret:KEY}"], cwd = "/" }
mcp_servers.remote = { url = "https://d.example/mcp", headers = { Authorization = "hunter2" } }
tools = { approve = ["local.*"], safe = "hints" }
models.chat.base-url = "https://e.example/"
"#;

#[test]
fn stored_form_is_stable_and_holds_no_credentials() {
    let access = config(EVERYTHING).client_access;
    let json = serde_json::to_string(&*access).unwrap();
    assert!(!json.contains("hunter2"), "{json}");
    let stored: ClientAccess =
        serde_json::from_str(include_str!("client_access_golden.json")).unwrap();
    assert_eq!(stored, *access, "{json}");
}

#[test]
fn mounts_hosts_and_packages_replace_those_of_the_node() {
    let client = config(
        "mount = ['data=/etc']\nallow-packages = ['yaml']\nnpm-registry = 'https://other.example/'\n\
         net.own = { hosts = ['own.example'], methods = ['GET'] }",
    );
    for node in ["", EVERYTHING] {
        let applied = config(node).for_client(&client.client_access).unwrap();
        assert_eq!(applied.run.workspace.mounts, client.run.workspace.mounts);
        assert_eq!(applied.net.rules, client.net.rules);
        assert_eq!(applied.packages, client.packages);
        assert!(applied.commands.is_none() && applied.tools.servers.is_empty());
    }
    let node = config(EVERYTHING);
    let same = node.for_client(&node.client_access).unwrap();
    assert_eq!(
        (same.packages, same.commands, same.tools),
        (node.packages, node.commands, node.tools)
    );
}

#[test]
fn every_change_of_a_node_setting_is_a_conflict() {
    for (from, to, name) in [
        ("/usr:rw", "/usr", NodeSettings::COMMANDS),
        ("c.example", "x.example", NodeSettings::COMMANDS),
        ("/etc", "/var", NodeSettings::PROJECTS),
        ("user:hunter2", "user:other", NodeSettings::NPMRC),
        ("require", "off", NodeSettings::SANDBOX),
        ("POST", "PUT", NodeSettings::APPROVALS),
        (
            "safe =",
            "approve-in-client = true, safe =",
            NodeSettings::APPROVALS,
        ),
        ("0123456789", "9876543210", NodeSettings::SECRETS),
        ("0123456789", "9876543210", "the MCP server `local`"),
        ("cwd = \"/\"", "cwd = \"/usr\"", "the MCP server `local`"),
        ("\"hunter2\"", "\"other\"", "the MCP server `remote`"),
        ("//e.example", "//x.example", NodeSettings::AGENTS),
        ("zod", "yaml", "--preload"),
    ] {
        let found = conflicts(&EVERYTHING.replace(from, to), EVERYTHING);
        assert!(found.contains(&name.to_owned()), "{from}: {found:?}");
    }
}

#[test]
fn limits_and_languages_are_not_access() {
    assert!(
        config("timeout-secs = 5\npython = true\nmcp-replies = 'text'")
            .client_access
            .is_empty()
    );
    assert!(
        conflicts(
            "allow-commands = true\ncommands.timeout-secs = 5",
            "allow-commands = true"
        )
        .is_empty()
    );
}
