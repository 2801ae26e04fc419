//! Chooses a node's data directory.

use std::path::{Path, PathBuf};

use common::config::{Config, default_directory, is_own_directory, temporary_directory};
use common::util::error_chain::error_chain;
use tokio::net::UnixListener;

use super::directory_lock::{
    DirectoryLock, DirectoryLockError, LockHolder, LockOutcome, has_data, prepare,
};
use super::scratch::Scratch;

/// A node's data directory.
#[derive(Debug)]
pub(super) enum DataDirectory {
    /// A persistent directory: either the configured one, or the default for this user and machine.
    Kept(DirectoryLock),
    /// A temporary directory that is deleted when the node stops.
    Scratch(Scratch),
}

/// The outcome of looking for a data directory at startup.
#[derive(Debug)]
pub(super) enum DirectoryLookup {
    /// This process has a directory and can start its own node.
    Home(DataDirectory),
    /// Another process's node owns the directory.
    Holder(LockHolder),
}

/// Another server owns the data directory.
#[derive(Debug, thiserror::Error)]
#[error(
    "{} is in use by process {pid}: choose a different directory with --directory-path, or use --stateless to store \
     nothing. If an MCP client started that process, stop it and start this server first; the client will then share \
     this server",
    path.display()
)]
pub(super) struct DirectoryInUse {
    path: PathBuf,
    pid: String,
}

impl From<LockHolder> for DirectoryInUse {
    fn from(holder: LockHolder) -> Self {
        Self {
            path: holder.path,
            pid: holder.pid,
        }
    }
}

impl DataDirectory {
    /// Locks the configured directory, or finds the process that owns it.
    ///
    /// If no directory is configured, a node with sessions uses this user's default directory, so that sessions survive
    /// a restart. It falls back to a temporary directory if the default is unusable, unless its disk is only full.
    pub async fn find(config: &Config) -> anyhow::Result<DirectoryLookup> {
        if let Some(directory) = &config.cluster.directory {
            let is_new = prepare(directory)?;
            return Ok(DirectoryLock::acquire(directory, is_new).await?.into());
        }
        if config.sessions.off {
            return Ok(DirectoryLookup::Home(Self::Scratch(Scratch::create()?)));
        }
        match lock_default().await {
            Ok(claimed) => Ok(claimed.into()),
            Err(error) if would_hide_data(&error, &default_directory()) => {
                Err(anyhow::Error::from(error)
                    .context("the disk of the data directory is full: free some space or inodes"))
            }
            Err(error) => Ok(DirectoryLookup::Home(Self::temporary_fallback(&error)?)),
        }
    }

    /// Falls back to a temporary directory, and logs `reason` with a warning that the data will not persist.
    pub fn temporary_fallback(reason: &dyn std::error::Error) -> anyhow::Result<Self> {
        let scratch = Scratch::create()?;
        tracing::warn!(
            error = error_chain(reason),
            "using a temporary directory: sessions, tasks and tags will be lost when this node stops; set \
             --directory-path to keep them"
        );
        Ok(Self::Scratch(scratch))
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        match self {
            Self::Kept(claim) => claim.path(),
            Self::Scratch(scratch) => scratch.path(),
        }
    }

    /// Whether the directory survives a restart.
    pub fn is_persistent(&self) -> bool {
        matches!(self, Self::Kept(_))
    }

    /// Takes the listener for other processes that want the same directory. Later calls return `None`.
    pub fn listener(&mut self) -> Option<UnixListener> {
        match self {
            Self::Kept(claim) => claim.listener(),
            Self::Scratch(_) => None,
        }
    }
}

impl From<LockOutcome> for DirectoryLookup {
    fn from(claimed: LockOutcome) -> Self {
        match claimed {
            LockOutcome::Ours(claim) => Self::Home(DataDirectory::Kept(claim)),
            LockOutcome::Others(holder) => Self::Holder(holder),
        }
    }
}

/// Whether a fallback would replace the user's data with an empty directory until the disk has space again.
fn would_hide_data(error: &DirectoryLockError, directory: &Path) -> bool {
    error.is_out_of_space() && has_data(directory)
}

/// Locks the default data directory, falling back to a fixed path under the system's temporary directory.
async fn lock_default() -> Result<LockOutcome, DirectoryLockError> {
    let (own, temporary) = (default_directory(), temporary_directory());
    match lock_if_owned(&own).await {
        Err(error) if would_hide_data(&error, &own) => Err(error),
        Err(DirectoryLockError::Io { source, .. }) if own != temporary => {
            if has_data(&own) {
                tracing::warn!(
                    path = %own.display(),
                    error = %source,
                    "can't use the default data directory: its sessions, tasks and tags are unavailable"
                );
            } else {
                tracing::debug!(path = %own.display(), error = %source, "can't use the default data directory");
            }
            lock_if_owned(&temporary).await
        }
        claimed => claimed,
    }
}

/// Locks a default directory, unless it is a symbolic link or another user owns it.
async fn lock_if_owned(path: &Path) -> Result<LockOutcome, DirectoryLockError> {
    let is_new = prepare(path)?;
    if !is_own_directory(path) {
        return Err(DirectoryLockError::Io {
            path: path.to_owned(),
            source: std::io::Error::other("it is a symbolic link or belongs to another user"),
        });
    }
    DirectoryLock::acquire(path, is_new).await
}
