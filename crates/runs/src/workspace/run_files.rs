//! The files of one run: applies the request's changes and serves the worker's blocking calls.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use base::erased::spawn_blocking;
use bytes::Bytes;
use common::caller::Owner;
use common::config::ProjectAccess;
use common::warnings::Warnings;
use egress::CallContext;
use futures::{StreamExt as _, TryStreamExt as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sessions::HeapId;
use storage::BlobId;
use stored_data::blobs::{PACK_BYTES_MAX, Pack, PackContents, PackEncoding, ReferenceGuard};
use worker_protocol::{BlockingCall, Operation, Packing, RunFileSettings, Topic};

use super::staged::StagedPacks;
use super::{
    Change, Conditions, Failure, FileContents, FileInputs, FilePath, FileQuery, PackSpool, Packer,
    PythonSource, RunPackages, SpooledPack, Workspaces, mounts,
};
use supervisor::BlockingResult;

/// Limits on the tool lists that one run records. A worker requests one list for each server, and one for all.
const TOOL_LISTS_MAX: usize = 1000;
const TOOL_LIST_KEY_BYTES_MAX: usize = 1024;
/// Maximum number of different Python requests of one run. A worker makes two, and up to two for each wheel.
const PYTHON_REQUESTS_MAX: usize = 1000;

/// The file-related part of an execution request.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunFileRequest {
    /// Files that are written before the code runs.
    #[serde(rename = "given")]
    pub inline: BTreeMap<FilePath, FileContents>,
    /// Changes applied before `inline`, whose contents are already stored as blobs.
    #[serde(rename = "brought")]
    pub uploaded: FileInputs,
    /// Preconditions for each file that is written or removed.
    pub conditions: Conditions,
    /// The files and directories to return in the reply.
    pub returned: Vec<FilePath>,
    /// The reply links to a session's files, so a file that is too large for it still counts as returned.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub accepts_links: bool,
    /// Lets a run that can make no host calls install packages. It is set only for a run on this node.
    #[serde(skip)]
    pub may_install: bool,
}

impl RunFileRequest {
    /// Approximate size in memory.
    pub fn bytes(&self) -> usize {
        self.inline
            .values()
            .map(|contents| contents.as_bytes().len())
            .sum()
    }

    /// Whether any change is a move, which older engines lack.
    pub(crate) fn moves(&self) -> bool {
        let mut changes = self.uploaded.changes.iter();
        changes.any(|change| matches!(change.kind, super::ChangeKind::Move { .. }))
    }

    /// The name of a field that has a path which was given as one in `/mnt/data`.
    pub(crate) fn field_with_data_directory(&self) -> Option<&'static str> {
        if self.inline.keys().any(FilePath::was_in_data_directory) {
            return Some("files");
        }
        let is_returned = self.returned.iter().any(FilePath::was_in_data_directory);
        is_returned.then_some("return_files")
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.inline.is_empty() || !self.uploaded.changes.is_empty()
    }
}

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

#[derive(Deserialize)]
struct ReadPack {
    pack: BlobId,
    offset: usize,
    length: usize,
}

#[derive(Deserialize)]
struct StorePack {
    unused: Vec<BlobId>,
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
        changes.extend(inline.changes);
        let request = ChangeRequest {
            changes,
            conditions: &file_request.conditions,
        };
        let encode = || serde_json::to_string(&request).expect("plain data serializes to JSON");
        file_request.has_changes().then(encode)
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

    /// Serves a blocking call from the worker. A replayed run has no `call_context` and may not cause external effects.
    pub async fn answer(
        self: &Arc<Self>,
        question: BlockingCall,
        call_context: Option<&CallContext>,
    ) -> BlockingResult {
        let bytes_max = request_bytes_max(question.topic());
        let may_install = self.file_request.iter().any(|files| files.may_install);
        let is_replayed = call_context.is_none() && !may_install;
        let answered = match question.topic() {
            _ if question.request.len() > bytes_max => Err(Failure::new(
                "EINVAL",
                format!("the request to the node exceeds {bytes_max} bytes"),
            )),
            Topic::ReadPack => self.read_pack(&question).await,
            Topic::StorePack => self.blocking(move |this| this.store_pack(&question)).await,
            Topic::Mount => self.in_mount(question, call_context).await,
            Topic::Package => {
                let installed = self.packages.install(&question.request, self, is_replayed);
                installed.await.map(|reply| (reply, Bytes::new()))
            }
            Topic::Python => {
                let source = self.all.0.python.get().map(Box::as_ref);
                let reply = self.python(&question.request, source, is_replayed).await;
                reply.map(|reply| (reply, Bytes::new()))
            }
            Topic::Prepared => Ok((json!({}), self.packages.prepared(question.request, self))),
            Topic::Tools => Ok((self.list_tools(&question, call_context).await, Bytes::new())),
            Topic::Command
            | Topic::Pause
            | Topic::Preparing
            | Topic::Secret
            | Topic::Tcp
            | Topic::Unknown => Err(Failure::io(
                "this node does not support the operation because it is older than the session's engine; upgrade the \
                 node",
            )),
        };
        let (reply, bytes) =
            answered.unwrap_or_else(|error| (json!({ "error": error }), Bytes::new()));
        BlockingResult {
            reply: reply.to_string(),
            bytes,
        }
    }

