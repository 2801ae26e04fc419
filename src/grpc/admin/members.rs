//! The calls that change the cluster's members and its leader.

use std::time::Instant;

use base::names::Writer;
use cluster::node::ProposeError;
use cluster::proto::command::Kind;
use cluster::proto::reply::Outcome;
use cluster::proto::{
    AddMemberReply, AddMemberRequest, ChangeMemberReply, ChangeMemberRequest, MemberChange,
    MoveLeadReply, MoveLeadRequest, Reason, SetDrainingReply, SetDrainingRequest, SetNodeDraining,
};
use service::Services;
use tonic::{Request, Response, Status};

use super::relay::Relay;
use super::{CHANGE_TIMEOUT, Reply, audit_change, audit_member, propose_failed};

pub(super) async fn add(services: &Services, request: AddMemberRequest) -> Reply<AddMemberReply> {
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    let members = services.cluster.members();
    let added = members
        .add(&request.address, request.stay_learner, deadline)
        .await;
    let added = added.map_err(|error| Status::from(&error))?;
    Ok(Response::new(AddMemberReply { node: added.node }))
}

pub(super) async fn change(
    services: &Services,
    relay: &Relay,
    request: ChangeMemberRequest,
) -> Reply<ChangeMemberReply> {
    let node = relay.find(&request.member)?;
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    let members = services.cluster.members();
    let changed = match request.change() {
        MemberChange::Promote => members.promote(node, deadline).await,
        MemberChange::Demote => members.demote(node, request.force, deadline).await,
        MemberChange::Remove if request.disk_lost && !request.force => {
            members.remove_emptied(node, deadline).await
        }
        MemberChange::Remove => members.remove(node, request.force, deadline).await,
        MemberChange::Unspecified => {
            return Err(Status::invalid_argument(
                "the request specifies no membership change",
            ));
        }
    };
    changed.map_err(|error| Status::from(&error))?;
    Ok(Response::new(ChangeMemberReply { node }))
}

pub(super) async fn transfer_leader(
    services: &Services,
    relay: &Relay,
    request: MoveLeadRequest,
) -> Reply<MoveLeadReply> {
    let to = match request.to.as_str() {
        "" => None,
        name => Some(relay.find(name)?),
    };
    let moved = services
        .cluster
        .members()
        .transfer_leader(to, Instant::now() + CHANGE_TIMEOUT)
        .await;
    let leader = moved.map_err(|error| Status::from(&error))?;
    Ok(Response::new(MoveLeadReply { leader }))
}

pub(super) async fn set_draining(
    services: &Services,
    relay: &Relay,
    request: Request<SetDrainingRequest>,
) -> Reply<SetDrainingReply> {
    audit_change(if request.get_ref().draining {
        "drain"
    } else {
        "undrain"
    });
    audit_member(&request.get_ref().member);
    let request = request.into_inner();
    let node = relay.find(&request.member)?;
    let kind = Kind::SetNodeDraining(SetNodeDraining {
        node,
        draining: request.draining,
    });
    let written = services
        .cluster
        .propose(kind, Writer::default(), Instant::now() + CHANGE_TIMEOUT)
        .await
        .map_err(propose_failed)?;
    match written.reply.outcome {
        Some(Outcome::Done(_)) => Ok(Response::new(SetDrainingReply { node })),
        // This node has just been removed, so the caller must try another endpoint.
        Some(Outcome::Refused(refused)) if refused.reason() == Reason::StaleIncarnation => {
            Err(propose_failed(ProposeError::NotMember))
        }
        _ => {
            let member = request.member;
            Err(Status::not_found(format!("{member} has never started")))
        }
    }
}
