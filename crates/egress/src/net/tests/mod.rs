//! Test harness that simulates the script, the hosts and DNS. All traffic stays on the local machine.

mod aliases;
mod bodies;
mod failures;
mod fetching;
mod host;
mod proxies;
mod secure;
mod sockets;

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use common::caller::Principal;
use common::config::{NetConfig, NetRule};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Duration, timeout};
use worker_protocol::{BodyChunk, to_worker};

use super::sockets::Sockets;
use super::{Net, NetSettings};
use crate::exchange::{ByteMeter, CallOutput};
use crate::policy::Policy;
use crate::secrets::Secrets;
use crate::{CallContext, CallInput, CallLog, CallRecord, Exchange, FailureCode};

/// The timeout after which a test assumes that an event will never happen.
const TEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Networks reserved for documentation and benchmarks (RFC 5737, 2544 and 3849).
const RESERVED_NETWORKS: [&str; 3] = ["203.0.113.0/24", "198.18.0.0/15", "2001:db8::/32"];

/// The script's side of a call.
struct ScriptCall {
    from_node: mpsc::UnboundedReceiver<to_worker::Frame>,
    wants: mpsc::Sender<()>,
    pieces: Option<mpsc::Sender<BodyChunk>>,
    /// Whether the node has requested a chunk of the request body.
    is_asked: bool,
    call_log: CallLog,
    call: JoinHandle<()>,
}

/// A response that the script has read to the end.
#[derive(Debug)]
struct FullResponse {
    head: Value,
    body: Vec<u8>,
    end: Value,
    record: CallRecord,
}

/// Makes calls as a script would.
struct Caller {
    net: Net,
    call_context: CallContext,
}

/// A fake network in which every name and address leads to the local machine or nowhere.
#[derive(Clone, Default)]
struct FakeNetwork {
    names: HashMap<&'static str, Vec<IpAddr>>,
    /// The addresses that were connected to.
    seen: Arc<Mutex<Vec<IpAddr>>>,
}

impl FakeNetwork {
    fn with(mut self, name: &'static str, addresses: &[&str]) -> Self {
        let addresses = addresses.iter().map(|address| address.parse().unwrap());
        self.names.insert(name, addresses.collect());
        self
    }

    fn connected_addresses(&self) -> Vec<String> {
        let seen = self.seen.lock().unwrap();
        seen.iter().map(ToString::to_string).collect()
    }
}

impl Sockets for FakeNetwork {
    fn resolve<'a>(&'a self, name: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        let found = self.names.get(name).cloned();
        let none = || io::Error::new(io::ErrorKind::NotFound, "nobody knows it");
        std::future::ready(found.ok_or_else(none)).boxed()
    }

    /// Connects to the port on the local machine, whatever the address. Addresses in 198.18.0.0/15 never respond.
    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<TcpStream>> {
        self.seen.lock().unwrap().push(address.ip());
        if address.ip().to_string().starts_with("198.18.") {
            return std::future::pending().boxed();
        }
        TcpStream::connect((Ipv4Addr::LOCALHOST, address.port())).boxed()
    }
}

impl Caller {
    fn new() -> Self {
        Self::over(NetSettings::default(), FakeNetwork::default())
    }

    fn over(settings: NetSettings, streets: FakeNetwork) -> Self {
        Self::with(settings, streets, Arc::default())
    }

    fn with(settings: NetSettings, streets: FakeNetwork, secrets: Arc<Secrets>) -> Self {
        Self {
            net: Net::over(settings, secrets, Box::new(streets)).unwrap(),
            call_context: CallContext {
                principal: Principal::default(),
                owner: Default::default(),
                policy: Arc::new(allowing(&["127.0.0.1", "public"])),
                call_log: Arc::default(),
                before_calls: None,
                lease: crate::TaskLease::default(),
                may_call: None,
                journal: None,
                operations: crate::Operations::default(),
            },
        }
    }

    fn allowed(mut self, rules: &[&str]) -> Self {
        self.call_context.policy = Arc::new(allowing(rules));
        self
    }

