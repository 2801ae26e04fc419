//! Decides which projects an owner may read, for every route to their files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::WorkspaceConfig;
use super::agents::ALL_OWNERS;
use crate::caller::{Owner, Role};

/// The key of `[agents.readers]` that covers the projects without an entry.
const OTHER_PROJECTS: &str = "*";

/// The projects that one caller or run may read.
#[derive(Clone, Debug)]
pub struct ProjectAccess {
    /// The projects directory, unless everything in it is readable.
    restricted_root: Option<PathBuf>,
    is_readable: BTreeMap<String, bool>,
    has_mount: bool,
}

impl WorkspaceConfig {
    /// The directory that holds the projects.
    pub fn projects_directory(&self) -> Option<&Path> {
        let mount = self.mounts.iter().find(|mount| mount.name == "projects")?;
        Some(&mount.directory)
    }

    /// The access of a request. An admin who acts for another owner gets that owner's access, because that owner's code
    /// may run and that owner receives the results.
    pub fn project_access(&self, owner: &Owner, role: Role) -> ProjectAccess {
        let owner = &owner.account();
        let mut is_readable = BTreeMap::new();
        if role != Role::Admin || !owner.is_admin() {
            for (project, readers) in &self.project_readers {
                let name = owner.to_string();
                let is_listed = readers
                    .iter()
                    .any(|reader| reader == ALL_OWNERS || *reader == name);
                is_readable.insert(project.clone(), is_listed);
            }
        }
        let is_restricted = is_readable.values().any(|is_listed| !is_listed);
        let root = self.projects_directory().filter(|_| is_restricted);
        let name = owner.to_string();
        let mut agent_owners = self.agent_owners.iter();
        ProjectAccess {
            has_mount: self.projects_directory().is_none()
                || role == Role::Admin
                || agent_owners.any(|listed| listed == ALL_OWNERS || *listed == name),
            restricted_root: root.map(Path::to_owned),
            is_readable,
        }
    }
}

impl ProjectAccess {
    /// Why an owner without [`Self::has_mount`] is refused, and the remedy.
    pub const MOUNT_CLOSED: &str = "/mnt/projects is open only to owners who may run agents. An operator can add \
                                    this owner to `owners` of [agents]";

    /// Whether the mount of the projects is open at all.
    pub fn has_mount(&self) -> bool {
        self.has_mount
    }

    /// Whether a project is readable.
    pub fn allows(&self, project: &str) -> bool {
        if let Some(is_readable) = self.is_readable.get(project) {
            return *is_readable;
        }
        // Some file systems ignore case, so another spelling may open a restricted project.
        let project = project.to_lowercase();
        self.is_readable.iter().all(|(name, is_readable)| {
            *is_readable || (name != OTHER_PROJECTS && name.to_lowercase() != project)
        })
    }

    /// Whether every project that `other` may read is readable.
    pub fn includes(&self, other: &Self) -> bool {
        let mut projects = self.is_readable.keys();
        (self.has_mount || !other.has_mount)
            && projects.all(|project| self.allows(project) || !other.allows(project))
    }

    /// The canonical path of the projects directory, if it may hold an unreadable project. Does blocking I/O.
    pub fn restricted_root(&self) -> Option<PathBuf> {
        let root = self.restricted_root.as_ref()?;
        Some(root.canonicalize().unwrap_or_else(|_| root.clone()))
    }

    /// Whether `path` is outside all unreadable projects under `root`. Both paths must be canonical.
    pub fn allows_path(&self, root: &Path, path: &Path) -> bool {
        let project = path
            .strip_prefix(root)
            .ok()
            .and_then(|rest| rest.iter().next());
        project.is_none_or(|name| self.allows(&name.to_string_lossy()))
    }
}
