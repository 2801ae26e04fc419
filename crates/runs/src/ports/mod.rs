//! Lists a session's kept processes, and connects to their ports, through any node. `DESIGN.md` has the protocol.
//!
//! * `pipe`: one side of a connection, and the relay between two sides.
//! * `peer`: the stream between two nodes; `error`: why a request fails.

mod error;
mod peer;
mod pipe;

use std::io;
use std::time::Duration;

use base::erased::{TrackerExt as _, boxed};
use cluster::node::Cluster;
use cluster::peers::{PeerChannel, Purpose};
use cluster::proto::forward_client::ForwardClient;
use cluster::proto::port_message::Kind;
use cluster::proto::{ListProcessesRequest, OpenPort, PortDone, PortMessage, SessionRecord};
use common::caller::{Caller, Role};
use common::fair_semaphore::{FairPermit, FairSemaphore};
use futures::{SinkExt as _, TryStreamExt as _};
use sessions::{SessionId, Tenure, TenureEnd};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::{Request, Response, Status, Streaming};

pub use self::error::Error;
pub use self::pipe::{CHUNK_BYTES_MAX, ChunkSink, ChunkSource, Pipe, relay};
use crate::executions::Executions;
use crate::run::{CommandsError, KeptProcess, PortError};

/// Maximum number of forwarded connections on a node, before the reserve for other owners.
pub const CONNECTIONS_MAX: usize = 512;
/// How long a stopping node waits for its connections to tell their clients.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The service for the processes and ports of sessions. Cheap to clone.
#[derive(Clone)]
pub struct Ports {
    executions: Executions,
    cluster: Cluster,
    permits: FairSemaphore,
    relays: TaskTracker,
    stopping: CancellationToken,
}

/// An open connection to a session's port.
pub struct Connection {
    /// Ends when the session is transferred to another owner.
    pub tenure: Tenure,
    /// The server's side.
    pub pipe: Pipe<'static>,
    /// Counts the connection towards its owner's share. Hold it until the client's side is closed too.
    pub permit: FairPermit,
}

/// The node that may have a session's processes.
enum Location {
    Here,
    There(u64),
    /// No node has run the session, or its node has stopped since.
    Nowhere,
}

impl Ports {
    /// Creates the service.
    pub fn new(executions: Executions, cluster: Cluster) -> Self {
        Self {
            executions,
            cluster,
            permits: FairSemaphore::new(CONNECTIONS_MAX),
            relays: TaskTracker::new(),
            stopping: CancellationToken::new(),
        }
    }

    /// Lists the kept processes of the caller's session `name`.
    ///
    /// # Errors
    /// The session does not exist, or its node does not answer.
    #[boxed]
    pub async fn processes(&self, caller: &Caller, name: &str) -> Result<Vec<KeptProcess>, Error> {
        let record = self.executions.sessions()?.record(caller, name).await?;
        let (session, location) = self.locate(&record)?;
        let node = match location {
            Location::Here => return Ok(self.local_processes(&session).await),
            Location::There(node) => node,
            Location::Nowhere => return Ok(Vec::new()),
        };
        let request = ListProcessesRequest {
            session_id: session.0.to_vec(),
        };
        let mut client = self.client(node)?;
        let call = client.list_processes(peer_request(caller, request));
        let reply = self.await_reply(caller, node, call).await?;
        serde_json::from_slice(&reply.json).map_err(|error| {
            tracing::warn!(node, %error, "failed to parse another node's reply");
            self.unreachable(node)
        })
    }

    /// Lists the processes that this node keeps for a session.
    #[boxed]
    pub async fn local_processes(&self, session: &SessionId) -> Vec<KeptProcess> {
        match self.executions.runs().commands() {
            Some(commands) => commands.kept_processes(session).await,
            None => Vec::new(),
        }
    }

    /// Connects to a port of the caller's session `name`.
    ///
    /// # Errors
    /// The caller may not run commands in the session, has too many connections, or nothing listens on the port.
    #[boxed]
    pub async fn connect(
        &self,
        caller: &Caller,
        name: &str,
        port: u16,
    ) -> Result<Connection, Error> {
        caller.require(Role::User)?;
        let permit = self.admit(caller)?;
        let record = self.executions.sessions()?.record(caller, name).await?;
        let (session, location) = self.locate(&record)?;
        let tenure = Tenure::of_session(&self.cluster, session, &record, &[TenureEnd::Transferred]);
        let pipe = match location {
            Location::Here => self.connect_here(caller, &session, port).await?,
            Location::There(node) => self.connect_there(caller, &session, port, node).await?,
            Location::Nowhere => return Err(PortError::NoProcesses.into()),
        };
        Ok(Connection {
            tenure,
            pipe,
            permit,
        })
    }

