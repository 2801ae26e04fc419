//! Sends requests that may be refused, and prints the outcome of each as a line of JSON, for `bench/overload` to judge.
//!
//! Most requests of an overload are refused, and the generator shares the CPUs with the server. So a request costs
//! little here: bodies are built once, connections are reused, and responses are not parsed.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::io::{self, BufWriter, Stdout, Write};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use hyper::Method;
use hyper::header::{ACCEPT, HeaderValue};
use serde::Serialize;
use tokio::task::{JoinError, JoinSet, LocalSet};
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::client::{Connection, HttpResponse, Target};
use crate::error::LoadError;

/// The placeholder in the URL and the body.
const TURN: &str = "{turn}";

/// The options of `flood`.
#[derive(Debug, Args)]
pub struct FloodArgs {
    /// Send requests to this URL (`http[s]://host:port/path`); `{turn}` is replaced by a cycling counter
    #[arg(long)]
    url: String,
    /// Use this HTTP method
    #[arg(long, default_value = "POST")]
    method: Method,
    /// Accept these types of response
    #[arg(long, default_value = "application/json")]
    accept: HeaderValue,
    /// Read the JSON body from this file; `{turn}` is replaced as in the URL
    #[arg(long)]
    body_file: PathBuf,
    /// Cycle `{turn}` from 0 up to, but not including, this number
    #[arg(long, default_value_t = 1)]
    turns: usize,
    /// Send this many requests per second, whether or not earlier ones have been answered
    #[arg(long, conflicts_with = "clients", required_unless_present = "clients")]
    rate: Option<f64>,
    /// Instead, run this many clients that each wait for a response before their next request
    #[arg(long)]
    clients: Option<usize>,
    /// Send for this many seconds
    #[arg(long, default_value_t = 10.0)]
    seconds: f64,
    /// Give up a request this many seconds after it was due
    #[arg(long, default_value_t = 30)]
    patience_seconds: u64,
}

/// What became of a request. Times count from the start of the load.
#[derive(Debug, Serialize)]
struct Outcome<'a> {
    turn: usize,
    due_secs: f64,
    ended_secs: f64,
    /// 0 if there was no response.
    status: u16,
    retry_after_secs: Option<u64>,
    /// The body of the response, or why there was none.
    text: Cow<'a, str>,
}

struct Flood {
    method: Method,
    accept: HeaderValue,
    /// The target and the body of each turn.
    requests: Vec<(Target, Bytes)>,
    patience: Duration,
    started: Instant,
    next_turn: Cell<usize>,
    idle: RefCell<Vec<Connection>>,
    output: RefCell<BufWriter<Stdout>>,
}

/// Sends the load, and returns once every request has an outcome.
pub async fn run(args: FloodArgs) -> Result<(), LoadError> {
    let flood = Rc::new(Flood {
        method: args.method.clone(),
        accept: args.accept.clone(),
        requests: build_requests(&args)?,
        patience: Duration::from_secs(args.patience_seconds),
        started: Instant::now(),
        next_turn: Cell::new(0),
        idle: RefCell::new(Vec::new()),
        output: RefCell::new(BufWriter::new(io::stdout())),
    });
    LocalSet::new()
        .run_until(send_all(flood, &args))
        .await
        .map_err(|source| LoadError::System {
            what: "print the outcomes",
            source,
        })
}

fn build_requests(args: &FloodArgs) -> Result<Vec<(Target, Bytes)>, LoadError> {
    let text = std::fs::read_to_string(&args.body_file).map_err(|source| LoadError::File {
        path: args.body_file.clone(),
        source,
    })?;
    let shared_body = (!text.contains(TURN)).then(|| Bytes::from(text.clone()));
    (0..args.turns.max(1))
        .map(|turn| {
            let turn = turn.to_string();
            let body = shared_body
                .clone()
                .unwrap_or_else(|| text.replace(TURN, &turn).into());
            Ok((Target::parse(&args.url.replace(TURN, &turn))?, body))
        })
        .collect()
}

async fn send_all(flood: Rc<Flood>, args: &FloodArgs) -> io::Result<()> {
    let until = flood.started + Duration::from_secs_f64(args.seconds);
    let mut senders: JoinSet<io::Result<()>> = JoinSet::new();
    for _ in 0..args.clients.unwrap_or(0) {
        let flood = flood.clone();
        senders.spawn_local(async move {
            while Instant::now() < until {
                flood.send(Instant::now()).await?;
            }
            Ok(())
        });
    }
    if let Some(rate) = args.rate {
        let count = (rate * args.seconds) as u32;
        for number in 0..count {
            // The timer ticks once a millisecond, so one wake-up sends several requests at a high rate.
            let due = flood.started + Duration::from_secs_f64(f64::from(number) / rate);
            sleep_until(due).await;
            let flood = flood.clone();
            senders.spawn_local(async move { flood.send(due).await });
            while let Some(ended) = senders.try_join_next() {
                result_of(ended)?;
            }
        }
    }
    while let Some(ended) = senders.join_next().await {
        result_of(ended)?;
    }
    flood.output.borrow_mut().flush()
}

fn result_of(ended: Result<io::Result<()>, JoinError>) -> io::Result<()> {
    ended.expect("a sender does not panic")
}

impl Flood {
    /// Sends the next request, and prints its outcome.
    async fn send(&self, due: Instant) -> io::Result<()> {
        let turn = self.next_turn.get();
        self.next_turn.set((turn + 1) % self.requests.len());
        let deadline = due + self.patience;
        let exchanged = timeout_at(deadline, self.exchange(turn))
            .await
            .unwrap_or_else(|_elapsed| {
                Err(LoadError::NoAnswer {
                    limit_ms: self.patience.as_secs() * 1000,
                })
            });
        self.print(turn, due, exchanged.as_ref().map(|(response, _)| response))?;
        if let Ok((_, mut connection)) = exchanged
            && timeout_at(deadline, connection.is_reusable()).await == Ok(true)
        {
            self.idle.borrow_mut().push(connection);
        }
        Ok(())
    }

    async fn exchange(&self, turn: usize) -> Result<(HttpResponse, Connection), LoadError> {
        let (target, body) = &self.requests[turn];
        let mut connection = self.connect(target).await?;
        let request = target
            .request(self.method.clone(), "application/json")
            .header(ACCEPT, self.accept.clone());
        let response = connection.exchange(request, body.clone()).await?;
        Ok((response, connection))
    }

    /// Returns an idle connection that the server has not closed, or else a new one.
    async fn connect(&self, target: &Target) -> Result<Connection, LoadError> {
        while let Some(mut connection) = self.take_idle() {
            if connection.is_reusable().await {
                return Ok(connection);
            }
        }
        Connection::open(target).await
    }

    fn take_idle(&self) -> Option<Connection> {
        self.idle.borrow_mut().pop()
    }

    fn print(
        &self,
        turn: usize,
        due: Instant,
        response: Result<&HttpResponse, &LoadError>,
    ) -> io::Result<()> {
        let (status, retry_after_secs, text) = match response {
            Ok(response) => (
                response.status,
                response.retry_after_secs,
                String::from_utf8_lossy(&response.body),
            ),
            Err(error) => (0, None, Cow::Owned(format!("{error:?}"))),
        };
        let outcome = Outcome {
            turn,
            due_secs: (due - self.started).as_secs_f64(),
            ended_secs: self.started.elapsed().as_secs_f64(),
            status,
            retry_after_secs,
            text,
        };
        let mut output = self.output.borrow_mut();
        serde_json::to_writer(&mut *output, &outcome)?;
        output.write_all(b"\n")
    }
}
