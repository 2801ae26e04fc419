//! Tells urgent connections, which Raft's thread serves, from all others.
//!
//! An HTTP/2 client starts with a fixed preface and its settings. An urgent one announces an unusual limit on the size
//! of headers there. Any server accepts that, and the connection can be sorted before its first request is decoded.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt as _};

/// The value of `SETTINGS_MAX_HEADER_LIST_SIZE` that marks a connection as urgent. Part of the protocol between nodes.
pub(super) const URGENT_HEADER_BYTES_MAX: u32 = 21_062;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER_BYTES: usize = 9;
const SETTINGS_FRAME: u8 = 4;
const MAX_HEADER_LIST_SIZE: [u8; 2] = [0, 6];
const SETTING_BYTES: usize = 6;
/// More than the preface and a node's settings.
const START_BYTES_MAX: usize = 128;

/// Reads the start of a connection into `start`, and returns whether the connection is urgent. Cancelling it loses no
/// bytes.
pub(super) async fn read_urgency(
    io: &mut (impl AsyncRead + Unpin),
    start: &mut Vec<u8>,
) -> io::Result<bool> {
    start.reserve(START_BYTES_MAX);
    loop {
        if let Some(is_urgent) = is_urgent(start) {
            return Ok(is_urgent);
        }
        if io.read_buf(start).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

/// Returns `None` if that depends on further bytes.
fn is_urgent(start: &[u8]) -> Option<bool> {
    let Some(frame) = start.strip_prefix(PREFACE) else {
        return (!PREFACE.starts_with(start)).then_some(false);
    };
    let (header, rest) = frame.split_first_chunk::<FRAME_HEADER_BYTES>()?;
    let length = u32::from_be_bytes([0, header[0], header[1], header[2]]) as usize;
    if header[3] != SETTINGS_FRAME || PREFACE.len() + header.len() + length > START_BYTES_MAX {
        return Some(false);
    }
    let mut settings = rest.get(..length)?.chunks(SETTING_BYTES);
    let mark = URGENT_HEADER_BYTES_MAX.to_be_bytes();
    Some(settings.any(|setting| setting.strip_prefix(&MAX_HEADER_LIST_SIZE) == Some(&mark)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn start(header_bytes_max: u32) -> Vec<u8> {
        let frame_header = [0, 0, 12, 4, 0, 0, 0, 0, 0];
        let other_setting = [0, 2, 0, 0, 0, 0];
        let limit = header_bytes_max.to_be_bytes();
        [PREFACE, &frame_header, &other_setting, &[0, 6], &limit].concat()
    }

    #[test]
    fn only_the_mark_makes_a_connection_urgent() {
        let urgent = start(21_062);
        assert_eq!(is_urgent(&urgent), Some(true));
        assert!((0..urgent.len()).all(|length| is_urgent(&urgent[..length]).is_none()));
        assert_eq!(is_urgent(&start(16_384)), Some(false));
        assert_eq!(is_urgent(b"GET"), Some(false));
    }

    proptest! {
        #[test]
        fn the_decision_needs_a_bounded_number_of_bytes(
            length in any::<u8>(),
            rest in prop::collection::vec(any::<u8>(), START_BYTES_MAX),
        ) {
            let start = [PREFACE, &[0, 0, length, SETTINGS_FRAME], &rest].concat();
            prop_assert!(is_urgent(&start[..START_BYTES_MAX]).is_some());
        }
    }
}
