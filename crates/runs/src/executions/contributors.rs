//! Keeps a run's contributors when someone else replays it, as `session migrate` and `template rebuild` do.

use base::names::Writer;
use cluster::node::ProposeError;
use cluster::proto::command::Kind;
use cluster::proto::{AddContributors, Contributors};
use cluster::state::Feature;
use common::caller::Caller;
use sessions::{Error, HeapId};
use stored_data::proposal::Proposal;

use super::Executions;
use crate::run::Execution;

impl Executions {
    /// Adds the contributors of `original` to the heap that its replay by `principal` has committed.
    pub(super) async fn copy_contributors(
        &self,
        principal: &str,
        original: HeapId,
        replay: &Execution,
    ) -> Result<(), Error> {
        let heap = replay.position.as_ref().and_then(|position| position.heap);
        let Some(heap) = heap.filter(|_| {
            self.cluster
                .state()
                .all_members_support(Feature::Contributors)
        }) else {
            return Ok(());
        };
        let copy = async {
            let commit = self.sessions()?.commit_at(original).await?;
            let mut contributors = Contributors::of(principal);
            contributors.add(&commit.principal);
            contributors.include(commit.contributors.as_ref());
            if contributors != Contributors::of(principal) {
                let command = Kind::AddContributors(AddContributors {
                    heap_id: heap.0.to_vec(),
                    contributors: Some(contributors),
                });
                // The command is refused only if the replay has committed nothing.
                let writer = Writer {
                    principal,
                    owner: "",
                };
                Proposal::new(
                    &self.cluster,
                    command,
                    writer,
                    Caller::anonymous_admin().deadline(),
                )
                .send()
                .await?;
            }
            Ok(())
        };
        copy.await.map_err(|error: Error| {
            tracing::warn!(%original, %error, "cannot record the contributors of a replay");
            // The run is committed, so the error must not claim that nothing was done.
            ProposeError::Unknown.into()
        })
    }
}
