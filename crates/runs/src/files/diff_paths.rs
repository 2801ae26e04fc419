//! Chooses the paths that a diff lists.

use globset::{Glob, GlobMatcher};

use crate::diff::Listing;

/// Directories that tools fill for themselves. A run's `changed_files` leaves out the same ones.
const TOOL_DIRECTORIES: [&str; 7] = [
    "node_modules",
    "__pycache__",
    ".git",
    ".venv",
    ".cache",
    ".npm",
    ".pytest_cache",
];
/// Longer filters are taken literally, which bounds the work of compiling one.
const PATTERN_BYTES_MAX: usize = 1024;

/// A file, a directory or a glob pattern, as in git's pathspecs.
pub(super) struct PathFilter {
    text: String,
    pattern: Option<GlobMatcher>,
}

impl PathFilter {
    pub fn new(given: &str) -> Self {
        let text = match given.strip_prefix("/workspace") {
            Some(rest) if rest.is_empty() || rest.starts_with('/') => rest.trim_start_matches('/'),
            _ => given.trim_start_matches("./"),
        };
        let text = text.trim_end_matches('/');
        let text = if text == "." { "" } else { text };
        let glob = (text.len() <= PATTERN_BYTES_MAX).then(|| Glob::new(text).ok());
        Self {
            text: text.to_owned(),
            pattern: glob.flatten().map(|glob| glob.compile_matcher()),
        }
    }

    /// Whether the filter matches the path, or a directory above it. Only an absolute filter matches in `/tmp`.
    pub fn matches(&self, path: &str) -> bool {
        let is_match = |part: &str| {
            part == self.text || self.pattern.as_ref().is_some_and(|it| it.is_match(part))
        };
        path.starts_with('/') == self.text.starts_with('/')
            && (self.text.is_empty() || is_match(path) || parents(path).any(is_match))
    }
}

/// The directories above a path, outermost first.
fn parents(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(move |(end, _)| &path[..end])
}

/// The outermost directory around `path` that a tool has filled, unless the filter names it.
pub(super) fn tool_directory<'a>(
    path: &'a str,
    listings: [&Listing; 2],
    filter: Option<&PathFilter>,
) -> Option<&'a str> {
    parents(path).filter(|it| !it.is_empty()).find(|directory| {
        let name = directory.rsplit('/').next().unwrap_or_default();
        let is_named = filter.is_some_and(|it| it.text.split('/').any(|part| part == name));
        let marker = format!("{directory}/pyvenv.cfg");
        let is_environment = listings.iter().any(|it| it.contains_key(&marker));
        (TOOL_DIRECTORIES.contains(&name) || is_environment) && !is_named
    })
}
