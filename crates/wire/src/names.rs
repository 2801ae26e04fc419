//! Checks the names in a request's JSON before it is parsed.
//!
//! A lone surrogate in JSON becomes U+FFFD. That costs a text one character, but would give two sessions, files or
//! labels the same name. A huge name would be split, copied and quoted in an error by code that expects a short one.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasher as _, RandomState};

use common::util::json_text::{lone_surrogates, parse, string_end};
use common::util::shorten::{ellipsize_bytes, first_bytes};
use runs::workspace::{FileContents, FilePath};
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// The fields of requests in which every string is a name.
const NAME_FIELDS: [&str; 16] = [
    "cursor",
    "cwd",
    "destination",
    "from",
    "idempotency_key",
    "labels",
    "name",
    "owner",
    "path",
    "project",
    "return_files",
    "session",
    "source",
    "template",
    "to",
    "uri",
];
/// The fields whose keys are names, and whose values are contents.
const NAME_MAPS: [&str; 2] = ["env", "files"];
/// The fields whose strings are as short as names, but have a syntax that rules out a replaced character anyway.
const TOKEN_FIELDS: [&str; 14] = [
    "allow_net",
    "allow_tools",
    "claim",
    "cron",
    "deadline",
    "from_session_id",
    "heap",
    "if_heap",
    "language",
    "model",
    "replies_of",
    "run_at",
    "session_id",
    "time_zone",
];
/// Far above the limit of any name, even if all its characters are escaped. Shorter ones get that limit's error.
const NAME_BYTES_MAX: usize = 64 << 10;
const QUOTED_BYTES_MAX: usize = 200;
/// The levels of objects that decide whether a string is a name: a message, its `params`, their `arguments`, a map of
/// names, and one more to tell that a string lies deeper.
const PATH_DEPTH_MAX: usize = 5;

/// Where a JSON document has the fields of a request.
#[derive(Clone, Copy)]
pub enum JsonKind {
    /// Nowhere: it is the user's own value.
    Value,
    /// At the top level.
    Request,
    /// In `params` of a JSON-RPC message, or in a tool's `arguments` there.
    McpMessage,
}

/// A name has a lone surrogate.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the name {literal} has half of a surrogate pair, which UTF-8 cannot encode; cut names between characters, and \
     decode file names with their real encoding"
)]
pub struct MalformedName {
    /// The field of the request that contains the name.
    pub field: Option<String>,
    /// The start of the name, as JSON.
    literal: String,
}

/// A name exceeds every limit on names.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the name {literal} has {bytes} bytes, which is far too long; send data in `input` or `files` instead"
)]
pub struct LongName {
    /// The field of the request that contains the name.
    pub field: Option<String>,
    /// The start of the name, as JSON.
    literal: String,
    bytes: usize,
}

/// Walks over the strings and objects of JSON, in constant memory.
struct Scanner<'a> {
    json: &'a str,
    position: usize,
    /// The number of open objects.
    depth: usize,
    /// The current key of each of the outermost open objects. It is empty if it is too long to be a field's name.
    keys: Vec<Cow<'a, str>>,
}

enum Token<'a> {
    String {
        literal: &'a str,
        is_key: bool,
    },
    /// The end of an object that had this depth.
    Close {
        depth: usize,
    },
}

impl<'a> Scanner<'a> {
    fn new(json: &'a str) -> Self {
        Self {
            json,
            position: 0,
            depth: 0,
            keys: Vec::new(),
        }
    }

    fn next_token(&mut self) -> Option<Token<'a>> {
        let json = self.json;
        let bytes = json.as_bytes();
        // The keys of an object that has just ended were retained for its token.
        self.keys.truncate(self.depth);
        while self.position < bytes.len() {
            let start = self.position;
            self.position += 1;
            match bytes[start] {
                b'{' => {
                    self.depth += 1;
                    if self.depth <= PATH_DEPTH_MAX {
                        self.keys.push(Cow::Borrowed(""));
                    }
                }
                b'}' if self.depth > 0 => {
                    let depth = self.depth;
                    self.depth -= 1;
                    return Some(Token::Close { depth });
                }
                b'"' => {
                    self.position = string_end(bytes, self.position).unwrap_or(bytes.len());
                    let literal = &json[start..self.position];
                    let rest = json[self.position..].trim_ascii_start();
                    let is_key = self.depth > 0 && rest.starts_with(':');
                    if is_key && let Some(key) = self.keys.get_mut(self.depth - 1) {
                        let is_short = literal.len() <= QUOTED_BYTES_MAX;
                        *key = decode(if is_short { literal } else { "" });
                    }
                    return Some(Token::String { literal, is_key });
                }
                _ => {}
            }
        }
        None
    }

    /// The current keys from the request's own object inwards.
    fn request_path(&self, kind: JsonKind) -> &[Cow<'a, str>] {
        match (kind, self.keys.as_slice()) {
            (JsonKind::Request, keys) => keys,
            (JsonKind::McpMessage, [message, params, arguments @ ..])
                if message == "params" && params == "arguments" =>
            {
                arguments
            }
            (JsonKind::McpMessage, [message, params @ ..]) if message == "params" => params,
            _ => &[],
        }
    }

    fn field(&self, kind: JsonKind) -> Option<String> {
        let field = self.request_path(kind).first()?;
        (!field.is_empty()).then(|| field.clone().into_owned())
    }
}

