//! The soak test: sends a mixed workload at full speed, with 5% hostile scripts, and checks every response.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use clap::Args;
use serde_json::Value;
use tokio::task::LocalSet;

use crate::client::{Connection, Target};
use crate::error::LoadError;

mod case;
mod trend;
mod watch;

use case::Case;
use watch::{Sample, Watch};

/// Number of forks after which a node replaces its zygote.
const FORKS_PER_ZYGOTE: u64 = 100_000;

/// Upper bound on the number of pre-forked processes waiting for a run.
const FORKS_WAITING_MAX: u64 = 1_000;

/// Maximum time for the server to return to its idle state after the load.
const SETTLE_LIMIT: Duration = Duration::from_secs(30);

/// Maximum time for the warm-up runs.
const WARM_UP_LIMIT: Duration = Duration::from_secs(300);

/// Maximum number of wrong or lost responses to print. All of them are counted.
const SHOWN_MAX: usize = 20;

/// Arguments of the `soak` command.
#[derive(Debug, Args)]
pub struct SoakArgs {
    /// Send requests to this server (`http://host:port`)
    #[arg(long)]
    url: String,
    /// Run for this many seconds after the warm-up
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Measure memory only after this many runs, which must fill the node's store of finished executions
    #[arg(long, default_value_t = 0, overrides_with = "warm_up_runs")]
    warm_up_runs: u64,
    /// Monitor the node with this pid
    #[arg(long)]
    node_pid: u32,
    /// Seed the choice of scripts; the same seed gives each client the same sequence
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Run this many clients, each with its own connection
    #[arg(long, default_value_t = 16)]
    concurrency: u64,
    /// Maximum memory growth of the node and of the zygote, in percent
    #[arg(long, default_value_t = 15.0)]
    growth_percent_max: f64,
    /// Allow memory growth of up to this many KiB regardless of the percentage
    #[arg(long, default_value_t = 8192)]
    growth_kb_max: u64,
}

/// Counters shared by all clients.
#[derive(Debug, Default)]
struct Tally {
    sent: u64,
    answered: u64,
    hostile: u64,
    lost: u64,
    wrong: u64,
    kinds: BTreeMap<&'static str, u64>,
    /// The bits of every `Math.random()` result, to detect forks of one zygote that share a sequence.
    randoms: HashSet<u64>,
    shown: usize,
}

impl Tally {
    fn report_failure(&mut self, what: &str, number: u64, case: &Case, why: &str) {
        if self.shown < SHOWN_MAX {
            self.shown += 1;
            let why: String = why.chars().take(600).collect();
            println!("{what} answer: run {number}, {}: {why}", case.kind);
        }
    }
}

/// Runs the soak test and prints its findings. Fails if any check fails.
pub async fn run(args: SoakArgs) -> Result<(), LoadError> {
    LocalSet::new().run_until(soak(args)).await
}

