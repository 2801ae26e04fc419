//! Reads `.env` files. Variables in them are not expanded.

use std::path::Path;

use dotenvpp_parser::ParseError;
use zeroize::Zeroizing;

use super::error::ServerProblem;
use super::variables::Template;
use crate::config::sources::lookalike::Lookalike;
use crate::util::text;

/// Returns the variables in the order of the file. No error quotes the file.
pub(super) fn read(path: &Path) -> Result<Vec<(String, Template)>, ServerProblem> {
    let problem = |reason: String| ServerProblem::EnvFile {
        path: path.to_owned(),
        reason,
    };
    let text = Zeroizing::new(text::read_file(path).map_err(|error| problem(error.to_string()))?);
    let text = Zeroizing::new(text.replace("\r\n", "\n").replace('\r', "\n"));
    parse(&text).map_err(|(line, fault)| {
        let faulty_offset = |text: &str| Some(line_starts(text)[parse(text).err()?.0 - 1]);
        problem(match Lookalike::find(&text, faulty_offset) {
            Some(cause) => cause.to_string(),
            None => format!("line {line} {fault}"),
        })
    })
}

/// An error has the line's number, and the rest of a sentence about it.
fn parse(text: &str) -> Result<Vec<(String, Template)>, (usize, &'static str)> {
    let pairs = dotenvpp_parser::parse(text).map_err(|error| match error {
        ParseError::MissingSeparator { line, .. } | ParseError::EmptyKey { line } => {
            (line, "is not NAME=value: correct it, or make it a comment with #")
        }
        ParseError::InvalidKey { line, .. } => {
            (line, "needs a name of letters, digits, _ and dots, with no digit first: set other variables in `env`")
        }
        ParseError::UnterminatedQuote { line, .. } => (line, "has a quote that is not closed: add the closing one"),
    })?;
    let starts = line_starts(text);
    let variables = pairs.into_iter().map(|pair| {
        let value = Zeroizing::new(pair.value);
        match is_unambiguous(&text[starts[pair.line - 1]..], &value) {
            true => Ok((pair.key, Template::literal(&value))),
            false => Err((
                pair.line,
                "has a value that can be read in more than one way: put it in single quotes; if it has any already, \
                 use double quotes on one line, and write \\\\ for a backslash, \\\" for a quote and \\n for a line break",
            )),
        }
    });
    variables.collect()
}

/// Whether the assignment with which `text` starts has the value as it is, or in double quotes with all its escapes.
///
/// The library follows the shell in all other cases, unlike Node.js and python-dotenv. It would silently change a secret
/// such as `a\$b`, or `"{"a": 1}"`.
fn is_unambiguous(text: &str, value: &str) -> bool {
    let (_, written) = text.split_once('=').unwrap_or_default();
    let written = written.trim_start_matches(|next: char| next != '\n' && next.is_whitespace());
    let escaped = Zeroizing::new(value.replace('\\', r"\\").replace('"', "\\\""));
    let one_line = Zeroizing::new(
        escaped
            .replace('\n', r"\n")
            .replace('\r', r"\r")
            .replace('\t', r"\t"),
    );
    let forms = [
        ("", value),
        ("'", value),
        ("\"", value),
        ("\"", escaped.as_str()),
    ];
    let with_escapes = (!has_windows_path(&one_line)).then_some(("\"", one_line.as_str()));
    forms.into_iter().chain(with_escapes).any(|(quote, form)| {
        let rest = [quote, form, quote]
            .into_iter()
            .try_fold(written, |rest, part| rest.strip_prefix(part));
        let rest_of_line = rest.and_then(|rest| rest.split('\n').next());
        rest_of_line
            .is_some_and(|rest| matches!(rest.trim_start().chars().next(), None | Some('#')))
    })
}

/// Whether a value is a Windows path, or a list or option with one. Its `\n`, `\r` and `\t` are not meant as escapes.
fn has_windows_path(written: &str) -> bool {
    written.split([';', '=']).any(|part| match part.as_bytes() {
        [drive, b':', b'\\', ..] if drive.is_ascii_alphabetic() => true,
        [b'\\' | b'.' | b'~', b'\\', ..] | [b'.', b'.', b'\\', ..] => true,
        [b'%', ..] => part.contains(r"%\"),
        _ => false,
    })
}

fn line_starts(text: &str) -> Vec<usize> {
    let later = text.match_indices('\n').map(|(offset, _)| offset + 1);
    std::iter::once(0).chain(later).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_what_it_could_misread_without_quoting_it() {
        let ambiguous = "more than one way";
        for (line, cause) in [
            (r"A=hunter2\new", ambiguous),
            (r"A=\\hunter2", ambiguous),
            (r#"A="hunter2\$""#, ambiguous),
            (r#"A="C:\hunter2\new""#, ambiguous),
            (r#"A="C:\temp\new_hunter2""#, "put it in single quotes"),
            (r#"A="C:\\hunter2\new""#, ambiguous),
            (r#"A="hunter2;D:\tools""#, ambiguous),
            (r#"A="\\hunter2\reports""#, ambiguous),
            (r#"A="..\test_hunter2""#, ambiguous),
            (r#"A="%hunter2%\tools""#, ambiguous),
            (r"A='hunter2\'s'", ambiguous),
            (r#"A="{"hunter2": 1}""#, ambiguous),
            ("A=\"hunter2\"#note", ambiguous),
            ("A='hunter2 \nb'", ambiguous),
            ("A=\"hunter2\nB=\"b\"", ambiguous),
            ("A='hunter2", "not closed"),
            ("hunter2", "NAME=value"),
            ("A\0=\0hunter2", "UTF-16"),
            ("my-hunter2=a", "`env`"),
            ("A=\u{A0}'hunter2'", "U+00A0"),
            ("export\u{A0}A=hunter2", "U+00A0"),
        ] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), format!("Z=1\r\n{line}\r\n")).unwrap();
            let error = read(file.path()).map(drop).unwrap_err().to_string();
            assert!(
                error.contains("line 2 ") && error.contains(cause),
                "{line}: {error}"
            );
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
