//! Connects a checkout to the packs of a run.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base::erased::spawn_blocking;
use bytes::Bytes;
use commands::checkout::{CheckoutError, PackStore};
use storage::BlobId;
use stored_data::blobs::{PACK_BYTES_MAX, Pack};
use tokio::runtime::Handle;

use crate::workspace::Workspace;

struct WorkspacePacks {
    workspace: Arc<Workspace>,
    runtime: Handle,
    may_retain: bool,
}

impl PackStore for WorkspacePacks {
    fn pack_bytes_max(&self) -> usize {
        PACK_BYTES_MAX
    }

    fn read(&mut self, pack: &str, offset: usize, length: usize) -> io::Result<Bytes> {
        let id = pack_id(pack).ok_or(io::ErrorKind::InvalidInput)?;
        let pack = self.runtime.block_on(self.workspace.pack(id));
        Ok(pack.map_err(io::Error::other)?.part(offset, length))
    }

    fn store_prefix(&mut self, pending: &[u8]) -> io::Result<(String, usize)> {
        let length = Pack::boundary(pending);
        let id = self
            .workspace
            .stage_command_pack(&pending[..length])
            .map_err(io::Error::other)?;
        Ok((id.to_string(), length))
    }

    fn retain(&mut self, pack: &str) -> bool {
        self.may_retain
            && pack_id(pack).is_some_and(|id| self.runtime.block_on(self.workspace.retain_pack(id)))
    }
}

pub(super) fn pack_id(text: &str) -> Option<BlobId> {
    text.parse().ok()
}

/// Runs an update or a scan on a blocking thread. Dropping the future cancels the work.
pub(super) async fn with_packs<T: Send + 'static>(
    workspace: &Arc<Workspace>,
    may_retain: bool,
    work: impl FnOnce(&mut dyn PackStore, &AtomicBool) -> Result<T, CheckoutError> + Send + 'static,
) -> Result<T, CheckoutError> {
    struct CancelOnDrop(Arc<AtomicBool>);
    impl Drop for CancelOnDrop {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let cancelled = Arc::<AtomicBool>::default();
    let _guard = CancelOnDrop(Arc::clone(&cancelled));
    let mut packs = WorkspacePacks {
        workspace: Arc::clone(workspace),
        runtime: Handle::current(),
        may_retain,
    };
    let worked = spawn_blocking(move || work(&mut packs, &cancelled)).await;
    worked.map_err(io::Error::other)?
}
