//! A node's *profile*: a hash of everything that decides what its runs can do.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt::Debug;
use std::path::Path;

use common::config::{Config, StateConfig};
use sha2::{Digest as _, Sha256};

/// Computes the profile. It lists the projects directory, so it may block.
///
/// The hash covers the version, so the `Debug` forms need not be stable. It covers no credentials and no capacities.
pub(super) fn of(config: &Config) -> u64 {
    let mut hash = Sha256::new();
    let mut add = |part: &dyn Debug| hash.update(format!("{part:?}\n"));
    add(&(
        env!("CARGO_PKG_VERSION"),
        std::env::consts::ARCH,
        &config.engine_file,
    ));
    add(&(config.sandbox, config.sessions.off, &config.access.quotas));
    add(&(
        config.run.limits,
        config.run.code_bytes_max,
        &config.run.workspace,
    ));
    add(&StateConfig {
        verify: false,
        ..config.state
    });
    add(&config.run.workspace.projects_directory().map(project_names));
    add(&(&config.net.rules, &config.net.ca_file, config.net.limits));
    for secret in &config.net.secrets {
        add(&(&secret.name, &secret.hosts, &secret.places, secret.is_login));
        if secret.is_hmac_key {
            add(&"hmac");
        }
    }
    let tools = &config.tools;
    add(&(&tools.safe, &tools.approve, &tools.approvers, tools.limits));
    for server in &tools.servers {
        add(&(&server.name, server.sharing, &server.roles, &server.owners));
        add(&(&server.include_tools, &server.exclude_tools));
    }
    if let Some(packages) = &config.packages {
        add(&(&packages.allowed, &packages.registry, &packages.scopes));
    }
    add(&config
        .run
        .python
        .as_ref()
        .map(|python| (&python.packages, config.run.python_memory_mb)));
    if let Some(commands) = &config.commands {
        add(&(
            &commands.roles,
            &commands.read_only_paths,
            &commands.env,
            &commands.mounts,
        ));
        add(&(
            &commands.allow_net,
            &commands.caches,
            commands.limits,
            commands.timeout,
            commands.timeout_max,
        ));
    }
    hash.finalize()
        .iter()
        .take(8)
        .fold(0, |profile, byte| (profile << 8) | u64::from(*byte))
}

fn project_names(directory: &Path) -> BTreeSet<OsString> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name());
    names
        .filter(|name| !name.as_encoded_bytes().starts_with(b"."))
        .collect()
}

#[cfg(test)]
mod tests {
    use common::config::{Machine, Settings};

    use super::*;

    #[test]
    fn profile_covers_rules_and_resources_but_not_capacity() {
        let directory = tempfile::tempdir().unwrap();
        let profile = |text: &str| {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), text).unwrap();
            of(&Config::new(Settings::from_file(file.path()).unwrap(), &Machine::read()).unwrap())
        };
        assert_eq!(profile(""), profile("runs-max = 1\nqueue-max = 3"));
        let projects = format!("projects-path = '{}'", directory.path().display());
        let mount = format!("mount = ['data={}']", directory.path().display());
        let files = [
            "",
            "stateless = true",
            "timeout-secs = 7",
            "allow-commands = true",
            "python = true",
            "allow-packages = ['zod']",
            "[net.a]\nhosts = ['a.example']",
            "[net.a]\nhosts = ['a.example']\napprove = true",
            "[net.a]\nhosts = ['a.example']\n[secrets.KEY]\nvalue = '0123456789abcdef'\nhosts = ['a.example']",
            "[mcp_servers.a]\ncommand = 'true'",
            "[mcp_servers.a]\ncommand = 'true'\n[tools]\napprove = ['a.*']",
            "[quotas.ada]\nruns = 1",
            mount.as_str(),
            projects.as_str(),
        ];
        let profiles = BTreeSet::from(files.map(profile));
        assert_eq!(profiles.len(), files.len());
        std::fs::create_dir(directory.path().join("shop")).unwrap();
        assert!(!profiles.contains(&profile(&projects)));
    }
}
