//! Finds the agents that are related to an agent by forks.

use std::collections::HashSet;

use base::erased::boxed;
use common::caller::Caller;
use serde::Serialize;
use utoipa::ToSchema;

use super::{Agent, Agents, Error, SCANNED_MAX, record};

const PAGE_ROWS: usize = 100;
const ANCESTORS_MAX: usize = 100;
const RELATIVES_MAX: usize = 200;

/// The agents that descend from one original.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct AgentForks {
    /// The original, unless it was deleted, and its direct and indirect forks, oldest first.
    pub agents: Vec<Agent>,
    /// False if the search stopped at the owner's newest 10,000 agents, or if only the newest 200 are returned.
    pub complete: bool,
}

impl Agents {
    /// Lists the agents that have the same original as this one. A deleted fork separates its own forks from the rest.
    ///
    /// # Errors
    /// Fails if the agent does not exist for this caller, or if the cluster cannot be read.
    #[boxed]
    pub async fn forks(&self, caller: &Caller, id: &str) -> Result<AgentForks, Error> {
        let subject = self.visible_record(caller, id).await?;
        let original_id = self.original_id(subject.id.clone()).await?;
        let (mut agents, is_complete) = self.forks_since(&subject.owner, &original_id).await?;
        agents.reverse();
        let mut family = HashSet::from([original_id]);
        agents.retain(|agent| {
            if let Some(origin) = &agent.forked_from
                && family.contains(&origin.agent_id)
            {
                family.insert(agent.agent_id.clone());
            }
            family.contains(&agent.agent_id)
        });
        let excess = agents.len().saturating_sub(RELATIVES_MAX);
        Ok(AgentForks {
            agents: agents.split_off(excess),
            complete: is_complete && excess == 0,
        })
    }

    /// The id of the earliest known ancestor, which may have been deleted.
    async fn original_id(&self, mut id: String) -> Result<String, Error> {
        for _ in 0..ANCESTORS_MAX {
            let Some(ancestor) = self.state().agent(&id).await? else {
                break;
            };
            let Some(origin) = record::render(&ancestor)?.forked_from else {
                break;
            };
            id = origin.agent_id;
        }
        Ok(id)
    }

    /// The original and all of the owner's later forks, newest first, and whether the scan ended before its limit.
    async fn forks_since(
        &self,
        owner: &str,
        original_id: &str,
    ) -> Result<(Vec<Agent>, bool), Error> {
        let mut agents = Vec::new();
        let mut position: Option<(u64, String)> = None;
        for _ in 0..SCANNED_MAX / PAGE_ROWS {
            let after = position.as_ref().map(|(time_ms, id)| (*time_ms, &id[..]));
            let page = self
                .state()
                .newest_agents(Some(owner), after, PAGE_ROWS)
                .await?;
            for row in page.rows {
                let agent = record::render(&row)?;
                if row.id == original_id {
                    agents.push(agent);
                    return Ok((agents, true));
                }
                if agent.forked_from.is_some() {
                    agents.push(agent);
                }
                position = Some((row.created_ms, row.id));
            }
            if !page.more {
                return Ok((agents, true));
            }
        }
        Ok((agents, false))
    }
}
