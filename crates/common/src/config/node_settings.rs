//! Digests of the settings that grant access or require approval, and that apply to a whole node.
//!
//! Tasks store these digests, so a later release must compute the same ones. Each is therefore made from chosen fields,
//! not from a `Debug` form. Limits and timeouts are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::{
    Approver, CommandsConfig, Config, NetRule, ProviderConfig, SafeTools, SandboxMode,
    SecretConfig, SecretSource, ServerConfig, ServerTransport, Template,
};
use crate::util::hex;

const DIGEST_BYTES: usize = 8;

/// A digest for each setting that is in use, by the name that users know it by.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeSettings(BTreeMap<String, String>);

impl NodeSettings {
    /// Shell commands, with their mounts and hosts.
    pub const COMMANDS: &str = "--allow-commands and [commands]";
    /// The secrets that code can use.
    pub const SECRETS: &str = "[secrets]";
    /// What needs approval, and who gives it.
    pub const APPROVALS: &str = "approval rules";
    /// The credentials and scopes of npm registries.
    pub const NPMRC: &str = "--npmrc and registry credentials";
    /// The directory from which agents copy projects.
    pub const PROJECTS: &str = "the mount `projects`";
    /// The model providers, and the directories that agents may read.
    pub const AGENTS: &str = "[agents] and [models]";
    /// The sandbox mode.
    pub const SANDBOX: &str = "--sandbox";

    /// The name of an MCP server's entry.
    pub fn server(name: &str) -> String {
        format!("the MCP server `{name}`")
    }

    pub(super) fn of(config: &Config) -> Self {
        let mut settings = Self::default();
        for server in &config.tools.servers {
            settings.add(
                &Self::server(&server.name),
                describe_server(server, &config.net.secrets),
            );
        }
        settings.add(
            Self::COMMANDS,
            config.commands.as_ref().map(describe_commands),
        );
        settings.add(
            Self::SECRETS,
            Value::from_iter(config.net.secrets.iter().map(describe_secret)),
        );
        settings.add(Self::APPROVALS, describe_approvals(config));
        settings.add(
            Self::NPMRC,
            config
                .packages
                .as_ref()
                .and_then(|packages| packages.private_sources()),
        );
        settings.add(
            Self::PROJECTS,
            config
                .run
                .workspace
                .projects_directory()
                .map(canonical_path),
        );
        settings.add(Self::AGENTS, describe_agents(config));
        settings.add(
            Self::SANDBOX,
            (config.sandbox != SandboxMode::Auto).then(|| config.sandbox.as_str()),
        );
        settings.add(
            "--net-ca",
            config.net.ca_file.as_deref().map(canonical_path),
        );
        settings.add("--preload", sorted(&config.sessions.templates.preload));
        let safe_tools = match &config.tools.safe {
            SafeTools::Hinted => json!("hints"),
            SafeTools::Listed(patterns) => sorted(patterns),
        };
        settings.add("`safe` in [tools]", safe_tools);
        settings
    }

    /// Null and the empty array stand for a setting that is not in use.
    fn add(&mut self, name: &str, description: impl Into<Value>) {
        let description = description.into();
        if !description.is_null() && description != json!([]) {
            let digest = Sha256::digest(description.to_string());
            self.0
                .insert(name.to_owned(), hex::encode(&digest[..DIGEST_BYTES]));
        }
    }

    /// Whether a setting is in use.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// Whether both use a setting, with the same value.
    pub fn shares(&self, other: &Self, name: &str) -> bool {
        self.has(name) && self.0.get(name) == other.0.get(name)
    }

    /// The names of the settings in which `node` differs from these, which are a client's.
    pub fn conflicts(&self, node: &Self) -> Vec<String> {
        // A client without registry credentials downloads without the node's.
        let of_node = node.0.keys().filter(|name| *name != Self::NPMRC);
        let names: BTreeSet<_> = self.0.keys().chain(of_node).collect();
        names
            .into_iter()
            .filter(|name| !self.shares(node, name))
            .cloned()
            .collect()
    }
}

/// A form of a path that does not depend on the working directory.
pub(super) fn canonical_path(path: &Path) -> String {
    let resolved = path.canonicalize().or_else(|_| std::path::absolute(path));
    resolved.as_deref().unwrap_or(path).display().to_string()
}

fn sorted(items: impl IntoIterator<Item: ToString>) -> Value {
    let texts: BTreeSet<_> = items.into_iter().map(|item| item.to_string()).collect();
    json!(texts)
}

