//! Disables the hooks and settings that have appeared while a command ran, because no cover can forbid a new name.
//!
//! Someone on the host may have created them instead, so nothing is deleted.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2, renameat};

use super::names::DISPLACED_SECRET;
use super::settings::Role;
use super::survey::{FoundSetting, version};
use super::{Reason, Survey, Surveyor};
use crate::git::repository::{RULES_BYTES_MAX, read_optional};

const DISABLED_LINE: &[u8] = b"# disabled by mcp-v8: ";
/// The keys that `git init`, `git clone` and their relatives write, by section. None of them names a program.
const HARMLESS_KEYS: [(&str, &str); 14] = [
    (
        "core",
        "repositoryformatversion filemode bare logallrefupdates ignorecase precomposeunicode symlinks autocrlf eol \
         sparsecheckout sparsecheckoutcone sharedrepository worktree",
    ),
    (
        "remote",
        "url pushurl fetch push mirror tagopt promisor partialclonefilter",
    ),
    ("branch", "remote pushremote merge rebase vscode-merge-base"),
    ("user", "name email"),
    (
        "extensions",
        "objectformat refstorage worktreeconfig partialclone relativeworktrees",
    ),
    ("submodule", "url active"),
    ("init", "defaultbranch"),
    ("pull", "rebase ff"),
    ("push", "default autosetupremote"),
    ("commit", "gpgsign"),
    ("gc", "auto"),
    ("index", "sparse version"),
    ("receive", "denynonfastforwards"),
    ("lfs", "repositoryformatversion"),
];

impl Surveyor {
    /// Compares the mount with an earlier survey. Returns a new survey, and a notice for each thing that it disabled.
    pub fn sweep(&mut self, before: &Survey) -> io::Result<(Survey, Vec<String>)> {
        let after = self.survey()?;
        if !self.protection.mount.is_writable {
            return Ok((after, Vec::new()));
        }
        let mut notices = self.protect_displaced_secrets(before);
        for (place, setting) in &after.settings {
            let is_new = !before.settings.contains_key(place)
                && (setting.is_entry || before.absent_settings.contains(&setting.path));
            if !is_new {
                continue;
            }
            let denial = self.protection.denial(&setting.path, Reason::Git);
            match disable(setting) {
                Ok(None) => {}
                Ok(Some(action)) => notices.push(format!("{action}: {denial}")),
                Err(error) => notices.push(format!(
                    "a new hook or setting could not be disabled ({error}), so review it before you run git: {denial}"
                )),
            }
        }
        match notices.is_empty() {
            true => Ok((after, notices)),
            false => Ok((self.survey()?, notices)),
        }
    }

    /// Renames the `.env` files whose directory has moved to where they could be read.
    fn protect_displaced_secrets(&self, before: &Survey) -> Vec<String> {
        let mut notices = Vec::new();
        for (directory, findings) in &self.tree.findings {
            for name in &findings.secrets {
                let path = directory.join(name);
                if !self.protection.is_secret_path(&path)
                    && let Ok(metadata) = path.symlink_metadata()
                    && metadata.nlink() == 1
                    && before.secret_versions.contains(&version(&metadata))
                {
                    let new_name = format!("{DISPLACED_SECRET}{}", metadata.ino());
                    let denial = self.protection.denial(&path, Reason::Secret);
                    notices.push(match rename(&path, new_name.as_ref()) {
                        Ok(()) => format!("a moved file was renamed to {new_name}: {denial}"),
                        Err(error) => format!("a moved file is exposed ({error}): {denial}"),
                    });
                }
            }
        }
        notices
    }
}

