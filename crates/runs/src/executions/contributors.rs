//! Keeps a run's contributors when someone else replays it, as `session migrate` and `template rebuild` do.

use base::names::Writer;
use cluster::node::ProposeError;
use cluster::proto::command::Kind;
use cluster::proto::{AddContributors, Contributors};
use common::caller::Caller;
use sessions::{Error, HeapId};
use stored_data::proposal::Proposal;

use super::Executions;
use crate::run::Execution;

impl Executions {
    /// Adds the contributors of the whole history of `original` to a heap that `principal` has built from its values.
    pub(crate) async fn carry_contributors(
        &self,
        principal: &str,
        original: HeapId,
        heap: HeapId,
    ) -> Result<(), Error> {
        let mut contributors = Contributors::of(principal);
        contributors.earlier_heap = original.0.to_vec();
        while !contributors.earlier_heap.is_empty() {
            let commit = self.cluster.state().commit(&contributors.earlier_heap);
            let commit = commit.await?;
            contributors.include_earlier(commit);
        }
        self.add_contributors(principal, heap, contributors).await
    }

    async fn add_contributors(
        &self,
        principal: &str,
        heap: HeapId,
        contributors: Contributors,
    ) -> Result<(), Error> {
        if contributors == Contributors::of(principal) {
            return Ok(());
        }
        let command = Kind::AddContributors(AddContributors {
            heap_id: heap.0.to_vec(),
            contributors: Some(contributors),
        });
        let writer = Writer {
            principal,
            owner: "",
        };
        let deadline = Caller::anonymous_admin().deadline();
        // The command is refused only if the run has committed nothing.
        Proposal::new(&self.cluster, command, writer, deadline)
            .send()
            .await?;
        Ok(())
    }

    /// Adds the contributors of `original` to the heap that its replay by `principal` has committed.
    pub(super) async fn copy_contributors(
        &self,
        principal: &str,
        original: HeapId,
        replay: &Execution,
    ) -> Result<(), Error> {
        let heap = replay.position.as_ref().and_then(|position| position.heap);
        let Some(heap) = heap else {
            return Ok(());
        };
        let copy = async {
            let commit = self.sessions()?.commit_at(original).await?;
            let mut contributors = Contributors::of(principal);
            contributors.add(&commit.principal);
            contributors.include(commit.contributors.as_ref());
            self.add_contributors(principal, heap, contributors).await
        };
        copy.await.map_err(|error: Error| {
            tracing::warn!(%original, %error, "cannot record the contributors of a replay");
            // The run is committed, so the error must not claim that nothing was done.
            ProposeError::Unknown.into()
        })
    }
}
