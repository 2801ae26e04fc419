//! The admin client's connection to the cluster, through whichever endpoint responds.

use std::error::Error as _;
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use base::credentials::Credentials;
use base::tls::is_certificate_error;
use cluster::peers::{PeerChannel, may_have_taken_effect};
use cluster::proto::admin_client::AdminClient;
use cluster::proto::{AdminMember, NodeStatusReply, NodeStatusRequest, Target};
use common::config::{CredentialSource, default_directory, is_own_directory};
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tonic::{Code, Request, Response, Status};
use wire::diagnosis::is_confirmed;

use super::connection_args::ConnectionArgs;
use super::default_socket::socket_in;
use super::error::{AdminError, RetryDecision, failure_message, is_audit_refusal, retry_decision};
use super::patience::{Patience, describe};

/// The default address of a node's cluster port.
const ENDPOINT: &str = "127.0.0.1:7000";
/// Timeout for probing the default port. A local port responds immediately.
const PORT_PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout for a node's status request.
pub const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum hops when looking for the leader: from a node to the leader it knows, then to a newer one.
const HOPS_MAX: usize = 2;
/// A member counts as down after this many consecutive status requests have failed.
const PROBE_FAILURES_MAX: u32 = 5;
/// Delay between retries and between polls.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Interval between requests for the progress of a long call.
const PROGRESS_PERIOD: Duration = Duration::from_millis(500);
/// A member that lacks at most this many entries is not catching up, but following the writes.
const CAUGHT_UP_ENTRIES: u64 = 1000;
/// How long a call retries silently before it reports what it is waiting for.
const SILENT_WAIT: Duration = Duration::from_secs(1);

/// A connection to the cluster through one or more endpoints.
pub struct Connection {
    endpoints: Vec<(String, PeerChannel)>,
    patience: Patience,
    timeout: Duration,
}

impl Connection {
    /// Opens channels to the endpoints given on the command line, or to the local node if there are none.
    pub fn new(args: &ConnectionArgs) -> Result<Self, AdminError> {
        let credentials: Credentials = CredentialSource::from(&args.credentials).load()?;
        let mut endpoints = Vec::new();
        for endpoint in args
            .endpoints
            .iter()
            .filter(|endpoint| !endpoint.is_empty())
        {
            let channel = PeerChannel::connect(endpoint, &credentials)?;
            endpoints.push((endpoint.clone(), channel));
        }
        if endpoints.is_empty() {
            endpoints.push(match &args.directory_path {
                Some(directory) => {
                    let socket = directory.join("admin.sock");
                    let channel = PeerChannel::connect_unix(&socket)?;
                    (socket.display().to_string(), channel)
                }
                None => match own_socket() {
                    Some(socket) => (
                        socket.display().to_string(),
                        PeerChannel::connect_unix(&socket)?,
                    ),
                    None => (
                        ENDPOINT.to_owned(),
                        PeerChannel::connect(ENDPOINT, &credentials)?,
                    ),
                },
            });
        }
        Ok(Self {
            endpoints,
            patience: Patience::new(Duration::from_secs(args.timeout_secs)),
            timeout: Duration::from_secs(args.timeout_secs),
        })
    }

    /// The channels, in command-line order.
    pub fn channels(&self) -> impl Iterator<Item = PeerChannel> {
        self.endpoints.iter().map(|(_, channel)| channel.clone())
    }

    /// Whether a node's address is one of the endpoints.
    pub fn has_endpoint(&self, address: &str) -> bool {
        self.endpoints.iter().any(|(name, _)| name == address)
    }

    fn deadline(&self) -> Instant {
        self.patience.deadline()
    }

    /// Restarts the time limit if `description` differs from the previous one, and shows it during a long wait.
    pub fn observe_progress(&self, description: String) {
        self.patience.observe(description);
    }

    /// Whether the time limit has passed since the last progress.
    pub fn is_overdue(&self) -> bool {
        Instant::now() >= self.deadline()
    }

    /// Counts it as progress if the long operations of any member advance.
    pub async fn observe_operations(&self) {
        let Ok(overview) = self.any_status().await else {
            return;
        };
        let mut descriptions = Vec::new();
        for member in overview.members.iter().filter(|member| member.alive) {
            if let Some((_, status)) = self.first_status_of(&member.name).await
                && !status.operations.is_empty()
            {
                descriptions.push(format!(
                    "{} is {}",
                    member.name,
                    describe(&status.operations)
                ));
            }
        }
        self.observe_progress(descriptions.join("; "));
    }

