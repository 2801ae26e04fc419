//! A temporary node inside a client command. It opens no TCP port: the command calls its router directly.

use std::time::Duration;

use anyhow::Context as _;
use axum::Router;
use axum::extract::Request;
use axum::http::header::AUTHORIZATION;
use axum::middleware::map_request;
use common::config::Config;

use super::data_directory::DataDirectory;
use super::node::Node;
use super::scratch::Scratch;
use super::stop::ShutdownSignal;
use super::{cluster, drain};
use crate::api;

const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// A temporary node has no keys, so one in the environment is meant for another server.
async fn drop_credential(mut request: Request) -> Request {
    request.headers_mut().remove(AUTHORIZATION);
    request
}

/// Starts a node, runs `client` with its HTTP routes, and then stops the node and deletes its data.
pub async fn with_temporary_node<T>(
    config: Config,
    client: impl AsyncFnOnce(Router) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let home = DataDirectory::Scratch(Scratch::create()?);
    let stop = ShutdownSignal::never();
    let node = Box::pin(Node::start(config, &home, None, None, &stop)).await?;
    let node = node.context("the node stopped during startup")?;
    let services = node.services.clone();
    let routes = api::router(services.clone(), crate::grpc::admin(&services));
    let routes = api::protect(routes, &services, None);
    let routes = routes.layer(map_request(drop_credential));
    let work = async {
        let ready = tokio::time::timeout(READY_TIMEOUT, services.ready.ok()).await;
        ready.context("the local node did not become ready")?;
        client(routes).await
    };
    let outcome = tokio::select! {
        outcome = Box::pin(work) => outcome,
        failure = Box::pin(cluster::track_readiness(services.clone())) => Err(failure.into()),
    };
    drain(&services, Duration::ZERO).await;
    node.runner.close().await;
    services.streams.cancel();
    Box::pin(node.stop()).await;
    outcome
}
