//! Notices that a command met a protected file of a mount, and names the remedy, which an `errno` cannot carry.

use std::ffi::OsStr;

use commands::protection::is_secret_name;
use common::config::{Mount, ProjectAccess};

use super::access_monitor::{has_any, refers_to};

/// How programs report a covered path, in lower case.
const REFUSALS: [&str; 7] = [
    "permission denied",
    "eacces",
    "read-only file system",
    "erofs",
    "resource busy",
    "ebusy",
    "cross-device link",
];
const GIT_WORDS: [&str; 5] = [".git", "hooks", "husky", "config file", "commondir"];
/// Node.js's dotenv carries on without its file, and at most prints this.
const DOTENV_WORDS: [&str; 2] = ["dotenv", " env (0) from .env"];

/// The evidence from the commands of one run.
#[derive(Default)]
pub(super) struct ProtectedFiles {
    /// The mounts that commands see and that protect anything.
    mounts: Vec<Mount>,
    pub are_projects_closed: bool,
    /// The index of the last mount that a script, an argument or a working directory refers to.
    requested_mount: Option<usize>,
    requested_secret: Option<String>,
}

impl ProtectedFiles {
    pub fn new(mounts: &[Mount]) -> Self {
        let is_open = |mount: &Mount| mount.allowed.iter().any(|path| path.as_os_str().is_empty());
        let mounts = mounts.iter().filter(|mount| !is_open(mount));
        Self {
            mounts: mounts.cloned().collect(),
            ..Self::default()
        }
    }

    pub fn record_request(&mut self, text: &str) {
        if self.mounts.is_empty() {
            return;
        }
        self.requested_mount = self.mount_in(text).or(self.requested_mount);
        if let Some(secret) = secret_in(text) {
            self.requested_secret = Some(secret.to_owned());
        }
    }

    fn mount_in(&self, text: &str) -> Option<usize> {
        let mut mounts = self.mounts.iter();
        mounts.position(|mount| refers_to(text, &mount.name))
    }

    /// Returns the warning for the evidence so far, and forgets that evidence.
    pub fn take_warning(&mut self, output: &str) -> Option<String> {
        let (requested, secret) = (self.requested_mount.take(), self.requested_secret.take());
        let named = self.mount_in(output).or(requested);
        // The shell may have entered the mount in an earlier run.
        let mount = self.mounts.get(named.unwrap_or(0))?;
        let is_projects = named.is_some() && mount.holds_projects();
        if is_projects && self.are_projects_closed {
            return Some(ProjectAccess::MOUNT_CLOSED.to_owned());
        }
        let refusals = || output.lines().filter(|line| has_any(line, &REFUSALS));
        let is_protected = |name: &&str| {
            let mut allowed = mount.allowed.iter();
            !allowed.any(|path| path.ends_with(name))
        };
        let unseen = secret.as_deref().or_else(|| secret_in_notice(output));
        let unseen = unseen.filter(|_| named.is_some()).filter(is_protected);
        let (rule, example) = if let Some(line) = refusals().find(|line| has_any(line, &GIT_WORDS))
            && mount.is_writable
        {
            let example = match line {
                _ if line.contains(".husky") => ".husky",
                _ if line.contains("hooks") => ".git/hooks",
                _ => ".git/config",
            };
            ("git's hooks and settings are read-only", example)
        } else if let Some(name) = refusals().find_map(secret_in).or(unseen) {
            ("`.env` files can be neither read nor changed", name)
        } else if is_projects && refusals().next().is_some() {
            (
                "the files that a project ignores cannot be read",
                "PROJECT/FILE",
            )
        } else {
            return None;
        };
        let name = &mount.name;
        Some(format!(
            "{rule} in /mnt/{name} (EACCES). To allow a path, an operator can append it to --mount {name}=DIRECTORY, as \
             in `:allow={example}`"
        ))
    }
}

/// The first name of a `.env` file in a text.
fn secret_in(text: &str) -> Option<&str> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"._-".contains(letter);
    let mut words = text.split(is_separator);
    let named = words.find(|word| word.starts_with('.') && is_secret_name(OsStr::new(word)));
    named.or_else(|| text.contains(DOTENV_WORDS[0]).then_some(".env"))
}

fn secret_in_notice(output: &str) -> Option<&str> {
    output.contains(DOTENV_WORDS[1]).then_some(".env")
}