    /// Counts it as progress if a member's long operations advance, or if it replays a part of the log that it lacks.
    pub async fn observe_catch_up(&self, leader: &NodeStatusReply, name: &str) {
        let Some((_, status)) = self.first_status_of(name).await else {
            return;
        };
        if !status.operations.is_empty() {
            self.observe_progress(format!("{name} is {}", describe(&status.operations)));
        } else if status.applied_index + CAUGHT_UP_ENTRIES < leader.committed_index {
            self.observe_progress(format!("{name} has applied entry {}", status.applied_index));
        }
    }

    /// Completes at the deadline, which the long operations of `node` extend.
    async fn wait_for_stall(&self, channel: &PeerChannel, node: &str) {
        loop {
            let left = self.deadline().saturating_duration_since(Instant::now());
            tokio::time::sleep(left.clamp(RETRY_DELAY, PROGRESS_PERIOD)).await;
            if let Ok(status) = self.status_of(channel.clone(), node).await {
                self.observe_progress(describe(&status.operations));
            }
            if Instant::now() >= self.deadline() {
                return;
            }
        }
    }

    /// Tries the call on each endpoint in turn, and retries transient failures until the deadline.
    pub async fn call<Q, R>(
        &self,
        request: Q,
        call: impl AsyncFn(AdminClient<PeerChannel>, Request<Q>) -> Result<Response<R>, Status>,
    ) -> Result<R, AdminError>
    where
        Q: Clone,
    {
        self.call_watching(None, request, call).await
    }

    /// Like [`Self::call`], for a call whose duration grows with the stored data. It times out only while the member
    /// `node` shows no progress. An empty name means the endpoint itself.
    pub async fn call_long<Q: Clone, R>(
        &self,
        node: &str,
        request: Q,
        call: impl AsyncFn(AdminClient<PeerChannel>, Request<Q>) -> Result<Response<R>, Status>,
    ) -> Result<R, AdminError> {
        self.call_watching(Some(node), request, call).await
    }

