//! Reads JSON without converting it. A [`Value`] would round long numbers and take up to a hundred times the memory,
//! and its parser rejects deep nesting.

use std::borrow::Cow;
use std::ops::Range;

use serde::de::{Error as _, IgnoredAny};
use serde_json::{Map, Value};

use super::json_text;

/// Leaves room for an envelope below `serde_json`'s limit of 128 levels.
const VALUE_DEPTH_MAX: usize = 100;

/// Valid JSON text without white space, and the ends of its lists and objects. No operation recurses on deep nesting.
pub struct Document {
    text: String,
    /// In the order of the text, so a container's descendants follow it.
    containers: Vec<Container>,
}

struct Container {
    end: u32,
    /// The index after the last descendant.
    next: u32,
}

/// One value of a [`Document`].
#[derive(Clone, Copy)]
pub struct Node<'a> {
    document: &'a Document,
    /// Equal to `start` unless the value is a member of an object.
    key_start: usize,
    start: usize,
    end: usize,
    /// The number of containers that start before the value.
    container: usize,
}

impl Document {
    /// Parses JSON. Also accepts lone surrogates, control characters in strings, and Python's `NaN` and `Infinity`,
    /// which become strings. Escapes are rewritten in one spelling, so that equal strings have equal text.
    ///
    /// # Errors
    /// The text is not JSON.
    pub fn parse(json: &str) -> serde_json::Result<Self> {
        let json = json_text::replace_lone_surrogates(json);
        let mut text = String::with_capacity(json.len());
        let mut count = 0;
        for range in tokens(&json) {
            let token = &json[range];
            match token.as_bytes()[0] {
                b'"' => push_string(&mut text, token)?,
                b'{' | b'[' => {
                    count += 1;
                    text.push_str(token);
                }
                b'N' | b'I' | b'-' if matches!(token, "NaN" | "Infinity" | "-Infinity") => {
                    text.extend(["\"", token, "\""]);
                }
                first => {
                    // `1 2` must not become `12`.
                    if is_literal(first) && text.bytes().next_back().is_some_and(is_literal) {
                        text.push(' ');
                    }
                    text.push_str(token);
                }
            }
        }
        drop(json);
        u32::try_from(text.len()).map_err(serde_json::Error::custom)?;
        serde_json::from_str::<IgnoredAny>(&text)?;
        let containers = containers(text.as_bytes(), count);
        Ok(Self { text, containers })
    }

    /// The outermost value.
    pub fn root(&self) -> Node<'_> {
        self.node(0, 0)
    }

    /// The value or the member that starts at `position`.
    fn node(&self, position: usize, container: usize) -> Node<'_> {
        let bytes = self.text.as_bytes();
        let end_of = |start: usize| match bytes[start] {
            b'{' | b'[' => self.containers[container].end as usize,
            _ => token_end(bytes, start),
        };
        let (mut start, mut end) = (position, end_of(position));
        if bytes.get(end) == Some(&b':') {
            start = end + 1;
            end = end_of(start);
        }
        Node {
            document: self,
            key_start: position,
            start,
            end,
            container,
        }
    }
}

impl<'a> Node<'a> {
    /// The position in the root's text.
    pub fn range(self) -> Range<usize> {
        self.start..self.end
    }

