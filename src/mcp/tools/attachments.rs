//! Renders the images and files that a run returns as content blocks and text.

use std::collections::BTreeMap;

use common::util::media_type::essence;
use rmcp::model::{ContentBlock, Resource};
use runs::files::quoted_path;
use runs::run::ExecutionId;
use runs::workspace::{FileContents, RunAttachments};
use sessions::Position;

use crate::mcp::{client_view, file_links, resources};

/// Maximum number of files that one reply links to.
const LINKS_MAX: usize = 20;

/// Returns the blocks that follow a reply's text: the images, the links to files, and `other_links`. The last block
/// repeats the links as text, because some clients do not show links to their model.
pub(super) fn blocks(
    delivered: Option<&RunAttachments>,
    id: &ExecutionId,
    position: Option<&Position>,
    other_links: Vec<Resource>,
) -> Vec<ContentBlock> {
    let mut blocks = Vec::new();
    let mut links = Vec::new();
    if let Some(delivered) = delivered {
        let pictures = delivered.pictures();
        blocks.extend(
            pictures.map(|picture| {
                ContentBlock::image(picture.base64.text(), picture.media_type.clone())
            }),
        );
        links = file_resources(delivered, id, position);
    }
    let more = links.len().saturating_sub(LINKS_MAX);
    links.truncate(LINKS_MAX);
    links.extend(other_links);
    if links.is_empty() {
        return blocks;
    }
    let mut text = "Get the full contents with resources/read:".to_owned();
    for link in &links {
        text += &format!("\n{}: {}", quoted_path(&link.name), link.uri);
    }
    if more > 0 {
        text += &format!("\n{more} more files: {}", resources::execution_uri(id));
    }
    blocks.extend(links.into_iter().map(ContentBlock::resource_link));
    blocks.push(ContentBlock::text(text));
    blocks
}

/// Links to the returned and changed files. A file in a session outlives the execution and has no size limit, so the
/// session's copy is preferred.
fn file_resources(
    delivered: &RunAttachments,
    id: &ExecutionId,
    position: Option<&Position>,
) -> Vec<Resource> {
    let session = position.and_then(|position| position.session.as_deref());
    let heap = position.and_then(|position| position.heap);
    let returned = delivered.files.iter();
    let returned = returned.map(|(path, contents)| (path, contents.as_bytes().len() as u64));
    // The text already lists the changed files, and a model can ask for a link with `return_files`.
    let links_changed_files = !client_view::reads_only_text();
    let written = delivered.written.sizes.iter().filter(|(path, _)| {
        links_changed_files
            && !delivered.files.contains_key(*path)
            && !delivered.oversized.contains_key(*path)
    });
    let in_session = delivered
        .oversized
        .iter()
        .chain(written)
        .filter(|_| session.is_some());
    let files = returned.chain(in_session.map(|(path, bytes)| (path, *bytes)));
    let link = |(path, bytes): (&String, u64)| {
        let result_file = delivered.result_file.as_ref();
        let uri = match (session, heap) {
            (Some(session), _) if result_file.is_none_or(|file| file.name != *path) => {
                file_links::session_file_uri(session, path)
            }
            (Some(session), Some(heap)) => file_links::run_file_uri(session, heap, path),
            _ => file_links::execution_file_uri(id, path),
        };
        Resource::new(uri, path.clone())
            .with_mime_type(essence(delivered.media_type_of(path)))
            .with_size(bytes)
    };
    files.map(link).collect()
}

/// The warning about files that a run without a session wrote and did not return.
pub(super) fn discarded_warning(delivered: &RunAttachments) -> Option<String> {
    runs::run::discarded_warning(&delivered.discarded)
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
