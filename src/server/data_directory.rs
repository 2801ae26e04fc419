//! Chooses a node's data directory.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ::cluster::membership::Marker;
use anyhow::Context as _;
use base::erased::spawn_blocking;
use common::config::{
    BucketConfig, Config, default_directory, is_own_directory, project_subdirectory,
    temporary_directory, with_project_directories,
};
use storage::{Bucket, Claim};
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
    /// A temporary directory that is deleted when the node stops, for a node that was asked to store nothing.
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
     nothing. If an MCP client started that process, stop it and start this server first; a client with the same \
     --directory-path then shares this server",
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
    /// a restart. A stdio process uses its project's directory in there, unless another one already has its bucket.
    pub async fn find(config: &Config) -> anyhow::Result<DirectoryLookup> {
        if let Some(directory) = &config.cluster.directory {
            let is_new = prepare(directory)?;
            return Ok(DirectoryLock::acquire(directory, is_new).await?.into());
        }
        if config.sessions.off {
            return Ok(DirectoryLookup::Home(Self::Scratch(Scratch::create()?)));
        }
        let project = if config.http.is_off() {
            if let Some(bucket) = &config.blobs.bucket
                && let Some(directory) = Box::pin(directory_of_bucket(bucket)).await?
            {
                return Ok(DirectoryLock::acquire(&directory, false).await?.into());
            }
            let working_directory = std::env::current_dir().context(
                "can't find the working directory, which selects the data directory: pass --directory-path",
            )?;
            project_subdirectory(&working_directory)
        } else {
            None
        };
        let locked = lock_default(project.as_deref()).await.map_err(|error| {
            let remedy = if error.is_out_of_space() {
                "the disk of the data directory is full: free some space or inodes"
            } else {
                "the default data directory is unavailable: choose another with --directory-path, or use --stateless \
                 to store nothing"
            };
            anyhow::Error::from(error).context(remedy)
        });
        Ok(locked?.into())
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

/// The default or project directory whose cluster has claimed the bucket. A bucket holds one cluster, so a client with
/// another directory would be refused, or would take the bucket away from this one.
async fn directory_of_bucket(config: &BucketConfig) -> anyhow::Result<Option<PathBuf>> {
    let bucket = Bucket::connect(config.name.clone(), config.prefix.clone()).await;
    let claim = Claim::new(Arc::new(bucket), config.claim_period);
    // The node reports a bucket that it cannot read, and starts no new cluster on it.
    let Ok(Some(claim)) = claim.read().await else {
        return Ok(None);
    };
    let is_claimant = move |directory: &PathBuf| {
        let marker = Marker::read(directory).ok().flatten();
        let cluster_id = marker.and_then(|marker| marker.cluster_id());
        cluster_id.is_some_and(|id| id.to_string() == claim.cluster_id)
    };
    let search = spawn_blocking(move || {
        [default_directory(), temporary_directory()]
            .into_iter()
            .filter(|default| is_own_directory(default))
            .flat_map(|default| with_project_directories(&default))
            .find(is_claimant)
    });
    Ok(search.await?)
}

/// Locks the default data directory, or a project's directory in it. A user who cannot have a default directory gets a
/// fixed path under the system's temporary directory.
async fn lock_default(project: Option<&Path>) -> Result<LockOutcome, DirectoryLockError> {
    let (own, temporary) = (default_directory(), temporary_directory());
    let locked = lock_if_owned(&own, project).await;
    let Err(DirectoryLockError::Io { source, .. }) = &locked else {
        return locked;
    };
    // A directory that exists may hold data that this process cannot see.
    let is_replaceable = own.symlink_metadata().is_err() || is_own_directory(&temporary);
    let hides_data = has_data(&own) || project.is_some_and(|project| has_data(&own.join(project)));
    if own == temporary || hides_data || !is_replaceable {
        return locked;
    }
    tracing::debug!(path = %own.display(), error = %source, "can't use the default data directory");
    lock_if_owned(&temporary, project).await
}

/// Locks a default directory or a project's directory in it, unless the former is a symbolic link or another user's.
async fn lock_if_owned(
    path: &Path,
    project: Option<&Path>,
) -> Result<LockOutcome, DirectoryLockError> {
    let is_new = prepare(path)?;
    if !is_own_directory(path) {
        return Err(DirectoryLockError::Io {
            path: path.to_owned(),
            file: None,
            source: std::io::Error::other("it is a symbolic link or belongs to another user"),
        });
    }
    let Some(project) = project else {
        return DirectoryLock::acquire(path, is_new).await;
    };
    let path = path.join(project);
    let is_new = prepare(&path)?;
    DirectoryLock::acquire(&path, is_new).await
}
