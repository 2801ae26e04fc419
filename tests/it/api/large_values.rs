//! Sends large, deep and wide values to every operation of the served OpenAPI documents. Each must be served or clearly
//! refused, at a cost in proportion to its bytes. `LARGE_VALUES_ONLY=TEXT` selects the cases whose names contain a text.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{CONTENT_TYPE, LOCATION};
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use crate::support::large_values::{Place, Random, Shape, places, seed};
use crate::support::stand_in::StandIn;
use crate::support::{Cost, CostProbe, Node, PATIENCE, program, repetitions, wait_until};

const JSON: &str = "application/json";
const FORM: &str = "multipart/form-data";
/// Percent-encoding can triple a parameter, and a URL has at most 64 KiB.
const PARAMETER_BYTES: usize = 20_000;
/// A refusal quotes only the start of what it refuses.
const REFUSAL_BYTES_MAX: usize = 40_000;

/// One request with one large value.
#[derive(Clone)]
struct Case {
    method: Method,
    /// With `{…}` for its parameters.
    path: String,
    target: Target,
    shape: Shape,
}

/// Where a request has its large value.
#[derive(Clone)]
enum Target {
    /// In a JSON body.
    Field(Place),
    /// The whole body, which has this content type.
    Body(String),
    /// A multipart form, in which the part with these headers and contents is repeated, or has the value in place of `*`.
    Part(&'static str),
    /// The parameter with this name, in `path`, `query` or `header`.
    Parameter { location: String, name: String },
}

impl Case {
    fn name(&self) -> String {
        let target = match &self.target {
            Target::Field(place) => place.to_string(),
            Target::Body(kind) => kind.clone(),
            Target::Part(part) => format!("{part:?}"),
            Target::Parameter { location, name } => format!("{location}:{name}"),
        };
        format!("{} {} {target} {:?}", self.method, self.path, self.shape)
    }

    /// Whether the value has the right type, so that it gets past the first check.
    fn is_well_typed(&self) -> bool {
        match &self.target {
            Target::Field(place) => place.accepts_type_of(self.shape),
            Target::Body(_) | Target::Parameter { .. } => false,
            Target::Part(_) => self.shape == Shape::Separators,
        }
    }
}

/// An operation's cases, grouped by their targets.
type Operation = Vec<Vec<Case>>;

fn operations(document: &Value, prefix: &str) -> Vec<Operation> {
    let mut all = Vec::new();
    for (path, methods) in document["paths"].as_object().expect("paths") {
        for (method, operation) in methods.as_object().expect("methods") {
            let case = |target: &Target, shape| Case {
                method: method.to_uppercase().parse().expect("a method"),
                path: format!("{prefix}{path}"),
                target: target.clone(),
                shape,
            };
            let cases = |target: &Target| Shape::ALL.map(|shape| case(target, shape)).to_vec();
            all.push(targets(operation, document).iter().map(cases).collect());
        }
    }
    all
}

fn targets(operation: &Value, document: &Value) -> Vec<Target> {
    let valid = json!({"code": "1", "prompt": "hello", "text": "hello"});
    let mut targets = Vec::new();
    let contents = operation["requestBody"]["content"].as_object();
    for (kind, content) in contents.into_iter().flatten() {
        match kind.as_str() {
            JSON => {
                let places = places(&content["schema"], document, &valid);
                targets.extend(places.into_iter().map(Target::Field));
            }
            FORM => targets.extend(
                [
                    "name=file; filename=f#\r\n\r\n",
                    "name=session\r\n\r\n",
                    "name=input\r\n\r\n*",
                    "name=file; filename=f\r\n\r\n*",
                    "name=file; filename=*\r\n\r\n",
                ]
                .map(Target::Part),
            ),
            _ => targets.push(Target::Body(kind.clone())),
        }
    }
    if contents.is_none() {
        targets.push(Target::Body(JSON.to_owned()));
    }
    for parameter in operation["parameters"].as_array().into_iter().flatten() {
        let reference = parameter["$ref"].as_str();
        let shared = reference.and_then(|reference| document.pointer(&reference[1..]));
        let parameter = shared.unwrap_or(parameter);
        let text = |field: &str| parameter[field].as_str().expect("a text").to_owned();
        targets.push(Target::Parameter {
            location: text("in"),
            name: text("name"),
        });
    }
    targets
}

fn form(part: &str, shape: Shape, bytes: usize, seed: u64) -> String {
    let start = "--x\r\nContent-Disposition: form-data; ";
    let mut form = format!("{start}name=code\r\n\r\n1\r\n");
    let value = shape.json(bytes, seed);
    let mut number = 0;
    while form.len() < bytes {
        let part = part.replace('#', &number.to_string()).replace('*', &value);
        form.extend([start, &part, "\r\n"]);
        number += 1;
    }
    form + "--x--\r\n"
}

/// A node with something for the paths of the operations to name.
struct Subject {
    node: Node,
    _model: StandIn,
    /// The id that follows each of these paths.
    ids: Vec<(&'static str, String)>,
    seed: u64,
    request_count: u64,
    failures: Vec<String>,
}

impl Subject {
    async fn start() -> Self {
        let model = StandIn::start(json!({})).await;
        let mut command = program();
        command.args(["--http-port", "0", "--verify-states=false"]);
        // Memory that the allocator has cached would hide the growth of the next request.
        command.env("MIMALLOC_PURGE_DELAY", "0").envs(model.env());
        command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        let node = Node::spawn(command, 1).await;
        wait_until("the node", async || {
            node.get("/readyz").await.status() == 200
        })
        .await;
        Self {
            node,
            _model: model,
            ids: Vec::new(),
            seed: seed(),
            request_count: 0,
            failures: Vec::new(),
        }
    }

