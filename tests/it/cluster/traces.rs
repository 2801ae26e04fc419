//! A request that crosses nodes has one request id in all logs and one trace at the collector.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{
    TraceService, TraceServiceServer,
};
use opentelemetry_proto::tonic::collector::trace::v1::{
    ExportTraceServiceRequest, ExportTraceServiceResponse,
};
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value::Value as Any};
use serde_json::{Value, json};
use tonic::{Request, Response, Status};

use super::fleet::Fleet;
use crate::support::wait_until;
use crate::support::web_server::WebServer;

/// An OTLP collector that stores the spans it receives.
#[derive(Clone, Default)]
struct Collector(Arc<Mutex<Vec<Span>>>);

#[derive(Clone, Debug)]
struct Span {
    node: String,
    name: String,
    trace: Vec<u8>,
    id: Vec<u8>,
    parent: Vec<u8>,
    execution: Option<String>,
}

fn text(attributes: &[KeyValue], name: &str) -> Option<String> {
    let found = attributes.iter().find(|attribute| attribute.key == name)?;
    match found.value.as_ref()?.value.as_ref()? {
        Any::StringValue(text) => Some(text.clone()),
        _ => None,
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        for of_node in request.into_inner().resource_spans {
            let resource = of_node.resource.unwrap_or_default();
            let node = text(&resource.attributes, "service.instance.id").unwrap_or_default();
            let spans = of_node
                .scope_spans
                .into_iter()
                .flat_map(|scope| scope.spans);
            let spans = spans.map(|span| Span {
                node: node.clone(),
                execution: text(&span.attributes, "execution_id"),
                name: span.name,
                trace: span.trace_id,
                id: span.span_id,
                parent: span.parent_span_id,
            });
            self.spans().extend(spans);
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl Collector {
    fn spans(&self) -> std::sync::MutexGuard<'_, Vec<Span>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn start(&self) -> SocketAddr {
        let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.expect("a port");
        let address = listener.local_addr().expect("the listener is bound");
        let serving = tonic::transport::Server::builder()
            .add_service(TraceServiceServer::new(self.clone()))
            .serve_with_incoming(futures::stream::unfold(listener, async |listener| {
                let accepted = listener.accept().await;
                Some((accepted.map(|(stream, _)| stream), listener))
            }));
        tokio::spawn(serving);
        address
    }

    /// Waits until the execution's trace contains a span for each of `names`, and returns the trace.
    async fn trace_of(&self, execution: &str, names: &[&str]) -> Vec<Span> {
        let mut found = Vec::new();
        wait_until("a complete trace", async || {
            let spans = self.spans().clone();
            let of = |span: &&Span| span.execution.as_deref() == Some(execution);
            let Some(trace) = spans.iter().find(of).map(|span| span.trace.clone()) else {
                return false;
            };
            found = spans
                .into_iter()
                .filter(|span| span.trace == trace)
                .collect();
            names
                .iter()
                .all(|name| found.iter().any(|span| span.name == *name))
        })
        .await;
        found
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn traces_request_across_nodes() {
    let collector = Collector::default();
    let endpoint = format!("http://{}", collector.start().await);
    let web = WebServer::start().await;
    let host = web.host();
    let mut fleet = Fleet::three_nodes_unstarted();
    for member in &mut fleet.members {
        let flags = [
            ["--otlp-endpoint", &endpoint],
            ["--log-format", "json"],
            ["--allow-net", &host],
        ];
        let flags = flags.concat();
        member.flags.extend(flags.into_iter().map(str::to_owned));
        let level = "info,mcp_v8=debug,rmcp=error,openraft=error".to_owned();
        member.environment.push(("RUST_LOG", level));
    }
    fleet.start_all().await;
    let exec = async |index: usize, id: &str| {
        let request = fleet.client.post(fleet.members[index].url("/api/exec"));
        let code = "await fetch(input); globalThis.n = (globalThis.n ?? 0) + 1";
        let body = json!({"code": code, "input": web.url("/"), "session": "s"});
        let reply = request.header("x-request-id", id).json(&body).send().await;
        let reply = reply.expect("a response");
        assert_eq!(reply.status(), 200);
        assert_eq!(reply.headers()["x-request-id"], id);
        reply.json::<Value>().await.expect("JSON")
    };
    exec(0, "first").await;
    let reply = exec(1, "asked-elsewhere").await;
    assert_eq!(reply["result"], 2);
    let execution = reply["execution_id"].as_str().expect("an id");

    // The trace leads from the node that received the request to the node that ran it, and includes that node's work.
    let names = [
        "POST /api/exec",
        "forwarded",
        "execution",
        "run",
        "commit",
        "GET",
    ];
    let trace = collector.trace_of(execution, &names).await;
    let span = |name: &str| {
        let mut found = trace.iter().filter(|span| span.name == name);
        found
            .next()
            .unwrap_or_else(|| panic!("{name}: {trace:?}"))
            .clone()
    };
    let nodes: Vec<_> = names.map(|name| span(name).node).into();
    assert_eq!(nodes, ["n2", "n1", "n1", "n1", "n1", "n1"]);
    assert!(span(names[0]).parent.is_empty());
    for (parent, child) in [(0, 1), (1, 2), (2, 3), (2, 4), (3, 5)] {
        assert_eq!(
            span(names[child]).parent,
            span(names[parent]).id,
            "{}",
            names[child]
        );
    }

    // The request id appears in both logs, and links the execution id to the request.
    wait_until("both nodes to log the request", async || {
        let has = |index: usize, message: &str| {
            let log = fleet.members[index].log();
            log.lines().any(|line| {
                line.contains("\"request_id\":\"asked-elsewhere\"") && line.contains(message)
            })
        };
        has(1, "\"message\":\"request\"") && has(0, &format!("\"execution_id\":\"{execution}\""))
    })
    .await;
}
