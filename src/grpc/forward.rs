//! The gRPC service through which other nodes start and query executions on this node.

use std::future::ready;
use std::time::Duration;

use cluster::proto::forward_request::Call;
use cluster::proto::port_message::Kind;
use cluster::proto::{
    ExecuteInSession, FollowItem, FollowRequest, ForwardReply, ForwardRequest, InspectReply,
    InspectRequest, ListProcessesReply, ListProcessesRequest, PortMessage, forward_server,
};
use common::caller::{Caller, Owner};
use common::error_code::CallerError as _;
use common::offload::{encode_json, parse_json};
use futures::stream::BoxStream;
use futures::{Stream, StreamExt as _};
use runs::client_calls::{CallOwner, Locator};
use runs::client_tools::CallResult;
use runs::executions::Executions;
use runs::ports::{self, Ports};
use runs::run::{ClientEvent, ExecutionId, ForwardedRun, RequestWire, Runs};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sessions::{SessionId, Sessions};
use tonic::{Request, Response, Status, Streaming};

use super::error_status;

/// Maximum time that a request may wait for an execution.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// One node's implementation of the forwarding service.
pub struct ForwardService {
    executions: Executions,
    runs: Runs,
    ports: Ports,
}

impl ForwardService {
    /// Serves this node's executions. Only a delegated run is forwarded again.
    pub fn new(executions: Executions, ports: Ports) -> Self {
        let runs = executions.runs().clone();
        Self {
            executions,
            runs,
            ports,
        }
    }
}

impl ForwardService {
    async fn run(
        &self,
        owner: &Owner,
        run: ExecuteInSession,
        wait: Option<Duration>,
    ) -> Result<Vec<u8>, Status> {
        let bytes = run.request_json.len();
        let request = parse_json::<RequestWire>(owner, run.request_json).await;
        let (mut request, routing) = request.map_err(malformed)?.into_parts();
        let owner = request.owner.clone();
        let hold = self.runs.memory().in_flight().hold_forwarded(&owner, bytes);
        let hold = hold.await.map_err(error_status)?;
        request.request_bytes = hold.downgrade();
        let execution = if run.route {
            self.executions.run_for_peer(request, routing, wait).await
        } else {
            self.executions.run_here(request, routing, wait).await
        };
        let forwarded = ForwardedRun::from(execution.map_err(error_status)?);
        Ok(encode_json(&owner, forwarded).await)
    }

    async fn answer(
        &self,
        caller: &Caller,
        execution_id: &str,
        call: Call,
    ) -> Result<Vec<u8>, Status> {
        let seen = || {
            let id = id(execution_id)?;
            let seen = self.runs.require_visible(caller, &id);
            seen.map(|()| id).map_err(error_status)
        };
        Ok(match call {
            Call::Get(get) => {
                let execution = self.runs.wait(&seen()?, wait(get.wait_ms)).await;
                encode_json(&caller.owner, execution.map_err(error_status)?).await
            }
            Call::Output(output) => {
                let query = parsed(&output.query_json)?;
                let page = self.runs.output(&seen()?, query);
                encode_json(&caller.owner, page.map_err(error_status)?).await
            }
            Call::Cancel(cancel) => {
                let id = seen()?;
                let status = self.runs.cancel_and_wait(&id, wait(cancel.wait_ms)).await;
                json(&status.map_err(error_status)?)
            }
            Call::AnswerCall(answer) => {
                let result = CallResult(answer.result_json);
                let receipt = self
                    .runs
                    .answer_call(caller, &seen()?, &answer.call_id, result);
                json(&receipt.map_err(error_status)?)
            }
            Call::List(list) => {
                // A peer claims the sessions of a drained node once they have no unfinished run.
                self.runs.await_background_files().await;
                json(&self.runs.list(parsed(&list.page_json)?))
            }
            Call::Execute(execute) => self.run(&caller.owner, execute, None).await?,
            Call::Submit(submit) => {
                let wait = wait(submit.wait_ms);
                self.run(&caller.owner, submit, Some(wait)).await?
            }
            Call::AwaitApplied(entry) => json(&self.executions.await_applied(entry.index).await),
            Call::Offer(offer) => json(&self.executions.accept_offer(offer).await),
            Call::Ping(_) => Vec::new(),
            Call::TakeBack(taken) => {
                let calls = self.executions.client_calls();
                let owner = taken
                    .caller
                    .ok_or_else(|| Status::invalid_argument("the request needs a caller"))?;
                json(&calls.cancel(&owner, &taken.client, &taken.call))
            }
            Call::ReadCallStream(read) => {
                let (owner, locator) = call_address(read.caller, &read.locator)?;
                let calls = self.executions.client_calls();
                json(
                    &calls
                        .read_local_stream(owner, locator, read.after, wait(read.wait_ms))
                        .await,
                )
            }
            Call::SseMessage(message) => {
                let receipt = self
                    .executions
                    .client_calls()
                    .receive_sse_message(message)
                    .await;
                serde_json::to_vec(&receipt).expect("plain data serializes to JSON")
            }
            Call::AnswerForm(answer) => {
                let (owner, locator) = call_address(answer.caller, &answer.locator)?;
                self.executions.client_calls().answer_local_form(
                    owner,
                    locator,
                    answer.response_json,
                );
                Vec::new()
            }
            Call::IsWarm(request) => {
                json(&self.executions.is_warm(&session_id(&request.session_id)?))
            }
        })
    }
}

