//! Copies a project into a workspace: what git would track, the installed dependencies, and selected ignored files.
//!
//! * `walk`: the project's files; `selection`, `plan`: which of them to copy; `batch`: their commits and packs.
//! * `excluded`: the copies that stay out of diffs; `report`: notes and warnings. See `../DESIGN.md`.

mod batch;
mod excluded;
mod plan;
mod report;
mod selection;
#[cfg(test)]
mod tests;
mod walk;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use commands::checkout::ENTRIES_MAX;
use common::caller::Caller;
use common::config::Config;
use common::error_code::{CallerError as _, ErrorCode};
use common::fair_semaphore::FairSemaphore;
use common::util::clock::now_ms;
use futures::{StreamExt as _, stream};
use lru::LruCache;
use runs::files;
use serde_json::json;
use sessions::{HeapId, Point};
use stored_data::blobs::ReferenceGuard;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use self::batch::{Batch, Fingerprint, PackedEntries};
pub(crate) use self::excluded::ExcludedPaths;
pub(super) use self::excluded::escape;
use self::plan::CopyPlan;
pub(super) use self::walk::tracked_paths;
use super::directory::ProjectDirectory;
use super::{Error, MOUNT, Projects, blocking};

/// Maximum number of concurrent copies. Each holds a listing and a few packs in memory.
const COPIES_MAX: usize = 4;
/// The number of threads that read and hash the files of one copy.
const READERS: usize = 3;
const CACHED_HEAPS_MAX: NonZeroUsize = NonZeroUsize::new(1024).expect("the number is not zero");

/// Makes the project's `locations` lead to the workspace for JavaScript, and names the project for commands. A link
/// under `/workspace` or `/mnt` would become one of the user's or the host's files.
const LINK_LOCATIONS: &str = r#"
  const fs = this.process.getBuiltinModule("node:fs");
  const link = (target, path) => {
    if (/^\/(workspace|mnt)(\/|$)/.test(path) || fs.lstatSync(path, { throwIfNoEntry: false })) return;
    fs.mkdirSync(path.slice(0, path.lastIndexOf("/") + 1), { recursive: true });
    fs.symlinkSync(target, path);
  };
  for (const location of locations) {
    link("/workspace", location);
    link(location, "/.project");
  }
"#;

/// The limits and patterns of one copy.
#[derive(Clone)]
struct CopySettings {
    project_bytes_max: u64,
    dependency_bytes_max: u64,
    /// Ignored files are copied only while the workspace stays within this size and `entries_max`.
    total_bytes_max: u64,
    entries_max: usize,
    patterns: Vec<String>,
}

/// The state that a node's copies share.
pub(super) struct Copies {
    defaults: CopySettings,
    patterns: BTreeMap<String, Vec<String>>,
    permits: FairSemaphore,
    /// The heaps that earlier copies committed. This does not protect them from garbage collection.
    heaps: Mutex<LruCache<Fingerprint, HeapId>>,
}

impl Copies {
    pub fn new(config: &Config) -> Self {
        let environments = config.agents.environments.iter();
        Self {
            // A quarter of the workspace stays free for the agent's work.
            defaults: CopySettings {
                project_bytes_max: config.agents.project_bytes_max(),
                dependency_bytes_max: config.agents.dependencies_mb << 20,
                total_bytes_max: (u64::from(config.run.workspace.workspace_mb) << 20) / 4 * 3,
                entries_max: ENTRIES_MAX / 4 * 3,
                patterns: Vec::new(),
            },
            patterns: environments
                .map(|(name, environment)| (name.clone(), environment.copy_ignored.clone()))
                .collect(),
            permits: FairSemaphore::new(COPIES_MAX),
            heaps: Mutex::new(LruCache::new(CACHED_HEAPS_MAX)),
        }
    }

    fn settings(&self, project: &str) -> CopySettings {
        CopySettings {
            patterns: self.patterns.get(project).cloned().unwrap_or_default(),
            ..self.defaults
        }
    }