    /// Starts a call whose body is either complete or streamed on request.
    fn begin(&self, is_socket: bool, request: &Value, body: Option<&[u8]>) -> ScriptCall {
        #[expect(
            clippy::disallowed_methods,
            reason = "workers use an unbounded channel"
        )]
        let (to_code, from_node) = mpsc::unbounded_channel();
        let (wants, wanted) = mpsc::channel(1);
        let (pieces, from_code) = match body {
            Some(_) => (None, None),
            None => {
                let (sender, receiver) = mpsc::channel(1);
                (Some(sender), Some(receiver))
            }
        };
        let call_log = CallLog::default();
        let step = call_log.begin();
        let meter = || ByteMeter::new(u64::MAX, FailureCode::BytesSentLimit, "any");
        let whole = body.map(<[u8]>::to_vec);
        let own = Arc::clone(&step);
        let exchange = Exchange {
            from_code: CallInput::new(1, whole, from_code, to_code.clone(), meter(), own),
            to_run: CallOutput::new(1, to_code, wanted, meter(), Arc::clone(&step)),
        };
        let (net, call_context, request) = (
            self.net.clone(),
            self.call_context.clone(),
            request.to_string(),
        );
        let call = tokio::spawn(async move {
            if is_socket {
                net.web_socket(&call_context, &request, exchange, &step)
                    .await;
            } else {
                net.fetch(&call_context, &request, exchange, &step).await;
            }
        });
        ScriptCall {
            from_node,
            wants,
            pieces,
            is_asked: false,
            call_log,
            call,
        }
    }

    async fn get(&self, url: &str) -> FullResponse {
        self.fetch(&json!({ "method": "GET", "url": url }), b"")
            .await
    }

    async fn fetch(&self, request: &Value, body: &[u8]) -> FullResponse {
        self.begin(false, request, Some(body)).whole().await
    }
}

impl ScriptCall {
    /// Returns the node's next frame. Chunk requests are noted in `is_asked` instead of being returned.
    async fn next_frame(&mut self) -> to_worker::Frame {
        loop {
            let journal = timeout(TEST_TIMEOUT, self.from_node.recv()).await;
            match journal
                .expect("timed out waiting for a frame")
                .expect("the call has ended")
            {
                to_worker::Frame::Want(_) => self.is_asked = true,
                other => return other,
            }
        }
    }

    async fn answer(&mut self) -> (Value, Option<BodyChunk>) {
        match self.next_frame().await {
            to_worker::Frame::Answer(answer) => {
                (serde_json::from_str(&answer.reply).unwrap(), answer.piece)
            }
            other => panic!("expected an answer, got {other:?}"),
        }
    }

    /// Requests the next chunk and returns it.
    async fn piece(&mut self) -> BodyChunk {
        self.wants.send(()).await.unwrap();
        match self.next_frame().await {
            to_worker::Frame::Piece(piece) => piece,
            other => panic!("expected a chunk, got {other:?}"),
        }
    }

    /// Waits until the node requests a chunk, and sends it.
    async fn send(&mut self, bytes: &[u8], is_text: bool, end: Option<Value>) {
        if !self.is_asked {
            let journal = timeout(TEST_TIMEOUT, self.from_node.recv()).await;
            let journal = journal.expect("timed out waiting for a chunk request");
            assert!(
                matches!(journal, Some(to_worker::Frame::Want(_))),
                "{journal:?}"
            );
        }
        self.is_asked = false;
        let piece = BodyChunk {
            id: 1,
            bytes: bytes.to_vec(),
            is_text,
            end: end.map(|end| end.to_string()),
            ..BodyChunk::default()
        };
        self.pieces.as_ref().unwrap().send(piece).await.unwrap();
    }

    async fn whole(mut self) -> FullResponse {
        let (head, mut piece) = self.answer().await;
        let mut body = Vec::new();
        let mut end = Value::Null;
        let goes_on = head.get("error").is_none() && head["has_body"] == true;
        while goes_on && end.is_null() {
            let piece = match piece.take() {
                Some(piece) => piece,
                None => self.piece().await,
            };
            body.extend(piece.bytes);
            end = piece
                .end
                .map_or(Value::Null, |end| serde_json::from_str(&end).unwrap());
        }
        let record = self.ended().await;
        FullResponse {
            head,
            body,
            end,
            record,
        }
    }

    /// Waits until the call has finished, and returns its record.
    async fn ended(self) -> CallRecord {
        timeout(TEST_TIMEOUT, self.call)
            .await
            .expect("timed out waiting for the call to finish")
            .unwrap();
        self.call_log.records().remove(0)
    }
}

impl FullResponse {
    fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    /// The code and message of the failure, whether it occurred before or after the response head.
    fn error(&self) -> (&str, &str) {
        let error = [&self.head["error"], &self.end["error"]];
        let error = error.into_iter().find(|error| !error.is_null());
        let error = error.unwrap_or_else(|| panic!("expected a failure: {self:?}"));
        assert_eq!(self.record.error.as_deref(), error["code"].as_str());
        assert!(error["host"].is_string(), "{error}");
        (
            error["code"].as_str().unwrap(),
            error["message"].as_str().unwrap(),
        )
    }
}

/// A policy that allows `hosts`, in the syntax of `--allow-net`, and the reserved networks that the fake network uses.
fn allowing(hosts: &[&str]) -> Policy {
    let hosts = hosts.iter().chain(&RESERVED_NETWORKS);
    let rules = hosts.map(|host| NetRule::of(host.parse().unwrap()));
    Policy::new(&NetConfig {
        rules: rules.collect(),
        ..NetConfig::default()
    })
}