    /// Creates the session `a`, a task that waits, and an agent, in place of those that earlier requests may have ended.
    async fn create_resources(&mut self) {
        let run = json!({"code": "1", "session": "a"});
        let task = json!({"code": "for (;;) await signal('a')"});
        let agent = json!({"prompt": "hello", "model": "anthropic/scripted"});
        self.ids.clear();
        for (path, parent, body, field) in [
            ("/api/exec", "/api/executions/", run, "execution_id"),
            ("/api/tasks", "/api/tasks/", task, "task_id"),
            ("/api/agents", "/api/agents/", agent, "agent_id"),
        ] {
            let response = self.node.post_json(path, &body).await;
            let created: Value = response.json().await.expect("JSON");
            let id = created[field].as_str();
            let id = id.unwrap_or_else(|| panic!("{path}: {created}"));
            self.ids.push((parent, id.to_owned()));
        }
    }

    /// All operations, with those that delete last.
    async fn operations(&self) -> Vec<Operation> {
        let language = json!({"type": "string", "enum": ["nodejs"]});
        let fields = json!({"language": language, "code": {"type": "string"}});
        let step = json!({"required": ["language", "code"], "properties": fields});
        let body = json!({"content": {"application/json": {"schema": step}}});
        let dify = json!({"paths": {"/v1/sandbox/run": {"post": {"requestBody": body}}}});
        let open_webui = self.node.get_json("/open-webui/openapi.json").await;
        let mut all = operations(&self.node.get_json("/api/openapi.json").await, "");
        assert!(all.len() > 80, "{}", all.len());
        all.extend(operations(&open_webui, "/open-webui"));
        all.extend(operations(&dify, "/dify"));
        all.sort_by_key(|operation| operation[0][0].method == Method::DELETE);
        all
    }

    fn url(&self, case: &Case, parameter: &str) -> String {
        let mut path = case.path.clone();
        if let Target::Parameter { location, name } = &case.target {
            match location.as_str() {
                "path" => path = path.replace(&format!("{{{name}}}"), parameter),
                "query" => path = format!("{path}?{name}={parameter}"),
                _ => {}
            }
        }
        for (parent, id) in &self.ids {
            path = path.replace(&format!("{parent}{{id}}"), &format!("{parent}{id}"));
        }
        while let Some((start, end)) = path.find('{').zip(path.find('}')) {
            path.replace_range(start..=end, "a");
        }
        self.node.url(&path)
    }

