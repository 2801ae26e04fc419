//! The parts of `/etc` that git, Java and Maven need. The host's own settings can hold credentials, and stay hidden.

use std::path::{Path, PathBuf};

use common::config::CommandsConfig;

/// Git refuses to commit without an identity. A repository's or the user's configuration overrides this one.
const GIT_CONFIG: &str = "[user]\n\tname = user\n\temail = user@localhost\n";
/// Red Hat has the deepest layout: `/etc/java/NAME/VERSION/conf/management`.
const JAVA_DEPTH_MAX: u32 = 4;

/// Generated settings, as pairs of a path and the contents.
pub(super) fn tool_settings(config: &CommandsConfig) -> Vec<(&'static str, String)> {
    let mut git_config = GIT_CONFIG.to_owned();
    if !config.mounts.is_empty() {
        let path = super::mount_guard::GIT_CONFIG_PATH;
        git_config += &format!("[includeIf \"gitdir:/mnt/\"]\n\tpath = {path}\n");
    }
    let mut files = vec![("/etc/gitconfig", git_config)];
    if !config.allow_net.is_empty() {
        // Maven ignores the proxy variables.
        let port = super::proxy::PORT;
        let proxies = ["http", "https"].map(|protocol| {
            format!(
                "<proxy><id>{protocol}</id><protocol>{protocol}</protocol><host>127.0.0.1</host><port>{port}</port>\
                 <nonProxyHosts>localhost|127.0.0.1</nonProxyHosts></proxy>"
            )
        });
        let settings = format!(
            "<settings><proxies>{}</proxies></settings>\n",
            proxies.concat()
        );
        files.push(("/etc/maven/settings.xml", settings));
        files.push((
            "/.yarnrc.yml",
            super::package_managers::yarn_proxy_settings(),
        ));
    }
    files
}

/// The directories to which the links of the distribution's JDKs lead.
pub(super) fn java_directories() -> Vec<PathBuf> {
    let mut directories = subdirectories(Path::new("/etc"));
    directories.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name == "java" || (name.starts_with("java") && name.ends_with("-openjdk"))
    });
    directories
}

/// The directories in a JDK's configuration that hold the passwords for remote management.
pub(super) fn java_secrets(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut level = vec![directory.to_owned()];
    for _ in 0..JAVA_DEPTH_MAX {
        level = level.iter().flat_map(|path| subdirectories(path)).collect();
        found.extend(level.extract_if(.., |path| path.ends_with("management")));
    }
    found
}

/// The directories in `parent`, in order and without symbolic links. An unreadable directory has none.
pub(super) fn subdirectories(parent: &Path) -> Vec<PathBuf> {
    let entries = parent.read_dir().into_iter().flatten().flatten();
    let mut paths: Vec<_> = entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
        .collect();
    paths.sort();
    paths
}
