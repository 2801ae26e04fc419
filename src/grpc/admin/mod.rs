//! The admin gRPC service. A call that is meant for the leader or for a specific node is relayed there in one hop.

mod blob_calls;
mod convert;
mod engine_calls;
mod erasure;
mod keys;
mod maintenance;
mod mcp_servers;
mod members;
mod relay;
mod status;

use std::time::Duration;

use cluster::node::ProposeError;
use cluster::proto::admin_server::Admin;
use cluster::proto::{
    AddEngineReply, AddEngineRequest, AddMemberReply, AddMemberRequest, BeginMcpLoginReply,
    BeginMcpLoginRequest, BlobStandingReply, BlobStandingRequest, ChangeMemberReply,
    ChangeMemberRequest, CompactReply, CompactRequest, ContentsReply, ContentsRequest,
    CreateKeyReply, CreateKeyRequest, DeclareBlobsLostReply, DeclareBlobsLostRequest,
    DiskUsageReply, DiskUsageRequest, EngineSuspensionReply, EngineUsageReply, EngineUsageRequest,
    EraseRequest, ErasureStatus, FinishMcpLoginReply, FinishMcpLoginRequest, ListEnginesReply,
    ListEnginesRequest, ListErasuresReply, ListErasuresRequest, ListKeysReply, ListKeysRequest,
    McpLogoutReply, McpLogoutRequest, MemberChange, MoveEngineReply, MoveEngineRequest,
    MoveLeadReply, MoveLeadRequest, NodeStatusReply, NodeStatusRequest, PurgeLogReply,
    PurgeLogRequest, ReclaimReply, ReclaimRequest, ResumeEngineRequest, RevokeKeyReply,
    RevokeKeyRequest, SetDrainingReply, SetDrainingRequest, SetEngineReply, SetEngineRequest,
    SetTasksPausedReply, SetTasksPausedRequest, StateHashReply, StateHashRequest,
    SuspendEngineRequest, TakeSnapshotReply, TakeSnapshotRequest, Target,
};
use common::audit::{AuditNote, NameList};
use service::Services;
use service::erasure::Erasures;
use tonic::{Request, Response, Status};

use self::relay::{Destination, Relay};
use super::deadline;

/// Server-side timeout for a membership change. The caller's deadline may be shorter.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// One node's implementation of the admin service.
pub struct AdminService {
    services: Services,
    relay: Relay,
}

type Reply<T> = Result<Response<T>, Status>;

impl AdminService {
    /// Creates the service for this node.
    pub fn new(services: Services) -> Self {
        let relay = Relay::new(services.cluster.clone());
        Self { services, relay }
    }
}

/// Relays the request and returns early if it is meant for another node; otherwise continues with the local handler.
macro_rules! here_or_relay {
    ($self:ident, $request:ident, $place:expr, $method:ident) => {
        let mut $request = $request.into_inner();
        let target = $request.target.take().unwrap_or_default();
        if let Some(mut client) = $self.relay.to($place, &target)? {
            $request.target = Some(Target {
                relayed: true,
                ..target
            });
            return client.$method($request).await.map_err(relay::failed);
        }
    };
}

#[base::erased::grpc_service]
impl Admin for AdminService {
    async fn node_status(&self, request: Request<NodeStatusRequest>) -> Reply<NodeStatusReply> {
        here_or_relay!(self, request, Destination::Named, node_status);
        status::node_status(&self.services).await
    }

    async fn add_member(&self, request: Request<AddMemberRequest>) -> Reply<AddMemberReply> {
        audit_member(&request.get_ref().address);
        here_or_relay!(self, request, Destination::Leader, add_member);
        members::add(&self.services, request).await
    }

    async fn change_member(
        &self,
        request: Request<ChangeMemberRequest>,
    ) -> Reply<ChangeMemberReply> {
        audit_member(&request.get_ref().member);
        audit_change(match request.get_ref().change() {
            MemberChange::Promote => "promote",
            MemberChange::Demote => "demote",
            MemberChange::Remove => "remove",
            MemberChange::Unspecified => "unspecified",
        });
        here_or_relay!(self, request, Destination::Leader, change_member);
        members::change(&self.services, &self.relay, request).await
    }

    async fn transfer_leader(&self, request: Request<MoveLeadRequest>) -> Reply<MoveLeadReply> {
        audit_member(&request.get_ref().to);
        here_or_relay!(self, request, Destination::Leader, transfer_leader);
        members::transfer_leader(&self.services, &self.relay, request).await
    }

