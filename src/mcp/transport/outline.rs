//! Finds the ids and methods in JSON-RPC text that arrives in pieces, without keeping or validating the text.
//!
//! A client matches an error to its call by the id, so the id is also needed of a message that is too long, too deep or
//! not UTF-8. Some SDKs write it last.

use std::mem;

use rmcp::model::RequestId;

/// Maximum length of an id, a method or another name that a reply repeats.
pub(super) const NAME_BYTES_MAX: usize = 4 << 10;
/// How many messages of a batch are reported.
const MESSAGES_MAX: usize = 1000;

/// The top level of one message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::mcp) struct Outline {
    /// The id, if it is valid.
    pub id: Option<RequestId>,
    /// The method, which is empty if it is invalid.
    pub method: Option<String>,
    /// Whether the message has a result or an error.
    pub has_outcome: bool,
}

/// The messages in a body or line.
#[derive(Clone, Debug, Default)]
pub(in crate::mcp) struct Outlines {
    is_batch: bool,
    messages: Vec<Outline>,
}

impl Outlines {
    /// Scans a whole text.
    pub fn of(text: &[u8]) -> Self {
        let mut scanner = OutlineScanner::default();
        scanner.feed(text);
        scanner.finish()
    }

    /// The message, unless the text is a batch or has none.
    pub fn single(&self) -> Option<&Outline> {
        self.messages.first().filter(|_| !self.is_batch)
    }

    /// The ids that await a response. The id of a client's response is left out, because it may equal that of a call.
    pub fn request_ids(self) -> Vec<RequestId> {
        let messages = self.messages.into_iter();
        let requests = messages.filter(|message| message.method.is_some());
        requests.filter_map(|request| request.id).collect()
    }
}

#[derive(Clone, Copy, Default)]
enum Member {
    Id,
    Method,
    Outcome,
    #[default]
    Other,
}

/// Builds [`Outlines`] in constant memory.
#[derive(Default)]
pub(super) struct OutlineScanner {
    found: Outlines,
    current: Outline,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    member: Member,
    /// The start of the current key or value, if it is at the top level of a message.
    token: Vec<u8>,
}

impl OutlineScanner {
    /// Scans the next piece of the text.
    pub fn feed(&mut self, mut piece: &[u8]) {
        while let Some(&byte) = piece.first() {
            let mut length = 1;
            match byte {
                _ if mem::take(&mut self.is_escaped) => self.keep(&[byte]),
                _ if self.is_in_string => {
                    let stop = memchr::memchr2(b'"', b'\\', piece);
                    length = stop.map_or(piece.len(), |stop| stop + 1);
                    self.is_in_string = stop.is_none_or(|stop| piece[stop] != b'"');
                    self.is_escaped = stop.is_some() && self.is_in_string;
                    self.keep(&piece[..length]);
                }
                b'{' | b'[' => {
                    self.found.is_batch |= self.depth == 0 && byte == b'[';
                    self.depth += 1;
                }
                b'}' | b']' => {
                    if self.is_at_top_level() {
                        self.end_message();
                    }
                    self.depth = self.depth.saturating_sub(1);
                }
                b':' if self.is_at_top_level() => self.end_key(),
                b',' if self.is_at_top_level() => self.end_member(),
                _ => {
                    self.is_in_string = byte == b'"';
                    self.keep(&[byte]);
                }
            }
            piece = &piece[length..];
        }
    }

    /// Ends the text, which may stop inside a message.
    pub fn finish(mut self) -> Outlines {
        // A value that is cut off may look like another id.
        self.member = Member::Other;
        self.end_message();
        self.found
    }

    fn is_at_top_level(&self) -> bool {
        self.depth == 1 + usize::from(self.found.is_batch)
    }

    fn keep(&mut self, bytes: &[u8]) {
        if self.is_at_top_level() {
            // A longer string loses its closing quote, and so becomes invalid.
            let room = NAME_BYTES_MAX + 2 - self.token.len();
            self.token.extend(&bytes[..bytes.len().min(room)]);
        }
    }

    fn end_key(&mut self) {
        let key = serde_json::from_slice::<String>(&self.token);
        self.member = match key.as_deref() {
            Ok("id") => Member::Id,
            Ok("method") => Member::Method,
            Ok("result" | "error") => Member::Outcome,
            _ => Member::Other,
        };
        self.token.clear();
    }

    fn end_member(&mut self) {
        match mem::take(&mut self.member) {
            Member::Id => self.current.id = serde_json::from_slice(&self.token).ok(),
            Member::Method => {
                self.current.method =
                    serde_json::from_slice(&self.token).unwrap_or(Some("".into()));
            }
            Member::Outcome => self.current.has_outcome = true,
            Member::Other => {}
        }
        self.token.clear();
    }

    fn end_message(&mut self) {
        self.end_member();
        let message = mem::take(&mut self.current);
        if message != Outline::default() && self.found.messages.len() < MESSAGES_MAX {
            self.found.messages.push(message);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn agrees_with_the_parser_wherever_the_text_is_cut() {
        let parts = ["\"", "\\", "\"id\":7,", "}", "[", "é", ":", ","];
        for seed in 0..512_usize {
            let text = [1, 8, 64].map(|weight| parts[seed / weight % 8]).concat();
            let params = json!({ "id": 3, text.as_str(): [text, { "method": "inner" }] });
            let request = json!({ "method": text, "params": params, text.as_str(): 1, "id": text });
            let expected = Outline {
                id: Some(RequestId::String(text.as_str().into())),
                method: Some(text),
                has_outcome: false,
            };
            let line = format!("{request:#}");
            let mut scanner = OutlineScanner::default();
            for piece in line.as_bytes().chunks(1 + seed % 7) {
                scanner.feed(piece);
            }
            assert_eq!(scanner.finish().single(), Some(&expected), "seed {seed}");
        }
    }

    #[test]
    fn finds_the_requests_in_text_that_the_parser_refuses() {
        let long_id = format!(r#"{{"method":"a","id":"{}"}}"#, "x".repeat(5000));
        let cases: [(&[u8], &[i64]); 7] = [
            (b"{\"method\":\"a\",\"params\":[\"\xFC\"],\"id\":1}", &[1]),
            (br#"{"\u0069d":2,"method":7,"params":{"a":NaN"#, &[2]),
            (
                br#"[{"id":1,"method":"a"},7,{"method":"b","id":2}]"#,
                &[1, 2],
            ),
            (br#"{"id":1,"result":{"method":"a"}}"#, &[]),
            (br#"{"id":{"id":1},"method":"a"}"#, &[]),
            (long_id.as_bytes(), &[]),
            (b"}]hello", &[]),
        ];
        for (text, ids) in cases {
            let ids: Vec<_> = ids.iter().copied().map(RequestId::Number).collect();
            let shown = String::from_utf8_lossy(text);
            assert_eq!(Outlines::of(text).request_ids(), ids, "{shown:.60}");
        }
    }
}