#[base::erased::grpc_service]
impl forward_server::Forward for ForwardService {
    async fn call(
        &self,
        request: Request<ForwardRequest>,
    ) -> Result<Response<ForwardReply>, Status> {
        let caller = Caller::of_peer(request.metadata().as_ref());
        let ForwardRequest { execution_id, call } = request.into_inner();
        let call = call.ok_or_else(|| Status::invalid_argument("the request specifies no call"))?;
        // Pings are frequent and have no caller, so they get no tracing span.
        if matches!(call, Call::Ping(_)) {
            // Nodes of every version claim the sessions of a node that fails a ping.
            if self.executions.sessions().is_ok_and(Sessions::is_isolated) {
                return Err(Status::unavailable("this node is isolated"));
            }
            return Ok(Response::new(ForwardReply { json: Vec::new() }));
        }
        let asks = caller.clone();
        let span = tracing::debug_span!("forwarded", request_id = %caller.id, otel.kind = "server");
        let answered = caller.run_in_trace(span, Box::pin(self.answer(&asks, &execution_id, call)));
        Ok(Response::new(ForwardReply {
            json: answered.await?,
        }))
    }

    async fn inspect(
        &self,
        request: Request<InspectRequest>,
    ) -> Result<Response<InspectReply>, Status> {
        let sessions = self.executions.sessions().map_err(error_status)?;
        let caller = Caller::of_peer(request.metadata().as_ref());
        let reply = sessions
            .inspect_for_peer(&caller.owner, request.into_inner())
            .await;
        reply.map(Response::new).map_err(error_status)
    }

    async fn list_processes(
        &self,
        request: Request<ListProcessesRequest>,
    ) -> Result<Response<ListProcessesReply>, Status> {
        let session = session_id(&request.get_ref().session_id)?;
        let json = json(&self.ports.local_processes(&session).await);
        Ok(Response::new(ListProcessesReply { json }))
    }

    type ConnectPortStream = BoxStream<'static, Result<PortMessage, Status>>;

    async fn connect_port(
        &self,
        request: Request<Streaming<PortMessage>>,
    ) -> Result<Response<BoxStream<'static, Result<PortMessage, Status>>>, Status> {
        let caller = Caller::of_peer(request.metadata().as_ref());
        let mut inbox = request.into_inner();
        let first = tokio::time::timeout(caller.cluster_timeout(), inbox.message()).await;
        let first = first.unwrap_or(Ok(None))?;
        let Some(Kind::Open(open)) = first.and_then(|message| message.kind) else {
            return Err(Status::invalid_argument("the first message must be `open`"));
        };
        let session = session_id(&open.session_id)?;
        let port =
            u16::try_from(open.port).map_err(|_| Status::invalid_argument("invalid port"))?;
        let messages = self.ports.serve_peer(&caller, session, port, inbox).await;
        Ok(Response::new(
            messages.map_err(port_status)?.map(Ok).boxed(),
        ))
    }

    type FollowStream = BoxStream<'static, Result<FollowItem, Status>>;

    async fn follow(
        &self,
        request: Request<FollowRequest>,
    ) -> Result<Response<BoxStream<'static, Result<FollowItem, Status>>>, Status> {
        let caller = Caller::of_peer(request.metadata().as_ref());
        let FollowRequest {
            execution_id,
            after,
            as_client,
        } = request.into_inner();
        let id = id(&execution_id)?;
        self.runs
            .require_visible(&caller, &id)
            .map_err(error_status)?;
        let adapt = self.runs.event_for_peers();
        let events = if as_client {
            let events = self
                .runs
                .client_events(&caller, &id)
                .map_err(error_status)?;
            let events = events.filter_map(move |event| {
                ready(match event {
                    ClientEvent::Output(event) => adapt(event).map(ClientEvent::Output),
                    other => Some(other),
                })
            });
            encode_each(caller.owner, events)
        } else {
            let events = self.runs.events_after(&id, after).map_err(error_status)?;
            let events = events.filter_map(move |event| ready(adapt(event)));
            encode_each(caller.owner, events)
        };
        let events = events.map(|event_json| Ok(FollowItem { event_json }));
        Ok(Response::new(events.boxed()))
    }
}

fn id(text: &str) -> Result<ExecutionId, Status> {
    text.parse()
        .map_err(|_| Status::invalid_argument("invalid execution id"))
}

fn session_id(bytes: &[u8]) -> Result<SessionId, Status> {
    SessionId::try_from(bytes).map_err(|_| Status::invalid_argument("invalid session id"))
}

/// Like [`error_status`], with the error's hint as the details.
fn port_status(error: ports::Error) -> Status {
    let hint = error.hint().as_deref().unwrap_or_default().to_owned();
    let status = error_status(error);
    let metadata = status.metadata().clone();
    Status::with_details_and_metadata(status.code(), status.message(), hint.into(), metadata)
}

fn call_address(owner: Option<CallOwner>, locator: &str) -> Result<(CallOwner, Locator), Status> {
    owner
        .zip(Locator::parse(locator))
        .ok_or_else(|| Status::invalid_argument("the request needs a caller and a valid locator"))
}

fn wait(ms: u64) -> Duration {
    Duration::from_millis(ms).min(WAIT_MAX)
}

fn parsed<T: DeserializeOwned>(json: &[u8]) -> Result<T, Status> {
    serde_json::from_slice(json).map_err(malformed)
}

fn malformed(error: serde_json::Error) -> Status {
    Status::invalid_argument(error.to_string())
}

fn encode_each<T: Serialize + Send + 'static>(
    owner: Owner,
    events: impl Stream<Item = T> + Send + 'static,
) -> BoxStream<'static, Vec<u8>> {
    let encoded = events.then(move |event| {
        let owner = owner.clone();
        async move { encode_json(&owner, event).await }
    });
    encoded.boxed()
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("plain data serializes to JSON")
}
