//! The headers that describe the contents of a downloaded file.

use axum::http::{HeaderMap, HeaderValue, header};
use common::util::file_text::FileEncoding;
use common::util::media_type;

/// The encoding of a text file that is not UTF-8, followed by `; guessed` unless the file states it.
const FILE_ENCODING: &str = "x-mcp-encoding";

/// `encoding` is `None` for a binary file.
pub(super) fn headers(media_type: &str, encoding: Option<FileEncoding>) -> HeaderMap {
    let value = |text: String| {
        HeaderValue::try_from(text).expect("media types and the names of encodings are ASCII")
    };
    let mut headers = HeaderMap::new();
    let content_type = media_type::with_charset(media_type, encoding);
    headers.insert(header::CONTENT_TYPE, value(content_type));
    if let Some(encoding) = encoding.filter(|encoding| !encoding.is_utf8()) {
        let guessed = if encoding.is_guessed() {
            "; guessed"
        } else {
            ""
        };
        headers.insert(FILE_ENCODING, value(format!("{encoding}{guessed}")));
    }
    headers
}
