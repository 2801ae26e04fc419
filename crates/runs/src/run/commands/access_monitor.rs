//! Notices that a run's commands lacked a mount or the network, and names the setting that grants it.
//!
//! The exit code is weak evidence, because `| tail` and `|| true` hide it. The monitor therefore also uses the
//! sandbox's network counters, the text of the commands, and both ends of their output.

use std::collections::{BTreeSet, VecDeque};

use commands::{CommandSpec, NetworkFailures};
use common::config::{CommandsConfig, Mount, ProjectAccess};
use common::hint::Hint;
use common::warnings::Warnings;

use super::process::Process;
use super::protected_files::ProtectedFiles;
use crate::run::feature::RunScope;
use crate::run::reply::StoredReply;
use crate::run::types::Language;

const MOUNT_ROOT: &str = "/mnt";
/// How much is retained of the start of the output, and of its end.
const SAMPLE_BYTES_MAX: usize = 16 << 10;
const NAMED_MOUNTS_MAX: usize = 5;
const NETWORK_TIMEOUT_HINT: &str =
    "the command may have been waiting for a host that it cannot reach (see --commands-allow-net)";
/// How programs report a missing path, in lower case.
const PATH_ERRORS: [&str; 7] = [
    "no such file",
    "enoent",
    "not exist",
    "not found",
    "cannot ",
    "can't ",
    "read-only file system",
];
/// How programs report a missing network, in lower case.
const NETWORK_ERRORS: [&str; 7] = [
    "network is unreachable",
    "enetunreach",
    "failed to connect",
    "could not resolve host",
    "failure in name resolution",
    "eai_again",
    "unable to resolve host",
];

/// The evidence from the commands of one run.
#[derive(Default)]
pub(super) struct AccessMonitor {
    /// The names of the mounts that the run's code sees, but not its commands.
    hidden_mounts: Vec<String>,
    has_proxy: bool,
    pub protected_files: ProtectedFiles,
    evidence: Evidence,
}

#[derive(Default)]
struct Evidence {
    /// The hidden mounts that a script, an argument or a working directory refers to.
    requested_mounts: BTreeSet<String>,
    output_start: Vec<u8>,
    output_end: VecDeque<u8>,
    has_failed: bool,
    has_failed_lookup: bool,
    has_unroutable_address: bool,
}

impl AccessMonitor {
    /// `node_mounts` apply unless the run has a client's own mounts.
    pub fn new(run: &RunScope<'_>, node_mounts: &[Mount], config: &CommandsConfig) -> Self {
        let mounts = run
            .grant
            .map_or(node_mounts, |grant| &grant.config.run.workspace.mounts);
        let is_visible = |name: &String| config.mounts.iter().any(|mount| mount.name == *name);
        let names = mounts.iter().map(|mount| &mount.name);
        let mut monitor = Self {
            hidden_mounts: names.filter(|name| !is_visible(name)).cloned().collect(),
            has_proxy: !config.allow_net.is_empty(),
            protected_files: ProtectedFiles::new(&config.mounts),
            ..Self::default()
        };
        if run.request.language == Language::Bash {
            monitor.record_request(&run.request.code);
        }
        monitor
    }

    /// Records a command that is about to start.
    pub fn record_start(&mut self, spec: &CommandSpec, projects: &ProjectAccess) {
        self.protected_files.are_projects_closed = !projects.has_mount();
        // An agent's command sees parts of the mount of projects, and its stack traces name them.
        let extra_mounts = spec.extra_mounts.iter().map(|mount| &mount.guest);
        for path in extra_mounts.chain(&spec.workspace_links) {
            self.hidden_mounts.retain(|name| !refers_to(path, name));
        }
        for text in spec.args.iter().chain([&spec.program, &spec.cwd]) {
            self.record_request(text);
        }
    }

    /// Records the next output of any command.
    pub fn record_output(&mut self, bytes: &[u8]) {
        let evidence = &mut self.evidence;
        let free_bytes = SAMPLE_BYTES_MAX - evidence.output_start.len();
        let (start, rest) = bytes.split_at(free_bytes.min(bytes.len()));
        evidence.output_start.extend_from_slice(start);
        let end = &rest[rest.len().saturating_sub(SAMPLE_BYTES_MAX)..];
        let excess = (evidence.output_end.len() + end.len()).saturating_sub(SAMPLE_BYTES_MAX);
        evidence.output_end.drain(..excess);
        evidence.output_end.extend(end);
    }

