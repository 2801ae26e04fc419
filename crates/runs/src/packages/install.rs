//! Handles one run's install requests. Engines of other versions use the same JSON, so field names must not change.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use base::erased::spawn_blocking;
use common::caller::Owner;
use futures::{FutureExt as _, StreamExt as _, stream};
use serde::Deserialize;
use serde_json::{Value, json};

use super::catalog::DependencyKind;
use super::error::Error;
use super::graph::{self, Import, Member, PACKAGES_MAX, Resolution, SessionPackageSet};
use super::lockfile::Lockfile;
use super::project::{Project, ProjectFiles};
use super::registry::{RUN_DOWNLOADS_MAX, Registry, VerifiedPackage};
use super::requirement::{Id, Requirement, Versions};
use super::{PackageFiles, Packages};
use crate::workspace::{PackSpool, Workspace};

/// Maximum number of entries read from each list in a request.
const PRESENT_MAX: usize = 10 * PACKAGES_MAX;

/// A worker's install request. The lists correspond to the fields of `graph::SessionPackageSet`.
#[derive(Deserialize)]
pub struct InstallRequest {
    name: String,
    range: String,
    installed: Vec<String>,
    shared: Vec<String>,
    declared: BTreeMap<String, String>,
    #[serde(default)]
    locked: BTreeMap<String, String>,
    /// `name@version` by its path in the lock file. Engines before 0.3.0 send neither this nor `importer`.
    #[serde(default)]
    lock_paths: BTreeMap<String, String>,
    /// The absolute path of the importing file.
    #[serde(default)]
    importer: String,
    /// The remaining fields are new in 0.8.0. This is the name in the importer's package.json.
    importer_name: Option<String>,
    /// The directory of `project`, which the paths of its lock file start from.
    project_directory: Option<String>,
    #[serde(default)]
    project: ProjectFiles,
    resolutions: Option<BTreeMap<String, Resolution>>,
    /// Whether the range is from an `npm:` specifier, which no override changes.
    #[serde(default)]
    is_explicit: bool,
    /// The id that the same import got before the project changed.
    earlier: Option<String>,
    /// The version of the workspace's member that has this name. If the range admits it, the reply has no id.
    member_version: Option<String>,
}

/// The parts of a request that a [`Project`] is parsed from: its files, and the hashes and paths of npm's lock file.
type ProjectSource = (
    ProjectFiles,
    BTreeMap<String, String>,
    BTreeMap<String, String>,
);

/// Tracks the packages that one run has installed.
pub struct Installs {
    owner: Owner,
    usage: Mutex<InstallUsage>,
}

#[derive(Default)]
struct InstallUsage {
    /// How often each request was made, because a failed request may be repeated.
    asked: HashMap<String, usize>,
    /// While the run holds these, other runs share them, even if the cache has no room.
    packages: Vec<Arc<PackageFiles>>,
    bytes: u64,
    /// The project of the last request, which is usually that of the next.
    project: Option<(ProjectSource, Arc<Project>)>,
}

impl Installs {
    pub fn new(owner: Owner) -> Self {
        Self {
            owner,
            usage: Mutex::default(),
        }
    }

    pub fn owner(&self) -> &Owner {
        &self.owner
    }

    /// Answers an install request. A replayed run gets the journaled answer, without contacting a registry.
    pub async fn answer(
        &self,
        packages: &Packages,
        workspace: &Workspace,
        request: InstallRequest,
        is_repeated: bool,
    ) -> Value {
        if packages.registry.is_none() && !is_repeated {
            return refusal(&Error::Off);
        }
        let Some(key) = self.key(&request) else {
            return refusal(&Error::Many { max: PACKAGES_MAX });
        };
        let Some(registry) = packages.registry.as_ref().filter(|_| !is_repeated) else {
            return workspace
                .recorded_response(&key)
                .unwrap_or_else(|| refusal(&Error::Off));
        };
        let installed = self.install(registry, workspace, request).boxed().await;
        let reply = installed.unwrap_or_else(|error| refusal(&error));
        workspace.record_response(key, reply.clone());
        reply
    }

    /// Returns the journal key for a request's answer, or `None` if the run has made too many requests.
    fn key(&self, InstallRequest { name, range, .. }: &InstallRequest) -> Option<String> {
        let asked = &mut self.used().asked;
        (asked.values().sum::<usize>() < PACKAGES_MAX).then(|| {
            let what = format!("{name:.256}@{range:.256}");
            let count = asked.entry(what.clone()).or_default();
            *count += 1;
            format!("package {count} {what}")
        })
    }

