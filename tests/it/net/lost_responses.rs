//! Code that retries after a lost response never pays twice, unless a rule, a key or a person allows it.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::access::person::Person;
use crate::cluster::fleet::Fleet;
use crate::support::wait_until;

/// The path and the idempotency key of each POST and PUT.
type Payments = Arc<Mutex<Vec<(String, String)>>>;

/// Loses the response to the first POST of each path, in the way that the path names.
async fn serve(stream: TcpStream, payments: Payments) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while stream.read_line(&mut head).await? > 2 {}
    let header = |name| {
        head.lines()
            .find_map(|line| line.strip_prefix(name))
            .unwrap_or_default()
    };
    stream
        .read_exact(&mut vec![
            0;
            header("content-length: ").parse().unwrap_or(0)
        ])
        .await?;
    let mut chunks = String::new();
    while header("transfer-encoding: ") == "chunked"
        && !chunks.ends_with("0\r\n\r\n")
        && stream.read_line(&mut chunks).await? > 0
    {}
    let Some((path, _)) = header("POST ")
        .split_once(' ')
        .or(header("PUT ").split_once(' '))
    else {
        return Ok(());
    };
    let is_first = {
        let mut payments = payments.lock().expect("not poisoned");
        payments.push((path.to_owned(), header("idempotency-key: ").to_owned()));
        payments.iter().filter(|payment| payment.0 == path).count() == 1
    };
    let (status, length) = match path.split('/').nth(2).filter(|_| is_first) {
        Some("drop") => return Ok(()),
        Some("stall") => return stream.read_u8().await.map(drop),
        Some("slow") if !path.ends_with("/release") => {
            let release = format!("{path}/release");
            let is_released = || {
                let payments = payments.lock().expect("not poisoned");
                payments.iter().any(|payment| payment.0 == release)
            };
            while !is_released() {
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
            (200, 4)
        }
        Some("cut") => (200, 100),
        Some("gateway") => (504, 4),
        Some("redirect") => (303, 4),
        _ => (200, 4),
    };
    let response = format!(
        "HTTP/1.1 {status} X\r\nconnection: close\r\nlocation: /receipt\r\ncontent-length: {length}\r\n\r\npaid"
    );
    stream.write_all(response.as_bytes()).await
}

struct Shop {
    fleet: Fleet,
    client: Person,
    host: String,
    payments: Payments,
}

impl Shop {
    /// The first segment of a path selects the rule.
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let host = listener.local_addr().expect("an address").to_string();
        let payments = Payments::default();
        let shared = Arc::clone(&payments);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, Arc::clone(&shared)));
            }
        });
        let rules = [
            ("keyed", "idempotency = { for = '1h' }"),
            ("again", "unknown = 'again'"),
            ("safe", "safe = true"),
            ("reject", "unknown = 'reject'"),
            ("ask", "unknown = 'ask'"),
            ("approve", "approve = true\nidempotency = { for = '1h' }"),
        ];
        let mut fleet = Fleet::new();
        fleet.add("n1", &["--allow-net", &host]);
        fleet
            .environment
            .push(("MCP_V8_VERIFY_STATES", "false".to_owned()));
        fleet.configure(
            &rules
                .map(|(name, rule)| {
                    format!("[net.{name}]\nhosts = ['{host}']\npaths = ['/{name}']\n{rule}\n")
                })
                .concat(),
        );
        fleet.start_all().await;
        let client = Person::at(fleet.members[0].url(""));
        Self {
            fleet,
            client,
            host,
            payments,
        }
    }

    /// A loop that tries twice, and evaluates to the outcome of each attempt.
    fn code(&self, path: &str, options: &str, between: &str) -> Value {
        let host = &self.host;
        json!({"code": format!(
            "const outcomes = [];
             for (let attempt = 0; attempt < 2; attempt++) {{
               const form = new FormData(); form.set('amount', '5');
               const signal = '{path}'.includes('stall') && attempt == 0 ? AbortSignal.timeout(3000) : undefined;
               try {{
                 const response = await fetch('http://{host}{path}', {{ method: 'POST', body: form, signal, {options} }});
                 outcomes.push(await response.text());
               }} catch (error) {{ outcomes.push((error.cause ?? error).message); {between} }}
             }}
             outcomes"
        )})
    }

    async fn create(&self, body: Value) -> String {
        let task = self.client.succeeds("POST /api/tasks", body).await;
        format!("/api/tasks/{}", task["task_id"].as_str().expect("an id"))
    }

    async fn wait_for(&self, task: &str, text: &str) -> Value {
        wait_until(&format!("{task} to show {text}"), async || {
            self.client.get(task).await.to_string().contains(text)
        })
        .await;
        self.client.get(task).await
    }

    async fn report(&self, task: &str) -> Value {
        self.wait_for(task, r#""succeeded""#).await["report"].take()
    }

    /// The report of a task, or the reply of a run.
    async fn execute(&self, kind: &str, body: Value) -> Value {
        match kind {
            "task" => self.report(&self.create(body).await).await,
            _ => self.client.succeeds("POST /api/exec", body).await,
        }
    }

    fn keys(&self, path: &str) -> Vec<String> {
        let payments = self.payments.lock().expect("not poisoned");
        payments
            .iter()
            .filter(|payment| payment.0 == path)
            .map(|payment| payment.1.clone())
            .collect()
    }

    #[track_caller]
    fn assert_one_key(&self, path: &str) {
        let keys = self.keys(path);
        assert!(
            keys.len() == 2 && keys[0] == keys[1] && !keys[0].is_empty(),
            "{path}: {keys:?}"
        );
    }
}

