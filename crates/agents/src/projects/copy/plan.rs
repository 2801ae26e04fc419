//! Decides what a workspace gets of a project. All functions block.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use commands::WORKSPACE;
use runs::run::{DEPENDENCY_DIRECTORIES, ORIGINAL_LINK, VENV_MARKER, project_locations};

use super::selection::Selection;
use super::walk::{self, Kind, ProjectEntry, ProjectListing, split};
use super::{CopySettings, ExcludedPaths};
use crate::projects::directory::{ProjectDirectory, parents};
use crate::projects::{Error, MOUNT};

/// Maximum number of entries that are examined in ignored directories that a pattern leads through.
const SEARCHED_ENTRIES_MAX: usize = 1_000_000;

/// What a workspace gets of a project. The lists of entries are ordered by path.
#[derive(Default)]
pub(super) struct CopyPlan {
    /// The project's absolute paths on this node.
    pub locations: Vec<String>,
    /// The ignored entries to copy.
    pub environment: Vec<ProjectEntry>,
    pub tracked: Vec<ProjectEntry>,
    pub excluded: ExcludedPaths,
    /// The working trees of other repositories, except submodules.
    pub nested_repositories: Vec<String>,
    /// The outermost ignored paths that are copied.
    pub copied: Vec<String>,
    /// The dependency directories whose packages are links to the project.
    pub linked: Vec<String>,
    /// The outermost ignored paths that nothing selects.
    pub left_out: Vec<String>,
    /// The selected paths that exceed a limit.
    pub too_large: Vec<String>,
    /// The selected paths that cannot be read or stored.
    pub unreadable: Vec<String>,
}

/// The outermost ignored entries that a workspace should get.
#[derive(Default)]
struct Roots {
    selected: Vec<ProjectEntry>,
    dependencies: BTreeMap<String, ProjectEntry>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Packages {
    Copied,
    Linked,
}

struct Planner<'a> {
    project: &'a ProjectDirectory,
    selection: Selection,
    plan: CopyPlan,
    entries_left: usize,
}

impl CopyPlan {
    pub fn new(project: &ProjectDirectory, settings: &CopySettings) -> Result<Self, Error> {
        let listing = ProjectListing::read(project, settings.project_bytes_max)?;
        let mut planner = Planner {
            project,
            selection: Selection::new(&settings.patterns),
            plan: Self {
                locations: project_locations(&project.path),
                ..Self::default()
            },
            entries_left: settings.entries_max.saturating_sub(listing.tracked.len()),
        };
        let roots = planner.find_roots(&listing)?;
        planner.add_roots(roots, settings, listing.tracked_bytes);

        let mut plan = planner.plan;
        let roots: BTreeSet<String> = plan.copied.iter().chain(&plan.linked).cloned().collect();
        plan.tracked = listing.tracked;
        plan.nested_repositories = listing.nested_repositories;
        // A directory that ignores its own contents is in both lists.
        plan.tracked.retain(|entry| !roots.contains(&entry.path));
        plan.excluded = ExcludedPaths::new(roots, &plan.tracked)?;
        walk::sort(&mut plan.environment);
        for paths in [&mut plan.copied, &mut plan.linked, &mut plan.left_out] {
            paths.sort_by_cached_key(|path| (path.matches('/').count(), path.clone()));
            paths.dedup();
        }
        Ok(plan)
    }
}

