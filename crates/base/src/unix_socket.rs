//! Binds and connects to Unix sockets whose paths may be too long for a socket address.
//!
//! A long path is reached through a descriptor of its directory. The socket's file is the same either way, so other
//! processes can use any path that leads to it.

use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{Mode, OFlags};
use tokio::net::{UnixListener, UnixStream};

/// The size of `sun_path`, without the terminating zero.
const ADDRESS_BYTES_MAX: usize = 107;

/// A path that fits in a socket address. It is valid until this value is dropped.
struct ShortPath {
    path: PathBuf,
    _directory: Option<OwnedFd>,
}

impl ShortPath {
    fn new(path: &Path) -> io::Result<Self> {
        match (path.parent(), path.file_name()) {
            (Some(parent), Some(name)) if path.as_os_str().len() > ADDRESS_BYTES_MAX => {
                let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
                let directory = rustix::fs::open(parent, flags, Mode::empty())?;
                let link = format!("/proc/self/fd/{}", directory.as_raw_fd());
                Ok(Self {
                    path: Path::new(&link).join(name),
                    _directory: Some(directory),
                })
            }
            _ => Ok(Self {
                path: path.to_owned(),
                _directory: None,
            }),
        }
    }
}

/// Listens on a new socket at `path`.
///
/// # Errors
/// The file exists or cannot be created.
pub fn bind(path: &Path) -> io::Result<UnixListener> {
    let short = ShortPath::new(path)?;
    UnixListener::bind(&short.path)
}

/// Listens on a socket that only this user can connect to, replacing any that an earlier process left behind.
///
/// # Errors
/// The socket cannot be bound, restricted or renamed.
pub fn bind_private(path: &Path) -> io::Result<UnixListener> {
    // Use a temporary name until the permissions are restricted.
    let temporary = path.with_extension("new");
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = bind(&temporary)?;
    fs::set_permissions(&temporary, fs::Permissions::from_mode(0o600))?;
    fs::rename(&temporary, path)?;
    Ok(listener)
}

/// Connects to the socket at `path`.
///
/// # Errors
/// The socket is missing or inaccessible, or nothing listens on it.
pub async fn connect(path: &Path) -> io::Result<UnixStream> {
    let short = ShortPath::new(path)?;
    UnixStream::connect(&short.path).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn paths_on_both_sides_of_the_address_limit_work() {
        let root = tempfile::tempdir().unwrap();
        let name_bytes_max = rustix::fs::statvfs(root.path()).unwrap().f_namemax as usize;
        assert!(name_bytes_max > ADDRESS_BYTES_MAX);
        for name_bytes in 1..=name_bytes_max {
            let directory = root.path().join("d".repeat(name_bytes));
            let path = directory.join("test.sock");
            let missing = connect(&path).await.unwrap_err();
            assert_eq!(missing.kind(), io::ErrorKind::NotFound);
            fs::create_dir(&directory).unwrap();
            drop(bind_private(&path).unwrap());
            let listener = bind_private(&path).unwrap();
            let _client = connect(&path).await.unwrap();
            listener.accept().await.unwrap();
            assert_eq!(
                fs::metadata(&path).unwrap().permissions().mode() & 0o777,
                0o600
            );
        }
    }
}
