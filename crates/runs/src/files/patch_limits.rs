//! Decides which files of a comparison get a unified diff, within limits on size.

use base::erased::spawn_blocking;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Error, Files};
use crate::diff::{FileChange, FileKind, FileVersion, UnifiedDiffer, file_patch, is_text};
use crate::workspace::{Entry, EntryKind};

/// Maximum size of a file that gets a unified diff.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// Maximum total size of the files that one request reads for unified diffs.
const READ_BYTES_MAX: u64 = 32 << 20;

/// Why a file has no patch: it is `too_large` (over 1 MiB), the response has reached its size `limit`, it is `not_text`
/// (only over MCP), or the change is `unsupported` by git: a directory, a file in `/tmp` or `.git`, or a permission other
/// than the executable bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PatchOmission {
    /// The file is binary, and the reader is a model.
    NotText,
    /// The file is larger than 1 MiB.
    TooLarge,
    /// The diff does not fit in the response.
    Limit,
    /// A git patch cannot express the change.
    Unsupported,
}

/// The patches that a caller wants.
#[derive(Clone, Copy, Debug)]
pub struct PatchRequest {
    /// Their maximum total size.
    pub bytes_max: usize,
    /// Whether binary files get one too.
    pub includes_binary: bool,
}

/// Writes the unified diffs of one request, and tracks what is left of its limits.
pub(super) struct PatchWriter {
    patch_bytes_left: usize,
    read_bytes_left: u64,
    includes_binary: bool,
    differ: UnifiedDiffer,
}

impl PatchWriter {
    pub fn new(request: PatchRequest) -> Self {
        Self {
            patch_bytes_left: request.bytes_max,
            read_bytes_left: READ_BYTES_MAX,
            includes_binary: request.includes_binary,
            differ: UnifiedDiffer::start(),
        }
    }

    /// Returns the git patch of one path. A side is `None` if the path does not exist there.
    pub async fn write(
        &mut self,
        files: &Files,
        path: &str,
        old: Option<&Entry>,
        new: Option<&Entry>,
        has_same_contents: bool,
    ) -> Result<Result<String, PatchOmission>, Error> {
        let mut versions = [None, None];
        // `git apply` would reject the whole patch.
        if path.starts_with('/') || path.split('/').any(|it| it.eq_ignore_ascii_case(".git")) {
            return Ok(Err(PatchOmission::Unsupported));
        }
        for (version, entry) in versions.iter_mut().zip([old, new]) {
            let Some(entry) = entry.filter(|it| it.kind != EntryKind::Directory) else {
                continue;
            };
            let bytes = match &entry.target {
                _ if has_same_contents => Vec::new(),
                Some(target) => target.clone().into_bytes(),
                None => match self.reserve_read(entry) {
                    Ok(()) => files.contents(entry).await?,
                    Err(omission) => return Ok(Err(omission)),
                },
            };
            if !self.includes_binary && !is_text(&bytes) {
                return Ok(Err(PatchOmission::NotText));
            }
            *version = Some(FileVersion {
                kind: FileKind::of_entry(entry),
                bytes: bytes.into(),
            });
        }
        let [before, after] = versions;
        if before == after {
            return Ok(Err(PatchOmission::Unsupported));
        }
        let change = FileChange {
            path: path.to_owned(),
            before,
            after,
        };
        let differ = self.differ;
        let patch = spawn_blocking(move || file_patch(&change, differ)).await;
        let patch = patch.expect("comparing texts does not panic");
        let Some(left) = self.patch_bytes_left.checked_sub(patch.len()) else {
            return Ok(Err(PatchOmission::Limit));
        };
        self.patch_bytes_left = left;
        Ok(Ok(patch))
    }

    fn reserve_read(&mut self, entry: &Entry) -> Result<(), PatchOmission> {
        if entry.bytes > FILE_BYTES_MAX {
            return Err(PatchOmission::TooLarge);
        }
        let left = self.read_bytes_left.checked_sub(entry.bytes);
        self.read_bytes_left = left.ok_or(PatchOmission::Limit)?;
        Ok(())
    }
}