    /// Whether the run has asked for the Python interpreter. A killed worker cannot report that itself.
    pub(crate) fn has_opened_python(&self) -> bool {
        self.recorded_count(r#"python {"operation":"open"}"#) > 0
    }

    /// Answers a request for the Python interpreter or its wheels. A repeated or replayed request gets the first answer.
    pub(crate) async fn python(
        &self,
        request: &str,
        source: Option<&dyn PythonSource>,
        is_replayed: bool,
    ) -> Result<Value, Failure> {
        let key = format!("python {request}");
        if let Some(reply) = self.recorded_response(&key) {
            return Ok(reply);
        }
        if is_replayed {
            return Err(Failure::io(
                "a replay can load only the Python packages that the original run loaded",
            ));
        }
        if self.recorded_count("python ") >= PYTHON_REQUESTS_MAX {
            return Err(Failure::io(
                "this run has loaded too many Python packages; import the others in a later run",
            ));
        }
        let answered = match source {
            Some(source) => source.answer(request, self).await,
            None => Err(Failure::io(
                "Python is disabled on this node; start it with --python",
            )),
        };
        let reply = answered.unwrap_or_else(|error| json!({ "error": error }));
        self.record_response(key, reply.clone());
        Ok(reply)
    }

    fn recorded_count(&self, key_prefix: &str) -> usize {
        let notes = &locked(&self.inputs).0.notes;
        notes
            .keys()
            .filter(|key| key.starts_with(key_prefix))
            .count()
    }

    /// Lists the tools of other MCP servers. A replayed run gets the list that the original run got.
    async fn list_tools(&self, question: &BlockingCall, calls: Option<&CallContext>) -> Value {
        let key = format!("tools {}", question.request);
        let Some(calls) = calls else {
            return self.recorded_response(&key).unwrap_or_else(|| json!({}));
        };
        let tools = calls.operations.get(Operation::Tool.into());
        let listed = tools.describe(&question.request).await;
        if listed.get("names").is_some()
            && self.recorded_count("tools ") < TOOL_LISTS_MAX
            && key.len() <= TOOL_LIST_KEY_BYTES_MAX
        {
            self.record_response(key, listed.clone());
        }
        listed
    }

    async fn read_pack(
        self: &Arc<Self>,
        question: &BlockingCall,
    ) -> Result<(Value, Bytes), Failure> {
        let ReadPack {
            pack,
            offset,
            length,
        } = request_of(question)?;
        Ok((json!({}), self.pack(pack).await?.part(offset, length)))
    }

    fn store_pack(&self, question: &BlockingCall) -> Result<(Value, Bytes), Failure> {
        let StorePack { unused } = request_of(question)?;
        unused.iter().for_each(|id| locked(&self.staged).remove(id));
        let reply = match question.body.is_empty() {
            true => json!({}),
            false => json!({"pack": self.stage_pack(&question.body)?}),
        };
        Ok((reply, Bytes::new()))
    }

    /// Creates a pack that is stored if the run is committed. May block.
    fn stage_pack(&self, contents: &[u8]) -> Result<BlobId, Failure> {
        if !self.all.has_disk_space() {
            return Err(Failure::new("ENOSPC", "the node's disk is nearly full"));
        }
        if contents.len() > PACK_BYTES_MAX {
            return Err(Failure::io("a pack is too large"));
        }
        let pack = Pack::new(contents, self.encoding());
        let id = pack.id();
        locked(&self.staged).put(pack, &self.all.0.scratch, 2 * self.all.bytes_max())?;
        Ok(id)
    }

    /// Stages a command's output. The worker counts only the references to its own packs, so it could otherwise discard
    /// an identical pack that the command's files and the call journal still need.
    pub(crate) fn stage_command_pack(&self, contents: &[u8]) -> Result<BlobId, Failure> {
        let id = self.stage_pack(contents)?;
        locked(&self.staged).pin(id);
        Ok(id)
    }

    /// Whether a pack that one of the run's files has used will be in the history of its commit. A staged one is kept.
    pub async fn retain_pack(&self, id: BlobId) -> bool {
        if locked(&self.staged).pin(id) || locked(&self.inputs).0.packs.contains(&id) {
            return true;
        }
        let Some(heap) = self.start_heap.get() else {
            return false;
        };
        self.all
            .is_pack_in_history(Some(*heap), id)
            .await
            .unwrap_or(false)
    }

    /// Makes a stored pack readable by the run, and part of its commit. The run's owner must have access to it.
    pub fn refer_to_pack(&self, id: BlobId) {
        locked(&self.inputs).0.packs.insert(id);
    }

    /// Names the write to a mount that a blocking call asks for, if any.
    pub(crate) fn mount_effect_of(&self, question: &BlockingCall) -> Option<String> {
        let request: mounts::Request = request_of(question).ok()?;
        let mount = self.all.0.mounts.changed_by(&request).ok()??;
        Some(format!("WRITE /mnt/{}", mount.name))
    }

    async fn in_mount(
        self: &Arc<Self>,
        question: BlockingCall,
        call_context: Option<&CallContext>,
    ) -> Result<(Value, Bytes), Failure> {
        let request: mounts::Request = request_of(&question)?;
        if let Some(mount) = self.all.0.mounts.changed_by(&request)? {
            let repeated =
                || Failure::new("EROFS", "this run is a replay and cannot write to mounts");
            let call_context = call_context.ok_or_else(repeated)?;
            // A write to a mount is an external call with side effects. Recording the run's first one is enough.
            if !call_context.call_log.called_out() {
                let step = call_context.call_log.begin();
                step.set_target("WRITE", &format!("/mnt/{}", mount.name));
                let left = call_context.before_send("WRITE", &step).await;
                step.ended();
                left.map_err(Failure::io)?;
            }
        }
        self.blocking(move |this| {
            let (mounts, body) = (&this.all.0.mounts, &question.body);
            mounts.answer(&request, body, &this.projects, &this.omitted, &this.copies)
        })
        .await
    }

    /// Warns of what mounts have omitted from the run's listings, or refused.
    pub(super) fn warn_of_mounts(&self, warnings: &Warnings) {
        let mut omitted = locked(&self.omitted);
        warnings.extend(omitted.take_warning());
        warnings.extend(omitted.take_refusals());
    }

    /// Loads a pack that the run has received, written or inherited, and refuses any other.
    pub(crate) async fn pack(self: &Arc<Self>, id: BlobId) -> Result<PackContents, Failure> {
        let is_supplied = locked(&self.inputs).1.contains_key(&id);
        if is_supplied || locked(&self.staged).contains(&id) {
            return match self.all.cached_pack(&id) {
                Some(contents) => Ok(contents),
                None => self.all.decode(self.unstored_pack(id).await?).await,
            };
        }
        let is_input = locked(&self.inputs).0.packs.contains(&id);
        let loaded = if is_input {
            self.all.pack(id).await
        } else {
            self.all
                .pack_of_heap(self.start_heap.get().copied(), id)
                .await
        };
        loaded.inspect_err(|failure| {
            if failure.is_transient {
                self.outage.get_or_init(|| failure.clone());
            }
        })
    }

    /// The packs that the run has written or received, and that may not be stored as blobs yet.
    pub(crate) fn unstored_ids(&self) -> BTreeSet<BlobId> {
        let mut unstored: BTreeSet<_> = locked(&self.staged).ids().collect();
        unstored.extend(locked(&self.inputs).1.keys());
        unstored
    }

    pub(crate) async fn unstored_pack(self: &Arc<Self>, id: BlobId) -> Result<Pack, Failure> {
        let supplied = locked(&self.inputs).1.get(&id).cloned();
        if let Some(pack) = supplied {
            return Ok(pack.load().await?);
        }
        let staged = self
            .blocking(move |this| locked(&this.staged).get(id))
            .await?;
        staged.ok_or_else(|| Failure::io(format!("there is no pack {id}")))
    }

    /// The run's external file inputs, if there are any.
    pub fn file_inputs(&self) -> Option<Arc<FileInputs>> {
        let uploaded = &locked(&self.inputs).0;
        (*uploaded != FileInputs::default()).then(|| Arc::new(uploaded.clone()))
    }

    /// Stores the packs of a finished run durably, and returns the ids that its commit must refer to.
    ///
    /// # Errors
    /// Fails if a pack cannot be stored durably, or if the run failed to read a temporarily unreachable pack.
    pub async fn store_packs(
        self: &Arc<Self>,
        owner: &Owner,
    ) -> Result<(Vec<BlobId>, Option<ReferenceGuard>), sessions::Error> {
        // The code saw an I/O error that a retry would not see, so the run is discarded and the caller may retry.
        if let Some(failure) = self.outage.get() {
            let reason = failure.message.as_str().into();
            return Err(sessions::Error::Unavailable { reason });
        }
        let unstored = self.unstored_ids();
        let named = locked(&self.inputs)
            .0
            .packs
            .union(&unstored)
            .copied()
            .collect();
        if unstored.is_empty() {
            return Ok((named, None));
        }
        let packs = futures::stream::iter(unstored).then(|id| self.unstored_pack(id));
        let packs = packs.map_err(|failure| sessions::Error::NotDurable {
            reason: failure.to_string().into(),
        });
        Ok((
            named,
            Some(Box::pin(self.all.store_packs(owner, packs.boxed())).await?),
        ))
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

/// Parsed JSON takes many times the memory of its text, and a reply that quotes a request must fit in a frame.
fn request_bytes_max(topic: Topic) -> usize {
    match topic {
        // These describe the installed packages and the lock file.
        Topic::Package | Topic::Prepared => 32 << 20,
        // The request is recorded with the run.
        Topic::Python => 16 << 10,
        _ => 1 << 20,
    }
}

fn request_of<T: DeserializeOwned>(question: &BlockingCall) -> Result<T, Failure> {
    serde_json::from_str(&question.request).map_err(|error| Failure::new("EINVAL", error))
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
