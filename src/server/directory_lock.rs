//! Decides which process owns a data directory, and lets other processes connect to the owner.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::files::{create_directory, is_out_of_space};
use base::unix_socket;
use cluster::node::release_reserved_inodes;
use tokio::net::{UnixListener, UnixStream};
use tokio::time::Instant;

/// The lock file that the directory's owner holds. It contains the owner's process id.
const LOCK: &str = "mcp.lock";
/// The socket on which the process that owns the data directory listens for other processes.
const SOCKET: &str = "mcp.sock";
/// The lock file for the data itself, which every release takes.
const DATA_LOCK: &str = "LOCK";
/// A file that exists from the moment a node initializes the directory.
const DATA: &str = "node.json";
/// Maximum wait for the lock holder to start listening, or for a killed process's locks to be released.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval between attempts to take a lock.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Exclusive ownership of a data directory, released on drop.
#[derive(Debug)]
pub(super) struct DirectoryLock {
    path: PathBuf,
    /// Whether this process created the directory.
    is_new: bool,
    listener: Option<UnixListener>,
    _lock: File,
}

/// The outcome of trying to lock a directory.
#[derive(Debug)]
pub(super) enum LockOutcome {
    /// This process now owns the directory.
    Ours(DirectoryLock),
    /// Another process owns the directory.
    Others(LockHolder),
}

/// The process that owns a directory.
#[derive(Debug)]
pub(super) struct LockHolder {
    /// The directory.
    pub path: PathBuf,
    /// The owner's process id, or an empty string if it is unknown.
    pub pid: String,
    /// A connection to the owner.
    pub stream: UnixStream,
}

/// Why a directory could not be locked.
#[derive(Debug, thiserror::Error)]
pub(super) enum DirectoryLockError {
    /// A file system operation failed.
    #[error(
        "can't use {} as the data directory: {}{source}{}",
        path.display(),
        file.map(|name| format!("{name}: ")).unwrap_or_default(),
        remedy(source)
    )]
    Io {
        /// The directory.
        path: PathBuf,
        /// The file in it, if the failure concerns one.
        file: Option<&'static str>,
        /// The I/O error.
        source: io::Error,
    },
    /// The directory is locked by a process that does not accept connections from other processes.
    #[error(
        "{} is in use by another process that does not share it: stop that process, or choose a different directory \
         with --directory-path",
        path.display()
    )]
    InUse {
        /// The directory.
        path: PathBuf,
    },
}

fn remedy(error: &io::Error) -> String {
    let uid = rustix::process::geteuid().as_raw();
    match error.kind() {
        io::ErrorKind::PermissionDenied => format!(
            "; the node runs as uid {uid}, so give it the directory with `chown -R {uid}` (on the host for a bind mount, \
             or with `fsGroup` in Kubernetes), or choose another with --directory-path"
        ),
        io::ErrorKind::ReadOnlyFilesystem => {
            "; mount a writable volume there, or choose another directory with --directory-path"
                .to_owned()
        }
        _ => String::new(),
    }
}

impl DirectoryLockError {
    /// Whether the directory's disk has no free blocks or inodes.
    pub fn is_out_of_space(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_out_of_space(source))
    }
}

/// Whether a node has initialized the directory.
pub(super) fn has_data(path: &Path) -> bool {
    [DATA, "raft", "state"]
        .iter()
        .any(|name| path.join(name).exists())
}

