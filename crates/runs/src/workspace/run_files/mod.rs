//! The files of one run: its state on the node, and the request's changes.

mod calls;
mod packs;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use base::erased::spawn_blocking;
use common::caller::Owner;
use common::config::ProjectAccess;
use common::warnings::Warnings;
use serde::Serialize;
use serde_json::Value;
use sessions::HeapId;
use storage::BlobId;
use stored_data::blobs::PackEncoding;
use worker_protocol::{Packing, RunFileSettings};

use super::staged::StagedPacks;
use super::{
    Change, Conditions, Failure, FileInputs, FileQuery, PackSpool, Packer, RunFileRequest,
    RunPackages, SpooledPack, Workspaces, mounts,
};

/// About the size of a change as JSON. A buffer that grows to the size of many changes leaves as much garbage.
pub(crate) const CHANGE_JSON_BYTES: usize = 256;

/// The part of one run's files that lives in the node rather than in the worker.
pub struct Workspace {
    all: Workspaces,
    /// The run's owner.
    pub owner: Owner,
    /// The projects that the run may read.
    pub(crate) projects: ProjectAccess,
    pub(super) file_request: Option<Arc<RunFileRequest>>,
    /// The heap that the run starts from, whose packs it may read. Unset for the engine's base image.
    pub(crate) start_heap: OnceLock<HeapId>,
    /// The external inputs so far, and those of their packs that may not be stored as blobs yet.
    inputs: Mutex<(FileInputs, BTreeMap<BlobId, SpooledPack>)>,
    staged: Mutex<StagedPacks>,
    /// Unset unless the run is committed, because compressing would be wasted.
    encoding: OnceLock<PackEncoding>,
    packages: Box<dyn RunPackages>,
    /// The first read that failed because a pack was temporarily unreachable.
    outage: OnceLock<Failure>,
    omitted: Mutex<mounts::OmittedEntries>,
    copies: mounts::OwnCopies,
}

#[derive(Serialize)]
struct ChangeRequest<'a> {
    changes: &'a [Change],
    conditions: &'a Conditions,
}

impl Workspace {
    /// Creates the workspace for a run with the given file request.
    pub fn new(
        all: Workspaces,
        owner: &Owner,
        file_request: Option<Arc<RunFileRequest>>,
        projects: ProjectAccess,
    ) -> Arc<Self> {
        Arc::new(Self {
            packages: all.0.packages.for_run(owner),
            all,
            owner: owner.clone(),
            projects,
            file_request,
            start_heap: OnceLock::new(),
            inputs: Mutex::default(),
            staged: Mutex::default(),
            encoding: OnceLock::new(),
            outage: OnceLock::new(),
            omitted: Mutex::default(),
            copies: mounts::OwnCopies::default(),
        })
    }

    /// Whether the run is a request of the file API.
    pub(crate) fn is_upload(&self) -> bool {
        let mut requests = self.file_request.iter();
        requests.any(|files| !files.uploaded.changes.is_empty())
    }

    /// Creates an empty workspace for another run on the same node.
    pub fn sibling(&self) -> Arc<Self> {
        Self::new(self.all.clone(), &self.owner, None, self.projects.clone())
    }

    /// Creates the workspace for one slice of this run's durable program. Only the first slice writes the request's
    /// files, and any slice may be the one that returns files.
    pub(crate) fn for_slice(&self, resumes: bool) -> Arc<Self> {
        let request = self.file_request.as_ref().map(|request| match resumes {
            false => Arc::clone(request),
            true => Arc::new(RunFileRequest {
                returned: request.returned.clone(),
                accepts_links: request.accepts_links,
                ..RunFileRequest::default()
            }),
        });
        Self::new(
            self.all.clone(),
            &self.owner,
            request,
            self.projects.clone(),
        )
    }