    async fn call_watching<Q: Clone, R>(
        &self,
        watched: Option<&str>,
        request: Q,
        call: impl AsyncFn(AdminClient<PeerChannel>, Request<Q>) -> Result<Response<R>, Status>,
    ) -> Result<R, AdminError> {
        let mut may_have_run = false;
        // The last failure at an endpoint that is known to respond.
        let mut reported: Option<String> = None;
        let mut notice_at = Some(Instant::now() + SILENT_WAIT);
        loop {
            let mut untrusted_endpoints = 0;
            let mut audit_refusals = 0;
            let mut last = None;
            for (_, channel) in &self.endpoints {
                let mut request = Request::new(request.clone());
                let left = self.deadline().saturating_duration_since(Instant::now());
                let expired: BoxFuture<'_, ()> = match watched {
                    Some(node) => Box::pin(self.wait_for_stall(channel, node)),
                    None => {
                        request.set_timeout(left.max(RETRY_DELAY));
                        Box::pin(tokio::time::sleep(left.max(RETRY_DELAY)))
                    }
                };
                let result = tokio::select! {
                    biased;
                    result = call(AdminClient::new(channel.clone()), request) => Some(result),
                    () = expired => None,
                };
                match result {
                    Some(Ok(reply)) => return Ok(reply.into_inner()),
                    Some(Err(status)) => match retry_decision(&status) {
                        RetryDecision::Final(AdminError::Refused { message }) if may_have_run => {
                            return Err(AdminError::OutcomeUnknown { message });
                        }
                        RetryDecision::Final(error) => return Err(error),
                        RetryDecision::Again => {
                            may_have_run |= may_have_taken_effect(&status);
                            untrusted_endpoints += usize::from(is_certificate_error(&status));
                            audit_refusals += usize::from(is_audit_refusal(&status));
                            last = Some(failure_message(&status));
                            // Only a status from a failed connection has a source.
                            if status.code() == Code::Unavailable && status.source().is_none() {
                                reported.clone_from(&last);
                            }
                        }
                    },
                    None => {
                        may_have_run = true;
                        last = Some("the request timed out".to_owned());
                    }
                }
            }
            if untrusted_endpoints == self.endpoints.len() && !may_have_run {
                return Err(AdminError::Untrusted {
                    last: last.unwrap_or_default(),
                });
            }
            let is_late = Instant::now() >= self.deadline();
            if is_late && reported.is_none() && Box::pin(self.any_status()).await.is_ok() {
                reported.clone_from(&last);
            }
            let to_error = |suffix: &str| match &reported {
                Some(reason) => AdminError::Unavailable {
                    reason: format!("{reason}{suffix}"),
                },
                None => self.no_answer(format!("{}{suffix}", last.as_deref().unwrap_or_default())),
            };
            // Unlike an election, a failing audit log needs the operator who is waiting for this command.
            if is_late || audit_refusals == self.endpoints.len() {
                return Err(to_error(if may_have_run {
                    "; an attempt got no reply and may have taken effect"
                } else {
                    ""
                }));
            }
            if notice_at.take_if(|at| Instant::now() >= *at).is_some() {
                let advice = if reported.is_some() {
                    ""
                } else {
                    ". If the server is not running, start it; if it runs elsewhere, pass --directory-path or --endpoints"
                };
                let secs = self.timeout.as_secs();
                eprintln!(
                    "mcp-v8: {}; retrying for up to {secs} s{advice}",
                    to_error("")
                );
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Fetches a node's status, with a short timeout. An empty `node` means the endpoint itself.
    pub async fn status_of(
        &self,
        channel: PeerChannel,
        node: &str,
    ) -> Result<NodeStatusReply, Status> {
        let request = NodeStatusRequest {
            target: Some(target(node)),
        };
        let mut client = AdminClient::new(channel);
        match tokio::time::timeout(STATUS_TIMEOUT, client.node_status(request)).await {
            Ok(answer) => answer.map(Response::into_inner),
            Err(_) => Err(Status::deadline_exceeded("the request timed out")),
        }
    }

    /// Returns the most authoritative status, with its member list: the leader's, if there is a leader.
    pub async fn overview(&self) -> Result<NodeStatusReply, AdminError> {
        let mut best = self.any_status().await?;
        // A former leader knows its successor, unless it is partitioned.
        for _ in 0..HOPS_MAX {
            match self.leader_after(&best).await {
                Some(leader) => best = leader,
                None => break,
            }
        }
        Ok(best)
    }

    /// Fetches the status of the leader that `queried` follows, through any endpoint that can reach it.
    async fn leader_after(&self, queried: &NodeStatusReply) -> Option<NodeStatusReply> {
        if queried.leader == 0 || queried.leader == queried.node {
            return None;
        }
        let (_, leader) = self.first_status_of(&queried.leader.to_string()).await?;
        Some(leader).filter(|leader| leader.term >= queried.term)
    }

    /// Fetches a member's status through the endpoint that responds first.
    pub async fn first_status_of(&self, node: &str) -> Option<(PeerChannel, NodeStatusReply)> {
        let queried = self.channels().map(async |channel| {
            let status = self.status_of(channel.clone(), node).await.ok()?;
            Some((channel, status))
        });
        let mut answers: FuturesUnordered<_> = queried.collect();
        while let Some(answer) = answers.next().await {
            if answer.is_some() {
                return answer;
            }
        }
        None
    }

    /// Returns the status of the first endpoint that has a confirmed leader, or else the one with the highest term.
    /// This does not wait for an election, so it returns quickly.
    async fn any_status(&self) -> Result<NodeStatusReply, AdminError> {
        let (mut last, mut refused, mut best) = (String::new(), None, None::<NodeStatusReply>);
        let mut untrusted_endpoints = 0;
        let queried = self.channels().map(|channel| self.status_of(channel, ""));
        let mut answers: FuturesUnordered<_> = queried.collect();
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(status) if status.leader != 0 && is_confirmed(&status) => return Ok(status),
                Ok(status) if best.as_ref().is_none_or(|best| best.term < status.term) => {
                    best = Some(status);
                }
                Ok(_) => {}
                Err(status) => match retry_decision(&status) {
                    RetryDecision::Final(error) => refused = Some(error),
                    RetryDecision::Again => {
                        untrusted_endpoints += usize::from(is_certificate_error(&status));
                        last = failure_message(&status);
                    }
                },
            }
        }
        match (best, refused) {
            (Some(best), _) => Ok(best),
            (None, Some(refused)) => Err(refused),
            (None, None) if untrusted_endpoints == self.endpoints.len() => {
                Err(AdminError::Untrusted { last })
            }
            (None, None) => Err(self.no_answer(last)),
        }
    }

