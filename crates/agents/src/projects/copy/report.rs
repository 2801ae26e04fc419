//! Tells the model and the caller how a workspace differs from its project.

use common::util::shorten;

use super::CopySettings;
use super::plan::CopyPlan;

/// Maximum number of paths that one sentence names.
const NAMED_PATHS_MAX: usize = 20;
const NAMED_PATH_BYTES_MAX: usize = 120;

fn enumerate(paths: &[String]) -> String {
    let named = paths.iter().take(NAMED_PATHS_MAX);
    let named = named.map(|path| format!("{:?}", shorten::first_bytes(path, NAMED_PATH_BYTES_MAX)));
    let named = named.collect::<Vec<_>>().join(", ");
    match paths.len().saturating_sub(NAMED_PATHS_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// Completes each statement with its paths, and drops those without any.
fn sentences(statements: [(&str, &[String]); 3]) -> Vec<String> {
    statements
        .into_iter()
        .filter(|(_, paths)| !paths.is_empty())
        .map(|(statement, paths)| format!("{statement}: {}.", enumerate(paths)))
        .collect()
}

impl CopyPlan {
    /// Sentences for the system prompt.
    pub fn notes(&self) -> Vec<String> {
        let missing = [
            &self.too_large[..],
            &self.unreadable[..],
            &self.left_out[..],
        ]
        .concat();
        sentences([
            (
                "These ignored paths were copied from the project. You can use them and install packages in them, but \
                 changes to them never reach the user",
                &self.copied[..],
            ),
            (
                "The installed packages in these directories are read-only links to the original project, so \
                 they do not see your changes if they import one of its packages",
                &self.linked[..],
            ),
            (
                "These ignored paths of the project were left out of the copy",
                &missing[..],
            ),
        ])
    }

    /// The problems that an operator can correct.
    pub fn warnings(&self, settings: &CopySettings) -> Vec<String> {
        let entries_max = settings.entries_max;
        let cause = |key: &str| {
            format!(
                "a copy would exceed `{key}` of [agents], three quarters of --workspace-mb, or {entries_max} files"
            )
        };
        let linked = format!(
            "The installed packages in these directories are read-only, because {}",
            cause("dependencies-mb")
        );
        let too_large = format!(
            "These ignored paths are left out, because {}",
            cause("project-mb")
        );
        sentences([
            (linked.as_str(), &self.linked[..]),
            (too_large.as_str(), &self.too_large[..]),
            (
                "These ignored paths are left out, because the server's user cannot read them or their names are not UTF-8",
                &self.unreadable[..],
            ),
        ])
    }
}
