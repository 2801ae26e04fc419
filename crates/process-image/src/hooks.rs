//! Checks that the worker's hooks into V8's internals work, by running code that depends on each of them.
//!
//! A hook can link and still have no effect, for example if V8 was compiled with the redirected call inlined.

mod probes;

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use worker_protocol::{Limits, Run, Start, from_worker, to_worker};

use self::probes::{PROBES, Probe};
use crate::entry_plan::{InitialMemory, plan};
use crate::worker_process::WorkerProcess;
use crate::{ImageHeader, PageSet, base, program};

/// Time limit for a worker's next frame. It is long because a build keeps the machine busy.
const FRAME_TIMEOUT: Duration = Duration::from_secs(120);

/// A probe prints this line to request the signal that a node sends at a run's deadline.
const INTERRUPT_REQUEST: &str = "interrupt";

/// What a worker loses without a hook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Code would behave incorrectly.
    Correctness,
    /// Code would take more time or memory.
    Tuning,
}

/// A hook whose probe failed.
#[derive(Debug, thiserror::Error)]
#[error(
    "the V8 hook `{hook}` (worker/src/{source_file}) does not work with this V8 library: \
     its probe gave {found:?} instead of {expected:?}"
)]
pub struct HookFailure {
    /// The V8 function or data that the hook uses.
    pub hook: &'static str,
    /// The file that implements the hook, relative to `worker/src`.
    pub source_file: &'static str,
    /// The output of a working hook.
    pub expected: &'static str,
    /// The probe's output or error.
    pub found: String,
}

/// Runs the probes of all hooks with this purpose, each in a fresh copy of the base image, and returns the failures.
/// `scratch` must be an empty file.
///
/// # Errors
/// Fails if the worker cannot be started, or the image is not valid for this worker.
pub fn check(
    worker: &Path,
    image: &[u8],
    purpose: Purpose,
    mut scratch: File,
) -> io::Result<Vec<HookFailure>> {
    let variables = program::variables(&fs::read(worker)?);
    let bounds = base::bounds(variables.ok_or(io::ErrorKind::InvalidData)?);
    let header = ImageHeader::read(&mut &*image, &bounds, u64::MAX).map_err(io::Error::other)?;
    scratch.write_all(image)?;
    let start = Start {
        node_pid: std::process::id(),
        enter: true,
        ..Start::default()
    };
    let (mut zygote, _) = WorkerProcess::start(worker, start)?;
    zygote.load_image(&scratch, plan(&header, InitialMemory::Program))?;
    let mut failures = Vec::new();
    for probe in PROBES.iter().filter(|probe| probe.purpose == purpose) {
        let found = run_probe(&zygote, probe)
            .unwrap_or_else(|error| format!("the worker crashed or hung: {error}"));
        if found != probe.expected {
            failures.push(HookFailure {
                hook: probe.hook,
                source_file: probe.source_file,
                expected: probe.expected,
                found,
            });
        }
    }
    Ok(failures)
}

/// Runs a probe's scripts as one session, and returns their output and errors, separated by spaces.
fn run_probe(zygote: &WorkerProcess, probe: &Probe) -> io::Result<String> {
    let mut output = Vec::new();
    let mut session = None;
    for script in probe.scripts {
        let parent = session.as_ref().unwrap_or(zygote);
        let mut process = parent.fork_line(&PageSet::new())?;
        process.set_receive_timeout(FRAME_TIMEOUT)?;
        process.send(run_frame(script))?;
        if let Some(error) = read_run(&mut process, &mut output)? {
            output.push(error);
            break;
        }
        session = Some(process);
    }
    Ok(output.join(" "))
}

/// Collects a run's console output until the run ends. Returns its error, if it has one.
fn read_run(process: &mut WorkerProcess, output: &mut Vec<String>) -> io::Result<Option<String>> {
    loop {
        match process.receive()? {
            from_worker::Frame::Console(console) => {
                for line in console.lines {
                    if line.text == INTERRUPT_REQUEST {
                        let pid = Pid::from_raw(process.pid().cast_signed());
                        kill_process(pid.ok_or(io::ErrorKind::NotFound)?, Signal::SEGV)?;
                    } else {
                        output.push(line.text);
                    }
                }
            }
            from_worker::Frame::Done(done) => return Ok(done.error.map(|error| error.message)),
            from_worker::Frame::Fatal(fatal) => {
                return Ok(Some(match fatal.timeout {
                    Some(report) => format!("interrupted in line {}", report.line),
                    None => fatal.message,
                }));
            }
            _ => {}
        }
    }
}

fn run_frame(script: &str) -> to_worker::Frame {
    to_worker::Frame::Run(Run {
        seed: vec![0; 32],
        code: script.to_owned(),
        limits: Some(Limits {
            heap_bytes: 256 << 20,
            array_buffer_bytes: 64 << 20,
            // The probes rely on these two: a stack far above V8's default, and a young generation that stays small.
            stack_bytes: 4 << 20,
            young_bytes: 0,
            result_bytes: 1 << 20,
            ..Limits::default()
        }),
        keep_garbage: true,
        ..Run::default()
    })
}
