//! Keeps SQLite in a worker from writing to a database on a mount, where its locks would reach no other program.
//!
//! A worker does not say that SQLite is the writer, and an old engine never will. The node therefore lets code replace
//! a whole database that nobody uses, and refuses every other change to a database or its journals. All functions block.

use std::collections::HashMap;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use rustix::fs::{CWD, Mode, OFlags, ResolveFlags, openat2};
use rustix::process::{Flock, FlockOffsetType, FlockType, fcntl_getlk};
use rustix::time::{ClockId, clock_gettime};

use crate::workspace::Failure;

const MAGIC: &[u8] = b"SQLite format 3\0";
const HEADER_BYTES: usize = 32;
const COMPANION_SUFFIXES: [&str; 3] = ["-journal", "-wal", "-shm"];
/// The bytes that SQLite locks in every mode. In WAL mode, each open connection holds a lock there.
const LOCKED_START: u64 = 0x4000_0000;
const LOCKED_BYTES: u64 = 512;
/// The first of the bytes that readers share, and that a program locks for writing while it changes the file.
const SHARED_START: u64 = LOCKED_START + 2;
const COPIES_MAX: usize = 1024;
/// The position and the length of the change counter, which SQLite reads when a transaction begins.
pub(super) const CHANGE_COUNTER: (u64, u64) = (24, 16);
const QUIET_WAIT_MAX: Duration = Duration::from_secs(2);
const QUIET_POLL_PERIOD: Duration = Duration::from_millis(1);
/// The times of files advance in the kernel's ticks. This is twice the longest.
const TICK_NS: i128 = 20_000_000;

/// Makes the check and the change one step for all runs of this process.
static CHANGES: Mutex<()> = Mutex::new(());

/// A change to a file's contents.
#[derive(Clone, Copy)]
pub(super) enum Change<'a> {
    /// Appends if `position` is `None`.
    Write {
        position: Option<u64>,
        bytes: &'a [u8],
    },
    Resize {
        size: u64,
    },
}

/// The databases that one run is writing from their first byte, each with its status after the last write.
#[derive(Default)]
pub struct OwnCopies(Mutex<HashMap<(u64, u64), Status>>);

/// A file's size and modification time.
type Status = (u64, i64, i64);

fn status(metadata: &Metadata) -> Status {
    (metadata.len(), metadata.mtime(), metadata.mtime_nsec())
}

impl OwnCopies {
    /// Performs a change to `file`, whose path on the host is `path`, unless it could damage a database.
    pub(super) fn apply(
        &self,
        file: &File,
        path: &Path,
        change: Change<'_>,
        perform: impl FnOnce() -> io::Result<()>,
    ) -> Result<(), Failure> {
        check_companion(path)?;
        let starts_database = matches!(
            change,
            Change::Write { position: None | Some(0), bytes } if bytes.starts_with(MAGIC)
        );
        let is_database = |found: Database| found.declared_bytes.is_some() || found.is_locked();
        if !starts_database && !Database::open(path).is_some_and(is_database) {
            return Ok(perform()?);
        }
        let _step = CHANGES.lock().unwrap_or_else(PoisonError::into_inner);
        let mut copies = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let before = file.metadata()?;
        let identity = (before.dev(), before.ino());
        let declared_bytes = Database::open(path).and_then(|found| found.declared_bytes);
        let is_own = declared_bytes.is_none() || copies.get(&identity) == Some(&status(&before));
        let is_part_of_copy = match change {
            // A stream may continue its copy in a later run.
            Change::Write { position, .. } => {
                position.is_none_or(|position| position == before.len())
                    && declared_bytes.is_some_and(|declared| before.len() < declared)
            }
            Change::Resize { size } => size == 0,
        };
        if !is_own && !is_part_of_copy {
            return Err(unlockable(path));
        }
        check_replacement(path)?;
        perform()?;
        if is_own {
            if copies.len() >= COPIES_MAX {
                copies.clear();
            }
            copies.insert(identity, status(&file.metadata()?));
        }
        Ok(())
    }
}

/// A database, or an empty file, which SQLite treats as one.
struct Database {
    file: File,
    /// The size that its header states. `None` if the file is empty.
    declared_bytes: Option<u64>,
}

