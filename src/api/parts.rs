//! Parses the `multipart/form-data` body of an execution request.

use std::collections::BTreeMap;
use std::convert::Infallible;

use axum::http::{HeaderMap, Uri, header};
use bytes::Bytes;
use common::error_code::ErrorCode;
use common::util::bounded::TooManyEntries;
use common::util::lenient::ENTRIES_MAX;
use futures::FutureExt as _;
use memchr::memmem;
use runs::workspace::{FileContents, FilePath};
use url::form_urlencoded::Serializer;
use wire::UniqueFiles;

use super::Problem;
use super::disposition::Disposition;

const PATH_HINT: &str =
    "choose a file's path with the name of its part, as in `curl -F in/data.csv=@FILE`";

/// The most bytes of one part's headers, and of the fields that become a query string.
const TEXT_BYTES_MAX: usize = 64 << 10;
/// The parts that a form may have in addition to its files: the code and the options.
const OTHER_PARTS_MAX: usize = 100;
const LONG_FIELDS: &str = "the non-file fields exceed 64 KiB; send data as a file";

/// A `multipart/form-data` body, as sent by `curl -F code=@main.js -F data.csv=@data.csv -F session=demo`.
pub struct MultipartForm {
    /// The `code` part.
    pub code: Bytes,
    /// File parts, keyed by part name. Parts named `file`, `files` or `files[]` are keyed by file name instead.
    pub files: BTreeMap<FilePath, FileContents>,
    /// The remaining parts, appended to the request's query string.
    pub options: Uri,
}

impl MultipartForm {
    /// Parses a fully buffered body.
    pub fn read(headers: &HeaderMap, uri: &Uri, body: Bytes) -> Result<Self, Problem> {
        let read = Self::read_all(headers, uri, body).now_or_never();
        read.unwrap_or_else(|| Err(malformed(multer::Error::IncompleteStream)))
    }

    /// Completes on the first poll, because the whole body is in memory.
    async fn read_all(headers: &HeaderMap, uri: &Uri, body: Bytes) -> Result<Self, Problem> {
        let kind = headers
            .get(header::CONTENT_TYPE)
            .and_then(|it| it.to_str().ok());
        let boundary = multer::parse_boundary(kind.unwrap_or_default()).map_err(malformed)?;
        check_parts(&body, &boundary)?;
        let body = futures::stream::iter([Ok::<_, Infallible>(body)]);
        let mut parts = multer::Multipart::new(body, boundary);
        let (mut code, mut files) = (None, UniqueFiles::default());
        let mut options = Serializer::new(uri.query().unwrap_or_default().to_owned());
        let mut option_bytes = 0;
        while let Some(part) = parts.next_field().await.map_err(malformed)? {
            let disposition = part.headers().get(header::CONTENT_DISPOSITION);
            let disposition = disposition.map_or(&[][..], |value| value.as_bytes());
            // Invalid bytes do no harm in a `filename` that is not used.
            let is_utf8 = str::from_utf8(disposition).is_ok();
            let Disposition { name, file_name } =
                Disposition::parse(&String::from_utf8_lossy(disposition)).map_err(malformed)?;
            let bytes = part.bytes().await.map_err(malformed)?;
            if file_name.as_deref() == Some("") && bytes.is_empty() {
                // A browser sends this for a file input in which no file was chosen.
                continue;
            }
            let path = file_name.map(|file| match &name[..] {
                "file" | "files" | "files[]" => file,
                _ => name.clone(),
            });
            if name == "code" {
                if code.replace(bytes).is_some() {
                    return Err(Problem::invalid(
                        "code",
                        "the form has several `code` parts",
                    ));
                }
            } else if let Some(path) = path {
                if path.is_empty() {
                    let why = format!("the part {name:?} has contents but no file name");
                    return Err(Problem::invalid("files", why));
                }
                if !is_utf8 && path.contains(char::REPLACEMENT_CHARACTER) {
                    let why = format!("the file name {path:?} is not valid UTF-8");
                    return Err(Problem::invalid("files", why).hint(PATH_HINT));
                }
                let wrong = |why| Problem::invalid("files", format!("{path:?}: {why}"));
                files
                    .insert(
                        FilePath::of_run_request(path.clone()).map_err(wrong)?,
                        Vec::from(bytes).into(),
                    )
                    .map_err(|error| {
                        Problem::invalid("files", error.to_string()).hint(PATH_HINT)
                    })?;
            } else {
                option_bytes += name.len() + bytes.len();
                if option_bytes > TEXT_BYTES_MAX {
                    return Err(malformed(LONG_FIELDS));
                }
                let value = str::from_utf8(&bytes).map_err(|_| {
                    Problem::invalid(&name, format!("the field `{name}` is not valid UTF-8"))
                })?;
                options.append_pair(&name, value);
            }
        }
        let options = format!("/?{}", options.finish()).parse();
        Ok(Self {
            code: code.ok_or_else(|| Problem::invalid("code", "the form has no `code` part"))?,
            files: files.0,
            options: options.map_err(|_| malformed(LONG_FIELDS))?,
        })
    }
}

/// Bounds the number of parts and the size of their headers, which the parser does not. Other faults are left to it.
fn check_parts(body: &[u8], boundary: &str) -> Result<(), Problem> {
    let delimiter = format!("\r\n--{boundary}");
    let delimiters = memmem::Finder::new(&delimiter);
    // The first delimiter needs no line break before it.
    let first = &delimiter.as_bytes()[2..];
    let mut next = memmem::find(body, first).map(|start| &body[start + first.len()..]);
    let mut count = 0;
    while let Some(part) = next.filter(|part| !part.starts_with(b"--")) {
        count += 1;
        if count > ENTRIES_MAX + OTHER_PARTS_MAX {
            let detail = format!("the form has {}", TooManyEntries(ENTRIES_MAX));
            return Err(Problem::invalid("files", detail));
        }
        let header_bytes = memmem::find(part, b"\r\n\r\n").unwrap_or(part.len());
        if header_bytes > TEXT_BYTES_MAX {
            return Err(malformed("the headers of a part exceed 64 KiB"));
        }
        let rest = &part[header_bytes..];
        next = delimiters
            .find(rest)
            .map(|start| &rest[start + delimiter.len()..]);
    }
    Ok(())
}

pub(super) fn malformed(why: impl std::fmt::Display) -> Problem {
    Problem::new(
        ErrorCode::InvalidRequest,
        format!("invalid multipart form: {why}"),
    )
}
