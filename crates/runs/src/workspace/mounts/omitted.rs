//! What mounts have withheld from a run: entries whose names are not UTF-8, and protected files.

use std::collections::BTreeSet;
use std::path::PathBuf;

/// Maximum number of paths that a warning names.
const NAMED_MAX: usize = 5;

/// Collects the omitted entries of several listings for one warning.
#[derive(Default)]
pub struct OmittedEntries {
    paths: BTreeSet<PathBuf>,
    has_more: bool,
    /// Python and libraries such as dotenv drop the message of an error, which has the remedy.
    refusals: BTreeSet<String>,
}

impl OmittedEntries {
    /// Adds names from the listing of `directory`, which is relative to `/mnt`.
    pub(super) fn add(&mut self, directory: &str, names: &[PathBuf]) {
        let directory = PathBuf::from("/mnt").join(directory);
        for name in names {
            self.paths.insert(directory.join(name));
            if self.paths.len() > NAMED_MAX {
                self.paths.pop_last();
                self.has_more = true;
            }
        }
    }

    pub(super) fn add_refusal(&mut self, message: &str) {
        if self.refusals.len() < NAMED_MAX {
            self.refusals.insert(message.to_owned());
        }
    }

    /// Returns the messages of the first few refusals since the last call.
    pub fn take_refusals(&mut self) -> BTreeSet<String> {
        std::mem::take(&mut self.refusals)
    }

    /// Returns the warning, if any entry was omitted since the last call.
    pub fn take_warning(&mut self) -> Option<String> {
        let paths = std::mem::take(&mut self.paths);
        let has_more = std::mem::take(&mut self.has_more);
        let paths: Vec<_> = paths.iter().map(|path| format!("{path:?}")).collect();
        let more = if has_more { " and more" } else { "" };
        (!paths.is_empty()).then(|| {
            format!(
                "directory listings omit {}{more}, because their names or link targets are not valid UTF-8; rename \
                 them on the host, for example with `convmv`",
                paths.join(", ")
            )
        })
    }
}
