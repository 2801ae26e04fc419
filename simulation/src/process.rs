//! The program that a node runs. It stands in for the server around the cluster crate.

use std::sync::{Arc, OnceLock};

use cluster::node::{Cluster, Failure, Options, Phase};
use tokio::sync::Notify;

use crate::{replicas, trace, workload};

/// Why a process has ended by itself.
#[derive(Clone, Debug)]
pub enum Exit {
    Stopped,
    CannotStart(String),
    Failed(Failure),
}

/// What the scheduler can see of a process, and its signal to stop.
#[derive(Default)]
pub struct Control {
    pub cluster: OnceLock<Cluster>,
    pub exit: OnceLock<Exit>,
    pub stop: Notify,
}

/// Runs a node with its clients until it fails or is told to stop.
pub async fn main(options: Options, clients: workload::Client, control: Arc<Control>) {
    let exit = serve(options, clients, &control).await;
    trace::note(format_args!("exits: {exit:?}"));
    control.exit.get_or_init(|| exit);
}

async fn serve(options: Options, clients: workload::Client, control: &Control) -> Exit {
    let lease = options.lease;
    let cluster = match Cluster::start(options).await {
        Ok(cluster) => control.cluster.get_or_init(|| cluster),
        Err(error) => return Exit::CannotStart(format!("{error}: {error:?}")),
    };
    cluster.serve(tonic::service::Routes::default());
    let mut phases = cluster.phase();
    let mut has_clients = false;
    loop {
        let phase = phases.borrow_and_update().clone();
        match phase {
            Phase::Failed(failure) => return Exit::Failed(failure),
            Phase::Member { cluster_id, node } if !has_clients => {
                has_clients = true;
                replicas::record_member(cluster_id, node);
                tokio::spawn(replicas::observe(cluster.clone()));
                // A compute node ends its own incarnation when it leaves.
                if !cluster.is_compute() {
                    tokio::spawn(replicas::observe_lease(cluster.clone(), node, lease));
                }
                clients.spawn_all(cluster, node);
            }
            _ => {}
        }
        tokio::select! {
            _ = phases.changed() => {}
            () = control.stop.notified() => {
                cluster.shutdown().await;
                return Exit::Stopped;
            }
        }
    }
}
