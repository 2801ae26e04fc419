//! File listings reported by a worker. User code can influence them, so no number in them is trusted.

use std::ops::Range;

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use serde::{Deserialize, Serialize};
use sessions::HeapId;
use storage::BlobId;
use stored_data::blobs::PackContents;
use worker_protocol::Done;

use super::{Base64, ContentTag, Failure, FilePath, Refusal};

static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// A query for files in a worker's workspace.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct FileQuery<'a> {
    /// The paths to return, with their contents.
    pub paths: &'a [FilePath],
    /// Whether to list directories recursively.
    pub deep: bool,
    /// Whether to include the contents of the files in a directory.
    pub all_contents: bool,
}

impl FileQuery<'_> {
    /// Serializes the query for the worker.
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("plain data serializes to JSON")
    }
}

/// The result of looking up one path.
#[derive(Clone, Debug, Deserialize)]
pub struct FileLookup {
    /// The file or directory itself. Its name is the full path.
    pub itself: Entry,
    /// The entries of a directory.
    #[serde(deserialize_with = "descendants")]
    pub below: Vec<Entry>,
}

impl FileLookup {
    /// Parses the worker's response, which has one result for each requested path.
    ///
    /// # Errors
    /// Returns [`Refusal::NoFiles`] if the response is missing or malformed.
    pub fn parse_all(done: &Done) -> Result<Vec<Result<Self, Refusal>>, Refusal> {
        let json = done.handed.as_ref().and_then(|it| it.found.as_deref());
        serde_json::from_str(json.unwrap_or_default()).map_err(|_| Refusal::NoFiles)
    }

    /// Records the heap that reported the entries, which makes their packs readable.
    pub(crate) fn in_heap(self, heap: Option<HeapId>) -> Self {
        Self {
            itself: self.itself.in_heap(heap),
            below: self
                .below
                .into_iter()
                .map(|entry| entry.in_heap(heap))
                .collect(),
        }
    }
}

/// A file, directory or symbolic link, with its metadata.
#[derive(Clone, Debug, Deserialize)]
pub struct Entry {
    /// The entry's name or, in a recursive listing, its path relative to the listed directory.
    pub name: String,
    /// The type of the entry.
    pub kind: EntryKind,
    /// The mode, as `stat` reports it.
    pub mode: u32,
    /// The target of a symbolic link.
    pub target: Option<String>,
    /// The size of a file.
    pub bytes: u64,
    /// The modification time, in milliseconds since the Unix epoch.
    #[serde(deserialize_with = "milliseconds")]
    pub modified_ms: u64,
    /// The tag that identifies the contents.
    #[serde(default)]
    pub tag: ContentTag,
    #[serde(default)]
    packed: Vec<Extent>,
    /// The chunks that are in the worker's memory, each with its offset in the file.
    #[serde(default)]
    pieces: Vec<(u64, Base64)>,
    /// The heap whose history must list the file's packs. Only the node sets it.
    #[serde(skip)]
    pub(super) heap: Option<HeapId>,
}

/// The type of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntryKind {
    /// A file, or a symbolic link to one.
    File,
    /// A directory.
    Directory,
    /// A symbolic link to a directory, or a dangling one.
    Link,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct Extent {
    start: u64,
    end: u64,
    pack: BlobId,
    offset: usize,
}

/// The location of a range of a file's bytes.
pub(crate) enum Source {
    /// The bytes themselves.
    Here(Bytes),
    /// Offset and length in a pack.
    Packed(BlobId, usize, usize),
}

impl Entry {
    /// A directory whose metadata is unknown.
    pub(crate) fn directory(name: String) -> Self {
        Self {
            name,
            kind: EntryKind::Directory,
            mode: 0,
            target: None,
            bytes: 0,
            modified_ms: 0,
            tag: ContentTag::default(),
            packed: Vec::new(),
            pieces: Vec::new(),
            heap: None,
        }
    }