    pub(super) fn heaps(&self) -> MutexGuard<'_, LruCache<Fingerprint, HeapId>> {
        self.heaps.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The result of a copy.
pub(crate) struct ProjectCopy {
    pub excluded: ExcludedPaths,
    /// The working trees of other repositories, except submodules.
    pub nested_repositories: Vec<String>,
    /// Sentences for the model.
    pub notes: Vec<String>,
    /// Sentences for the caller.
    pub warnings: Vec<String>,
}

/// What a copy of a project would lack.
#[derive(Clone, Debug)]
pub struct CopyPreview {
    /// The outermost ignored paths that `copy-ignored` does not select.
    pub left_out: Vec<String>,
    /// The warnings that creating an agent would return about the copy.
    pub warnings: Vec<String>,
}

/// Plans a copy without making it. This blocks.
///
/// # Errors
/// Fails if the project does not exist, cannot be read or is too large.
pub fn preview_copy(config: &Config, name: &str) -> Result<CopyPreview, Error> {
    let mut mounts = config.run.workspace.mounts.iter();
    let mount = mounts
        .find(|mount| mount.name == MOUNT)
        .ok_or(Error::NotConfigured)?;
    let settings = Copies::new(config).settings(name);
    let plan = CopyPlan::new(&ProjectDirectory::open(&mount.directory, name)?, &settings)?;
    Ok(CopyPreview {
        warnings: plan.warnings(&settings),
        left_out: plan.left_out,
    })
}

impl Projects {
    /// Copies a project into a new session.
    pub(crate) async fn copy_into(
        &self,
        caller: &Caller,
        name: &str,
        session: &str,
    ) -> Result<ProjectCopy, Error> {
        let _permit = self.copies.permits.acquire(&caller.owner).await;
        let project = Arc::new(self.open(name).await?);
        let settings = self.copies.settings(name);
        let info = Box::pin(self.files.sessions()?.info(caller, session)).await;
        let start = HeapId::to_record(info.map_err(files::Error::from)?.heap);
        let origin = format!("{:?} {name:?} {start:?}", caller.owner);
        let (mut plan, batches) = {
            let project = Arc::clone(&project);
            let settings = settings.clone();
            blocking(move || {
                let listed_ms = now_ms();
                let plan = CopyPlan::new(&project, &settings)?;
                let batches = batch::batches(&plan, &origin, listed_ms);
                Ok::<_, Error>((plan, batches))
            })
            .await?
        };

        let reused = Box::pin(self.reuse_batches(caller, session, &batches)).await?;
        let mut is_complete = true;
        for (index, batch) in batches.into_iter().enumerate().skip(reused) {
            let mut code = json!(format!("copy the project {name} into /workspace")).to_string();
            if index == 0 {
                code = format!(
                    "{code};\n{{\n  const locations = {};{LINK_LOCATIONS}}}",
                    json!(plan.locations)
                );
            }
            let fingerprint = batch.fingerprint;
            let (packed, _references) = Box::pin(self.store_batch(caller, &project, batch)).await?;
            plan.unreadable.extend(packed.unreadable);
            is_complete &= !packed.is_incomplete;
            let heap = Box::pin(
                self.files
                    .commit_inputs(caller, session, code, packed.inputs),
            )
            .await?;
            if is_complete && let Some((fingerprint, heap)) = fingerprint.zip(heap) {
                self.copies.heaps().put(fingerprint, heap);
            }
        }
        Ok(ProjectCopy {
            notes: plan.notes(),
            warnings: plan.warnings(&settings),
            excluded: plan.excluded,
            nested_repositories: plan.nested_repositories,
        })
    }

    /// Moves the session to the last heap that an earlier copy shares with this one. Returns how many batches it holds.
    async fn reuse_batches(
        &self,
        caller: &Caller,
        session: &str,
        batches: &[Batch],
    ) -> Result<usize, files::Error> {
        for (index, batch) in batches.iter().enumerate().rev() {
            let cached = batch
                .fingerprint
                .and_then(|key| self.copies.heaps().get(&key).copied());
            let Some(heap) = cached else { continue };
            match self
                .files
                .sessions()?
                .reset(caller, session, Point::Heap(heap), None)
                .await
            {
                Ok(_) => return Ok(index + 1),
                // The agents that used the heap have been deleted.
                Err(error) if error.code() == ErrorCode::HeapNotFound => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(0)
    }

    /// Stores a batch's contents durably. The guard protects them until they are committed.
    async fn store_batch(
        &self,
        caller: &Caller,
        project: &Arc<ProjectDirectory>,
        batch: Batch,
    ) -> Result<(PackedEntries, ReferenceGuard), Error> {
        let (sender, receiver) = mpsc::channel(1);
        let is_environment = batch.is_environment;
        let encoding = self.files.workspaces().pack_encoding();
        let project = Arc::clone(project);
        let groups = stream::iter(batch.groups).map(move |group| {
            let project = Arc::clone(&project);
            let sender = sender.clone();
            blocking(move || batch::pack_group(&project, group, is_environment, encoding, &sender))
        });
        let mut groups = groups.buffered(READERS).boxed();
        let read = async move {
            let mut packed = PackedEntries::default();
            while let Some(group) = groups.next().await {
                packed.append(group?);
            }
            Ok::<_, Error>(packed)
        };
        let store = self
            .files
            .workspaces()
            .store_packs(&caller.owner, ReceiverStream::new(receiver).map(Ok).boxed());
        let (packed, stored) = tokio::join!(read, Box::pin(store));
        // A failed store also ends the readers, so its error comes first.
        let references = stored.map_err(files::Error::from)?;
        Ok((packed?, references))
    }
}
