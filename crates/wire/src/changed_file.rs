//! The files that a run created or changed.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use runs::workspace::WrittenFiles;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The characters to escape in one segment of a URI's path.
pub const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');
/// The characters to escape in a URI's path.
pub const PATH: &AsciiSet = &SEGMENT.remove(b'/');

/// A file that a run created or changed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChangedFileBody {
    /// The path relative to the workspace, or the absolute path in `/tmp`.
    pub path: String,
    /// Its size at the end of the run.
    pub bytes: u64,
    /// The route that serves the session's current copy. Absent if the run has no session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
}

impl ChangedFileBody {
    /// Returns the named files, and the number of the others if there are any.
    pub fn list(written: &WrittenFiles, session: Option<&str>) -> (Vec<Self>, Option<u64>) {
        let files = written.sizes.iter().map(|(path, bytes)| Self {
            path: path.clone(),
            bytes: *bytes,
            url: session.map(|session| {
                // A proxy may merge the two slashes before an absolute path.
                let escaped = if path.starts_with('/') { SEGMENT } else { PATH };
                let session = utf8_percent_encode(session, SEGMENT);
                format!(
                    "/api/sessions/{session}/files/{}",
                    utf8_percent_encode(path, escaped)
                )
            }),
        });
        (
            files.collect(),
            (written.omitted > 0).then_some(written.omitted),
        )
    }
}