fn warns(reply: &Value, text: &str) -> bool {
    reply["warnings"].to_string().contains(text)
}

const LOSSES: [&str; 5] = ["drop", "cut", "stall", "gateway", "redirect"];
const OWN_KEY: &str = "headers: { 'Idempotency-Key': 'order-1' }";
const NEW_KEY: &str = "headers: { 'Idempotency-Key': crypto.randomUUID() }";
const STREAM: &str = "body: new Blob(['5']).stream(), duplex: 'half'";
const TIMED: &str = "body: JSON.stringify([Date.now() + attempt, new Date(Date.now() + attempt)])";
const LARGE: &str = "body: '5'.repeat(3 << 20)";

#[track_caller]
fn assert_refused(reply: &Value) {
    let second = reply["result"][1].to_string();
    assert!(
        second.contains("nothing was sent") && second.contains("may have taken effect"),
        "{reply}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeat_is_not_sent_by_default() {
    let shop = Shop::start().await;
    let losses = LOSSES.map(|loss| (format!("/plain/{loss}"), ""));
    let others = [
        ("/plain/drop/stream", STREAM),
        ("/plain/drop/large", LARGE),
        ("/plain/drop/time", TIMED),
        ("/plain/drop/new", NEW_KEY),
        ("/keyed/drop/new", NEW_KEY),
    ];
    let others = others.map(|(path, options)| (path.to_owned(), options));
    for (path, options) in losses.into_iter().chain(others) {
        let run_path = format!("{path}/run");
        let reply = shop.execute("run", shop.code(&run_path, options, "")).await;
        assert_refused(&reply);
        assert!(warns(&reply, "no complete response"), "{reply}");
        assert_eq!(shop.keys(&run_path).len(), 1, "{path}");

        if options != LARGE {
            let task = shop.create(shop.code(&path, options, "")).await;
            shop.wait_for(&task, "to send it again").await;
            assert_eq!(shop.keys(&path).len(), 1, "{path}");
            let answer = format!("POST {task}/signals/outcome");
            shop.client.succeeds(&answer, json!("again")).await;
            assert_eq!(shop.report(&task).await["result"][1], "paid");
            assert_eq!(shop.keys(&path).len(), 2, "{path}");
        }
    }

    // A later run is a new decision.
    let mut body = shop.code("/plain/drop/later", "", "");
    body["session"] = json!("s");
    assert_refused(&shop.execute("run", body.clone()).await);
    assert_eq!(shop.execute("run", body).await["result"][0], "paid");

    // Another body is another request, also if it is streamed.
    let other = "body: new Blob([`${attempt}`]).stream(), duplex: 'half'";
    let body = shop.code("/plain/drop/other", other, "");
    assert_eq!(shop.execute("run", body).await["result"][1], "paid");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repeat_follows_its_rule_or_key() {
    let shop = Shop::start().await;
    for kind in ["run", "task"] {
        let counted = "headers: { 'x-retry-count': attempt }";
        let cases = LOSSES.map(|loss| (loss, counted));
        for (loss, options) in cases.into_iter().chain([("drop/stream", STREAM)]) {
            let path = format!("/keyed/{loss}/{kind}");
            let reply = shop.execute(kind, shop.code(&path, options, "")).await;
            shop.assert_one_key(&path);
            assert!(
                reply["result"][1] == "paid" && !warns(&reply, "POST"),
                "{reply}"
            );
            let explains = reply["result"][0]
                .to_string()
                .contains("may have taken effect");
            assert!(
                explains || matches!(loss, "gateway" | "redirect"),
                "{reply}"
            );
        }
        let path = format!("/keyed/answered/{kind}");
        shop.execute(kind, shop.code(&path, "", "")).await;
        let keys = shop.keys(&path);
        assert_ne!(keys[0], keys[1], "both payments were intended");

        for (path, options) in [
            ("/reject/drop", ""),
            ("/reject/drop/own", OWN_KEY),
            ("/reject/drop/put", "method: 'PUT'"),
        ] {
            let path = format!("{path}/{kind}");
            let reply = shop.execute(kind, shop.code(&path, options, "")).await;
            assert_refused(&reply);
            assert!(warns(&reply, "may have taken effect"), "{reply}");
            assert_eq!(shop.keys(&path).len(), 1, "{path}");
        }

        for (path, options) in [
            ("/plain/drop/own", OWN_KEY),
            ("/keyed/drop/own", OWN_KEY),
            ("/plain/drop/put", "method: 'PUT'"),
            ("/plain/answered", ""),
            ("/again/drop", ""),
            ("/safe/drop", ""),
        ] {
            let path = format!("{path}/{kind}");
            let reply = shop.execute(kind, shop.code(&path, options, "")).await;
            assert!(
                reply["result"][1] == "paid" && !warns(&reply, "taken effect"),
                "{path}: {reply}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_after_a_lost_race_is_a_repeat() {
    let shop = Shop::start().await;
    for kind in ["run", "task"] {
        let code = |path: &str, attempts: &str| {
            let url = format!("http://{}{path}", shop.host);
            json!({"code": format!(
                "const pay = (end = '') => fetch('{url}' + end, {{ method: 'POST', body: '5' }})
                   .then((response) => response.text(), (error) => error.cause.message);
                 const timeout = () => new Promise((resolve) => setTimeout(resolve, 2000, 'late'));
                 const outcomes = {attempts};
                 await pay('/release');
                 outcomes"
            )})
        };
        let race = "[await Promise.race([pay(), timeout()]), await pay()]";
        let path = format!("/plain/slow/{kind}");
        assert_refused(&shop.execute(kind, code(&path, race)).await);
        assert_eq!(shop.keys(&path).len(), 1);

        let path = format!("/keyed/slow/{kind}");
        shop.execute(kind, code(&path, race)).await;
        shop.assert_one_key(&path);

        let path = format!("/plain/slow/intended/{kind}");
        let at_once = "[await Promise.race([pay(), pay()]), await timeout(), await pay()]";
        let reply = shop.execute(kind, code(&path, at_once)).await;
        assert_eq!(reply["result"], json!(["paid", "late", "paid"]), "{reply}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_response_that_nothing_waits_for_allows_no_retry() {
    let shop = Shop::start().await;
    // `first` gives up on `pay()`, or does not. The second payment follows the first one's response.
    let code = |path: &str, first: &str| {
        let url = format!("http://{}{path}", shop.host);
        json!({"code": format!(
            "let hasArrived = false;
             const post = (end = '') => fetch('{url}' + end, {{ method: 'POST', body: '5' }});
             const pay = async () => {{ const text = await (await post()).text(); hasArrived = true; return text }};
             const payByEvents = () => new Promise((resolve) => require('http')
               .request('{url}', {{ method: 'POST' }}, (response) => {{ hasArrived = true; resolve(response.resume()) }}).end('5'));
             const run = async (job, resolve) => {{ const result = job(); resolve(result); try {{ await result }} catch {{}} }};
             const limit = (job) => new Promise((resolve) => Promise.resolve().then(run.bind(undefined, job, resolve)));
             {first};
             await post('/release');
             while (!hasArrived) await sleep(10);
             ['late', await pay().catch((error) => error.cause.message)]"
        )})
    };
    let race = "await Promise.race([pay(), sleep(1)])";
    let timeouts = [
        race,
        // `node:http` sends its request some turns of the event loop later, and the timeout must follow that.
        "await Promise.race([payByEvents(), (async () => { for (let turn = 0; turn < 50; turn++) await sleep(1) })()])",
        "const paying = pay(); paying.catch(() => {}); await Promise.any([paying, sleep(1)])",
        "await new Promise((done) => { setTimeout(done); pay().then((text) => done(text)) })",
        "await new Promise((done) => { setTimeout(done); (async () => done(await pay()))() })",
        "await Promise.race([limit(pay), sleep(1)])",
    ];
    for (case, first) in timeouts.into_iter().enumerate() {
        let path = format!("/plain/slow/{case}");
        let reply = shop.execute("run", code(&path, first)).await;
        assert_eq!(shop.keys(&path).len(), 1, "{first}: {reply}");
        assert_refused(&reply);
        assert!(warns(&reply, "may have taken effect"), "{reply}");
    }
    let waits = [
        "pay(); await sleep(1)",
        "limit(pay); await sleep(1)",
        "const paying = pay(); await Promise.race([paying, sleep(1)]); (async () => { await paying })()",
    ];
    for (case, first) in waits.into_iter().enumerate() {
        let path = format!("/plain/slow/intended/{case}");
        let reply = shop.execute("run", code(&path, first)).await;
        assert_eq!(reply["result"][1], "paid", "{first}: {reply}");
    }
    shop.execute("run", code("/keyed/slow/late", race)).await;
    shop.assert_one_key("/keyed/slow/late");

    let task = shop.create(code("/plain/slow/task", race)).await;
    shop.wait_for(&task, "to send it again").await;
    assert_eq!(shop.keys("/plain/slow/task").len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_and_decisions_about_repeats_survive_a_crash() {
    let mut shop = Shop::start().await;
    let keyed = shop
        .create(shop.code(
            "/keyed/drop",
            "",
            "await globalThis.signal('go', { question: 'Re' + 'try?' })",
        ))
        .await;
    let asking = shop.create(shop.code("/ask/drop", "", "")).await;
    let gated = shop.create(shop.code("/approve/drop", "", "")).await;
    let approve = async |shop: &Shop, kind: &str| {
        let task = shop.wait_for(&gated, &format!(r#""kind":"{kind}""#)).await;
        let id = task["waiting"]["approvals"][0]["approval_id"]
            .as_str()
            .expect("an approval");
        shop.client
            .succeeds(
                &format!("POST {gated}/approvals/{id}"),
                json!({"approve": true}),
            )
            .await;
    };
    approve(&shop, "call").await;
    shop.wait_for(&gated, r#""kind":"outcome""#).await;
    shop.wait_for(&keyed, "Retry?").await;
    shop.wait_for(&asking, "to send it again").await;
    shop.fleet.kill(0);
    shop.fleet.start(0).await;
    assert_eq!(shop.payments.lock().expect("not poisoned").len(), 3);

    approve(&shop, "outcome").await;
    shop.client
        .succeeds(&format!("POST {keyed}/signals/go"), json!(true))
        .await;
    shop.client
        .succeeds(
            &format!("POST {asking}/signals/outcome"),
            json!({"status": 200, "body": "paid"}),
        )
        .await;
    for task in [&keyed, &asking, &gated] {
        let report = shop.report(task).await;
        assert!(
            report["result"][1] == "paid" && !warns(&report, "POST"),
            "{report}"
        );
    }
    shop.assert_one_key("/keyed/drop");
    shop.assert_one_key("/approve/drop");
    assert_eq!(shop.keys("/ask/drop").len(), 1);
}
