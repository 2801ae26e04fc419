//! An operator's requests: planning, starting and listing erasures.

use base::erased::boxed;
use base::names::{Name, is_name};
use cluster::node::{Cluster, ProposeError};
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{
    BeginErasure, EraseRequest, ErasureKind, ErasureRecord, ErasureStatus, ErasureTarget,
};
use common::caller::{Caller, Owner};
use stored_data::proposal::Proposal;
use tasks::TaskId;

use super::Error;
use crate::id_prefix::{self, IdKind};

/// The erasure service.
pub struct Erasures {
    cluster: Cluster,
}

impl Erasures {
    /// Creates the service.
    pub fn new(cluster: Cluster) -> Self {
        Self { cluster }
    }

    /// Reports what an erasure would do. A target without rows is valid, because deleted data stays on the disks.
    ///
    /// # Errors
    /// Fails if the target is invalid, or the state cannot be read.
    #[boxed]
    pub async fn plan(
        &self,
        caller: &Caller,
        request: &EraseRequest,
    ) -> Result<ErasureStatus, Error> {
        let state = self.cluster.linearizable(caller.deadline()).await?;
        let target = self.resolve(caller, request).await?;
        let plan = state.plan_erasure(target).await?;
        let nodes: Vec<u64> = state.known_nodes().iter().map(|node| node.id).collect();
        let former_nodes = state
            .next_node()
            .await?
            .saturating_sub(nodes.len() as u64 + 1);
        Ok(self.status(ErasureRecord {
            target: Some(plan.target),
            counts: Some(plan.counts),
            retained: Some(plan.retained),
            pending_disks: nodes,
            former_nodes,
            ..ErasureRecord::default()
        }))
    }

    /// Starts an erasure, which the cluster then finishes by itself.
    ///
    /// # Errors
    /// Fails like [`Self::plan`], if too many erasures are unfinished, or if the write fails. A retry is safe.
    #[boxed]
    pub async fn start(
        &self,
        caller: &Caller,
        request: &EraseRequest,
    ) -> Result<ErasureStatus, Error> {
        let plan = self.plan(caller, request).await?.record.unwrap_or_default();
        let command = Kind::BeginErasure(BeginErasure {
            target: plan.target,
            counts: plan.counts,
        });
        let proposal = Proposal::by(&self.cluster, command, caller).applied_locally();
        let Outcome::ErasureBegun(begun) = proposal.commit(Error::refused).await? else {
            return Err(ProposeError::Unknown.into());
        };
        let records = self.cluster.state().erasures().await?;
        let record = records.into_iter().find(|record| record.id == begun.id);
        let mut record = record.ok_or(ProposeError::Unknown)?;
        record.retained = plan.retained;
        Ok(self.status(record))
    }

    /// Lists the unfinished and the recently finished erasures, oldest first.
    ///
    /// # Errors
    /// Fails if there is no leader or the state cannot be read.
    #[boxed]
    pub async fn list(&self, caller: &Caller) -> Result<Vec<ErasureStatus>, Error> {
        let state = self.cluster.linearizable(caller.deadline()).await?;
        let records = state.erasures().await?;
        Ok(records
            .into_iter()
            .map(|record| self.status(record))
            .collect())
    }

    /// Lists the unfinished erasures from this node's memory.
    pub fn unfinished(&self) -> Vec<ErasureStatus> {
        let records = self.cluster.state().watch_erasures().borrow().to_vec();
        records
            .into_iter()
            .map(|record| self.status(record))
            .collect()
    }

    fn status(&self, record: ErasureRecord) -> ErasureStatus {
        let mut nodes = self.cluster.state().known_nodes();
        nodes.retain(|node| record.pending_disks.contains(&node.id));
        let down = nodes.iter().filter(|node| !node.alive);
        ErasureStatus {
            record: Some(record),
            down_nodes: down.map(|node| node.name.clone()).collect(),
            pending_nodes: nodes.into_iter().map(|node| node.name).collect(),
        }
    }

    async fn resolve(
        &self,
        caller: &Caller,
        request: &EraseRequest,
    ) -> Result<ErasureTarget, Error> {
        let invalid = |expected: &'static str| Error::Invalid { expected };
        let owner = match request.owner.as_str() {
            "" => None,
            name => Some(name.parse::<Owner>().map_err(|_| invalid("owner name"))?),
        };
        match request.kind() {
            ErasureKind::Unspecified => Err(invalid("kind of target")),
            ErasureKind::Owner => match owner {
                None => Err(invalid("owner name")),
                Some(owner) if owner.is_admin() => Err(Error::DefaultOwner),
                Some(owner) => Ok(ErasureTarget::of_owner(owner.record())),
            },
            ErasureKind::Session if is_name(&request.name) => {
                let name = Name::new(owner.unwrap_or_default().record(), &request.name);
                Ok(ErasureTarget::of_session(&name))
            }
            ErasureKind::Session => Err(invalid("session name")),
            ErasureKind::Task => self.resolve_task(caller, owner, &request.name).await,
        }
    }

    async fn resolve_task(
        &self,
        caller: &Caller,
        owner: Option<Owner>,
        text: &str,
    ) -> Result<ErasureTarget, Error> {
        let id = id_prefix::expand(&self.cluster, caller, IdKind::Task, text).await?;
        if id.parse::<TaskId>().is_err() {
            return Err(Error::Invalid {
                expected: "task id",
            });
        }
        let state = self.cluster.state();
        let mut task = state.task(&id).await?;
        if task.is_none() {
            // The occurrences of a deleted schedule directly follow its id.
            let next = state.tasks(Some(&id), 1).await?.rows.pop();
            task = next.filter(|next| next.id.starts_with(&format!("{id}.")));
        }
        let Some(task) = task else {
            return Ok(ErasureTarget::of_task(
                owner.unwrap_or_default().record(),
                &id,
            ));
        };
        if owner.is_some_and(|owner| owner.record() != task.owner) {
            return Err(Error::OtherOwner {
                owner: Owner::of_record(&task.owner),
            });
        }
        if let Some(agent) = state.agent(&task.agent).await? {
            let session = Name::from_stored(&agent.session).display_with_owner();
            return Err(Error::AgentTask { session });
        }
        Ok(ErasureTarget::of_task(&task.owner, &id))
    }
}
