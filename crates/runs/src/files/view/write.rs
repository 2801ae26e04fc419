//! Prepares a write to any path of a view.

use bytes::Bytes;
use common::caller::Owner;
use futures::{StreamExt as _, stream};
use stored_data::blobs::ReferenceGuard;

use super::{FileView, Inode, ResolvedPath, ViewError, below};
use crate::files::{Error, Files, Upload, UploadFormat};
use crate::workspace::{Change, ChangeKind, FileInputs, FilePath, MalformedPath, MountedFiles};

/// Where a file is to be written.
pub enum WriteTarget {
    /// In the session's tree, by a run.
    Session {
        /// The file's path.
        path: FilePath,
        /// Released nodes and engines accept only paths below `/workspace` in a change. Any other file is reached
        /// through this link to `/`, which the run creates and removes before its code starts.
        root_link: Option<FilePath>,
    },
    /// On the host.
    Mount {
        /// The node's mounts.
        mounts: MountedFiles,
        /// The path below `/mnt`.
        path: String,
    },
}

impl FileView {
    /// Checks that a file can be written at a path.
    pub fn write_target(&mut self, file: &ResolvedPath) -> Result<WriteTarget, ViewError> {
        if file.inode == Some(Inode::Directory) {
            return Err(ViewError::errno("EISDIR"));
        }
        if let Some(path) = below(&file.real, "/mnt") {
            self.mounts.require_writable(path)?;
            return Ok(WriteTarget::Mount {
                mounts: self.mounts.clone(),
                path: path.to_owned(),
            });
        }
        if let Some(path) = below(&file.real, "/workspace") {
            return Ok(WriteTarget::Session {
                path: parse(path)?,
                root_link: None,
            });
        }
        let mut link = ".root".to_owned();
        while self.child("/workspace", &link)?.is_some() {
            link.push('_');
        }
        Ok(WriteTarget::Session {
            path: parse(&format!("{link}{}", file.real))?,
            root_link: Some(parse(&link)?),
        })
    }
}

fn parse(path: &str) -> Result<FilePath, ViewError> {
    path.parse().map_err(|error| match error {
        MalformedPath::Names => ViewError::errno("EINVAL"),
        MalformedPath::Long => ViewError::errno("ENAMETOOLONG"),
    })
}

impl Files {
    /// Stores the contents for a [`WriteTarget::Session`]. Returns the changes with which a run writes the file, and a
    /// guard that protects the new blobs until then.
    pub async fn stage(
        &self,
        owner: &Owner,
        path: FilePath,
        root_link: Option<FilePath>,
        contents: Bytes,
    ) -> Result<(FileInputs, ReferenceGuard), Error> {
        let upload = Upload {
            form: UploadFormat::File,
            length: Some(contents.len() as u64),
            is_gzip_encoded: false,
            body: stream::iter([Ok(contents)]).boxed(),
        };
        let (mut inputs, references) =
            Box::pin(upload.store(self.workspaces(), owner, path)).await?;
        if let Some(path) = root_link {
            let kind = ChangeKind::Link {
                target: "/".to_owned(),
            };
            inputs.changes.insert(
                0,
                Change {
                    path: path.clone(),
                    kind,
                },
            );
            inputs.changes.push(Change {
                path,
                kind: ChangeKind::Remove,
            });
        }
        Ok((inputs, references))
    }
}
