//! Finds the imports in source code, and detects unfinished code. Tokenizing is enough, so the node needs no parser.

/// The import information of one file.
#[derive(Debug, Default)]
pub struct ImportInfo<'a> {
    /// Whether the file has an `import` or `export` declaration.
    pub is_module: bool,
    /// The specifiers that the file imports or requires with a string literal.
    pub specifiers: Vec<&'a str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Token<'a> {
    Word(&'a str),
    Text(&'a str),
    Sign(u8),
    /// A regular expression, or the end of a template literal.
    Value,
    /// `${`, or the `)` that closes a condition. An expression can start after either.
    Before,
}
use Token::{Before, Sign, Text, Value, Word};

pub fn scan(code: &str) -> ImportInfo<'_> {
    let Tokenized { tokens, depths, .. } = tokenize(code);
    let mut scanned = ImportInfo::default();
    let mut is_of_types = false;
    for (at, depth) in depths.into_iter().enumerate() {
        let before = &tokens[..at];
        if matches!(before, [.., Sign(b'.' | b'#')]) && !before.ends_with(&[Sign(b'.'); 3]) {
            continue;
        }
        match tokens[at..] {
            [
                Word("import" | "require"),
                Sign(b'('),
                Text(name),
                Sign(b')' | b','),
                ..,
            ]
            | [
                Word("require"),
                Sign(b'.'),
                Word("resolve"),
                Sign(b'('),
                Text(name),
                ..,
            ] => scanned.specifiers.push(name),
            _ if depth > 0 => {}
            // Neither is an import declaration. The second pattern is a TypeScript alias, `import a = B.c`.
            [Word("import"), Sign(b'(' | b'.'), ..] | [Word("import"), Word(_), Sign(b'='), ..] => {
            }
            [Word("import" | "export"), next, ..] => {
                scanned.is_module = true;
                is_of_types = next == Word("type")
                    && !matches!(tokens.get(at + 2), Some(Word("from") | Sign(b',')));
                if let Text(name) = next {
                    scanned.specifiers.push(name);
                }
            }
            [Word("from"), Text(name), ..] if !is_of_types => scanned.specifiers.push(name),
            _ => {}
        }
    }
    scanned
}

/// Whether `code` needs another line: it ends inside brackets, a template literal or a comment, or after an operator.
pub fn is_unfinished(code: &str) -> bool {
    let Tokenized {
        tokens, is_open, ..
    } = tokenize(code);
    is_open
        || match tokens[..] {
            [.., Sign(b'+'), Sign(b'+')] | [.., Sign(b'-'), Sign(b'-')] => false,
            // A number may end in a dot, and a keyword may be a property name.
            [.., Word(word), Sign(b'.')] => !word.bytes().all(|byte| byte.is_ascii_digit()),
            [.., Sign(b'.'), Word(_)] => false,
            [.., Sign(b'='), Sign(b'>')] => true,
            // TypeScript can end in `>` or `!`.
            [.., Sign(sign)] => b"+-*/%&|^<=?:,.\\".contains(&sign),
            [.., Word(word)] => matches!(word, "else" | "do" | "try" | "new" | "await" | "const"),
            // The condition of `do ... while` has no body after it.
            [.., Before] => !tokens.contains(&Word("do")),
            _ => false,
        }
}

struct Tokenized<'a> {
    tokens: Vec<Token<'a>>,
    /// The bracket depth of each token.
    depths: Vec<usize>,
    /// Whether the code ends inside brackets, a template literal or a block comment.
    is_open: bool,
}

fn tokenize(code: &str) -> Tokenized<'_> {
    let mut is_open = false;
    let bytes = code.as_bytes();
    let behind = |from: usize, end: &str| {
        code[from..]
            .find(end)
            .map_or(code.len(), |at| from + at + end.len())
    };
    let is_of_word =
        |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..);
    let (mut tokens, mut depths) = (Vec::new(), Vec::new());
    // The stack of open brackets. A backtick represents `${`, and `?` represents the `(` of a condition.
    let mut open = Vec::new();
    let mut at = if code.starts_with("#!") {
        behind(0, "\n")
    } else {
        0
    };
    while let Some(&byte) = bytes.get(at) {
        let start = at;
        at += 1;
        let token = match (byte, bytes.get(at)) {
            (b'/', Some(&second @ (b'/' | b'*'))) => {
                is_open |= second == b'*' && !code[at + 1..].contains("*/");
                at = behind(at + 1, if second == b'/' { "\n" } else { "*/" });
                continue;
            }
            // The ends of JSX tags: `</a>` and `<a b={c} />`.
            (b'/', _) if start > 0 && bytes[start - 1] == b'<' => Sign(byte),
            (b'/', Some(b'>')) if tokens.last() == Some(&Sign(b'}')) => Sign(byte),
            (b'/', _) if !expects_value(&tokens) => Sign(byte),
            (b'/' | b'"' | b'\'', _) => match find_closing(bytes, at, byte) {
                Some(end) => {
                    at = end + 1;
                    if byte == b'/' {
                        Value
                    } else {
                        Text(&code[start + 1..end])
                    }
                }
                None => Sign(byte),
            },
            (b'`' | b'}', _) => {
                if byte == b'}' && open.pop() != Some(b'`') {
                    Sign(byte)
                } else {
                    let Some(end) = find_closing(bytes, at, b'`') else {
                        is_open = true;
                        break;
                    };
                    at = end + 1;
                    match (byte, bytes[end]) {
                        (b'`', b'`') => Text(&code[start + 1..end]),
                        (_, b'`') => Value,
                        _ => {
                            open.push(b'`');
                            Before
                        }
                    }
                }
            }
            (b'(' | b'[' | b'{', _) => {
                let is_condition = matches!(tokens.last(), Some(Word("if" | "while" | "for")));
                open.push(if is_condition { b'?' } else { byte });
                Sign(byte)
            }
            (b')' | b']', _) => match open.pop() {
                Some(b'?') => Before,
                _ => Sign(byte),
            },
            // A token takes 32 bytes, so a binary file must not make one of each control character.
            _ if byte <= b' ' => continue,
            _ if is_of_word(byte) => {
                at += bytes[at..].iter().take_while(|it| is_of_word(**it)).count();
                Word(&code[start..at])
            }
            _ => Sign(byte),
        };
        tokens.push(token);
        depths.push(open.len());
    }
    Tokenized {
        tokens,
        depths,
        is_open: is_open || !open.is_empty(),
    }
}

