//! Compares texts and file trees, and writes their differences. Nothing here does I/O.
//!
//! * `listing`: the paths at which two trees may differ; `version`: a file before and after a change.
//! * `unified`: the format of `diff -u`; `git`: that of `git diff --binary`.
//! * `replacements`: hunks for changes whose positions are known; `align`: an exact alignment of short texts.

mod align;
mod git;
mod listing;
mod replacements;
mod unified;
mod version;

pub(crate) use align::align;
pub(crate) use git::git_patch;
pub(crate) use listing::{Listing, differing_entries, is_unchanged};
pub(crate) use replacements::{Replacement, line_number, replace, replacement_hunks};
pub(crate) use unified::UnifiedDiffer;
pub use unified::quoted_path;
pub(crate) use version::{FileChange, FileKind, FileVersion};
