//! Removes terminal escape sequences, which cost a model tokens and tell it nothing.

use std::borrow::Cow;

const ESCAPE: char = '\x1b';

/// Removes colours, cursor movements, titles and hyperlink targets. An incomplete sequence loses only its escape byte.
pub fn strip_escapes(text: &str) -> Cow<'_, str> {
    let Some((start, rest)) = text.split_once(ESCAPE) else {
        return text.into();
    };
    let mut plain = start.to_owned();
    let mut parts = rest.split(ESCAPE).peekable();
    while let Some(part) = parts.next() {
        let precedes_terminator = parts.peek().is_some_and(|next| next.starts_with('\\'));
        plain.push_str(after_sequence(part, precedes_terminator).unwrap_or(part));
    }
    plain.into()
}

/// Skips the ECMA-48 sequence that `part` starts with. `part` is the text between two escape bytes.
fn after_sequence(part: &str, precedes_terminator: bool) -> Option<&str> {
    if let Some(control) = part.strip_prefix('[') {
        return control
            .trim_start_matches(|parameter| matches!(parameter, '0'..='?'))
            .strip_prefix(|last| matches!(last, '@'..='~'));
    }
    if part.starts_with(']') {
        let (command, rest) = part
            .split_once('\x07')
            .or(precedes_terminator.then_some((part, "")))?;
        return (!command.contains('\n')).then_some(rest);
    }
    // `tput sgr0` also selects a character set.
    part.strip_prefix("(B")
        .or_else(|| part.strip_prefix(['\\', '7', '8', '=', '>', 'M', 'c']))
}
