//! The resource URIs of files, their contents as resources, and their HTTP download URLs.

use common::util::file_text;
use common::util::media_type::essence;
use percent_encoding::utf8_percent_encode;
use rmcp::model::{CallToolResult, ContentBlock, ResourceContents};
use runs::run::ExecutionId;
use runs::workspace::FileContents;
use sessions::HeapId;
use wire::{PATH, SEGMENT};

use super::{resources, run_files, workspace};

/// Maximum size of a file that is sent both as a blob and as text. No model reads more.
const READABLE_BYTES_MAX: usize = 1 << 20;

/// The URI of a file that an execution returned.
pub(super) fn execution_file_uri(id: &ExecutionId, path: &str) -> String {
    let path = utf8_percent_encode(path, PATH);
    format!("{}/files/{path}", resources::execution_uri(id))
}

/// The URI of a file in a session's workspace.
pub(super) fn session_file_uri(session: &str, path: &str) -> String {
    let session = utf8_percent_encode(session, SEGMENT);
    let path = utf8_percent_encode(path, PATH);
    format!("{}{session}/{path}", workspace::SCHEME)
}

/// The URI of a file that the run with this heap returned.
pub(super) fn run_file_uri(session: &str, heap: HeapId, path: &str) -> String {
    let session = utf8_percent_encode(session, SEGMENT);
    let path = utf8_percent_encode(path, PATH);
    format!("{}{session}/{heap}/{path}", run_files::SCHEME)
}

/// Converts a file to the contents of the resource `uri`.
pub(super) fn contents(file: FileContents, media_type: &str, uri: &str) -> ResourceContents {
    let contents = match file {
        FileContents::Text(text) => ResourceContents::text(text, uri),
        FileContents::Bytes { base64 } => ResourceContents::blob(base64.text(), uri),
    };
    contents.with_mime_type(essence(media_type))
}

/// The file's exact contents. If they are a blob although the file is text, a second item shows the text to a model.
pub(super) fn readable_contents(
    file: FileContents,
    media_type: &str,
    uri: &str,
) -> Vec<ResourceContents> {
    let text = match &file {
        FileContents::Text(_) => None,
        FileContents::Bytes { base64 } => readable_text(&base64.0, media_type),
    };
    let mut items = vec![contents(file, media_type, uri)];
    items.extend(text.map(|text| ResourceContents::text(text, uri).with_mime_type("text/plain")));
    items
}

fn readable_text(bytes: &[u8], media_type: &str) -> Option<String> {
    if !media_type.starts_with("text/") || bytes.len() > READABLE_BYTES_MAX {
        return None;
    }
    let file = file_text::decode(bytes)?;
    let note = file.note().map(|note| format!("[{note}]\n"));
    Some(note.unwrap_or_default() + &file.text)
}

/// The HTTP route that serves the same file as a resource URI, or `None` if the resource is not a file.
fn download_path(uri: &str) -> Option<String> {
    if let Some(rest) = uri.strip_prefix(workspace::SCHEME) {
        let (session, path) = rest.split_once('/')?;
        return Some(format!("/api/sessions/{session}/files/{path}"));
    }
    if let Some([session, heap, path]) = run_files::split(uri) {
        return Some(format!("/api/sessions/{session}/runs/{heap}/files/{path}"));
    }
    let (id, path) = uri.strip_prefix("exec://")?.split_once("/files/")?;
    Some(format!("/api/executions/{id}/files/{path}"))
}

/// Appends a download URL for each linked file to the reply's list of links, because a person cannot open a resource
/// URI. `base_url` returns the URL of the HTTP API, if the client can reach it.
pub(super) fn add_download_urls(
    result: &mut CallToolResult,
    base_url: impl FnOnce() -> Option<String>,
) {
    let paths = result.content.iter().filter_map(|block| match block {
        ContentBlock::ResourceLink(link) => download_path(&link.uri),
        _ => None,
    });
    let paths: Vec<_> = paths.collect();
    if !paths.is_empty()
        && let Some(base_url) = base_url()
        && let Some(ContentBlock::Text(links)) = result.content.last_mut()
    {
        links.text.push_str("\n\nDownload:");
        for path in paths {
            links.text.push_str(&format!("\n{base_url}{path}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_uris_map_to_routes() {
        let uri = session_file_uri("a/b", "out/c d?.csv");
        assert_eq!(uri, "workspace://a%2Fb/out/c%20d%3F.csv");
        assert_eq!(
            download_path(&uri).unwrap(),
            "/api/sessions/a%2Fb/files/out/c%20d%3F.csv"
        );
        let id = ExecutionId::new(1, 1);
        assert_eq!(
            download_path(&execution_file_uri(&id, "files/a")).unwrap(),
            format!("/api/executions/{id}/files/files/a")
        );
        assert_eq!(download_path(&resources::output_uri(&id)), None);
    }
}
