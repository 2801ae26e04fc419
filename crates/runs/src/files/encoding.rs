//! Finds the encoding of a file that is being downloaded, so that its `charset` is right.

use std::ops::Range;

use base::erased::{boxed, spawn_blocking};
use bytes::Bytes;
use common::util::file_text::{FileEncoding, is_binary};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::{Download, Error, Files};
use crate::workspace::Entry;

/// How much of a file's start is examined: the requested bytes, within these bounds.
const EXAMINED_BYTES_MIN: u64 = 64 << 10;
const EXAMINED_BYTES_MAX: u64 = 16 << 20;
/// A longer start is read again, so that a slow client does not keep it in memory.
const REUSED_BYTES_MAX: usize = 256 << 10;

impl Files {
    /// Like [`Self::read`], and also returns the file's encoding unless it is binary.
    ///
    /// # Errors
    /// Fails if the start of the file cannot be read. Later errors end the stream.
    #[boxed]
    pub async fn read_with_encoding(
        &self,
        file: Entry,
        range: Range<u64>,
    ) -> Result<(Option<FileEncoding>, Download), Error> {
        let requested = if range.start == 0 { range.end } else { 0 };
        let examined = requested.clamp(EXAMINED_BYTES_MIN, EXAMINED_BYTES_MAX);
        let mut chunks = self.read(file.clone(), 0..examined.min(file.bytes)).await?;
        let mut start = Vec::new();
        while !is_binary(&start)
            && let Some(chunk) = chunks.try_next().await?
        {
            start.extend_from_slice(&chunk);
        }
        drop(chunks);
        let is_whole = start.len() as u64 == file.bytes;
        let found = spawn_blocking(move || (FileEncoding::of(&start, is_whole), start)).await;
        let (encoding, start) = found.expect("finding an encoding does not panic");
        if range.end <= start.len() as u64 && start.len() <= REUSED_BYTES_MAX {
            let bytes = Bytes::from(start).slice(range.start as usize..range.end as usize);
            return Ok((encoding, stream::iter([Ok(bytes)]).boxed()));
        }
        drop(start);
        Ok((encoding, self.read(file, range).await?))
    }
}
