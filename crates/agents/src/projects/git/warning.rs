//! Why a workspace lacks some of its project's history.

use std::path::PathBuf;
use std::{fmt, io};

#[derive(Debug, thiserror::Error)]
pub(super) enum HistoryProblem {
    #[error("it is stored in {}, which `git-directories` in [agents] does not allow", path.display())]
    Outside {
        path: PathBuf,
        allowed: Vec<PathBuf>,
    },
    #[error("it is stored in another project, which [agents.readers] does not let you read")]
    Restricted,
    #[error(
        "{size_mb} MiB exceed `history-mb` in [agents]: raise that limit, or use a shallow clone"
    )]
    TooLarge { size_mb: u64 },
    #[error("it has too many loose objects: run `git gc` in the project")]
    TooManyFiles,
    #[error(
        "the reftable format is not supported: run `git refs migrate --ref-format=files` in the project"
    )]
    Reftable,
    #[error("the repository is bare: use one of its worktrees as the project")]
    Bare,
    #[error(transparent)]
    Unreadable(#[from] io::Error),
    #[error("it is a partial clone, and the workspace cannot fetch the missing objects")]
    PartialClone,
    #[error(
        "filters such as Git LFS do not run in the workspace, so their files cannot be checked out or bundled"
    )]
    Filters,
    #[error("branches and tags whose names are not UTF-8 are left out: rename them in the project")]
    RefNames,
}

/// A repository of a project that a workspace does not receive in full.
#[derive(Debug)]
pub struct HistoryWarning {
    pub(super) prefix: String,
    pub(super) problem: HistoryProblem,
}

impl HistoryWarning {
    fn is_copied(&self) -> bool {
        matches!(
            self.problem,
            HistoryProblem::PartialClone | HistoryProblem::Filters | HistoryProblem::RefNames
        )
    }

    /// A stable name for the kind of problem.
    pub fn code(&self) -> &'static str {
        if self.is_copied() {
            "git_history_limited"
        } else {
            "git_history_missing"
        }
    }

    /// The settings that fix the problem, as TOML.
    pub fn configuration(&self) -> Option<String> {
        match &self.problem {
            HistoryProblem::Outside { path, allowed } => {
                // A linked worktree also needs the git directory that contains its own.
                let worktrees = path
                    .ancestors()
                    .find(|parent| parent.ends_with("worktrees"));
                let common = worktrees
                    .and_then(|parent| parent.parent())
                    .filter(|parent| parent.join("HEAD").exists());
                let paths = allowed
                    .iter()
                    .map(PathBuf::as_path)
                    .chain([common.unwrap_or(path)]);
                let list: serde_json::Value = paths.map(|path| path.to_string_lossy()).collect();
                Some(format!("[agents]\ngit-directories = {list}\n"))
            }
            HistoryProblem::TooLarge { size_mb } if *size_mb < 16_384 => Some(format!(
                "[agents]\nhistory-mb = {}\n",
                (size_mb + 1).next_multiple_of(256)
            )),
            _ => None,
        }
    }
}

impl fmt::Display for HistoryWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.prefix.strip_suffix('/') {
            Some(path) => write!(f, "the git history of the submodule {path:?}")?,
            None => f.write_str("the project's git history")?,
        }
        let state = if self.is_copied() {
            "limited"
        } else {
            "not copied"
        };
        write!(f, " is {state}: {}", self.problem)
    }
}
