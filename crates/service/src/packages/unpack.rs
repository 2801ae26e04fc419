//! Converts a package archive to packs, without writing to disk or interpreting any file's contents.
//!
//! The packs are chunks of one byte sequence: an index (a JSON tree of offsets and lengths), then the files that may be
//! modules, then all other files. An archive yields the same packs on every node, so a cluster stores them only once.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::io::{self, Read};

use serde_json::Value;

use crate::blobs::{PACK_BYTES_MAX, Pack};
use crate::gzip;
use crate::gzip::GzipReader;

const BLOCK_BYTES: usize = 512;
const ENTRIES_MAX: usize = 50_000;
const PATH_BYTES_MAX: usize = 1024;
const DEPTH_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 255;

/// The files of a package.
pub struct PackageFiles {
    pub packs: Vec<Pack>,
    /// The offset at which the index ends.
    pub index_end: usize,
    /// The offset at which the files that may be modules end.
    pub code_end: usize,
    pub bytes: u64,
}

impl PackageFiles {
    pub fn new(packs: Vec<Pack>, index_end: usize, code_end: usize) -> Self {
        Self {
            bytes: packs.iter().map(|it| it.contents_bytes() as u64).sum(),
            packs,
            index_end,
            code_end,
        }
    }

    /// Packs files by their paths, none of which may be the directory of another.
    pub fn pack(files: BTreeMap<String, Vec<u8>>) -> Self {
        packed(files)
    }

    /// Returns the contents of a file in the top-level directory.
    pub fn read(&self, name: &str) -> Option<Vec<u8>> {
        let index: Value = serde_json::from_slice(&self.range(0, self.index_end)).ok()?;
        let [start, length]: [usize; 2] = serde_json::from_value(index.get(name)?.clone()).ok()?;
        Some(self.range(self.index_end + start, length))
    }

    fn range(&self, mut start: usize, length: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        for pack in &self.packs {
            bytes.extend_from_slice(&pack.part(start, length - bytes.len()));
            start = start.saturating_sub(pack.contents_bytes());
        }
        bytes
    }
}

/// The reason that an archive was rejected. Scripts can see these messages.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("it is not a complete .tgz file ({kind})")]
    Unreadable { kind: io::ErrorKind },
    #[error("its path {path:?} points outside the package")]
    LeadsOut { path: String },
    #[error("{path:?} is both a file and a directory")]
    Clash { path: String },
    #[error(
        "it has a path of more than {PATH_BYTES_MAX} bytes or {DEPTH_MAX} names, or a name of more than {NAME_BYTES_MAX} bytes"
    )]
    LongPath,
    #[error("it has more than {ENTRIES_MAX} files and directories")]
    Many,
    #[error("it has no package.json")]
    NoPackage,
    #[error("it is too large")]
    Large,
}

impl From<io::Error> for ArchiveError {
    fn from(error: io::Error) -> Self {
        Self::Unreadable { kind: error.kind() }
    }
}

/// Unpacks an archive. This is CPU-intensive, so do not call it on a runtime thread.
pub fn unpack(archive: &[u8], bytes_max: u64) -> Result<PackageFiles, ArchiveError> {
    let files = files(&decompressed(archive, bytes_max)?)?;
    if !files.contains_key("package.json") {
        return Err(ArchiveError::NoPackage);
    }
    Ok(packed(files))
}

/// Like npm, accepts a tar archive with or without gzip.
fn decompressed(archive: &[u8], bytes_max: u64) -> Result<Cow<'_, [u8]>, ArchiveError> {
    let mut tar = Cow::Borrowed(archive);
    if archive.starts_with(&gzip::MAGIC) {
        let mut bytes = Vec::new();
        GzipReader::new(archive)
            .take(bytes_max + 1)
            .read_to_end(&mut bytes)?;
        tar = Cow::Owned(bytes);
    }
    if tar.len() as u64 > bytes_max {
        return Err(ArchiveError::Large);
    }
    Ok(tar)
}

fn files(mut tar: &[u8]) -> Result<BTreeMap<String, Vec<u8>>, ArchiveError> {
    let (mut files, mut directories) = (BTreeMap::new(), HashSet::new());
    let mut count = 0;
    // Some published archives have an invalid header. Like npm, skip that block and continue at the next valid header.
    while tar.len() >= BLOCK_BYTES {
        let mut is_at_zero_block = true;
        for entry in tar::Archive::new(&mut tar).entries()? {
            let Ok(mut entry) = entry else {
                is_at_zero_block = false;
                break;
            };
            if count + directories.len() >= ENTRIES_MAX {
                return Err(ArchiveError::Many);
            }
            count += 1;
            let path = strip_root(&String::from_utf8_lossy(&entry.path_bytes()))?;
            // Skip links and devices, as npm does.
            if entry.header().entry_type().is_file()
                && !path.is_empty()
                && !entry.path_bytes().ends_with(b"/")
            {
                let mut bytes = Vec::new();
                if (entry.read_to_end(&mut bytes)? as u64) < entry.size() {
                    return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
                }
                directories.extend(path.match_indices('/').map(|(at, _)| path[..at].to_owned()));
                files.insert(path, bytes);
            }
        }
        // Two zero blocks end the archive.
        if is_at_zero_block && tar.starts_with(&[0; BLOCK_BYTES]) {
            break;
        }
    }
    match files.keys().find(|it| directories.contains(*it)) {
        Some(path) => Err(ArchiveError::Clash { path: path.clone() }),
        None => Ok(files),
    }
}

/// Validates a path and strips the archive's top-level directory, whatever its name.
fn strip_root(path: &str) -> Result<String, ArchiveError> {
    if path.len() > PATH_BYTES_MAX
        || path.split('/').count() > DEPTH_MAX
        || path.split('/').any(|name| name.len() > NAME_BYTES_MAX)
    {
        return Err(ArchiveError::LongPath);
    }
    if path.starts_with('/') || path.split(['/', '\\']).any(|name| name == "..") {
        return Err(ArchiveError::LeadsOut {
            path: path.to_owned(),
        });
    }
    let names = path
        .split('/')
        .skip(1)
        .filter(|name| !matches!(*name, "" | "."));
    Ok(names.collect::<Vec<_>>().join("/"))
}

fn packed(files: BTreeMap<String, Vec<u8>>) -> PackageFiles {
    let is_code = |path: &str| {
        [".js", ".mjs", ".cjs", ".json"]
            .iter()
            .any(|end| path.ends_with(end))
    };
    let (code, others): (Vec<_>, Vec<_>) = files.into_iter().partition(|(path, _)| is_code(path));
    let (mut index, mut start) = (Value::Null, 0);
    for (path, bytes) in code.iter().chain(&others) {
        let destination = path
            .split('/')
            .fold(&mut index, |directory, name| &mut directory[name]);
        *destination = [start, bytes.len()].into();
        start += bytes.len();
    }
    let mut row = index.to_string().into_bytes();
    let index_end = row.len();
    let code_end = index_end + code.iter().map(|(_, bytes)| bytes.len()).sum::<usize>();
    for (_, bytes) in code.into_iter().chain(others) {
        row.extend_from_slice(&bytes);
    }
    let packs = row.chunks(PACK_BYTES_MAX).map(Pack::new).collect();
    PackageFiles::new(packs, index_end, code_end)
}