/// Whether a slash after these tokens starts a regular expression rather than a division.
fn expects_value(before: &[Token<'_>]) -> bool {
    const WORDS: &str =
        "await case default delete do else in instanceof of return throw typeof void yield";
    // Skip `!`, which can be either a negation or TypeScript's non-null assertion.
    let end = before
        .iter()
        .rposition(|it| *it != Sign(b'!'))
        .map_or(0, |at| at + 1);
    match before[..end] {
        [.., Sign(b'.'), Word(_)] | [.., Sign(b'+'), Sign(b'+')] | [.., Sign(b'-'), Sign(b'-')] => {
            false
        }
        [.., Text(_) | Value | Sign(b')' | b']')] => false,
        [.., Word(word)] => WORDS.split(' ').any(|it| it == word),
        _ => true,
    }
}

/// Finds the end of a string, a regular expression or a template literal segment.
pub fn find_closing(bytes: &[u8], mut at: usize, quote: u8) -> Option<usize> {
    let mut is_in_class = false;
    loop {
        match (*bytes.get(at)?, quote) {
            (b'\\', _) => {
                at += if bytes[at..].starts_with(b"\\\r\n") {
                    2
                } else {
                    1
                }
            }
            (b'$', b'`') if bytes.get(at + 1) == Some(&b'{') => return Some(at + 1),
            (b'\n', b'/' | b'"' | b'\'') => return None,
            (byte @ (b'[' | b']'), b'/') => is_in_class = byte == b'[',
            (byte, _) if byte == quote && !is_in_class => return Some(at),
            _ => {}
        }
        at += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_unfinished_code() {
        for code in [
            "f(", "[1,", "`a", "`${a}", "/* a", "1 + // b", "a.", "x =>", "if (a)",
        ] {
            assert!(is_unfinished(code), "{code}");
        }
        for code in [
            "",
            "f('(')",
            "/[(]/",
            "1 // (",
            "a++",
            "1.",
            "a.new",
            "a as B<C>",
            "'a",
            ")",
            "do {} while (a)",
        ] {
            assert!(!is_unfinished(code), "{code}");
        }
    }

    #[test]
    fn every_cut_inside_a_block_is_unfinished() {
        let code = "{ f('é', /x/, `a${[1]}b`) /* ü */ // c\n}";
        for (end, _) in code.char_indices().skip(1) {
            assert!(is_unfinished(&code[..end]), "{end}");
        }
        assert!(!is_unfinished(code));
    }

    #[test]
    fn finds_imports_and_ignores_lookalikes() {
        for (code, is_module, specifiers) in [
            ("import a, {b} from 'a'; import \"b\"", true, "a b"),
            ("#!/bin/it's\nexport * as ä from 'a'", true, "a"),
            ("import type {T} from 't'; import type from 'a'", true, "a"),
            ("await import(`a`); [...require('b')]", false, "a b"),
            ("require('a' + b); c.require('d'); import.meta", false, ""),
            ("// import 'a'\n/* export */ \"import 'b'\"", false, ""),
            ("`\nimport 'a' ${{b: require('b')}} export {}`", false, "b"),
            ("if (a) /[/`(]/.test(b); export {}", true, ""),
            ("(a! / 2) / (b++ / 2) / 3; export {}", true, ""),
            ("f(<a>{<b c={d} />}</a>, <e></e>); export {}", true, ""),
            ("namespace A { export let b }; import c = A.b", false, ""),
            ("({ import: 1 }).export; `never ends \\", false, ""),
        ] {
            let scanned = scan(code);
            assert_eq!(scanned.is_module, is_module, "{code}");
            assert_eq!(scanned.specifiers.join(" "), specifiers, "{code}");
        }
    }
}
