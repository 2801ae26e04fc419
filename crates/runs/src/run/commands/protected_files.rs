//! Notices that a command met a protected file of a mount, and names the remedy, which an `errno` cannot carry.

use std::ffi::OsStr;
use std::path::PathBuf;

use commands::git::repository::read_optional;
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

const NODE_PROGRAMS: [&str; 6] = ["node", "npm", "npx", "pnpm", "yarn", "tsx"];
/// How git shows masked credentials, and reports their absence, in lower case.
const LOGIN_FAILURES: [&str; 4] = [
    "***@",
    "authentication failed for",
    "could not read username",
    "could not read password",
];

/// The evidence from the commands of one run.
#[derive(Default)]
pub(super) struct ProtectedFiles {
    /// The mounts that commands see and that protect anything.
    mounts: Vec<Mount>,
    pub are_projects_closed: bool,
    /// The index of the last mount that a script, an argument or a working directory refers to.
    requested_mount: Option<usize>,
    requested_secret: Option<String>,
    has_requested_husky: bool,
    has_requested_node: bool,
    /// The first path that a request names in that mount, relative to it.
    requested_path: Option<PathBuf>,
}

/// A place in a mount at which a command runs Node.js.
pub(super) struct NodeProject {
    mount: Mount,
    path: PathBuf,
}

impl NodeProject {
    /// The protected `.env` file of a package that uses dotenv, which can fail without any sign. Blocks.
    pub fn unread_secret(&self) -> Option<String> {
        let directory = self.path.ancestors().find(|directory| {
            let manifest = self.mount.directory.join(directory).join("package.json");
            manifest
                .symlink_metadata()
                .is_ok_and(|found| found.is_file())
        })?;
        let (host, secret) = (self.mount.directory.join(directory), directory.join(".env"));
        let is_allowed = self
            .mount
            .allowed
            .iter()
            .any(|path| secret.starts_with(path));
        let uses_dotenv = || {
            String::from_utf8_lossy(&read_optional(&host.join("package.json"))).contains("\"dotenv")
        };
        (!is_allowed && host.join(".env").is_file() && uses_dotenv())
            .then(|| secret.display().to_string())
    }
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
        for word in text.split(is_path_separator) {
            self.has_requested_node |= NODE_PROGRAMS.contains(&word);
            if self.requested_path.is_none() && !word.contains("..") {
                self.requested_path = word.strip_prefix("/mnt/").map(|_| in_mount(word).into());
            }
        }
        self.has_requested_husky |= text.contains("husky");
        if let Some(secret) = secret_in(text) {
            self.requested_secret = Some(secret.to_owned());
        }
    }

    /// Returns where the requests so far run Node.js in a mount.
    pub fn take_node_project(&mut self) -> Option<NodeProject> {
        let (is_node, path) = (
            std::mem::take(&mut self.has_requested_node),
            self.requested_path.take()?,
        );
        let mount = self.mounts.get(self.requested_mount?)?;
        // The warning must not reveal a file of a hidden project.
        (is_node && !mount.holds_projects() && path.is_relative()).then(|| NodeProject {
            mount: mount.clone(),
            path,
        })
    }

    pub fn record_secret(&mut self, path: String) {
        self.requested_secret = Some(path);
    }

    fn mount_in(&self, text: &str) -> Option<usize> {
        let mut mounts = self.mounts.iter();
        mounts.position(|mount| refers_to(text, &mount.name))
    }

    /// Returns the warning for the evidence so far, and forgets that evidence.
    pub fn take_warning(&mut self, output: &str) -> Option<String> {
        let (requested, secret) = (self.requested_mount.take(), self.requested_secret.take());
        let is_husky = std::mem::take(&mut self.has_requested_husky) || output.contains("husky");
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
                _ if line.contains(".git/hooks") => ".git/hooks",
                _ if is_husky => ".git/config:allow=.husky",
                _ => ".git/config",
            };
            ("git's hooks and settings are read-only", example)
        } else if let Some(path) = refusals().find_map(secret_path_in).or(unseen) {
            (
                "`.env` files can be neither read nor changed",
                in_mount(path),
            )
        } else if named.is_some() && has_any(output, &LOGIN_FAILURES) {
            (
                "any credentials in git's settings are masked",
                ".git/config",
            )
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

fn is_path_separator(letter: char) -> bool {
    !letter.is_alphanumeric() && !"._-/".contains(letter)
}

/// Removes `/mnt/NAME/` from the start of a path.
fn in_mount(path: &str) -> &str {
    let inner = path.strip_prefix("/mnt/");
    inner.map_or(path, |rest| rest.split_once('/').unwrap_or_default().1)
}

/// The path of the first `.env` file in an error message.
fn secret_path_in(line: &str) -> Option<&str> {
    let is_secret = |path: &&str| {
        let name = path.rsplit('/').next().unwrap_or_default();
        is_secret_name(OsStr::new(name)) && name != "process.env"
    };
    let path = line.split(is_path_separator).find(is_secret)?;
    Some(path.trim_start_matches("./"))
}

fn secret_in_notice(output: &str) -> Option<&str> {
    output.contains(DOTENV_WORDS[1]).then_some(".env")
}
