//! Decides which files of a comparison get a unified diff, within limits on size.

use base::erased::spawn_blocking;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Error, Files};
use crate::diff::UnifiedDiffer;
use crate::workspace::{Entry, FileContents};

/// Maximum size of a file that gets a unified diff.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// Maximum total size of the files that one request reads for unified diffs.
const READ_BYTES_MAX: u64 = 32 << 20;

/// Why a file has no unified diff: it is `not_text` (binary, or a symbolic link), it is `too_large` (over 1 MiB), or
/// the response has reached its size `limit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PatchOmission {
    /// The file is binary or a symbolic link.
    NotText,
    /// The file is larger than 1 MiB.
    TooLarge,
    /// The diff does not fit in the response.
    Limit,
}

/// Writes the unified diffs of one request, and tracks what is left of its limits.
pub(super) struct PatchWriter {
    patch_bytes_left: usize,
    read_bytes_left: u64,
    differ: UnifiedDiffer,
}

impl PatchWriter {
    pub fn new(patch_bytes_max: usize) -> Self {
        Self {
            patch_bytes_left: patch_bytes_max,
            read_bytes_left: READ_BYTES_MAX,
            differ: UnifiedDiffer::start(),
        }
    }

    /// Returns the unified diff of one file. A side is `None` if the file does not exist there.
    pub async fn write(
        &mut self,
        files: &Files,
        path: &str,
        old: Option<&Entry>,
        new: Option<&Entry>,
    ) -> Result<Result<String, PatchOmission>, Error> {
        let mut texts = [None, None];
        for (text, entry) in texts.iter_mut().zip([old, new]) {
            let Some(entry) = entry else { continue };
            if let Err(omission) = self.reserve_read(entry) {
                return Ok(Err(omission));
            }
            match FileContents::from(files.contents(entry).await?) {
                FileContents::Text(contents) => *text = Some(contents),
                FileContents::Bytes { .. } => return Ok(Err(PatchOmission::NotText)),
            }
        }
        let path = path.to_owned();
        let differ = self.differ;
        let [old, new] = texts;
        let work = move || differ.file(&path, old.as_deref(), new.as_deref());
        let patch = spawn_blocking(work).await;
        let patch = patch.expect("comparing texts does not panic");
        let Some(left) = self.patch_bytes_left.checked_sub(patch.len()) else {
            return Ok(Err(PatchOmission::Limit));
        };
        self.patch_bytes_left = left;
        Ok(Ok(patch))
    }

    fn reserve_read(&mut self, entry: &Entry) -> Result<(), PatchOmission> {
        if entry.target.is_some() {
            return Err(PatchOmission::NotText);
        }
        if entry.bytes > FILE_BYTES_MAX {
            return Err(PatchOmission::TooLarge);
        }
        let left = self.read_bytes_left.checked_sub(entry.bytes);
        self.read_bytes_left = left.ok_or(PatchOmission::Limit)?;
        Ok(())
    }
}
