//! Reads a repository's `HEAD`, branches and tags. All functions block.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;

use rustix::fs::FileType;

use super::access::GitDirectory;
use crate::projects::directory::is_plain_path;

/// The stash and the private refs of tools stay out.
const NAMESPACES: [&str; 5] = [
    "refs/heads/",
    "refs/tags/",
    "refs/remotes/",
    "refs/notes/",
    "refs/replace/",
];
const LOOSE_REFS_MAX: usize = 100_000;

/// The refs of a working tree by name, including `HEAD`.
#[derive(Default)]
pub(super) struct Refs {
    ids: BTreeMap<String, String>,
    symbolic: BTreeMap<String, String>,
}

pub(super) fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_copied(name: &str) -> bool {
    NAMESPACES.iter().any(|prefix| name.starts_with(prefix))
        && is_plain_path(name)
        && !name.ends_with(".lock")
        && name.bytes().all(|byte| byte > b' ')
}

impl Refs {
    pub fn read(private: &GitDirectory, common: &GitDirectory) -> io::Result<Self> {
        let mut refs = Self::default();
        refs.add("HEAD", &String::from_utf8_lossy(&private.read("HEAD")?));
        if refs.ids.is_empty() && refs.symbolic.is_empty() {
            return Err(io::Error::other("HEAD is missing or invalid"));
        }
        // Loose refs come first, because they take precedence and a concurrent `git gc` moves them to `packed-refs`.
        let mut directories = Vec::from(NAMESPACES.map(str::to_owned));
        let mut count = 0;
        while let Some(directory) = directories.pop() {
            for name in common.names(&directory)? {
                count += 1;
                if count > LOOSE_REFS_MAX {
                    return Err(io::Error::other(
                        "there are too many loose refs: run `git gc`",
                    ));
                }
                let name = format!("{directory}{name}");
                if !is_copied(&name) || name.contains(char::REPLACEMENT_CHARACTER) {
                    continue;
                }
                if FileType::from_raw_mode(common.stat(&name)?.st_mode).is_dir() {
                    directories.push(format!("{name}/"));
                } else {
                    refs.add(&name, &String::from_utf8_lossy(&common.read(&name)?));
                }
            }
        }
        for line in String::from_utf8_lossy(&common.read("packed-refs")?).lines() {
            if let Some((id, name)) = line.split_once(' ')
                && is_copied(name)
            {
                refs.add(name, id);
            }
        }
        Ok(refs)
    }

    /// Like git, ignores a malformed value.
    fn add(&mut self, name: &str, value: &str) {
        let value = value.trim_ascii();
        if let Some(target) = value
            .strip_prefix("ref: ")
            .filter(|target| is_copied(target))
        {
            self.symbolic.insert(name.to_owned(), target.to_owned());
        } else if matches!(value.len(), 40 | 64) && is_hex(value) {
            self.ids
                .entry(name.to_owned())
                .or_insert_with(|| value.to_owned());
        }
    }

    fn packed(&self) -> String {
        let mut text = String::new();
        for (name, id) in self.ids.iter().filter(|(name, _)| *name != "HEAD") {
            let _ = writeln!(text, "{id} {name}");
        }
        text
    }

    /// The names and contents of the files that give a git directory these refs.
    pub fn files(&self) -> Vec<(String, String)> {
        let mut files = vec![("packed-refs".to_owned(), self.packed())];
        files.extend(
            self.ids
                .get("HEAD")
                .map(|id| ("HEAD".to_owned(), format!("{id}\n"))),
        );
        files.extend(
            self.symbolic
                .iter()
                .map(|(name, target)| (name.clone(), format!("ref: {target}\n"))),
        );
        files
    }

    /// Lines of a value and a name, for the scripts. `BRANCH` has the name of the current branch.
    pub fn snapshot(&self) -> String {
        let mut text = self.packed();
        let branch = self.symbolic.get("HEAD");
        if let Some(id) = self.ids.get(branch.map_or("HEAD", String::as_str)) {
            let _ = writeln!(text, "{id} HEAD");
        }
        if let Some(branch) = branch {
            let _ = writeln!(text, "{branch} BRANCH");
        }
        text
    }
}
