//! Builds packs and changes from uploaded files.

use std::collections::VecDeque;
use std::io::{self, Read};

use aws_lc_rs::digest::{Context, SHA256};
use common::util::hex;
use stored_data::blobs::{PACK_BYTES_MAX, Pack, PackEncoding};

use super::{Change, ChangeKind, FileInputs, FilePath};

/// Converts external files into packs and changes. Small files share a pack. Methods may block.
pub struct Packer<F> {
    /// Called with each completed pack.
    take: F,
    encoding: PackEncoding,
    pending: Vec<u8>,
    /// The files that `pending` consists of, as the index of each change and its number of bytes.
    pending_files: VecDeque<(usize, usize)>,
    inputs: FileInputs,
}

impl<F: FnMut(Pack) -> io::Result<()>> Packer<F> {
    /// Creates an empty packer.
    pub fn new(encoding: PackEncoding, take: F) -> Self {
        Self {
            take,
            encoding,
            pending: Vec::new(),
            pending_files: VecDeque::new(),
            inputs: FileInputs::default(),
        }
    }

    /// Adds a change that has no contents.
    pub fn add(&mut self, path: FilePath, kind: ChangeKind) {
        self.inputs.changes.push(Change { path, kind });
    }

    /// Adds a file by reading `contents` to the end. Returns its size.
    ///
    /// # Errors
    /// Returns any error from the reader or from the `take` callback.
    pub fn add_file(
        &mut self,
        path: FilePath,
        mut contents: impl Read,
        mode: Option<u32>,
        modified_ms: Option<u64>,
    ) -> io::Result<u64> {
        let change = self.inputs.changes.len();
        self.add(
            path,
            ChangeKind::File {
                parts: Vec::new(),
                tag: String::new().into(),
                mode,
                modified_ms,
            },
        );
        let mut hash = Context::new(&SHA256);
        let mut bytes = 0;
        loop {
            let offset = self.pending.len();
            let capacity = PACK_BYTES_MAX - offset;
            let length = (&mut contents)
                .take(capacity as u64)
                .read_to_end(&mut self.pending)?;
            hash.update(&self.pending[offset..]);
            bytes += length as u64;
            match self.pending_files.back_mut() {
                Some((last, last_length)) if *last == change => *last_length += length,
                _ => self
                    .pending_files
                    .extend((length > 0).then_some((change, length))),
            }
            if length < capacity {
                break;
            }
            self.complete_pack()?;
        }
        if let ChangeKind::File { tag, .. } = &mut self.inputs.changes[change].kind {
            *tag = hex::encode(hash.finish().as_ref()).into();
        }
        Ok(bytes)
    }

    /// Completes the last pack and returns all changes with the ids of their packs.
    ///
    /// # Errors
    /// Returns any error from the `take` callback.
    pub fn finish(mut self) -> io::Result<FileInputs> {
        while !self.pending.is_empty() {
            self.complete_pack()?;
        }
        Ok(self.inputs)
    }

    fn complete_pack(&mut self) -> io::Result<()> {
        let end = Pack::boundary(&self.pending);
        let pack = Pack::new(&self.pending[..end], self.encoding);
        self.pending.drain(..end);
        let mut offset = 0;
        while offset < end
            && let Some((change, pending_bytes)) = self.pending_files.pop_front()
        {
            let length = pending_bytes.min(end - offset);
            if let ChangeKind::File { parts, .. } = &mut self.inputs.changes[change].kind {
                // Most files have one part, and a first push would make room for four.
                parts.reserve_exact(usize::from(parts.is_empty()));
                parts.push((pack.id(), offset, length));
            }
            if length < pending_bytes {
                self.pending_files
                    .push_front((change, pending_bytes - length));
            }
            offset += length;
        }
        if self.inputs.packs.insert(pack.id()) {
            (self.take)(pack)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use storage::BlobId;

    use super::*;

    /// Checks that the files read back, and returns their packs.
    fn pack(files: &[&[u8]]) -> HashMap<BlobId, Pack> {
        let mut packs = HashMap::new();
        let mut packer = Packer::new(PackEncoding::Plain, |pack| {
            packs.insert(pack.id(), pack);
            Ok(())
        });
        for file in files {
            packer
                .add_file(FilePath::workspace(), *file, None, None)
                .unwrap();
        }
        for (change, file) in packer.finish().unwrap().changes.iter().zip(files) {
            let ChangeKind::File { parts, .. } = &change.kind else {
                panic!("not a file");
            };
            let parts = parts
                .iter()
                .map(|(id, offset, length)| packs[id].decode().unwrap().part(*offset, *length));
            assert!(parts.collect::<Vec<_>>().concat() == *file);
        }
        packs
    }

    #[test]
    fn an_insertion_changes_only_the_nearest_packs() {
        let blocks: Vec<_> = (0..800_000_u32)
            .map(|number| BlobId::of(&number.to_le_bytes()).0)
            .collect();
        let data = blocks.as_flattened();
        let before = pack(&[data]);
        let mut files = vec![&b"inserted!"[..], b""];
        files.extend(data.chunks(300_001));
        let after = pack(&files);
        assert!(before.len() >= 8);
        assert!(after.keys().filter(|id| !before.contains_key(id)).count() <= 2);
    }
}
