//! Explains why code cannot find a file that exists on the user's machine.

use std::path::{Path, PathBuf};

use super::agent::printable;
use super::project::root_of;

/// The texts before the quoted path in the errors of Node.js and Python. An execution's error has no field for the path.
const MISSING_FILE_MARKERS: [&str; 3] = [
    "] No such file or directory: ",
    "ENOENT: ",
    "Cannot find module ",
];

/// The directories of this machine in which a user may expect code to find its files.
#[derive(Default)]
pub struct HostFiles {
    directories: Vec<PathBuf>,
    is_remote: bool,
}

impl HostFiles {
    /// Uses the current directory and, if `script` is a file, its directory and its project.
    pub fn new(script: Option<&str>, is_remote: bool) -> Self {
        let mut directories = vec![PathBuf::from(".")];
        if let Some(script) = script.and_then(|path| Path::new(path).canonicalize().ok()) {
            directories.push(root_of(&script).to_owned());
            directories.extend(script.parent().map(Path::to_owned));
        }
        Self {
            directories,
            is_remote,
        }
    }

    /// Returns advice if an error's message names a missing file that exists here.
    pub fn hint(&self, message: &str) -> Option<String> {
        let path = missing_path(message)?;
        let path = path.strip_prefix("/workspace/").unwrap_or(path);
        let found = self
            .directories
            .iter()
            .find_map(|directory| directory.join(path).canonicalize().ok())?;
        let directory = if found.is_dir() {
            found.as_path()
        } else {
            found.parent()?
        };
        let remedy = if self.is_remote {
            "copy it into a session with `mcp-v8 session cp`, or have the server started with `--mount`".to_owned()
        } else {
            format!(
                "add `--mount data={}`, and use the path /mnt/data/{}",
                shell_word(&directory.to_string_lossy()),
                found.strip_prefix(directory).ok()?.display()
            )
        };
        let hint =
            format!("{path} exists on this machine, but the sandbox cannot see it: {remedy}");
        Some(printable(&hint).into_owned())
    }
}

fn missing_path(message: &str) -> Option<&str> {
    let (_, rest) = MISSING_FILE_MARKERS
        .iter()
        .find_map(|marker| message.split_once(marker))?;
    let (_, quoted) = rest.lines().next()?.split_once('\'')?;
    // A copy or a rename has a second path, and a name may contain an apostrophe.
    let (path, _) = quoted
        .split_once("' ")
        .or_else(|| quoted.rsplit_once('\''))?;
    Some(path).filter(|path| !path.is_empty())
}

fn shell_word(text: &str) -> String {
    if text
        .chars()
        .all(|letter| letter.is_alphanumeric() || "/._-".contains(letter))
    {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
