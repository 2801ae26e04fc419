//! Settings for the file system that user code sees.

use std::collections::BTreeMap;
use std::path::PathBuf;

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
}

impl Default for WorkspaceConfig {
    fn default() -> Self {
        Self {
            workspace_mb: 2048,
            mounts: Vec::new(),
            project_readers: BTreeMap::new(),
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
            let mount = Mount::new(name, directory);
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
            config.mounts.push(Mount::new("projects", directory));
        }
        if let Some(agents) = &settings.agents {
            config.project_readers.clone_from(&agents.readers);
        }
        Ok(config)
    }

    fn has(&self, name: &str) -> bool {
        self.mounts.iter().any(|mount| mount.name == name)
    }
}

impl Mount {
    fn new(name: &str, place: &str) -> Self {
        let writable = place.strip_suffix(":rw");
        let directory = writable.or(place.strip_suffix(":ro")).unwrap_or(place);
        Self {
            name: name.to_owned(),
            directory: directory.into(),
            is_writable: writable.is_some(),
        }
    }
}