    async fn set_draining(&self, request: Request<SetDrainingRequest>) -> Reply<SetDrainingReply> {
        members::set_draining(&self.services, &self.relay, request).await
    }

    async fn take_snapshot(
        &self,
        request: Request<TakeSnapshotRequest>,
    ) -> Reply<TakeSnapshotReply> {
        here_or_relay!(self, request, Destination::Named, take_snapshot);
        let _ = request;
        maintenance::take_snapshot(&self.services).await
    }

    async fn purge_log(&self, request: Request<PurgeLogRequest>) -> Reply<PurgeLogReply> {
        here_or_relay!(self, request, Destination::Named, purge_log);
        let _ = request;
        maintenance::purge_log(&self.services).await
    }

    async fn state_hash(&self, request: Request<StateHashRequest>) -> Reply<StateHashReply> {
        here_or_relay!(self, request, Destination::Named, state_hash);
        status::state_hash(&self.services, request).await
    }

    async fn contents(&self, request: Request<ContentsRequest>) -> Reply<ContentsReply> {
        here_or_relay!(self, request, Destination::Named, contents);
        let _ = request;
        status::contents(&self.services).await
    }

    async fn blob_standing(
        &self,
        request: Request<BlobStandingRequest>,
    ) -> Reply<BlobStandingReply> {
        here_or_relay!(self, request, Destination::Named, blob_standing);
        blob_calls::status(&self.services, request).await
    }

    async fn declare_blobs_lost(
        &self,
        request: Request<DeclareBlobsLostRequest>,
    ) -> Reply<DeclareBlobsLostReply> {
        blob_calls::declare_lost(&self.services, request).await
    }

    async fn reclaim(&self, request: Request<ReclaimRequest>) -> Reply<ReclaimReply> {
        here_or_relay!(self, request, Destination::Leader, reclaim);
        let _ = request;
        blob_calls::reclaim(&self.services).await
    }

    async fn plan_erasure(&self, request: Request<EraseRequest>) -> Reply<ErasureStatus> {
        let caller = deadline::caller(request.metadata());
        let request = request.into_inner();
        erasure::audit_request(&request);
        let planned = self.erasures().plan(&caller, &request).await;
        planned.map(Response::new).map_err(erasure::failed)
    }

    async fn erase(&self, request: Request<EraseRequest>) -> Reply<ErasureStatus> {
        let caller = deadline::caller(request.metadata());
        let request = request.into_inner();
        erasure::audit_request(&request);
        let started = self.erasures().start(&caller, &request).await;
        let status = started.map_err(erasure::failed)?;
        erasure::audit_started(&status);
        Ok(Response::new(status))
    }

    async fn list_erasures(
        &self,
        request: Request<ListErasuresRequest>,
    ) -> Reply<ListErasuresReply> {
        let caller = deadline::caller(request.metadata());
        let listed = self.erasures().list(&caller).await;
        let erasures = listed.map_err(erasure::failed)?;
        Ok(Response::new(ListErasuresReply { erasures }))
    }

    async fn compact(&self, request: Request<CompactRequest>) -> Reply<CompactReply> {
        here_or_relay!(self, request, Destination::Named, compact);
        let _ = request;
        maintenance::compact(&self.services).await
    }

    async fn disk_usage(&self, request: Request<DiskUsageRequest>) -> Reply<DiskUsageReply> {
        here_or_relay!(self, request, Destination::Named, disk_usage);
        status::disk_usage(&self.services, request).await
    }

    async fn set_tasks_paused(
        &self,
        request: Request<SetTasksPausedRequest>,
    ) -> Reply<SetTasksPausedReply> {
        maintenance::set_tasks_paused(&self.services, request).await
    }

    async fn list_engines(&self, _: Request<ListEnginesRequest>) -> Reply<ListEnginesReply> {
        engine_calls::list(&self.services).await
    }

    async fn add_engine(&self, request: Request<AddEngineRequest>) -> Reply<AddEngineReply> {
        engine_calls::add(&self.services, request).await
    }

    async fn set_engine(&self, request: Request<SetEngineRequest>) -> Reply<SetEngineReply> {
        engine_calls::set_state(&self.services, request).await
    }

    async fn suspend_engine(
        &self,
        request: Request<SuspendEngineRequest>,
    ) -> Reply<EngineSuspensionReply> {
        let request = request.into_inner();
        engine_calls::audit(&request.id);
        let change = self
            .services
            .engines
            .suspend(&request.id, request.force)
            .await;
        engine_calls::confirm(&self.services, change)
            .await
            .map(Response::new)
    }

