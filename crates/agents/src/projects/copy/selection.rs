//! The patterns that choose which ignored files a workspace gets.

use gix_ignore::glob::Pattern;
use gix_ignore::glob::pattern::Case;
use gix_ignore::glob::wildmatch::Mode;

use super::walk::ProjectEntry;

/// What installers write outside a dependency directory. Python recreates its bytecode, which would double the files.
const DEFAULT_PATTERNS: [&str; 14] = [
    "*.egg-info/",
    "_version.py",
    "*.cpython-*.so",
    "*.abi3.so",
    "uv.lock",
    "package-lock.json",
    "pnpm-lock.yaml",
    "yarn.lock",
    "bun.lock",
    "bun.lockb",
    ".pnp.*",
    "**/.yarn/install-state.gz",
    "Cargo.lock",
    "!__pycache__/",
];

/// The default patterns, followed by a project's `copy-ignored`.
pub(super) struct Selection {
    patterns: Vec<Pattern>,
    /// The directories that the patterns lead through, such as `/build` for `build/*.h`.
    ancestors: Vec<Pattern>,
}

fn parse(line: &str) -> Option<Pattern> {
    gix_ignore::parse(line.as_bytes(), false)
        .next()
        .map(|(pattern, ..)| pattern)
}

fn is_match(pattern: &Pattern, entry: &ProjectEntry) -> bool {
    pattern.matches_repo_relative_path(
        entry.path.as_bytes().into(),
        entry.path.rfind('/').map(|slash| slash + 1),
        Some(entry.is_directory()),
        Case::Sensitive,
        Mode::NO_MATCH_SLASH_LITERAL,
    )
}

impl Selection {
    pub fn new(configured: &[String]) -> Self {
        let mut ancestors = Vec::new();
        for line in configured.iter().filter(|line| !line.starts_with('!')) {
            let path = line.trim_matches('/');
            for (slash, _) in path.match_indices('/') {
                ancestors.extend(parse(&format!("/{}/", &path[..slash])));
            }
        }
        let lines = DEFAULT_PATTERNS
            .into_iter()
            .chain(configured.iter().map(String::as_str));
        Self {
            patterns: lines.filter_map(parse).collect(),
            ancestors,
        }
    }

    /// Whether the last matching pattern selects the entry. `None` if no pattern matches.
    pub fn selects(&self, entry: &ProjectEntry) -> Option<bool> {
        let last = self
            .patterns
            .iter()
            .rfind(|pattern| is_match(pattern, entry));
        last.map(|pattern| !pattern.is_negative())
    }

    /// Whether a pattern names something inside this ignored directory.
    pub fn leads_through(&self, entry: &ProjectEntry) -> bool {
        self.ancestors
            .iter()
            .any(|pattern| is_match(pattern, entry))
    }
}
