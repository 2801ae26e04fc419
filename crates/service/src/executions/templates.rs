//! The executions that start from a template or build one.

use std::time::{Duration, Instant};

use cluster::peers::Purpose;
use cluster::proto::forward_client::ForwardClient;
use cluster::proto::forward_request::Call;
use cluster::proto::{AwaitApplied, ForwardRequest};
use futures::future::join_all;

use super::Executions;
use crate::run::{Error, Execution, ExecutionRequest, TemplateStart};
use crate::sessions::{self, HeapId};

/// How long the writer of a template waits for the other nodes.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);

impl Executions {
    /// Returns the template that a request would start from.
    pub(crate) async fn template_of(
        &self,
        request: &ExecutionRequest,
    ) -> Result<Option<TemplateStart>, sessions::Error> {
        if !self.has_sessions() && request.template.as_deref().is_none_or(str::is_empty) {
            return Ok(None);
        }
        let sessions = self.sessions()?;
        let template = sessions.template_of(request.template_request()).await?;
        Ok(template.map(|template| TemplateStart {
            sessions: sessions.clone(),
            template,
        }))
    }

    /// Runs the first run of a template in an empty heap, and commits it without a session.
    pub(crate) async fn run_setup(
        &self,
        mut request: ExecutionRequest,
    ) -> Result<Execution, Error> {
        let replayed = request.replies_of.take();
        if let Some(heap) = replayed {
            self.prepare_replay(&mut request, heap).await?;
        }
        let lock = self.sessions()?.setup_lock().await?;
        let principal = request.principal.clone();
        let execution = self.runs.run(request, Some(lock), None).await?;
        if let Some(original) = replayed {
            self.copy_template_mark(original, &execution).await;
            Box::pin(self.copy_contributors(&principal, original, &execution)).await?;
        }
        Ok(execution)
    }

    /// If `original` was a template, gives the runs after its replay the same limits. The replay is already committed,
    /// so a failure is only logged.
    pub(super) async fn copy_template_mark(&self, original: HeapId, replay: &Execution) {
        let copy = async {
            let sessions = self.sessions()?;
            let heap = replay.position.as_ref().and_then(|position| position.heap);
            match heap.zip(sessions.commit_at(original).await?.own_template_bytes()) {
                Some((heap, bytes)) => sessions.mark_template_heap(heap, bytes).await,
                None => Ok(()),
            }
        };
        if let Err(error) = copy.await {
            tracing::warn!(%original, %error, "cannot mark the replay of a template's heap");
        }
    }

    /// Waits briefly until this node has applied the log entry at `index`, and returns whether it has.
    pub async fn await_applied(&self, index: u64) -> bool {
        self.cluster
            .state()
            .wait_applied(index, Instant::now() + PROPAGATION_TIMEOUT)
            .await
    }

    /// Waits briefly until the other live nodes have applied the log entry at `index`. Runs read templates from their
    /// node's own state, so the writer waits in their place.
    pub(crate) async fn await_peers(&self, index: u64) {
        let cluster = &self.cluster;
        let nodes = cluster.state().known_nodes().into_iter();
        let peers = nodes.filter(|node| node.alive && Some(node.id) != cluster.node());
        let channels =
            peers.filter_map(|node| cluster.peers().channel(node.id, Purpose::Forward).ok());
        let calls = join_all(channels.map(|channel| async move {
            let request = ForwardRequest {
                execution_id: String::new(),
                call: Some(Call::AwaitApplied(AwaitApplied { index })),
            };
            ForwardClient::new(channel).call(request).await
        }));
        // A node that does not answer catches up when it reconnects.
        drop(tokio::time::timeout(PROPAGATION_TIMEOUT, calls).await);
    }
}
