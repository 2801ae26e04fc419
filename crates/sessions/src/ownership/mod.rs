//! Decides which node runs a session. A claim is a replicated command whose fence determines whose commits are
//! accepted. The choice of node affects only performance, never correctness.
//!
//! * `closed_ports`: the lapsed claims of dead nodes; `architecture`: which nodes can run a heap.
//! * `head_check`: detects a reset or deletion during a run.

mod architecture;
pub(super) mod closed_ports;
pub(super) mod head_check;

use std::time::{Duration, Instant};

use base::names::{Name, Writer, is_name};
use cluster::node::ProposeError;
use cluster::peers::Purpose;
use cluster::proto::command::Kind;
use cluster::proto::forward_client::ForwardClient;
use cluster::proto::forward_request::Call;
use cluster::proto::reply::Outcome;
use cluster::proto::{ClaimSession, ForwardRequest, IsWarm, Reason, SessionRecord};
use stored_data::engines;
use stored_data::internal_error::{BrokenInvariant, RecordKey};
use stored_data::proposal::Proposal;
use supervisor::{EngineId, Workers};

use super::eviction::Shortage;
use super::{CLAIM_TIMEOUT, Error, Fence, Inner, SessionOwner, Sessions, Target};

/// Time limit for another node to report whether one of its sessions is warm.
const WARM_QUERY_TIMEOUT: Duration = Duration::from_millis(500);
/// Time limit for a host to refuse a connection when probing for a closed port.
const PORT_PROBE_TIMEOUT: Duration = Duration::from_millis(100);

impl Sessions {
    /// Returns the node that runs `target`. An unclaimed session is claimed for this node, and with `may_create` a
    /// missing one is created. With `take_over`, the session is also claimed from a node that is not responding.
    ///
    /// # Errors
    /// Fails if the name is invalid, this node is isolated, or the claim is rejected or cannot be written.
    pub async fn owner(
        &self,
        target: &Target,
        principal: &str,
        take_over: bool,
        may_create: bool,
    ) -> Result<SessionOwner, Error> {
        let inner = &self.inner;
        let name = match target {
            Target::Session(name) => name,
            // A run in a heap needs no claim, so any node of its architecture can execute it.
            Target::Heap(heap) => {
                if let Some(engine) = Box::pin(inner.engine_for_routing(*heap)).await?
                    && let Some(required) = inner.foreign_architecture(&engine).await?
                {
                    return Ok(SessionOwner::AnyOf(required));
                }
                return Ok(SessionOwner::Here);
            }
        };
        check_name(name.plain())?;
        self.refuse_chat_name(name)?;
        // An isolated node cannot commit, and its claim would block the nodes that can.
        if inner.cluster.is_isolated() {
            return Err(Error::Isolated);
        }
        let mut record = inner.find(name).await?;
        // Do not claim a session that a node of another architecture has just created.
        if record.is_none() && inner.cluster.state().has_mixed_architectures() {
            Box::pin(self.refresh()).await?;
            record = inner.find(name).await?;
        }
        if record.is_none() && may_create {
            refuse_dot_name(name.plain())?;
        }
        let required = match &record {
            Some(record) => inner.required_architecture(&record.engine_id).await?,
            None => None,
        };
        // After a migration or a reset, the recorded owner may be unable to run the session.
        match record.filter(|record| inner.has_architecture(record.owner_node, required)) {
            Some(record) if inner.is_own(&record) => return Ok(SessionOwner::Here),
            Some(record) if !take_over && inner.is_owner_available(&record) => {
                return Ok(SessionOwner::There(record.owner_node));
            }
            _ => {}
        }
        if let Some(required) =
            required.filter(|required| *required != inner.engines.architecture())
        {
            return Ok(SessionOwner::AnyOf(required));
        }
        let (owner, index) = inner.claim(name, principal, None, may_create).await?;
        if owner != SessionOwner::Here
            && let Some(fence) = inner.lapsed_fence(name, index).await?
        {
            return Ok(inner
                .claim(name, principal, Some(fence), may_create)
                .await?
                .0);
        }
        Ok(owner)
    }

