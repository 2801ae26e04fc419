//! Reads code and JSON from a command-line argument, a file or standard input.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use common::util::reserved_key::{self, ReservedKey};
use common::util::text;
use common::util::text::NotText;
use serde_json::value::RawValue;

use super::args::LanguageArg;

/// The most that any server can be set to take as code, as input or as one part of a request.
const BYTES_MAX: u64 = 64 << 20;

/// Source code and its language.
#[derive(Debug, PartialEq, Eq)]
pub struct Source {
    /// The source text.
    pub code: String,
    /// The language, from `--language` or the file extension.
    pub language: LanguageArg,
}

/// Why code or JSON could not be read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The argument looks like a file name, but the file does not exist.
    #[error("file {} does not exist", path.display())]
    NoFile {
        /// The argument.
        path: PathBuf,
    },
    /// Reading the file or standard input failed.
    #[error("can't read {from}: {source}")]
    Read {
        /// The file name, or `standard input`.
        from: String,
        /// The I/O error.
        source: io::Error,
    },
    /// The file or standard input exceeds [`BYTES_MAX`].
    #[error(
        "{from} has more than {} MiB, which is too much for a request; upload large data with `mcp-v8 session cp`",
        BYTES_MAX >> 20
    )]
    TooLarge {
        /// The file name, or `standard input`.
        from: String,
    },
    /// The input is not valid text.
    #[error("{from}: {source}")]
    NotText {
        /// The file name, or `standard input`.
        from: String,
        /// The decoding error.
        source: NotText,
    },
    /// An argument that must be JSON is not valid JSON.
    #[error("{what} is not valid JSON: {source}{hint}")]
    NotJson {
        /// The argument, with the file that it names.
        what: String,
        /// Advice that starts with a separator.
        hint: &'static str,
        /// The parse error, with its position.
        source: serde_json::Error,
    },
    /// An argument is JSON that the server would refuse.
    #[error("{what}: {source}")]
    ReservedKey {
        /// The argument, with the file that it names.
        what: String,
        /// The refusal.
        source: ReservedKey,
    },
}

impl Source {
    /// Reads code from standard input if `argument` is `-`, or from the file that it names. Otherwise `argument` is the
    /// code.
    pub fn read(argument: &str, language: LanguageArg) -> Result<Self, Error> {
        let path = Path::new(argument);
        let is_python =
            has_extension(path, "py") || has_extension(path, "pyw") || is_notebook(path);
        let by_name = language_of(path).or(is_python.then_some(LanguageArg::Python));
        if argument == "-" || path.is_file() {
            let language = match language {
                LanguageArg::Auto => by_name.unwrap_or(LanguageArg::Auto),
                other => other,
            };
            let code = read(argument)?;
            return Ok(Self { code, language });
        }
        // An argument such as `input.js` is more likely a mistyped file name than code.
        if by_name.is_some() && !argument.contains(char::is_whitespace) {
            return Err(Error::NoFile {
                path: path.to_owned(),
            });
        }
        Ok(Self {
            code: argument.to_owned(),
            language,
        })
    }
}

/// Parses an argument as JSON. `@FILE` reads the JSON from a file, and `@-` from standard input.
pub fn json(what: &'static str, argument: Option<String>) -> Result<Option<Arc<RawValue>>, Error> {
    let Some(argument) = argument else {
        return Ok(None);
    };
    let hint = if argument.starts_with('@') {
        "; it must hold one JSON value, with double quotes around names and strings"
    } else if argument.trim_start().starts_with(['{', '[', '"']) {
        "; write names and strings in double quotes, inside single quotes for the shell, as in '{\"ok\": true}'"
    } else if Path::new(&argument).is_file() {
        "; to read a file, write @ before its name"
    } else {
        "; a string needs quotes, as in '\"text\"'"
    };
    let (what, json) = match argument.strip_prefix('@') {
        Some(file) => (format!("{what} {argument}"), read(file)?),
        None => (what.to_owned(), argument),
    };
    if let Err(source) = reserved_key::check(&json) {
        return Err(Error::ReservedKey { what, source });
    }
    let value =
        RawValue::from_string(json).map_err(|source| Error::NotJson { what, hint, source })?;
    Ok(Some(Arc::from(value)))
}

