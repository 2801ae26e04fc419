//! The access table of the gRPC services on the cluster port.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::path::Path;

use axum::http::{Request, Response};
use bytes::Bytes;
use cluster::peers::PeerChannel;
use cluster::proto::{DeleteTagRequest, GetTagRequest, ListTagsRequest, PutTagRequest};
use http_body_util::{BodyExt as _, Full};
use prost::Message;
use tonic::body::Body;
use tonic::transport::Endpoint;
use tonic::{Code, Status};
use tower::{Service, ServiceExt as _};

use super::AuthNode;
use super::table::{
    AccessOutcome, Audience, CallerKind, ResourceKind, TestCallers, assert_table_complete,
};
use crate::support::reserve_port;

/// The credentials that a method requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequiredCredentials {
    /// The cluster secret. The caller is a node or an operator, and any key is ignored.
    Secret,
    /// The cluster secret. If a key is also presented, it determines the caller's identity.
    Key(Audience, ResourceKind),
}

const TABLE: [(&str, RequiredCredentials); 64] = [
    (
        "Tags/Put",
        RequiredCredentials::Key(Audience::Users, ResourceKind::Nothing),
    ),
    (
        "Tags/Get",
        RequiredCredentials::Key(Audience::ItsReaders, ResourceKind::Tag),
    ),
    (
        "Tags/Delete",
        RequiredCredentials::Key(Audience::ItsUsers, ResourceKind::Tag),
    ),
    (
        "Tags/List",
        RequiredCredentials::Key(Audience::Readers, ResourceKind::Nothing),
    ),
    ("Admin/NodeStatus", RequiredCredentials::Secret),
    ("Admin/AddMember", RequiredCredentials::Secret),
    ("Admin/ChangeMember", RequiredCredentials::Secret),
    ("Admin/TransferLeader", RequiredCredentials::Secret),
    ("Admin/SetDraining", RequiredCredentials::Secret),
    ("Admin/TakeSnapshot", RequiredCredentials::Secret),
    ("Admin/PurgeLog", RequiredCredentials::Secret),
    ("Admin/StateHash", RequiredCredentials::Secret),
    ("Admin/Contents", RequiredCredentials::Secret),
    ("Admin/BlobStanding", RequiredCredentials::Secret),
    ("Admin/DeclareBlobsLost", RequiredCredentials::Secret),
    ("Admin/Reclaim", RequiredCredentials::Secret),
    ("Admin/PlanErasure", RequiredCredentials::Secret),
    ("Admin/Erase", RequiredCredentials::Secret),
    ("Admin/ListErasures", RequiredCredentials::Secret),
    ("Admin/Compact", RequiredCredentials::Secret),
    ("Admin/DiskUsage", RequiredCredentials::Secret),
    ("Admin/SetTasksPaused", RequiredCredentials::Secret),
    ("Admin/ListEngines", RequiredCredentials::Secret),
    ("Admin/AddEngine", RequiredCredentials::Secret),
    ("Admin/SetEngine", RequiredCredentials::Secret),
    ("Admin/SuspendEngine", RequiredCredentials::Secret),
    ("Admin/ResumeEngine", RequiredCredentials::Secret),
    ("Admin/MoveEngine", RequiredCredentials::Secret),
    ("Admin/EngineUsage", RequiredCredentials::Secret),
    ("Admin/CreateKey", RequiredCredentials::Secret),
    ("Admin/ListMcpServers", RequiredCredentials::Secret),
    ("Admin/BeginMcpLogin", RequiredCredentials::Secret),
    ("Admin/FinishMcpLogin", RequiredCredentials::Secret),
    ("Admin/McpLogout", RequiredCredentials::Secret),
    ("Admin/ListKeys", RequiredCredentials::Secret),
    ("Admin/RevokeKey", RequiredCredentials::Secret),
    ("Backup/Save", RequiredCredentials::Secret),
    ("Blobs/Put", RequiredCredentials::Secret),
    ("Blobs/Holds", RequiredCredentials::Secret),
    ("Blobs/Get", RequiredCredentials::Secret),
    ("Blobs/BeginReclaim", RequiredCredentials::Secret),
    ("Blobs/Settle", RequiredCredentials::Secret),
    ("Blobs/FindPending", RequiredCredentials::Secret),
    ("Blobs/Discard", RequiredCredentials::Secret),
    ("Blobs/Sweep", RequiredCredentials::Secret),
    ("Forward/Call", RequiredCredentials::Secret),
    ("Forward/ConnectPort", RequiredCredentials::Secret),
    ("Forward/ListProcesses", RequiredCredentials::Secret),
    ("Forward/Follow", RequiredCredentials::Secret),
    ("Forward/Inspect", RequiredCredentials::Secret),
    ("Peer/Identify", RequiredCredentials::Secret),
    ("Peer/Adopt", RequiredCredentials::Secret),
    ("Peer/Join", RequiredCredentials::Secret),
    ("Peer/Leave", RequiredCredentials::Secret),
    ("Peer/Probe", RequiredCredentials::Secret),
    ("Peer/Promote", RequiredCredentials::Secret),
    ("Peer/Propose", RequiredCredentials::Secret),
    ("Peer/ReadIndex", RequiredCredentials::Secret),
    ("Peer/Report", RequiredCredentials::Secret),
    ("Raft/AppendStream", RequiredCredentials::Secret),
    ("Raft/Vote", RequiredCredentials::Secret),
    ("Raft/PreVote", RequiredCredentials::Secret),
    ("Raft/InstallSnapshot", RequiredCredentials::Secret),
    ("Raft/TransferLeader", RequiredCredentials::Secret),
];

