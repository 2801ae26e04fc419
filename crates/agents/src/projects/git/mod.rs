//! Gives a workspace its own copy of a project's git history. The node never runs git on a project.
//!
//! * `access`: the directories that may be read; `source`, `refs`, `objects`: what is read from them.
//! * `create`: a new workspace's repository; `initial`: that of a project without history.
//! * `conversion`: the rules for line endings.
//! * `warning`: why history is missing.

mod access;
mod conversion;
mod create;
mod initial;
mod objects;
mod refs;
mod source;
mod warning;

use std::io;
use std::sync::Arc;

use base::erased::boxed;
use common::caller::Owner;
use common::config::Config;
use runs::diff::{FileVersion, Listing};
use runs::files::{FileBatch, FileSource, StoredBatches};
use runs::workspace::ChangeKind;

pub(crate) use self::access::HistoryPolicy;
pub use self::refs::Refs;
use self::source::{ProjectHistory, SourceRepository};
use self::warning::HistoryProblem;
pub(crate) use self::warning::HistoryWarning;
use super::directory::{ProjectDirectory, is_plain_path};
use super::{ChangeSet, Error, Projects, Workspace, blocking};

/// Automatic repacking would store the whole history again.
const BASE_CONFIGURATION: &str = "[core]\n\trepositoryformatversion = 0\n\tbare = false\n\
    [user]\n\tname = agent\n\temail = agent@localhost\n\
    [gc]\n\tauto = 0\n[maintenance]\n\tauto = false\n[submodule]\n\tactive = .\n";
/// The project's refs at the start or the last refresh. The scripts in `agents/git/` read this file.
const SNAPSHOT: &str = ".git/mcp-v8/refs";
/// How often a copy is tried while the project's objects move.
const ATTEMPTS_MAX: usize = 3;

/// What a workspace receives of a project's history.
#[derive(Default)]
pub(crate) struct HistoryCopy {
    /// `None` if there is nothing to write.
    pub stored: Option<StoredBatches>,
    /// Whether the files come from the project's repository.
    pub has_history: bool,
    /// The prefixes of the working trees that already had a repository, and must now follow the project's refs.
    pub outdated: Vec<String>,
    pub warnings: Vec<HistoryWarning>,
    /// Identifies the project's history, unless reading it failed midway.
    fingerprint: Option<[u8; 32]>,
}

/// The paths in a workspace's diff, each followed by a NUL, as the script of a bundle reads them.
#[derive(Default)]
pub(crate) struct BundlePaths {
    pub changed: String,
    /// Those that had no CRLF at the start. Any CRLF in them is the agent's work.
    pub without_crlf: String,
}

/// The files to write, grouped by how often they change.
#[derive(Default)]
struct HistoryBatches {
    packs: FileBatch,
    loose: FileBatch,
    metadata: FileBatch,
}

impl HistoryBatches {
    fn add_objects(&mut self, repository: &mut SourceRepository, existing: &Listing) {
        for file in repository.objects.drain(..) {
            let path = format!("{}.git/objects/{}", repository.prefix, file.name);
            let batch = if file.name.starts_with("pack/") {
                &mut self.packs
            } else {
                &mut self.loose
            };
            if !existing.contains_key(&path) {
                batch.push((path, file.into_source()));
            }
        }
        // Git reports a submodule without a directory as deleted.
        for path in repository
            .submodules
            .drain(..)
            .filter(|path| !existing.contains_key(path))
        {
            self.metadata
                .push((path, FileSource::Change(ChangeKind::Directory)));
        }
    }

    fn add_metadata(&mut self, repository: SourceRepository, excludes: Vec<u8>) {
        let prefix = &repository.prefix;
        self.metadata.push((
            format!("{prefix}{SNAPSHOT}"),
            FileSource::bytes(repository.refs.snapshot()),
        ));
        let mut add = |name: &str, source: FileSource| {
            self.metadata.push((format!("{prefix}.git/{name}"), source))
        };
        for name in ["objects", "refs/heads", "refs/tags"] {
            add(name, FileSource::Change(ChangeKind::Directory));
        }
        for (name, text) in repository.refs.files() {
            add(&name, FileSource::bytes(text));
        }
        for (name, bytes) in repository.files {
            add(&name, FileSource::bytes(bytes));
        }
        if !repository.shallow.is_empty() {
            add("shallow", FileSource::bytes(repository.shallow));
        }
        add("info/exclude", FileSource::bytes(excludes));
    }
}

/// Finds what would keep an admin's agent from receiving a project's history. Blocks.
pub fn history_warnings(config: &Config, project: &str) -> Vec<HistoryWarning> {
    let policy = HistoryPolicy::new(config, None);
    match ProjectDirectory::open(&policy.projects, project) {
        Ok(project) => ProjectHistory::read(&project, &policy).warnings,
        Err(_) => Vec::new(),
    }
}