    /// Returns the engine for new heaps. A cross-built node first has to agree on it with the cluster.
    pub async fn current_engine(&self) -> Result<EngineId, Error> {
        if self.inner.engines.is_captured_locally() {
            Box::pin(self.inner.register_engine()).await?;
        }
        Ok(self.inner.engines.own().id())
    }

    /// Whether this node has released its sessions because it is cut off from the cluster.
    pub fn is_isolated(&self) -> bool {
        self.inner.cluster.is_isolated()
    }

    /// Waits until this node has applied every write acknowledged so far on any node. Use it when the local view of
    /// sessions turns out to be stale.
    ///
    /// # Errors
    /// Fails if the linearizable read fails, for example because there is no leader.
    pub async fn refresh(&self) -> Result<(), Error> {
        let deadline = Instant::now() + CLAIM_TIMEOUT;
        self.inner.cluster.linearizable(deadline).await?;
        Ok(())
    }
}

impl Inner {
    /// Looks up a session's record in the local state, which may be stale.
    pub(super) async fn find(&self, name: &Name) -> Result<Option<SessionRecord>, Error> {
        let state = self.cluster.state();
        // An active session's record is in memory but the name index is not, so try the cached id first.
        if let Some(id) = self.warm.id(name.as_stored())
            && let Some(record) = state.session(&id.0).await?
            && record.name == name.as_stored()
        {
            return Ok(Some(record));
        }
        let record = state.session_by_name(name).await?;
        if let Some(id) = record
            .as_ref()
            .and_then(|record| record.id[..].try_into().ok())
        {
            self.warm.cache_id(name.as_stored(), id);
        }
        Ok(record)
    }

    /// Returns whether this incarnation of this node holds the session's claim.
    pub(super) fn is_own(&self, record: &SessionRecord) -> bool {
        self.cluster.node() == Some(record.owner_node)
            && record.owner_incarnation == self.cluster.incarnation()
    }

    fn is_owner_available(&self, record: &SessionRecord) -> bool {
        let node = self.cluster.state().known_node(record.owner_node);
        // A draining node keeps the session until its accepted runs have ended.
        node.is_some_and(|node| node.alive && node.incarnation == record.owner_incarnation)
    }

    /// Returns the fence of the claim that blocked a takeover at log `index`, if the claiming node is dead.
    async fn lapsed_fence(&self, name: &Name, index: u64) -> Result<Option<Fence>, Error> {
        let Some(record) = self.find(name).await? else {
            return Ok(None);
        };
        let peers = self.cluster.peers();
        let has_lapsed = peers
            .is_port_closed(record.owner_node, PORT_PROBE_TIMEOUT)
            .await
            && self.closed_ports.record_closed(&record, index);
        Ok(has_lapsed.then_some(Fence(record.fence)))
    }

