//! Collects the files to send with the code, and enforces limits on their number and size.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use runs::workspace::{FileContents, FilePath, MalformedPath};
use serde_json::Value;

const BYTES_MAX: usize = 128 << 20;
const FILES_MAX: usize = 50_000;

/// Why a file's imports could not be collected.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("can't read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error("{} is not a Jupyter notebook of format 4: {source}", path.display())]
    Notebook {
        path: PathBuf,
        source: serde_json::Error,
    },
    #[error(
        "adding {} takes the imports over the limit of {FILES_MAX} files or {} MiB: import large packages as \
         \"npm:NAME\" and pass --allow-packages",
        path.display(), BYTES_MAX >> 20
    )]
    Large { path: PathBuf },
    #[error("{} is not a valid workspace path: {source}", path.display())]
    Path {
        path: PathBuf,
        source: MalformedPath,
    },
    #[error("the name {path:?} is not valid UTF-8, which a workspace requires: rename it")]
    NotUtf8 { path: PathBuf },
    #[error(
        "no test files in {}: name them like *.test.js, put them in a directory test/, or pass them as arguments",
        directory.display()
    )]
    NoTests { directory: PathBuf },
    #[error(
        "the test files belong to different projects: run this command in a directory that contains them all"
    )]
    SeveralProjects,
    #[error(
        "this file is in a member of the workspace {}, whose lock file and other members are not sent with it: install the \
         workspace's packages first",
        root.display()
    )]
    UninstalledWorkspace { root: PathBuf },
}

pub fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |source| Error::Read {
        path: path.to_owned(),
        source,
    }
}

#[derive(Default)]
pub struct FileCollector {
    pub files: BTreeMap<FilePath, FileContents>,
    pub warnings: Vec<String>,
    bytes: usize,
}

impl FileCollector {
    pub fn has(&self, place: &Path) -> bool {
        in_workspace(place).is_ok_and(|path| self.files.contains_key(&path))
    }

    pub fn add(&mut self, place: &Path, bytes: Vec<u8>) -> Result<(), Error> {
        self.bytes += bytes.len();
        if self.bytes > BYTES_MAX || self.files.len() == FILES_MAX {
            return Err(Error::Large {
                path: place.to_owned(),
            });
        }
        self.files.insert(in_workspace(place)?, bytes.into());
        Ok(())
    }
}

fn utf8_path(path: &Path) -> Result<&str, Error> {
    path.to_str().ok_or_else(|| Error::NotUtf8 {
        path: path.to_owned(),
    })
}

fn in_workspace(place: &Path) -> Result<FilePath, Error> {
    utf8_path(place)?.parse().map_err(|source| Error::Path {
        path: place.to_owned(),
        source,
    })
}

/// Reads a file, stopping one byte past `BYTES_MAX` so that the caller can detect an oversized file.
pub fn read(path: &Path) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
    read.map(|_| bytes).map_err(unreadable(path))
}

/// Parses a directory's package.json. Returns null if it is missing or invalid; the run itself reports invalid JSON.
pub fn manifest(directory: &Path) -> Value {
    let path = directory.join("package.json");
    let bytes = path.is_file().then(|| read(&path).ok()).flatten();
    let text = bytes.and_then(|bytes| common::util::text::decode_owned(bytes).ok());
    text.and_then(|text| serde_json::from_str(&text).ok())
        .unwrap_or_default()
}