    /// The value as JSON.
    pub fn text(self) -> &'a str {
        &self.document.text[self.range()]
    }

    /// The name of a member as JSON. It is empty for any other value.
    pub fn key_text(self) -> &'a str {
        let end = self.start.saturating_sub(1).max(self.key_start);
        &self.document.text[self.key_start..end]
    }

    /// The name of a member.
    pub fn key(self) -> Cow<'a, str> {
        decode(self.key_text()).unwrap_or_default()
    }

    /// The contents of a string.
    pub fn string(self) -> Option<Cow<'a, str>> {
        decode(self.text())
    }

    fn first_byte(self) -> u8 {
        self.document.text.as_bytes()[self.start]
    }

    /// Whether the value is an object.
    pub fn is_object(self) -> bool {
        self.first_byte() == b'{'
    }

    /// Whether the value is an array.
    pub fn is_array(self) -> bool {
        self.first_byte() == b'['
    }

    /// Whether the value is a string.
    pub fn is_string(self) -> bool {
        self.first_byte() == b'"'
    }

    /// Whether the value is `null`.
    pub fn is_null(self) -> bool {
        self.first_byte() == b'n'
    }

    fn is_container(self) -> bool {
        matches!(self.first_byte(), b'{' | b'[')
    }

    fn first_child(self) -> Option<Self> {
        (self.is_container() && self.end - self.start > 2)
            .then(|| self.document.node(self.start + 1, self.container + 1))
    }

    /// The first value that starts after this one's end and before `limit`.
    fn following(self, limit: usize) -> Option<Self> {
        let rest = self.document.text.as_bytes().get(self.end..limit)?;
        let comma = self.end + rest.iter().position(|byte| *byte == b',')?;
        let container = match self.is_container() {
            true => self.document.containers[self.container].next as usize,
            false => self.container,
        };
        Some(self.document.node(comma + 1, container))
    }

    /// The members of an object, or the items of an array.
    pub fn children(self) -> impl Iterator<Item = Node<'a>> {
        std::iter::successors(self.first_child(), move |child| child.following(self.end))
    }

    /// This value and all values inside it, in the order of the text.
    pub fn descendants(self) -> impl Iterator<Item = Node<'a>> {
        std::iter::successors(Some(self), move |node| {
            node.first_child().or_else(|| node.following(self.end))
        })
    }

    /// The member with a name that needs no escapes.
    pub fn get(self, name: &str) -> Option<Self> {
        let members = self.is_object().then(|| self.children())?;
        members
            .filter(|member| member.key_text().trim_matches('"') == name)
            .last()
    }

    /// The nearest [`Value`]: long numbers are rounded, and what is nested too deeply becomes a string of its text.
    /// It takes up to 200 bytes for each value, so the caller must have limited their number.
    pub fn approximate(self) -> Value {
        self.approximate_to(VALUE_DEPTH_MAX)
    }

    /// Like [`Self::approximate`], with another limit on the nesting.
    pub fn approximate_to(self, levels: usize) -> Value {
        let text = self.text();
        if levels == 0 {
            text.into()
        } else if self.is_object() {
            let mut members = Map::with_capacity(self.children().count());
            for member in self.children() {
                members.insert(member.key().into_owned(), member.approximate_to(levels - 1));
            }
            Value::Object(members)
        } else if self.is_array() {
            let mut items = Vec::with_capacity(self.children().count());
            items.extend(self.children().map(|item| item.approximate_to(levels - 1)));
            Value::Array(items)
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

fn decode(json: &str) -> Option<Cow<'_, str>> {
    let contents = json.strip_prefix('"')?.strip_suffix('"')?;
    match contents.contains('\\') {
        true => serde_json::from_str(json).ok().map(Cow::Owned),
        false => Some(Cow::Borrowed(contents)),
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
        end = (start < bytes.len()).then(|| token_end(bytes, start))?;
        Some(start..end)
    })
}

fn token_end(bytes: &[u8], start: usize) -> usize {
    if bytes[start] == b'"' {
        return json_text::string_end(bytes, start + 1).unwrap_or(bytes.len());
    }
    let mut end = start;
    while end < bytes.len() && is_literal(bytes[end]) {
        end += 1;
    }
    end.max(start + 1)
}

fn push_string(text: &mut String, literal: &str) -> serde_json::Result<()> {
    if !literal.bytes().any(|byte| byte < b' ' || byte == b'\\') {
        text.push_str(literal);
        return Ok(());
    }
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

/// Indexes valid JSON that has `count` containers, and whose positions fit in 32 bits.
fn containers(json: &[u8], count: usize) -> Vec<Container> {
    let mut containers: Vec<Container> = Vec::with_capacity(count);
    // While a container is open, its `next` is the index of its parent, so that deep nesting needs no stack.
    let mut open = 0;
    let mut position = 0;
    while let Some(&byte) = json.get(position) {
        position += 1;
        let count = containers.len() as u32;
        match byte {
            b'"' => position = json_text::string_end(json, position).unwrap_or(json.len()),
            b'{' | b'[' => {
                containers.push(Container { end: 0, next: open });
                open = count;
            }
            b'}' | b']' => {
                let closed = &mut containers[open as usize];
                closed.end = position as u32;
                open = std::mem::replace(&mut closed.next, count);
            }
            _ => {}
        }
    }
    containers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn visits_each_value_once_at_any_depth() {
        let document =
            Document::parse(r#"{"a": [[], {"b,": [1]}, "]"], "\u0063": {"d": {}}}"#).unwrap();
        let a = document.root().get("a").unwrap();
        let texts: Vec<_> = a.descendants().skip(1).map(Node::text).collect();
        assert_eq!(texts, ["[]", r#"{"b,":[1]}"#, "[1]", "1", r#""]""#]);
        let keys: String = document.root().descendants().map(Node::key).collect();
        assert_eq!(keys, "ab,cd");

        let deep = Document::parse(&format!(
            "[{}{},1]",
            "[".repeat(100_000),
            "]".repeat(100_000)
        ))
        .unwrap();
        assert_eq!(deep.root().children().count(), 2);
        assert_eq!(deep.root().descendants().count(), 100_002);
    }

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
