//! Sends large, deep and wide values as every argument of every listed tool, and in the other messages. Each must be
//! served or clearly refused, at a cost in proportion to its bytes. `LARGE_VALUES_ONLY=TEXT` sends all shapes to the
//! places whose names contain a text.

use serde_json::{Value, json};

use super::client::{Client, Transport, handshake};
use crate::support::large_values::{Place, Random, Shape, places, seed};
use crate::support::stand_in::StandIn;
use crate::support::{Cost, CostProbe, can_run_commands, repetitions};

/// A refusal quotes only the start of what it refuses.
const REFUSAL_BYTES_MAX: usize = 40_000;

/// A position in a message.
struct Target {
    kind: Kind,
    place: Place,
}

#[derive(Clone)]
enum Kind {
    /// In the arguments of this tool.
    Tool(String),
    /// In the `params` of a request with this method.
    Request(&'static str),
    /// In the `params` of a notification with this method.
    Notification(&'static str),
    /// In a message that has these fields after `jsonrpc`, in place of `*`.
    Envelope(&'static str),
}

impl Target {
    fn name(&self) -> String {
        let kind = match &self.kind {
            Kind::Tool(name) => name.as_str(),
            Kind::Request(name) | Kind::Notification(name) | Kind::Envelope(name) => name,
        };
        format!("{kind} {}", self.place)
    }

    /// A shape whose type gets past the first check.
    fn well_typed_shape(&self, random: &mut Random) -> Option<Shape> {
        let mut shapes = Shape::ALL.to_vec();
        shapes.retain(|shape| shape.is_json() && self.place.accepts_type_of(*shape));
        (!shapes.is_empty()).then(|| *random.pick(&shapes))
    }
}

/// The targets outside the tools' arguments, for each kind of message.
fn protocol_targets() -> Vec<Vec<Target>> {
    let meta = json!({ "progressToken": 1, "io.modelcontextprotocol/protocolVersion": null });
    let task = "0".repeat(32);
    let messages = [
        (Kind::Request("initialize"), handshake()),
        (Kind::Request("ping"), json!({ "_meta": meta })),
        (Kind::Request("server/discover"), json!({})),
        (
            Kind::Request("logging/setLevel"),
            json!({ "level": "info" }),
        ),
        (Kind::Request("tools/list"), json!({ "cursor": "a" })),
        (
            Kind::Request("tools/call"),
            json!({ "name": "tag_list", "_meta": meta, "inputResponses": {}, "requestState": "a" }),
        ),
        (
            Kind::Request("resources/read"),
            json!({ "uri": "exec://a" }),
        ),
        (Kind::Request("tasks/get"), json!({ "taskId": task })),
        (
            Kind::Request("tasks/update"),
            json!({ "taskId": task, "inputResponses": {} }),
        ),
        (
            Kind::Request("subscriptions/listen"),
            json!({ "notifications": { "taskIds": [] } }),
        ),
        (Kind::Request("unknown"), json!({})),
        (
            Kind::Notification("notifications/cancelled"),
            json!({ "requestId": 0, "reason": "a" }),
        ),
        (Kind::Notification("notifications/unknown"), json!({})),
        (Kind::Envelope(r#""method":"ping","id":*"#), Value::Null),
        (Kind::Envelope(r#""id":0,"method":*"#), Value::Null),
        (
            Kind::Envelope(r#""id":0,"method":"ping","unknown":*"#),
            Value::Null,
        ),
        (Kind::Envelope(r#""id":1,"result":*"#), Value::Null),
        (
            Kind::Envelope(r#""id":1,"error":{"code":1,"message":"a","data":*}"#),
            Value::Null,
        ),
    ];
    let targets = |(kind, example): (Kind, Value)| {
        let schema = schema_of(&example);
        targets_of(&kind, places(&schema, &schema, &example))
    };
    messages.into_iter().map(targets).collect()
}

/// A schema that has the fields of an example, requires those at the top, and accepts any values.
fn schema_of(example: &Value) -> Value {
    let Some(fields) = example.as_object() else {
        return json!({});
    };
    let mut schema = json!({ "properties": {}, "required": [] });
    for (name, value) in fields {
        schema["properties"][name] = schema_of(value);
    }
    let required = fields
        .iter()
        .filter(|(name, value)| *name != "_meta" && !value.is_null());
    schema["required"] = required.map(|(name, _)| name.as_str()).collect();
    schema
}

fn targets_of(kind: &Kind, places: Vec<Place>) -> Vec<Target> {
    let target = |place| Target {
        kind: kind.clone(),
        place,
    };
    places.into_iter().map(target).collect()
}

/// A node with all tools that this machine can offer.
struct Subject {
    client: Client,
    transport: Transport,
    _model: StandIn,
    seed: u64,
    failures: Vec<String>,
}

impl Subject {
    async fn start(transport: Transport) -> Self {
        let model = StandIn::start(json!({})).await;
        let mut variables = model.env().to_vec();
        variables.extend(std::env::var("PATH").map(|path| ("PATH", path)));
        variables.extend(can_run_commands().then(|| ("MCP_V8_ALLOW_COMMANDS", "true".to_owned())));
        let mut client = Client::start(transport, &variables).await;
        client
            .call("run_js", json!({ "code": "1", "session": "a" }))
            .await;
        Self {
            client,
            transport,
            _model: model,
            seed: seed(),
            failures: Vec::new(),
        }
    }

    /// The targets of each tool and each other kind of message.
    async fn targets(&mut self) -> Vec<Vec<Target>> {
        let listed = self.client.ask("tools/list", &json!({})).await;
        let tools = listed["result"]["tools"].as_array().expect("tools");
        assert!(tools.len() > 25, "{}", tools.len());
        let valid = json!({ "code": "1", "command": "true", "task_id": "0".repeat(32) });
        let targets = tools.iter().map(|tool| {
            let kind = Kind::Tool(tool["name"].as_str().expect("a name").to_owned());
            targets_of(
                &kind,
                places(&tool["inputSchema"], &tool["inputSchema"], &valid),
            )
        });
        targets.chain(protocol_targets()).collect()
    }

    /// Returns the message, and the id that its answer must have.
    fn message(&mut self, target: &Target, shape: Shape, bytes: usize) -> (String, Option<u64>) {
        let value = target.place.document(shape, bytes, self.seed);
        let (method, params) = match &target.kind {
            Kind::Tool(name) => (
                "tools/call",
                format!(r#"{{"name":"{name}","arguments":{value}}}"#),
            ),
            Kind::Request(method) => (*method, value),
            Kind::Notification(method) => {
                return (
                    format!(r#"{{"jsonrpc":"2.0","method":"{method}","params":{value}}}"#),
                    None,
                );
            }
            Kind::Envelope(fields) => {
                return (
                    format!(r#"{{"jsonrpc":"2.0",{}}}"#, fields.replace('*', &value)),
                    None,
                );
            }
        };
        let (id, request) = self.client.request(method, &params);
        if shape.is_json() {
            return (request, Some(id));
        }
        // Nothing can be found behind brackets that are never closed.
        (format!(r#"{{"id":{id},{}"#, &request[1..]), Some(id))
    }

    /// Sends a message, and records a failure if the answer or the memory is not acceptable.
    async fn measure(&mut self, target: &Target, shape: Shape, bytes: usize) -> Cost {
        let (message, id) = self.message(target, shape, bytes);
        let (size, probe) = (message.len(), CostProbe::start(self.client.pid()));
        let answer = match id {
            Some(_) => self.client.exchange(message).await,
            None => self.client.notify(message).await.unwrap_or_default(),
        };
        let cost = probe.cost();
        let result = &answer["result"];
        let is_refused = result.is_null()
            || (result["isError"] == true && result["structuredContent"].is_null());
        let text = answer.to_string();
        let is_internal = answer["error"]["code"] == -32603 || text.contains(r#""text":"internal"#);
        let is_clear = !is_refused || (text.len() <= REFUSAL_BYTES_MAX && !is_internal);
        let (name, transport) = (target.name(), self.transport);
        let line = format!("{transport:?} {name} {shape:?}: {size} bytes, {cost:?}, {text:.260}");
        println!("{line}");
        if !is_clear || id.is_some_and(|id| answer["id"] != id) || !cost.fits_memory_of(size) {
            self.failures.push(line);
        }
        cost
    }

    /// Like [`Self::measure`], and compares the CPU time with that of a tenth of the size.
    async fn measure_growth(&mut self, target: &Target, shape: Shape, bytes: usize) {
        let cost = self.measure(target, shape, bytes).await;
        if !cost.fits_cpu_of_tenth(&Cost::default()) {
            let tenth = self.measure(target, shape, bytes / 10).await;
            if !cost.fits_cpu_of_tenth(&tenth) {
                let line = format!(
                    "{} {shape:?}: {cost:?}, but {tenth:?} for a tenth",
                    target.name()
                );
                self.failures.push(line);
            }
        }
    }

    fn assert_no_failure(self) {
        assert!(self.failures.is_empty(), "{}", self.failures.join("\n"));
    }
}

/// The transports take turns. The values are just large enough to be parsed on another thread.
#[tokio::test]
async fn every_tool_and_method_takes_a_large_value() {
    for (turn, transport) in Transport::ALL.into_iter().enumerate() {
        let mut subject = Subject::start(transport).await;
        let mut random = Random(subject.seed);
        let all = subject.targets().await;
        for targets in all.iter().skip(turn).step_by(Transport::ALL.len()) {
            let target = random.pick(targets);
            let shape = target.well_typed_shape(&mut random);
            subject
                .measure(target, shape.unwrap_or(Shape::Objects), 70_000)
                .await;
        }
        subject.assert_no_failure();
    }
}

/// Each place gets a shape of its type and a random one. With `SOAK`, they are as large as a message can be.
async fn every_place_takes_large_values(transport: Transport) {
    let mut subject = Subject::start(transport).await;
    let only = std::env::var("LARGE_VALUES_ONLY").ok();
    let bytes = repetitions(2_000_000, 24_000_000);
    let mut random = Random(subject.seed + transport as u64);
    for target in subject.targets().await.iter().flatten() {
        let shapes = match &only {
            Some(text) if target.name().contains(text) => Shape::ALL.to_vec(),
            Some(_) => Vec::new(),
            None => [
                target.well_typed_shape(&mut random),
                Some(*random.pick(&Shape::ALL)),
            ]
            .into_iter()
            .flatten()
            .collect(),
        };
        for shape in shapes {
            subject.measure_growth(target, shape, bytes).await;
        }
    }
    subject.assert_no_failure();
}

#[tokio::test]
async fn every_place_on_http() {
    every_place_takes_large_values(Transport::Http).await;
}

#[tokio::test]
async fn every_place_on_sse() {
    every_place_takes_large_values(Transport::Sse).await;
}

#[tokio::test]
async fn every_place_on_stdio() {
    every_place_takes_large_values(Transport::Stdio).await;
}

#[tokio::test]
async fn large_arguments_arrive_whole() {
    for transport in Transport::ALL {
        let mut client = Client::start(transport, &[]).await;
        client.call("run_js", json!({ "code": "1" })).await;
        let input = Shape::Objects.json(480_000, 0);
        let code = format!(
            "/* {} */ [input.length, (await import('node:fs')).readFileSync('a').length]",
            "é".repeat(5000)
        );
        let arguments = json!({ "code": code, "files": { "a": "\n".repeat(70_000) } }).to_string();
        let params = format!(
            r#"{{"name":"run_js","arguments":{{"input":{input},{}}}"#,
            &arguments[1..]
        );
        let (_, request) = client.request("tools/call", &params);
        let (bytes, probe) = (request.len(), CostProbe::start(client.pid()));
        let answer = client.exchange(request).await;
        let result = &answer["result"]["structuredContent"]["result"];
        assert_eq!(*result, json!([60_001, 70_000]), "{transport:?}: {answer}");
        let cost = probe.cost();
        assert!(cost.fits_memory_of(bytes), "{transport:?}: {cost:?}");
    }
}

#[tokio::test]
async fn a_message_that_cannot_be_read_is_answered_with_its_id() {
    let deep = "[".repeat(200) + &"]".repeat(200);
    let long = format!("\"{}\"", "x".repeat(17 << 20));
    let limits = [("MCP_V8_BODY_BYTES_MAX", (5 << 20).to_string())];
    for transport in [Transport::Sse, Transport::Stdio] {
        let mut client = Client::start(transport, &limits).await;
        for (input, reason) in [
            (long.as_bytes(), "exceeds this server's limit"),
            (deep.as_bytes(), "nested more than 127 levels"),
            (b"\"\xFC\"", "is not UTF-8"),
            (b"NaN", "not valid JSON"),
            (b"1e999", "number out of range"),
        ] {
            let params = r#"{"name":"run_js","arguments":{"code":"1","input":*}}"#;
            let (id, request) = client.request("tools/call", &params);
            let (before, after) = request.split_once('*').expect("a gap");
            let answer = client
                .exchange([before.as_bytes(), input, after.as_bytes()].concat())
                .await;
            assert_eq!(answer["id"], id, "{transport:?}: {answer}");
            assert!(
                answer.to_string().contains(reason),
                "{transport:?}: {answer}"
            );
        }
        assert_eq!(
            client.call("run_js", json!({ "code": "1" })).await["result"],
            1
        );
    }
}
