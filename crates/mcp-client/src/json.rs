//! Reads JSON without converting it. A [`Value`] would round long numbers, and its parser rejects deep nesting.

use std::ops::Range;

use common::util::json_text;
use serde::de::IgnoredAny;
use serde_json::Value;

/// Leaves room for an envelope below `serde_json`'s limit of 128 levels.
const VALUE_DEPTH_MAX: usize = 100;

/// Valid JSON text without white space, and the positions of its values. No operation recurses on deep nesting.
pub(crate) struct Document {
    text: String,
    /// In the order of the text, so a value's descendants follow it.
    entries: Vec<Entry>,
}

struct Entry {
    /// Includes the quotes. Empty unless the value is a member of an object.
    key: Range<usize>,
    value: Range<usize>,
    /// The index after the last descendant.
    next: usize,
}

/// One value of a [`Document`].
#[derive(Clone, Copy)]
pub(crate) struct Node<'a> {
    document: &'a Document,
    index: usize,
}

impl Document {
    /// Parses JSON. Also accepts lone surrogates, control characters in strings, and Python's `NaN` and `Infinity`,
    /// which become strings. Escapes are rewritten in one spelling, so that the redactor recognizes secrets.
    pub fn parse(json: &str) -> serde_json::Result<Self> {
        let json = json_text::replace_lone_surrogates(json);
        let mut text = String::with_capacity(json.len());
        for range in tokens(&json) {
            match &json[range] {
                word @ ("NaN" | "Infinity" | "-Infinity") => text.extend(["\"", word, "\""]),
                string if string.starts_with('"') => push_string(&mut text, string)?,
                other => {
                    // `1 2` must not become `12`.
                    if text.bytes().next_back().is_some_and(is_literal)
                        && other.bytes().all(is_literal)
                    {
                        text.push(' ');
                    }
                    text.push_str(other);
                }
            }
        }
        serde_json::from_str::<IgnoredAny>(&text)?;
        let entries = entries(&text);
        Ok(Self { text, entries })
    }

    pub fn root(&self) -> Node<'_> {
        Node {
            document: self,
            index: 0,
        }
    }

    /// All values, in the order of the text.
    pub fn nodes(&self) -> impl Iterator<Item = Node<'_>> {
        (0..self.entries.len()).map(move |index| Node {
            document: self,
            index,
        })
    }
}

impl<'a> Node<'a> {
    fn entry(self) -> &'a Entry {
        &self.document.entries[self.index]
    }

    /// The position in the root's text.
    pub fn range(self) -> Range<usize> {
        self.entry().value.clone()
    }

    pub fn text(self) -> &'a str {
        &self.document.text[self.range()]
    }

    /// The name of a member, as JSON.
    pub fn key_text(self) -> &'a str {
        &self.document.text[self.entry().key.clone()]
    }

    /// The name of a member.
    pub fn key(self) -> String {
        serde_json::from_str(self.key_text()).unwrap_or_default()
    }

    pub fn is_object(self) -> bool {
        self.text().starts_with('{')
    }

    pub fn is_array(self) -> bool {
        self.text().starts_with('[')
    }

    pub fn is_null(self) -> bool {
        self.text() == "null"
    }

    /// The members of an object, or the items of an array.
    pub fn children(self) -> impl Iterator<Item = Node<'a>> {
        let at = move |index: usize| (index < self.entry().next).then_some(Node { index, ..self });
        std::iter::successors(at(self.index + 1), move |child| at(child.entry().next))
    }

    /// The member with a name that needs no escapes.
    pub fn get(self, name: &str) -> Option<Self> {
        self.children()
            .filter(|child| child.key_text().trim_matches('"') == name)
            .last()
    }

    /// The nearest [`Value`]: long numbers are rounded, and what is nested too deeply becomes a string of its text.
    pub fn approximate(self) -> Value {
        self.approximate_to(VALUE_DEPTH_MAX)
    }

    fn approximate_to(self, levels: usize) -> Value {
        let text = self.text();
        if levels == 0 {
            text.into()
        } else if self.is_object() {
            let members = self
                .children()
                .map(|child| (child.key(), child.approximate_to(levels - 1)));
            Value::Object(members.collect())
        } else if self.is_array() {
            self.children()
                .map(|child| child.approximate_to(levels - 1))
                .collect()
        } else {
            let overflow = if text.starts_with('-') {
                f64::MIN
            } else {
                f64::MAX
            };
            serde_json::from_str(text).unwrap_or_else(|_| Value::from(overflow))
        }
    }
}

/// Whether a byte continues a number or a word.
fn is_literal(byte: u8) -> bool {
    !byte.is_ascii_whitespace() && !matches!(byte, b'{' | b'}' | b'[' | b']' | b',' | b':' | b'"')
}

/// Splits any text into strings, punctuation and literals.
fn tokens(json: &str) -> impl Iterator<Item = Range<usize>> {
    let bytes = json.as_bytes();
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = bytes.len() - bytes[end..].trim_ascii_start().len();
        end = match *bytes.get(start)? {
            b'"' => json_text::string_end(bytes, start + 1).unwrap_or(bytes.len()),
            _ => {
                start
                    + bytes[start..]
                        .iter()
                        .take_while(|byte| is_literal(**byte))
                        .count()
                        .max(1)
            }
        };
        Some(start..end)
    })
}

fn push_string(text: &mut String, literal: &str) -> serde_json::Result<()> {
    let decoded = serde_json::from_str::<String>(literal).or_else(|_| {
        let mut escaped = String::new();
        for character in literal.chars() {
            if character < ' ' {
                escaped.push_str(&format!("\\u{:04x}", u32::from(character)));
            } else {
                escaped.push(character);
            }
        }
        serde_json::from_str::<String>(&escaped)
    })?;
    text.push_str(&serde_json::to_string(&decoded)?);
    Ok(())
}

/// Indexes valid JSON that has no white space.
fn entries(text: &str) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    let mut key = 0..0;
    for token in tokens(text) {
        let count = entries.len();
        match &text[token.clone()] {
            "," | ":" => {}
            "}" | "]" => {
                let container = &mut entries[open.pop().expect("the brackets are balanced")];
                container.value.end = token.end;
                container.next = count;
            }
            _ if text[token.end..].starts_with(':') => key = token,
            start => {
                if matches!(start, "{" | "[") {
                    open.push(count);
                }
                entries.push(Entry {
                    key: std::mem::take(&mut key),
                    value: token,
                    next: count + 1,
                });
            }
        }
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agrees_with_serde_on_all_short_texts() {
        let parts = [
            "{",
            "}",
            "[",
            "]",
            ",",
            " ",
            "1",
            r#""é\u002B":"#,
            "\"",
            "\\",
        ];
        for number in 0..100_000 {
            let json = [1, 10, 100, 1000, 10_000]
                .map(|weight| parts[number / weight % 10])
                .concat();
            let parsed = Document::parse(&json).ok();
            let parsed = parsed.map(|document| {
                (
                    document.root().text().to_owned(),
                    document.root().approximate(),
                )
            });
            let expected = serde_json::from_str::<Value>(&json).ok();
            assert_eq!(
                parsed,
                expected.map(|value| (value.to_string(), value)),
                "{json}"
            );
        }
    }
}
