//! The names that are protected, in every spelling that some file system treats as the same.

use std::ffi::OsStr;
use std::path::Path;

/// The words that mark a `.env` file as one without values, as in `.env.example`.
const TEMPLATE_WORDS: [&str; 7] = [
    "example", "sample", "template", "tpl", "dist", "defaults", "schema",
];
/// The start of the name of a `.env` file that a command has moved to a place without protection.
pub(super) const DISPLACED_SECRET: &str = ".env.protected.";
/// The entries of a git directory that are hooks or settings.
pub(super) const GIT_SETTINGS: [&str; 4] = ["config", "config.worktree", "commondir", "hooks"];
/// The entries by which git recognizes its directory, in lower case. `commondir` replaces the last two.
pub(super) const GIT_MARKERS: [&str; 3] = ["head", "objects", "refs"];

/// Removes the differences that macOS or Windows ignore: case, invisible characters, and dots or spaces at the end.
pub(super) fn fold(name: &OsStr) -> String {
    let is_invisible = |letter: char| matches!(letter, '\u{200c}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{206a}'..='\u{206f}' | '\u{feff}');
    let mut folded = name.to_string_lossy().to_lowercase();
    folded.retain(|letter| !is_invisible(letter));
    match folded.trim_end_matches(['.', ' ']) {
        "git~1" => ".git".to_owned(),
        "env~1" => ".env".to_owned(),
        trimmed => trimmed.to_owned(),
    }
}

/// For a name of the `.env` family, whether it is that of a template.
fn is_template(name: &OsStr) -> Option<bool> {
    let folded = fold(name);
    let words = || folded.split(|letter: char| !letter.is_alphanumeric());
    let is_variant = folded.starts_with('.') && matches!(words().nth(1), Some("env" | "envrc"));
    (is_variant || folded.ends_with(".env"))
        .then(|| words().any(|word| TEMPLATE_WORDS.contains(&word)))
}

/// Whether a name is `.env` or a variant such as `.env.local`, `.envrc` or `prod.env`, and not that of a template.
pub fn is_secret_name(name: &OsStr) -> bool {
    is_template(name) == Some(false)
}

pub(super) fn is_template_name(name: &OsStr) -> bool {
    is_template(name) == Some(true)
}

pub(super) fn is_displaced_secret(name: &OsStr) -> bool {
    fold(name).starts_with(DISPLACED_SECRET)
}

pub(super) fn is_dot_git(name: &OsStr) -> bool {
    fold(name) == ".git"
}

/// Whether a path is among installed packages. Their `.env` files are public, and must not block a reinstallation.
pub(super) fn is_in_packages(relative: &Path) -> bool {
    let mut names = relative.iter();
    names.any(|name| name == "node_modules" || name == "site-packages")
}

/// Whether git would accept a directory as its own. `has` checks the directory for an entry.
pub(super) fn has_git_markers(has: impl Fn(&str) -> bool) -> bool {
    has("HEAD") && (has("commondir") || (has("objects") && has("refs")))
}

/// Whether a directory is `.git`, a bare repository, or the git directory of a submodule or a worktree.
pub(super) fn is_git_directory(directory: &Path) -> bool {
    directory.file_name().is_some_and(is_dot_git)
        || has_git_markers(|name| directory.join(name).symlink_metadata().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_recognized_in_every_spelling() {
        let is_secret = |name: &str| is_secret_name(OsStr::new(name));
        for name in [
            ".env",
            ".ENV",
            ".env.local",
            ".env-prod",
            ".env~",
            ".envrc",
            "prod.env",
            ".env. ",
            ".e\u{200c}nv",
        ] {
            assert!(is_secret(name), "{name}");
        }
        for name in [
            ".env.example",
            ".env.local.Sample",
            ".environment",
            "env",
            "example.env",
            "process.env.js",
        ] {
            assert!(!is_secret(name), "{name}");
        }
    }
}