    async fn install(
        &self,
        registry: &Registry,
        workspace: &Workspace,
        request: InstallRequest,
    ) -> Result<Value, Error> {
        let source = (request.project, request.locked, request.lock_paths);
        let project = self.project(source).await?;
        let scope = project.scope_of(request.importer_name.as_deref());
        let declared = (request.name.as_str(), request.range.as_str());
        let overridden = match request.is_explicit {
            true => None,
            false => project.requirement(&scope, declared, false)?,
        };
        let wanted = overridden.map_or_else(|| Requirement::parse(declared.0, declared.1), Ok)?;
        let member = request
            .member_version
            .and_then(|version| Id::parse(&format!("{}@{version}", request.name)));
        if member.is_some_and(|member| wanted.admits(&member)) {
            return Ok(json!({"packages": []}));
        }
        registry.check_allowed(&wanted.name)?;
        let ids = |texts: &[String]| {
            texts
                .iter()
                .take(PRESENT_MAX)
                .filter_map(|it| Id::parse(it))
                .collect()
        };
        let present = SessionPackageSet {
            project,
            resolutions: request.resolutions,
            installed: ids(&request.installed),
            shared: ids(&request.shared),
            declared: request.declared,
        };
        let lockfile = &present.project.lockfile;
        // The lock file pins a tag that package.json declares, but not a tag in an `npm:` specifier.
        let is_lockable = !matches!(wanted.versions, Versions::Tag)
            || present.declared.get(&request.name) == Some(&request.range);
        let root = request.project_directory.as_deref().unwrap_or("/workspace");
        let importer = request.importer.strip_prefix(&format!("{root}/"));
        let importer = importer.unwrap_or_default();
        let directory = importer
            .rsplit_once('/')
            .map_or("", |(directory, _)| directory);
        let pinned = lockfile
            .nearest(Some(directory), &request.name, &wanted)
            .filter(|_| is_lockable);
        let import = Import {
            declared,
            pinned: pinned.unwrap_or_else(|| lockfile.highest(wanted)),
            scope,
            earlier: request.earlier.as_deref().and_then(Id::parse),
        };
        let (root, members) = graph::resolve(registry, &self.owner, import, &present).await?;
        if self.used().packages.len() + members.len() > PACKAGES_MAX {
            return Err(Error::Many { max: PACKAGES_MAX });
        }
        let (archives, unavailable) = self
            .download(registry, &members, lockfile, workspace.spool())
            .await?;
        let members = graph::prune(&root, members, unavailable)?;
        // Record packages only after all downloads succeed, so that a failed import leaves nothing behind.
        let (mut told, mut bytes) = (Vec::new(), 0);
        for (id, archive) in &archives {
            let Some(member) = members.get(id) else {
                continue;
            };
            archive
                .files
                .packs
                .iter()
                .for_each(|it| workspace.supply_pack(it.clone()));
            registry.share(archive);
            self.used().packages.push(Arc::clone(&archive.files));
            bytes += archive.files.bytes;
            told.push(entry(id, member, archive));
        }
        self.used().bytes += bytes;
        Ok(json!({"id": root.to_string(), "packages": told}))
    }

    async fn project(&self, source: ProjectSource) -> Result<Arc<Project>, Error> {
        if source == ProjectSource::default() {
            return Ok(Arc::default());
        }
        let last = self.used().project.take();
        let (source, project) = match last.filter(|(last, _)| *last == source) {
            Some(last) => last,
            None => {
                let parsed = spawn_blocking(move || {
                    let (files, hashes, paths) = &source;
                    let npm_lock = Lockfile::new(hashes.clone(), paths.clone());
                    let project = Project::parse(files, npm_lock);
                    project.map(|project| (source, Arc::new(project)))
                });
                parsed.await.map_err(|_| Error::Stopping)??
            }
        };
        self.used().project = Some((source, Arc::clone(&project)));
        Ok(project)
    }

    /// Fetches the archives of all members. The second map has those that are missing or blocked, which fail the import
    /// only if they are not optional.
    async fn download(
        &self,
        registry: &Registry,
        members: &BTreeMap<Id, Member>,
        lockfile: &Lockfile,
        spool: &PackSpool,
    ) -> Result<(BTreeMap<Id, VerifiedPackage>, BTreeMap<Id, Error>), Error> {
        let fetches = members.iter().map(|(id, member)| {
            registry
                .files(
                    &self.owner,
                    id,
                    &member.release.dist,
                    lockfile.integrity(id),
                    spool,
                )
                .boxed()
        });
        let fetches: Vec<_> = fetches.collect();
        let mut fetched = stream::iter(fetches)
            .buffered(RUN_DOWNLOADS_MAX)
            .zip(stream::iter(members))
            .boxed();
        let bytes_max = registry.config.bytes_max;
        let mut bytes = self.used().bytes;
        let (mut archives, mut unavailable) = (BTreeMap::new(), BTreeMap::new());
        while let Some((archive, (id, _))) = fetched.next().await {
            match archive {
                Ok(archive) => {
                    bytes += archive.files.bytes;
                    archives.insert(id.clone(), archive);
                }
                Err(error) if error.is_absence() => {
                    unavailable.insert(id.clone(), error);
                }
                Err(error) => return Err(error),
            }
            if bytes > bytes_max {
                return Err(Error::Large {
                    package: id.to_string(),
                    mb: bytes_max >> 20,
                });
            }
        }
        Ok((archives, unavailable))
    }

    fn used(&self) -> MutexGuard<'_, InstallUsage> {
        self.usage.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Builds an entry of the package lock, matching `Installed` in the worker's `modules/installed.js`.
fn entry(
    id: &Id,
    member: &Member,
    VerifiedPackage {
        files, integrity, ..
    }: &VerifiedPackage,
) -> Value {
    let needs = member.dependencies.iter();
    let dependencies: BTreeMap<_, _> = needs
        .clone()
        .map(|(name, (id, _))| (name, id.to_string()))
        .collect();
    let peers: Vec<_> = needs
        .filter_map(|(name, (_, need))| (*need == DependencyKind::Peer).then_some(name))
        .collect();
    let declared = member.release.needs().into_iter();
    let ranges: BTreeMap<_, _> = declared.map(|(name, (range, _))| (name, range)).collect();
    let packs: Vec<_> = files
        .packs
        .iter()
        .map(|pack| (pack.id, pack.contents_bytes))
        .collect();
    json!({
        "id": id.to_string(), "integrity": integrity, "dependencies": dependencies, "peers": peers, "ranges": ranges,
        "native": member.native, "packs": packs, "index_end": files.index_end, "code_end": files.code_end,
    })
}

fn refusal(error: &Error) -> Value {
    // Truncate the message, because a registry controls part of it.
    let message = format!("{:.2000}", error.to_string());
    let mut fields = json!({"code": error.code(), "message": message});
    if let Error::NotAllowed { name, .. } = error {
        fields["package"] = name.as_str().into();
    }
    json!({"error": fields})
}