/// Reads a text file, or standard input if `name` is `-`.
pub fn read(name: &str) -> Result<String, Error> {
    let path = Path::new(name);
    text::decode_owned(read_bytes(path)?).map_err(|source| Error::NotText {
        from: origin(path),
        source,
    })
}

/// Reads a file for a request, or standard input if `path` is `-`.
pub fn read_bytes(path: &Path) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    let read = if path == Path::new("-") {
        io::stdin().take(BYTES_MAX + 1).read_to_end(&mut bytes)
    } else {
        File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes))
    };
    let from = origin(path);
    match read {
        Ok(count) if count as u64 > BYTES_MAX => Err(Error::TooLarge { from }),
        Ok(_) => Ok(bytes),
        Err(source) => Err(Error::Read { from, source }),
    }
}

fn origin(path: &Path) -> String {
    if path == Path::new("-") {
        "standard input".to_owned()
    } else {
        path.display().to_string()
    }
}

/// The language implied by the extension of a JavaScript or TypeScript module.
pub fn language_of(path: &Path) -> Option<LanguageArg> {
    match path.extension()?.to_str()? {
        "js" | "mjs" | "cjs" => Some(LanguageArg::JavaScript),
        "ts" | "mts" | "cts" | "tsx" | "jsx" => Some(LanguageArg::TypeScript),
        _ => None,
    }
}

/// Whether the file is named like a Jupyter notebook.
pub fn is_notebook(path: &Path) -> bool {
    has_extension(path, "ipynb")
}

fn has_extension(path: &Path, wanted: &str) -> bool {
    path.extension()
        .is_some_and(|extension| extension.eq_ignore_ascii_case(wanted))
}

/// Whether a file's extension allows JSX.
pub fn has_jsx(path: &Path) -> bool {
    path.extension()
        .is_some_and(|it| it == "tsx" || it == "jsx")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn treats_non_file_argument_as_code() {
        let source = Source::read("1 + 2", LanguageArg::Auto).unwrap();
        assert_eq!(
            source,
            Source {
                code: "1 + 2".into(),
                language: LanguageArg::Auto
            }
        );
    }

    #[test]
    fn detects_language_from_extension() {
        let file = tempfile::Builder::new().suffix(".ts").tempfile().unwrap();
        fs::write(file.path(), "let a: number = 1").unwrap();
        let name = file.path().to_str().unwrap();
        let source = Source::read(name, LanguageArg::Auto).unwrap();
        assert_eq!(source.code, "let a: number = 1");
        assert_eq!(source.language, LanguageArg::TypeScript);
        let source = Source::read(name, LanguageArg::JavaScript).unwrap();
        assert_eq!(source.language, LanguageArg::JavaScript);
    }

    #[test]
    fn decodes_bom_and_rejects_invalid_utf8() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "\u{FEFF}'Grüße'".encode_utf16().flat_map(u16::to_le_bytes);
        fs::write(file.path(), text.collect::<Vec<u8>>()).unwrap();
        let name = file.path().to_str().unwrap();
        let source = Source::read(name, LanguageArg::Auto).unwrap();
        assert_eq!(source.code, "'Grüße'");
        fs::write(file.path(), b"\xEF\xBB\xBF{\"a\": 1}").unwrap();
        let input = json("--input", Some(format!("@{name}"))).unwrap();
        assert_eq!(input.unwrap().get(), "{\"a\": 1}");
        fs::write(file.path(), b"'Gr\xFC\xDFe'").unwrap();
        let error = Source::read(name, LanguageArg::Auto).unwrap_err();
        assert!(error.to_string().contains("byte 3 (0xFC"), "{error}");
    }

    #[test]
    fn invalid_json_names_a_remedy() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(file.path(), "{'ok': True}").unwrap();
        let name = file.path().to_str().unwrap();
        let contents = format!("@{name}");
        for (argument, remedy) in [
            ("{ok: true}", "in double quotes"),
            ("[1,", "in double quotes"),
            ("\"open", "in double quotes"),
            ("yes", "a string needs quotes"),
            (name, "write @"),
            (contents.as_str(), "one JSON value"),
        ] {
            let error = json("the signal", Some(argument.to_owned())).unwrap_err();
            assert!(error.to_string().contains(remedy), "{error}");
        }
    }

    #[test]
    fn rejects_missing_file() {
        let error = Source::read("no-such-file.js", LanguageArg::Auto).unwrap_err();
        assert_eq!(error.to_string(), "file no-such-file.js does not exist");
    }
}