    /// Builds the file settings that are sent to the worker with the code. `is_kept` is true for a run in a session or
    /// heap, whose process is retained.
    pub async fn file_settings(self: &Arc<Self>, is_kept: bool) -> RunFileSettings {
        if is_kept {
            self.encoding.get_or_init(|| self.all.pack_encoding());
        }
        let packing = match is_kept {
            false => Packing::WhenFull,
            true => Packing::AtTheEnd,
        };
        let mut terms = RunFileSettings {
            workspace_mb: self.all.0.workspace_mb,
            packing: packing.into(),
            is_temporary: !is_kept,
            ..RunFileSettings::default()
        };
        if let Some(file_request) = self.file_request.clone() {
            let wanted = FileQuery {
                paths: &file_request.returned,
                deep: true,
                all_contents: true,
            };
            terms.wanted = (!wanted.paths.is_empty()).then(|| wanted.json());
            terms.changes = self
                .blocking(move |this| this.prepare_changes(&file_request))
                .await;
        }
        terms
    }

    /// The file settings of a run that builds a Python template, which is kept even without a cluster.
    pub(crate) fn build_settings(&self) -> RunFileSettings {
        RunFileSettings {
            workspace_mb: self.all.0.workspace_mb,
            packing: Packing::AtTheEnd.into(),
            ..RunFileSettings::default()
        }
    }

    /// Packs the request's files and returns its changes as JSON for the worker, or `None` if there are none.
    fn prepare_changes(&self, file_request: &RunFileRequest) -> Option<String> {
        locked(&self.inputs).0 = file_request.uploaded.clone();
        let mut packer = Packer::new(self.encoding(), |pack| {
            self.supply_pack(pack);
            Ok(())
        });
        for (path, contents) in &file_request.inline {
            let added = packer.add_file(path.clone(), contents.as_bytes(), None, None);
            added.expect("reading from memory cannot fail");
        }
        let inline = packer.finish().expect("the callback cannot fail");
        let changes = &mut locked(&self.inputs).0.changes;
        let uploaded = std::mem::replace(changes, inline.changes);
        changes.splice(..0, uploaded);
        let json_bytes = changes.len() * CHANGE_JSON_BYTES;
        let request = ChangeRequest {
            changes,
            conditions: &file_request.conditions,
        };
        file_request.has_changes().then(|| {
            let mut json = Vec::with_capacity(json_bytes);
            serde_json::to_writer(&mut json, &request).expect("plain data serializes to JSON");
            String::from_utf8(json).expect("JSON is UTF-8")
        })
    }

    /// Makes a pack readable by the run. If the run is committed, the pack is stored with it.
    pub fn supply_pack(&self, pack: impl Into<SpooledPack>) {
        let pack = pack.into();
        let (uploaded, supplied) = &mut *locked(&self.inputs);
        uploaded.packs.insert(pack.id);
        supplied.insert(pack.id, pack);
    }

    pub(crate) fn spool(&self) -> &PackSpool {
        self.all.spool()
    }

    fn encoding(&self) -> PackEncoding {
        self.encoding.get().copied().unwrap_or(PackEncoding::Plain)
    }

    /// Records a response with the run, so that it can be replayed.
    pub(crate) fn record_response(&self, key: String, value: Value) {
        locked(&self.inputs).0.notes.insert(key, value);
    }

    /// Returns a response recorded by this run or by the run that it replays.
    pub(crate) fn recorded_response(&self, key: &str) -> Option<Value> {
        locked(&self.inputs).0.notes.get(key).cloned()
    }

    /// Warns of what mounts have omitted from the run's listings, or refused.
    pub(super) fn warn_of_mounts(&self, warnings: &Warnings) {
        let mut omitted = locked(&self.omitted);
        warnings.extend(omitted.take_warning());
        warnings.extend(omitted.take_refusals());
    }

    /// The run's external file inputs, if there are any.
    pub fn file_inputs(&self) -> Option<Arc<FileInputs>> {
        let uploaded = &locked(&self.inputs).0;
        (*uploaded != FileInputs::default()).then(|| Arc::new(uploaded.clone()))
    }

    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let this = Arc::clone(self);
        let worked = spawn_blocking(move || work(&this)).await;
        worked.expect("file operations do not panic")
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
