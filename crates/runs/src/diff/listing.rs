//! Compares the listings of two workspaces without reading any file.

use std::collections::{BTreeMap, BTreeSet};

use super::FileKind;
use crate::workspace::Entry;

/// The files and symbolic links of a workspace, by path.
pub type Listing = BTreeMap<String, Entry>;

/// Whether both entries exist and are known to be equal. A file that was rewritten with the same contents is not.
pub fn is_unchanged(old: Option<&Entry>, new: Option<&Entry>) -> bool {
    old.zip(new).is_some_and(|(old, new)| {
        FileKind::of_entry(old) == FileKind::of_entry(new)
            && old.target == new.target
            && (old.target.is_some() || old.is_stored_like(new))
    })
}

/// The paths that may have changed, in order, each with its old and its new entry.
pub fn differing_entries<'a>(
    before: &'a Listing,
    after: &'a Listing,
) -> Vec<(&'a String, Option<&'a Entry>, Option<&'a Entry>)> {
    let paths: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    paths
        .into_iter()
        .map(|path| (path, before.get(path), after.get(path)))
        .filter(|(_, old, new)| !is_unchanged(*old, *new))
        .collect()
}