    /// Returns the request and its size.
    fn request(&mut self, case: &Case, bytes: usize) -> (RequestBuilder, usize) {
        self.request_count += 1;
        let (shape, seed) = (case.shape, self.seed);
        let parameter = shape.json(PARAMETER_BYTES.min(bytes), seed);
        let parameter = utf8_percent_encode(&parameter, NON_ALPHANUMERIC).to_string();
        let url = self.url(case, &parameter);
        let mut request = self.node.client.request(case.method.clone(), url);
        let (kind, body) = match &case.target {
            Target::Field(place) => (JSON.to_owned(), place.document(shape, bytes, seed)),
            Target::Body(kind) => (kind.clone(), shape.json(bytes, seed)),
            Target::Part(part) => (
                format!("{FORM}; boundary=x"),
                form(part, shape, bytes, seed),
            ),
            Target::Parameter { location, name } => {
                if location == "header" {
                    request = request.header(name, &parameter);
                }
                (JSON.to_owned(), String::new())
            }
        };
        // A key makes the node hash the request.
        if !case.name().to_lowercase().contains("idempotency") {
            request = request.header("idempotency-key", self.request_count);
        }
        let request = request.header("x-user-id", "a").header("x-session-id", "a");
        let size = body.len();
        let request = request.header(CONTENT_TYPE, kind).body(body);
        (request.timeout(PATIENCE), size)
    }

    /// Returns the status, or why the answer is not acceptable.
    async fn send(&self, case: &Case, request: RequestBuilder) -> Result<u16, String> {
        let response = match request.send().await {
            Ok(response) => response,
            // A route that does not read its body closes the connection while the client still writes.
            Err(error) if matches!(case.target, Target::Body(_)) && !error.is_timeout() => {
                assert_eq!(self.node.get("/livez").await.status(), 200);
                return Ok(0);
            }
            Err(error) => return Err(format!("{error:?}")),
        };
        let status = response.status().as_u16();
        let header = |name| Some(response.headers().get(name)?.to_str().ok()?.to_owned());
        let (kind, location) = (header(CONTENT_TYPE), header(LOCATION));
        if kind.as_deref() == Some("text/event-stream") {
            return Ok(status);
        }
        let body = response.bytes().await.map_err(|error| error.to_string())?;
        if let Some(location) = location.filter(|_| status == 201) {
            // What a new task or agent does with the value counts too.
            self.node.get(&format!("{location}?wait=20")).await;
        }
        let is_explained =
            body.len() <= REFUSAL_BYTES_MAX && kind.is_some_and(|kind| kind.contains("json"));
        if status < 400 || (status < 500 && is_explained) {
            return Ok(status);
        }
        let start = String::from_utf8_lossy(&body[..body.len().min(400)]);
        Err(format!("{status} with {} bytes: {start}", body.len()))
    }

    /// Sends a case, and records a failure if the answer or the memory is not acceptable.
    async fn measure(&mut self, case: &Case, bytes: usize) -> Cost {
        let (request, size) = self.request(case, bytes);
        let probe = CostProbe::start(self.node.pid());
        let answer = self.send(case, request).await;
        let cost = probe.cost();
        let line = format!("{}: {size} bytes, {answer:?}, {cost:?}", case.name());
        println!("{line}");
        if answer.is_err() || !cost.fits_memory_of(size) {
            self.failures.push(line);
        }
        cost
    }

    /// Like [`Self::measure`], and compares the CPU time with that of a tenth of the size.
    async fn measure_growth(&mut self, case: &Case, bytes: usize) {
        let cost = self.measure(case, bytes).await;
        if !cost.fits_cpu_of_tenth(&Cost::default()) {
            let tenth = self.measure(case, bytes / 10).await;
            if !cost.fits_cpu_of_tenth(&tenth) {
                let line = format!("{}: {cost:?}, but {tenth:?} for a tenth", case.name());
                self.failures.push(line);
            }
        }
    }

