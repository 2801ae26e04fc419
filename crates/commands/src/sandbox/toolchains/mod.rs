//! Finds the host's toolchains that commands cannot use, and the settings that would change that.
//!
//! The survey only reads the file system. It executes nothing, because a project's files are not trusted, and it
//! exposes nothing, because that is the operator's decision.
//!
//! * `needs`: what a project uses; `host`: where that is installed; `view`: whether commands see it.

mod host;
mod needs;
#[cfg(test)]
mod tests;
mod view;

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use common::config::CommandsConfig;
use serde_json::Value;

pub use self::host::HostEnvironment;
use self::host::is_executable;
use self::needs::{Needs, read_head};
use self::view::SandboxView;
use super::layout::{base_environment, resolve};

/// Whether commands can use a program as the host does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToolchainStatus {
    /// They can.
    Usable,
    /// They can with [`ToolchainSurvey::configuration`].
    Hidden,
    /// The host does not have the program.
    Missing,
    /// No setting helps. The text names the cause and the remedy.
    Unusable(String),
}

/// A program that a project needs.
#[derive(Clone, Debug)]
pub struct Toolchain {
    /// The program's name, or its path in the project.
    pub name: String,
    /// The program's location, if it was found through `PATH`.
    pub path: Option<PathBuf>,
    /// Whether commands can use it.
    pub status: ToolchainStatus,
}

/// The programs of a project, and how to make them usable.
#[derive(Clone, Debug)]
pub struct ToolchainSurvey {
    /// The programs.
    pub toolchains: Vec<Toolchain>,
    /// The present `read-only-paths` and the additional ones.
    read_only_paths: Vec<PathBuf>,
    /// The variables to add or replace.
    variables: BTreeMap<&'static str, String>,
}

impl ToolchainSurvey {
    /// Surveys the programs of a project, or all known ones. This blocks.
    ///
    /// No proposed directory overlaps the configuration's private paths.
    pub fn new(config: &CommandsConfig, host: &HostEnvironment, project: Option<&Path>) -> Self {
        let needs = project.map_or_else(Needs::of_any_project, Needs::of);
        let mut roots = config.read_only_paths.clone();
        roots.extend(
            project
                .into_iter()
                .flat_map(|path| [path.to_owned(), resolve(path)]),
        );
        let mut planner = Planner {
            config,
            host,
            view: SandboxView { roots },
            search_path: base_environment(config).remove("PATH").unwrap_or_default(),
            directories: config.read_only_paths.clone(),
            variables: BTreeMap::new(),
            program_directories: Vec::new(),
        };
        let mut search_path = host.search_path(&needs.node_version);
        // An activated environment of one project must not become the default of all.
        search_path.retain(|directory| !planner.is_private(directory));
        let mut toolchains = Vec::new();
        for (name, is_required) in needs.programs {
            let path = search_path
                .iter()
                .map(|directory| directory.join(name))
                .find(|path| is_executable(path));
            let status = match &path {
                Some(path) => planner
                    .add_program(name, path)
                    .unwrap_or_else(ToolchainStatus::Unusable),
                None if planner.find(name).is_some() => ToolchainStatus::Usable,
                None if is_required => ToolchainStatus::Missing,
                None => continue,
            };
            let path = if status == ToolchainStatus::Usable {
                planner.find(name)
            } else {
                path
            };
            toolchains.push(Toolchain {
                name: name.to_owned(),
                path,
                status,
            });
        }
        for environment in &needs.environments {
            let relative = project.and_then(|project| environment.strip_prefix(project).ok());
            toolchains.push(Toolchain {
                name: relative
                    .unwrap_or(environment)
                    .join("bin/python")
                    .display()
                    .to_string(),
                path: None,
                status: planner
                    .add_environment(environment)
                    .unwrap_or_else(ToolchainStatus::Unusable),
            });
        }
        planner.finish(toolchains, &search_path)
    }

    /// The keys that make all hidden programs usable, as TOML. Each replaces the key of the same name.
    pub fn configuration(&self) -> Option<String> {
        self.toolchains
            .iter()
            .find(|toolchain| toolchain.status == ToolchainStatus::Hidden)?;
        // TOML accepts JSON's strings.
        let quote = |text: &str| Value::from(text).to_string();
        let paths: Vec<_> = self
            .read_only_paths
            .iter()
            .map(|path| quote(&path.to_string_lossy()))
            .collect();
        let mut text = format!("[commands]\nread-only-paths = [{}]\n", paths.join(", "));
        if !self.variables.is_empty() {
            text.push_str("\n[commands.env]\n");
        }
        text.extend(
            self.variables
                .iter()
                .map(|(name, value)| format!("{name} = {}\n", quote(value))),
        );
        Some(text)
    }
}

/// Collects the settings for one program after another.
struct Planner<'a> {
    config: &'a CommandsConfig,
    host: &'a HostEnvironment,
    /// What commands see now.
    view: SandboxView,
    /// The present `PATH` of commands.
    search_path: String,
    directories: Vec<PathBuf>,
    variables: BTreeMap<&'static str, String>,
    /// The directories to put before `search_path`.
    program_directories: Vec<PathBuf>,
}