    /// Records that a command had a non-zero exit code, or did not finish.
    pub fn record_failure(&mut self) {
        self.evidence.has_failed = true;
    }

    /// Records the network counters of a command.
    pub fn record_network(&mut self, failures: NetworkFailures) {
        self.evidence.has_failed_lookup |= failures.lookups > 0;
        self.evidence.has_unroutable_address |= failures.unroutable > 0;
    }

    /// Adds the warnings for the evidence so far, and forgets that evidence.
    pub fn warn(&mut self, warnings: &Warnings) {
        let (mounts, network) = self.take_findings();
        warnings.extend(mounts.into_iter().chain(network));
    }

    /// Adds the warnings to the reply of a run that timed out. A longer timeout would not help a command that waits
    /// for the network, so the hint says that first.
    pub fn explain_timeout<'a>(
        &mut self,
        unfinished: impl Iterator<Item = &'a Process>,
        reply: &mut StoredReply,
    ) {
        // The proxy's reasons reach the output only when a command ends.
        let mut denials = BTreeSet::new();
        for process in unfinished {
            self.record_failure();
            self.record_network(process.network_failures());
            denials.extend(process.denied_connections());
        }
        let (mounts, network) = self.take_findings();
        if (network.is_some() || !denials.is_empty())
            && let Some(error) = &mut reply.error
        {
            let mut hint = Hint::from(NETWORK_TIMEOUT_HINT);
            if let Some(usual) = error.hint.take() {
                hint = hint.then(". Otherwise, ").then(usual);
            }
            error.hint = Some(hint);
        }
        let warnings = mounts.into_iter().chain(network).chain(denials);
        reply.warnings.extend(warnings);
    }

    /// The warning about files, and the warning about the network.
    fn take_findings(&mut self) -> (Option<String>, Option<String>) {
        let mut evidence = std::mem::take(&mut self.evidence);
        let mut sample = std::mem::take(&mut evidence.output_start);
        sample.extend(&evidence.output_end);
        let output = String::from_utf8_lossy(&sample);
        let protected = self.protected_files.take_warning(&output);
        let mounts = self.mount_warning(&evidence, &output).or(protected);
        (
            mounts.or_else(|| read_only_warning(&output)),
            self.network_warning(&evidence, &output),
        )
    }

    fn record_request(&mut self, text: &str) {
        self.protected_files.record_request(text);
        let names = self.hidden_mounts.iter();
        let requested = names.filter(|name| refers_to(text, name));
        self.evidence.requested_mounts.extend(requested.cloned());
    }

    fn mount_warning(&self, evidence: &Evidence, output: &str) -> Option<String> {
        let was_missed = |name: &&String| {
            let is_requested = evidence.requested_mounts.contains(*name);
            if refers_to(output, name) {
                let is_error = |line: &str| refers_to(line, name) && has_any(line, &PATH_ERRORS);
                (is_requested && evidence.has_failed) || output.lines().any(is_error)
            } else {
                // The command has discarded its error, or reports none, like `test -d`.
                is_requested
            }
        };
        let missed = self.hidden_mounts.iter().filter(was_missed);
        let names: Vec<_> = missed.take(NAMED_MOUNTS_MAX).map(String::as_str).collect();
        let paths: Vec<_> = names
            .iter()
            .map(|name| format!("{MOUNT_ROOT}/{name}"))
            .collect();
        (!names.is_empty()).then(|| {
            format!(
                "shell commands do not see {}, because --mount applies only to JavaScript and Python. An operator \
                 can add `--commands-mounts {}` (`mounts` of [commands])",
                paths.join(", "),
                names.join(",")
            )
        })
    }

    fn network_warning(&self, evidence: &Evidence, output: &str) -> Option<String> {
        // Programs also connect to an outside address only to learn their own, so that alone is no failure.
        let is_address_failure = evidence.has_unroutable_address
            && (evidence.has_failed || has_any(output, &NETWORK_ERRORS));
        if !evidence.has_failed_lookup && !is_address_failure {
            return None;
        }
        let warning = if self.has_proxy {
            "a program tried to look up or reach a host directly. Shell commands reach only the hosts in \
             --commands-allow-net (`allow-net` of [commands]), and only through the proxy in HTTPS_PROXY"
        } else {
            "a program tried to use the network, but shell commands have none, and --allow-net does not apply to them. \
             An operator can list hosts in --commands-allow-net (`allow-net` of [commands])"
        };
        Some(warning.to_owned())
    }
}

