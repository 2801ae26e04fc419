//! The warnings about files that a run or its commands have lost, and about servers.

use commands::checkout::Changes;
use common::hint::{Hint, HintName};
use common::old_engine::EngineCapability;

use super::kept::{KeptProcess, distinct_names};
use crate::diff::quoted_path;

pub(super) fn omitted_files(changes: &Changes) -> Option<String> {
    (changes.omitted_count > 0).then(|| {
        format!(
            "{} of the command's files cannot be stored and were deleted: {}",
            changes.omitted_count,
            changes.omitted.join(", ")
        )
    })
}

/// For a command whose `/tmp` should have persisted.
pub(super) fn temporary_files(paths: &[String]) -> Option<String> {
    (!paths.is_empty()).then(|| {
        format!(
            "the command's temporary files were discarded, including {}, because {}",
            path_list(paths),
            EngineCapability::PersistentTmp.missing()
        )
    })
}

pub(super) fn overwritten_files(paths: &[String]) -> Option<String> {
    (!paths.is_empty()).then(|| {
        format!(
            "background processes have changed or locked {}, but the session already had a newer version, which has \
             replaced theirs",
            path_list(paths)
        )
    })
}

/// The remedy for a server that ran until it was killed. `may_keep` is whether the run could have kept its processes.
pub(super) fn server_advice(port: u16, may_keep: bool) -> Hint {
    if may_keep {
        return Hint::from(format!("the command was listening on port {port}. "))
            .then(HintName::KeepServer);
    }
    format!(
        "the command was listening on port {port}. A server ends with its command, so start it in the background and \
         query it in the same command: `SERVER >/tmp/log 2>&1 & curl -s --retry 30 --retry-connrefused --retry-delay 1 \
         http://localhost:{port}/; kill $!`"
    ).into()
}

/// The warning about kept processes that have been ended. `kept.js` in the worker writes the same one.
pub(super) fn ended_processes(processes: &[KeptProcess], notice: &str) -> String {
    format!(
        "the session's background processes ({}) were ended, because {notice}, and nothing was restarted",
        distinct_names(processes).join(", ")
    )
}

/// The warning about the files that a run without a session wrote and did not return.
pub fn discarded_warning(paths: &[String]) -> Option<String> {
    (!paths.is_empty()).then(|| {
        format!(
            "the run had no session, so the files that it wrote were discarded, including {}. Pass `session` to keep \
             files, or `return_files` to receive them",
            path_list(paths)
        )
    })
}

pub(super) fn path_list(paths: &[String]) -> String {
    let quoted: Vec<_> = paths.iter().map(|path| quoted_path(path)).collect();
    quoted.join(", ")
}
