//! Builds packs and changes from uploaded files.

use std::io::{self, Read};

use aws_lc_rs::digest::{Context, SHA256};
use common::util::hex;

use super::{Change, ChangeKind, FileInputs, FilePath};
use crate::blobs::{PACK_BYTES_MAX, Pack};

/// Converts external files into packs and changes. Small files share a pack. Methods may block.
pub struct Packer<F> {
    /// Called with each completed pack.
    take: F,
    open: Vec<u8>,
    /// The (change index, offset, length) of each file part in the open pack, whose id is not known yet.
    unnamed: Vec<(usize, usize, usize)>,
    inputs: FileInputs,
}

impl<F: FnMut(Pack) -> io::Result<()>> Packer<F> {
    /// Creates an empty packer.
    pub fn new(take: F) -> Self {
        Self {
            take,
            open: Vec::new(),
            unnamed: Vec::new(),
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
        let (mut parts, mut hash, mut bytes) = (Vec::new(), Context::new(&SHA256), 0);
        loop {
            let offset = self.open.len();
            let capacity = PACK_BYTES_MAX - offset;
            let length = (&mut contents)
                .take(capacity as u64)
                .read_to_end(&mut self.open)?;
            hash.update(&self.open[offset..]);
            bytes += length as u64;
            if length < capacity {
                let rest = (self.inputs.changes.len(), offset, length);
                self.unnamed.extend((length > 0).then_some(rest));
                break;
            }
            parts.push((self.close()?.id(), offset, length));
        }
        let tag = hex::encode(hash.finish().as_ref()).into();
        self.add(
            path,
            ChangeKind::File {
                parts,
                tag,
                mode,
                modified_ms,
            },
        );
        Ok(bytes)
    }

    /// Completes the last pack and returns all changes with the ids of their packs.
    ///
    /// # Errors
    /// Returns any error from the `take` callback.
    pub fn finish(mut self) -> io::Result<FileInputs> {
        if !self.open.is_empty() {
            self.close()?;
        }
        Ok(self.inputs)
    }

    fn close(&mut self) -> io::Result<Pack> {
        let pack = Pack::new(&self.open);
        self.open.clear();
        for (change, offset, length) in self.unnamed.drain(..) {
            if let ChangeKind::File { parts, .. } = &mut self.inputs.changes[change].kind {
                parts.push((pack.id(), offset, length));
            }
        }
        if self.inputs.packs.insert(pack.id()) {
            (self.take)(pack.clone())?;
        }
        Ok(pack)
    }
}
