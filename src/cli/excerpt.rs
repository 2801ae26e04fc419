//! Shows the source line of an error, with a caret under its column.

use std::collections::BTreeMap;

use agents::code_tool::is_traceback;
use percent_encoding::percent_decode_str;
use runs::workspace::{FileContents, FilePath};
use unicode_width::UnicodeWidthStr as _;

use super::agent::printable;
use super::host_files::HostFiles;
use super::table::truncate;

/// The name of the submitted code in stack traces.
const SCRIPT_NAMES: [&str; 2] = ["main.js", "main.ts"];
/// Maximum width of the displayed part of a line.
const LINE_WIDTH_MAX: usize = 72;
/// How many characters of a longer line are shown before the caret.
const CONTEXT_CHARS: usize = 30;

/// The source text that an error's position can refer to.
#[derive(Default)]
pub struct RunSource {
    /// The submitted code. `None` if it is generated, and only imports one of `files`.
    pub code: Option<String>,
    /// The files that were sent with the code.
    pub files: BTreeMap<FilePath, FileContents>,
    /// Whether the run can call functions of earlier runs, whose frames have the same file name as its own.
    pub has_earlier_runs: bool,
    /// The files that were not sent.
    pub host_files: HostFiles,
}

impl RunSource {
    /// Renders the failing line, given the error's stack trace and its line and column.
    pub fn excerpt(&self, stack: Option<&str>, position: Option<(u32, u32)>) -> Option<String> {
        // A traceback has the source lines already.
        if stack.is_some_and(is_traceback) {
            return None;
        }
        let lines = stack.unwrap_or_default().lines();
        let frames: Vec<&str> = lines
            .filter_map(|line| line.strip_prefix("    at "))
            .collect();
        let Some(code) = &self.code else {
            return frames.iter().find_map(|frame| self.file_excerpt(frame));
        };
        match frames.last() {
            // Only the top-level frame, which has no function name, belongs to this run.
            Some(frame) if self.has_earlier_runs => {
                let (name, line, column) = split_location(frame.trim_start_matches("async "))?;
                render(code, line, column).filter(|_| SCRIPT_NAMES.contains(&name))
            }
            _ => position.and_then(|(line, column)| render(code, line, column)),
        }
    }

    /// Renders the line of the location at the end of `text`, such as `(/workspace/a.js:2:9)`.
    pub fn file_excerpt(&self, text: &str) -> Option<String> {
        let (_, location) = text.trim_end_matches(')').split_once("/workspace/")?;
        let (path, line, column) = split_location(location)?;
        let path = percent_decode_str(path).decode_utf8().ok()?;
        let file = self
            .files
            .get(&FilePath::try_from(path.into_owned()).ok()?)?;
        render(std::str::from_utf8(file.as_bytes()).ok()?, line, column)
    }
}

/// Splits `name:line:column`.
fn split_location(location: &str) -> Option<(&str, u32, u32)> {
    let (rest, column) = location.rsplit_once(':')?;
    let (name, line) = rest.rsplit_once(':')?;
    Some((name, line.parse().ok()?, column.parse().ok()?))
}

/// Both numbers count from 1, and V8 counts columns in UTF-16 code units.
fn render(code: &str, line: u32, column: u32) -> Option<String> {
    let code = code.replace("\r\n", "\n");
    let mut lines = code.split(['\n', '\r', '\u{2028}', '\u{2029}']);
    let units: Vec<u16> = lines
        .nth(line.checked_sub(1)? as usize)?
        .encode_utf16()
        .collect();
    let (before, after) = units.split_at_checked(column.checked_sub(1)? as usize)?;
    let display = |units: &[u16]| printable(&String::from_utf16_lossy(units)).replace('\t', "    ");
    let mut before = display(before);
    let after = display(after);
    let hidden_chars = before.chars().count().saturating_sub(CONTEXT_CHARS);
    if hidden_chars > 0 && before.as_str().width() + after.as_str().width() > LINE_WIDTH_MAX {
        before = std::iter::once('…')
            .chain(before.chars().skip(hidden_chars))
            .collect();
    }
    let text = truncate(&format!("{before}{after}"), LINE_WIDTH_MAX);
    let margin = " ".repeat(line.to_string().len());
    let indent = " ".repeat(before.as_str().width());
    Some(format!(" {line} | {text}\n {margin} | {indent}^"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caret_is_under_the_column() {
        for filler in ["a", "\t", "é", "日", "😀", "\u{1b}"] {
            for count in 0..100 {
                let side = filler.repeat(count);
                let column = side.encode_utf16().count() as u32 + 1;
                let text = render(&format!("first\r\n{side}X{side}"), 2, column).unwrap();
                let (source, caret) = text.split_once('\n').unwrap();
                assert_eq!(
                    source.split_once('X').unwrap().0.width() + 1,
                    caret.len(),
                    "{text}"
                );
                assert!(source.width() <= 80 && !source.contains('\u{1b}'), "{text}");
            }
        }
    }

    #[test]
    fn position_outside_the_code_shows_nothing() {
        for (line, column) in [(0, 1), (1, 0), (2, 1), (1, 5)] {
            assert_eq!(render("abc", line, column), None);
        }
    }

    #[test]
    fn function_of_an_earlier_run_is_shown_at_its_call() {
        let source = RunSource {
            code: Some("1; f()".to_owned()),
            has_earlier_runs: true,
            ..RunSource::default()
        };
        let inner = "Error: no\n    at f (main.js:1:2)";
        assert_eq!(source.excerpt(Some(inner), Some((1, 2))), None);
        let stack = format!("{inner}\n    at async main.js:1:4");
        let excerpt = source.excerpt(Some(&stack), Some((1, 2)));
        assert_eq!(excerpt.unwrap(), " 1 | 1; f()\n   |    ^");
    }
}
