//! Restores a cluster from a backup into the empty data directory of its first node.

use std::path::PathBuf;

use base::erased::{boxed, spawn_blocking};
use base::ids::NodeName;
use cluster::archive::{LocalBlob, Restore, RestoredCluster};
use storage::LocalBlobs;
use tokio::runtime::Handle;

use super::file::{Part, losses, read};
use super::{Error, Repository, Source, Summary};

/// The first node of the restored cluster.
#[derive(Clone, Debug)]
pub struct Target {
    /// The node's data directory, which must be empty or not exist.
    pub directory: PathBuf,
    /// The node's name. Generated if `None`.
    pub name: Option<NodeName>,
    /// The `host:port` at which other nodes reach it. May be empty.
    pub address: String,
    /// Whether new tasks wait for an operator too. The restored ones always do.
    pub pauses_tasks: bool,
}

/// Restores a backup. If the restore is interrupted, the directory is unusable until the restore is repeated.
///
/// # Errors
/// The backup is damaged, or partial without `allow_partial`, or the directory is not empty or cannot be written.
#[boxed]
pub async fn restore(
    source: Source,
    target: Target,
    allow_partial: bool,
) -> Result<(Summary, RestoredCluster), Error> {
    let runtime = Handle::current();
    let restored = spawn_blocking(move || {
        // Checked first, so that a refusal leaves the directory untouched.
        if !allow_partial && let Some(losses) = losses(source.path())? {
            return Err(Error::Partial(losses));
        }
        Repository::require_absent(&target.directory)?;
        let restore = Restore::begin(&target.directory, target.name.as_ref())?.with_tasks(
            cluster::archive::RestoredTasks::of_incomplete_state(target.pauses_tasks),
        );
        let blobs = LocalBlobs::open(&target.directory.join("blobs"))?;
        let snapshots = target.directory.join("snapshots");
        let mut held = Vec::new();
        let summary = read(&source, &snapshots, |part| match part {
            Part::State(state) => {
                let (file, _) = *state;
                runtime.block_on(restore.install_snapshot(file))?;
                Ok(())
            }
            Part::Blob(id, bytes) => {
                blobs.put_blocking(&id, &bytes)?;
                held.push(LocalBlob {
                    hash: id.0.to_vec(),
                    size: bytes.len() as u64,
                });
                Ok(())
            }
        })?;
        let restored = runtime.block_on(restore.finish(target.address, held))?;
        Ok((summary, restored))
    });
    restored.await.expect("restoring should not panic")
}
