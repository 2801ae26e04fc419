//! Packs an agent's work as a git bundle.

use base::erased::boxed;
use common::caller::{Caller, Owner};
use runs::files::{self, Download, FileSource};

use super::WorkspaceRun;
use crate::record::{AgentSettings, decode};
use crate::{Agents, Error};

const ACTION: &str = "create a bundle";
/// The directory of the script's input and output.
const DIRECTORY: &str = ".git/mcp-v8/bundle";
const PATH_LIST_BYTES_MAX: u64 = 32 << 20;

fn refusal(reason: impl Into<String>) -> Error {
    Error::Workspace {
        action: ACTION,
        reason: reason.into(),
    }
}

impl Agents {
    /// Returns a git bundle whose `HEAD` has the agent's commits, and one more for its uncommitted changes. Unless
    /// `is_full` is set, the bundle omits the project's own commits. The workspace is unchanged.
    ///
    /// # Errors
    /// Fails if the agent is working or has no changes, the caller may not run commands, or a bundle cannot or must not
    /// hold the changes.
    #[boxed]
    pub async fn bundle(
        &self,
        caller: &Caller,
        id: &str,
        is_full: bool,
    ) -> Result<Download, Error> {
        let record = self.visible_record(caller, id).await?;
        let caller = caller.clone().for_owner(Owner::of_record(&record.owner));
        let settings: AgentSettings = decode(&record.id, "settings", &record.settings)?;
        if settings.project.is_none() {
            return Err(Error::NoProject);
        }
        if !record.task.is_empty() {
            return Err(Error::Running);
        }
        if !self.may_run_commands(&caller) {
            return Err(refusal(
                "git needs shell commands, which this server does not allow for the agent",
            ));
        }
        let workspace = self.workspace_of(&record).await?;
        let applied = self
            .apply_history(&record)
            .await?
            .unwrap_or_default()
            .applied;
        let paths = self.0.projects.bundle_paths(&workspace, &applied).await?;
        let files = &self.0.parts.files;
        let batch = vec![
            (
                format!("{DIRECTORY}/changed"),
                FileSource::bytes(paths.changed),
            ),
            (
                format!("{DIRECTORY}/without-crlf"),
                FileSource::bytes(paths.without_crlf),
            ),
        ];
        let (inputs, _references) = files
            .store_batches(&workspace.owner, vec![batch])
            .await?
            .map_err(files::Error::from)?;
        // With the agent's own time, a repeated request gives the same commit.
        let arguments = vec![
            is_full.to_string(),
            settings.title.replace('\0', " "),
            (record.changed_ms / 1000).to_string(),
        ];
        let run = WorkspaceRun {
            action: ACTION,
            inputs,
            script: Some((include_str!("bundle.sh"), arguments)),
        };
        let (heap, _) = self
            .derive_heap(&caller, &settings, workspace.head, run)
            .await?;

        let mut listing =
            Box::pin(files.listing_without(&workspace.owner, heap, &workspace.excluded.literals()))
                .await?;
        let mut output = |name: &str, bytes_max: u64| {
            let file = listing.remove(&format!("{DIRECTORY}/{name}"));
            file.filter(|file| file.bytes <= bytes_max)
                .ok_or_else(|| refusal("git's output is missing or too large"))
        };
        let touched = output("touched", PATH_LIST_BYTES_MAX)?;
        let directories = output("new-directories", PATH_LIST_BYTES_MAX)?;
        let bundle = output("bundle", u64::MAX)?;
        let touched = Box::pin(files.contents(&touched)).await?;
        let touched = String::from_utf8_lossy(&touched);
        if let Some(path) = touched
            .split_terminator('\0')
            .find(|path| workspace.excluded.contains(path))
        {
            return Err(refusal(format!(
                "a commit contains {path:?}, which is a dependency or a copied ignored file: ask the agent to remove it \
                 from its commits, or apply the files instead"
            )));
        }
        let directories = Box::pin(files.contents(&directories)).await?;
        let directories = String::from_utf8_lossy(&directories)
            .split_terminator('\0')
            .map(str::to_owned)
            .collect();
        if let Some(path) = self
            .0
            .projects
            .find_nested_repository(&workspace, directories)
            .await?
        {
            return Err(refusal(format!(
                "the changes include files of {path:?}, which is a separate repository or worktree in the project: \
                 ask the agent to leave them out, or apply the files instead"
            )));
        }
        let bytes = bundle.bytes;
        Ok(Box::pin(files.read(bundle, 0..bytes)).await?)
    }
}
