//! The calls that manage engines and move their sessions.

use base::names::Name;
use cluster::proto::{
    AddEngineReply, AddEngineRequest, EngineSuspensionReply, EngineUsageReply, ListEnginesReply,
    MoveEngineReply, MoveEngineRequest, OwnedName, SetEngineReply, SetEngineRequest,
};
use common::audit::AuditNote;
use common::caller::Owner;
use common::error_code::CallerError as _;
use common::util::hex;
use service::Services;
use service::migration;
use stored_data::engines::{self, SuspensionChange};
use supervisor::{EngineId, EngineMetadata};
use tonic::{Request, Response, Status};

use super::{Reply, audit_change, convert, propose_failed};

/// Names an engine in the call's audit entry.
pub(super) fn audit(engine: &str) {
    AuditNote::update_current(|entry| entry.target.engine = Some(engine.to_owned()));
}

pub(super) async fn list(services: &Services) -> Reply<ListEnginesReply> {
    let listed = services.engines.list().await;
    let listed = listed.map_err(|error| engine_failed(&error))?;
    let engines = listed.into_iter().map(convert::engine).collect();
    Ok(Response::new(ListEnginesReply { engines }))
}

pub(super) async fn add(
    services: &Services,
    request: Request<AddEngineRequest>,
) -> Reply<AddEngineReply> {
    let request = request.into_inner();
    AuditNote::update_current(|entry| entry.target.engine = Some(hex::encode(&request.id)));
    let id = request.id[..].try_into();
    let id = id.map_err(|_| Status::invalid_argument("the engine id must be 32 bytes"))?;
    let facts = EngineMetadata {
        v8_version: request.v8_version,
        v8_flags: request.v8_flags,
        cpu_baseline: request.cpu_baseline,
        constants_used: request.constants_used,
    };
    let added = services.engines.add(EngineId(id), &facts).await;
    added.map_err(|error| engine_failed(&error))?;
    Ok(Response::new(AddEngineReply {}))
}

pub(super) async fn set_state(
    services: &Services,
    request: Request<SetEngineRequest>,
) -> Reply<SetEngineReply> {
    audit_change(&request.get_ref().state);
    let request = request.into_inner();
    AuditNote::update_current(|entry| entry.target.engine = Some(request.id.clone()));
    let state = convert::engine_state(&request.state)?;
    let set = services.engines.set_state(&request.id, state).await;
    let id = set.map_err(|error| engine_failed(&error))?;
    if state == cluster::proto::EngineState::Retired {
        let ended = services.tasks.end_in_engine(&id).await;
        // The engine is already retired, so report an unknown outcome instead of a refusal.
        ended.map_err(|error| Status::deadline_exceeded(error.to_string()))?;
    }
    Ok(Response::new(SetEngineReply { id }))
}

/// Waits for the other members to apply a suspension or resumption.
pub(super) async fn confirm(
    services: &Services,
    change: Result<SuspensionChange, engines::Error>,
) -> Result<EngineSuspensionReply, Status> {
    let change = change.map_err(|error| engine_failed(&error))?;
    audit(&change.engine);
    Ok(EngineSuspensionReply {
        unconfirmed_nodes: services.executions.await_peers(change.index).await,
        id: change.engine,
    })
}

pub(super) async fn set_move_policy(
    services: &Services,
    request: &MoveEngineRequest,
) -> Reply<MoveEngineReply> {
    audit(&request.id);
    audit_change(match (request.stop, request.carry_values) {
        (true, _) => "stop",
        (false, true) => "carry_values",
        (false, false) => "replay",
    });
    let reply = services.migrator().set_policy(request).await;
    reply
        .map(Response::new)
        .map_err(|error| migration_failed(&error))
}

pub(super) async fn usage(services: &Services, engine: &str) -> Reply<EngineUsageReply> {
    let usage = services.migrator().usage(engine).await;
    usage
        .map(Response::new)
        .map_err(|error| migration_failed(&error))
}

pub(super) fn owned_name(name: &Name) -> OwnedName {
    OwnedName {
        owner: Owner::of_record(name.owner()).to_string(),
        name: name.plain().to_owned(),
    }
}

fn migration_failed(error: &migration::Error) -> Status {
    match error {
        migration::Error::Engine(error) => engine_failed(error),
        migration::Error::Sessions(cause) if cause.code().retryable() => {
            Status::unavailable(error.to_string())
        }
        _ => Status::failed_precondition(error.to_string()),
    }
}

fn engine_failed(error: &engines::Error) -> Status {
    match error {
        engines::Error::Propose(error) => propose_failed(*error),
        engines::Error::Read(_) => Status::unavailable(error.to_string()),
        engines::Error::State(_) => Status::internal(error.to_string()),
        engines::Error::Ambiguous { .. } => Status::not_found(error.to_string()),
        _ => Status::failed_precondition(error.to_string()),
    }
}
