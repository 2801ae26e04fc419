//! The executions that start from a template or build one.

use std::time::{Duration, Instant};

use base::erased::boxed;
use cluster::node::ProposeError;
use cluster::peers::Purpose;
use cluster::proto::forward_client::ForwardClient;
use cluster::proto::forward_request::Call;
use cluster::proto::{AwaitApplied, ForwardRequest};
use common::caller::Caller;
use futures::future::join_all;
use sessions::{HeapId, TemplateHeap};

use super::Executions;
use crate::run::{Allowlists, Error, Execution, ExecutionRequest, Status, TemplateStart};

/// How long the writer of a template waits for the other nodes.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);

impl Executions {
    /// Returns the template that a request would start from.
    pub async fn template_of(
        &self,
        request: &ExecutionRequest,
    ) -> Result<Option<TemplateStart>, sessions::Error> {
        if !self.has_sessions() && request.template.as_deref().is_none_or(str::is_empty) {
            return Ok(None);
        }
        let sessions = self.sessions()?;
        let Some(template) = sessions.template_of(request.template_request()).await? else {
            return Ok(None);
        };
        let mut allowlists = Allowlists::default();
        if template.is_restricted {
            allowlists = sessions.allowlists_at(Some(template.heap)).await?;
        }
        Ok(Some(TemplateStart {
            sessions: sessions.clone(),
            template,
            allowlists,
        }))
    }

    /// Runs the first run of a template in an empty heap, and commits it without a session.
    pub async fn run_setup(&self, request: ExecutionRequest) -> Result<Execution, Error> {
        self.run_setup_from(None, request).await
    }

    /// Like [`Self::run_setup`], on top of the template `base`.
    pub(crate) async fn run_setup_from(
        &self,
        base: Option<TemplateHeap>,
        mut request: ExecutionRequest,
    ) -> Result<Execution, Error> {
        let replayed = request.replies_of.take();
        if let Some(heap) = replayed {
            self.prepare_replay(&mut request, heap).await?;
        }
        let lock = self.sessions()?.setup_lock(base).await?;
        let (principal, owner) = (request.principal.clone(), request.owner.clone());
        let execution = self.runs.run(request, Some(lock), None).await?;
        if let Some(original) = replayed {
            self.copy_template_mark(original, &execution).await;
            Box::pin(self.copy_contributors(&principal, original, &execution)).await?;
            let caller = Caller::on_behalf_of(principal, owner, "");
            self.copy_allowlists(&caller, original, &execution).await?;
        }
        Ok(execution)
    }

    /// Gives the heap of a replay the allowlists of `original`, whose data it has.
    #[boxed]
    pub(super) async fn copy_allowlists(
        &self,
        caller: &Caller,
        original: HeapId,
        replay: &Execution,
    ) -> Result<(), Error> {
        // A discarded run reports the heap that it started from, which may be shared.
        let is_completed = replay.reply.status == Status::Completed;
        let position = replay.position.as_ref();
        let committed = position.filter(|position| is_completed || position.parent.is_some());
        let Some(heap) = committed.and_then(|position| position.heap) else {
            return Ok(());
        };
        let copied = self.sessions()?.copy_allowlists(caller, original, heap);
        copied.await.map_err(|error| {
            tracing::warn!(%original, %error, "cannot record the allowlists of a replay");
            // The run is committed, so the error must not claim that nothing was done.
            sessions::Error::from(ProposeError::Unknown).into()
        })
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

    /// Waits briefly until the other live nodes have applied the log entry at `index`, and returns the names of the
    /// members that have not confirmed it. Runs read templates and engines from their node's own state, so the writer
    /// waits in their place.
    #[boxed]
    pub async fn await_peers(&self, index: u64) -> Vec<String> {
        let mut calls = Vec::new();
        for node in self.cluster.state().known_nodes() {
            if Some(node.id) != self.cluster.node() {
                calls.push(async move {
                    let has_applied = node.alive && self.await_peer(node.id, index).await;
                    (!has_applied).then_some(node.name)
                });
            }
        }
        join_all(calls).await.into_iter().flatten().collect()
    }

    async fn await_peer(&self, node: u64, index: u64) -> bool {
        let Ok(channel) = self.cluster.peers().channel(node, Purpose::Forward) else {
            return false;
        };
        let request = ForwardRequest {
            execution_id: String::new(),
            call: Some(Call::AwaitApplied(AwaitApplied { index })),
        };
        let mut client = ForwardClient::new(channel);
        // A node that does not answer catches up when it reconnects.
        match tokio::time::timeout(PROPAGATION_TIMEOUT, client.call(request)).await {
            Ok(Ok(reply)) => serde_json::from_slice(&reply.get_ref().json).unwrap_or(false),
            _ => false,
        }
    }
}
