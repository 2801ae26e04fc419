//! Splits Python code into logical lines, to find its imports and the end of a REPL input. It validates nothing.

const COMPOUND_KEYWORDS: [&str; 4] = ["if", "for", "while", "try"];
const CLAUSE_KEYWORDS: [&str; 4] = ["elif", "else", "except", "finally"];

struct LogicalLines {
    /// The lines that are not blank, without comments. Each string is reduced to one quote.
    lines: Vec<String>,
    /// Whether the code ends inside brackets or a multi-line string, or after a backslash.
    is_open: bool,
}

fn logical_lines(code: &str) -> LogicalLines {
    let code = code.replace("\r\n", "\n");
    let mut rest = code.strip_suffix('\n').unwrap_or(&code);
    let mut text = String::new();
    let mut depth = 0_usize;
    let mut is_open = false;
    while let Some(first) = rest.chars().next() {
        let mut length = first.len_utf8();
        match first {
            '#' => length = rest.find('\n').unwrap_or(rest.len()),
            '\'' | '"' => {
                let end = string_end(rest.as_bytes());
                is_open = end.is_none();
                length = end.unwrap_or(rest.len());
                text.push('"');
            }
            '\\' => {
                is_open = rest.len() == 1;
                length += usize::from(rest[1..].starts_with('\n'));
                text.push(' ');
            }
            '\n' if depth > 0 => text.push(' '),
            _ => {
                depth += usize::from("([{".contains(first));
                depth = depth.saturating_sub(usize::from(")]}".contains(first)));
                text.push(first);
            }
        }
        rest = &rest[length..];
    }
    let lines = text
        .lines()
        .map(str::trim_end)
        .filter(|line| !line.is_empty());
    LogicalLines {
        lines: lines.map(str::to_owned).collect(),
        is_open: is_open || depth > 0,
    }
}

/// The length of the string literal that `text` starts with, or `None` if another line could continue it.
fn string_end(text: &[u8]) -> Option<usize> {
    let is_triple = text.starts_with(&[text[0]; 3]);
    let quotes = &text[..if is_triple { 3 } else { 1 }];
    let mut offset = quotes.len();
    loop {
        match text.get(offset..)? {
            rest if rest.starts_with(quotes) => return Some(offset + quotes.len()),
            [] | [b'\n', ..] if !is_triple => return Some(offset),
            [b'\\', ..] => offset += 2,
            _ => offset += 1,
        }
    }
}

fn first_word(line: &str) -> &str {
    let mut words = line.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    words.next().unwrap_or_default()
}

/// Whether more lines can belong to an input.
#[derive(Debug, PartialEq, Eq)]
pub enum Ending {
    /// The last statement is complete.
    Complete,
    /// The last statement is a compound one, which further lines may extend.
    Block,
    /// The code cannot end here.
    Open,
}

/// Classifies the end of `code`.
pub fn ending(code: &str) -> Ending {
    let LogicalLines { lines, is_open } = logical_lines(code);
    let last = lines.last().map_or("", String::as_str);
    if is_open || last.starts_with('@') {
        Ending::Open
    } else if last.ends_with(':')
        || COMPOUND_KEYWORDS.contains(&first_word(last))
        || (lines.len() > 1 && continues_block(last))
    {
        Ending::Block
    } else {
        Ending::Complete
    }
}

/// Whether a line belongs to the compound statement before it.
pub fn continues_block(line: &str) -> bool {
    line.starts_with([' ', '\t', '\r', '\n', '#']) || CLAUSE_KEYWORDS.contains(&first_word(line))
}

/// The dotted names that `code` imports. `from a import b` gives `a.b`, because `b` may be a module.
pub fn imports(code: &str) -> Vec<String> {
    let mut found = Vec::new();
    let lines = logical_lines(code).lines;
    for statement in lines.iter().flat_map(|line| line.split([';', ':'])) {
        let statement = statement
            .replace(['(', ')'], " ")
            .replace(',', " , ")
            .replace('*', " * ");
        let words: Vec<&str> = statement.split_whitespace().collect();
        let (prefix, names) = match words.as_slice() {
            ["import", names @ ..] => (String::new(), names),
            ["from", dots, "import", names @ ..] if dots.ends_with('.') => {
                ((*dots).to_owned(), names)
            }
            ["from", module, "import", names @ ..] => (format!("{module}."), names),
            _ => continue,
        };
        let names = names
            .split(|word| *word == ",")
            .filter_map(|item| item.first());
        found.extend(names.map(|name| format!("{prefix}{name}")));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classifies_endings() {
        for code in [
            "",
            "a = ':' # (",
            "iffy = 1",
            "'open",
            "def f():\n  pass\nf()",
            "f(\n  1)",
        ] {
            assert_eq!(ending(code), Ending::Complete, "{code}");
        }
        for code in [
            "def f(): # why",
            "if a: b",
            "class A:\r\n  b = 1\r\n",
            "try: a\nexcept E: b",
        ] {
            assert_eq!(ending(code), Ending::Block, "{code}");
        }
        for code in ["[1,\n\n", "a = \"\"\"b\"\n", "1 + \\\n", "'a\\", "@cache"] {
            assert_eq!(ending(code), Ending::Open, "{code}");
        }
    }

    #[test]
    fn finds_imports_only_in_statements() {
        let code = "import a.b as c, d # import no\n\"\"\"\nimport no\n\"\"\"\ntry: from .. import (e,\n f as g,)\nx = 1; from .h import *";
        assert_eq!(imports(code), ["a.b", "d", "..e", "..f", ".h.*"]);
    }

    #[test]
    fn import_after_any_closed_text_is_found() {
        let parts = ["'", "\"\"\"", "\\", "\n", "#", "(", ")", "é"];
        for seed in 0..1_usize << 15 {
            let code: String = (0..5)
                .map(|place| parts[(seed >> (3 * place)) & 7])
                .collect();
            if ending(&format!("{code}\n")) != Ending::Open {
                assert_eq!(
                    imports(&format!("{code}\nimport a")),
                    ["a"],
                    "seed {seed}: {code:?}"
                );
            }
        }
    }
}
