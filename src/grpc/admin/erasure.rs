//! The audit entries and the errors of the erasure calls.

use cluster::proto::{EraseRequest, ErasureKind, ErasureStatus};
use common::audit::AuditNote;
use common::caller::Owner;
use service::erasure::Error;
use tonic::Status;

use crate::grpc::error_status;

/// Names the requested target in the call's audit entry.
pub(super) fn audit_request(request: &EraseRequest) {
    AuditNote::update_current(|entry| {
        entry.target.belongs_to = request.owner.parse().ok();
        match request.kind() {
            ErasureKind::Session => entry.target.session = Some(request.name.clone()),
            ErasureKind::Task => entry.target.task = Some(request.name.clone()),
            ErasureKind::Owner | ErasureKind::Unspecified => {}
        }
    });
}

/// Adds the erasure's id, and the owner that the request may have omitted.
pub(super) fn audit_started(status: &ErasureStatus) {
    if let Some(record) = &status.record
        && let Some(target) = &record.target
    {
        AuditNote::update_current(|entry| {
            entry.target.belongs_to = Some(Owner::of_record(&target.owner));
            entry.target.change = Some(format!("erasure {}", record.id));
        });
    }
}

pub(super) fn failed(error: Error) -> Status {
    let message = error.to_string();
    match error {
        Error::Invalid { .. } | Error::DefaultOwner => Status::invalid_argument(message),
        Error::OtherOwner { .. } | Error::AgentTask { .. } | Error::Full | Error::Pinned => {
            Status::failed_precondition(message)
        }
        Error::Prefix(error) => error_status(error),
        Error::Propose(error) => super::propose_failed(error),
        Error::Read(_) => Status::unavailable(message),
        Error::Refused { .. } | Error::State(_) => Status::internal(message),
    }
}
