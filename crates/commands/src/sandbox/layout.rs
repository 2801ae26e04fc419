//! The host paths that commands see, and the check that none of them exposes the node's data.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use common::config::CommandsConfig;
use supervisor::namespaces::INNER_ID;

use super::error::StartError;
use super::etc;
use super::types::ExtraMount;

/// The home directory.
pub(crate) const HOME: &str = "/home/user";

/// The system's programs, and the parts of `/etc` that they need. Missing entries are skipped. The rest of `/etc`
/// stays hidden, because it holds the host's configuration and credentials.
pub(super) const SYSTEM_PATHS: &[&str] = &[
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib32",
    "/lib64",
    "/etc/alternatives",
    "/etc/ld.so.cache",
    "/etc/os-release",
    "/etc/protocols",
    "/etc/services",
    "/etc/rpc",
    "/etc/mime.types",
    "/etc/ssl/certs",
    "/etc/ssl/cert.pem",
    "/etc/ssl/openssl.cnf",
    "/etc/ca-certificates/extracted",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/etc/pki/tls/cert.pem",
    "/etc/pki/java/cacerts",
    "/etc/crypto-policies/back-ends",
    "/etc/m2.conf",
    "/etc/maven/m2.conf",
    "/etc/maven/logging",
];

/// Symbolic links and their targets. Commands use UTC, like JavaScript.
const LINKS: [(&str, &str); 2] = [
    ("/etc/mtab", "/proc/self/mounts"),
    ("/etc/localtime", "/usr/share/zoneinfo/UTC"),
];

/// The kernel's views of the host. The sandbox has its own `/proc` and `/dev`, and no `/sys`.
const KERNEL_PATHS: [&str; 2] = ["/proc", "/sys"];

/// The names and addresses under which a command reaches its own servers. Other loopback addresses mean the node's host.
pub(super) const OWN_HOSTS: [&str; 6] = [
    "localhost",
    "127.0.0.1",
    "::1",
    "0.0.0.0",
    "sandbox",
    "ip6-localhost",
];

const HELP_TIMEOUT: Duration = Duration::from_secs(30);

/// The part of the file system that is the same for all commands.
#[derive(Debug)]
pub(super) struct Layout {
    /// Bubblewrap's options for the read-only paths.
    pub options: Vec<OsString>,
    /// The read-only directories that the node must open for bubblewrap, which cannot reach them.
    pub staged: Vec<ExtraMount>,
    /// The directories under `/mnt`.
    pub mounts: Vec<ExtraMount>,
}

impl Layout {
    /// Resolves all visible paths, so that a symbolic link that changes later cannot redirect them.
    pub fn new(config: &CommandsConfig, data_directory: &Path) -> Result<Self, StartError> {
        let private = PrivatePaths::new(config, data_directory);
        let mut options = Vec::<OsString>::new();
        for path in SYSTEM_PATHS.iter().map(Path::new) {
            if let Ok(target) = path.read_link() {
                // A link costs less than a mount, and exposes nothing.
                options.extend(["--symlink".into(), target.into(), path.into()]);
            } else if path.exists() {
                options.extend(["--ro-bind".into(), private.check(path)?.into(), path.into()]);
            }
        }
        for path in etc::java_directories() {
            let secrets = etc::java_secrets(&path);
            options.extend([
                "--ro-bind".into(),
                private.check(&path)?.into(),
                path.into(),
            ]);
            for secret in secrets {
                options.extend(["--tmpfs".into(), secret.clone().into()]);
                options.extend(["--remount-ro".into(), secret.into()]);
            }
        }
        for (path, target) in LINKS {
            let is_configured = config
                .read_only_paths
                .iter()
                .any(|visible| Path::new(path).starts_with(visible));
            if !is_configured {
                options.extend(["--symlink".into(), target.into(), path.into()]);
            }
        }
        let mut staged = Vec::new();
        for path in &config.read_only_paths {
            let host = private.check(path)?;
            if host.is_dir() && is_reachable_only_by_root(&host) {
                staged.push(ExtraMount {
                    host,
                    guest: path.to_string_lossy().into_owned(),
                    is_writable: false,
                });
            } else {
                options.extend(["--ro-bind".into(), host.into(), path.into()]);
            }
        }
        let mounts = config.mounts.iter().map(|mount| {
            Ok(ExtraMount {
                host: private.check(&mount.directory)?,
                guest: format!("/mnt/{}", mount.name),
                is_writable: mount.is_writable,
            })
        });
        let mounts = mounts.collect::<Result<_, StartError>>()?;
        Ok(Self {
            options,
            staged,
            mounts,
        })
    }
}

/// Whether `path` is beneath a directory such as `/root`.
fn is_reachable_only_by_root(path: &Path) -> bool {
    let mut parents = path.ancestors().skip(1).flat_map(Path::metadata);
    parents.any(|parent| parent.uid() == 0 && parent.mode() & 0o011 == 0)
}

