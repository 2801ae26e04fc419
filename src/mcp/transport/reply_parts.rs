//! Keeps the large values of replies away from the SDK, which would encode them in one piece on the runtime's thread.
//!
//! The handler exchanges each for a placeholder. The transport replaces that while it writes, one chunk at a time, so a
//! reply exists only once, and only for as long as the budget counts it.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

use axum::body::{Body, HttpBody as _};
use axum::response::Response;
use bytes::Bytes;
use common::byte_budget::Hold;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use memchr::memmem;
use tokio_util::sync::CancellationToken;

/// How much of a part is encoded at once.
const CHUNK_BYTES: usize = 64 << 10;

/// Starts every placeholder. No client ever sees it, so no user's text contains it.
static PREFIX: LazyLock<String> = LazyLock::new(|| {
    let mut random = [0; 16];
    getrandom::fill(&mut random).expect("the system has random numbers");
    format!("part-{:032x}", u128::from_be_bytes(random))
});
static PARTS_CREATED: AtomicU64 = AtomicU64::new(0);

/// A large value of a reply.
pub(in crate::mcp) struct Part {
    pub text: String,
    /// Whether the text is JSON on one line. Otherwise it is the content of a string.
    pub is_json: bool,
    pub _holds: [Hold; 2],
    /// Fires when the SDK has sent or dropped the reply.
    pub request_ended: CancellationToken,
}

/// A part with its placeholder.
type NamedPart = (String, Arc<Part>);

/// The parts of the replies that one request or connection has not yet sent.
#[derive(Clone, Default)]
pub(in crate::mcp) struct ReplyParts(Arc<Mutex<Vec<NamedPart>>>);

impl ReplyParts {
    /// Stores a part, and returns the string that stands for it.
    pub fn add(&self, part: Part) -> String {
        let number = PARTS_CREATED.fetch_add(1, Ordering::Relaxed);
        let placeholder = format!("{}-{number:016x}", *PREFIX);
        self.lock().push((placeholder.clone(), Arc::new(part)));
        placeholder
    }

    /// The size of the parts before they are encoded.
    pub(super) fn bytes(&self) -> usize {
        self.lock().iter().map(|(_, part)| part.text.len()).sum()
    }

    /// Takes the parts of an encoded message, and returns the whole message.
    pub(super) fn splice(&self, message: Bytes) -> Chunks {
        let mut parts = self.lock();
        let (chunks, places) = Chunks::of(message, &parts);
        for place in places.into_iter().rev() {
            parts.remove(place);
        }
        chunks
    }

    /// Like [`Self::splice`], but leaves the parts for another call.
    pub(super) fn preview(&self, message: Bytes) -> Chunks {
        Chunks::of(message, &self.lock()).0
    }

    /// Splices the parts into a response whose chunks are whole messages or events.
    pub(super) fn splice_response(self, response: Response) -> Response {
        if response.body().size_hint().exact().is_some() && self.lock().is_empty() {
            return response;
        }
        response.map(|body| {
            let messages = body.into_data_stream();
            let chunks = messages
                .map_ok(move |message| paced(self.splice(message)).map(Ok::<_, axum::Error>));
            Body::from_stream(chunks.try_flatten())
        })
    }

    /// Frees the parts of replies that the SDK has dropped, because their requests were cancelled.
    pub(super) fn discard_ended(&self) {
        self.lock()
            .retain(|(_, part)| !part.request_ended.is_cancelled());
    }

