//! Renders the images and files that a run returns as content blocks and text.

use std::collections::BTreeMap;

use rmcp::model::{ContentBlock, Resource};
use service::files::quoted_path;
use service::run::ExecutionId;
use service::workspace::{FileContents, RunAttachments};

use crate::mcp::{file_links, resources};

/// Maximum number of files that one reply links to.
const LINKS_MAX: usize = 20;

/// The parts of a reply that show a run's attachments.
#[derive(Default)]
pub(super) struct Attachments {
    /// The images, then the links to files.
    pub blocks: Vec<ContentBlock>,
    /// Replaces the text of a result that is an image, which would be a hex dump or SVG source.
    pub image_label: Option<String>,
    /// The section of the text that lists the files.
    pub file_list: Option<String>,
}

impl Attachments {
    /// `session` is the session that the run was committed to.
    pub fn of(delivered: Option<&RunAttachments>, id: &ExecutionId, session: Option<&str>) -> Self {
        let Some(delivered) = delivered else {
            return Self::default();
        };
        let pictures = delivered.picture.iter().chain(&delivered.picture_png);
        let images =
            pictures.map(|it| ContentBlock::image(it.base64.text(), it.media_type.clone()));
        let mut links = file_resources(delivered, id, session);
        let more = links.len().saturating_sub(LINKS_MAX);
        links.truncate(LINKS_MAX);
        let mut lines: Vec<_> = links.iter().map(file_line).collect();
        if more > 0 {
            let all = resources::execution_uri(id);
            lines.push(format!(
                "[{more} more files; get all with resources/read {all}]"
            ));
        }
        let picture = delivered.picture.as_ref();
        Self {
            blocks: images
                .chain(links.into_iter().map(ContentBlock::resource_link))
                .collect(),
            image_label: picture
                .map(|it| format!("[{}, {} bytes]", it.media_type, it.base64.0.len()))
                .or_else(|| {
                    delivered
                        .picture_png
                        .as_ref()
                        .map(|_| "[image/svg+xml, shown as PNG]".to_owned())
                }),
            file_list: (!lines.is_empty()).then(|| format!("Files:\n{}", lines.join("\n"))),
        }
    }
}

/// Links to the returned files. A file in a session outlives the execution and has no size limit, so the session's
/// copy is preferred.
fn file_resources(
    delivered: &RunAttachments,
    id: &ExecutionId,
    session: Option<&str>,
) -> Vec<Resource> {
    let returned = delivered.files.iter();
    let returned = returned.map(|(path, contents)| (path, contents.as_bytes().len() as u64));
    let oversized = delivered.oversized.iter().filter(|_| session.is_some());
    let files = returned.chain(oversized.map(|(path, bytes)| (path, *bytes)));
    let link = |(path, bytes): (&String, u64)| {
        let result_file = delivered.result_file.as_ref();
        let uri = match session {
            Some(session) if result_file.is_none_or(|it| it.name != *path) => {
                file_links::session_file_uri(session, path)
            }
            _ => file_links::execution_file_uri(id, path),
        };
        Resource::new(uri, path.clone())
            .with_mime_type(file_links::essence(delivered.media_type_of(path)))
            .with_size(bytes)
    };
    files.map(link).collect()
}

fn file_line(link: &Resource) -> String {
    let bytes = link.size.unwrap_or_default();
    format!("{} ({bytes} bytes): {}", quoted_path(&link.name), link.uri)
}

/// The warning about files that a run without a session wrote and did not return.
pub(super) fn discarded_warning(delivered: &RunAttachments) -> Option<String> {
    service::run::discarded_warning(&delivered.discarded)
}

/// The returned files that fit in `bytes_max` of structured content. An image is left out, because its base64 would
/// only fill the model's context.
pub(super) fn files_within(
    delivered: &RunAttachments,
    mut bytes_max: usize,
) -> BTreeMap<String, FileContents> {
    let image = delivered.picture.as_ref().map(|it| &it.base64.0[..]);
    let mut files = BTreeMap::new();
    for (path, contents) in &delivered.files {
        let bytes = match contents {
            FileContents::Text(text) => text.len(),
            FileContents::Bytes { base64 } => base64.0.len().div_ceil(3) * 4,
        };
        if image != Some(contents.as_bytes())
            && let Some(left) = bytes_max.checked_sub(path.len() + bytes)
        {
            bytes_max = left;
            files.insert(path.clone(), contents.clone());
        }
    }
    files
}
