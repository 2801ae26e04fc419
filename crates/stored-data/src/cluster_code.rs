//! Maps failed cluster writes and reads to public error codes.

use cluster::node::{ProposeError, ReadError};
use common::error_code::ErrorCode;

/// Returns the error code of a failed write. `too_large` is the code for an oversized write, which varies by caller.
pub fn of_write(error: &ProposeError, too_large: ErrorCode) -> ErrorCode {
    match error {
        ProposeError::NotMember => ErrorCode::NotMember,
        ProposeError::NoLeader => ErrorCode::NoLeader,
        ProposeError::Overloaded => ErrorCode::Overloaded,
        ProposeError::DiskFull => ErrorCode::DiskFull,
        ProposeError::TooLarge { .. } => too_large,
        ProposeError::OlderMember { .. } => ErrorCode::OlderMember,
        ProposeError::Erasing => ErrorCode::Erasing,
        ProposeError::Unknown => ErrorCode::OutcomeUnknown,
    }
}

/// Returns the error code of a failed read.
pub fn of_read(error: &ReadError) -> ErrorCode {
    match error {
        ReadError::NotMember => ErrorCode::NotMember,
        ReadError::NoLeader => ErrorCode::NoLeader,
        ReadError::Lagging => ErrorCode::Lagging,
    }
}
