//! Handles one run's install requests. Engines of other versions use the same JSON, so field names must not change.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use common::caller::Owner;
use futures::{FutureExt as _, StreamExt as _, stream};
use serde::Deserialize;
use serde_json::{Value, json};

use super::catalog::DependencyKind;
use super::error::Error;
use super::graph::{self, Member, PACKAGES_MAX, SessionPackageSet};
use super::lockfile::Lockfile;
use super::registry::{RUN_DOWNLOADS_MAX, Registry, VerifiedPackage};
use super::requirement::{Id, Requirement, Versions};
use super::{PackageFiles, Packages};
use crate::workspace::{PackSpool, Workspace};

/// Maximum number of entries read from each list in a request.
const PRESENT_MAX: usize = 10 * PACKAGES_MAX;
/// Maximum number of allowed package names listed in an error message.
const LISTED_NAMES_MAX: usize = 20;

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
}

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
}

impl Installs {
    pub fn new(owner: Owner) -> Self {
        Self {
            owner,
            usage: Mutex::default(),
        }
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
        let config = &registry.config;
        let wanted = Requirement::parse(&request.name, &request.range)?;
        if !config.allows(&wanted.name) {
            let allowed = match config.allowed.len() {
                ..=LISTED_NAMES_MAX => config.allowed.join(", "),
                _ => format!(
                    "{} and others",
                    config.allowed[..LISTED_NAMES_MAX].join(", ")
                ),
            };
            return Err(Error::NotAllowed {
                name: wanted.name,
                allowed,
            });
        }
        let ids = |texts: &[String]| {
            texts
                .iter()
                .take(PRESENT_MAX)
                .filter_map(|it| Id::parse(it))
                .collect()
        };
        let present = SessionPackageSet {
            lockfile: Lockfile::new(request.locked, request.lock_paths),
            installed: ids(&request.installed),
            shared: ids(&request.shared),
            declared: request.declared,
        };
        let lockfile = &present.lockfile;
        // The lock file pins a tag that package.json declares, but not a tag in an `npm:` specifier.
        let is_lockable = !matches!(wanted.versions, Versions::Tag)
            || present.declared.get(&request.name) == Some(&request.range);
        let importer = request
            .importer
            .strip_prefix("/workspace/")
            .unwrap_or_default();
        let directory = importer
            .rsplit_once('/')
            .map_or("", |(directory, _)| directory);
        let pinned = lockfile
            .nearest(directory, &request.name, &wanted)
            .filter(|_| is_lockable);
        let pinned = pinned.unwrap_or_else(|| lockfile.highest(wanted));
        let (root, members) = graph::resolve(registry, &self.owner, pinned, &present).await?;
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
    let packs: Vec<_> = files
        .packs
        .iter()
        .map(|pack| (pack.id, pack.contents_bytes))
        .collect();
    json!({
        "id": id.to_string(), "integrity": integrity, "dependencies": dependencies, "peers": peers,
        "native": member.native, "packs": packs, "index_end": files.index_end, "code_end": files.code_end,
    })
}

fn refusal(error: &Error) -> Value {
    // Truncate the message, because a registry controls part of it.
    json!({"error": {"code": error.code(), "message": format!("{:.2000}", error.to_string())}})
}
