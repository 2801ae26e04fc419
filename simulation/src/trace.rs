//! Records what happens in a seed: readable lines, a digest, counters and the first violation.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write as _};
use std::io::Write as _;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Metadata, Subscriber, span};

use crate::rare_paths::RarePath;

/// The result of one seed.
#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub violation: Option<String>,
    /// A checksum of all lines of the trace, and of all packets with their times.
    pub digest: u32,
    pub simulated_ms: u64,
    pub faults: BTreeMap<String, u64>,
    pub operations: BTreeMap<String, u64>,
    pub paths: BTreeSet<RarePath>,
}

#[derive(Default)]
struct Trace {
    is_printed: bool,
    /// The lines of the current step with their times. Machines take turns within a step, so these need sorting.
    lines: Vec<(u64, String)>,
    /// The paths that the current phase must not reach.
    forbidden: Vec<RarePath>,
    hasher: crc32fast::Hasher,
    report: Report,
}

thread_local! {
    static TRACE: RefCell<Trace> = RefCell::default();
}

/// Outside `TRACE`, so that the panic hook can always set it.
static VIOLATION: OnceLock<String> = OnceLock::new();

/// Starts to record the nodes' logs, and makes every panic a violation, even one that tokio catches.
pub fn begin(is_printed: bool) {
    TRACE.with_borrow_mut(|trace| trace.is_printed = is_printed);
    tracing::subscriber::set_global_default(NodeLogs).expect("a process runs one seed");
    let print_panic = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        VIOLATION.get_or_init(|| format!("panic: {panic}"));
        print_panic(panic);
    }));
}

/// The simulation's time, as the current machine or else the scheduler sees it.
pub fn now_ms() -> u64 {
    match machine::try_current() {
        Some(machine) => machine.clock.now_ms(),
        None => TRACE.with_borrow(|trace| trace.report.simulated_ms),
    }
}

/// Adds a line.
pub fn note(text: fmt::Arguments<'_>) {
    let now_ms = now_ms();
    let machine = machine::try_current();
    let name = machine.as_ref().map_or("--", |machine| &machine.name);
    let line = format!("{:>3}.{:03} {name} {text}", now_ms / 1000, now_ms % 1000);
    TRACE.with_borrow_mut(|trace| {
        trace.hasher.update(line.as_bytes());
        if trace.is_printed {
            trace.lines.push((now_ms, line));
        }
    });
}

/// Adds bytes to the digest only.
pub fn digest(bytes: &[u8]) {
    TRACE.with_borrow_mut(|trace| trace.hasher.update(bytes));
}

/// Counts an injected fault.
pub fn count_fault(fault: impl fmt::Debug) {
    TRACE.with_borrow_mut(|trace| {
        *trace.report.faults.entry(format!("{fault:?}")).or_default() += 1
    });
}

/// Counts an operation that was acknowledged.
pub fn count_operation(name: &str) {
    TRACE
        .with_borrow_mut(|trace| *trace.report.operations.entry(name.to_owned()).or_default() += 1);
}

/// Records that the seed has reached a rare path.
pub fn reach(path: RarePath) {
    TRACE.with_borrow_mut(|trace| trace.report.paths.insert(path));
    if TRACE.with_borrow(|trace| trace.forbidden.contains(&path)) {
        violate("calm under starvation", format_args!("{path:?}"));
    }
}

/// From now on, these paths and no others fail the seed.
pub fn forbid(paths: Vec<RarePath>) {
    TRACE.with_borrow_mut(|trace| trace.forbidden = paths);
}

/// Whether the seed has reached a path.
pub fn has_reached(path: RarePath) -> bool {
    TRACE.with_borrow(|trace| trace.report.paths.contains(&path))
}

/// Fails the seed. `property` names the check.
pub fn violate(property: &str, details: fmt::Arguments<'_>) {
    note(format_args!("VIOLATION of {property}: {details}"));
    VIOLATION.get_or_init(|| format!("{property}: {details}"));
}

/// Whether the seed has failed.
pub fn has_failed() -> bool {
    VIOLATION.get().is_some()
}

/// Ends a step of the scheduler at `now_ms`, and prints its lines.
pub fn end_step(now_ms: u64) {
    TRACE.with_borrow_mut(|trace| {
        trace.report.simulated_ms = now_ms;
        trace.lines.sort_by_key(|(time_ms, _)| *time_ms);
        for (_, line) in trace.lines.drain(..) {
            if writeln!(std::io::stdout(), "{line}").is_err() {
                // The reader, such as `head`, has seen enough.
                trace.is_printed = false;
            }
        }
    });
}

/// Ends the trace.
pub fn finish() -> Report {
    end_step(now_ms());
    let trace = TRACE.take();
    Report {
        violation: VIOLATION.get().cloned(),
        digest: trace.hasher.finalize(),
        ..trace.report
    }
}

/// Copies the log events of the cluster crate into the trace. `RAFT_LOG=1` adds those of openraft.
struct NodeLogs;

impl Subscriber for NodeLogs {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let is_wanted = metadata.target().starts_with("cluster")
            || (metadata.target().starts_with("openraft")
                && std::env::var_os("RAFT_LOG").is_some());
        is_wanted && metadata.is_event() && *metadata.level() <= Level::DEBUG
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = LogLine::default();
        event.record(&mut line);
        if let Some(path) = RarePath::of_log_message(&line.message) {
            reach(path);
        }
        let level = event.metadata().level();
        note(format_args!("{level} {}{}", line.message, line.fields));
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

#[derive(Default)]
struct LogLine {
    message: String,
    fields: String,
}

impl Visit for LogLine {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let written = match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        };
        written.expect("writing to a string succeeds");
    }
}