/// Returns what it has done, if anything was necessary.
fn disable(setting: &FoundSetting) -> io::Result<Option<&'static str>> {
    let path = &setting.path;
    let metadata = path.symlink_metadata()?;
    let is_plain_file =
        metadata.is_file() && metadata.nlink() == 1 && metadata.len() <= RULES_BYTES_MAX;
    match setting.role {
        Role::Configuration if is_plain_file => {
            let file = open(path, OFlags::RDWR).or_else(|_| open(path, OFlags::RDONLY))?;
            let mut text = Vec::new();
            (&file).take(RULES_BYTES_MAX).read_to_end(&mut text)?;
            let harmless = comment_out(&text);
            if harmless == text {
                return Ok(None);
            }
            if file.write_all_at(&harmless, 0).is_ok() {
                return Ok(Some("new settings were commented out"));
            }
        }
        Role::Redirection if is_plain_file && is_of_worktree(path) => return Ok(None),
        Role::Hooks if metadata.is_dir() => {
            let mut action = None;
            let entries: Vec<_> = path.read_dir()?.collect::<Result<_, _>>()?;
            // No hook has a dot in its name.
            let is_hook = |name: &OsStr| !name.as_encoded_bytes().contains(&b'.');
            if entries.iter().any(|entry| is_hook(&entry.file_name())) {
                action = Some("new hooks were renamed to NAME.disabled");
            }
            let mut hooks = entries.iter().filter(|entry| is_hook(&entry.file_name()));
            if hooks.all(|entry| set_aside(&entry.path()).is_ok()) {
                return Ok(action);
            }
        }
        _ => {}
    }
    set_aside(path)?;
    Ok(Some("a new hook or setting was renamed to NAME.disabled"))
}

/// Whether a `commondir` is as `git worktree add` writes it.
fn is_of_worktree(path: &Path) -> bool {
    let mut above = path.ancestors().skip(2);
    above.next().is_some_and(|all| all.ends_with("worktrees"))
        && above.next().is_some_and(super::names::is_git_directory)
        && read_optional(path).trim_ascii() == b"../.."
}

/// Follows no link, because a command may still be changing the mount.
pub(super) fn open(path: &Path, flags: OFlags) -> io::Result<File> {
    let flags = flags | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS)?.into())
}

fn rename(path: &Path, new_name: &OsStr) -> io::Result<()> {
    let directory = open(path.parent().unwrap_or(path), OFlags::DIRECTORY)?;
    let name = path.file_name().unwrap_or_default();
    Ok(renameat(&directory, name, &directory, new_name)?)
}

fn set_aside(path: &Path) -> io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".disabled");
    if path.with_file_name(&name).symlink_metadata().is_ok() {
        name.push(format!(".{}", path.symlink_metadata()?.ino()));
    }
    rename(path, &name)
}

/// Turns every line that is not plainly harmless into a comment.
fn comment_out(text: &[u8]) -> Vec<u8> {
    let mut result = Vec::with_capacity(text.len());
    let mut keys = "";
    for raw_line in text.split_inclusive(|byte| *byte == b'\n') {
        let line = String::from_utf8_lossy(raw_line.trim_ascii()).to_ascii_lowercase();
        let is_harmless = if line.is_empty() || line.starts_with(['#', ';']) {
            true
        } else if let Some(header) = line.strip_prefix('[') {
            // A setting can follow a header on the same line.
            let inner = header.strip_suffix(']');
            let inner = inner.filter(|inner| !inner.contains([']', '\\']));
            let section = inner.and_then(|inner| inner.split(' ').next());
            let known = HARMLESS_KEYS
                .iter()
                .find(|(name, _)| Some(*name) == section);
            keys = known.map_or("", |(_, keys)| *keys);
            inner.is_some()
        } else {
            let key = line.split('=').next().unwrap_or_default().trim_end();
            !line.ends_with('\\') && keys.split_whitespace().any(|known| known == key)
        };
        if !is_harmless {
            result.extend_from_slice(DISABLED_LINE);
        }
        result.extend_from_slice(raw_line);
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_harmless_settings_stay() {
        let clone = "[core]\n\tbare = false\n[remote \"origin\"]\n\turl = ../a\n# note\n";
        assert_eq!(comment_out(clone.as_bytes()), clone.as_bytes());
        for added in [
            "[core]\n\tfsMonitor = program\n",
            "[core] pager = program\n",
            "[alias]\n\turl = !program\n",
            "[include]\n\tpath = program\n",
            "[user]\n\tname = a\\\nprogram\n",
        ] {
            let result = comment_out(format!("{clone}{added}").as_bytes());
            let result = String::from_utf8(result).unwrap();
            let line = result.lines().find(|line| line.contains("program"));
            assert!(line.unwrap().starts_with('#'), "{result}");
            assert_eq!(comment_out(result.as_bytes()), result.as_bytes());
        }
    }
}
