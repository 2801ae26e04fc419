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
/// Git follows no longer chain of symbolic refs.
const SYMBOLIC_DEPTH_MAX: usize = 5;

/// The refs of a working tree by name, including `HEAD`.
pub struct Refs {
    /// The length of an object id. Git refuses all of `packed-refs` if one line has another length.
    id_digits: usize,
    ids: BTreeMap<String, String>,
    symbolic: BTreeMap<String, String>,
    /// Whether a ref was left out because its name is not UTF-8.
    pub has_omissions: bool,
}

pub(super) fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Names are decoded lossily, so such a name may stand for several refs.
fn is_undecodable(name: &str) -> bool {
    name.contains(char::REPLACEMENT_CHARACTER)
}

fn is_copied(name: &str) -> bool {
    NAMESPACES.iter().any(|prefix| name.starts_with(prefix))
        && is_plain_path(name)
        && is_ref_name(name)
}

/// The rules of `git check-ref-format` that a plain path can still break.
fn is_ref_name(name: &str) -> bool {
    !name.ends_with('.')
        && !name.contains("..")
        && !name.contains("@{")
        && name
            .bytes()
            .all(|byte| byte > b' ' && !b"\x7f~^:?*[\\".contains(&byte))
        && name
            .split('/')
            .all(|part| !part.starts_with('.') && !part.ends_with(".lock"))
}

impl Refs {
    /// Starts from the contents of `HEAD`. Returns `None` if they are invalid.
    pub fn of_head(head: &[u8], id_digits: usize) -> Option<Self> {
        let mut refs = Self {
            id_digits,
            ids: BTreeMap::new(),
            symbolic: BTreeMap::new(),
            has_omissions: false,
        };
        refs.add("HEAD", &String::from_utf8_lossy(head));
        refs.contains("HEAD").then_some(refs)
    }

    pub(super) fn read(
        private: &GitDirectory,
        common: &GitDirectory,
        id_digits: usize,
    ) -> io::Result<Self> {
        let mut refs = Self::of_head(&private.read("HEAD")?, id_digits)
            .ok_or_else(|| io::Error::other("HEAD is missing or invalid"))?;
        if refs.symbolic.values().any(|branch| is_undecodable(branch)) {
            return Err(io::Error::other(
                "the name of the current branch is not UTF-8: rename it with `git branch -m`",
            ));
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
                // Unlike a ref's name, a directory's may end with a dot.
                if !is_copied(name.strip_suffix('.').unwrap_or(&name)) {
                    continue;
                }
                if is_undecodable(&name) {
                    refs.has_omissions = true;
                    continue;
                }
                if FileType::from_raw_mode(common.stat(&name)?.st_mode).is_dir() {
                    directories.push(format!("{name}/"));
                } else {
                    refs.add_loose(&name, &common.read(&name)?);
                }
            }
        }
        refs.add_packed(&common.read("packed-refs")?);
        Ok(refs)
    }

    /// Adds the ref in the file `name`.
    pub fn add_loose(&mut self, name: &str, contents: &[u8]) {
        if is_copied(name) {
            self.add(name, &String::from_utf8_lossy(contents));
        }
    }

    /// Adds the refs in `packed-refs` that no loose ref overrides.
    pub fn add_packed(&mut self, contents: &[u8]) {
        for line in String::from_utf8_lossy(contents).lines() {
            if let Some((id, name)) = line.split_once(' ')
                && is_copied(name)
            {
                self.add(name, id);
            }
        }
    }

    fn contains(&self, name: &str) -> bool {
        self.ids.contains_key(name) || self.symbolic.contains_key(name)
    }

    /// Like git, ignores a malformed value.
    fn add(&mut self, name: &str, value: &str) {
        if is_undecodable(name) {
            self.has_omissions = true;
            return;
        }
        if self.contains(name) {
            return;
        }
        let value = value.trim_ascii();
        if let Some(target) = value
            .strip_prefix("ref: ")
            .filter(|target| is_copied(target))
        {
            self.symbolic.insert(name.to_owned(), target.to_owned());
        } else if value.len() == self.id_digits && is_hex(value) {
            self.ids.insert(name.to_owned(), value.to_owned());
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
        let targets =
            std::iter::successors(self.symbolic.get("HEAD"), |name| self.symbolic.get(*name));
        let branch = targets.take(SYMBOLIC_DEPTH_MAX).last();
        if let Some(id) = self.ids.get(branch.map_or("HEAD", String::as_str)) {
            let _ = writeln!(text, "{id} HEAD");
        }
        if let Some(branch) = branch {
            let _ = writeln!(text, "{branch} BRANCH");
        }
        text
    }
}