    /// Serves a connection for another node, which has checked the caller's access to the session. Returns the
    /// messages for that node.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::connect`].
    #[boxed]
    pub async fn serve_peer(
        &self,
        caller: &Caller,
        session: SessionId,
        port: u16,
        inbox: Streaming<PortMessage>,
    ) -> Result<ReceiverStream<PortMessage>, Error> {
        let permit = self.admit(caller)?;
        let server = self.connect_here(caller, &session, port).await?;
        let (outbox, messages) = peer::outbox();
        let client = peer::pipe("the client's node", inbox, outbox.clone());
        let ports = self.clone();
        self.spawn(async move {
            let outcome = tokio::select! {
                biased;
                () = outbox.closed() => return,
                () = ports.stopping() => Err(io::Error::other(ports.stopping_error())),
                outcome = relay(client, server) => outcome,
            };
            drop(permit);
            let last = match outcome {
                Ok(()) => Kind::Done(PortDone {}),
                Err(error) => Kind::Failure(error.to_string()),
            };
            let _ = outbox.send(peer::message(last)).await;
        });
        Ok(ReceiverStream::new(messages))
    }

    /// Runs the relay of a connection, which must end soon after [`Self::stopping`].
    pub fn spawn(&self, relay: impl Future<Output = ()> + Send + 'static) {
        self.relays.spawn_boxed(relay);
    }

    /// Completes when this node stops.
    pub async fn stopping(&self) {
        self.stopping.cancelled().await;
    }

    /// Ends all connections, and refuses new ones.
    pub async fn close(&self) {
        self.stopping.cancel();
        self.relays.close();
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, self.relays.wait()).await;
    }

    fn stopping_error(&self) -> Error {
        Error::Stopping {
            node: self.cluster.name().to_string(),
        }
    }

    fn admit(&self, caller: &Caller) -> Result<FairPermit, Error> {
        if self.stopping.is_cancelled() {
            return Err(self.stopping_error());
        }
        let permit = self.permits.try_acquire(&caller.owner);
        permit.ok_or_else(|| Error::TooManyConnections {
            node: self.cluster.name().to_string(),
        })
    }

    /// Finds the session's node without claiming the session, because a claim would end its processes.
    fn locate(&self, record: &SessionRecord) -> Result<(SessionId, Location), Error> {
        let session = SessionId::of(record).map_err(sessions::Error::from)?;
        let owner = self.cluster.state().known_node(record.owner_node);
        let location = if self.cluster.node() == Some(record.owner_node) {
            Location::Here
        } else if owner
            .is_some_and(|node| node.alive && node.incarnation == record.owner_incarnation)
        {
            Location::There(record.owner_node)
        } else {
            Location::Nowhere
        };
        Ok((session, location))
    }

    async fn connect_here(
        &self,
        caller: &Caller,
        session: &SessionId,
        port: u16,
    ) -> Result<Pipe<'static>, Error> {
        let commands = self.executions.runs().commands();
        let commands = commands.ok_or(CommandsError::Off)?;
        let socket = commands.connect(session, port, caller).await?;
        let Pipe { source, sink } = Pipe::of_socket(socket);
        let explain = move |error: io::Error| {
            io::Error::other(format!(
                "the server on port {port} broke the connection: {error}"
            ))
        };
        Ok(Pipe {
            source: Box::pin(source.map_err(explain)),
            sink: Box::pin(sink.sink_map_err(explain)),
        })
    }

    async fn connect_there(
        &self,
        caller: &Caller,
        session: &SessionId,
        port: u16,
        node: u64,
    ) -> Result<Pipe<'static>, Error> {
        let (outbox, messages) = peer::outbox();
        let open = Kind::Open(OpenPort {
            session_id: session.0.to_vec(),
            port: port.into(),
        });
        let queued = outbox.try_send(peer::message(open));
        queued.expect("a new queue has space");
        let mut client = self.client(node)?;
        let call = client.connect_port(peer_request(caller, ReceiverStream::new(messages)));
        let inbox = self.await_reply(caller, node, call).await?;
        let name = format!(
            "the session's node, {},",
            self.cluster.peers().name_of(node)
        );
        Ok(peer::pipe(&name, inbox, outbox))
    }

    fn client(&self, node: u64) -> Result<ForwardClient<PeerChannel>, Error> {
        let channel = self.cluster.peers().channel(node, Purpose::Ports);
        channel
            .map(ForwardClient::new)
            .map_err(|_| self.unreachable(node))
    }

    async fn await_reply<T>(
        &self,
        caller: &Caller,
        node: u64,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Error> {
        match tokio::time::timeout(caller.cluster_timeout(), call).await {
            Ok(Ok(reply)) => Ok(reply.into_inner()),
            Ok(Err(status)) => Err(Error::of_status(
                self.cluster.peers().name_of(node),
                &status,
            )),
            Err(_) => Err(self.unreachable(node)),
        }
    }

    fn unreachable(&self, node: u64) -> Error {
        Error::Unreachable {
            node: self.cluster.peers().name_of(node),
        }
    }
}

fn peer_request<T>(caller: &Caller, message: T) -> Request<T> {
    let mut request = Request::new(message);
    caller.write_peer_headers(request.metadata_mut().as_mut());
    Caller::propagate_context(request.metadata_mut().as_mut());
    request
}