impl DirectoryLock {
    /// Locks a directory that [`prepare`] has set up, or connects to the process that already owns it.
    pub async fn acquire(path: &Path, is_new: bool) -> Result<LockOutcome, DirectoryLockError> {
        let failed = |name: &'static str| {
            let (path, file) = (path.to_owned(), Some(name));
            move |source| DirectoryLockError::Io { path, file, source }
        };
        let in_use = || DirectoryLockError::InUse {
            path: path.to_owned(),
        };
        let (lock_path, socket) = (path.join(LOCK), path.join(SOCKET));
        let mut lock = open(&lock_path).map_err(failed(LOCK))?;
        let deadline = Instant::now() + LOCK_TIMEOUT;
        while !try_lock(&lock).map_err(failed(LOCK))? {
            match unix_socket::connect(&socket).await {
                Ok(stream) => {
                    return Ok(LockOutcome::Others(LockHolder {
                        path: path.to_owned(),
                        pid: fs::read_to_string(&lock_path).unwrap_or_default(),
                        stream,
                    }));
                }
                Err(_) if Instant::now() > deadline => return Err(in_use()),
                Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
            }
        }
        // Earlier releases take only the data lock, so check it too. Release it at once, because the node takes it
        // later.
        let data = path.join(DATA_LOCK);
        while !open(&data)
            .and_then(|data| try_lock(&data))
            .map_err(failed(DATA_LOCK))?
        {
            if Instant::now() > deadline {
                return Err(in_use());
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        let listener = match unix_socket::bind_private(&socket) {
            Err(error) if is_out_of_space(&error) => {
                release_reserved_inodes(path).and_then(|()| unix_socket::bind_private(&socket))
            }
            bound => bound,
        };
        let listener = listener.map_err(failed(SOCKET))?;
        let written = lock
            .set_len(0)
            .and_then(|()| write!(lock, "{}", std::process::id()));
        if let Err(error) = written {
            tracing::debug!(%error, "can't write the process id to {LOCK}");
        }
        Ok(LockOutcome::Ours(Self {
            path: path.to_owned(),
            is_new,
            listener: Some(listener),
            _lock: lock,
        }))
    }

    /// The directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Takes the listener that other processes connect to. Later calls return `None`.
    pub fn listener(&mut self) -> Option<UnixListener> {
        self.listener.take()
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Remove the socket while the lock is still held, to avoid removing the next owner's socket.
        let _ = fs::remove_file(self.path.join(SOCKET));
        // If startup failed before any data was written, remove the directory that this process created.
        if self.is_new && !self.path.join(DATA).exists() {
            let _ = fs::remove_file(self.path.join(LOCK));
            let _ = fs::remove_file(self.path.join(DATA_LOCK));
            let _ = fs::remove_dir(&self.path);
        }
    }
}

/// Creates the directory with mode 0700, or removes other users' access from an existing directory that this user owns.
/// Group permissions on an existing directory are left to the operator. Returns whether the directory is new.
pub(super) fn prepare(path: &Path) -> Result<bool, DirectoryLockError> {
    create_or_restrict(path).map_err(|source| DirectoryLockError::Io {
        path: path.to_owned(),
        file: None,
        source,
    })
}

fn create_or_restrict(path: &Path) -> io::Result<bool> {
    let is_new = !path.exists();
    create_directory(path)?;
    let metadata = fs::metadata(path)?;
    let mode = metadata.mode() & 0o7777;
    let closed = match is_new {
        true => 0o700,
        false => mode & !0o007,
    };
    if mode == closed || metadata.uid() != rustix::process::getuid().as_raw() {
        return Ok(is_new);
    }
    if let Err(error) = fs::set_permissions(path, fs::Permissions::from_mode(closed)) {
        tracing::warn!(
            path = %path.display(),
            %error,
            "can't restrict the data directory's permissions; other local users may be able to read the data"
        );
    }
    Ok(is_new)
}

fn open(path: &Path) -> io::Result<File> {
    File::options()
        .create(true)
        .truncate(false)
        .write(true)
        .open(path)
}

fn try_lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn acquire_lock(path: &Path) -> DirectoryLock {
        let is_new = prepare(path).unwrap();
        match DirectoryLock::acquire(path, is_new)
            .await
            .expect("lock the directory")
        {
            LockOutcome::Ours(claim) => claim,
            LockOutcome::Others(holder) => panic!("process {} owns the directory", holder.pid),
        }
    }

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().mode() & 0o7777
    }

    #[tokio::test]
    async fn lock_is_exclusive_and_released_on_drop() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("a/data");
        let first = acquire_lock(&path).await;
        assert_eq!(mode(&path), 0o700);
        assert_eq!(mode(&path.join(SOCKET)), 0o600);
        let LockOutcome::Others(holder) = DirectoryLock::acquire(&path, false).await.unwrap()
        else {
            panic!("the directory was locked twice");
        };
        assert_eq!(holder.pid, std::process::id().to_string());
        drop(first);
        let next = acquire_lock(&path).await;
        assert_eq!(next.path(), path);
    }

    #[test]
    fn a_denied_directory_names_the_user_and_the_remedy() {
        let error = DirectoryLockError::Io {
            path: PathBuf::from("/data"),
            file: Some(LOCK),
            source: io::ErrorKind::PermissionDenied.into(),
        };
        let (text, uid) = (error.to_string(), rustix::process::geteuid().as_raw());
        assert!(text.starts_with("can't use /data as the data directory: mcp.lock: "));
        assert!(text.contains(&format!("`chown -R {uid}`")), "{text}");
    }

    #[tokio::test]
    async fn reports_non_sharing_holder() {
        let root = tempfile::tempdir().unwrap();
        let data = open(&root.path().join(DATA_LOCK)).unwrap();
        data.lock().unwrap();
        let error = DirectoryLock::acquire(root.path(), false)
            .await
            .unwrap_err();
        assert!(matches!(error, DirectoryLockError::InUse { .. }), "{error}");
        assert!(error.to_string().contains("--directory-path"), "{error}");
    }

    #[tokio::test]
    async fn removes_world_access_and_keeps_group_access() {
        let root = tempfile::tempdir().unwrap();
        fs::set_permissions(root.path(), fs::Permissions::from_mode(0o2755)).unwrap();
        acquire_lock(root.path()).await;
        assert_eq!(mode(root.path()), 0o2750);
    }
}
