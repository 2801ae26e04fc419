//! The operator's limits on agents: caps on budgets, and the readers of projects.

use common::caller::Caller;
use common::config::AgentsConfig;
use models::Model;

use super::{Agents, Budget, Error};

/// The lower of two limits, where `None` is unlimited.
fn lower<T: Copy + PartialOrd>(limit: Option<T>, cap: Option<T>) -> Option<T> {
    match (limit, cap) {
        (Some(limit), Some(cap)) if cap < limit => Some(cap),
        _ => limit.or(cap),
    }
}

fn check_cap<T: PartialOrd + std::fmt::Display>(
    name: &str,
    limit: Option<T>,
    cap: Option<T>,
) -> Result<(), Error> {
    match limit.zip(cap) {
        Some((limit, cap)) if limit > cap => {
            let reason = format!(
                "`{name}` is {limit}, but `budget-{name}-max` in [agents] allows at most {cap}"
            );
            Err(Error::invalid("budget", reason))
        }
        _ => Ok(()),
    }
}

/// Rejects a model whose cost cannot be capped.
pub(super) fn require_prices(config: &AgentsConfig, model: &Model) -> Result<(), Error> {
    if config.budget_usd_max.is_some() && !model.has_prices() {
        let reason = format!(
            "`budget-usd-max` in [agents] requires prices, and {} has none: use another model or configure them",
            model.name()
        );
        return Err(Error::invalid("model", reason));
    }
    Ok(())
}

impl Agents {
    /// Rejects a budget above the caps, and a model whose cost cannot be capped.
    pub(super) fn check_caps(&self, budget: Option<Budget>, model: &Model) -> Result<(), Error> {
        let config = &self.0.config.agents;
        let budget = budget.unwrap_or_default();
        check_cap("turns", budget.turns, config.budget_turns_max)?;
        check_cap("tokens", budget.tokens, config.budget_tokens_max)?;
        check_cap("usd", budget.usd, config.budget_usd_max)?;
        require_prices(config, model)
    }

    /// Lowers a default budget, or one that was stored before the caps were set.
    pub(super) fn capped(&self, budget: Budget) -> Budget {
        let config = &self.0.config.agents;
        Budget {
            turns: lower(budget.turns, config.budget_turns_max),
            tokens: lower(budget.tokens, config.budget_tokens_max),
            usd: lower(budget.usd, config.budget_usd_max),
        }
    }

    pub(super) fn may_read_project(&self, caller: &Caller, project: &str) -> bool {
        let workspace = &self.0.config.run.workspace;
        workspace
            .project_access(&caller.owner, caller.role)
            .allows(project)
    }

    pub(super) fn require_readable(
        &self,
        caller: &Caller,
        project: Option<&str>,
    ) -> Result<(), Error> {
        match project {
            Some(project) if !self.may_read_project(caller, project) => Err(Error::MayNotRead {
                project: project.to_owned(),
            }),
            _ => Ok(()),
        }
    }
}
