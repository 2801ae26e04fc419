//! Decodes the frames that a worker sends. The worker may be compromised.

use bytes::{Buf as _, BytesMut};
use common::util::repeated_fields::{self, RepeatedField};
use worker_protocol::{
    CallSite, ConsoleLine, FrameError, FromWorker, Global, LayerReport, SleepEnd, SleepStart,
    decode, frame_length,
};

/// Maximum memory for the list elements of one frame. A worker's longest list, of 30,000 globals, takes 5 MiB.
const ELEMENT_BYTES_MAX: usize = 8 << 20;

/// Every repeated field in [`FromWorker`].
const REPEATED_FIELDS: [RepeatedField; 11] = [
    RepeatedField::of::<LayerReport>(&[1, 3]),
    RepeatedField::packed::<u64>(&[1, 5]), // `constants_used`
    RepeatedField::of::<ConsoleLine>(&[4, 1]),
    RepeatedField::of::<String>(&[5, 4]), // `warnings`
    RepeatedField::of::<Global>(&[5, 7]),
    RepeatedField::of::<String>(&[5, 9, 5]),   // `discarded`
    RepeatedField::packed::<u32>(&[5, 10, 4]), // `withdrawn_signals`
    RepeatedField::of::<CallSite>(&[5, 15, 1]),
    RepeatedField::of::<SleepStart>(&[5, 15, 2]),
    RepeatedField::of::<SleepEnd>(&[5, 15, 3]),
    RepeatedField::of::<String>(&[5, 22]), // `random_state_packages`
];

/// Why a worker's frame was rejected.
#[derive(Debug, thiserror::Error)]
pub enum InvalidFrame {
    /// The frame is too long or cannot be decoded.
    #[error(transparent)]
    Encoding(#[from] FrameError),
    /// Decoding the frame could take too much memory.
    #[error("a frame is malformed, or its lists exceed {ELEMENT_BYTES_MAX} bytes")]
    Lists,
}

/// Removes the first frame from `received`. Returns `None` if it has not arrived completely.
///
/// # Errors
/// The frame is malformed or exceeds a limit.
pub fn take_frame(received: &mut BytesMut) -> Result<Option<FromWorker>, InvalidFrame> {
    let Some(prefix) = received.first_chunk::<4>() else {
        return Ok(None);
    };
    let length = frame_length(*prefix)?;
    if received.len() < 4 + length {
        return Ok(None);
    }
    received.advance(4);
    let body = received.split_to(length);
    if !repeated_fields::fit(&body, &REPEATED_FIELDS, ELEMENT_BYTES_MAX) {
        return Err(InvalidFrame::Lists);
    }
    Ok(Some(decode(&body)?))
}

/// How many bytes to read next, after [`take_frame`] has returned `None`.
pub fn next_read_bytes(received: &[u8]) -> usize {
    match received.first_chunk::<4>() {
        Some(prefix) => 4 + u32::from_le_bytes(*prefix) as usize - received.len(),
        None => 4 << 10,
    }
}
