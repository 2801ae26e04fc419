//! Commits the repository of a new workspace, or reuses the heap of an identical one.

use std::sync::Arc;

use base::erased::boxed;
use common::caller::{Caller, Owner};
use common::error_code::{CallerError as _, ErrorCode};
use runs::diff::Listing;
use runs::files::{self, FileBatch, FileSource, StoredBatches};
use runs::workspace::{Change, ChangeKind};
use sessions::{HeapId, Point};
use sha2::{Digest as _, Sha256};

use super::{HistoryCopy, HistoryPolicy, initial, read_history};
use crate::projects::copy::{ProjectCopy, escape, tracked_paths};
use crate::projects::directory::{ProjectDirectory, is_git_path, parents};
use crate::projects::{Error, Projects, blocking};

/// Adds rules for the files of a template, with one for a whole directory that the project lacks. Blocks.
fn ignore_rules(
    project: &ProjectDirectory,
    template: &Listing,
    mut patterns: Vec<String>,
) -> String {
    for path in template.keys().filter(|path| !is_git_path(path)) {
        let absent = parents(path)
            .chain([path.as_str()])
            .find(|path| matches!(project.stat(path), Ok(None)));
        patterns.extend(absent.map(|path| escape(&format!("/{path}"))));
    }
    patterns.dedup();
    patterns.join("\n") + "\n"
}

impl Projects {
    /// Adds a repository to a session that holds a project's files. Git will ignore the excluded paths and the template's
    /// files.
    #[boxed]
    pub(crate) async fn copy_history(
        &self,
        caller: &Caller,
        project: &str,
        session: &str,
        policy: &HistoryPolicy,
        template: Option<HeapId>,
        project_copy: &ProjectCopy,
    ) -> Result<HistoryCopy, Error> {
        let patterns = project_copy.excluded.patterns();
        // The copy of a nested repository has no `.git`, so `git add` would take its files for the project's.
        let nested_rules: String = project_copy
            .nested_repositories
            .iter()
            .map(|path| escape(&format!("/{path}/")) + "\n")
            .collect();
        let project = Arc::new(self.open(project).await?);
        let sessions = self.files.sessions()?;
        let parent = Box::pin(sessions.info(caller, session))
            .await
            .map_err(files::Error::from)?
            .heap;
        let origin = format!(
            "git {:?} {:?} {patterns:?} {nested_rules:?}",
            caller.owner,
            HeapId::to_record(parent)
        );
        let cache_key = |fingerprint: [u8; 32]| -> [u8; 32] {
            Sha256::new()
                .chain_update(&origin)
                .chain_update(fingerprint)
                .finalize()
                .into()
        };
        let (history, fingerprint) = read_history(&project, policy).await;
        let cached = self.copies.heaps().get(&cache_key(fingerprint)).copied();
        if let Some(heap) = cached {
            match sessions
                .reset(caller, session, Point::Heap(heap), None)
                .await
            {
                Ok(_) => {
                    let has_history = !history.repositories.is_empty();
                    return Ok(HistoryCopy {
                        has_history,
                        warnings: history.warnings,
                        ..HistoryCopy::default()
                    });
                }
                Err(error) if error.code() == ErrorCode::HeapNotFound => {}
                Err(error) => return Err(files::Error::from(error).into()),
            }
        }

        let template = Box::pin(self.files.listing(&caller.owner, template)).await?;
        let has_repository = template.contains_key(".git/HEAD");
        let opened = Arc::clone(&project);
        let rules = blocking(move || ignore_rules(&opened, &template, patterns)).await;
        let mut copy = self
            .store_history(
                &caller.owner,
                &project,
                policy,
                &Listing::new(),
                &(nested_rules + &rules),
            )
            .await?;
        let (mut inputs, _references) = match copy.stored.take() {
            Some(stored) => stored,
            None => {
                self.store_initial(
                    &caller.owner,
                    project,
                    [history.user_excludes, rules.into_bytes()].join(&b'\n'),
                )
                .await?
            }
        };
        if has_repository {
            let path = ".git".parse().expect("the name is a valid path");
            inputs.changes.insert(
                0,
                Change {
                    path,
                    kind: ChangeKind::Remove,
                },
            );
        }
        let code = r#""create the git repository""#.to_owned();
        let heap = Box::pin(self.files.commit_inputs(caller, session, code, inputs)).await?;
        if let Some((fingerprint, heap)) = copy.fingerprint.zip(heap) {
            self.copies.heaps().put(cache_key(fingerprint), heap);
        }
        Ok(copy)
    }

    async fn store_initial(
        &self,
        owner: &Owner,
        project: Arc<ProjectDirectory>,
        excludes: Vec<u8>,
    ) -> Result<StoredBatches, Error> {
        let _permit = self.comparisons.acquire(owner).await;
        let bytes_max = self.bytes_max;
        let mut batch = blocking(move || -> Result<FileBatch, Error> {
            let mut paths = tracked_paths(&project, bytes_max)?;
            paths.sort();
            initial::repository(&project, &paths, bytes_max).map_err(|error| Error::io(".", error))
        })
        .await?;
        batch.push((".git/info/exclude".to_owned(), FileSource::bytes(excludes)));
        self.files
            .store_batches(owner, vec![batch])
            .await?
            .map_err(|error| Error::io(".git", error))
    }
}
