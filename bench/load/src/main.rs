//! Benchmarks servers that run code for each request (closed loop, constant arrival rate, soak test and baselines), and
//! the write performance of Raft clusters.
//!
//! Each command prints one line of JSON, from which `bench/run` builds tables. `soak` and `images` print text instead,
//! and `flood` prints a line for each request.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use clap::{Args, Parser, Subcommand};
use serde::Serialize;

use crate::client::Target;
use crate::error::LoadError;

mod arrival;
mod client;
mod closed;
mod error;
mod flood;
mod floor;
mod floor_run;
mod images;
mod latency;
mod proc;
mod raft;
mod soak;
mod tls;

/// Benchmark servers that run code for each request.
#[derive(Debug, Parser)]
#[command(name = "mcp-v8-load", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a closed loop, in which each client waits for a response before sending its next request
    Closed(ClosedArgs),
    /// Send small scripts at a constant rate, measuring latency from each request's scheduled time
    Arrival(ArrivalArgs),
    /// Send requests at a rate that the server may be unable to serve, and print the outcome of each
    Flood(flood::FloodArgs),
    /// Send a mixed workload at full speed, with 5% hostile scripts, and check every response
    Soak(soak::SoakArgs),
    /// Measure a bare loop of fork, exit and reap
    FloorFork {
        /// Write to this many MiB of private memory before forking
        #[arg(long, default_value_t = 0)]
        touched_mb: usize,
        /// Measure for this many seconds
        #[arg(long, default_value_t = 3.0)]
        seconds: f64,
    },
    /// Measure a bare loop of fork, evaluate, exit and reap with the worker executable
    FloorRun {
        /// Use this worker executable, which the build writes under target/worker
        #[arg(long)]
        worker: PathBuf,
        /// Evaluate this code
        #[arg(long, default_value = "1 + 2")]
        code: String,
        /// Measure for this many seconds
        #[arg(long, default_value_t = 3.0)]
        seconds: f64,
    },
    /// Measure startup, delta capture and image loading without a node
    Images(images::ImagesArgs),
    /// Benchmark writes to an mcp-v8 or etcd cluster with the same client
    #[command(subcommand)]
    Raft(raft::RaftCommand),
    /// Serve a stub handler that responds immediately, as a baseline for `closed`
    FloorServe,
}

#[derive(Debug, Args)]
struct ClosedArgs {
    /// Send requests to these comma-separated URLs (`http[s]://host:port/path`), assigned to clients round-robin
    #[arg(long, value_delimiter = ',', required = true)]
    url: Vec<String>,
    /// Send this request body; `{client}` is replaced by the client's number and `{turn}` by a cycling counter
    #[arg(
        long,
        conflicts_with = "body_file",
        required_unless_present = "body_file"
    )]
    body: Option<String>,
    /// Read the request body from this file
    #[arg(long)]
    body_file: Option<PathBuf>,
    /// Cycle `{turn}` from 0 up to, but not including, this number
    #[arg(long, default_value_t = 1)]
    turns: u64,
    /// Send the body with this content type
    #[arg(long, default_value = "application/json")]
    content_type: String,
    /// Run this many clients, each with its own connection
    #[arg(long, default_value_t = 1)]
    concurrency: usize,
    /// Measure for this many seconds
    #[arg(long, default_value_t = 5.0)]
    seconds: f64,
    /// Warm up for this many seconds before measuring
    #[arg(long, default_value_t = 1.0)]
    warmup_seconds: f64,
    /// Require each response to contain this text
    #[arg(long, default_value = "")]
    expect: String,
    /// Sample the memory of this server process and its descendants halfway through the measurement
    #[arg(long)]
    pid: Option<u32>,
}

#[derive(Debug, Args)]
struct ArrivalArgs {
    /// Send requests to this URL (`http[s]://host:port/api/exec`)
    #[arg(long)]
    url: String,
    /// Send this many requests per second
    #[arg(long)]
    rate: u32,
    /// Measure for this many seconds
    #[arg(long, default_value_t = 10.0)]
    seconds: f64,
}

fn main() -> ExitCode {
    match run(Cli::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("mcp-v8-load: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> Result<(), LoadError> {
    // Handle these commands before starting the runtime, because the fork loop must be single-threaded.
    if let Command::FloorFork {
        touched_mb,
        seconds,
    } = command
    {
        return print(&floor::fork_loop(
            touched_mb,
            Duration::from_secs_f64(seconds),
        )?);
    }
    if let Command::FloorRun {
        worker,
        code,
        seconds,
    } = &command
    {
        return print(&floor_run::run_loop(
            worker,
            code,
            Duration::from_secs_f64(*seconds),
        )?);
    }
    if let Command::Images(args) = &command {
        return images::images(args);
    }
    // Use one thread, because the client shares the machine with the server and should use as little of it as possible.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|source| LoadError::System {
            what: "start the runtime",
            source,
        })?;
    runtime.block_on(async {
        match command {
            Command::Closed(args) => print(&closed::run(args.read()?).await?),
            Command::Arrival(args) => {
                let lasting = Duration::from_secs_f64(args.seconds);
                print(&arrival::run(Target::parse(&args.url)?, args.rate, lasting).await?)
            }
            Command::Flood(args) => flood::run(args).await,
            Command::Soak(args) => soak::run(args).await,
            Command::Raft(command) => raft::run(command).await,
            Command::FloorServe => floor::serve().await,
            Command::FloorFork { .. } | Command::FloorRun { .. } | Command::Images(_) => {
                unreachable!("handled above")
            }
        }
    })
}

impl ClosedArgs {
    fn read(self) -> Result<closed::ClosedLoopConfig, LoadError> {
        let body = match (self.body, self.body_file) {
            (_, Some(path)) => Bytes::from(
                std::fs::read(&path).map_err(|source| LoadError::File { path, source })?,
            ),
            (body, None) => Bytes::from(body.unwrap_or_default()),
        };
        Ok(closed::ClosedLoopConfig {
            targets: self
                .url
                .iter()
                .map(|url| Target::parse(url))
                .collect::<Result<_, _>>()?,
            body,
            turns: self.turns,
            content_type: self.content_type,
            concurrency: self.concurrency,
            warmup: Duration::from_secs_f64(self.warmup_seconds),
            measured: Duration::from_secs_f64(self.seconds),
            expect: self.expect,
            pid: self.pid,
        })
    }
}

fn print<T: Serialize>(report: &T) -> Result<(), LoadError> {
    println!("{}", serde_json::to_string(report)?);
    Ok(())
}
