//! Where the host's version managers and package managers put their files.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::super::etc::subdirectories;
use super::view::normalize;

/// Directories in the home directory that a login shell has in `PATH`, and a service usually has not.
const LOGIN_DIRECTORIES: [&str; 6] = [
    ".cargo/bin",
    ".local/bin",
    ".pyenv/shims",
    ".bun/bin",
    ".sdkman/candidates/java/current/bin",
    ".sdkman/candidates/maven/current/bin",
];

/// The environment variables with which a person runs programs on the host.
pub struct HostEnvironment(pub BTreeMap<String, String>);

/// Directories that a program uses, and the variables that lead it there although the home directory differs.
#[derive(Default)]
pub(super) struct Support {
    pub directories: Vec<PathBuf>,
    pub variables: Vec<(&'static str, String)>,
}

impl Support {
    fn add(&mut self, variable: &'static str, directory: Option<PathBuf>) {
        if let Some(directory) = directory {
            self.variables
                .push((variable, directory.display().to_string()));
            self.directories.push(directory);
        }
    }
}

impl HostEnvironment {
    /// The variables of this process.
    pub fn current() -> Self {
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Self(variables.collect())
    }

    /// The existing directory that a variable names.
    pub(super) fn directory(&self, variable: &str) -> Option<PathBuf> {
        let path = normalize(Path::new(self.0.get(variable)?));
        (path.is_absolute() && path.is_dir()).then_some(path)
    }

    fn in_home(&self, path: &str) -> Option<PathBuf> {
        Some(self.directory("HOME")?.join(path)).filter(|path| path.is_dir())
    }

    fn directory_or(&self, variable: &str, default: &str) -> Option<PathBuf> {
        self.directory(variable).or_else(|| self.in_home(default))
    }

    /// The directories in which to look for programs, in order.
    pub(super) fn search_path(&self, node_version: &str) -> Vec<PathBuf> {
        let chosen = [
            self.nvm_installation(node_version),
            self.directory("JAVA_HOME"),
        ];
        let chosen = chosen
            .into_iter()
            .flatten()
            .filter(|prefix| prefix != Path::new("/usr"));
        let mut directories: Vec<_> = chosen.map(|prefix| prefix.join("bin")).collect();
        let listed = self
            .0
            .get("PATH")
            .into_iter()
            .flat_map(std::env::split_paths);
        directories.extend(
            listed
                .filter(|path| path.is_absolute())
                .map(|path| normalize(&path)),
        );
        directories.extend(
            LOGIN_DIRECTORIES
                .iter()
                .filter_map(|path| self.in_home(path)),
        );
        directories
    }

    /// The newest Node.js of nvm that matches a version such as `22` or `v22.3.0`.
    fn nvm_installation(&self, version: &str) -> Option<PathBuf> {
        let numbers = |text: &str| -> Option<Vec<u32>> {
            text.trim()
                .trim_start_matches('v')
                .split('.')
                .map(|part| part.parse().ok())
                .collect()
        };
        let wanted = numbers(version)?;
        let installed =
            subdirectories(&self.directory_or("NVM_DIR", ".nvm")?.join("versions/node"));
        let versions = installed.into_iter().filter_map(|path| {
            let version = numbers(path.file_name()?.to_str()?)?;
            version.starts_with(&wanted).then_some((version, path))
        });
        versions.max().map(|(_, path)| path)
    }

    /// What a program needs outside its installation.
    ///
    /// A read-only package cache prevents downloads, so it is included only if commands have no network. The parents
    /// of these caches hold credentials.
    pub(super) fn support(&self, name: &str, program: &Path, is_offline: bool) -> Support {
        let mut support = Support::default();
        let mut selectors = Vec::new();
        match name {
            "python3" => {
                support.add(
                    "CONDA_PREFIX",
                    self.directory("CONDA_PREFIX")
                        .filter(|prefix| program.starts_with(prefix)),
                );
                selectors.push("PYENV_VERSION");
            }
            "uv" => support.add(
                "UV_PYTHON_INSTALL_DIR",
                self.directory_or("UV_PYTHON_INSTALL_DIR", ".local/share/uv/python"),
            ),
            "javac" => support.add("JAVA_HOME", self.directory("JAVA_HOME")),
            "cargo" => {
                if program.with_file_name("rustup").exists() {
                    support.add("RUSTUP_HOME", self.directory_or("RUSTUP_HOME", ".rustup"));
                    selectors.push("RUSTUP_TOOLCHAIN");
                }
                let home = self.directory_or("CARGO_HOME", ".cargo");
                if let Some(home) = home.filter(|home| is_offline && home.join("registry").is_dir())
                {
                    let caches = [home.join("registry"), home.join("git")];
                    support
                        .directories
                        .extend(caches.into_iter().filter(|path| path.is_dir()));
                    support
                        .variables
                        .push(("CARGO_HOME", home.display().to_string()));
                    support
                        .variables
                        .push(("CARGO_NET_OFFLINE", "true".to_owned()));
                }
            }
            "mvn" if is_offline => {
                if let Some(repository) = self.in_home(".m2/repository") {
                    support.variables.push((
                        "MAVEN_OPTS",
                        format!("-Dmaven.repo.local={}", repository.display()),
                    ));
                    support.directories.push(repository);
                }
            }
            "go" if is_offline => {
                support.add("GOMODCACHE", self.directory_or("GOMODCACHE", "go/pkg/mod"))
            }
            "pnpm" | "yarn" if is_offline => support.add(
                "COREPACK_HOME",
                self.directory_or("COREPACK_HOME", ".cache/node/corepack"),
            ),
            _ => {}
        }
        let selected = selectors
            .into_iter()
            .filter_map(|name| Some((name, self.0.get(name)?.clone())));
        support.variables.extend(selected);
        support
    }

    /// The directory that holds a program together with its libraries.
    pub(super) fn installation(&self, program: &Path) -> Option<PathBuf> {
        let directory = program.parent()?;
        let prefix = directory.parent()?;
        let is_shared = prefix.ends_with(".local") || self.contains_home(prefix);
        let has_libraries = ["lib", "libexec", "share", "versions", "package.json"]
            .iter()
            .any(|name| prefix.join(name).exists());
        let has_programs = ["bin", "shims", "dist"]
            .iter()
            .any(|name| directory.ends_with(name));
        let root = if has_programs && has_libraries && !is_shared {
            prefix
        } else {
            directory
        };
        Some(root.to_owned())
    }

    pub(super) fn contains_home(&self, directory: &Path) -> bool {
        let resolved = super::super::layout::resolve(directory);
        let home = self
            .directory("HOME")
            .and_then(|home| home.canonicalize().ok());
        home.is_some_and(|home| home.starts_with(&resolved))
            || resolved == Path::new("/root")
            || resolved.parent() == Some(Path::new("/home"))
    }
}

pub(super) fn is_executable(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0)
}
