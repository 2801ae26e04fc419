use std::io::{self, Read};

use sha2::{Digest as _, Sha256};

use super::{Brought, Change, ChangeKind, FilePath, PACK_BYTES_MAX, Pack};
use crate::hex;

/// Makes packs and changes of files that come from outside. Small files share a pack. It blocks.
pub struct Packer<F> {
    /// Gets each pack when it is full.
    take: F,
    open: Vec<u8>,
    /// What lies in the open pack, which has no name yet: the number of the change, offset and length.
    unnamed: Vec<(usize, usize, usize)>,
    brought: Brought,
}

impl<F: FnMut(Pack) -> io::Result<()>> Packer<F> {
    /// One without any change.
    pub fn new(take: F) -> Self {
        Self {
            take,
            open: Vec::new(),
            unnamed: Vec::new(),
            brought: Brought::default(),
        }
    }

    /// A change without bytes.
    pub fn add(&mut self, path: FilePath, kind: ChangeKind) {
        self.brought.changes.push(Change { path, kind });
    }

    /// A file with all that can be read. Tells how much that was.
    ///
    /// # Errors
    /// Those of the reader, and of who takes the packs.
    pub fn add_file(
        &mut self,
        path: FilePath,
        mut contents: impl Read,
        mode: Option<u32>,
        modified_ms: Option<u64>,
    ) -> io::Result<u64> {
        let (mut parts, mut hash, mut bytes) = (Vec::new(), Sha256::new(), 0);
        loop {
            let offset = self.open.len();
            let room = PACK_BYTES_MAX - offset;
            let length = (&mut contents)
                .take(room as u64)
                .read_to_end(&mut self.open)?;
            hash.update(&self.open[offset..]);
            bytes += length as u64;
            if length < room {
                let rest = (self.brought.changes.len(), offset, length);
                self.unnamed.extend((length > 0).then_some(rest));
                break;
            }
            parts.push((self.close()?.id(), offset, length));
        }
        let tag = hex::encode(&hash.finalize()).into();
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

    /// All changes, and the names of their packs.
    ///
    /// # Errors
    /// Those of who takes the packs.
    pub fn finish(mut self) -> io::Result<Brought> {
        if !self.open.is_empty() {
            self.close()?;
        }
        Ok(self.brought)
    }

    fn close(&mut self) -> io::Result<Pack> {
        let pack = Pack::new(&self.open);
        self.open.clear();
        for (change, offset, length) in self.unnamed.drain(..) {
            if let ChangeKind::File { parts, .. } = &mut self.brought.changes[change].kind {
                parts.push((pack.id(), offset, length));
            }
        }
        if self.brought.packs.insert(pack.id()) {
            (self.take)(pack.clone())?;
        }
        Ok(pack)
    }
}
