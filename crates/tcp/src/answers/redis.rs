//! Redis sends one reply for each command, in RESP2 and RESP3.

use super::Prefix;

/// These commands get pushes or several replies, and have no effect beyond their connection.
const SUBSCRIPTIONS: [&[u8]; 6] = [
    b"subscribe",
    b"psubscribe",
    b"ssubscribe",
    b"unsubscribe",
    b"punsubscribe",
    b"sunsubscribe",
];

/// Finds the ends of the top-level values in a stream.
#[derive(Clone, Copy, Default)]
struct Values {
    /// The start of the top-level value, which suffices for the first two words of a command.
    start: Prefix<40>,
    line: Prefix<16>,
    /// Includes the line break after a string.
    string_bytes_left: usize,
    /// The values that the open aggregates still lack.
    missing: u64,
}

impl Values {
    /// Passes the start of each value that ends to `on_value`. Returns `None` if that does, or the bytes are not RESP.
    fn read(
        &mut self,
        mut bytes: &[u8],
        mut on_value: impl FnMut(&[u8]) -> Option<()>,
    ) -> Option<()> {
        while !bytes.is_empty() {
            let count = match self.string_bytes_left {
                0 => memchr::memchr(b'\n', bytes).map_or(bytes.len(), |position| position + 1),
                left => left.min(bytes.len()),
            };
            let (part, rest) = bytes.split_at(count);
            bytes = rest;
            self.start.push(part);
            if self.string_bytes_left > 0 {
                self.string_bytes_left -= count;
            } else {
                self.line.push(part);
                if !part.ends_with(b"\n") {
                    break;
                }
                self.end_line()?;
            }
            if self.string_bytes_left == 0 && self.missing == 0 {
                on_value(std::mem::take(&mut self.start).as_slice())?;
            }
        }
        Some(())
    }

    fn end_line(&mut self) -> Option<()> {
        let line = std::mem::take(&mut self.line);
        let (kind, rest) = line.as_slice().split_first()?;
        let size = || str::from_utf8(rest).ok()?.trim_end().parse::<i32>().ok();
        let count = || Some(u64::try_from(size()?).unwrap_or(0));
        let children = match kind {
            b'+' | b'-' | b':' | b'_' | b',' | b'#' | b'(' => 0,
            b'$' | b'=' | b'!' => {
                self.string_bytes_left = usize::try_from(size()?).map_or(0, |bytes| bytes + 2);
                0
            }
            b'*' | b'~' | b'>' => count()?,
            b'%' => 2 * count()?,
            // Attributes precede the value that they describe.
            b'|' => 2 * count()? + 1,
            _ => return None,
        };
        self.missing = self.missing.saturating_sub(1).checked_add(children)?;
        Some(())
    }
}

#[derive(Default)]
pub(crate) struct Requests {
    values: Values,
    commands: u64,
}

impl Requests {
    /// Returns `None` if the bytes do not fit the protocol, or turn replies off.
    pub fn read(&mut self, bytes: &[u8]) -> Option<()> {
        self.values.read(bytes, |start| {
            let lines = start.split(|byte| *byte == b'\n');
            let mut words = lines.skip(2).step_by(2).map(<[u8]>::trim_ascii_end);
            let name = words.next().filter(|name| !name.is_empty())?;
            let is = |known: &[u8]| name.eq_ignore_ascii_case(known);
            if is(b"client") && words.next()?.eq_ignore_ascii_case(b"reply") {
                return None;
            }
            self.commands += u64::from(!SUBSCRIPTIONS.into_iter().any(is));
            Some(())
        })
    }
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Replies {
    values: Values,
    answers: u64,
}

impl Replies {
    /// Returns `None` if the bytes do not fit the protocol.
    pub fn read(&mut self, bytes: &[u8], requests: &Requests) -> Option<()> {
        self.values.read(bytes, |start| {
            // In RESP2, a subscription's messages look like replies, and must not count for later commands.
            if !start.starts_with(b">") {
                self.answers = requests.commands.min(self.answers + 1);
            }
            Some(())
        })
    }

    pub fn are_incomplete(&self, requests: &Requests) -> bool {
        self.answers < requests.commands
    }
}