async fn soak(args: SoakArgs) -> Result<(), LoadError> {
    let target = Target::parse(&args.url)?.at("/api/exec");
    println!(
        "soak: seed {}, {} s, {} clients",
        args.seed, args.seconds, args.concurrency
    );
    // Run each case once before taking the baseline, so that lazy initialization is not mistaken for a leak.
    let tally = Rc::new(RefCell::new(Tally::default()));
    {
        let mut connection = Connection::open(&target).await?;
        for (number, case) in case::each().into_iter().enumerate() {
            attempt(&mut connection, number as u64, &case, &tally).await?;
        }
    }
    let mut watch = Watch::new(target.at("/health?verbose"), args.node_pid).await?;
    let start = watch.wait_until_idle(None, SETTLE_LIMIT).await?;
    println!("start:  {start}");

    let started = Instant::now();
    let stop = Rc::new(Cell::new(false));
    let mut clients = Vec::new();
    for client in 0..args.concurrency {
        let (target, tally) = (target.clone(), tally.clone());
        let random = case::Random::new(args.seed, client);
        clients.push(tokio::task::spawn_local(drive(
            target,
            random,
            client,
            stop.clone(),
            tally,
        )));
    }
    let warm_up = observe(&mut watch, |elapsed| {
        let tally = tally.borrow();
        tally.answered + tally.lost >= args.warm_up_runs || elapsed >= WARM_UP_LIMIT
    })
    .await;
    let warm_up_runs = tally.borrow().answered;
    println!("warm-up: {warm_up_runs} runs");
    let measured = observe(&mut watch, |elapsed| elapsed.as_secs() >= args.seconds).await;
    let samples_lost = warm_up.lost + measured.lost;
    stop.set(true);
    for client in clients {
        client.await.expect("a client does not panic");
    }
    let seconds = started.elapsed().as_secs_f64();
    let end = watch.wait_until_idle(Some(start), SETTLE_LIMIT).await?;
    println!("end:    {end}");
    let tally = tally.take();
    println!(
        "{} runs in {seconds:.1} s ({:.0}/s), {} hostile",
        tally.answered,
        tally.answered as f64 / seconds,
        tally.hostile,
    );
    for (kind, count) in &tally.kinds {
        println!("  {kind:<22}{count:>9}");
    }
    let mut checks = Checks::default();
    checks.check(
        "no answer was wrong",
        tally.wrong == 0,
        format!("{} wrong", tally.wrong),
    );
    checks.check(
        "no answer was lost",
        tally.lost == 0 && tally.sent == tally.answered,
        format!(
            "{} sent, {} answered, {} lost",
            tally.sent, tally.answered, tally.lost
        ),
    );
    let share = 100.0 * tally.hostile as f64 / tally.answered.max(1) as f64;
    checks.check(
        "about 5% of the runs were hostile",
        (2.5..=10.0).contains(&share),
        format!("{share:.1} percent"),
    );
    checks.check(
        "every health check was answered",
        samples_lost == 0,
        format!("{samples_lost} lost"),
    );
    checks.check(
        "the warm-up was completed",
        warm_up_runs >= args.warm_up_runs,
        format!("{warm_up_runs} runs, {} needed", args.warm_up_runs),
    );
    for (whose, of) in [
        (
            "node",
            (|sample: &Sample| sample.node_kb) as fn(&Sample) -> u64,
        ),
        ("zygote", |sample: &Sample| sample.zygote_kb),
    ] {
        let memory_kb: Vec<u64> = measured.samples.iter().map(of).collect();
        let (early, late) = trend::first_and_last_medians(&memory_kb);
        let bound = early
            + ((early as f64 * args.growth_percent_max / 100.0) as u64).max(args.growth_kb_max);
        checks.check(
            &format!("memory of the {whose} is flat"),
            early > 0 && late <= bound,
            format!("{early} KiB then {late} KiB, limit {bound} KiB"),
        );
    }
    // The zygote must only be replaced after `FORKS_PER_ZYGOTE` forks: one per run, plus the pre-forked processes.
    let renewals = end.zygote_starts - start.zygote_starts;
    let due = (tally.sent + FORKS_WAITING_MAX) / FORKS_PER_ZYGOTE;
    checks.check(
        "the zygote is only replaced on schedule",
        renewals <= due,
        format!(
            "{renewals} times in {} runs, due every {FORKS_PER_ZYGOTE}",
            tally.sent
        ),
    );
    checks.check(
        "no file descriptors leaked",
        end.descriptors <= start.descriptors,
        format!("{} then {}", start.descriptors, end.descriptors),
    );
    checks.check(
        "no processes leaked",
        end.processes <= start.processes,
        format!("{} then {}", start.processes, end.processes),
    );
    checks.check(
        "no zombie is left",
        end.zombies == 0,
        format!("{}", end.zombies),
    );
    checks.end()
}