impl Database {
    fn open(path: &Path) -> Option<Self> {
        // Opening a device may have side effects.
        let metadata = path.symlink_metadata().ok().filter(Metadata::is_file)?;
        let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
        let opened = openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS);
        let file = File::from(opened.ok()?);
        let mut declared_bytes = None;
        if metadata.len() > 0 {
            let mut header = [0; HEADER_BYTES];
            file.read_exact_at(&mut header, 0).ok()?;
            if !header.starts_with(MAGIC) {
                return None;
            }
            let page_bytes = match u16::from_be_bytes([header[16], header[17]]) {
                1 => 1 << 16,
                bytes => u64::from(bytes),
            };
            let pages = u32::from_be_bytes([header[28], header[29], header[30], header[31]]);
            declared_bytes = Some(page_bytes * u64::from(pages));
        }
        Some(Self {
            file,
            declared_bytes,
        })
    }

    fn is_locked(&self) -> bool {
        self.would_refuse(FlockType::WriteLock, LOCKED_START)
    }

    /// Whether no program is changing the file, and the next change will alter its status change time.
    fn is_quiet(&self) -> io::Result<bool> {
        let nanos = |secs: i64, nanos: i64| i128::from(secs) * 1_000_000_000 + i128::from(nanos);
        let now = clock_gettime(ClockId::RealtimeCoarse);
        let metadata = self.file.metadata()?;
        let ahead_ns =
            nanos(metadata.ctime(), metadata.ctime_nsec()) - nanos(now.tv_sec, now.tv_nsec);
        Ok(!(0..TICK_NS).contains(&ahead_ns)
            && !self.would_refuse(FlockType::ReadLock, SHARED_START))
    }

    /// Whether another program's SQLite prevents a lock from `start` on.
    fn would_refuse(&self, kind: FlockType, start: u64) -> bool {
        let range = Flock {
            start,
            length: LOCKED_START + LOCKED_BYTES - start,
            pid: None,
            typ: kind,
            offset_type: FlockOffsetType::Set,
        };
        // A lock on a whole file is not SQLite's.
        let holder = fcntl_getlk(&self.file, &range).ok().flatten();
        holder.is_some_and(|lock| lock.start >= LOCKED_START)
    }
}

/// The database of which `path` would be a journal, a log or the index of a log.
fn database_of(path: &Path) -> Option<(PathBuf, Database)> {
    let name = path.file_name()?.to_str()?;
    let mut suffixes = COMPANION_SUFFIXES.iter();
    let owner = path.with_file_name(suffixes.find_map(|suffix| name.strip_suffix(suffix))?);
    let database = Database::open(&owner)?;
    Some((owner, database))
}

fn check_companion(path: &Path) -> Result<(), Failure> {
    database_of(path).map_or(Ok(()), |(owner, _)| Err(unlockable(&owner)))
}

/// Waits until a database has a state from which a transaction can start. The worker then fails that transaction if the
/// file's status changes.
pub(super) fn await_quiet(path: &Path) -> Result<(), Failure> {
    let Some(database) = Database::open(path) else {
        return Ok(());
    };
    let deadline = Instant::now() + QUIET_WAIT_MAX;
    while !database.is_quiet()? {
        if Instant::now() > deadline {
            let why = "another program is writing to the database; retry, or use a shell command";
            return Err(Failure::new("EBUSY", why));
        }
        std::thread::sleep(QUIET_POLL_PERIOD);
    }
    Ok(())
}

/// Checks a file that is being opened for writing. After a refusal, SQLite opens it read-only.
pub(super) fn check_open(path: &Path, is_replacing: bool) -> Result<(), Failure> {
    check_companion(path)?;
    match Database::open(path) {
        Some(database) if database.declared_bytes.is_some() && !is_replacing => {
            Err(unlockable(path))
        }
        Some(_) => check_replacement(path),
        None => Ok(()),
    }
}

/// Checks a new file.
pub(super) fn check_creation(path: &Path) -> Result<(), Failure> {
    check_companion(path)
}

/// Checks that a file may be deleted or moved away.
pub(super) fn check_removal(path: &Path) -> Result<(), Failure> {
    let found = database_of(path).or_else(|| Some((path.to_owned(), Database::open(path)?)));
    match found {
        Some((owner, database)) if database.is_locked() => Err(in_use(&owner)),
        _ => Ok(()),
    }
}

/// Checks that a file may get new contents. SQLite would apply a journal that was left behind to a new database.
pub(super) fn check_replacement(path: &Path) -> Result<(), Failure> {
    check_companion(path)?;
    let has_journal = |suffix: &&str| {
        let mut journal = path.as_os_str().to_owned();
        journal.push(suffix);
        let found = Path::new(&journal).symlink_metadata();
        found.is_ok_and(|found| found.len() > 0)
    };
    match Database::open(path) {
        Some(database)
            if database.is_locked() || COMPANION_SUFFIXES[..2].iter().any(has_journal) =>
        {
            Err(in_use(path))
        }
        _ => Ok(()),
    }
}

fn unlockable(path: &Path) -> Failure {
    let name = path.file_name().unwrap_or_default().display();
    Failure::protected(format!(
        "the SQLite database {name} is read-only, because JavaScript and Python cannot lock a file on a mount. Use a \
         shell command, or change a copy in /workspace, delete this file and copy that one back"
    ))
}

fn in_use(path: &Path) -> Failure {
    let name = path.file_name().unwrap_or_default().display();
    Failure::protected(format!(
        "another program is using the SQLite database {name}, or has left its journal behind. Retry when that program \
         has closed it, or use a shell command"
    ))
}
