//! PostgreSQL ends the login, and the answer to each `Query`, `FunctionCall` and `Sync`, with `ReadyForQuery`.

use super::Prefix;

/// A first message starts with its length and a version. A later one starts with a tag and its length.
const FIRST_HEADER_BYTES: usize = 8;
const HEADER_BYTES: usize = 5;
/// The versions with which a client cancels a query, or asks for TLS or GSSAPI.
const CANCEL_REQUEST: u32 = 80_877_102;
const ENCRYPTION_REQUESTS: [u32; 2] = [80_877_103, 80_877_104];

/// Finds the headers in a stream of messages.
#[derive(Clone, Copy, Default)]
struct Headers {
    header: Prefix<FIRST_HEADER_BYTES>,
    body_bytes_left: usize,
}

impl Headers {
    /// Consumes the rest of a body, and then `size` bytes. Returns `None` if the input ends first.
    fn next(&mut self, bytes: &mut &[u8], size: usize) -> Option<[u8; FIRST_HEADER_BYTES]> {
        let skipped = self.body_bytes_left.min(bytes.len());
        self.body_bytes_left -= skipped;
        let rest = &bytes[skipped..];
        let missing = size.saturating_sub(self.header.length);
        let (part, rest) = rest.split_at(missing.min(rest.len()));
        self.header.push(part);
        *bytes = rest;
        (self.header.length >= size).then(|| std::mem::take(&mut self.header).bytes)
    }

    /// Returns the tag of a header, and prepares to skip its body. Returns `None` if it is malformed.
    fn begin_body(&mut self, header: [u8; FIRST_HEADER_BYTES]) -> Option<u8> {
        let [tag, length @ .., _, _, _] = header;
        self.body_bytes_left = (u32::from_be_bytes(length) as usize).checked_sub(4)?;
        tag.is_ascii_alphanumeric().then_some(tag)
    }
}

#[derive(Default)]
pub(crate) struct Requests {
    headers: Headers,
    has_started: bool,
    /// The server answers each of these with a single byte.
    encryption_requests: u64,
    /// The messages after the login that the server answers with `ReadyForQuery`.
    queries: u64,
    /// The `Sync` messages since the last `Execute`. The server ignores them if that has begun a `COPY FROM STDIN`.
    trailing_syncs: u64,
}

impl Requests {
    /// Returns `None` if the bytes do not fit the protocol.
    pub fn read(&mut self, mut bytes: &[u8]) -> Option<()> {
        while !self.has_started {
            let Some(header) = self.headers.next(&mut bytes, FIRST_HEADER_BYTES) else {
                return Some(());
            };
            let header = u64::from_be_bytes(header);
            let (length, version) = ((header >> 32) as usize, header as u32);
            self.headers.body_bytes_left = length.checked_sub(FIRST_HEADER_BYTES)?;
            if ENCRYPTION_REQUESTS.contains(&version) {
                self.encryption_requests += 1;
            } else if version >> 16 == 3 || version == CANCEL_REQUEST {
                self.has_started = true;
            } else {
                return None;
            }
        }
        while let Some(header) = self.headers.next(&mut bytes, HEADER_BYTES) {
            match self.headers.begin_body(header)? {
                b'Q' | b'F' => (self.queries, self.trailing_syncs) = (self.queries + 1, 0),
                b'S' => {
                    (self.queries, self.trailing_syncs) =
                        (self.queries + 1, self.trailing_syncs + 1)
                }
                b'E' => self.trailing_syncs = 0,
                b'd' | b'c' | b'f' => self.queries -= std::mem::take(&mut self.trailing_syncs),
                _ => {}
            }
        }
        Some(())
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Replies {
    headers: Headers,
    encryption_replies: u64,
    is_logged_in: bool,
    answers: u64,
}

impl Replies {
    /// Returns `None` if the bytes do not fit the protocol, or start a replication, which has no answers.
    pub fn read(&mut self, mut bytes: &[u8], requests: &Requests) -> Option<()> {
        while self.encryption_replies < requests.encryption_requests
            && let Some((_, rest)) = bytes.split_first()
        {
            self.encryption_replies += 1;
            bytes = rest;
        }
        while let Some(header) = self.headers.next(&mut bytes, HEADER_BYTES) {
            match self.headers.begin_body(header)? {
                b'Z' if self.is_logged_in => self.answers = requests.queries.min(self.answers + 1),
                b'Z' => self.is_logged_in = true,
                b'W' => return None,
                _ => {}
            }
        }
        Some(())
    }

    pub fn are_incomplete(&self, requests: &Requests) -> bool {
        self.answers < requests.queries
    }
}
