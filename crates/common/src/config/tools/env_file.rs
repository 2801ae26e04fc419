//! Reads `.env` files. Variables in them are not expanded.
//!
//! The library decodes the values. It gets one at a time, because it rejects a whole file for one line, and rejects
//! names such as `my-key`.

use std::path::Path;

use zeroize::Zeroizing;

use super::error::ServerProblem;
use super::variables::Template;
use crate::util::text;

/// Returns the variables in the order of the file. A malformed line causes a warning, which does not quote it.
pub(super) fn read(
    path: &Path,
    warnings: &mut Vec<String>,
) -> Result<Vec<(String, Template)>, ServerProblem> {
    let problem = |reason: String| ServerProblem::EnvFile {
        path: path.to_owned(),
        reason,
    };
    let bytes = std::fs::read(path).map_err(|error| problem(error.to_string()))?;
    let text =
        Zeroizing::new(text::decode_owned(bytes).map_err(|error| problem(error.to_string()))?);
    let text = Zeroizing::new(text.replace("\r\n", "\n").replace('\r', "\n"));
    let mut variables = Vec::new();
    let mut malformed_lines = Vec::new();
    let mut line_end = 0;
    let mut value_end = 0;
    for (number, line) in (1_usize..).zip(text.split_inclusive('\n')) {
        let is_continuation = line_end < value_end;
        line_end += line.len();
        if is_continuation || is_blank_or_comment(line) {
            continue;
        }
        let assignment = line
            .split_once('=')
            .and_then(|(left, right)| Some((variable_name(left)?, right)));
        let Some((name, right)) = assignment else {
            malformed_lines.push(number);
            continue;
        };
        let value_start = line_end - right.trim_start_matches([' ', '\t']).len();
        let value = if let Some(quoted) = quoted_prefix(&text[value_start..]) {
            value_end = value_start + quoted.len();
            decode_quoted(quoted)
        } else if let Some(inner) = strip_quotes(right.trim()) {
            // The inner quotes are not escaped, as in `"{"a": 1}"`, or the value ends with a backslash.
            Some(inner.to_owned())
        } else if right.trim_start().starts_with(['"', '\'']) {
            warnings.push(format!(
                "the value on line {number} of {} does not end with its closing quote, so it is used as written",
                path.display()
            ));
            Some(right.trim().to_owned())
        } else {
            decode(&right.replace('\\', r"\\"))
        };
        let value = value.ok_or_else(|| problem(format!("line {number} has an invalid value")))?;
        variables.push((name.to_owned(), Template::literal(&Zeroizing::new(value))));
    }
    if let Some(first) = malformed_lines.first() {
        warnings.push(format!(
            "ignoring the lines of {} that are not NAME=value ({} in all, first line {first})",
            path.display(),
            malformed_lines.len()
        ));
    }
    Ok(variables)
}

fn is_blank_or_comment(text: &str) -> bool {
    matches!(text.trim_start().chars().next(), None | Some('#'))
}

fn strip_quotes(text: &str) -> Option<&str> {
    ['"', '\'']
        .into_iter()
        .find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote))
}

/// The name in the text before `=`.
fn variable_name(text: &str) -> Option<&str> {
    let name = match text.trim().split_once([' ', '\t']) {
        Some(("export", name)) => name.trim(),
        _ => text.trim(),
    };
    let name = strip_quotes(name).unwrap_or(name);
    (!name.is_empty()).then_some(name)
}

/// The quoted value with which `text` starts, if at most a comment follows on its last line.
fn quoted_prefix(text: &str) -> Option<&str> {
    let mut characters = text.char_indices();
    let (_, quote) = characters
        .next()
        .filter(|(_, first)| matches!(first, '"' | '\''))?;
    while let Some((position, character)) = characters.next() {
        if character == '\\' {
            characters.next();
        } else if character == quote {
            let (quoted, rest) = text.split_at(position + 1);
            return rest
                .lines()
                .next()
                .is_none_or(is_blank_or_comment)
                .then_some(quoted);
        }
    }
    None
}

/// Translates the escapes in which the library follows the shell, unlike Node.js and python-dotenv.
fn decode_quoted(quoted: &str) -> Option<String> {
    let parts = quoted.split(r"\\").map(|part| {
        if quoted.starts_with('"') {
            part.replace(r"\$", r"\\$")
                .replace(r"\#", r"\\#")
                .replace(r"\ ", r"\\ ")
        } else {
            part.replace(r"\'", r"'\''")
        }
    });
    let escaped = parts.collect::<Vec<_>>().join(r"\\");
    // The library trims the first line, so start the value on the second.
    let (quote, rest) = escaped.split_at(1);
    decode(&format!("{quote}\n{rest}"))?
        .strip_prefix('\n')
        .map(str::to_owned)
}

fn decode(value: &str) -> Option<String> {
    let assignment = Zeroizing::new(format!("NAME={value}"));
    Some(dotenvpp_parser::parse(&assignment).ok()?.pop()?.value)
}
