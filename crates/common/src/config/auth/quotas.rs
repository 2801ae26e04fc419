//! Settings for per-owner quotas.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::caller::{MalformedOwner, Owner};
use crate::config::range::Range;
use crate::config::{Error, Settings};

/// The quotas of one owner; `None` means unlimited. The `--quota-*` flags set them for all owners, and a
/// `[quotas.OWNER]` table overrides individual values for one owner.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct OwnerQuota {
    /// Maximum concurrent runs.
    pub runs: Option<u64>,
    /// Maximum CPU time per hour, in seconds.
    pub cpu_secs: Option<u64>,
    /// Maximum outbound calls per hour.
    pub calls: Option<u64>,
    /// Maximum sessions.
    pub sessions: Option<u64>,
    /// Maximum unfinished tasks.
    pub tasks: Option<u64>,
    /// Maximum data stored in the cluster, in MiB.
    pub stored_mb: Option<u64>,
}

/// A `[quotas.OWNER]` table of the configuration file.
pub type QuotaTable = OwnerQuota;

/// The quotas of all owners. By default, there are no limits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuotasConfig {
    all: OwnerQuota,
    single: BTreeMap<Owner, OwnerQuota>,
}

/// An invalid quota table.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuotasError {
    /// The table's name is not a valid owner name.
    #[error("[quotas.{name:?}] in the configuration file has an invalid owner name: {source}")]
    Owner {
        /// The table's name.
        name: String,
        /// Why the name is invalid.
        source: MalformedOwner,
    },
    /// The table is for `admin`, which is exempt from quotas.
    #[error(
        "[quotas.admin] in the configuration file has no effect, because `admin` has no quotas: remove it"
    )]
    Admin,
}

impl QuotasConfig {
    /// Validates the flags and the file's tables, and merges each table over the flags.
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        let all = OwnerQuota {
            runs: settings.quota_runs,
            cpu_secs: settings.quota_cpu_secs,
            calls: settings.quota_calls,
            sessions: settings.quota_sessions,
            tasks: settings.quota_tasks,
            stored_mb: settings.quota_stored_mb,
        };
        all.check()?;
        let tables = settings.quotas.iter().flatten();
        let single = tables.map(|(name, table)| {
            let owner = name.parse().map_err(|source| QuotasError::Owner {
                name: name.clone(),
                source,
            })?;
            match owner {
                owner if Owner::is_admin(&owner) => Err(QuotasError::Admin.into()),
                owner => {
                    table.check()?;
                    Ok((owner, table.or(all)))
                }
            }
        });
        Ok(Self {
            single: single.collect::<Result<_, Error>>()?,
            all,
        })
    }

    /// The quotas that apply to `owner`.
    pub fn of(&self, owner: &Owner) -> OwnerQuota {
        let owner = &owner.account();
        match owner.is_admin() {
            true => OwnerQuota::default(),
            false => self.single.get(owner).copied().unwrap_or(self.all),
        }
    }
}

impl OwnerQuota {
    fn check(&self) -> Result<(), Error> {
        /// Low enough that sums and unit conversions cannot overflow.
        const QUOTA_MAX: u64 = 1 << 40;
        let bounds = [
            (self.runs, Range("quota-runs", 1, QUOTA_MAX, "runs")),
            (
                self.cpu_secs,
                Range("quota-cpu-secs", 1, QUOTA_MAX, "seconds"),
            ),
            (self.calls, Range("quota-calls", 0, QUOTA_MAX, "calls")),
            (
                self.sessions,
                Range("quota-sessions", 0, QUOTA_MAX, "sessions"),
            ),
            (self.tasks, Range("quota-tasks", 0, QUOTA_MAX, "tasks")),
            (
                self.stored_mb,
                Range("quota-stored-mb", 0, QUOTA_MAX, "MiB"),
            ),
        ];
        for (bound, range) in bounds {
            bound.map(|bound| range.check(bound)).transpose()?;
        }
        Ok(())
    }

    /// Merges two sets of quotas, taking each unset value from `others`.
    fn or(self, others: Self) -> Self {
        Self {
            runs: self.runs.or(others.runs),
            cpu_secs: self.cpu_secs.or(others.cpu_secs),
            calls: self.calls.or(others.calls),
            sessions: self.sessions.or(others.sessions),
            tasks: self.tasks.or(others.tasks),
            stored_mb: self.stored_mb.or(others.stored_mb),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(file: &str) -> Settings {
        toml::from_str(file).expect("valid TOML")
    }

    #[test]
    fn table_overrides_quotas_for_one_owner() {
        let file = "quota-runs = 4\nquota-calls = 0\nquota-stored-mb = 2\n\
                    [quotas.\"team:data\"]\nruns = 16\ncpu-secs = 60\n";
        let quotas = QuotasConfig::new(&settings(file)).expect("valid settings");
        let all = OwnerQuota {
            runs: Some(4),
            calls: Some(0),
            stored_mb: Some(2),
            ..OwnerQuota::default()
        };
        assert_eq!(quotas.of(&Owner::of_record("ada")), all);
        let team = OwnerQuota {
            runs: Some(16),
            cpu_secs: Some(60),
            ..all
        };
        assert_eq!(quotas.of(&Owner::of_record("team:data")), team);
        assert_eq!(quotas.of(&Owner::default()), OwnerQuota::default());
    }

    #[test]
    fn rejects_invalid_quotas() {
        let refused = |file: &str| {
            let error = QuotasConfig::new(&settings(file)).expect_err("invalid quotas");
            error.to_string()
        };
        assert!(refused("quota-runs = 0").contains("--quota-runs is 0"));
        assert!(refused("[quotas.ada]\ncpu-secs = 0").contains("--quota-cpu-secs is 0"));
        assert!(refused("[quotas.admin]\nruns = 1").contains("`admin` has no quotas"));
        assert!(refused("[quotas.\"\"]\nruns = 1").contains("has an invalid owner name"));
        assert!(toml::from_str::<Settings>("[quotas.ada]\nrun = 1").is_err());
    }
}
