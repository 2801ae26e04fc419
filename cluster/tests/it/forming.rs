//! Tests races between a founder and a node that it adopts.

use std::time::{Duration, Instant};

use base::cluster_settings::Peer;
use base::credentials::Credentials;
use base::ids::ClusterId;
use cluster::node::{Cluster, Options};
use cluster::peers::PeerChannel;
use cluster::proto::peer_client::PeerClient;
use cluster::proto::peer_server::{self, PeerServer};
use cluster::proto::{
    AdoptReply, AdoptRequest, ConnectivityReport, IdentifyReply, IdentifyRequest, JoinReply,
    JoinRequest, LeaveReply, LeaveRequest, PromoteReply, PromoteRequest, ProposeReply,
    ProposeRequest, ReadIndexReply, ReadIndexRequest, ReportReply, ReportRequest,
};
use cluster::state::LEVEL;
use tokio::sync::watch;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

/// A mock founder that adopts the caller before it replies to `Identify`.
struct Founder {
    cluster_id: ClusterId,
    other: watch::Receiver<Option<String>>,
}

impl Founder {
    async fn adopt(&self) {
        let mut other = self.other.clone();
        let told = other.wait_for(Option::is_some).await;
        let address = told
            .expect("the test sends the address")
            .clone()
            .expect("checked by wait_for");
        let channel = PeerChannel::connect(&address, &Credentials::default());
        let order = AdoptRequest {
            cluster_id: self.cluster_id.to_vec(),
            node: 2,
            name: "n2".to_owned(),
            from: "n1".to_owned(),
            level: LEVEL,
            ..AdoptRequest::default()
        };
        let adopted = PeerClient::new(channel.expect("the address is valid"))
            .adopt(order)
            .await;
        adopted.expect("an empty node accepts adoption");
    }
}

fn unimplemented_reply<T>() -> Result<Response<T>, Status> {
    Err(Status::unimplemented("the mock implements only Identify"))
}

#[tonic::async_trait]
impl peer_server::Peer for Founder {
    async fn identify(
        &self,
        _: Request<IdentifyRequest>,
    ) -> Result<Response<IdentifyReply>, Status> {
        self.adopt().await;
        // Reply like a founder whose state has no record of the caller's directory yet.
        Ok(Response::new(IdentifyReply {
            name: "n1".to_owned(),
            cluster_id: self.cluster_id.to_vec(),
            node: 1,
            member: true,
            your_node: 2,
            level: LEVEL,
            ..IdentifyReply::default()
        }))
    }

    async fn adopt(&self, _: Request<AdoptRequest>) -> Result<Response<AdoptReply>, Status> {
        unimplemented_reply()
    }

    async fn join(&self, _: Request<JoinRequest>) -> Result<Response<JoinReply>, Status> {
        unimplemented_reply()
    }

    async fn promote(&self, _: Request<PromoteRequest>) -> Result<Response<PromoteReply>, Status> {
        unimplemented_reply()
    }

    async fn leave(&self, _: Request<LeaveRequest>) -> Result<Response<LeaveReply>, Status> {
        unimplemented_reply()
    }

    type ProposeStream = tokio_stream::Empty<Result<ProposeReply, Status>>;

    async fn propose(
        &self,
        _: Request<Streaming<ProposeRequest>>,
    ) -> Result<Response<Self::ProposeStream>, Status> {
        unimplemented_reply()
    }

    async fn read_index(
        &self,
        _: Request<ReadIndexRequest>,
    ) -> Result<Response<ReadIndexReply>, Status> {
        unimplemented_reply()
    }

    async fn report(&self, _: Request<ReportRequest>) -> Result<Response<ReportReply>, Status> {
        unimplemented_reply()
    }

    async fn probe(
        &self,
        _: Request<ConnectivityReport>,
    ) -> Result<Response<ConnectivityReport>, Status> {
        unimplemented_reply()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_adopted_during_discovery_is_not_rejected() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let founder = listener.local_addr().unwrap();
    let (told, other) = watch::channel(None);
    let cluster_id = ClusterId::random();
    let service = PeerServer::new(Founder { cluster_id, other });
    let serving = tonic::transport::Server::builder()
        .add_service(service)
        .serve_with_incoming(TcpListenerStream::new(listener));
    let serving = tokio::spawn(serving);

    let directory = tempfile::tempdir().unwrap();
    let peer = |name: &str, address: String| Peer {
        name: name.parse().unwrap(),
        address,
    };
    let node = Cluster::start(Options {
        name: Some("n2".parse().unwrap()),
        listen: Some(([127, 0, 0, 1], 0).into()),
        peers: vec![
            peer("n1", founder.to_string()),
            peer("n2", "127.0.0.1:1".to_owned()),
        ],
        disk_free_min: 0,
        ..Options::single(directory.path().to_owned())
    })
    .await
    .unwrap();
    node.serve(Routes::default());
    told.send_replace(node.local_address().map(|address| address.to_string()));

    let member = node.member(Instant::now() + Duration::from_secs(30)).await;
    assert_eq!(member, Some(2), "{:?}", *node.phase().borrow());
    assert_eq!(node.cluster_id(), Some(cluster_id));
    node.shutdown().await;
    serving.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_left_out_of_a_revised_plan_joins() {
    let directory = tempfile::tempdir().unwrap();
    let options = |name: &str| Options {
        name: Some(name.parse().unwrap()),
        listen: Some(([127, 0, 0, 1], 0).into()),
        disk_free_min: 0,
        ..Options::single(directory.path().join(name))
    };
    let founder = Cluster::start(options("n1")).await.unwrap();
    let node = Cluster::start(Options {
        join: vec![founder.local_address().unwrap().to_string()],
        ..options("n2")
    })
    .await
    .unwrap();
    node.serve(Routes::default());
    let (_sender, other) = watch::channel(node.local_address().map(|address| address.to_string()));
    let earlier_plan = Founder {
        cluster_id: ClusterId::random(),
        other,
    };
    earlier_plan.adopt().await;
    founder.serve(Routes::default());

    let member = node.member(Instant::now() + Duration::from_secs(60)).await;
    assert!(member.is_some(), "{:?}", *node.phase().borrow());
    assert_eq!(node.cluster_id(), founder.cluster_id());
    node.shutdown().await;
    founder.shutdown().await;
}