/// All methods that the files in `proto/` define.
fn proto_methods() -> BTreeSet<String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("proto/mcp_v8/v1");
    let mut methods = BTreeSet::new();
    for file in std::fs::read_dir(directory).expect("the path exists") {
        let text = std::fs::read_to_string(file.expect("a file").path()).expect("text");
        let mut service = "";
        for line in text.lines().map(str::trim) {
            if let Some(rest) = line.strip_prefix("service ") {
                service = rest.trim_end_matches(['{', ' ']);
            }
            if let Some((method, _)) = line.strip_prefix("rpc ").and_then(|it| it.split_once('(')) {
                methods.insert(format!("{service}/{method}"));
            }
        }
    }
    methods
}

/// Calls a method by its name, as a client generated from the proto files would.
pub(super) async fn call<S>(mut channel: S, method: &str, key: &str, message: &impl Message) -> Code
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Error: Debug,
{
    let message = message.encode_to_vec();
    let length = u32::try_from(message.len()).expect("it is short");
    let frame = [&[0], &length.to_be_bytes()[..], &message[..]].concat();
    let request = Request::post(format!("/mcp_v8.v1.{method}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .header("authorization", format!("Bearer {key}"))
        .body(Body::new(Full::new(Bytes::from(frame))))
        .expect("a request");
    let channel = channel.ready().await.expect("a connection");
    let reply = channel.call(request).await.expect("the node responds");
    // A call that is rejected immediately has its status in the headers.
    if let Some(status) = Status::from_header_map(reply.headers()) {
        return status.code();
    }
    let body = reply.into_body().collect().await.expect("a whole answer");
    let status = body.trailers().and_then(Status::from_header_map);
    status.expect("a status").code()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn grpc_methods_match_access_table() {
    let known = TABLE.iter().map(|(method, _)| (*method).to_owned());
    assert_table_complete("calls", proto_methods(), known.collect());
    let address = format!("127.0.0.1:{}", reserve_port());
    let secret = "what the nodes of a cluster share";
    let flags = ["--cluster-addr", &address, "--cluster-secret", secret];
    let server = AuthNode::start(&flags).await;
    let cast = TestCallers::of(&server).await;

    let network = Endpoint::from_shared(format!("http://{address}")).expect("an address");
    let network = network.connect().await.expect("it listens");
    for (method, _) in TABLE {
        for who in [CallerKind::Nobody, CallerKind::Owner, CallerKind::Admin] {
            let key = cast.get(who).credential();
            let code = call(network.clone(), method, key, &()).await;
            assert_eq!(
                code,
                Code::Unauthenticated,
                "{method}, {who:?}, without the secret"
            );
        }
    }

    let socket = server.directory.path().join("admin.sock");
    let local = PeerChannel::connect_unix(&socket).expect("a path");
    for (number, (method, wants)) in TABLE.into_iter().enumerate() {
        let RequiredCredentials::Key(is_for, thing) = wants else {
            continue;
        };
        let name = cast.make(thing, &format!("thing-{number}")).await;
        // A caller without a key counts as an operator, so the unauthenticated case uses an invalid key.
        for who in [
            CallerKind::Nobody,
            CallerKind::Viewer,
            CallerKind::Other,
            CallerKind::Owner,
        ] {
            let (channel, name) = (local.clone(), name.clone());
            let key = match who {
                CallerKind::Nobody => "mcpv8_wrong",
                who => cast.get(who).credential(),
            };
            let code = match method {
                "Tags/Put" => {
                    let value = b"1".to_vec();
                    let put = PutTagRequest {
                        name,
                        value,
                        ..PutTagRequest::default()
                    };
                    call(channel, method, key, &put).await
                }
                "Tags/Get" => {
                    let get = GetTagRequest { name, local: false };
                    call(channel, method, key, &get).await
                }
                "Tags/Delete" => {
                    let if_version = None;
                    let delete = DeleteTagRequest { name, if_version };
                    call(channel, method, key, &delete).await
                }
                _ => call(channel, method, key, &ListTagsRequest::default()).await,
            };
            let comes = match code {
                Code::Ok => AccessOutcome::Done,
                Code::Unauthenticated => AccessOutcome::Unauthorized,
                Code::PermissionDenied => AccessOutcome::Forbidden,
                Code::NotFound => AccessOutcome::NotFound,
                code => panic!("{method}, {who:?}: {code}"),
            };
            assert_eq!(Some(comes), is_for.expects(who), "{method}, {who:?}");
        }
    }
}