    /// A file that is one range of a pack, and whose metadata is unknown.
    pub(crate) fn in_pack(name: String, bytes: u64, pack: BlobId, offset: usize) -> Self {
        Self {
            kind: EntryKind::File,
            bytes,
            packed: vec![Extent {
                start: 0,
                end: bytes,
                pack,
                offset,
            }],
            ..Self::directory(name)
        }
    }

    /// Records the heap that reported the entry, which makes its packs readable.
    pub(crate) fn in_heap(self, heap: Option<HeapId>) -> Self {
        Self { heap, ..self }
    }

    /// Whether two files are stored identically, which proves that their contents are equal without reading them.
    pub(crate) fn is_stored_like(&self, other: &Self) -> bool {
        self.bytes == other.bytes && self.packed == other.packed && self.pieces == other.pieces
    }

    /// Streams a range of the file, loading packs with `pack_of`.
    pub(super) fn read<P, F>(
        self,
        range: Range<u64>,
        pack_of: P,
    ) -> impl Stream<Item = Result<Bytes, Failure>>
    where
        P: Fn(BlobId) -> F + Clone,
        F: Future<Output = Result<PackContents, Failure>>,
    {
        futures::stream::iter(self.sources(range)).then(move |source| {
            let pack_of = pack_of.clone();
            async move {
                let (id, offset, length) = match source {
                    Source::Here(bytes) => return Ok(bytes),
                    Source::Packed(id, offset, length) => (id, offset, length),
                };
                let bytes = pack_of(id).await?.part(offset, length);
                match bytes.len() == length {
                    true => Ok(bytes),
                    false => Err(Failure::io(format!("pack {id} is too short"))),
                }
            }
        })
    }

    /// Returns sources that cover exactly the range. Holes read as zeros.
    pub(crate) fn sources(self, range: Range<u64>) -> impl Iterator<Item = Source> {
        let packed = self.packed.into_iter();
        let packed = packed.map(|it| (it.start..it.end, Source::Packed(it.pack, it.offset, 0)));
        let chunks = self.pieces.into_iter().map(|(start, Base64(bytes))| {
            (
                start..start.saturating_add(bytes.len() as u64),
                Source::Here(bytes),
            )
        });
        let mut parts: Vec<_> = packed.chain(chunks).collect();
        parts.sort_by_key(|(part, _)| part.start);
        let (mut parts, mut at) = (parts.into_iter().peekable(), range.start);
        std::iter::from_fn(move || {
            let from = Some(at).filter(|at| *at < range.end)?;
            while parts.next_if(|(part, _)| part.end <= from).is_some() {}
            let Some((part, source)) = parts.next_if(|(part, _)| part.start <= from) else {
                let next = parts.peek().map_or(range.end, |(part, _)| part.start);
                at += (next.min(range.end) - from).min(ZEROS.len() as u64);
                return Some(Source::Here(Bytes::from_static(
                    &ZEROS[..(at - from) as usize],
                )));
            };
            at = part.end.min(range.end);
            let (skipped, length) = ((from - part.start) as usize, (at - from) as usize);
            Some(match source {
                Source::Here(bytes) => Source::Here(bytes.slice(skipped..skipped + length)),
                Source::Packed(id, offset, _) => {
                    Source::Packed(id, offset.saturating_add(skipped), length)
                }
            })
        })
    }
}

/// Rejects a name that leaves the listed directory, because clients use these names as paths on their own disks.
fn descendants<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Entry>, D::Error> {
    let entries = Vec::<Entry>::deserialize(deserializer)?;
    let escapes = |entry: &Entry| {
        entry
            .name
            .split('/')
            .any(|name| matches!(name, "" | "." | ".."))
    };
    if entries.iter().any(escapes) {
        return Err(serde::de::Error::custom("a name is not a relative path"));
    }
    Ok(entries)
}

/// Deserializes a timestamp leniently, because code can set a file's time to any value.
fn milliseconds<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let ms = Option::<f64>::deserialize(deserializer)?;
    // A float-to-integer cast saturates.
    Ok(ms.unwrap_or_default() as u64)
}
