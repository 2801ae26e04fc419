//! The client for executions on other nodes.

use std::future::ready;
use std::pin::pin;
use std::time::{Duration, Instant};

use cluster::node::Cluster;
use cluster::peers::{PeerChannel, Purpose};
use cluster::proto::forward_client::ForwardClient;
use cluster::proto::forward_request::Call;
use cluster::proto::{
    AnswerCall, CancelExecution, ExecuteInSession, FollowRequest, ForwardRequest, GetExecution,
    GetOutput, ListExecutions, Ping, RunOffer,
};
use common::caller::{Caller, Owner};
use common::error_code::ErrorCode;
use common::forwarding::{CODE, ERRNO, MESSAGE_BYTES_MAX};
use common::offload::{self, encode_json, parse_json};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::{Code, Request, Status as GrpcStatus};

use crate::client_tools::{CallResult, Receipt};
use crate::run::{
    ClientEvent, Error, Event, Execution, ExecutionId, ExecutionList, ExecutionRequest,
    ForwardedRun, ListPage, OutputPage, OutputQuery, RequestWire, RoutingState, Status,
};

/// If a node does not answer a ping within the election timeout, limited to this range, another node may take over its
/// sessions. Probes also follow that timeout, so a fixed wait could end before the next probe.
const PING_WAIT_MIN: Duration = Duration::from_millis(500);
const PING_WAIT_MAX: Duration = Duration::from_secs(3);
/// Maximum number of such waits for a node that still answers probes.
const PING_WAITS_MAX: u32 = 4;
/// Time limit for the answer to an offer.
const OFFER_TIMEOUT: Duration = Duration::from_secs(1);
/// Time limit for a forwarded run, including its wait for the session lock.
const RUN_MAX: Duration = Duration::from_secs(3600);
/// Time limit for the other node to admit a run to its queue.
const ANSWER_MAX: Duration = Duration::from_secs(10);

/// A client for another node of the cluster.
pub(super) struct Remote {
    /// The node's name.
    node: String,
    client: ForwardClient<PeerChannel>,
}

