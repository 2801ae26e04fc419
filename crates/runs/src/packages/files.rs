//! A package's files as packs.
//!
//! The packs are chunks of one byte sequence: an index (a JSON tree of offsets and lengths), then the files that may be
//! modules, then all other files. Workers rely on the chunks' equal size. An archive yields the same packs on every
//! node, so a cluster stores them only once.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Read, Seek, SeekFrom};
use std::ops::Range;

use base::erased::{boxed, spawn_blocking};
use common::util::error_chain::error_chain;
use serde_json::Value;
use storage::BlobId;
use stored_data::blobs::{Blobs, PACK_BYTES_MAX, Pack, PackEncoding};

use crate::workspace::{PackSpool, SpooledPack};

/// The range of each file in a source, by path. No path may be the directory of another.
pub type FileRanges = BTreeMap<String, Range<u64>>;

/// The files of a package.
pub struct PackageFiles {
    /// The packs that hold the index and the contents.
    pub packs: Vec<SpooledPack>,
    /// The offset at which the index ends.
    pub index_end: usize,
    /// The offset at which the files that may be modules end.
    pub code_end: usize,
    /// The unpacked size.
    pub bytes: u64,
}

impl PackageFiles {
    /// Describes files that are already packed.
    pub fn new(packs: Vec<SpooledPack>, index_end: usize, code_end: usize) -> Self {
        Self {
            bytes: packs.iter().map(|pack| pack.contents_bytes as u64).sum(),
            packs,
            index_end,
            code_end,
        }
    }

    /// Packs files into memory, without compression. Blocks.
    pub fn pack(files: BTreeMap<String, Vec<u8>>) -> Self {
        let mut source = Vec::new();
        let mut ranges = FileRanges::new();
        for (path, contents) in files {
            let start = source.len() as u64;
            source.extend(contents);
            ranges.insert(path, start..source.len() as u64);
        }
        let store = |contents: &[u8]| Ok(Pack::new(contents, PackEncoding::Plain).into());
        Self::pack_from(Cursor::new(source), ranges, store)
            .expect("reading from memory cannot fail")
    }

    /// Packs files, with the contents of only one pack in memory. Blocks.
    pub fn pack_from(
        mut source: impl Read + Seek,
        files: FileRanges,
        store: impl Fn(&[u8]) -> io::Result<SpooledPack>,
    ) -> io::Result<Self> {
        let is_code = |path: &str| {
            [".js", ".mjs", ".cjs", ".json"]
                .iter()
                .any(|end| path.ends_with(end))
        };
        let (code, others): (Vec<_>, Vec<_>) =
            files.into_iter().partition(|(path, _)| is_code(path));
        let mut index = Value::Null;
        let mut start = 0;
        for (path, range) in code.iter().chain(&others) {
            let destination = path
                .split('/')
                .fold(&mut index, |directory, name| &mut directory[name]);
            *destination = [start, range.end - range.start].into();
            start += range.end - range.start;
        }
        let index = index.to_string();
        let code_bytes: u64 = code.iter().map(|(_, range)| range.end - range.start).sum();

        let mut packs = Vec::new();
        let mut pending = Vec::new();
        let mut append = |contents: &mut dyn Read| -> io::Result<()> {
            loop {
                contents
                    .take((PACK_BYTES_MAX - pending.len()) as u64)
                    .read_to_end(&mut pending)?;
                if pending.len() < PACK_BYTES_MAX {
                    return Ok(());
                }
                packs.push(store(&pending)?);
                pending.clear();
            }
        };
        append(&mut index.as_bytes())?;
        for (_, range) in code.iter().chain(&others) {
            source.seek(SeekFrom::Start(range.start))?;
            append(&mut (&mut source).take(range.end - range.start))?;
        }
        if !pending.is_empty() {
            packs.push(store(&pending)?);
        }
        Ok(Self::new(
            packs,
            index.len(),
            index.len() + code_bytes as usize,
        ))
    }

    /// Reads stored packs. Returns `None` on any failure, because the package's source is the fallback.
    #[boxed]
    pub async fn load(
        blobs: &Blobs,
        spool: &PackSpool,
        ids: Vec<BlobId>,
        index_end: usize,
        code_end: usize,
    ) -> Option<Self> {
        let mut packs = Vec::new();
        for id in ids {
            let blob = blobs.get(id).await.inspect_err(|error| {
                tracing::warn!(
                    error = error_chain(error),
                    "failed to read a stored package; fetching it again"
                );
            });
            let pack = Pack::of_blob(id, blob.ok()?)?;
            let spool = spool.clone();
            packs.push(spawn_blocking(move || spool.put(&pack)).await.ok()?.ok()?);
        }
        Some(Self::new(packs, index_end, code_end))
    }

    /// The size of the packs in their stored form.
    pub fn blob_bytes(&self) -> u64 {
        self.packs.iter().map(|pack| pack.blob_bytes as u64).sum()
    }

    /// Returns the contents of a file in the top-level directory. Blocks.
    pub fn read(&self, name: &str) -> Option<Vec<u8>> {
        let index: Value = serde_json::from_slice(&self.range(0, self.index_end)?).ok()?;
        let [start, length]: [usize; 2] = serde_json::from_value(index.get(name)?.clone()).ok()?;
        self.range(self.index_end + start, length)
    }

    fn range(&self, mut start: usize, length: usize) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        for pack in &self.packs {
            if start < pack.contents_bytes && bytes.len() < length {
                let contents = pack.read().ok()?.decode()?;
                bytes.extend_from_slice(&contents.part(start, length - bytes.len()));
            }
            start = start.saturating_sub(pack.contents_bytes);
        }
        Some(bytes)
    }
}
