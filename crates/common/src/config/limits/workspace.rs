//! Settings for the file system that user code sees.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::config::range::Range;
use crate::config::{Error, Settings};

/// The file system that user code sees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkspaceConfig {
    /// Maximum total size of the files of a session or a run, in MiB.
    pub workspace_mb: u32,
    /// The directories mounted under `/mnt`.
    pub mounts: Vec<Mount>,
    /// The `[agents.readers]` table, which also restricts mounts.
    pub project_readers: BTreeMap<String, Vec<String>>,
    /// `owners` of `[agents]`. Apart from admins, only they can use the mount of the projects.
    pub agent_owners: Vec<String>,
}

/// A host directory that user code can access.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// The directory's name under `/mnt`.
    pub name: String,
    /// The path on the host.
    pub directory: PathBuf,
    /// Whether code may modify the contents.
    pub is_writable: bool,
    /// The relative paths at and below which no file is protected. The empty path stands for the whole mount.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allowed: Vec<PathBuf>,
}

impl Default for WorkspaceConfig {
    fn default() -> Self {
        Self {
            workspace_mb: 2048,
            mounts: Vec::new(),
            project_readers: BTreeMap::new(),
            agent_owners: Vec::new(),
        }
    }
}

impl WorkspaceConfig {
    pub(in crate::config) fn new(settings: &Settings) -> Result<Self, Error> {
        let mut config = Self::default();
        if let Some(mb) = settings.workspace_mb {
            config.workspace_mb = Range("workspace-mb", 1, 16_384, "MiB").check(mb)? as u32;
        }
        for given in settings.mount.iter().flatten() {
            let wrong = |why| Error::Mount {
                given: given.clone(),
                why,
            };
            let (name, directory) = given
                .split_once('=')
                .ok_or_else(|| wrong("the name is missing"))?;
            let is_letter = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
            if name.trim_matches('.').is_empty() || !name.chars().all(is_letter) {
                return Err(wrong(
                    "a name must consist of letters, digits, `-`, `_` and `.`",
                ));
            }
            if config.has(name) {
                return Err(wrong("another mount has this name"));
            }
            let mount = Mount::new(name, directory).map_err(wrong)?;
            if !mount.directory.is_dir() {
                return Err(Error::MountDirectory {
                    given: given.clone(),
                    tried: std::path::absolute(&mount.directory).unwrap_or(mount.directory),
                });
            }
            config.mounts.push(mount);
        }
        // The first release started regardless of this setting's value, so the directory is not required to exist.
        if let Some(directory) = &settings.projects_path
            && !config.has("projects")
        {
            let mount = Mount::new("projects", directory).map_err(|why| Error::Mount {
                given: format!("projects={directory}"),
                why,
            })?;
            config.mounts.push(mount);
        }
        if let Some(agents) = &settings.agents {
            config.project_readers.clone_from(&agents.readers);
            config.agent_owners.clone_from(&agents.owners);
        }
        Ok(config)
    }

    fn has(&self, name: &str) -> bool {
        self.mounts.iter().any(|mount| mount.name == name)
    }
}

impl Mount {
    /// Parses `DIRECTORY`, followed by any of `:rw`, `:ro` and `:allow=PATH`.
    fn new(name: &str, mut place: &str) -> Result<Self, &'static str> {
        let (mut is_writable, mut allowed) = (None, Vec::new());
        while let Some((rest, option)) = place.rsplit_once(':') {
            if let Some(path) = option.strip_prefix("allow=") {
                let names = Path::new(path).components();
                let names = names.filter(|part| *part != Component::CurDir);
                let is_name = |part: Component<'_>| matches!(part, Component::Normal(_));
                if path.is_empty() || path.contains('*') || !names.clone().all(is_name) {
                    return Err(
                        "`allow=` needs a path inside the directory, such as `.env`, without `..` or `*`",
                    );
                }
                allowed.push(names.collect::<PathBuf>());
            } else if is_writable.is_none() && matches!(option, "rw" | "ro") {
                is_writable = Some(option == "rw");
            } else {
                break;
            }
            place = rest;
        }
        allowed.sort();
        Ok(Self {
            name: name.to_owned(),
            directory: place.into(),
            is_writable: is_writable == Some(true),
            allowed,
        })
    }

    /// Whether this is the mount of the projects directory.
    pub fn holds_projects(&self) -> bool {
        self.name == "projects"
    }
}
