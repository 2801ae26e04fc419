//! The names that a node writes in `raft/`, `state/` and `snapshots/`. It neither reads nor deletes any other entry.

use std::io;
use std::path::Path;

use base::files::{is_number, remove_own_entries};

/// Returns the number in the name of a log segment.
pub(crate) fn segment_number(name: &str) -> Option<u64> {
    name.strip_suffix(".log")
        .filter(|digits| digits.len() == 20)?
        .parse()
        .ok()
}

/// Whether the name is that of a finished or an unfinished snapshot file.
pub(crate) fn is_snapshot(name: &str) -> bool {
    let is_hex = |text: &str, length| {
        text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    name.split_once('.').is_some_and(|(id, rest)| {
        is_hex(id, 32)
            && (rest == "unfinished"
                || rest
                    .strip_suffix(".snapshot")
                    .is_some_and(|digest| is_hex(digest, 64)))
    })
}

/// Durably deletes the log, the state and the snapshots of a data directory. Their directories may be mount points.
pub(crate) fn remove_log_and_state(directory: &Path) -> io::Result<()> {
    remove_own_entries(&directory.join("raft"), |name| {
        name == "unfinished" || segment_number(name).is_some()
    })?;
    remove_own_entries(&directory.join("state"), |name| {
        matches!(name, "CURRENT" | "CURRENT.new" | "unfinished") || is_number(name)
    })?;
    remove_own_entries(&directory.join("snapshots"), is_snapshot)
}
