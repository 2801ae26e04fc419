//! The `[agents]` table: who may start agents and read or change projects, and the limits of budgets.

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;

use super::{Error, Settings, WebhookSecret};
use crate::caller::{Caller, Owner, Role};

/// In a list of owners, stands for all of them.
pub(super) const ALL_OWNERS: &str = "*";

/// The settings of coding agents, as written in the `[agents]` table.
#[derive(Clone, Debug, PartialEq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct AgentsConfig {
    /// The owners that may start agents, in addition to admins.
    pub owners: Vec<String>,
    /// For each project, the owners that may apply changes to it, in addition to admins.
    pub projects: BTreeMap<String, Vec<String>>,
    /// For each restricted project, the owners that may read it. The key `*` covers the projects without an entry.
    pub readers: BTreeMap<String, Vec<String>>,
    /// Maximum size of the files that are copied from a project, in MiB.
    pub project_mb: u64,
    /// Maximum size of the installed dependencies that are copied from a project, in MiB. Larger ones are linked.
    pub dependencies_mb: u64,
    /// For each project, how its workspaces are prepared.
    pub environments: BTreeMap<String, ProjectEnvironment>,
    /// Maximum size of the git history that is copied from a project, in MiB. With 0, none is copied.
    pub history_mb: u64,
    /// Directories outside the projects directory from which worktrees and alternates may take their git history.
    pub git_directories: Vec<PathBuf>,
    /// The default number of model calls per message.
    pub budget_turns: u64,
    /// The default number of tokens per message.
    pub budget_tokens: u64,
    /// The default cost per message, for models that have prices.
    pub budget_usd: Option<f64>,
    /// The cap on model calls per message.
    pub budget_turns_max: Option<u64>,
    /// The cap on tokens per message.
    pub budget_tokens_max: Option<u64>,
    /// The cap on the cost per message. With it, only models that have prices can be used.
    pub budget_usd_max: Option<f64>,
    /// Maximum number of agents whose loops run on this node at once. Further agents wait.
    pub running_max: u32,
    /// The URL that is notified when an agent stops or needs a person.
    pub webhook: Option<String>,
    /// Signs the events of `webhook`: a `whsec_` secret, or a table with its `env` or `file`.
    pub webhook_secret: Option<WebhookSecret>,
}

/// How the workspaces of one project are prepared, as written in an `[agents.environments.NAME]` table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct ProjectEnvironment {
    /// A bash script that runs in each new workspace before the agent starts.
    pub setup: Option<String>,
    /// The time limit of `setup`, up to `timeout-secs-max` of `[commands]`. Default: 600.
    pub setup_timeout_secs: Option<u64>,
    /// The ignored files to copy, as patterns in the syntax of `.gitignore`. They never enter a diff or a bundle.
    pub copy_ignored: Vec<String>,
}

/// Whether a pattern of `copy-ignored` can match a path in a project.
fn is_project_pattern(pattern: &str) -> bool {
    let path = pattern.trim_start_matches('!');
    !path.trim().is_empty()
        && !path.contains(['\n', '\0'])
        && !path.split('/').any(|name| matches!(name, "." | ".." | "~"))
}

// `Settings` must be `Eq`. A float is rejected at startup if it is NaN.
impl Eq for AgentsConfig {}

impl Default for AgentsConfig {
    fn default() -> Self {
        Self {
            owners: Vec::new(),
            projects: BTreeMap::new(),
            readers: BTreeMap::new(),
            project_mb: 256,
            dependencies_mb: 1024,
            environments: BTreeMap::new(),
            history_mb: 512,
            git_directories: Vec::new(),
            budget_turns: 200,
            budget_tokens: 20_000_000,
            budget_usd: None,
            budget_turns_max: None,
            budget_tokens_max: None,
            budget_usd_max: None,
            running_max: 1000,
            webhook: None,
            webhook_secret: None,
        }
    }
}

/// An invalid value in the `[agents]` table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{key}` in the [agents] table of the configuration file must be {expected}")]
pub struct AgentsError {
    key: &'static str,
    expected: &'static str,
}

