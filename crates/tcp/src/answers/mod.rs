//! Follows the bytes of a connection far enough to tell whether the server still owes an answer.
//!
//! Both directions are untrusted. Whatever does not fit a known protocol makes the connection *opaque*.

mod postgres;
mod redis;
#[cfg(test)]
mod tests;

/// What the client has written.
#[derive(Default)]
pub(crate) enum Requests {
    #[default]
    None,
    Postgres(postgres::Requests),
    Redis(redis::Requests),
    Opaque,
}

/// What the client has received. A copy undoes the reading of input that is taken back.
#[derive(Clone, Copy, Default)]
pub(crate) enum Replies {
    #[default]
    None,
    Postgres(postgres::Replies),
    Redis(redis::Replies),
    Opaque,
}

impl Requests {
    pub fn read(&mut self, bytes: &[u8]) {
        if let (Self::None, Some(first)) = (&*self, bytes.first()) {
            *self = match first {
                0 => Self::Postgres(postgres::Requests::default()),
                b'*' => Self::Redis(redis::Requests::default()),
                _ => Self::Opaque,
            };
        }
        let understood = match self {
            Self::Postgres(requests) => requests.read(bytes),
            Self::Redis(requests) => requests.read(bytes),
            Self::None | Self::Opaque => Some(()),
        };
        if understood.is_none() {
            *self = Self::Opaque;
        }
    }
}

impl Replies {
    pub fn read(&mut self, bytes: &[u8], requests: &Requests) {
        if matches!(self, Self::None) {
            *self = match requests {
                Requests::Postgres(_) => Self::Postgres(postgres::Replies::default()),
                Requests::Redis(_) => Self::Redis(redis::Replies::default()),
                // In the known protocols, the client speaks first.
                Requests::None | Requests::Opaque => Self::Opaque,
            };
        }
        let understood = match (&mut *self, requests) {
            (Self::Postgres(replies), Requests::Postgres(requests)) => {
                replies.read(bytes, requests)
            }
            (Self::Redis(replies), Requests::Redis(requests)) => replies.read(bytes, requests),
            _ => None,
        };
        if understood.is_none() {
            *self = Self::Opaque;
        }
    }

    /// Whether the end of an answer cannot be seen.
    pub fn is_opaque(&self, requests: &Requests) -> bool {
        matches!(self, Self::Opaque) || matches!(requests, Requests::Opaque)
    }

    /// Whether the input so far is known to lack the end of an answer.
    pub fn are_incomplete(&self, requests: &Requests) -> bool {
        match (self, requests) {
            (Self::Postgres(replies), Requests::Postgres(requests)) => {
                replies.are_incomplete(requests)
            }
            (Self::Redis(replies), Requests::Redis(requests)) => replies.are_incomplete(requests),
            _ => false,
        }
    }
}

/// The first `BYTES` bytes of something that arrives in parts.
#[derive(Clone, Copy)]
struct Prefix<const BYTES: usize> {
    bytes: [u8; BYTES],
    length: usize,
}

impl<const BYTES: usize> Default for Prefix<BYTES> {
    fn default() -> Self {
        Self {
            bytes: [0; BYTES],
            length: 0,
        }
    }
}

impl<const BYTES: usize> Prefix<BYTES> {
    fn push(&mut self, part: &[u8]) {
        let count = part.len().min(BYTES - self.length);
        self.bytes[self.length..self.length + count].copy_from_slice(&part[..count]);
        self.length += count;
    }

    fn as_slice(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}
