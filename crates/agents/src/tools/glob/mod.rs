//! The `glob` tool, with the patterns of Node.js's `fs.glob`.

mod pattern;

use std::collections::{BTreeMap, HashSet};

use runs::files::view::{FileView, Inode, join};
use serde::Deserialize;

use self::pattern::Segment;
use super::context::{
    SKIPPED_DIRECTORIES, TimeLimit, ToolContext, ToolError, absolute, display, fail, if_accessible,
};

const LISTED_PATHS_MAX: usize = 1000;
/// Bounds the memory of a search in a mount, which can have any number of files.
const VISITED_PATHS_MAX: usize = 500_000;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GlobInput {
    pattern: String,
    path: Option<String>,
}

/// Lists the paths that match a pattern.
pub(super) fn run(context: &mut ToolContext, input: &GlobInput) -> Result<String, ToolError> {
    let root = absolute(input.path.as_deref().unwrap_or_default());
    if context.resolve(&root)?.inode != Some(Inode::Directory) {
        return fail(format!("{} is not a directory.", display(&root)));
    }
    let mut search = Search {
        limit: context.time_limit(),
        view: &mut context.view,
        skipped: SKIPPED_DIRECTORIES
            .into_iter()
            .filter(|name| !input.pattern.contains(name))
            .collect(),
        found: BTreeMap::new(),
    };
    for alternative in pattern::expand_braces(&input.pattern)? {
        if alternative.starts_with('/') {
            search.walk("/", &pattern::parse(&alternative)?)?;
        } else {
            search.walk(&root, &pattern::parse(&alternative)?)?;
            if !alternative.starts_with("../") {
                search.found.remove(&root);
            }
        }
    }
    if search.found.is_empty() {
        return Ok(
            "No files match. Start the pattern with **/ to search subdirectories.".to_owned(),
        );
    }
    let mut rows = Vec::new();
    for (path, is_directory) in search.found.iter().take(LISTED_PATHS_MAX) {
        rows.push(format!(
            "{}{}",
            display(path),
            if *is_directory { "/" } else { "" }
        ));
    }
    let omitted = search.found.len() - rows.len();
    if omitted > 0 {
        rows.push(format!("[{omitted} more paths; narrow the pattern]"));
    }
    Ok(rows.join("\n"))
}

struct Search<'a> {
    view: &'a mut FileView,
    limit: TimeLimit,
    skipped: Vec<&'static str>,
    /// The matching paths, and whether each is a directory.
    found: BTreeMap<String, bool>,
}

impl Search<'_> {
    /// Adds the matches of one pattern. Only a literal segment leads through a link.
    fn walk(&mut self, start: &str, segments: &[Segment]) -> Result<(), ToolError> {
        // Each item is a path, whether it is a directory, and the number of segments that it has matched.
        let mut pending = vec![(start.to_owned(), true, 0)];
        let mut visited = HashSet::new();
        while let Some((path, is_directory, index)) = pending.pop() {
            self.limit.check()?;
            if visited.len() + pending.len() + self.found.len() > VISITED_PATHS_MAX {
                return fail(format!(
                    "The pattern covers more than {VISITED_PATHS_MAX} paths. Narrow it."
                ));
            }
            let Some(segment) = segments.get(index) else {
                self.found.insert(path, is_directory);
                continue;
            };
            if !visited.insert((path.clone(), index)) {
                continue;
            }
            let resolved = if_accessible(self.view.resolve(&path))?;
            let Some(directory) =
                resolved.filter(|resolved| resolved.inode == Some(Inode::Directory))
            else {
                continue;
            };
            if let Segment::Literal(name) = segment {
                if matches!(&name[..], "" | "." | "..") {
                    pending.push((join(&path, name), is_directory || name == "..", index + 1));
                } else if let Some(inode) =
                    if_accessible(self.view.child(&directory.real, name))?.flatten()
                {
                    pending.push((join(&path, name), inode == Inode::Directory, index + 1));
                }
                continue;
            }
            let is_last = index + 1 == segments.len();
            let is_recursive = matches!(segment, Segment::AnyDepth);
            if is_recursive {
                pending.push((path.clone(), is_directory, index + 1));
            }
            if is_recursive || !is_last {
                self.view.preload(&directory.real, &self.skipped, false);
            }
            let entries = if_accessible(self.view.list(&directory.real))?.unwrap_or_default();
            for (name, inode) in entries.iter() {
                self.limit.check()?;
                let is_directory = *inode == Inode::Directory;
                if (is_directory || is_last)
                    && !self.skipped.contains(&name.as_str())
                    && segment.matches(name)
                {
                    let next = if is_recursive && is_directory {
                        index
                    } else {
                        index + 1
                    };
                    pending.push((join(&path, name), is_directory, next));
                }
            }
        }
        Ok(())
    }
}
