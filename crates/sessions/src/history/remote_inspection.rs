//! Inspects a heap on a node of its architecture, so that every node can serve a session's files and variables.

use std::time::Duration;

use cluster::architecture::Architecture;
use cluster::peers::Purpose;
use cluster::proto::forward_client::ForwardClient;
use cluster::proto::{InspectReply, InspectRequest};
use common::caller::{Caller, Owner};
use common::forwarding::{CODE, MESSAGE_BYTES_MAX};
use prost::Message as _;
use stored_data::internal_error::RecordKey;
use supervisor::{EngineId, Language, Outcome, RunRequest};
use worker_protocol::{Done, Run};

use crate::{Error, HeapId, Inner, Sessions};

/// Time that the other node gets for queueing and restoring, in addition to the script's own limit.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(60);

impl Inner {
    /// Sends an inspection to the nodes of `architecture`, until one answers. It has no effects, so repeating is safe.
    pub(super) async fn inspect_on(
        &self,
        owner: &Owner,
        architecture: Architecture,
        engine: EngineId,
        heap: Option<HeapId>,
        request: RunRequest,
    ) -> Result<Done, Error> {
        let run = Run {
            code: request.code,
            input_json: request.input_json,
            ask: request.ask.into(),
            files: request.files,
            ..Run::default()
        };
        let message = InspectRequest {
            engine_id: engine.0.to_vec(),
            heap_id: HeapId::to_record(heap),
            run: run.encode_to_vec(),
            limits_json: serde_json::to_vec(&request.limits)
                .expect("plain data serializes to JSON"),
        };
        let caller = Caller::anonymous_admin().for_owner(owner.clone());
        let mut error = self.no_node_of(architecture);
        for node in self.nodes_of(architecture) {
            let Ok(channel) = self.cluster.peers().channel(node, Purpose::Forward) else {
                continue;
            };
            let mut client =
                ForwardClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
            let timeout = request.limits.timeout + RESTORE_TIMEOUT;
            let mut call = tonic::Request::new(message.clone());
            caller.write_peer_headers(call.metadata_mut().as_mut());
            match tokio::time::timeout(timeout, client.inspect(call)).await {
                Ok(Ok(reply)) => {
                    return Done::decode(&reply.get_ref().done[..])
                        .map_err(|cause| RecordKey::Inspection.invalid("done", cause).into());
                }
                Ok(Err(status)) if status.metadata().contains_key(CODE) => {
                    error = Error::Unavailable {
                        reason: status.message().into(),
                    };
                }
                Ok(Err(_)) | Err(_) => {}
            }
        }
        Err(error)
    }
}

impl Sessions {
    /// Inspects a heap for a node of another architecture, which has checked the caller's access.
    ///
    /// # Errors
    /// Fails if the heap cannot be inspected, or the wait for other inspections times out.
    pub async fn inspect_for_peer(
        &self,
        owner: &Owner,
        message: InspectRequest,
    ) -> Result<InspectReply, Error> {
        let run = Run::decode(&message.run[..])
            .map_err(|cause| RecordKey::Inspection.invalid("run", cause))?;
        let request = RunRequest {
            ask: run.ask(),
            code: run.code,
            language: Language::JavaScript,
            input_json: run.input_json,
            limits: RecordKey::Inspection.json("limits_json", &message.limits_json)?,
            reproducible: None,
            secret_names: Vec::new(),
            features_json: String::new(),
            program: None,
            files: run.files,
        };
        let inspector = self
            .inner
            .inspector(&self.inner.peer_inspections, owner)
            .await?;
        self.refresh().await?;
        let heap = HeapId::from_record(RecordKey::Inspection, "heap_id", &message.heap_id)?;
        let inspection = self
            .inner
            .run_in(&inspector, Some(&message.engine_id), heap, request);
        match Box::pin(inspection).await? {
            (_, Outcome::Done(done)) => Ok(InspectReply {
                done: done.encode_to_vec(),
            }),
            (_, outcome) => Err(Error::Unavailable {
                reason: format!("failed to inspect the heap: {outcome:?}").into(),
            }),
        }
    }
}