/// The resolved paths that commands must not see, each with a description for the error.
struct PrivatePaths(Vec<(PathBuf, &'static str)>);

impl PrivatePaths {
    fn new(config: &CommandsConfig, data_directory: &Path) -> Self {
        let mut paths = vec![(resolve(data_directory), "the node's data directory")];
        // `-` means standard output.
        let files = config
            .private_paths
            .iter()
            .filter(|path| *path != Path::new("-"));
        paths.extend(files.map(|path| (resolve(path), "the node's secrets or stored data")));
        paths.extend(KERNEL_PATHS.map(|path| (path.into(), "the host's processes and devices")));
        Self(paths)
    }

    /// Returns the resolved `path`, unless it contains a private path or is inside one.
    fn check(&self, path: &Path) -> Result<PathBuf, StartError> {
        let resolved = path.canonicalize().map_err(|cause| StartError::Path {
            path: path.to_owned(),
            cause,
        })?;
        let overlaps =
            |private: &Path| private.starts_with(&resolved) || resolved.starts_with(private);
        match self.0.iter().find(|(private, _)| overlaps(private)) {
            None => Ok(resolved),
            Some((private, what)) => Err(StartError::Exposed {
                visible: path.to_owned(),
                private: private.clone(),
                what,
            }),
        }
    }
}

/// Resolves the longest part of `path` that exists. A backup directory, for example, is created later.
pub(super) fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolved = path.ancestors().find_map(|ancestor| {
        let rest = path.strip_prefix(ancestor).ok()?.components();
        Some(
            ancestor
                .canonicalize()
                .ok()?
                .components()
                .chain(rest)
                .collect(),
        )
    });
    resolved.unwrap_or(path)
}

/// Files that replace the host's, as pairs of a path and the contents.
pub(super) fn generated_files(tcp_ports: &super::TcpPorts) -> [(&'static str, String); 6] {
    let passwd = format!(
        "user:x:{INNER_ID}:{INNER_ID}::{HOME}:/bin/bash\nnobody:x:65534:65534::/:/bin/false\n"
    );
    let hosts = "127.0.0.1 localhost sandbox\n::1 ip6-localhost\n";
    [
        ("/etc/passwd", passwd),
        (
            "/etc/group",
            format!("user:x:{INNER_ID}:\nnogroup:x:65534:\n"),
        ),
        ("/etc/hosts", hosts.to_owned() + &tcp_ports.hosts_lines()),
        ("/etc/hostname", "sandbox\n".to_owned()),
        (
            "/etc/networks",
            "default 0.0.0.0\nloopback 127.0.0.0\nlink-local 169.254.0.0\n".to_owned(),
        ),
        ("/etc/shells", "/bin/sh\n/bin/bash\n".to_owned()),
    ]
}

/// Whether commands find a host's program on their `PATH`. Blocks.
pub fn has_program(config: &CommandsConfig, name: &str) -> bool {
    find_program(config, name).is_some()
}

pub(super) fn find_program(config: &CommandsConfig, name: &str) -> Option<PathBuf> {
    let is_visible = |path: &Path| {
        SYSTEM_PATHS.iter().any(|root| path.starts_with(root))
            || config
                .read_only_paths
                .iter()
                .any(|root| path.starts_with(root) || path.starts_with(resolve(root)))
    };
    let environment = base_environment(config);
    let mut candidates =
        std::env::split_paths(&environment["PATH"]).map(|directory| directory.join(name));
    candidates.find(|path| path.is_file() && is_visible(path) && is_visible(&resolve(path)))
}

/// The variables that every command starts with. None comes from the node's environment.
pub(super) fn base_environment(config: &CommandsConfig) -> BTreeMap<String, String> {
    let path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
    let mut variables = vec![
        ("PATH", path),
        ("HOME", HOME),
        ("USER", "user"),
        ("LANG", "C.UTF-8"),
        ("TERM", "dumb"),
        // Python would otherwise hold back what it prints to a pipe or a log, and lose it when it is killed.
        ("PYTHONUNBUFFERED", "1"),
        // A git that is installed outside `/usr/bin` would look elsewhere.
        ("GIT_CONFIG_SYSTEM", "/etc/gitconfig"),
        // The leak check needs `ptrace`, so every program built with AddressSanitizer would fail when it exits.
        ("LSAN_OPTIONS", "detect_leaks=0"),
    ];
    let proxy = format!("http://127.0.0.1:{}", super::proxy::PORT);
    // Node.js needs IPv6 addresses in brackets, which httpx rejects. Node.js also splits at spaces, whereas httpx takes
    // the last entry for one URL.
    let own_hosts = format!("{},all://localhost/ [::1] [::]", OWN_HOSTS.join(","));
    if !config.allow_net.is_empty() {
        let names = ["HTTP_PROXY", "HTTPS_PROXY", "http_proxy", "https_proxy"];
        variables.extend(names.map(|name| (name, proxy.as_str())));
        // Servers that the command starts are reached directly.
        variables.extend(["NO_PROXY", "no_proxy"].map(|name| (name, own_hosts.as_str())));
    }
    let owned = variables
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    owned.chain(config.env.clone()).collect()
}

/// Whether this is a bubblewrap before 0.8, which has no `--disable-userns`. In case of doubt, it is not.
pub(super) async fn lacks_disable_userns(bubblewrap: &Path) -> bool {
    let mut command = tokio::process::Command::new(bubblewrap);
    command
        .arg("--help")
        .env_clear()
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let Ok(Ok(output)) = tokio::time::timeout(HELP_TIMEOUT, command.output()).await else {
        return false;
    };
    let help = String::from_utf8_lossy(&output.stdout);
    help.contains("--add-seccomp-fd") && !help.contains("--disable-userns")
}

/// Returns the absolute path of bubblewrap.
pub(super) fn find_bubblewrap(configured: Option<&Path>) -> Result<PathBuf, StartError> {
    let candidates = match configured {
        Some(path) => vec![path.to_owned()],
        None => {
            let search_path = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin".into());
            let directories = std::env::split_paths(&search_path);
            let absolute = directories.filter(|directory| directory.is_absolute());
            absolute.map(|directory| directory.join("bwrap")).collect()
        }
    };
    let is_executable = |path: &PathBuf| {
        let metadata = path.metadata();
        metadata.is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
    };
    let found = candidates.into_iter().find(is_executable);
    found
        .map(|path| resolve(&path))
        .ok_or_else(|| StartError::BubblewrapMissing {
            searched: configured
                .map_or("`bwrap` in PATH".to_owned(), |it| it.display().to_string()),
        })
}