impl Planner<'_> {
    /// The program that a command finds under this name.
    fn find(&self, name: &str) -> Option<PathBuf> {
        let mut paths =
            std::env::split_paths(&self.search_path).map(|directory| directory.join(name));
        paths.find(|path| is_executable(path) && self.view.sees(path))
    }

    fn add_program(&mut self, name: &str, path: &Path) -> Result<ToolchainStatus, String> {
        let directory = path.parent().unwrap_or(path);
        if directory.ends_with("shims") && directory.with_file_name("installs").is_dir() {
            return Err(format!(
                "{} is a shim of asdf or mise, which needs your home directory; put the real program's directory \
                 first in PATH, and run `mcp-v8 doctor`",
                path.display()
            ));
        }
        // A service finds the system's program first, which must not override the operator's choice.
        let is_system = SandboxView { roots: Vec::new() }.sees(path);
        let is_chosen = is_system && self.config.env.contains_key("PATH");
        let found = self.find(name).filter(|found| {
            resolve(found) == resolve(path) || (is_chosen && !found.starts_with("/usr/bin"))
        });
        let program = found.as_deref().unwrap_or(path);
        let mut support = self
            .host
            .support(name, program, self.config.allow_net.is_empty());
        support
            .variables
            .retain(|(name, _)| !self.config.env.contains_key(*name));
        let head = read_head(&resolve(program));
        let interpreter = head
            .strip_prefix("#!")
            .and_then(|line| line.split_whitespace().next());
        let mut paths = vec![program.to_owned()];
        paths.extend(
            interpreter
                .map(PathBuf::from)
                .filter(|path| path.is_absolute() && is_executable(path)),
        );
        paths.extend(support.directories);
        let directories = self.missing_directories(&paths)?;
        if found.is_some() && directories.is_empty() && support.variables.is_empty() {
            return Ok(ToolchainStatus::Usable);
        }
        self.directories.extend(directories);
        self.variables.extend(support.variables);
        if found.is_none() {
            self.program_directories.push(directory.to_owned());
        }
        Ok(ToolchainStatus::Hidden)
    }

    fn add_environment(&mut self, environment: &Path) -> Result<ToolchainStatus, String> {
        let unusable = || {
            "it does not lead to an installation of Python; create the environment again".to_owned()
        };
        let python = environment.join("bin/python");
        if !is_executable(&python) {
            return Err(unusable());
        }
        // A copied interpreter finds its standard library through `home`.
        let settings = read_head(&environment.join("pyvenv.cfg"));
        let home = settings
            .lines()
            .find_map(|line| line.strip_prefix("home = "));
        let base = home.map(|home| Path::new(home.trim()).join("python3"));
        let mut paths = vec![python];
        paths.extend(base.filter(|path| path.is_absolute() && is_executable(path)));
        // The project chooses these paths, and must not get an unrelated directory proposed.
        let is_python = |path: &PathBuf| {
            resolve(path).file_name().is_some_and(|name| {
                ["python", "pypy"]
                    .iter()
                    .any(|prefix| name.to_string_lossy().starts_with(prefix))
            })
        };
        let directories = self.missing_directories(&paths)?;
        let has_python = |directory: &PathBuf| {
            directory.ends_with("bin")
                || ["bin/python3", "bin/python"]
                    .iter()
                    .any(|name| directory.join(name).exists())
        };
        if !paths.iter().all(is_python) || !directories.iter().all(has_python) {
            return Err(unusable());
        }
        if directories.is_empty() {
            return Ok(ToolchainStatus::Usable);
        }
        self.directories.extend(directories);
        Ok(ToolchainStatus::Hidden)
    }

    /// The further directories that commands must see to reach these programs and directories.
    fn missing_directories(&self, paths: &[PathBuf]) -> Result<Vec<PathBuf>, String> {
        let mut view = self.view.clone();
        for path in paths {
            // Each round gets past one more link, and `first_hidden` follows a limited number.
            while let Some(hidden) = view.first_hidden(path) {
                let installation = self.host.installation(&hidden).filter(|_| !hidden.is_dir());
                let directory = installation.unwrap_or(hidden);
                self.require_exposable(&directory)?;
                view.roots.push(directory);
            }
        }
        Ok(view.roots.split_off(self.view.roots.len()))
    }

    fn is_private(&self, directory: &Path) -> bool {
        let directory = resolve(directory);
        let mut private = self.config.private_paths.iter().map(|path| resolve(path));
        private.any(|path| path.starts_with(&directory) || directory.starts_with(&path))
    }

    fn require_exposable(&self, directory: &Path) -> Result<(), String> {
        let shown = directory.display();
        if self.is_private(directory)
            || self.host.contains_home(directory)
            || directory.starts_with("/proc")
        {
            return Err(format!(
                "it needs {shown}, which overlaps a home directory, the projects or the node's data; install it in a \
                 directory of its own"
            ));
        }
        let metadata = directory
            .metadata()
            .map_err(|error| format!("cannot read {shown}: {error}"))?;
        let user_id = self.config.user_id;
        let is_readable = metadata.uid() == user_id
            || (metadata.gid() == self.config.group_id && metadata.mode() & 0o050 == 0o050)
            || metadata.mode() & 0o005 == 0o005;
        if rustix::process::geteuid().is_root() && !is_readable {
            return Err(format!(
                "commands run as user {user_id}, who cannot read {shown}; change its permissions, or `user-id` in \
                 [commands]"
            ));
        }
        Ok(())
    }

    fn finish(mut self, toolchains: Vec<Toolchain>, host_path: &[PathBuf]) -> ToolchainSurvey {
        if !self.program_directories.is_empty() {
            let added = host_path
                .iter()
                .filter(|directory| self.program_directories.contains(directory));
            let mut entries = Vec::new();
            for directory in added
                .cloned()
                .chain(std::env::split_paths(&self.search_path))
            {
                let entry = directory.display().to_string();
                if !entries.contains(&entry) {
                    entries.push(entry);
                }
            }
            self.variables.insert("PATH", entries.join(":"));
        }
        self.directories.sort();
        self.directories
            .dedup_by(|inner, outer| inner.starts_with(outer));
        ToolchainSurvey {
            toolchains,
            read_only_paths: self.directories,
            variables: self.variables,
        }
    }
}