    fn lock(&self) -> MutexGuard<'_, Vec<NamedPart>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lets other tasks run after a long chunk. A fast client would otherwise keep the thread for its whole reply.
pub(super) async fn give_way(chunk: &Bytes) {
    if chunk.len() > CHUNK_BYTES / 2 {
        tokio::task::yield_now().await;
    }
}

/// Streams chunks, and [gives way](give_way) between them.
fn paced(chunks: Chunks) -> impl Stream<Item = Bytes> {
    stream::iter(chunks).then(|chunk| async move {
        give_way(&chunk).await;
        chunk
    })
}

/// The rest of a message, which is encoded as it is read.
#[derive(Default)]
pub(super) struct Chunks(VecDeque<Piece>);

enum Piece {
    Encoded(Bytes),
    /// A part, from this position on.
    Part(Arc<Part>, usize),
}

impl From<Bytes> for Chunks {
    fn from(message: Bytes) -> Self {
        Self([Piece::Encoded(message)].into())
    }
}

impl Chunks {
    /// Also returns the positions in `parts` of those that the message has, in ascending order.
    fn of(message: Bytes, parts: &[NamedPart]) -> (Self, Vec<usize>) {
        if parts.is_empty() {
            return (message.into(), Vec::new());
        }
        let (mut pieces, mut places, mut copied) = (VecDeque::new(), Vec::new(), 0);
        for start in memmem::find_iter(&message, PREFIX.as_bytes()) {
            let is_here = |(name, _): &(String, _)| message[start..].starts_with(name.as_bytes());
            let Some(place) = parts.iter().position(is_here) else {
                continue;
            };
            let (placeholder, part) = &parts[place];
            let quote_bytes = usize::from(part.is_json);
            pieces.push_back(Piece::Encoded(message.slice(copied..start - quote_bytes)));
            pieces.push_back(Piece::Part(Arc::clone(part), 0));
            copied = start + placeholder.len() + quote_bytes;
            places.push(place);
        }
        pieces.push_back(Piece::Encoded(message.slice(copied..)));
        places.sort_unstable();
        (Self(pieces), places)
    }

    /// Whether all chunks have been read.
    pub fn is_finished(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the encoded message is longer than `bytes`. Only that much of it is encoded.
    pub fn exceeds(mut self, bytes: usize) -> bool {
        let mut seen_bytes = 0;
        self.any(|chunk| {
            seen_bytes += chunk.len();
            seen_bytes > bytes
        })
    }
}

impl Iterator for Chunks {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let (part, start) = match self.0.pop_front()? {
            Piece::Encoded(bytes) => return Some(bytes),
            Piece::Part(part, start) => (part, start),
        };
        let end = part.text.floor_char_boundary(start + CHUNK_BYTES);
        let text = &part.text[start..end];
        let chunk = if part.is_json {
            Bytes::copy_from_slice(text.as_bytes())
        } else {
            let literal = Bytes::from(serde_json::to_vec(text).expect("a string is serializable"));
            literal.slice(1..literal.len() - 1)
        };
        if end < part.text.len() {
            self.0.push_front(Piece::Part(part, end));
        }
        Some(chunk)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn part(text: String, is_json: bool, request_ended: &CancellationToken) -> Part {
        Part {
            text,
            is_json,
            _holds: Default::default(),
            request_ended: request_ended.clone(),
        }
    }

    #[test]
    fn a_spliced_message_equals_one_that_was_encoded_whole() {
        let (parts, running) = (ReplyParts::default(), CancellationToken::new());
        let other = parts.add(part("of another reply".into(), false, &running));
        for offset in 0..8 {
            let text = "x".repeat(offset) + &"\"é\n😀".repeat(20_000);
            let raw = json!([text, 1]);
            let raw_name = parts.add(part(raw.to_string(), true, &running));
            let text_name = parts.add(part(text.clone(), false, &running));
            let message = Bytes::from(json!({ "a": text_name, "b": raw_name }).to_string());
            let whole = json!({ "a": text, "b": raw }).to_string();
            assert!(parts.preview(message.clone()).exceeds(whole.len() - 1));
            assert!(!parts.preview(message.clone()).exceeds(whole.len()));
            let chunks: Vec<_> = parts.splice(message).collect();
            assert!(chunks.concat() == whole.as_bytes(), "offset {offset}");
            assert!(chunks.iter().all(|chunk| chunk.len() <= 2 * CHUNK_BYTES));
        }
        assert_eq!(parts.lock()[0].0, other);
        parts.discard_ended();
        assert_eq!(parts.bytes(), "of another reply".len());
        running.cancel();
        parts.discard_ended();
        assert_eq!(parts.bytes(), 0);
    }
}
