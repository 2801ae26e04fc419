//! The gRPC services on the cluster port, for operators, client programs and other nodes.
//!
//! As in `api`, each method parses the request, makes one service call and renders the response. The Raft services are
//! in the cluster crate.

mod admin;
mod audit;
mod backup;
mod blobs;
#[cfg(test)]
mod blobs_test;
mod deadline;
mod forward;
mod tags;

use std::sync::Arc;

use axum::middleware::from_fn_with_state;
use cluster::proto::admin_server::{Admin, AdminServer};
use cluster::proto::backup_server::BackupServer;
use cluster::proto::blobs_server::BlobsServer;
use cluster::proto::forward_server::ForwardServer;
use cluster::proto::tags_server::TagsServer;
use common::error_code::CallerError;
use runs::executions::{CODE, ERRNO, MESSAGE_BYTES_MAX};
use service::Services;
use tonic::Status;
use tonic::metadata::MetadataValue;
use tonic::service::Routes;

use self::admin::AdminService;
use self::backup::BackupService;
use self::blobs::BlobsService;
use self::forward::ForwardService;
use self::tags::TagsService;

/// The admin service, for calls from within this process.
pub fn admin(services: &Services) -> Arc<dyn Admin> {
    Arc::new(AdminService::new(services.clone()))
}

/// The routes of all gRPC services in this crate.
pub fn routes(services: &Services) -> Routes {
    let Services {
        executions,
        ports,
        tags,
        blobs,
        backups,
        access,
        ..
    } = services;
    let routes = Routes::new(AdminServer::new(AdminService::new(services.clone())))
        .add_service(TagsServer::new(TagsService::new(
            tags.clone(),
            access.clone(),
        )))
        .add_service(
            BackupServer::new(BackupService::new(backups.clone()))
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(BlobsServer::new(BlobsService::new(blobs.clone())))
        .add_service(
            ForwardServer::new(ForwardService::new(executions.clone(), ports.clone()))
                .max_decoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(reflection().build_v1().expect("the descriptors are valid"))
        .add_service(
            reflection()
                .build_v1alpha()
                .expect("the descriptors are valid"),
        );
    match &services.audit {
        None => routes,
        Some(audit) => {
            let written = from_fn_with_state(audit.clone(), audit::record_call);
            routes.into_axum_router().layer(written).into()
        }
    }
}

/// Describes the services to tools such as `grpcurl`.
fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(cluster::proto::DESCRIPTORS)
}

/// Converts a [`CallerError`] to a gRPC status, with the error code in the metadata.
fn error_status(error: impl CallerError) -> Status {
    let code = error.code();
    let mut status = Status::new(
        code.grpc_code(),
        common::util::shorten::error_message(error.to_string()),
    );
    for key in [CODE, common::forwarding::PREVIOUS_CODE] {
        let value = MetadataValue::from_static(code.as_str());
        status.metadata_mut().insert(key, value);
    }
    if let Some(errno) = error.errno() {
        status
            .metadata_mut()
            .insert(ERRNO, MetadataValue::from_static(errno));
    }
    status
}
