//! Stores the contents of many files that the node itself provides.

use std::fs::File;
use std::io;

use base::erased::{boxed, spawn_blocking};
use bytes::Bytes;
use common::caller::Owner;
use futures::StreamExt as _;
use stored_data::blobs::{Pack, PackEncoding, ReferenceGuard};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::{Error, Files};
use crate::workspace::{ChangeKind, FileInputs, FilePath, Packer};

/// What a path receives.
pub enum FileSource {
    /// A file. Without a mode, an existing one keeps its own.
    Bytes {
        /// The contents.
        bytes: Bytes,
        /// The permission bits.
        mode: Option<u32>,
    },
    /// A file on the node, which is opened only when it is read.
    Host(Box<dyn FnOnce() -> io::Result<io::Take<File>> + Send>),
    /// A change without contents.
    Change(ChangeKind),
}

impl FileSource {
    /// A file that keeps its mode, if it exists.
    pub fn bytes(bytes: impl Into<Bytes>) -> Self {
        Self::Bytes {
            bytes: bytes.into(),
            mode: None,
        }
    }
}

/// Changes by relative path, in order. Batches share no pack, so one that was stored before takes no further space.
pub type FileBatch = Vec<(String, FileSource)>;

/// The changes with which a run writes stored batches, and the guard that protects their blobs until then.
pub type StoredBatches = (FileInputs, ReferenceGuard);

fn pack_batches(
    batches: Vec<FileBatch>,
    encoding: PackEncoding,
    packs: &mpsc::Sender<Pack>,
) -> io::Result<FileInputs> {
    let mut inputs = FileInputs::default();
    for batch in batches {
        let mut packer = Packer::new(encoding, |pack| {
            packs.blocking_send(pack).map_err(io::Error::other)
        });
        for (path, source) in batch {
            let path = FilePath::workspace()
                .join(&path)
                .map_err(io::Error::other)?;
            match source {
                FileSource::Bytes { bytes, mode } => {
                    packer.add_file(path, &bytes[..], mode, None)?;
                }
                FileSource::Host(open) => {
                    packer.add_file(path, open()?, None, None)?;
                }
                FileSource::Change(kind) => packer.add(path, kind),
            }
        }
        let packed = packer.finish()?;
        inputs.changes.extend(packed.changes);
        inputs.packs.extend(packed.packs);
    }
    Ok(inputs)
}

impl Files {
    /// Stores batches durably. The caller must have checked their size. The inner error comes from a source.
    #[boxed]
    pub async fn store_batches(
        &self,
        owner: &Owner,
        batches: Vec<FileBatch>,
    ) -> Result<io::Result<StoredBatches>, Error> {
        let _permit = self.upload_permit(owner).await?;
        let (sender, packs) = mpsc::channel(1);
        let encoding = self.workspaces().pack_encoding();
        let packing = spawn_blocking(move || pack_batches(batches, encoding, &sender));
        let references = self
            .workspaces()
            .store_packs(owner, Box::pin(ReceiverStream::new(packs).map(Ok)))
            .await?;
        let inputs = packing.await.expect("packing does not panic");
        Ok(inputs.map(|inputs| (inputs, references)))
    }
}
