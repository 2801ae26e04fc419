//! Replacements for the parts of [`std::fs`] that change files.

use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::threads::{self, LOCKS_HELD};

/// Runs a change of the file system, unless a destructor of a killed process asks for it.
fn unless_killed(change: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    if crate::current().is_being_killed.get() {
        return Ok(());
    }
    change()
}

/// Replaces [`std::fs::remove_file`].
pub fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    unless_killed(|| std::fs::remove_file(path))
}

/// Replaces [`std::fs::remove_dir_all`].
pub fn remove_dir_all(path: impl AsRef<Path>) -> io::Result<()> {
    unless_killed(|| std::fs::remove_dir_all(path))
}

/// Replaces [`std::fs::rename`].
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    unless_killed(|| std::fs::rename(from, to))
}

/// Replaces [`std::fs::write`].
pub fn write(path: impl AsRef<Path>, contents: impl AsRef<[u8]>) -> io::Result<()> {
    unless_killed(|| File::create(path)?.write_all(contents.as_ref()))
}

/// Replaces [`std::fs::File`].
#[derive(Debug)]
pub struct File(std::fs::File);

impl File {
    /// Opens a file for reading.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        std::fs::File::open(path).map(Self)
    }

    /// Creates or truncates a file.
    pub fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        std::fs::File::create(path).map(Self)
    }

    /// Creates a file that does not exist yet.
    pub fn create_new(path: impl AsRef<Path>) -> io::Result<Self> {
        std::fs::File::create_new(path).map(Self)
    }

    /// Returns blank options for opening a file.
    pub fn options() -> OpenOptions {
        OpenOptions(std::fs::File::options())
    }

    /// Returns the file's metadata.
    pub fn metadata(&self) -> io::Result<std::fs::Metadata> {
        self.0.metadata()
    }

    /// Changes the file's length.
    pub fn set_len(&self, length: u64) -> io::Result<()> {
        self.0.set_len(length)
    }

    /// Takes the file's exclusive lock.
    pub fn try_lock(&self) -> Result<(), std::fs::TryLockError> {
        self.0.try_lock()
    }

    /// Makes the file's writes durable. Other tasks run meanwhile, and the machine can crash.
    pub fn sync_data(&self) -> io::Result<()> {
        let machine = crate::current();
        let duration = machine.random_delay(machine.disk.sync_ms_max.get());
        // An async task cannot wait for a mutex whose holder is suspended, so such a sync takes no time.
        if !duration.is_zero() && threads::can_block() && LOCKS_HELD.get() == 0 {
            threads::sleep(duration);
        }
        unless_killed(|| machine.disk.synced(&self.0))
    }

    /// The same as [`Self::sync_data`].
    pub fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }
}

impl FileExt for File {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        unless_killed(|| {
            let disk = &crate::current().disk;
            disk.before_write(&self.0, offset, bytes.len() as u64)?;
            self.0.write_all_at(bytes, offset)
        })?;
        Ok(bytes.len())
    }
}

impl Write for File {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let offset = self.0.stream_position()?;
        let written = self.write_at(bytes, offset)?;
        self.0.seek_relative(written as i64)?;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Read for &File {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        (&self.0).read(buffer)
    }
}

impl Seek for File {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.0.seek(position)
    }
}

impl AsFd for File {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Replaces [`std::fs::OpenOptions`].
pub struct OpenOptions(std::fs::OpenOptions);

macro_rules! forward_options {
    ($($name:ident),*) => {$(
        /// Sets the option of the same name.
        pub fn $name(&mut self, value: bool) -> &mut Self {
            self.0.$name(value);
            self
        }
    )*};
}

impl OpenOptions {
    forward_options!(read, write, create, create_new, truncate);

    /// Opens a file with these options.
    pub fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        self.0.open(path).map(File)
    }
}
