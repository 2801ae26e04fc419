//! Guesses a file's media type from its name, and labels text with its encoding.

use super::file_text::FileEncoding;

/// File extensions and their media types. `mime_guess` takes TypeScript for video, lacks JSON Lines, and has outdated
/// types for YAML and TOML.
const TYPES: &[(&str, &str)] = &[
    ("avif", "image/avif"),
    ("bmp", "image/bmp"),
    ("cjs", "text/javascript; charset=utf-8"),
    ("css", "text/css; charset=utf-8"),
    ("csv", "text/csv; charset=utf-8"),
    (
        "docx",
        "application/vnd.openxmlformats-officedocument.wordprocessingml.document",
    ),
    ("gif", "image/gif"),
    ("gz", "application/gzip"),
    ("htm", "text/html; charset=utf-8"),
    ("html", "text/html; charset=utf-8"),
    ("ico", "image/x-icon"),
    ("jpeg", "image/jpeg"),
    ("jpg", "image/jpeg"),
    ("js", "text/javascript; charset=utf-8"),
    ("json", "application/json"),
    ("jsonl", "application/jsonl"),
    ("log", "text/plain; charset=utf-8"),
    ("md", "text/markdown; charset=utf-8"),
    ("mjs", "text/javascript; charset=utf-8"),
    ("mp3", "audio/mpeg"),
    ("mp4", "video/mp4"),
    ("ndjson", "application/x-ndjson"),
    ("parquet", "application/vnd.apache.parquet"),
    ("pdf", "application/pdf"),
    ("png", "image/png"),
    (
        "pptx",
        "application/vnd.openxmlformats-officedocument.presentationml.presentation",
    ),
    ("py", "text/plain; charset=utf-8"),
    ("svg", "image/svg+xml"),
    ("tar", "application/x-tar"),
    ("toml", "application/toml"),
    ("ts", "text/plain; charset=utf-8"),
    ("tsv", "text/tab-separated-values; charset=utf-8"),
    ("txt", "text/plain; charset=utf-8"),
    ("wasm", "application/wasm"),
    ("wav", "audio/wav"),
    ("webp", "image/webp"),
    ("woff2", "font/woff2"),
    ("xhtml", "application/xhtml+xml"),
    ("xls", "application/vnd.ms-excel"),
    (
        "xlsx",
        "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
    ),
    ("xml", "application/xml"),
    ("yaml", "application/yaml"),
    ("yml", "application/yaml"),
    ("zip", "application/zip"),
];

/// The content type for a file name, or `application/octet-stream` if the extension is unknown.
pub fn of_name(name: &str) -> &'static str {
    let ending = name.rsplit_once('.').map_or("", |(_, ending)| ending);
    let ending = ending.to_ascii_lowercase();
    let known = TYPES.iter().find(|(known, _)| *known == ending);
    known.map_or("application/octet-stream", |(_, kind)| kind)
}

/// A media type without its parameters. `mime` refuses a space before `;`, which HTTP allows.
pub fn essence(media_type: &str) -> &str {
    media_type.split(';').next().unwrap_or_default().trim()
}

/// Corrects the `charset` of a media type that claims UTF-8.
pub fn with_charset(media_type: &str, encoding: Option<FileEncoding>) -> String {
    let other = encoding.filter(|encoding| !encoding.is_utf8());
    match media_type.strip_suffix("; charset=utf-8").zip(other) {
        // A guess must not override the encoding that a page declares itself.
        Some((essence @ "text/html", encoding)) if encoding.is_guessed() => essence.to_owned(),
        Some((essence, encoding)) => format!("{essence}; charset={encoding}"),
        None => media_type.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uses_last_extension() {
        assert_eq!(of_name("out/Chart.SVG"), "image/svg+xml");
        assert_eq!(of_name("a.json.gz"), "application/gzip");
        for unknown in ["csv", "a.", "a.csv/b", ""] {
            assert_eq!(of_name(unknown), "application/octet-stream", "{unknown}");
        }
    }
}