    fn assert_no_failure(self) {
        assert!(self.failures.is_empty(), "{}", self.failures.join("\n"));
    }
}

#[tokio::test]
async fn every_operation_takes_a_large_value() {
    let mut subject = Subject::start().await;
    subject.create_resources().await;
    let mut random = Random(subject.seed);
    for operation in subject.operations().await {
        let cases: Vec<_> = operation.iter().flatten().collect();
        let well_typed: Vec<_> = operation
            .iter()
            .flatten()
            .filter(|case| case.is_well_typed())
            .collect();
        let (cases, bytes) = match well_typed.is_empty() {
            true => (cases, PARAMETER_BYTES),
            false => (well_typed, 500_000),
        };
        let case: &Case = random.pick::<&Case>(&cases);
        subject.measure(case, bytes).await;
    }
    subject.assert_no_failure();
}

/// Each place gets a random shape, and a random one of its type. A place for any value gets all shapes. With `SOAK`,
/// every place gets all shapes of its type.
#[tokio::test]
async fn every_place_takes_large_values_at_a_proportional_cost() {
    let mut subject = Subject::start().await;
    let only = std::env::var("LARGE_VALUES_ONLY").unwrap_or_default();
    let bytes = repetitions(4_000_000, 8_000_000);
    let is_soak = repetitions(0, 1) == 1;
    let mut random = Random(subject.seed);
    for operation in subject.operations().await {
        let mut selected = Vec::new();
        for cases in &operation {
            let mut chosen: Vec<_> = cases.iter().filter(|case| case.is_well_typed()).collect();
            if !is_soak && (1..cases.len()).contains(&chosen.len()) {
                chosen = vec![*random.pick(&chosen)];
            }
            if chosen.len() < cases.len() {
                chosen.push(random.pick(cases));
            }
            selected.extend(
                chosen
                    .into_iter()
                    .filter(|case| case.name().contains(&only)),
            );
        }
        if !selected.is_empty() {
            subject.create_resources().await;
        }
        for case in selected {
            subject.measure_growth(case, bytes).await;
        }
    }
    subject.assert_no_failure();
}

/// Values that are refused for their size, or only pass through, must not become trees.
#[tokio::test]
async fn small_values_are_not_expanded() {
    let node = Node::start(&["--verify-states=false"]).await;
    node.run("1").await;
    let objects = Shape::Objects.json(1_500_000, 0);
    let task = format!("/api/tasks/{}", "0".repeat(32));
    let name = Shape::Unprintable.json(6_000_000, 0);
    let result = "Array(120000).fill({blob: {}})";
    for (path, body, status, text) in [
        (
            format!("{task}/signals/a"),
            objects.clone(),
            400,
            "the limit is 65536",
        ),
        (
            format!("{task}/approvals/a1-1"),
            format!(r#"{{"approve":false,"outcome":{objects}}}"#),
            400,
            "the limit is 16384",
        ),
        (
            "/api/sessions".to_owned(),
            format!(r#"{{"from":{objects}}}"#),
            400,
            "a session name",
        ),
        (
            "/api/exec".to_owned(),
            format!(r#"{{"code":"1","stdin":{objects}}}"#),
            400,
            "must be a string",
        ),
        (
            "/api/exec".to_owned(),
            format!(r#"{{"code":"\ud800","input":{}"#, "{".repeat(1_500_000)),
            400,
            "invalid_json",
        ),
        (
            "/api/exec".to_owned(),
            format!(r#"{{"code":"1","allow_net":[{name}]}}"#),
            400,
            "far too long",
        ),
        (
            "/api/exec".to_owned(),
            format!(
                r#"{{"code":"1","return_files":{}}}"#,
                Shape::EmptyStrings.json(600_000, 0)
            ),
            400,
            "more than 100000",
        ),
        (
            "/api/exec".to_owned(),
            json!({"code": result, "result_bytes": 2_000_000}).to_string(),
            200,
            r#"{"blob":{}}]"#,
        ),
    ] {
        let (probe, bytes) = (CostProbe::start(node.pid()), body.len());
        let request = node.post_request(&path).header(CONTENT_TYPE, JSON);
        let response = request.body(body).send().await.expect("a response");
        assert_eq!(response.status(), status, "{text}");
        assert!(response.content_length().is_some(), "{text}");
        let reply = response.text().await.expect("a body");
        assert!(reply.contains(text), "{text}: {reply:.500}");
        let cost = probe.cost();
        assert!(cost.fits_memory_of(bytes), "{text}: {cost:?}");
    }
}
