//! The files that a request writes before its code runs, and those that it asks for afterwards.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Conditions, FileContents, FileInputs, FilePath};

/// What a path takes in maps and in the changes for the worker, even if its file is empty.
const PATH_OVERHEAD_BYTES: usize = 256;

/// The file-related part of an execution request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunFileRequest {
    /// Files that are written before the code runs.
    #[serde(rename = "given")]
    pub inline: BTreeMap<FilePath, FileContents>,
    /// Changes applied before `inline`, whose contents are already stored as blobs.
    #[serde(rename = "brought")]
    pub uploaded: FileInputs,
    /// Preconditions for each file that is written or removed.
    pub conditions: Conditions,
    /// The files and directories to return in the reply.
    pub returned: Vec<FilePath>,
    /// The reply links to a session's files, so a file that is too large for it still counts as returned.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub accepts_links: bool,
    /// Lets a run that can make no host calls install packages. It is set only for a run on this node.
    #[serde(skip)]
    pub may_install: bool,
}

impl RunFileRequest {
    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        let files = self.inline.iter();
        let files = files.map(|(path, contents)| path.as_str().len() + contents.as_bytes().len());
        let returned = self.returned.iter().map(|path| path.as_str().len());
        files
            .chain(returned)
            .map(|bytes| bytes + PATH_OVERHEAD_BYTES)
            .sum()
    }

    /// Whether any change is a move, which older engines lack.
    pub(crate) fn moves(&self) -> bool {
        let mut changes = self.uploaded.changes.iter();
        changes.any(|change| matches!(change.kind, super::ChangeKind::Move { .. }))
    }

    /// The name of a field that has a path which was given as one in `/mnt/data`.
    pub(crate) fn field_with_data_directory(&self) -> Option<&'static str> {
        if self.inline.keys().any(FilePath::was_in_data_directory) {
            return Some("files");
        }
        let is_returned = self.returned.iter().any(FilePath::was_in_data_directory);
        is_returned.then_some("return_files")
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.inline.is_empty() || !self.uploaded.changes.is_empty()
    }
}