/// Programs advise `sudo`, `apt` or a flag in these cases, none of which helps in the sandbox.
fn read_only_warning(output: &str) -> Option<String> {
    let is_outside_mounts =
        |line: &str| has_any(line, &["read-only file system"]) && !line.contains(MOUNT_ROOT);
    // Debian's pip prints the first phrase at the start of a long message, and the second at its end.
    let pip_phrases = ["externally-managed-environment", "See PEP 668"];
    let warning = if pip_phrases.iter().any(|phrase| output.contains(phrase)) {
        "the system's Python is read-only. Install packages in a virtual environment, which is saved with the other \
         files: `python3 -m venv .venv && . .venv/bin/activate`"
    } else if output.lines().any(is_outside_mounts) {
        "the sandbox's system directories are read-only. Keep files and installed programs in /workspace"
    } else {
        return None;
    };
    Some(warning.to_owned())
}

pub(super) fn has_any(text: &str, lower_case_phrases: &[&str]) -> bool {
    let text = text.to_ascii_lowercase();
    lower_case_phrases
        .iter()
        .any(|phrase| text.contains(phrase))
}

/// Whether `text` has a path in the mount `name`, or the directory of all mounts, as in `ls /mnt/*`.
pub(super) fn refers_to(text: &str, name: &str) -> bool {
    let is_name_part = |character: char| character.is_alphanumeric() || "_-.".contains(character);
    text.match_indices(MOUNT_ROOT).any(|(start, _)| {
        let before = &text[..start];
        let after = &text[start + MOUNT_ROOT.len()..];
        if (before.ends_with(is_name_part) && !before.ends_with(".."))
            || after.starts_with(is_name_part)
        {
            return false;
        }
        let below = after.trim_start_matches('/');
        let mut names = below.split(|character| !is_name_part(character));
        let first = names.next().unwrap_or_default().trim_end_matches('.');
        first.is_empty() || first == name
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_paths_in_a_mount() {
        for text in [
            "cd /mnt/project",
            "cat '/mnt/project/a b'",
            "ls /mnt",
            "ls /mnt/*",
            "cd ../mnt//project;",
            "file:///mnt/project",
        ] {
            assert!(refers_to(text, "project"), "{text}");
        }
        for text in ["/mnt/projects", "/mnt/other", "/a/mnt/project", "/mnt2"] {
            assert!(!refers_to(text, "project"), "{text}");
        }
    }

    #[test]
    fn names_a_writable_place() {
        for (output, remedy) in [
            ("error: externally-managed-environment", Some("venv")),
            (
                "hint: See PEP 668 for the detailed specification.",
                Some("venv"),
            ),
            (
                "mkdir: cannot create directory '/app': Read-only file system",
                Some("/workspace"),
            ),
            (
                "touch: cannot touch '/mnt/data/a': Read-only file system",
                None,
            ),
            ("done", None),
        ] {
            let warning = read_only_warning(output);
            assert_eq!(warning.is_some(), remedy.is_some(), "{output}");
            assert!(
                warning
                    .unwrap_or_default()
                    .contains(remedy.unwrap_or_default())
            );
        }
    }

    #[test]
    fn retains_both_ends_of_long_output() {
        let mut monitor = AccessMonitor {
            hidden_mounts: vec!["a".to_owned(), "b".to_owned(), "c".to_owned()],
            ..AccessMonitor::default()
        };
        monitor.record_output(b"ls: /mnt/a: No such file\n");
        for _ in 0..10 {
            monitor.record_output(&[b'\n'; 3 * SAMPLE_BYTES_MAX / 2]);
        }
        monitor.record_output(b"see /mnt/c\nls: /mn");
        monitor.record_output(b"t/b: No such file\n");
        assert_eq!(monitor.evidence.output_end.len(), SAMPLE_BYTES_MAX);
        let mut take_warnings = || {
            let warnings = Warnings::default();
            monitor.warn(&warnings);
            warnings.to_stored()
        };
        assert!(take_warnings()[0].contains("`--commands-mounts a,b`"));
        assert!(take_warnings().is_empty());
    }
}
