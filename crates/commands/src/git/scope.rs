//! Git's ignore rules in one directory.

use std::io;
use std::ops::Bound;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use gix_ignore::glob::pattern::Case;
use gix_ignore::glob::{Pattern, wildmatch};

use super::repository::{self, Repository};

/// The rules that apply in one directory.
pub struct Scope {
    directory: PathBuf,
    /// The directory's own patterns. The last one that matches decides.
    patterns: Vec<Pattern>,
    /// The enclosing directory, unless this one is the top of a working tree.
    pub parent: Option<Arc<Scope>>,
    repository: Arc<Repository>,
    /// Whether the directory is ignored, in which case no pattern can include its entries.
    pub is_ignored: bool,
}

impl Scope {
    /// Reads the rules of a directory. `read_patterns` gets the path of its `.gitignore`. Repositories are consulted
    /// only if the directory `is_on_disk`.
    pub fn enter(
        directory: &Path,
        parent: Option<Arc<Self>>,
        is_on_disk: bool,
        read_patterns: impl FnOnce(&Path) -> Vec<Pattern>,
    ) -> io::Result<Self> {
        let is_reached = parent
            .as_ref()
            .is_none_or(|parent| parent.includes(directory, true));
        let git_directory = if is_reached && is_on_disk {
            repository::git_directory(directory)
        } else {
            None
        };
        // The rules of a repository end at its submodules.
        let parent = parent.filter(|_| git_directory.is_none());
        let mut patterns = Vec::new();
        let repository = match &parent {
            Some(parent) => Arc::clone(&parent.repository),
            None if !is_on_disk => Arc::default(),
            None => {
                let repository = Repository::open(directory, git_directory.as_deref())?;
                patterns.extend(repository.excludes.iter().flat_map(|rules| parse(rules)));
                Arc::new(repository)
            }
        };
        let is_ignored = parent
            .as_ref()
            .is_some_and(|parent| parent.ignores(directory, true));
        if !is_ignored {
            patterns.extend(read_patterns(&directory.join(".gitignore")));
        }
        Ok(Self {
            directory: directory.to_owned(),
            patterns,
            parent,
            repository,
            is_ignored,
        })
    }

    /// Whether an entry of this directory is ignored. The nearest directory with a matching pattern decides.
    fn ignores(&self, path: &Path, is_directory: bool) -> bool {
        let case = if self.repository.ignores_case {
            Case::Fold
        } else {
            Case::Sensitive
        };
        let verdict = |scope: &Self| {
            let relative = path
                .strip_prefix(&scope.directory)
                .ok()?
                .as_os_str()
                .as_bytes();
            let name_start = memchr::memrchr(b'/', relative).map(|slash| slash + 1);
            let mode = wildmatch::Mode::NO_MATCH_SLASH_LITERAL;
            let pattern = scope.patterns.iter().rfind(|pattern| {
                pattern.matches_repo_relative_path(
                    relative.into(),
                    name_start,
                    Some(is_directory),
                    case,
                    mode,
                )
            })?;
            Some(!pattern.is_negative())
        };
        let mut scopes = std::iter::successors(Some(self), |scope| scope.parent.as_deref());
        self.is_ignored || scopes.find_map(verdict).unwrap_or(false)
    }

    /// Whether an entry of this directory is not ignored, or is in git's index.
    pub fn includes(&self, path: &Path, is_directory: bool) -> bool {
        !self.ignores(path, is_directory) || self.is_indexed(path, is_directory)
    }

    /// Whether git's index has a file, or a file below a directory.
    pub fn is_indexed(&self, path: &Path, is_directory: bool) -> bool {
        let bounds = (Bound::Included(path), Bound::Unbounded);
        let next = self.repository.tracked.range::<Path, _>(bounds).next();
        next.is_some_and(|tracked| tracked == path || (is_directory && tracked.starts_with(path)))
    }
}

/// Parses a file of ignore rules.
pub fn parse(rules: &[u8]) -> Vec<Pattern> {
    // Git also removes a carriage return from a last line without a line feed.
    let rules = rules.strip_suffix(b"\r").unwrap_or(rules);
    gix_ignore::parse(rules, false)
        .map(|(pattern, ..)| pattern)
        .collect()
}
