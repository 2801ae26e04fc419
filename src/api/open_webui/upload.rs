//! Streams the one file of a `multipart/form-data` upload.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use axum::body::Body;
use axum::http::{HeaderMap, header};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use multer::{Field, Multipart};

use crate::api::Problem;
use crate::api::disposition::Disposition;
use crate::api::parts::malformed;

const ONE_FILE: &str = "it must have exactly one part, a file named `file`";
/// The files that browsers label `text/plain`.
const PLAIN_TEXT_ENDINGS: [&str; 3] = [".txt", ".text", ".log"];
/// About the most that the parser may buffer. It searches all of that again after each chunk of a part's headers.
const BUFFERED_BYTES_MAX: usize = 1 << 20;

pub(super) struct UploadedFile {
    /// The file's name, without directories.
    pub name: String,
    /// Whether the pane's editor has sent it.
    pub is_from_editor: bool,
    /// Fails at its end unless the form is complete and has nothing else, so that no part is lost silently.
    pub contents: BoxStream<'static, io::Result<Bytes>>,
}

impl UploadedFile {
    /// Reads the form up to the file's contents.
    pub async fn open(headers: &HeaderMap, body: Body) -> Result<Self, Problem> {
        let kind = headers.get(header::CONTENT_TYPE);
        let kind = kind.and_then(|kind| kind.to_str().ok());
        let boundary = multer::parse_boundary(kind.unwrap_or_default()).map_err(malformed)?;
        let buffered_bytes = Arc::new(AtomicUsize::new(0));
        let chunks = bounded(body, Arc::clone(&buffered_bytes));
        let mut form = Multipart::new(chunks, boundary);
        let part = form.next_field().await.map_err(malformed)?;
        let part = part.ok_or_else(|| malformed(ONE_FILE))?;
        let name = file_name(&part)?;
        let is_from_editor = is_from_editor(&part, &name);
        let contents = part.map_err(io::Error::other).inspect_ok(move |chunk| {
            buffered_bytes.fetch_sub(chunk.len(), Ordering::Relaxed);
        });
        // The parser continues only once the part has been dropped, which `chain` does when it ends.
        let rest = stream::once(async move {
            match form.next_field().await.map_err(io::Error::other)? {
                None => Ok(Bytes::new()),
                Some(_) => Err(io::Error::other(format!("invalid form: {ONE_FILE}"))),
            }
        });
        Ok(Self {
            name,
            is_from_editor,
            contents: contents.chain(rest).boxed(),
        })
    }
}

/// The parser reads for as long as data is ready. This pauses it after each chunk, and counts what it holds.
///
/// The pause must follow the chunk: the parser rejects a form whose first boundary arrives together with its end,
/// after it has already searched once.
fn bounded(body: Body, buffered_bytes: Arc<AtomicUsize>) -> BoxStream<'static, io::Result<Bytes>> {
    let chunks = body.into_data_stream().map_err(io::Error::other);
    let counted = chunks.map(move |chunk| {
        let chunk = chunk?;
        if buffered_bytes.fetch_add(chunk.len(), Ordering::Relaxed) > BUFFERED_BYTES_MAX {
            return Err(io::Error::other(format!(
                "the form has more than {BUFFERED_BYTES_MAX} bytes outside its file"
            )));
        }
        Ok(chunk)
    });
    let pause = || stream::once(tokio::task::yield_now()).flat_map(|()| stream::empty());
    let paced = counted.flat_map(move |chunk| stream::iter([chunk]).chain(pause()));
    paced.boxed()
}

/// The editor saves by uploading, and labels every file `text/plain`. If a browser would do so too, the file counts as
/// a person's upload, whose bytes must never change.
fn is_from_editor(part: &Field<'_>, name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let kind = part.headers().get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind == "text/plain")
        && !PLAIN_TEXT_ENDINGS
            .iter()
            .any(|ending| name.ends_with(ending))
}

fn file_name(part: &Field<'_>) -> Result<String, Problem> {
    let disposition = part.headers().get(header::CONTENT_DISPOSITION);
    let disposition = disposition.map_or(&[][..], |value| value.as_bytes());
    let disposition =
        str::from_utf8(disposition).map_err(|_| malformed("the file's name is not valid UTF-8"))?;
    let disposition = Disposition::parse(disposition).map_err(malformed)?;
    let path = disposition.file_name.filter(|_| disposition.name == "file");
    let path = path.ok_or_else(|| malformed(ONE_FILE))?;
    match path.rsplit('/').next() {
        None | Some("" | "." | "..") => Err(malformed(format!("{path:?} is not a file's name"))),
        Some(name) => Ok(name.to_owned()),
    }
}
