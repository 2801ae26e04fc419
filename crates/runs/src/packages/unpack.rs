//! Converts a package archive to packs, in bounded memory and without interpreting any file's contents.

use std::collections::{HashMap, HashSet};
use std::fmt::Write as _;
use std::io::{self, BufReader, Read, Seek, Write};

use stored_data::blobs::Pack;

use super::files::{FileRanges, PackageFiles};
use crate::gzip::{self, GzipReader};
use crate::workspace::PackSpool;

const COPY_BYTES: usize = 256 << 10;
const BLOCK_BYTES: usize = 512;
const ENTRIES_MAX: usize = 50_000;
const PATH_BYTES_MAX: usize = 1024;
const DEPTH_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 255;

/// The reason that an archive was rejected. Scripts can see these messages.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ArchiveError {
    #[error("it is not a complete .tgz file ({kind})")]
    Unreadable { kind: io::ErrorKind },
    #[error("its path {path:?} points outside the package")]
    LeadsOut { path: String },
    #[error("{path:?} is both a file and a directory")]
    Clash { path: String },
    #[error("{path:?} is also the escaped form of a name that is not UTF-8")]
    Ambiguous { path: String },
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
    #[error("the node cannot write it to its disk ({kind})")]
    Disk { kind: io::ErrorKind },
}

impl From<io::Error> for ArchiveError {
    fn from(error: io::Error) -> Self {
        Self::Unreadable { kind: error.kind() }
    }
}

/// Unpacks an archive. This is CPU-intensive, so do not call it on a runtime thread.
pub fn unpack(
    archive: &[u8],
    bytes_max: u64,
    spool: &PackSpool,
) -> Result<PackageFiles, ArchiveError> {
    let mut tar = spool.buffer();
    // Like npm, accept a tar archive with or without gzip.
    let tar_bytes = if archive.starts_with(&gzip::MAGIC) {
        copy(GzipReader::new(archive), &mut tar, bytes_max)?
    } else {
        copy(archive, &mut tar, bytes_max)?
    };
    tar.rewind()?;
    let files = files(BufReader::with_capacity(COPY_BYTES, &mut tar), tar_bytes)?;
    if !files.contains_key("package.json") {
        return Err(ArchiveError::NoPackage);
    }
    let encoding = spool.encoding();
    PackageFiles::pack_from(tar, files, |contents| {
        spool.put(&Pack::new(contents, encoding))
    })
    .map_err(|error| ArchiveError::Disk { kind: error.kind() })
}

/// Unlike `io::copy`, this tells a damaged archive from a full disk.
fn copy(
    mut source: impl Read,
    target: &mut impl Write,
    bytes_max: u64,
) -> Result<u64, ArchiveError> {
    let mut buffer = vec![0; COPY_BYTES];
    let mut bytes = 0;
    while let length @ 1.. = source.read(&mut buffer)? {
        bytes += length as u64;
        if bytes > bytes_max {
            return Err(ArchiveError::Large);
        }
        target
            .write_all(&buffer[..length])
            .map_err(|error| ArchiveError::Disk { kind: error.kind() })?;
    }
    Ok(bytes)
}

fn files(mut tar: BufReader<impl Read + Seek>, tar_bytes: u64) -> Result<FileRanges, ArchiveError> {
    let mut files = FileRanges::new();
    let mut directories = HashSet::new();
    let mut was_escaped = HashMap::new();
    let mut count = 0;
    // Some published archives have an invalid header. Like npm, skip that block and continue at the next valid header.
    while let start = tar.stream_position()?
        && start + BLOCK_BYTES as u64 <= tar_bytes
    {
        let mut is_at_zero_block = true;
        for entry in tar::Archive::new(&mut tar).entries()? {
            let Ok(entry) = entry else {
                is_at_zero_block = false;
                break;
            };
            if count + directories.len() >= ENTRIES_MAX {
                return Err(ArchiveError::Many);
            }
            count += 1;
            let path = strip_root(&escape_invalid_bytes(&entry.path_bytes()))?;
            // Skip links and devices, as npm does.
            if entry.header().entry_type().is_file()
                && !path.is_empty()
                && !entry.path_bytes().ends_with(b"/")
            {
                let position = start + entry.raw_file_position();
                let range = position..position.saturating_add(entry.size());
                if range.end > tar_bytes {
                    return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
                }
                let is_escaped = str::from_utf8(&entry.path_bytes()).is_err();
                if was_escaped.insert(path.clone(), is_escaped) == Some(!is_escaped) {
                    return Err(ArchiveError::Ambiguous { path });
                }
                directories.extend(path.match_indices('/').map(|(at, _)| path[..at].to_owned()));
                files.insert(path, range);
            }
        }
        // Two zero blocks end the archive.
        let mut block = [0; BLOCK_BYTES];
        if is_at_zero_block && tar.stream_position()? + BLOCK_BYTES as u64 <= tar_bytes {
            tar.read_exact(&mut block)?;
            if block == [0; BLOCK_BYTES] {
                break;
            }
            tar.seek_relative(-(BLOCK_BYTES as i64))?;
        }
    }
    match files.keys().find(|it| directories.contains(*it)) {
        Some(path) => Err(ArchiveError::Clash { path: path.clone() }),
        None => Ok(files),
    }
}

/// Writes each byte that is not UTF-8 as `%XX`. The user cannot rename a package's files, so they are not refused.
fn escape_invalid_bytes(path: &[u8]) -> String {
    let mut escaped = String::new();
    for chunk in path.utf8_chunks() {
        escaped.push_str(chunk.valid());
        for byte in chunk.invalid() {
            let _ = write!(escaped, "%{byte:02X}");
        }
    }
    escaped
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
