//! What one run asks for, and what it is told. Engines of other versions read these forms: names stay as they are.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures::{FutureExt as _, StreamExt as _, stream};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Packages;
use super::catalog::Need;
use super::error::Error;
use super::graph::{self, Member, PACKAGES_MAX, Present};
use super::integrity::contradict;
use super::registry::{AT_ONCE, Registry};
use super::unpack::Unpacked;
use super::wanted::{Id, Wanted};
use crate::service::workspace::Workspace;

/// Of each list in a question so much is looked at.
const PRESENT_MAX: usize = 10 * PACKAGES_MAX;
/// Of the names that are allowed so many are told.
const TOLD_MAX: usize = 20;

/// A worker's question. The lists are those of `graph::Present`.
#[derive(Deserialize)]
pub struct Asked {
    name: String,
    range: String,
    installed: Vec<String>,
    shared: Vec<String>,
    declared: BTreeMap<String, String>,
    #[serde(default)]
    locked: BTreeMap<String, String>,
}

/// What one run has installed.
#[derive(Default)]
pub struct Installs(Mutex<Used>);

#[derive(Default)]
struct Used {
    /// How often each question came: one that has failed may be asked again.
    asked: HashMap<String, usize>,
    packages: usize,
    bytes: u64,
}

impl Installs {
    /// Answers a question. A run that is repeated hears what it heard first, and no registry is asked for it.
    pub async fn answer(
        &self,
        packages: &Packages,
        workspace: &Workspace,
        asked: Asked,
        is_repeated: bool,
    ) -> Value {
        if packages.registry.is_none() && !is_repeated {
            return refusal(&Error::Off);
        }
        let Some(key) = self.key(&asked) else {
            return refusal(&Error::Many { max: PACKAGES_MAX });
        };
        let Some(registry) = packages.registry.as_ref().filter(|_| !is_repeated) else {
            return workspace
                .noted(&key)
                .unwrap_or_else(|| refusal(&Error::Off));
        };
        let installed = self.install(registry, workspace, asked).boxed().await;
        let reply = installed.unwrap_or_else(|error| refusal(&error));
        workspace.note(key, reply.clone());
        reply
    }

    /// What the answer is noted under; none when the run has asked too often.
    fn key(&self, Asked { name, range, .. }: &Asked) -> Option<String> {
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
        asked: Asked,
    ) -> Result<Value, Error> {
        let config = &registry.config;
        let wanted = Wanted::parse(&asked.name, &asked.range)?;
        if !config.allows(&wanted.name) {
            let allowed = match config.allowed.len() {
                ..=TOLD_MAX => config.allowed.join(", "),
                _ => format!("{} and others", config.allowed[..TOLD_MAX].join(", ")),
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
        let locked = asked.locked.into_iter().take(PRESENT_MAX);
        let locked = locked.filter_map(|(id, integrity)| Some((Id::parse(&id)?, integrity)));
        let present = Present {
            locked: locked.collect(),
            installed: ids(&asked.installed),
            shared: ids(&asked.shared),
            declared: asked.declared,
        };
        let (root, members) = graph::resolve(registry, &wanted, &present).await?;
        let count = self.used().packages + members.len();
        if count > PACKAGES_MAX {
            return Err(Error::Many { max: PACKAGES_MAX });
        }
        let fetches = members
            .iter()
            .map(|(id, member)| registry.files(id, &member.release.dist).boxed());
        let fetches: Vec<_> = fetches.collect();
        let mut fetched = stream::iter(fetches)
            .buffered(AT_ONCE)
            .zip(stream::iter(&members))
            .boxed();
        let mut bytes = self.used().bytes;
        let (mut told, mut all) = (Vec::new(), Vec::new());
        while let Some((files, (id, member))) = fetched.next().await {
            let (files, integrity) = files?;
            bytes += files.bytes;
            if bytes > config.bytes_max {
                return Err(Error::Large {
                    package: id.to_string(),
                    mb: config.bytes_max >> 20,
                });
            }
            if let Some(locked) = present
                .locked
                .get(id)
                .filter(|it| contradict(it, &integrity))
            {
                return Err(Error::Locked {
                    package: id.to_string(),
                    expected: format!("{locked:.200}"),
                });
            }
            told.push(entry(id, member, &files, &integrity));
            all.push((id, files, integrity));
        }
        // Only when all is there: of an import that fails nothing is kept.
        for (id, files, integrity) in all {
            files.packs.iter().for_each(|it| workspace.lend(it.clone()));
            registry.share(id, &files, &integrity);
        }
        let mut used = self.used();
        (used.packages, used.bytes) = (count, bytes);
        Ok(json!({"id": root.to_string(), "packages": told}))
    }

    fn used(&self) -> MutexGuard<'_, Used> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An entry of the lock: `Installed` of the worker's `modules/installed.js`.
fn entry(id: &Id, member: &Member, files: &Unpacked, integrity: &str) -> Value {
    let needs = member.dependencies.iter();
    let dependencies: BTreeMap<_, _> = needs
        .clone()
        .map(|(name, (id, _))| (name, id.to_string()))
        .collect();
    let peers: Vec<_> = needs
        .filter_map(|(name, (_, need))| (*need == Need::Peer).then_some(name))
        .collect();
    let packs: Vec<_> = files
        .packs
        .iter()
        .map(|pack| (pack.id(), pack.contents_bytes()))
        .collect();
    json!({
        "id": id.to_string(), "integrity": integrity, "dependencies": dependencies, "peers": peers,
        "native": member.native, "packs": packs, "index_end": files.index_end, "code_end": files.code_end,
    })
}

fn refusal(error: &Error) -> Value {
    // A registry has a say in some of it.
    json!({"error": {"code": error.code(), "message": format!("{:.2000}", error.to_string())}})
}