/// Returns the history with its fingerprint.
async fn read_history(
    project: &Arc<ProjectDirectory>,
    policy: &HistoryPolicy,
) -> (ProjectHistory, [u8; 32]) {
    let project = Arc::clone(project);
    let policy = policy.clone();
    blocking(move || {
        let history = ProjectHistory::read(&project, &policy);
        let fingerprint = history.fingerprint();
        (history, fingerprint)
    })
    .await
}

impl Projects {
    /// Lists the changes that a bundle must hold.
    #[boxed]
    pub(crate) async fn bundle_paths(
        &self,
        workspace: &Workspace,
        applied: &ChangeSet,
    ) -> Result<BundlePaths, Error> {
        let _permit = self.comparisons.acquire(&workspace.owner).await;
        let changes = self.compare(workspace, applied).await?.changed.changes;
        let list = move || {
            let has_crlf = |file: FileVersion| memchr::memmem::find(&file.bytes, b"\r\n").is_some();
            let mut paths = BundlePaths::default();
            for change in changes {
                let entry = change.path + "\0";
                paths.changed.push_str(&entry);
                if !change.before.is_some_and(has_crlf) {
                    paths.without_crlf.push_str(&entry);
                }
            }
            paths
        };
        Ok(blocking(list).await)
    }

    /// Returns the first of `directories` that is a repository of its own in the workspace's project.
    #[boxed]
    pub(crate) async fn find_nested_repository(
        &self,
        workspace: &Workspace,
        directories: Vec<String>,
    ) -> Result<Option<String>, Error> {
        let Some(project) = self.project_of(workspace).await? else {
            return Ok(None);
        };
        let is_repository = move |path: &String| {
            is_plain_path(path) && matches!(project.stat(&format!("{path}/.git")), Ok(Some(_)))
        };
        Ok(blocking(move || directories.into_iter().find(is_repository)).await)
    }

    /// Stores the history that a workspace lacks, if its repository came from the project.
    pub(super) async fn later_history(
        &self,
        owner: &Owner,
        project: &Arc<ProjectDirectory>,
        policy: &HistoryPolicy,
        existing: &Listing,
    ) -> Result<HistoryCopy, Error> {
        if existing.contains_key(SNAPSHOT) {
            self.store_history(owner, project, policy, existing, "")
                .await
        } else {
            Ok(HistoryCopy::default())
        }
    }

    #[boxed]
    async fn store_history(
        &self,
        owner: &Owner,
        project: &Arc<ProjectDirectory>,
        policy: &HistoryPolicy,
        existing: &Listing,
        patterns: &str,
    ) -> Result<HistoryCopy, Error> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let may_retry = attempts < ATTEMPTS_MAX;
            let (history, fingerprint) = read_history(project, policy).await;
            if may_retry && history.may_have_raced() {
                continue;
            }
            let mut copy = HistoryCopy {
                warnings: history.warnings,
                fingerprint: Some(fingerprint),
                ..HistoryCopy::default()
            };
            let mut batches = HistoryBatches::default();
            for mut repository in history.repositories {
                let prefix = repository.prefix.clone();
                if !existing.contains_key(&format!("{prefix}.git/HEAD"))
                    && !existing.contains_key(&format!("{prefix}.git"))
                {
                    let own_rules = if prefix.is_empty() { patterns } else { "" };
                    let excludes = [
                        &history.user_excludes[..],
                        &repository.excludes[..],
                        own_rules.as_bytes(),
                    ]
                    .join(&b'\n');
                    batches.add_objects(&mut repository, existing);
                    batches.add_metadata(repository, excludes);
                } else if let Some(known) = existing.get(&format!("{prefix}{SNAPSHOT}")) {
                    let snapshot = repository.refs.snapshot();
                    if known.bytes != snapshot.len() as u64
                        || self.files.contents(known).await? != snapshot.as_bytes()
                    {
                        batches.add_objects(&mut repository, existing);
                        batches.metadata.extend([
                            (
                                format!("{prefix}{SNAPSHOT}.new"),
                                FileSource::bytes(snapshot),
                            ),
                            (
                                format!("{prefix}.git/mcp-v8/shallow"),
                                FileSource::bytes(repository.shallow),
                            ),
                        ]);
                        copy.outdated.push(prefix);
                    }
                }
            }
            if batches.metadata.is_empty() {
                return Ok(copy);
            }
            match self
                .files
                .store_batches(owner, vec![batches.packs, batches.loose, batches.metadata])
                .await?
            {
                Ok(stored) => {
                    copy.stored = Some(stored);
                    copy.has_history = true;
                }
                Err(error) if may_retry && error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => {
                    copy.outdated.clear();
                    copy.fingerprint = None;
                    copy.warnings.push(HistoryWarning {
                        prefix: String::new(),
                        problem: error.into(),
                    });
                }
            }
            return Ok(copy);
        }
    }
}