/// The samples of one phase of the test.
#[derive(Debug, Default)]
struct Observations {
    samples: Vec<Sample>,
    /// Number of health checks that failed.
    lost: usize,
}

/// Samples the server every second until `is_done`, which receives the elapsed time, returns true.
async fn observe(watch: &mut Watch, is_done: impl Fn(Duration) -> bool) -> Observations {
    let started = Instant::now();
    let mut printed = started;
    let mut observations = Observations::default();
    while !is_done(started.elapsed()) {
        match watch.sample().await {
            Ok(sample) => {
                if printed.elapsed() >= Duration::from_secs(10) {
                    printed = Instant::now();
                    println!("{:5.0} s {sample}", started.elapsed().as_secs_f64());
                }
                observations.samples.push(sample);
            }
            Err(error) => {
                observations.lost += 1;
                println!("health: {error}");
            }
        }
        // This sleep sets the sampling interval. It is not waiting for a condition.
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    observations
}

/// Runs one client until `stop` is set. A broken connection counts as a lost response and is then reopened.
async fn drive(
    target: Target,
    mut random: case::Random,
    client: u64,
    stop: Rc<Cell<bool>>,
    tally: Rc<RefCell<Tally>>,
) {
    let mut connection = None;
    let mut number = client << 32;
    while !stop.get() {
        number += 1;
        let case = case::next(&mut random);
        let mut open = match connection.take() {
            Some(open) => open,
            None => match Connection::open(&target).await {
                Ok(open) => open,
                Err(error) => {
                    tally.borrow_mut().lost += 1;
                    tally
                        .borrow_mut()
                        .report_failure("lost", number, &case, &error.to_string());
                    // Back off, so that a server that refuses connections is not retried in a tight loop.
                    tokio::time::sleep(Duration::from_millis(100)).await;
                    continue;
                }
            },
        };
        if attempt(&mut open, number, &case, &tally).await.is_ok() {
            connection = Some(open);
        }
    }
}

/// Sends one case and checks the response. An error means that the connection is no longer usable.
async fn attempt(
    connection: &mut Connection,
    number: u64,
    case: &Case,
    tally: &RefCell<Tally>,
) -> Result<(), LoadError> {
    tally.borrow_mut().sent += 1;
    let answer = connection.post("application/json", case.body()).await;
    let mut tally = tally.borrow_mut();
    let answer = match answer {
        Ok(answer) => answer,
        Err(error) => {
            tally.lost += 1;
            tally.report_failure("lost", number, case, &error.to_string());
            return Err(error);
        }
    };
    tally.answered += 1;
    tally.hostile += u64::from(case.hostile);
    *tally.kinds.entry(case.kind).or_default() += 1;
    let reply: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
    let mut right = answer.status == 200 && case.matches(&reply);
    if right && case.kind == "random" {
        let bits = reply["result"].as_f64().unwrap_or_default().to_bits();
        right = tally.randoms.insert(bits);
    }
    if !right {
        tally.wrong += 1;
        let body = String::from_utf8_lossy(&answer.body);
        tally.report_failure(
            "wrong",
            number,
            case,
            &format!("status {}: {body}", answer.status),
        );
    }
    Ok(())
}

/// Counts of passed and failed checks.
#[derive(Debug, Default)]
struct Checks {
    passed: usize,
    failed: usize,
}

impl Checks {
    fn check(&mut self, what: &str, holds: bool, figures: String) {
        let count = if holds {
            &mut self.passed
        } else {
            &mut self.failed
        };
        *count += 1;
        println!("{} {what} ({figures})", if holds { "ok  " } else { "FAIL" });
    }

    fn end(self) -> Result<(), LoadError> {
        println!("{} passed, {} failed", self.passed, self.failed);
        match self.failed {
            0 => Ok(()),
            failed => Err(LoadError::Failed {
                failed,
                checks: self.passed + failed,
            }),
        }
    }
}