impl Planner<'_> {
    fn find_roots(&mut self, listing: &ProjectListing) -> Result<Roots, Error> {
        let mut roots = Roots::default();
        let mut searched = Vec::new();
        for entry in &listing.ignored {
            let dependency = self.dependency_root(entry, listing);
            let root = dependency.as_ref().unwrap_or(entry);
            match self.selection.selects(root) {
                Some(false) if split(&root.path).1 == "__pycache__" => {}
                Some(false) => self.plan.left_out.push(root.path.clone()),
                _ if dependency.is_some() => {
                    roots.dependencies.insert(root.path.clone(), root.clone());
                }
                Some(true) => roots.selected.push(entry.clone()),
                None if self.is_in_selected_directory(entry) => roots.selected.push(entry.clone()),
                None => {
                    self.plan.left_out.push(entry.path.clone());
                    if self.selection.leads_through(entry) {
                        searched.push(entry.path.clone());
                    }
                }
            }
        }
        let mut count = 0;
        while let Some(directory) = searched.pop() {
            for entry in self.list(&directory) {
                count += 1;
                match self.selection.selects(&entry) {
                    Some(true) => roots.selected.push(entry),
                    None if self.selection.leads_through(&entry) => searched.push(entry.path),
                    _ => {}
                }
            }
            if count > SEARCHED_ENTRIES_MAX {
                return Err(Error::TooManyIgnored { count });
            }
        }
        Ok(roots)
    }

    fn is_in_selected_directory(&self, entry: &ProjectEntry) -> bool {
        let mut nearest_first = parents(&entry.path).rev();
        nearest_first.find_map(|path| self.selection.selects(&directory(path))) == Some(true)
    }

    /// Returns what to copy for an ignored entry that is, or lies in, a dependency directory.
    fn dependency_root(
        &self,
        entry: &ProjectEntry,
        listing: &ProjectListing,
    ) -> Option<ProjectEntry> {
        match parents(&entry.path).find(|path| self.is_dependency_directory(path)) {
            Some(path) if !listing.has_tracked_files(path) => Some(directory(path)),
            Some(_) => Some(entry.clone()),
            None => (self.is_dependency_directory(&entry.path) || has_yarn_packages(&entry.path))
                .then(|| entry.clone()),
        }
    }

    fn is_dependency_directory(&self, path: &str) -> bool {
        DEPENDENCY_DIRECTORIES.contains(&split(path).1)
            || matches!(
                self.project.stat(&format!("{path}/{VENV_MARKER}")),
                Ok(Some(_))
            )
    }

    fn add_roots(&mut self, roots: Roots, settings: &CopySettings, tracked_bytes: u64) {
        let mut project_bytes_left = settings.project_bytes_max - tracked_bytes;
        for root in roots.selected {
            if self.try_add(&root, Packages::Copied, &mut project_bytes_left) {
                self.plan.copied.push(root.path);
            } else {
                self.plan.too_large.push(root.path);
            }
        }
        let used_bytes = settings.project_bytes_max - project_bytes_left;
        let mut bytes_left = settings
            .total_bytes_max
            .saturating_sub(used_bytes)
            .min(settings.dependency_bytes_max);
        // The directories of a monorepo's members come first: they are small, and hold the links between the members.
        let mut dependencies: Vec<_> = roots.dependencies.into_values().collect();
        dependencies.sort_by_key(|root| std::cmp::Reverse(root.path.matches('/').count()));
        for root in dependencies {
            if self.try_add(&root, Packages::Copied, &mut bytes_left) {
                self.plan.copied.push(root.path);
            } else if self.try_link(&root, &mut project_bytes_left) {
                self.plan.linked.push(root.path);
            } else {
                self.plan.too_large.push(root.path);
            }
        }
    }

    /// Links each package of a dependency directory or, if even that is too much, the whole directory.
    fn try_link(&mut self, root: &ProjectEntry, bytes_left: &mut u64) -> bool {
        if !root.is_directory() || !self.is_dependency_directory(&root.path) {
            return false;
        }
        let path = if self.try_add(root, Packages::Linked, bytes_left) {
            format!("{}/{ORIGINAL_LINK}", root.path)
        } else if DEPENDENCY_DIRECTORIES.contains(&split(&root.path).1) {
            root.path.clone()
        } else {
            return false;
        };
        let kind = self.link_to_original(&root.path);
        self.plan.environment.push(ProjectEntry { path, kind });
        true
    }

    /// Adds an entry with everything below it, or nothing if that exceeds a limit.
    fn try_add(&mut self, root: &ProjectEntry, packages: Packages, bytes_left: &mut u64) -> bool {
        let mut pending = vec![root.clone()];
        let mut entries = Vec::new();
        let mut bytes = 0_u64;
        while let Some(mut entry) = pending.pop() {
            if self.selection.selects(&entry) == Some(false) {
                continue;
            }
            match &entry.kind {
                Kind::NotUtf8 { .. } => {
                    self.plan.unreadable.push(entry.path);
                    continue;
                }
                Kind::Directory if packages == Packages::Linked && is_tool_cache(&entry.path) => {
                    continue;
                }
                Kind::Directory if packages == Packages::Linked && is_package(&entry.path) => {
                    entry.kind = self.link_to_original(&entry.path);
                }
                Kind::Directory => pending.extend(self.list(&entry.path)),
                Kind::Link { target } => {
                    if let Some(target) = self.path_in_workspace(target) {
                        entry.kind = Kind::Link { target };
                    }
                }
                Kind::File(_) => {}
            }
            bytes = bytes.saturating_add(entry.bytes());
            entries.push(entry);
            if bytes > *bytes_left || entries.len() > self.entries_left {
                return false;
            }
        }
        *bytes_left -= bytes;
        self.entries_left -= entries.len();
        self.plan.environment.extend(entries);
        true
    }

    fn list(&mut self, directory: &str) -> Vec<ProjectEntry> {
        walk::list(self.project, directory).unwrap_or_else(|_| {
            self.plan.unreadable.push(directory.to_owned());
            Vec::new()
        })
    }

    fn link_to_original(&self, path: &str) -> Kind {
        let target = format!("/mnt/{MOUNT}/{}/{path}", self.project.name);
        Kind::Link { target }
    }

    /// Translates an absolute path into the project.
    fn path_in_workspace(&self, path: &str) -> Option<String> {
        let mut locations = self.plan.locations.iter();
        let relative =
            locations.find_map(|location| Path::new(path).strip_prefix(location).ok())?;
        Some(format!("{WORKSPACE}/{}", relative.display()))
    }
}

fn directory(path: &str) -> ProjectEntry {
    ProjectEntry {
        path: path.to_owned(),
        kind: Kind::Directory,
    }
}

/// Whether Yarn's Plug'n'Play loads packages from this directory.
fn has_yarn_packages(path: &str) -> bool {
    let (parent, name) = split(path);
    name == ".yarn" || (split(parent).1 == ".yarn" && matches!(name, "cache" | "unplugged"))
}

/// Whether a directory holds an installed package, or pnpm's store of them.
fn is_package(path: &str) -> bool {
    let (parent, name) = split(path);
    match split(parent).1 {
        "node_modules" => name != ".bin" && !name.starts_with('@'),
        "site-packages" => !name.ends_with(".dist-info"),
        scope => scope.starts_with('@') && split(split(parent).0).1 == "node_modules",
    }
}

/// Whether a tool recreates this directory, and would fail on a read-only link.
fn is_tool_cache(path: &str) -> bool {
    let (parent, name) = split(path);
    split(parent).1 == "node_modules"
        && (matches!(name, ".cache" | ".tmp") || name.starts_with(".vite"))
}
