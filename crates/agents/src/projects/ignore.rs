//! Decides which files belong to a project, as `git ls-files --cached --others --exclude-standard` does. The copy, the
//! diff and `apply` all use this filter. All functions block.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use commands::git::scope::{Scope, parse};
use gix_ignore::glob::Pattern;
use runs::diff::{FileChange, FileKind, FileVersion};

use super::directory::{Occupant, ProjectDirectory};
use super::repository::{self, RULES_BYTES_MAX};
use super::{Error, merge};

/// What a workspace adds to the rules of its project.
#[derive(Default)]
pub(super) struct WorkspaceRules {
    /// Each `.gitignore`, as a change from the version that the project is known to have had.
    pub ignore_files: BTreeMap<String, FileChange>,
    /// The relative paths that the workspace tracks.
    pub tracked: BTreeSet<PathBuf>,
}

/// Filters paths by the rules that the project would have after receiving the workspace's changes.
pub(super) struct PathFilter<'a> {
    project: Option<&'a ProjectDirectory>,
    workspace: WorkspaceRules,
    root: PathBuf,
    /// The project's git directory, relative to the root, if it lies inside. It may have another name than `.git`.
    inner_git_directory: Option<PathBuf>,
    scopes: HashMap<PathBuf, Arc<Scope>>,
}

impl<'a> PathFilter<'a> {
    pub fn new(
        project: Option<&'a ProjectDirectory>,
        workspace: WorkspaceRules,
    ) -> Result<Self, Error> {
        let root = match project {
            Some(project) => project
                .path
                .canonicalize()
                .map_err(|error| Error::io(".", error))?,
            None => PathBuf::from("/"),
        };
        let inner_git_directory = project
            .and_then(|_| repository::git_directory(&root)?.canonicalize().ok())
            .and_then(|directory| directory.strip_prefix(&root).ok().map(Path::to_owned))
            .filter(|directory| !directory.as_os_str().is_empty());
        let mut filter = Self {
            project,
            workspace,
            root: root.clone(),
            inner_git_directory,
            scopes: HashMap::new(),
        };
        // A project may be a directory of a larger repository, unless that one ignores it.
        if let Some(top) = root
            .ancestors()
            .find(|tree| filter.git_directory(tree).is_some())
        {
            filter.enter(top, None)?;
            if !filter.scope(&root)?.is_ignored {
                return Ok(filter);
            }
        }
        filter.enter(&root, None)?;
        Ok(filter)
    }

    /// Whether a file belongs to the project, or a directory may hold such files. The path is relative and normalized.
    pub fn includes(&mut self, path: &Path, is_directory: bool) -> Result<bool, Error> {
        if self
            .inner_git_directory
            .as_ref()
            .is_some_and(|directory| path.starts_with(directory))
        {
            return Ok(false);
        }
        if self.workspace.tracked.contains(path) {
            return Ok(true);
        }
        let path = self.root.join(path);
        let scope = self.scope(path.parent().expect("the path is below the root"))?;
        Ok(scope.includes(&path, is_directory))
    }

    /// Whether git's index has a file below this directory.
    pub fn has_indexed_files(&mut self, directory: &Path) -> Result<bool, Error> {
        let directory = self.root.join(directory);
        Ok(self.scope(&directory)?.is_indexed(&directory, true))
    }

    /// Whether a directory is the working tree of another repository, and not a submodule.
    pub fn is_nested_repository(&mut self, directory: &Path) -> Result<bool, Error> {
        let directory = self.root.join(directory);
        let parent = self.scope(directory.parent().expect("the path is below the root"))?;
        Ok(self.scope(&directory)?.parent.is_none() && !parent.is_indexed(&directory, true))
    }

    fn git_directory(&self, tree: &Path) -> Option<PathBuf> {
        self.project.and_then(|_| repository::git_directory(tree))
    }

    fn scope(&mut self, directory: &Path) -> Result<Arc<Scope>, Error> {
        let ancestors = directory.ancestors();
        let unknown: Vec<_> = ancestors
            .take_while(|path| !self.scopes.contains_key(*path))
            .collect();
        for path in unknown.into_iter().rev() {
            let parent = path
                .parent()
                .and_then(|parent| self.scopes.get(parent))
                .cloned();
            self.enter(path, parent)?;
        }
        Ok(Arc::clone(&self.scopes[directory]))
    }

    fn enter(&mut self, directory: &Path, parent: Option<Arc<Scope>>) -> Result<(), Error> {
        let patterns = |file: &Path| self.patterns(file);
        let scope = Scope::enter(directory, parent, self.project.is_some(), patterns);
        let scope = scope.map_err(|error| Error::io(".git", error))?;
        self.scopes.insert(directory.to_owned(), Arc::new(scope));
        Ok(())
    }

    fn patterns(&self, file: &Path) -> Vec<Pattern> {
        let Ok(path) = file.strip_prefix(&self.root) else {
            return parse(&repository::read_optional(file));
        };
        let path = path.to_string_lossy();
        let current = match self
            .project
            .map(|project| project.read(&path, RULES_BYTES_MAX))
        {
            Some(Ok(Occupant::File(version))) => Some(version),
            _ => None,
        };
        let version = match self.workspace.ignore_files.get(&*path) {
            None => current,
            Some(change) => match merge::file(&change.before, &current, &change.after) {
                Ok(merged) if self.project.is_some() => merged,
                _ => change.after.clone(),
            },
        };
        // Git does not follow a `.gitignore` that is a link.
        let version = version.filter(|version| version.kind != FileKind::Link);
        version
            .map(|version| parse(&version.bytes))
            .unwrap_or_default()
    }
}

/// The ignore rules of a workspace alone, collected during a walk. Paths are relative to the workspace.
pub(crate) struct IgnoreRules(PathFilter<'static>);

impl IgnoreRules {
    /// `index` is the contents of `.git/index`. The files that it tracks are never ignored.
    pub fn new(index: Option<&[u8]>) -> Self {
        let rules = WorkspaceRules {
            tracked: index.map(repository::workspace_index).unwrap_or_default(),
            ..WorkspaceRules::default()
        };
        Self(PathFilter::new(None, rules).expect("only access to a project can fail"))
    }

    /// Adds a `.gitignore`. This must precede any query below its directory.
    pub fn add_file(&mut self, path: &str, contents: Vec<u8>) {
        let change = FileChange {
            path: path.to_owned(),
            before: None,
            after: Some(FileVersion {
                kind: FileKind::Regular,
                bytes: contents.into(),
            }),
        };
        self.0
            .workspace
            .ignore_files
            .insert(path.to_owned(), change);
        if let Some(directory) = self.0.root.join(path).parent() {
            self.0.scopes.remove(directory);
        }
    }

    /// Whether a file is not ignored, or a directory may hold such files.
    pub fn includes(&mut self, path: &str, is_directory: bool) -> bool {
        let path = Path::new(path);
        let bounds = (Bound::Included(path), Bound::Unbounded);
        let next = self.0.workspace.tracked.range::<Path, _>(bounds).next();
        next.is_some_and(|tracked| tracked.starts_with(path))
            || self.0.includes(path, is_directory).unwrap_or(true)
    }
}