/// The text of a string's literal, with lone surrogates replaced. It is empty if the literal is malformed.
fn decode(literal: &str) -> Cow<'_, str> {
    if literal.contains('\\') {
        Cow::Owned(parse(literal).unwrap_or_default())
    } else {
        Cow::Borrowed(literal.trim_matches('"'))
    }
}

/// A key of an open object that contains U+FFFD after decoding. A document can have one for every seven bytes, so the
/// record is small.
struct ReplacedKey {
    hash: u32,
    depth: u32,
    /// The position of the key's literal.
    start: usize,
}

/// Returns the literal of a key that equals another one after decoding.
fn merged_key<'a>(json: &'a str, keys: &mut [ReplacedKey]) -> Option<&'a str> {
    let literal = |key: &ReplacedKey| {
        let end = string_end(json.as_bytes(), key.start + 1);
        &json[key.start..end.unwrap_or(json.len())]
    };
    keys.sort_unstable_by_key(|key| (key.hash, key.start));
    // Hashes are keyed at random, so the keys of a group are equal, apart from rare collisions.
    keys.chunk_by(|left, right| left.hash == right.hash)
        .find_map(|group| {
            (1..group.len()).find_map(|index| {
                let later = literal(&group[index]);
                let is_equal = |earlier: &ReplacedKey| decode(literal(earlier)) == decode(later);
                group[..index].iter().any(is_equal).then_some(later)
            })
        })
}

/// Checks JSON before its lone surrogates are replaced. Syntax errors are left to the parser.
///
/// # Errors
/// A name has a lone surrogate, or two keys of one object would become equal.
pub fn check_names(json: &str, kind: JsonKind) -> Result<(), MalformedName> {
    if lone_surrogates(json).next().is_none() {
        return Ok(());
    }
    let mut scanner = Scanner::new(json);
    let hasher = RandomState::new();
    let mut replaced_keys: Vec<ReplacedKey> = Vec::new();
    while let Some(token) = scanner.next_token() {
        let malformed = match token {
            Token::String { literal, is_key } => {
                let key = decode(if is_key { literal } else { "" });
                if key.contains(char::REPLACEMENT_CHARACTER) {
                    replaced_keys.push(ReplacedKey {
                        hash: hasher.hash_one(key) as u32,
                        depth: scanner.depth as u32,
                        start: scanner.position - literal.len(),
                    });
                }
                let is_name = is_name(scanner.request_path(kind), is_key);
                (is_name && lone_surrogates(literal).next().is_some()).then_some(literal)
            }
            Token::Close { depth } => {
                let is_outer = |key: &ReplacedKey| (key.depth as usize) < depth;
                let outer_count = replaced_keys.partition_point(is_outer);
                let merged = merged_key(json, &mut replaced_keys[outer_count..]);
                replaced_keys.truncate(outer_count);
                merged
            }
        };
        if let Some(literal) = malformed {
            return Err(MalformedName {
                field: scanner.field(kind),
                literal: first_bytes(literal, QUOTED_BYTES_MAX).to_owned(),
            });
        }
    }
    Ok(())
}

/// Checks the lengths of a request's names, including those of its fields. Syntax errors are left to the parser.
///
/// # Errors
/// A name has more than 64 KiB.
pub fn check_name_lengths(json: &str, kind: JsonKind) -> Result<(), LongName> {
    if json.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    let mut scanner = Scanner::new(json);
    while let Some(token) = scanner.next_token() {
        if let Token::String { literal, is_key } = token
            && literal.len() > NAME_BYTES_MAX
            && let path @ [field, ..] = scanner.request_path(kind)
            && (is_name(path, is_key)
                || TOKEN_FIELDS.contains(&&**field)
                || (is_key && path.len() == 1))
        {
            return Err(LongName {
                field: scanner.field(kind),
                literal: ellipsize_bytes(literal, QUOTED_BYTES_MAX),
                bytes: literal.len() - 2,
            });
        }
    }
    Ok(())
}

