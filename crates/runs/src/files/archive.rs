//! Reads and writes workspace directories as tar archives.

use std::cell::Cell;
use std::ffi::OsStr;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt as _;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use stored_data::blobs::Pack;
use tar::{Archive, Builder, EntryType, Header};

use super::{Download, Error};
use crate::workspace::{
    ChangeKind, Entry, EntryKind, Failure, FileLookup, FilePath, Packer, Workspaces,
};

const BLOCK_BYTES: u64 = 512;
/// Two blocks of zeros end an archive.
static END: [u8; 1024] = [0; 1024];
/// Maximum size of the headers between two files. Long names are read into memory, whatever length they declare.
const HEADERS_BYTES_MAX: u64 = 1 << 20;
/// Maximum number of entries, which equals the limit of a workspace.
const ENTRIES_MAX: usize = 100_000;
/// Maximum total length of an archive's paths, because they are sent to a worker in a single frame.
const NAMES_BYTES_MAX: usize = 16 << 20;

/// Unpacks an archive, and any archives concatenated to it, into `directory`. Devices and pipes are skipped.
pub(super) fn read(
    bytes: impl Read,
    directory: &FilePath,
    bytes_max: u64,
    packer: &mut Packer<impl FnMut(Pack) -> io::Result<()>>,
) -> Result<(), Error> {
    let left = Cell::new(HEADERS_BYTES_MAX);
    let mut bytes = LimitedReader { bytes, left: &left };
    let mut totals = Totals::default();
    packer.add(directory.clone(), ChangeKind::Directory);
    let mut start = Some(Vec::new());
    while let Some(first_header) = start {
        let archive = Archive::new(first_header.as_slice().chain(&mut bytes));
        read_entries(archive, &left, directory, bytes_max, &mut totals, packer)?;
        start = next_archive(&mut bytes)?;
    }
    // Read to the end, because the gzip checksum comes last.
    io::copy(&mut bytes, &mut io::sink())?;
    Ok(())
}

/// Running totals over all entries of an upload.
#[derive(Default)]
struct Totals {
    entries: usize,
    contents_bytes: u64,
    names_bytes: usize,
}

/// Skips the padding after an archive, and returns the first header of the next archive if one follows.
fn next_archive(bytes: &mut impl Read) -> io::Result<Option<Vec<u8>>> {
    loop {
        let mut block = Vec::new();
        if bytes.by_ref().take(BLOCK_BYTES).read_to_end(&mut block)? < BLOCK_BYTES as usize {
            return Ok(None);
        }
        if !END.starts_with(&block) {
            let mut header = Header::from_byte_slice(&block).clone();
            let stated = header.cksum().ok();
            header.set_cksum();
            return Ok((stated == header.cksum().ok()).then_some(block));
        }
    }
}

/// Whether an entry is a sparse file in pax format. The tar crate would return its block map as its contents.
fn is_pax_sparse(entry: &mut tar::Entry<'_, impl Read>) -> io::Result<bool> {
    let mut records = entry.pax_extensions()?.into_iter().flatten().flatten();
    Ok(records.any(|record| record.key_bytes().starts_with(b"GNU.sparse.")))
}

/// An archive does not state its encoding, and replacing the invalid bytes would give different files the same name.
fn utf8_name(bytes: &[u8]) -> Result<String, Error> {
    let name = str::from_utf8(bytes).map_err(|_| Error::NotUtf8 {
        name: OsStr::from_bytes(bytes).to_owned(),
    })?;
    Ok(name.to_owned())
}