    pub(super) fn no_answer(&self, last: String) -> AdminError {
        AdminError::NoAnswer {
            tried: self
                .endpoints
                .iter()
                .map(|(name, _)| name.clone())
                .collect(),
            last,
        }
    }

    /// Calls `ask` for each live member. Members that are down get an error instead, and removed ones are omitted.
    pub async fn ask_each_member<T>(
        &self,
        members: &[AdminMember],
        ask: impl AsyncFn(&Self, Target) -> Result<T, AdminError>,
    ) -> Vec<(String, Result<T, AdminError>)> {
        let mut answers = Vec::with_capacity(members.len());
        for member in members {
            let answer = tokio::select! {
                biased;
                () = self.wait_until_down(member) => Err(AdminError::Refused {
                    message: "the node is down".to_owned(),
                }),
                answer = ask(self, target(&member.name)) => answer,
            };
            answers.push((member.name.clone(), answer));
        }
        // `members` may come from a node that had not yet applied a removal.
        if answers.iter().any(|(_, answer)| answer.is_err())
            && let Some(newest) = self.newest_status().await
        {
            let is_member = |name: &String| newest.members.iter().any(|it| it.name == *name);
            answers.retain(|(name, answer)| answer.is_ok() || is_member(name));
        }
        answers
    }

    /// Completes when a member does not respond. `alive` lags by a lease, and never changes without a quorum.
    async fn wait_until_down(&self, member: &AdminMember) {
        let mut failures = 0;
        while member.alive && failures < PROBE_FAILURES_MAX {
            tokio::time::sleep(RETRY_DELAY).await;
            if self.first_status_of(&member.name).await.is_some() {
                failures = 0;
                tokio::time::sleep(STATUS_TIMEOUT).await;
            } else {
                failures += 1;
            }
        }
    }

    /// Returns the status of the member endpoint that has applied the most of the log.
    async fn newest_status(&self) -> Option<NodeStatusReply> {
        let queries = self.channels().map(|channel| self.status_of(channel, ""));
        let statuses = futures::future::join_all(queries).await;
        let of_members = statuses
            .into_iter()
            .flatten()
            .filter(|it| !it.members.is_empty());
        of_members.max_by_key(|status| status.applied_index)
    }

    /// Polls the cluster status until `look` returns a value or the deadline passes.
    pub async fn wait<T>(
        &self,
        waiting: &str,
        look: impl AsyncFn(&NodeStatusReply) -> Option<T>,
    ) -> Result<T, AdminError> {
        loop {
            if let Some(found) = look(&self.overview().await?).await {
                return Ok(found);
            }
            if Instant::now() >= self.deadline() {
                return Err(AdminError::TimedOut {
                    waited: self.timeout,
                    waiting: waiting.to_owned(),
                });
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

/// Addresses a call to `node`, or to the receiving node if the name is empty.
pub fn target(node: &str) -> Target {
    Target {
        node: node.to_owned(),
        relayed: false,
    }
}

/// Finds a member by name or id.
pub fn member<'a>(status: &'a NodeStatusReply, name: &str) -> Option<&'a AdminMember> {
    let members = &status.members;
    members
        .iter()
        .find(|member| member.name == name)
        .or_else(|| {
            members
                .iter()
                .find(|member| member.node.to_string() == name)
        })
}

/// The admin socket of this user's node in the default directory, or else of this project's stdio clients. Returns
/// `None` if something listens on the default port, because that node and this one would belong to different clusters.
fn own_socket() -> Option<PathBuf> {
    let directory = default_directory();
    let own = is_own_directory(&directory);
    let socket = socket_in(&directory, &std::env::current_dir().unwrap_or_default());
    let address = ENDPOINT
        .parse()
        .expect("the default endpoint is a valid address");
    let listens = || TcpStream::connect_timeout(&address, PORT_PROBE_TIMEOUT).is_ok();
    (own && socket.exists() && !listens()).then_some(socket)
}