impl AgentsConfig {
    pub(super) fn new(settings: &Settings) -> Result<Self, Error> {
        let config = settings.agents.clone().unwrap_or_default();
        let are_owners = |names: &Vec<String>| names.iter().all(|it| it.parse::<Owner>().is_ok());
        let is_url = |text: &str| {
            url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
        };
        let (owners, positive) = ("a list of owner names", "greater than 0");
        let checks = [
            ("owners", owners, are_owners(&config.owners)),
            ("projects", owners, config.projects.values().all(are_owners)),
            (
                "project-mb",
                "1 to 16384",
                (1..=16_384).contains(&config.project_mb),
            ),
            ("history-mb", "0 to 16384", config.history_mb <= 16_384),
            (
                "git-directories",
                "a list of absolute paths",
                config.git_directories.iter().all(|path| path.is_absolute()),
            ),
            (
                "dependencies-mb",
                "0 to 16384",
                config.dependencies_mb <= 16_384,
            ),
            (
                "environments",
                "keyed by project names, without paths or patterns",
                config
                    .environments
                    .keys()
                    .all(|name| !name.contains(['/', '*'])),
            ),
            (
                "environments.NAME.setup-timeout-secs",
                positive,
                config
                    .environments
                    .values()
                    .all(|project| project.setup_timeout_secs != Some(0)),
            ),
            (
                "environments.NAME.copy-ignored",
                "a list of .gitignore patterns inside the project, such as \".env\" or \"/build/*.h\"",
                config
                    .environments
                    .values()
                    .flat_map(|project| &project.copy_ignored)
                    .all(|pattern| is_project_pattern(pattern)),
            ),
            ("budget-turns", positive, config.budget_turns > 0),
            ("budget-tokens", positive, config.budget_tokens > 0),
            (
                "budget-usd",
                positive,
                config.budget_usd.is_none_or(|usd| usd > 0.0),
            ),
            (
                "budget-turns-max",
                positive,
                config.budget_turns_max != Some(0),
            ),
            (
                "budget-tokens-max",
                positive,
                config.budget_tokens_max != Some(0),
            ),
            (
                "budget-usd-max",
                positive,
                config
                    .budget_usd_max
                    .is_none_or(|usd| usd.is_finite() && usd > 0.0),
            ),
            ("readers", owners, config.readers.values().all(are_owners)),
            (
                "readers",
                "keyed by project names or \"*\", without paths or patterns",
                config
                    .readers
                    .keys()
                    .all(|name| name == "*" || !name.contains(['/', '*'])),
            ),
            ("running-max", positive, config.running_max > 0),
            (
                "webhook",
                "an http or https URL",
                config.webhook.as_deref().is_none_or(is_url),
            ),
        ];
        match checks.into_iter().find(|(_, _, is_valid)| !is_valid) {
            Some((key, expected, _)) => Err(AgentsError { key, expected }.into()),
            None => config.check_readers(settings).map(|()| config),
        }
    }

    /// A project may be restricted before it exists, but a misspelled name would leave the real one open.
    fn check_readers(&self, settings: &Settings) -> Result<(), Error> {
        let Some(directory) = settings
            .projects_path
            .as_ref()
            .filter(|_| !self.readers.is_empty())
        else {
            return Ok(());
        };
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        let projects: Vec<_> = entries
            .filter_map(|entry| entry.file_name().into_string().ok())
            .collect();
        for name in self
            .readers
            .keys()
            .filter(|name| *name != "*" && !projects.contains(name))
        {
            let mut unlisted = projects
                .iter()
                .filter(|project| !self.readers.contains_key(*project));
            if let Some(project) = unlisted.find(|project| super::resembles(name, project)) {
                return Err(Error::MisspelledProject {
                    name: name.clone(),
                    project: project.clone(),
                });
            }
        }
        Ok(())
    }

    /// Maximum size of the files that are copied from a project.
    pub fn project_bytes_max(&self) -> u64 {
        self.project_mb << 20
    }

    /// Whether the caller may make the server call models. Without authentication, every caller is an admin.
    pub fn may_start(&self, caller: &Caller) -> bool {
        admits(&self.owners, caller)
    }

    /// Whether the caller may write an agent's changes to a project.
    pub fn may_apply(&self, caller: &Caller, project: &str) -> bool {
        admits(self.projects.get(project).map_or(&[], |it| it), caller)
    }
}

fn admits(owners: &[String], caller: &Caller) -> bool {
    let owner = caller.owner.account().to_string();
    let is_listed = owners.iter().any(|it| it == ALL_OWNERS || *it == owner);
    caller.role == Role::Admin || (caller.role == Role::User && is_listed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::caller::Identity;

    fn read(text: &str) -> Result<AgentsConfig, String> {
        let settings: Settings = toml::from_str(text).map_err(|error| error.to_string())?;
        AgentsConfig::new(&settings).map_err(|error| error.to_string())
    }

    fn caller(owner: &str, role: Role) -> Caller {
        Caller::anonymous_admin().with_identity(Identity {
            owner: owner.parse().unwrap(),
            role,
            ..Identity::default()
        })
    }

    #[test]
    fn grants_rights_only_to_admins_and_listed_owners() {
        let (ann, bob) = (caller("ann", Role::User), caller("bob", Role::User));
        let none = read("").unwrap();
        assert!(none.may_start(&Caller::anonymous_admin()) && !none.may_start(&ann));
        let some = read("[agents]\nowners = ['*']\n[agents.projects]\nshop = ['ann']").unwrap();
        assert!(some.may_start(&bob) && !some.may_start(&caller("bob", Role::Viewer)));
        assert!(some.may_apply(&ann, "shop"));
        assert!(!some.may_apply(&bob, "shop") && !some.may_apply(&ann, "blog"));
    }

    #[test]
    fn names_the_invalid_key() {
        for line in [
            "owners = ['']",
            "dependencies-mb = 20000",
            "environments = { 'a/b' = {} }",
            "environments = { shop = { setup-timeout-secs = 0 } }",
            "environments = { shop = { copy-ignored = ['../.env'] } }",
            "budget-turns = 0",
            "history-mb = 20000",
            "git-directories = ['src']",
            "budget-usd = nan",
            "budget-turns-max = 0",
            "budget-usd-max = nan",
            "readers = { shop = [''] }",
            "readers = { 'shop/' = [] }",
            "webhook = 'ftp://a.example'",
        ] {
            let error = read(&format!("[agents]\n{line}")).unwrap_err();
            assert!(error.contains(line.split(' ').next().unwrap()), "{error}");
        }
    }
}