fn is_name(path: &[Cow<'_, str>], is_key: bool) -> bool {
    path.first().is_some_and(|field| {
        let field: &str = field;
        NAME_FIELDS.contains(&field) || (NAME_MAPS.contains(&field) && is_key && path.len() == 2)
    })
}

/// The files of a request. A path has several spellings, such as `a` and `./a`, and a form may repeat one.
#[derive(Default)]
pub struct UniqueFiles(pub BTreeMap<FilePath, FileContents>);

/// A request has different contents for one path.
#[derive(Debug, thiserror::Error)]
#[error("two different files have the path {0:?}; give each its own")]
pub struct DuplicatePath(FilePath);

impl UniqueFiles {
    /// Adds a file.
    ///
    /// # Errors
    /// The path already has other contents.
    pub fn insert(&mut self, path: FilePath, contents: FileContents) -> Result<(), DuplicatePath> {
        let earlier = self.0.get(&path);
        if earlier.is_some_and(|earlier| earlier.as_bytes() != contents.as_bytes()) {
            return Err(DuplicatePath(path));
        }
        self.0.insert(path, contents);
        Ok(())
    }
}

impl<'de> Deserialize<'de> for UniqueFiles {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for UniqueFiles {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self, A::Error> {
        while let Some((path, contents)) = entries.next_entry()? {
            self.insert(path, contents).map_err(A::Error::custom)?;
        }
        Ok(self)
    }
}

/// Deserializes the field `files`.
pub(super) fn unique_files<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<FilePath, FileContents>, D::Error> {
    Ok(UniqueFiles::deserialize(deserializer)?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_and_merged_keys_are_refused() {
        for (json, field) in [
            (r#"{"code":"\ud83d","session":"a\ud83d\ude00"}"#, None),
            (r#"{"files":{"a":"\ud83d"},"env":{"A":"\ud83d"}}"#, None),
            (
                r#"{"input":[{"name":"\ud83d"},{"\ud800":1},{"\ud801":1}]}"#,
                None,
            ),
            (
                r#"{"code":"\"session\":{\ud83d","session":"\\ud83d"}"#,
                None,
            ),
            (
                r#"{"input":{"a":{}},"s\u0065ssion" : "\uDCFC"}"#,
                Some("session"),
            ),
            (
                r#"{"files":{"a":{"base64":""},"\udcfc":""}}"#,
                Some("files"),
            ),
            (r#"{"return_files":["a","\udcfc"]}"#, Some("return_files")),
            (r#"{"labels":{"a":"\udcfc"}}"#, Some("labels")),
            (r#"{"input":{"\ud800":1,"\ufffd":2}}"#, Some("input")),
            (r#"{"input":{"\ud800":{"\ud801":{"\ud802":1}}}}"#, None),
            (
                r#"{"input":{"a":{"b":{"c":{"d":{"\ud800":{"\ud800":1},"x":1,"\ud801":2}}}}}}"#,
                Some("input"),
            ),
        ] {
            let refusal = check_names(json, JsonKind::Request).err();
            assert_eq!(
                refusal.map(|error| error.field.unwrap()).as_deref(),
                field,
                "{json}"
            );
        }
    }

    #[test]
    fn only_names_are_limited_in_length() {
        let long = "a".repeat(NAME_BYTES_MAX);
        for (json, refusal) in [
            (r#"{"code":"*","files":{"a":"*"},"env":{"A":"*"}}"#, None),
            (r#"{"input":{"*":{"session":"*"}},"session":"s"}"#, None),
            (r#"{"input":{"a":{}},"session":"*"}"#, Some(Some("session"))),
            (r#"{"files":{"*":""}}"#, Some(Some("files"))),
            (r#"{"allow_net":["a","*"]}"#, Some(Some("allow_net"))),
            (r#"{"*":1}"#, Some(None)),
        ] {
            let request = json.replace('*', &long);
            let message = format!(r#"{{"params":{{"arguments":{request}}}}}"#);
            for (text, kind) in [
                (request, JsonKind::Request),
                (message, JsonKind::McpMessage),
            ] {
                let error = check_name_lengths(&text, kind).err();
                let field = error.as_ref().map(|error| error.field.as_deref());
                assert_eq!(field, refusal, "{json}");
            }
        }
    }
}
