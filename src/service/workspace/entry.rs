//! What a worker tells of files. Code may have had a hand in it: no number in it is trusted.

use std::ops::Range;

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use serde::{Deserialize, Serialize};
use worker_protocol::Done;

use super::{Base64, ContentTag, Failure, FilePath, Pack, Refusal};
use crate::storage::BlobId;

static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// What a worker is asked of its files.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Wanted<'a> {
    /// What stands at each of these, and what is in it.
    pub paths: &'a [FilePath],
    /// All that is below a directory.
    pub deep: bool,
    /// The contents of the files in a directory too.
    pub all_contents: bool,
}

impl Wanted<'_> {
    /// As a worker reads it.
    pub fn json(&self) -> String {
        serde_json::to_string(self).expect("plain data has a JSON form")
    }
}

/// What stands at a path.
#[derive(Clone, Debug, Deserialize)]
pub struct Finding {
    /// A file or a directory; its name is the path.
    pub itself: Entry,
    /// What is in a directory.
    pub below: Vec<Entry>,
}

impl Finding {
    /// What a worker has answered, for each path that was wanted.
    ///
    /// # Errors
    /// It has not understood the question.
    pub fn all_of(done: &Done) -> Result<Vec<Result<Self, Refusal>>, Refusal> {
        let json = done.handed.as_ref().and_then(|it| it.found.as_deref());
        serde_json::from_str(json.unwrap_or_default()).map_err(|_| Refusal::NoFiles)
    }
}

/// A name, and what it stands for.
#[derive(Clone, Debug, Deserialize)]
pub struct Entry {
    /// The name; where all below a directory is listed, the path from there.
    pub name: String,
    /// What it stands for.
    pub kind: EntryKind,
    /// As `stat` has it.
    pub mode: u32,
    /// Where it leads, if it is a symbolic link.
    pub target: Option<String>,
    /// The size of a file.
    pub bytes: u64,
    /// When it was written last, in milliseconds since 1970.
    #[serde(deserialize_with = "milliseconds")]
    pub modified_ms: u64,
    /// The name of its contents.
    #[serde(default)]
    pub tag: ContentTag,
    #[serde(default)]
    packed: Vec<Extent>,
    /// What the worker has in memory, by where it begins.
    #[serde(default)]
    pieces: Vec<(u64, Base64)>,
}

/// What a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EntryKind {
    /// A file, or a symbolic link to one.
    File,
    /// A directory.
    Directory,
    /// A symbolic link to a directory, or to nothing.
    Link,
}

#[derive(Clone, Debug, Deserialize)]
struct Extent {
    start: u64,
    end: u64,
    pack: BlobId,
    offset: usize,
}

/// Where some bytes of a file are.
enum Source {
    Here(Bytes),
    /// Offset and length in a pack.
    Packed(BlobId, usize, usize),
}

impl Entry {
    /// A range of the file; `pack_of` finds its packs.
    pub(super) fn read<P, F>(
        self,
        range: Range<u64>,
        pack_of: P,
    ) -> impl Stream<Item = Result<Bytes, Failure>>
    where
        P: Fn(BlobId) -> F + Clone,
        F: Future<Output = Result<Pack, Failure>>,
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

    /// Together they are exactly as long as the range. Holes are zeros.
    fn sources(self, range: Range<u64>) -> impl Iterator<Item = Source> {
        let packed = self.packed.into_iter();
        let packed = packed.map(|it| (it.start..it.end, Source::Packed(it.pack, it.offset, 0)));
        let pieces = self.pieces.into_iter().map(|(start, Base64(bytes))| {
            (
                start..start.saturating_add(bytes.len() as u64),
                Source::Here(bytes),
            )
        });
        let mut parts: Vec<_> = packed.chain(pieces).collect();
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

/// Code can set a file's time to anything.
fn milliseconds<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let ms = Option::<f64>::deserialize(deserializer)?;
    // A cast from a float ends at the bounds.
    Ok(ms.unwrap_or_default() as u64)
}