    async fn resume_engine(
        &self,
        request: Request<ResumeEngineRequest>,
    ) -> Reply<EngineSuspensionReply> {
        let request = request.into_inner();
        engine_calls::audit(&request.id);
        let change = self.services.engines.end_suspension(&request.id).await;
        engine_calls::confirm(&self.services, change)
            .await
            .map(Response::new)
    }

    async fn move_engine(&self, request: Request<MoveEngineRequest>) -> Reply<MoveEngineReply> {
        engine_calls::set_move_policy(&self.services, request.get_ref()).await
    }

    async fn engine_usage(&self, request: Request<EngineUsageRequest>) -> Reply<EngineUsageReply> {
        engine_calls::usage(&self.services, &request.get_ref().engine).await
    }

    async fn list_mcp_servers(
        &self,
        request: Request<cluster::proto::ListMcpServersRequest>,
    ) -> Reply<cluster::proto::ListMcpServersReply> {
        here_or_relay!(self, request, Destination::Named, list_mcp_servers);
        let reply = mcp_servers::list(&self.services.mcp_servers, request.start).await;
        Ok(Response::new(reply))
    }

    async fn begin_mcp_login(
        &self,
        request: Request<BeginMcpLoginRequest>,
    ) -> Reply<BeginMcpLoginReply> {
        let scopes = &request.get_ref().scopes;
        if !scopes.is_empty() {
            AuditNote::update_current(|entry| entry.target.scopes = Some(NameList::new(scopes)));
        }
        mcp_servers::audit(&request.get_ref().server);
        here_or_relay!(self, request, Destination::Named, begin_mcp_login);
        let servers = &self.services.mcp_servers;
        let prompt = servers
            .begin_login(&request.server, &request.redirect_uri, &request.scopes)
            .await;
        let prompt = prompt.map_err(mcp_servers::login_failed)?;
        Ok(Response::new(BeginMcpLoginReply {
            node: self.services.cluster.name().to_string(),
            authorization_url: prompt.authorization_url,
            redirect_uri: prompt.redirect_uri,
        }))
    }

    async fn finish_mcp_login(
        &self,
        request: Request<FinishMcpLoginRequest>,
    ) -> Reply<FinishMcpLoginReply> {
        mcp_servers::audit(&request.get_ref().server);
        here_or_relay!(self, request, Destination::Named, finish_mcp_login);
        let servers = &self.services.mcp_servers;
        let finished = servers
            .finish_login(&request.server, &request.callback_url)
            .await;
        let refreshable = Some(finished.map_err(mcp_servers::login_failed)?);
        Ok(Response::new(FinishMcpLoginReply { refreshable }))
    }

    async fn mcp_logout(&self, request: Request<McpLogoutRequest>) -> Reply<McpLogoutReply> {
        let server = request.into_inner().server;
        mcp_servers::audit(&server);
        let logout = self.services.mcp_servers.logout(&server).await;
        let logout = logout.map_err(mcp_servers::login_failed)?;
        Ok(Response::new(McpLogoutReply {
            existed: logout.existed,
            revoked: logout.revoked,
        }))
    }

    async fn create_key(&self, request: Request<CreateKeyRequest>) -> Reply<CreateKeyReply> {
        keys::create(&self.services, request).await
    }

    async fn list_keys(&self, _: Request<ListKeysRequest>) -> Reply<ListKeysReply> {
        keys::list(&self.services)
    }

    async fn revoke_key(&self, request: Request<RevokeKeyRequest>) -> Reply<RevokeKeyReply> {
        keys::revoke(&self.services, request).await
    }
}

impl AdminService {
    fn erasures(&self) -> Erasures {
        Erasures::new(self.services.cluster.clone())
    }
}

/// Names a member in the call's audit entry.
fn audit_member(member: &str) {
    if !member.is_empty() {
        AuditNote::update_current(|entry| entry.target.member = Some(member.to_owned()));
    }
}

/// Names the requested change in the call's audit entry.
fn audit_change(change: &str) {
    AuditNote::update_current(|entry| entry.target.change = Some(change.to_owned()));
}

fn propose_failed(error: ProposeError) -> Status {
    match error {
        ProposeError::Unknown => Status::deadline_exceeded(error.to_string()),
        // Retrying would only hide the cause until the timeout.
        ProposeError::OlderMember { .. } => Status::failed_precondition(error.to_string()),
        _ => Status::unavailable(error.to_string()),
    }
}
