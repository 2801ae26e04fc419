//! Lists the files that hold a repository's objects, including those of its alternates. All functions block.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use runs::files::FileSource;

use super::HistoryProblem;
use super::access::{GitDirectory, HistoryPolicy};
use super::refs::is_hex;
use crate::projects::directory::open_file;

/// Three times the number of loose objects at which git packs them by itself.
pub(super) const OBJECT_FILES_MAX: usize = 20_000;
const OBJECT_DIRECTORIES_MAX: usize = 32;

/// A loose object, or one file of a pack. Git never modifies these.
pub(super) struct ObjectFile {
    directory: Arc<OwnedFd>,
    pub name: String,
    pub bytes: u64,
}

impl ObjectFile {
    pub fn into_source(self) -> FileSource {
        FileSource::Host(Box::new(move || {
            Ok(open_file(&self.directory, &self.name)?.take(self.bytes))
        }))
    }
}

/// Returns the largest files first, so that small additions leave most of the stored packs unchanged.
pub(super) fn list(
    policy: &HistoryPolicy,
    common: &GitDirectory,
) -> Result<Vec<ObjectFile>, HistoryProblem> {
    let mut files = BTreeMap::new();
    let mut directories = vec![policy.open(&common.path, b"objects")?];
    let mut known = BTreeSet::from([directories[0].path.clone()]);
    while let Some(directory) = directories.pop() {
        for name in names(&directory)? {
            let file = ObjectFile {
                directory: Arc::clone(&directory.root),
                bytes: directory.stat(&name)?.st_size.unsigned_abs(),
                name: name.clone(),
            };
            files.entry(name).or_insert(file);
        }
        for line in directory
            .read("info/alternates")?
            .split(|byte| *byte == b'\n')
        {
            if line.is_empty() || line.starts_with(b"#") {
                continue;
            }
            let alternate = policy.open(&directory.path, line)?;
            if known.insert(alternate.path.clone()) {
                directories.push(alternate);
            }
            if known.len() > OBJECT_DIRECTORIES_MAX {
                return Err(std::io::Error::other("there are too many alternates").into());
            }
        }
    }
    let mut files: Vec<_> = files.into_values().collect();
    files.sort_by_key(|file| std::cmp::Reverse(file.bytes));
    Ok(files)
}

fn names(directory: &GitDirectory) -> Result<Vec<String>, HistoryProblem> {
    let mut names = Vec::new();
    // Loose objects come first, because a concurrent `git gc` moves them to a pack.
    for prefix in directory.names(".")? {
        if prefix.len() == 2 && is_hex(&prefix) {
            let objects = directory
                .names(&prefix)?
                .into_iter()
                .filter(|name| is_hex(name));
            names.extend(objects.map(|name| format!("{prefix}/{name}")));
        }
        if names.len() > OBJECT_FILES_MAX {
            return Err(HistoryProblem::TooManyFiles);
        }
    }
    let packs = directory.names("pack")?;
    for name in &packs {
        if let Some((stem, "pack" | "idx" | "promisor")) = name.rsplit_once('.')
            && !stem.starts_with('.')
            && ["pack", "idx"]
                .iter()
                .all(|extension| packs.binary_search(&format!("{stem}.{extension}")).is_ok())
        {
            names.push(format!("pack/{name}"));
        }
    }
    Ok(names)
}
