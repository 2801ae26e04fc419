//! File errors that are returned to scripts, with Node.js error codes.

use std::io;

use rustix::io::Errno;
use serde::Serialize;

/// Why a file operation of the code failed. The script sees `code` and `message` in the thrown error.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, thiserror::Error)]
#[error("{code}: {message}")]
pub struct Failure {
    /// The Node.js error code, such as `ENOENT`.
    pub code: &'static str,
    /// Details beyond the error code. May be empty.
    pub message: String,
    /// The bytes exist, but on nodes that cannot be reached at the moment.
    #[serde(skip)]
    pub(crate) is_transient: bool,
    /// A mount protects the file, and the message has the remedy.
    #[serde(skip)]
    pub(crate) is_protection: bool,
}

impl Failure {
    /// Creates a failure with a code and a message.
    pub fn new(code: &'static str, message: impl ToString) -> Self {
        let message = message.to_string();
        Self {
            code,
            message,
            is_transient: false,
            is_protection: false,
        }
    }

    /// Creates the `EACCES` failure of a file that its mount protects.
    pub(super) fn protected(why: impl ToString) -> Self {
        Self {
            is_protection: true,
            ..Self::new("EACCES", why)
        }
    }

    /// Creates an `EIO` failure, for a problem that the script did not cause.
    pub(super) fn io(why: impl ToString) -> Self {
        Self::new("EIO", why)
    }
}

impl From<commands::protection::Denial> for Failure {
    fn from(denial: commands::protection::Denial) -> Self {
        Self::protected(denial)
    }
}

impl From<Errno> for Failure {
    fn from(errno: Errno) -> Self {
        let code = match errno {
            Errno::PERM => "EPERM",
            Errno::NOENT => "ENOENT",
            Errno::ACCESS => "EACCES",
            Errno::BUSY => "EBUSY",
            Errno::EXIST => "EEXIST",
            Errno::XDEV => "EXDEV",
            Errno::NOTDIR => "ENOTDIR",
            Errno::ISDIR => "EISDIR",
            Errno::INVAL => "EINVAL",
            Errno::MFILE => "EMFILE",
            Errno::FBIG => "EFBIG",
            Errno::NOSPC | Errno::DQUOT => "ENOSPC",
            Errno::ROFS => "EROFS",
            Errno::NAMETOOLONG => "ENAMETOOLONG",
            Errno::NOTEMPTY => "ENOTEMPTY",
            Errno::LOOP => "ELOOP",
            other => return Self::io(other),
        };
        Self::new(code, "")
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Errno::from_io_error(&error).map_or_else(|| Self::io(error), Self::from)
    }
}
