//! Lists the files that have moved between an agent's workspace and its project, and those that were left out.

use std::io::{self, Write};

use agents::{AppliedChanges, RefreshedWorkspace};

use super::text::printable;
use crate::cli::plural::count;

/// Directories that tools recreate, so that nobody misses their files.
const CACHE_DIRECTORIES: [&str; 8] = [
    ".cache",
    ".gradle",
    ".hypothesis",
    ".mypy_cache",
    ".pytest_cache",
    ".ruff_cache",
    ".turbo",
    "__pycache__",
];

/// The cache directory that contains `path`, with its final slash.
fn cache_directory(path: &str) -> Option<&str> {
    let mut parents = path.match_indices('/').map(|(slash, _)| &path[..=slash]);
    parents.find(|parent| {
        parent
            .rsplit('/')
            .nth(1)
            .is_some_and(|name| CACHE_DIRECTORIES.contains(&name))
    })
}

/// Names the first of the new files that a diff leaves out, except for caches.
pub fn write_omitted(paths: &[String], out: &mut dyn Write) -> io::Result<()> {
    const SHOWN_MAX: usize = 5;
    let paths: Vec<&str> = paths
        .iter()
        .map(String::as_str)
        .filter(|path| cache_directory(path).is_none())
        .collect();
    if paths.is_empty() {
        return Ok(());
    }
    let names = paths[..paths.len().min(SHOWN_MAX)].join(", ");
    let more = if paths.len() > SHOWN_MAX { ", …" } else { "" };
    writeln!(
        out,
        "The diff leaves out new files that the project ignores: {}{more}",
        printable(&names)
    )
}

/// Writes the files that `apply` or `undo` has changed. `verb` starts the first line.
pub fn write_applied(verb: &str, applied: &AppliedChanges, out: &mut dyn Write) -> io::Result<()> {
    const OMITTED_SHOWN_MAX: usize = 20;
    let files = &applied.files_changed;
    writeln!(
        out,
        "{verb} {} in {}",
        count(files.len() as u64, "file"),
        applied.project
    )?;
    for file in files {
        writeln!(out, "  {}", printable(file))?;
    }
    if applied.files_omitted_count > 0 {
        let omitted = count(applied.files_omitted_count, "new file");
        writeln!(out, "Left out {omitted} that the project ignores")?;
    }
    let mut omitted = Vec::new();
    for path in &applied.files_omitted {
        let name = cache_directory(path).unwrap_or(path);
        if !omitted.contains(&name) {
            omitted.push(name);
        }
    }
    for file in omitted.iter().take(OMITTED_SHOWN_MAX) {
        writeln!(out, "  {}", printable(file))?;
    }
    if omitted.len() > OMITTED_SHOWN_MAX {
        writeln!(out, "  … (--json lists more)")?;
    }
    Ok(())
}

/// Writes the result of `agent refresh`.
pub fn write_refreshed(refreshed: &RefreshedWorkspace, out: &mut dyn Write) -> io::Result<()> {
    let files = &refreshed.files_changed;
    writeln!(
        out,
        "Changed {} in the workspace",
        count(files.len() as u64, "file")
    )?;
    for file in files {
        let remark = if refreshed.files_conflicted.contains(file) {
            " (conflict markers)"
        } else {
            ""
        };
        writeln!(out, "  {}{remark}", printable(file))?;
    }
    if refreshed.history_changed {
        writeln!(out, "Updated the git history")?;
    }
    for warning in &refreshed.warnings {
        writeln!(out, "Warning: {}", printable(warning))?;
    }
    Ok(())
}
