//! Access to mounts by the node itself, under the same rules as for code.

use common::config::ProjectAccess;
use stored_data::blobs::PACK_BYTES_MAX;

use super::root::{EntryMetadata, Root};
use super::{Action, OmittedEntries, OwnCopies, Request};
use crate::workspace::{Failure, Workspaces};

/// The mounts as one caller sees them. Paths are relative to `/mnt`, and methods block.
#[derive(Clone)]
pub struct MountedFiles {
    pub workspaces: Workspaces,
    pub access: ProjectAccess,
}

fn request(path: &str, action: Action) -> Request {
    Request {
        path: path.to_owned(),
        used_on: None,
        action,
    }
}

impl MountedFiles {
    /// Opens the mount of a path, and returns it with the rest of the path.
    fn open(&self, path: &str) -> Result<(Root, String), Failure> {
        let request = request(path, Action::Stat);
        let (mount, path) = self.workspaces.0.mounts.find(&request)?;
        let root = self.workspaces.0.mounts.open(mount, &self.access)?;
        Ok((root, path.to_owned()))
    }

    pub fn stat(&self, path: &str) -> Result<EntryMetadata, Failure> {
        let (root, path) = self.open(path)?;
        root.stat(&path)
    }

    pub fn list(
        &self,
        path: &str,
        omitted: &mut OmittedEntries,
    ) -> Result<Vec<(String, EntryMetadata)>, Failure> {
        if path.is_empty() {
            let mounts = self.workspaces.0.mounts.list(&self.access).into_iter();
            return Ok(mounts
                .map(|(name, metadata)| (name.to_owned(), metadata))
                .collect());
        }
        let (root, inner_path) = self.open(path)?;
        let listing = root.list(&inner_path)?;
        omitted.add(path, &listing.omitted);
        Ok(listing.entries)
    }

    /// Reads a whole file, which may have grown beyond `expected_bytes`. Fails if it exceeds `bytes_max`.
    pub fn read(
        &self,
        path: &str,
        expected_bytes: u64,
        bytes_max: u64,
    ) -> Result<Vec<u8>, Failure> {
        let (root, path) = self.open(path)?;
        let chunk_bytes = expected_bytes
            .saturating_add(1)
            .clamp(4096, PACK_BYTES_MAX as u64);
        let mut contents = Vec::new();
        while contents.len() as u64 <= bytes_max {
            let chunk = root.read(&path, contents.len() as u64, chunk_bytes)?;
            contents.extend_from_slice(&chunk);
            if (chunk.len() as u64) < chunk_bytes {
                return Ok(contents);
            }
        }
        Err(Failure::new("EFBIG", ""))
    }

    pub fn require_writable(&self, path: &str) -> Result<(), Failure> {
        self.workspaces
            .0
            .mounts
            .changed_by(&request(path, Action::MayWrite { is_replacing: true }))
            .map(drop)
    }

    /// Creates or overwrites a file, and creates its parent directories.
    pub fn write(&self, path: &str, contents: &[u8]) -> Result<(), Failure> {
        self.require_writable(path)?;
        let (root, path) = self.open(path)?;
        for (end, _) in path.match_indices('/') {
            if root.stat(&path[..end]).is_err() {
                root.make_directory(&path[..end], 0o755)?;
            }
        }
        root.make_file(&path, 0o644, false)?;
        let copies = OwnCopies::default();
        root.write(&path, Some(0), contents, &copies)?;
        root.resize(&path, contents.len() as u64, &copies)
    }
}