    /// Proposes a claim. Returns the node that holds the session afterwards, and the claim's log index.
    async fn claim(
        &self,
        name: &Name,
        principal: &str,
        lapsed_fence: Option<Fence>,
        may_create: bool,
    ) -> Result<(SessionOwner, u64), Error> {
        self.register_engine().await?;
        let mut session_id = [0; 16];
        getrandom::fill(&mut session_id).expect("the kernel provides random bytes");
        let claim = ClaimSession {
            name: name.as_stored().to_owned(),
            node: self.cluster.node().ok_or(ProposeError::NotMember)?,
            incarnation: self.cluster.incarnation(),
            engine_id: self.engines.own().id().0.to_vec(),
            // Without an id, the state machine refuses to create the session.
            session_id: if may_create {
                session_id.to_vec()
            } else {
                Vec::new()
            },
            lapsed_fence: lapsed_fence.unwrap_or(Fence::NONE).0,
        };
        let deadline = Instant::now() + CLAIM_TIMEOUT;
        let writer = Writer {
            principal,
            owner: name.owner(),
        };
        let committed = Proposal::new(&self.cluster, Kind::ClaimSession(claim), writer, deadline)
            .unless_isolated()
            .send();
        let committed = committed.await.map_err(|error| match error {
            // Whatever the outcome of the claim, no code has run.
            ProposeError::Unknown | ProposeError::NoLeader if self.cluster.is_isolated() => {
                Error::Isolated
            }
            error => error.into(),
        })?;
        self.applied(committed.index).await?;
        let owner = match committed.result {
            Ok(Outcome::SessionClaimed(_)) => {
                self.metrics.claimed();
                SessionOwner::Here
            }
            Err(refused) => match refused.reason() {
                Reason::Invalid if !may_create => return Err(Error::Deleted),
                Reason::ClaimedRecently => SessionOwner::There(refused.actual),
                Reason::StaleIncarnation if refused.actual == self.cluster.incarnation() => {
                    return Err(Error::LeaseExpired);
                }
                _ => return Err(Error::refused(&refused, name.plain())),
            },
            _ => return Err(BrokenInvariant("ClaimSession had an unexpected outcome").into()),
        };
        Ok((owner, committed.index))
    }

    /// Asks another node whether a session is warm there. Returns `None` if the node does not answer in time.
    pub(super) async fn is_warm_at(&self, node: u64, session_id: Vec<u8>) -> Option<bool> {
        let channel = self.cluster.peers().channel(node, Purpose::Forward).ok()?;
        let mut client = ForwardClient::new(channel);
        let reply = client.call(ForwardRequest {
            execution_id: String::new(),
            call: Some(Call::IsWarm(IsWarm { session_id })),
        });
        let answer = tokio::time::timeout(WARM_QUERY_TIMEOUT, reply)
            .await
            .ok()?
            .ok()?;
        serde_json::from_slice(&answer.into_inner().json).ok()
    }

    /// Waits until this node has applied the log entry at `index`.
    pub(super) async fn applied(&self, index: u64) -> Result<(), Error> {
        let deadline = Instant::now() + Duration::from_secs(5);
        if self.cluster.state().wait_applied(index, deadline).await {
            Ok(())
        } else {
            Err(cluster::node::ReadError::Lagging.into())
        }
    }

    /// Registers this node's engine with the cluster.
    pub(super) async fn register_engine(&self) -> Result<(), Error> {
        let registered = self.engines.register().await;
        registered.map_err(|error| Error::engine(self.engines.own().id(), error))
    }

    /// Returns the workers of a session's engine, starting the engine if necessary.
    pub(super) async fn workers(&self, engine: &[u8]) -> Result<Workers, Error> {
        let id = EngineId(RecordKey::Engine(engine).id("id", engine)?);
        loop {
            let error = match self.engines.workers(id).await {
                Ok(workers) => return Ok(workers),
                Err(error) => error,
            };
            // Evict idle processes of other engines, so that they do not prevent this engine from starting.
            let is_other = |engine| engine != self.engines.own().id();
            let is_crowded = matches!(error, engines::Error::TooMany { .. });
            match is_crowded
                .then(|| self.warm.take_victim(Shortage::Entries, is_other))
                .flatten()
            {
                Some(process) => Box::pin(process.into_session().close()).await,
                None if is_crowded && self.templates.evict_oldest(is_other) => {}
                None => return Err(Error::engine(id, error)),
            }
        }
    }
}

/// Refuses the name of a new session if clients would remove it from a URL's path.
///
/// # Errors
/// The name is `.` or `..`.
pub fn refuse_dot_name(name: &str) -> Result<(), Error> {
    if matches!(name, "." | "..") {
        let reason = "cannot be . or .., because a URL cannot contain that name; choose another";
        return Err(Error::Field {
            field: "session",
            reason,
        });
    }
    Ok(())
}

/// Checks that `name` is a valid session name.
pub(super) fn check_name(name: &str) -> Result<(), Error> {
    if is_name(name) {
        Ok(())
    } else {
        Err(Error::Name { bytes: name.len() })
    }
}
