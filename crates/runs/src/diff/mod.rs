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

pub use align::align;
pub use git::git_patch;
pub(crate) use git::{file_patch, is_text};
pub use listing::is_unchanged;
pub use listing::{Listing, differing_entries};
pub use replacements::{Replacement, line_number, replace, replacement_hunks};
pub(crate) use unified::UnifiedDiffer;
pub use unified::quoted_path;
pub use version::{FileChange, FileKind, FileVersion};