fn read_entries(
    mut archive: Archive<impl Read>,
    left: &Cell<u64>,
    directory: &FilePath,
    bytes_max: u64,
    totals: &mut Totals,
    packer: &mut Packer<impl FnMut(Pack) -> io::Result<()>>,
) -> Result<(), Error> {
    for entry in archive.entries()? {
        let mut entry = entry?;
        let size = entry.size();
        totals.contents_bytes = totals.contents_bytes.saturating_add(size);
        if totals.contents_bytes > bytes_max {
            return Err(Error::TooLarge { bytes_max });
        }
        left.set(size + HEADERS_BYTES_MAX);
        let resolve = |name: String| {
            directory
                .join(&name)
                .map_err(|why| Error::InArchive { name, why })
        };
        let path = resolve(utf8_name(&entry.path_bytes())?)?;
        let target = utf8_name(&entry.link_name_bytes().unwrap_or_default())?;
        totals.entries += 1;
        totals.names_bytes += path.as_str().len() + target.len();
        if totals.entries > ENTRIES_MAX || totals.names_bytes > NAMES_BYTES_MAX {
            return Err(Error::TooMany {
                entries_max: ENTRIES_MAX,
            });
        }
        let header = entry.header();
        let modified_ms = header.mtime().ok().map(|it| it.saturating_mul(1000));
        let mode = header.mode().ok();
        match header.entry_type() {
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                if is_pax_sparse(&mut entry)? {
                    return Err(Error::Sparse { path });
                }
                let read = packer.add_file(path, entry, mode, modified_ms)?;
                if read < size {
                    return Err(io::Error::other("the archive ends in the middle of a file").into());
                }
                left.set(HEADERS_BYTES_MAX);
            }
            EntryType::Directory => packer.add(path, ChangeKind::Directory),
            EntryType::Symlink => packer.add(path, ChangeKind::Link { target }),
            EntryType::Link => packer.add(
                path,
                ChangeKind::HardLink {
                    target: resolve(target)?,
                },
            ),
            _ => {}
        }
    }
    Ok(())
}

/// A reader that fails once more than `left` bytes are read.
struct LimitedReader<'a, R> {
    bytes: R,
    left: &'a Cell<u64>,
}

impl<R: Read> Read for LimitedReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.bytes.read(buffer)?;
        let left = self.left.get().checked_sub(read as u64);
        self.left.set(
            left.ok_or_else(|| {
                io::Error::other("the archive has too much data between its files")
            })?,
        );
        Ok(read)
    }
}

/// Streams a tar archive of a directory's contents, or of a single file.
pub(super) fn write(
    all: Workspaces,
    FileLookup {
        mut itself,
        mut below,
    }: FileLookup,
) -> Download {
    if itself.kind == EntryKind::File {
        itself.name = itself
            .name
            .rsplit('/')
            .next()
            .unwrap_or_default()
            .to_owned();
        below = vec![itself];
    }
    let entries = stream::iter(below).flat_map(move |entry| {
        let is_file = entry.kind == EntryKind::File && entry.target.is_none();
        let size = if is_file { entry.bytes } else { 0 };
        let padding = Bytes::from_static(&END[..(size.wrapping_neg() % BLOCK_BYTES) as usize]);
        stream::iter([headers(&entry, size).map_err(Failure::from)])
            .chain(all.read(entry, 0..size))
            .chain(stream::iter([Ok(padding)]))
    });
    let end = stream::iter([Ok(Bytes::from_static(&END))]);
    entries.chain(end).map_err(Error::Unread).boxed()
}

/// Encodes the tar headers that precede an entry's contents.
fn headers(entry: &Entry, size: u64) -> io::Result<Bytes> {
    let mut header = Header::new_gnu();
    header.set_size(size);
    header.set_mode(entry.mode & 0o777);
    header.set_mtime(entry.modified_ms / 1000);
    header.set_uid(0);
    header.set_gid(0);
    header.set_entry_type(match (&entry.target, entry.kind) {
        (Some(_), _) => EntryType::Symlink,
        (None, EntryKind::File) => EntryType::Regular,
        (None, _) => EntryType::Directory,
    });
    let mut builder = Builder::new(Vec::new());
    match &entry.target {
        Some(target) => builder.append_link(&mut header, &entry.name, target)?,
        None => builder.append_data(&mut header, &entry.name, io::empty())?,
    }
    Ok(std::mem::take(builder.get_mut()).into())
}