fn describe_secret(secret: &SecretConfig) -> Value {
    let source = match &secret.source {
        SecretSource::Env(name) => json!(std::env::var(name).ok()),
        SecretSource::File(path) => json!([canonical_path(path)]),
        SecretSource::Value(value) => json!(value.reveal()),
    };
    // Tasks store the digest, so the description of other secrets must not change.
    if secret.is_login {
        return json!([secret.name, source, "login"]);
    }
    if secret.is_hmac_key {
        return json!([secret.name, source, "hmac"]);
    }
    json!([
        secret.name,
        source,
        sorted(&secret.hosts),
        secret.places,
        secret.aws4_key_id
    ])
}

fn describe_server(server: &ServerConfig, secrets: &[SecretConfig]) -> Value {
    let text = |template: &Template| {
        let rendered = template.render(|name| {
            let secret = secrets.iter().find(|secret| secret.name == name);
            json!(secret.map(describe_secret)).to_string().into()
        });
        json!(rendered.reveal())
    };
    let pairs = |pairs: &[(String, Template)]| {
        Value::from_iter(pairs.iter().map(|(name, value)| json!([name, text(value)])))
    };
    let transport = match &server.transport {
        ServerTransport::Stdio(stdio) => {
            // Many servers act on their working directory, which is the node's unless the entry sets one.
            let directory = stdio.cwd.as_deref().unwrap_or(Path::new("."));
            let directory = (!stdio.is_cwd_private).then(|| canonical_path(directory));
            let args = Value::from_iter(stdio.args.iter().map(text));
            let roots = Value::from_iter(stdio.roots.iter().map(text));
            json!([stdio.command, args, pairs(&stdio.env), directory, roots])
        }
        ServerTransport::Http(http) => {
            let oauth = http
                .oauth
                .as_ref()
                .map(|oauth| json!([oauth.client_id, oauth.issuer, sorted(&oauth.scopes)]));
            json!([text(&http.url), pairs(&http.headers), oauth])
        }
    };
    json!([
        transport,
        server.sharing.as_str(),
        server.roles,
        server.owners,
        server.include_tools,
        server.exclude_tools
    ])
}

fn describe_commands(commands: &CommandsConfig) -> Value {
    let mounts = commands.mounts.iter().map(|mount| {
        let directory = canonical_path(&mount.directory);
        // Tasks store the digest, so the description of other mounts must not change.
        match mount.allowed.is_empty() {
            true => json!([mount.name, directory, mount.is_writable]),
            false => json!([mount.name, directory, mount.is_writable, mount.allowed]),
        }
    });
    let paths = commands.read_only_paths.iter().map(|path| path.display());
    json!([
        sorted(mounts),
        sorted(paths),
        sorted(&commands.allow_net),
        commands.env,
        commands.roles,
        commands.user_id,
        commands.group_id
    ])
}

fn describe_approvals(config: &Config) -> Option<Value> {
    let tools = &config.tools;
    let describe_rule = |rule: &NetRule| {
        json!([
            sorted(&rule.hosts),
            sorted(&rule.methods),
            sorted(&rule.paths)
        ])
    };
    let rules: Vec<_> = config
        .net
        .rules
        .iter()
        .filter(|rule| rule.approve)
        .map(describe_rule)
        .collect();
    if rules.is_empty() && tools.approve.is_empty() {
        return None;
    }
    let approvers = tools.approvers.iter().map(|approver| match approver {
        Approver::Role(role) => format!("role:{}", role.as_str()),
        Approver::Owner(owner) => format!("owner:{owner}"),
        Approver::Principal(name) => name.clone(),
    });
    Some(json!([
        sorted(rules),
        sorted(&tools.approve),
        sorted(approvers),
        tools.approve_in_client
    ]))
}

fn describe_agents(config: &Config) -> Value {
    let models = &config.models;
    let providers = [
        &models.anthropic,
        &models.gemini,
        &models.openai,
        &models.chat,
    ];
    let describe_provider = |(index, provider): (usize, &ProviderConfig)| {
        let headers: Vec<_> = provider
            .headers
            .iter()
            .map(|(name, value)| (name, value.reveal()))
            .collect();
        let is_set =
            provider.base_url.is_some() || provider.key_env.is_some() || !headers.is_empty();
        is_set.then(|| json!([index, provider.base_url, provider.key_env, headers]))
    };
    let directories = config
        .agents
        .git_directories
        .iter()
        .map(|path| json!(canonical_path(path)));
    providers
        .into_iter()
        .enumerate()
        .filter_map(describe_provider)
        .chain(directories)
        .collect()
}
