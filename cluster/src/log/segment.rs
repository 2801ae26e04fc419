//! Naming, creating, listing and deleting the segment files in a log directory.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::files::{create_directory, is_in_memory};
use rustix::fs::{FallocateFlags, FlockOperation};
use rustix::io::Errno;

use super::error::{OpenError, Operation};
use super::format::SegmentHeader;

/// The temporary name of a segment that is being created. A leftover file is deleted on open.
const UNFINISHED: &str = "unfinished";
const SUFFIX: &str = ".log";

/// Sets a file's length and preallocates its space. Otherwise every sync would also write the length, which is equally
/// safe but slower. On tmpfs only the length is set, because preallocating would consume memory.
fn allocate(file: &File, file_bytes: u64) -> io::Result<()> {
    if is_in_memory(file)? {
        return file.set_len(file_bytes);
    }
    match rustix::fs::fallocate(file, FallocateFlags::empty(), 0, file_bytes) {
        Err(Errno::OPNOTSUPP) => file.set_len(file_bytes),
        result => result.map_err(io::Error::from),
    }
}

/// The log directory, which stays locked until this is dropped.
#[derive(Debug)]
pub(super) struct Directory {
    path: PathBuf,
    file: File,
}

/// A failed operation and its error.
pub(super) type Failure = (Operation, io::Error);

/// Returns a closure that tags an I/O error with its operation.
pub(super) fn during(operation: Operation) -> impl Fn(io::Error) -> Failure {
    move |error| (operation, error)
}

/// Returns a closure that converts a failure to an `OpenError` for `path`.
pub(super) fn at(path: &Path) -> impl Fn(Failure) -> OpenError + '_ {
    |(operation, source)| OpenError::Io {
        operation,
        path: path.to_owned(),
        source,
    }
}

impl Directory {
    /// Creates the directory if necessary, and locks it.
    pub(super) fn open(path: &Path) -> Result<Self, OpenError> {
        let at = at(path);
        create_directory(path)
            .map_err(during(Operation::Create))
            .map_err(&at)?;
        let file = File::open(path)
            .map_err(during(Operation::Open))
            .map_err(&at)?;
        match rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Self {
                path: path.to_owned(),
                file,
            }),
            Err(Errno::WOULDBLOCK) => Err(OpenError::InUse {
                directory: path.to_owned(),
            }),
            Err(errno) => Err(at((Operation::Lock, errno.into()))),
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Makes the directory's entries durable.
    pub(super) fn sync(&self) -> Result<(), Failure> {
        self.file.sync_all().map_err(during(Operation::Sync))
    }

    /// Creates a segment that begins with `start`. Both its contents and its name are durable when this returns.
    pub(super) fn create(
        &self,
        header: &SegmentHeader,
        start: &[u8],
        file_bytes: u64,
    ) -> Result<Arc<File>, Failure> {
        let unfinished = self.path.join(UNFINISHED);
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(&unfinished)
            .map_err(during(Operation::Create))?;
        file.write_all_at(start, 0)
            .map_err(during(Operation::Write))?;
        allocate(&file, file_bytes).map_err(during(Operation::Allocate))?;
        file.sync_all().map_err(during(Operation::Sync))?;
        std::fs::rename(&unfinished, self.segment_path(header.sequence))
            .map_err(during(Operation::Rename))?;
        self.sync()?;
        Ok(Arc::new(file))
    }

    /// Deletes a segment. The deletion is durable only after [`Self::sync`].
    pub(super) fn remove(&self, sequence: u64) -> Result<(), Failure> {
        std::fs::remove_file(self.segment_path(sequence)).map_err(during(Operation::Remove))
    }

    /// Deletes the temporary file of a segment whose creation was interrupted.
    pub(super) fn remove_unfinished(&self) -> Result<(), Failure> {
        match std::fs::remove_file(self.path.join(UNFINISHED)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err((Operation::Remove, error))
            }
            _ => Ok(()),
        }
    }

    /// Returns the path of a segment.
    pub(super) fn segment_path(&self, sequence: u64) -> PathBuf {
        segment_path(&self.path, sequence)
    }
}

/// Returns the path of a segment in `directory`.
pub(super) fn segment_path(directory: &Path, sequence: u64) -> PathBuf {
    directory.join(format!("{sequence:020}{SUFFIX}"))
}

/// Returns the numbers of a directory's segments in ascending order.
pub(super) fn list(directory: &Path) -> Result<Vec<u64>, OpenError> {
    let failed = |error| at(directory)((Operation::List, error));
    let mut sequences = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(failed)? {
        let name = entry.map_err(failed)?.file_name();
        sequences.extend(name.to_str().and_then(crate::own_names::segment_number));
    }
    sequences.sort_unstable();
    Ok(sequences)
}

/// Opens a segment for reading, and also for writing if `write` is set.
pub(super) fn open(path: &Path, write: bool) -> Result<File, OpenError> {
    File::options()
        .read(true)
        .write(write)
        .open(path)
        .map_err(during(Operation::Open))
        .map_err(at(path))
}
