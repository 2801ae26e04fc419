//! The reasons why a session run cannot be committed.

use common::error_code::ErrorCode;
use process_image::{ScanError, TableError};

/// Why a run cannot be committed. The session is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum CommitRefusal {
    /// The run was killed or crashed, or its changes are not meant to be committed.
    #[error("the run did not finish")]
    NotDone,
    /// The delta is too large.
    #[error("the run changed {bytes} bytes, more than {bytes_max}")]
    DeltaBytes {
        /// The length of the encoded delta.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// Too many pages would have to be read.
    #[error("the run touched more than {pages_max} pages")]
    Pages {
        /// The limit.
        pages_max: u64,
    },
    /// Too many separate mappings.
    #[error("the run has {mappings} mappings, more than {mappings_max}")]
    Mappings {
        /// The number of mappings.
        mappings: u64,
        /// The limit.
        mappings_max: usize,
    },
    /// Too much address space is mapped.
    #[error("the run uses {bytes} bytes of address space, more than {bytes_max}")]
    Addresses {
        /// The mapped size.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// Too much memory for page tables.
    #[error("the run has {bytes} bytes of page tables, more than {bytes_max}")]
    PageTables {
        /// The size of the page tables.
        bytes: u64,
        /// The limit.
        bytes_max: u64,
    },
    /// The process replied but did not park afterwards.
    #[error("the process kept running after it reported its result")]
    NotParked,
    /// The run created an unauthorized process.
    #[error("the run created a child process")]
    Family,
    /// Reading the process's memory timed out.
    #[error("the process could not be read in time")]
    Deadline,
    /// The process's memory could not be read.
    #[error("the process can't be read")]
    Scan(#[source] ScanError),
    /// The process's mapping table is invalid.
    #[error("the process's memory mappings are invalid")]
    Table(#[source] TableError),
    /// The process's memory does not match its delta. This is a bug in mcp-v8.
    #[error("{count} pages differ from the delta, the first at {first:#x}")]
    Different {
        /// The number of differing pages.
        count: usize,
        /// The address of the first differing page.
        first: u64,
    },
}

impl CommitRefusal {
    /// The error code for the caller. `None` for an unfinished run, whose outcome already gives the reason.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::NotDone => None,
            Self::DeltaBytes { .. } => Some(ErrorCode::DeltaLimit),
            Self::Pages { .. } => Some(ErrorCode::PagesLimit),
            Self::Mappings { .. } => Some(ErrorCode::MappingsLimit),
            Self::Addresses { .. } => Some(ErrorCode::AddressLimit),
            Self::PageTables { .. } => Some(ErrorCode::PageTablesLimit),
            Self::NotParked
            | Self::Family
            | Self::Deadline
            | Self::Scan(_)
            | Self::Table(_)
            | Self::Different { .. } => Some(ErrorCode::CaptureFailed),
        }
    }

    /// Whether a capture fails in this way if its process is killed.
    pub(super) fn suggests_death(&self) -> bool {
        matches!(self, Self::NotParked | Self::Scan(_) | Self::Table(_))
    }

    /// Converts an error from scanning the process's memory.
    pub(super) fn scan(error: ScanError) -> Self {
        match error {
            ScanError::TooManyPages { pages_max } => Self::Pages { pages_max },
            ScanError::Deadline => Self::Deadline,
            error => Self::Scan(error),
        }
    }
}
