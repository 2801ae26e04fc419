//! `/var/log/background.log`: what processes write to the output of commands that have ended.

use std::collections::VecDeque;
use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::erased::{self, spawn_blocking};
use tempfile::TempDir;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

/// Where the sandbox has the log's directory.
pub(super) const DIRECTORY: &str = "/var/log";
const NAME: &str = "background.log";
const LOG_BYTES_MAX: usize = 1 << 20;
const READ_BYTES: usize = 64 << 10;
const CHUNKS_QUEUED_MAX: usize = 32;
/// The pause after the whole log was rewritten. It bounds the work that a process which prints without end causes.
const REWRITE_PAUSE: Duration = Duration::from_millis(50);

/// The log of one sandbox. Dropping it deletes the file.
pub(super) struct BackgroundLog {
    directory: TempDir,
    chunks: mpsc::Sender<Vec<u8>>,
    _writer: AbortOnDropHandle<()>,
}

impl BackgroundLog {
    /// Creates the empty log in a new directory inside `parent`.
    pub async fn create(parent: PathBuf) -> io::Result<Self> {
        let (directory, file) = spawn_blocking(move || -> io::Result<_> {
            let directory = TempDir::with_prefix_in("log-", parent)?;
            fs::set_permissions(directory.path(), Permissions::from_mode(0o755))?;
            let file = create_readable(&directory.path().join(NAME))?;
            Ok((directory, file))
        })
        .await??;
        let (chunks, receiver) = mpsc::channel(CHUNKS_QUEUED_MAX);
        let file = LogFile {
            directory: directory.path().to_owned(),
            file,
            tail: VecDeque::new(),
        };
        Ok(Self {
            directory,
            chunks,
            _writer: AbortOnDropHandle::new(erased::spawn(file.write_all(receiver))),
        })
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns what copies a pipe into the log until all its writers have closed it.
    pub fn drain(&self) -> Drain {
        Drain(self.chunks.clone())
    }
}

/// Reads the output of a finished command. Closing the pipe instead would kill or break the servers that hold it.
pub(super) struct Drain(mpsc::Sender<Vec<u8>>);

impl Drain {
    pub async fn run(self, mut pipe: pipe::Receiver) {
        let mut buffer = Vec::with_capacity(READ_BYTES);
        while let Ok(1..) = pipe.read_buf(&mut buffer).await {
            if self.0.send(buffer.clone()).await.is_err() {
                return;
            }
            buffer.clear();
        }
    }
}

struct LogFile {
    directory: PathBuf,
    file: File,
    /// The file's contents.
    tail: VecDeque<u8>,
}

impl LogFile {
    async fn write_all(mut self, mut receiver: mpsc::Receiver<Vec<u8>>) {
        let mut chunks = Vec::new();
        while receiver.recv_many(&mut chunks, CHUNKS_QUEUED_MAX).await > 0 {
            let bytes = std::mem::take(&mut chunks).concat();
            let written = spawn_blocking(move || {
                if let Err(error) = self.append(&bytes) {
                    tracing::debug!(%error, "cannot write the log of background processes");
                }
                self
            });
            let Ok(file) = written.await else {
                return;
            };
            self = file;
            if self.tail.len() == LOG_BYTES_MAX {
                tokio::time::sleep(REWRITE_PAUSE).await;
            }
        }
    }

    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.tail.extend(bytes);
        let excess = self.tail.len().saturating_sub(LOG_BYTES_MAX);
        if excess == 0 {
            return self.file.write_all(bytes);
        }
        self.tail.drain(..excess);
        // A new file, so that a reader never sees a mixture of two versions.
        let path = self.directory.join(format!(".{NAME}"));
        self.file = create_readable(&path)?;
        self.file.write_all(self.tail.make_contiguous())?;
        fs::rename(path, self.directory.join(NAME))
    }
}

/// Commands may run as another user, and the node's umask may be strict.
fn create_readable(path: &Path) -> io::Result<File> {
    let file = File::create(path)?;
    file.set_permissions(Permissions::from_mode(0o644))?;
    Ok(file)
}
