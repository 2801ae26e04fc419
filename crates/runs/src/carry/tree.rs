//! Turns a worker's listing of files into the changes that recreate them. Contents that are in packs are not copied.

use std::collections::BTreeSet;
use std::sync::Arc;

use base::erased::{boxed, spawn_blocking};
use bytes::Bytes;
use common::caller::Owner;
use futures::StreamExt as _;
use storage::BlobId;
use stored_data::blobs::{PACK_BYTES_MAX, Pack, ReferenceGuard};

use super::Error;
use super::error::Stage;
use crate::workspace::{
    Change, ChangeKind, Entry, EntryKind, FileLookup, FilePath, Source, Workspace, Workspaces,
};

/// Changes whose packs are durable.
#[derive(Default)]
pub(super) struct StoredTree {
    pub changes: Vec<Change>,
    /// Further packs that the new heap must be able to read.
    pub package_packs: BTreeSet<BlobId>,
    references: Vec<ReferenceGuard>,
}

struct TreeBuilder<'a> {
    workspaces: &'a Workspaces,
    owner: &'a Owner,
    tree: StoredTree,
    /// Contents that were in the worker's memory, and are not in a pack yet.
    pending: Vec<u8>,
    /// The parts that refer to `pending`, by the positions of their change and of the part.
    pending_parts: Vec<(usize, usize)>,
}

impl StoredTree {
    /// One file, in a pack of its own that all sessions share.
    #[boxed]
    pub async fn of_script(
        workspaces: &Workspaces,
        owner: &Owner,
        path: FilePath,
        script: String,
    ) -> Result<Self, Error> {
        let mut builder = TreeBuilder::new(workspaces, owner);
        let kind = ChangeKind::File {
            parts: Vec::new(),
            tag: String::new().into(),
            mode: None,
            modified_ms: None,
        };
        builder.tree.changes.push(Change { path, kind });
        builder.append(script.into()).await?;
        builder.finish().await
    }

    /// The listed trees. They may refer only to packs that `workspace` has staged or inherited.
    #[boxed]
    pub async fn of_listings(
        workspaces: &Workspaces,
        workspace: &Arc<Workspace>,
        listings: Vec<(FilePath, FileLookup)>,
    ) -> Result<Self, Error> {
        let malformed = || Error::Malformed(Stage::Reading);
        let mut builder = TreeBuilder::new(workspaces, &workspace.owner);
        let mut bytes_left = workspaces.bytes_max();
        for (top, listing) in listings {
            if listing.itself.kind != EntryKind::Directory {
                return Err(malformed());
            }
            for entry in listing.below {
                if entry.target.is_none() && entry.kind == EntryKind::File {
                    bytes_left = bytes_left.checked_sub(entry.bytes).ok_or_else(malformed)?;
                }
                let path = top.join(&entry.name).map_err(|_| malformed())?;
                builder.add(workspace, path, entry).await?;
            }
        }
        let (_, references) = workspace.store_packs(&workspace.owner).await?;
        builder.tree.references.extend(references);
        builder.finish().await
    }
}

/// The packs that a change reads.
pub(super) fn packs_of(change: &Change) -> impl Iterator<Item = BlobId> {
    let parts = match &change.kind {
        ChangeKind::File { parts, .. } => &parts[..],
        _ => &[],
    };
    parts.iter().map(|(pack, _, _)| *pack)
}

impl<'a> TreeBuilder<'a> {
    fn new(workspaces: &'a Workspaces, owner: &'a Owner) -> Self {
        Self {
            workspaces,
            owner,
            tree: StoredTree::default(),
            pending: Vec::new(),
            pending_parts: Vec::new(),
        }
    }

    async fn add(
        &mut self,
        workspace: &Workspace,
        path: FilePath,
        entry: Entry,
    ) -> Result<(), Error> {
        let kind = match (&entry.target, entry.kind) {
            (Some(target), _) => ChangeKind::Link {
                target: target.clone(),
            },
            (None, EntryKind::File) => ChangeKind::File {
                parts: Vec::new(),
                tag: entry.tag.clone(),
                mode: Some(entry.mode & 0o777),
                modified_ms: Some(entry.modified_ms),
            },
            (None, _) => ChangeKind::Directory,
        };
        let has_contents = matches!(kind, ChangeKind::File { .. });
        self.tree.changes.push(Change { path, kind });
        if !has_contents {
            return Ok(());
        }
        let bytes = entry.bytes;
        for source in entry.sources(0..bytes) {
            match source {
                Source::Here(bytes) => self.append(bytes).await?,
                Source::Packed(pack, offset, length) => {
                    if !workspace.retain_pack(pack).await {
                        return Err(Error::Malformed(Stage::Reading));
                    }
                    self.push_part(pack, offset, length);
                }
            }
        }
        Ok(())
    }

    fn parts(&mut self, change: usize) -> &mut Vec<(BlobId, usize, usize)> {
        match &mut self.tree.changes[change].kind {
            ChangeKind::File { parts, .. } => parts,
            _ => unreachable!("only files get parts"),
        }
    }

    /// Adds a part to the last change, and returns the positions of both.
    fn push_part(&mut self, pack: BlobId, offset: usize, length: usize) -> (usize, usize) {
        let change = self.tree.changes.len() - 1;
        let parts = self.parts(change);
        parts.push((pack, offset, length));
        (change, parts.len() - 1)
    }

    /// Appends contents to the last change.
    async fn append(&mut self, mut bytes: Bytes) -> Result<(), Error> {
        while !bytes.is_empty() {
            let offset = self.pending.len();
            let taken = bytes.split_to(bytes.len().min(PACK_BYTES_MAX - offset));
            self.pending.extend_from_slice(&taken);
            let position = self.push_part(BlobId([0; 32]), offset, taken.len());
            self.pending_parts.push(position);
            if self.pending.len() == PACK_BYTES_MAX {
                self.store_pending().await?;
            }
        }
        Ok(())
    }

    async fn store_pending(&mut self) -> Result<(), Error> {
        let contents = std::mem::take(&mut self.pending);
        let encoding = self.workspaces.pack_encoding();
        let pack = spawn_blocking(move || Pack::new(&contents, encoding)).await;
        let pack = pack.expect("packing does not panic");
        for (change, part) in std::mem::take(&mut self.pending_parts) {
            self.parts(change)[part].0 = pack.id();
        }
        let packs = futures::stream::iter([Ok(pack)]).boxed();
        let references = self.workspaces.store_packs(self.owner, packs).await?;
        self.tree.references.push(references);
        Ok(())
    }

    async fn finish(mut self) -> Result<StoredTree, Error> {
        if !self.pending.is_empty() {
            self.store_pending().await?;
        }
        Ok(self.tree)
    }
}
