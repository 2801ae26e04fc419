//! Reads the YAML of lock files and settings into JSON values, within bounds.

use std::cell::Cell;
use std::collections::HashMap;

use saphyr_parser::{Event, Parser};
use serde_json::{Map, Value};

const DEPTH_MAX: usize = 32;
const EVENTS_MAX: usize = 2_000_000;
/// Each event takes about 100 bytes in the tree. A lock file has one for every 20 bytes of its text, or fewer.
const BYTES_PER_EVENT_MIN: usize = 10;
const FREE_EVENTS: usize = 100_000;
/// Maximum size of all the text that aliases repeat.
const ALIASED_BYTES_MAX: usize = 1 << 20;
/// The parser holds all tokens of a `[…]` or `{…}` before its first event, in over 100 bytes for each character.
const LOOKAHEAD_CHARS_MAX: usize = 128 << 10;

/// Why a text is not accepted.
#[derive(Debug, thiserror::Error)]
pub enum YamlError {
    #[error(transparent)]
    Syntax(#[from] saphyr_parser::ScanError),
    #[error("it is too large or too deeply nested")]
    Large,
    #[error("line {line} has a key or an alias that is not a string")]
    Complex { line: usize },
}

/// Returns the last document. Scalars other than `true` are strings, so that the version `1.10` keeps its spelling.
pub fn parse(text: &str) -> Result<Value, YamlError> {
    // Each unfinished collection, with the key that awaits its value.
    let mut open: Vec<(Value, Option<String>)> = Vec::new();
    let mut anchors = HashMap::new();
    let mut aliased_bytes = 0;
    let mut document = Value::Null;
    let events_max = EVENTS_MAX.min(FREE_EVENTS + text.len() / BYTES_PER_EVENT_MIN);
    let lookahead = Cell::new(0);
    let chars = text
        .chars()
        .take_while(|_| lookahead.replace(lookahead.get() + 1) < LOOKAHEAD_CHARS_MAX);
    for (count, event) in Parser::new_from_iter(chars).enumerate() {
        if lookahead.take() > LOOKAHEAD_CHARS_MAX {
            return Err(YamlError::Large);
        }
        let (event, span) = event?;
        if count > events_max || open.len() > DEPTH_MAX || aliased_bytes > ALIASED_BYTES_MAX {
            return Err(YamlError::Large);
        }
        let complex = || YamlError::Complex {
            line: span.start.line(),
        };
        let value = match event {
            Event::MappingStart(..) => {
                open.push((Map::new().into(), None));
                continue;
            }
            Event::SequenceStart(..) => {
                open.push((Value::Array(Vec::new()), None));
                continue;
            }
            Event::MappingEnd | Event::SequenceEnd => open.pop().unwrap_or_default().0,
            Event::Scalar(scalar, _, anchor, _) => {
                if anchor != 0 {
                    anchors.insert(anchor, scalar.to_string());
                }
                Value::String(scalar.into_owned())
            }
            Event::Alias(anchor) => {
                let scalar = anchors.get(&anchor).ok_or_else(complex)?;
                aliased_bytes += scalar.len();
                Value::String(scalar.clone())
            }
            Event::StreamEnd => break,
            _ => continue,
        };
        match open.last_mut() {
            Some((Value::Object(fields), awaiting)) => match awaiting.take() {
                Some(key) if value == "true" => drop(fields.insert(key, Value::Bool(true))),
                Some(key) => drop(fields.insert(key, value)),
                None => *awaiting = Some(value.as_str().ok_or_else(complex)?.to_owned()),
            },
            Some((Value::Array(items), _)) => items.push(value),
            _ => document = value,
        }
    }
    Ok(document)
}

/// The fields of an object. Any other value has none.
pub fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}
