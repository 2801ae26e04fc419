//! Detects whether this machine can run shell commands. The `commands` crate includes this file too.

use std::process::Command;
use std::sync::LazyLock;

use super::skip::skip;

/// The probes avoid the product's own check, so that a bug in it fails the tests instead of skipping them.
const PROBES: [(&str, &str, &str); 2] = [
    (
        "unprivileged user namespaces",
        "unshare",
        "--user --map-root-user --mount true",
    ),
    (
        "a working bubblewrap 0.6 or later",
        "bwrap",
        "--unshare-all --unshare-user --ro-bind / / --proc /proc true",
    ),
];

/// Returns whether shell commands can be confined here. If not, reports the current test as skipped.
pub fn can_run_commands() -> bool {
    static MISSING: LazyLock<Option<String>> = LazyLock::new(missing_prerequisite);
    if let Some(missing) = &*MISSING {
        skip(&format!(
            "shell commands need {missing}; see docs/commands-setup.md"
        ));
    }
    MISSING.is_none()
}

fn missing_prerequisite() -> Option<String> {
    PROBES.iter().find_map(|(needed, program, arguments)| {
        let cause = match Command::new(program).args(arguments.split(' ')).output() {
            Ok(output) if output.status.success() => return None,
            Ok(output) => String::from_utf8_lossy(&output.stderr).into_owned(),
            Err(error) => format!("{program}: {error}"),
        };
        Some(format!("{needed} ({})", cause.trim().replace('\n', " ")))
    })
}