impl Remote {
    /// Creates a client for `node`.
    pub fn to(cluster: &Cluster, node: u64) -> Result<Self, Error> {
        let channel = cluster.peers().channel(node, Purpose::Forward);
        let node = cluster.peers().name_of(node);
        let Ok(channel) = channel else {
            return Err(Error::Unreachable { node });
        };
        Ok(Self {
            node,
            client: ForwardClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX),
        })
    }

    /// Returns `None` if the node fails the ping or does not reply soon. It gets more time while `has_replied_since`
    /// shows that it is only busy: moving its sessions would add restores to the load.
    pub async fn ping(
        &mut self,
        election_timeout: Duration,
        has_replied_since: impl Fn(Instant) -> bool,
    ) -> Option<()> {
        let wait = election_timeout.clamp(PING_WAIT_MIN, PING_WAIT_MAX);
        let mut ping = pin!(self.client.call(ForwardRequest {
            execution_id: String::new(),
            call: Some(Call::Ping(Ping {})),
        }));
        for _ in 0..PING_WAITS_MAX {
            let since = Instant::now();
            match tokio::time::timeout(wait, &mut ping).await {
                Ok(reply) => return reply.is_ok().then_some(()),
                Err(_) if has_replied_since(since) => {}
                Err(_) => break,
            }
        }
        None
    }

    /// Returns whether the node accepts an offer, or `None` if it does not answer in time.
    pub async fn offer(mut self, offer: RunOffer) -> Option<bool> {
        let reply = self.client.call(ForwardRequest {
            execution_id: String::new(),
            call: Some(Call::Offer(offer)),
        });
        let reply = tokio::time::timeout(OFFER_TIMEOUT, reply)
            .await
            .ok()?
            .ok()?;
        serde_json::from_slice(&reply.into_inner().json).ok()
    }

    /// Runs a request in a session on the remote node. With `route`, that node finds or claims the session's owner first.
    pub async fn run(
        mut self,
        request: &ExecutionRequest,
        routing: RoutingState,
        wait: Option<Duration>,
        route: bool,
    ) -> Result<Execution, Error> {
        let owner = &request.owner;
        let encoded = encode_json(owner, RequestWire::new(request.clone(), routing));
        let run = ExecuteInSession {
            request_json: encoded.await,
            wait_ms: wait.map_or(0, ms),
            route,
        };
        let is_large = run.request_json.len() > offload::INLINE_BYTES_MAX;
        let (call, time_limit) = match wait {
            None => (Call::Execute(run), RUN_MAX),
            Some(wait) => (Call::Submit(run), ANSWER_MAX + wait),
        };
        let mut call = Request::new(ForwardRequest {
            execution_id: String::new(),
            call: Some(call),
        });
        call.set_timeout(time_limit);
        if is_large {
            // The other node must know whose share of its threads to use before it parses the request.
            let caller = Caller::on_behalf_of(request.principal.clone(), owner.clone(), "");
            caller.write_peer_headers(call.metadata_mut().as_mut());
        }
        let forwarded: ForwardedRun = self.call_with_effects(owner, call).await?;
        Ok(Execution {
            is_replayed: forwarded.replayed,
            ..forwarded.execution
        })
    }

    /// Makes a call that has side effects. If no answer arrives, the outcome is unknown.
    async fn call_with_effects<T: DeserializeOwned + Send + 'static>(
        &mut self,
        owner: &Owner,
        mut request: Request<ForwardRequest>,
    ) -> Result<T, Error> {
        let node = self.node.clone();
        let node = || node.clone();
        Caller::propagate_context(request.metadata_mut().as_mut());
        let reply = self.client.call(request).await;
        let reply = reply.map_err(|status| match service_error(&status) {
            Some(error) => error,
            None => {
                tracing::debug!(node = node(), %status, "a forwarded call was interrupted");
                Error::BrokeOff { node: node() }
            }
        })?;
        parse_json(owner, reply.into_inner().json)
            .await
            .map_err(|error| {
                tracing::warn!(node = node(), %error, "failed to parse another node's reply");
                Error::BrokeOff { node: node() }
            })
    }

    pub async fn get(
        self,
        caller: &Caller,
        id: &ExecutionId,
        wait: Duration,
    ) -> Result<Execution, Error> {
        let call = Call::Get(GetExecution { wait_ms: ms(wait) });
        self.call(caller, Some(id), call, wait).await
    }

    pub async fn output(
        self,
        caller: &Caller,
        id: &ExecutionId,
        query: OutputQuery,
    ) -> Result<(OutputPage, Status), Error> {
        let query_json = json(&query);
        let call = Call::Output(GetOutput { query_json });
        self.call(caller, Some(id), call, Duration::ZERO).await
    }

    pub async fn cancel(
        self,
        caller: &Caller,
        id: &ExecutionId,
        wait: Duration,
    ) -> Result<Status, Error> {
        let call = Call::Cancel(CancelExecution { wait_ms: ms(wait) });
        self.call(caller, Some(id), call, wait).await
    }

    pub async fn list(self, caller: &Caller, page: ListPage) -> Result<ExecutionList, Error> {
        let page_json = json(&page);
        let call = Call::List(ListExecutions { page_json });
        self.call(caller, None, call, Duration::ZERO).await
    }

    pub async fn answer_call(
        self,
        caller: &Caller,
        id: &ExecutionId,
        call_id: &str,
        result: CallResult,
    ) -> Result<Receipt, Error> {
        let call = Call::AnswerCall(AnswerCall {
            call_id: call_id.to_owned(),
            result_json: result.0,
        });
        self.call(caller, Some(id), call, Duration::ZERO).await
    }

    pub async fn follow(
        self,
        caller: &Caller,
        id: &ExecutionId,
        after: u64,
    ) -> Result<BoxStream<'static, Event>, Error> {
        let request = FollowRequest {
            execution_id: id.to_string(),
            after,
            as_client: false,
        };
        self.open_stream(caller, id, request).await
    }

    pub(crate) async fn follow_as_client(
        self,
        caller: &Caller,
        id: &ExecutionId,
    ) -> Result<BoxStream<'static, ClientEvent>, Error> {
        let request = FollowRequest {
            execution_id: id.to_string(),
            after: 0,
            as_client: true,
        };
        self.open_stream(caller, id, request).await
    }

    async fn open_stream<T: DeserializeOwned + Send + 'static>(
        mut self,
        caller: &Caller,
        id: &ExecutionId,
        request: FollowRequest,
    ) -> Result<BoxStream<'static, T>, Error> {
        let mut request = Request::new(request);
        caller.write_peer_headers(request.metadata_mut().as_mut());
        let node = self.node;
        let opened =
            tokio::time::timeout(caller.cluster_timeout(), self.client.follow(request)).await;
        let Ok(opened) = opened else {
            return Err(Error::Unreachable { node });
        };
        let items = opened.map_err(|status| query_error(&node, Some(id), &status))?;
        let owner = caller.owner.clone();
        let events = items.into_inner().then(move |item| {
            let item = item.map_err(|status| {
                tracing::debug!(node, %status, "lost the event stream of a remote execution");
            });
            let owner = owner.clone();
            async move { parse_json::<T>(&owner, item.ok()?.event_json).await.ok() }
        });
        let events = events
            .take_while(|event| ready(event.is_some()))
            .filter_map(ready);
        Ok(events.boxed())
    }

    async fn call<T: DeserializeOwned + Send + 'static>(
        mut self,
        caller: &Caller,
        id: Option<&ExecutionId>,
        call: Call,
        wait: Duration,
    ) -> Result<T, Error> {
        let node = self.node;
        let mut request = Request::new(ForwardRequest {
            execution_id: id.map(ExecutionId::to_string).unwrap_or_default(),
            call: Some(call),
        });
        request.set_timeout(wait + caller.cluster_timeout());
        caller.write_peer_headers(request.metadata_mut().as_mut());
        let reply = self.client.call(request).await;
        let reply = reply.map_err(|status| query_error(&node, id, &status))?;
        parse_json(&caller.owner, reply.into_inner().json)
            .await
            .map_err(|error| {
                tracing::warn!(node, %error, "failed to parse another node's reply");
                Error::Unreachable { node }
            })
    }
}

/// Extracts the remote service's error from a gRPC status. Returns `None` for other failures, such as transport errors.
fn service_error(status: &GrpcStatus) -> Option<Error> {
    let code = ErrorCode::from_text(status.metadata().get(CODE)?.to_str().ok()?)?;
    Some(Error::Remote {
        code,
        detail: status.message().into(),
        errno: status
            .metadata()
            .get(ERRNO)
            .and_then(|value| crate::workspace::errno_name(value.to_str().ok()?)),
    })
}

fn query_error(node: &str, id: Option<&ExecutionId>, status: &GrpcStatus) -> Error {
    match (status.code(), id) {
        (Code::NotFound, Some(id)) => Error::NotFound { id: *id },
        _ => {
            tracing::debug!(node, %status, "failed to query an execution on another node");
            Error::Unreachable {
                node: node.to_owned(),
            }
        }
    }
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("plain data always serializes to JSON")
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
