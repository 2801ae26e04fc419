//! The audit log's output file, with support for external log rotation.

use std::fs::{File, Metadata, OpenOptions};
use std::io::{self, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

/// The audit log's output: either stdout or a file that other programs may rotate.
pub(super) struct Destination {
    file: File,
    /// The file's configured path, or `None` for stdout.
    path: Option<PathBuf>,
    /// Whether the last write may have left a partial line.
    is_torn: bool,
    /// Whether the file has been rotated and no new one could be opened.
    is_stale: bool,
}

impl Destination {
    /// Opens `path` for appending. `-` means stdout.
    pub fn open(path: &Path) -> io::Result<Self> {
        let is_output = path == Path::new("-");
        let file = match is_output {
            // Bypass the standard library's stdout buffer and lock, so that a slow reader does not block other threads.
            true => File::from(io::stdout().as_fd().try_clone_to_owned()?),
            false => open(path).map_err(|error| {
                let message = format!("cannot open --audit-log {}: {error}", path.display());
                io::Error::new(error.kind(), message)
            })?,
        };
        Ok(Self {
            file,
            path: (!is_output).then(|| path.to_owned()),
            is_torn: !is_output && ends_in_partial_line(path),
            is_stale: false,
        })
    }

    /// Appends one line, which must include its newline.
    pub fn write(&mut self, line: &[u8]) -> io::Result<()> {
        if self.is_stale && is_deleted(&self.file)? {
            return Err(io::Error::other(
                "the file was deleted and cannot be created again",
            ));
        }
        if self.is_torn {
            // Terminate the partial line, so that it does not corrupt this one.
            self.file.write_all(b"\n")?;
            self.is_torn = false;
        }
        // A failed `write` has written nothing, whereas a failed `write_all` may have.
        let written = match self.file.write(line) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => 0,
            written => written?,
        };
        self.is_torn = true;
        self.file.write_all(&line[written..])?;
        self.is_torn = false;
        Ok(())
    }

    /// Flushes the file to disk. Does nothing for a pipe, a socket or a terminal, which report `EINVAL`.
    pub fn sync(&self) -> io::Result<()> {
        match self.file.sync_data() {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            synced => synced,
        }
    }

    /// Reopens the path if the file has been renamed or deleted. If that fails, keeps writing to a renamed file.
    pub fn reopen_if_rotated(&mut self) {
        let Some(path) = &self.path else { return };
        let id = |it: Metadata| (it.dev(), it.ino());
        let there = path.metadata().map(id).ok();
        if there.is_some() && there == self.file.metadata().map(id).ok() {
            return;
        }
        match open(path) {
            Ok(file) => {
                self.file = file;
                self.is_torn = ends_in_partial_line(path);
                self.is_stale = false;
            }
            Err(error) => {
                if !self.is_stale {
                    tracing::warn!(path = %path.display(), %error, "cannot reopen the moved audit log");
                }
                self.is_stale = true;
            }
        }
    }
}

/// Opens the file for appending. A new file is accessible only to its owner, because it records user activity.
fn open(path: &Path) -> io::Result<File> {
    let file = OpenOptions::new()
        .append(true)
        .create(true)
        .mode(0o600)
        .open(path)?;
    // A new file's name must be durable too. The node may lack the right to read the directory.
    let _ = File::open(path.with_file_name(".")).and_then(|directory| directory.sync_all());
    Ok(file)
}

/// Whether an open file has been deleted. Its link count is not enough: fuse-overlayfs keeps reporting 1, and NFS and
/// libfuse give the file a hidden name until it is closed.
fn is_deleted(file: &File) -> io::Result<bool> {
    if file.metadata()?.nlink() == 0 {
        return Ok(true);
    }
    let path = std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()))?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_hidden = name.starts_with(".nfs") || name.starts_with(".fuse_hidden");
    Ok(is_hidden || name.ends_with(" (deleted)"))
}

/// Whether a crash or a full disk has left the last line incomplete. False if the node may not read the file.
fn ends_in_partial_line(path: &Path) -> bool {
    let last_byte = || {
        let metadata = path.metadata().ok().filter(Metadata::is_file)?;
        let offset = metadata.len().checked_sub(1)?;
        let mut byte = [0];
        File::open(path)
            .ok()?
            .read_exact_at(&mut byte, offset)
            .ok()?;
        Some(byte[0])
    };
    last_byte().is_some_and(|byte| byte != b'\n')
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_log_that_cannot_be_reopened_is_written_until_it_is_deleted() {
        let deletions: [fn(&Path) -> io::Result<()>; 4] = [
            |path| fs::remove_file(path),
            // The second link keeps the count at 1, as fuse-overlayfs does.
            |path| fs::hard_link(path, path.with_extension("link")).and(fs::remove_file(path)),
            |path| fs::rename(path, path.with_file_name(".nfs0001")),
            |path| fs::rename(path, path.with_file_name(".fuse_hidden0001")),
        ];
        for (index, delete) in deletions.into_iter().enumerate() {
            let directory = tempfile::tempdir().expect("a directory");
            let path = directory.path().join("audit");
            let rotated = directory.path().join("rotated");
            let mut destination = Destination::open(&path).expect("a new file");
            fs::rename(&path, &rotated).expect("the file exists");
            fs::create_dir(&path).expect("the name is free");
            destination.reopen_if_rotated();
            destination.write(b"kept\n").expect("the file has a name");
            assert_eq!(fs::read(&rotated).expect("the file exists"), b"kept\n");

            delete(&rotated).expect("the file exists");
            assert!(destination.write(b"lost\n").is_err(), "deletion {index}");
        }
    }
}
