//! Starts a zygote: spawns the worker, sandboxes it and loads the base image.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use base::erased::spawn_blocking;
use futures::future::join_all;
use worker_protocol::{
    PROTOCOL_VERSION, Role, Start, ToWorker, ZygoteReady, from_worker, layer, to_worker,
};

use super::engine::Engine;
use super::process::Process;
use super::{Options, SandboxMode, StartError};
use crate::process::child::{Child, PendingChild, ReadError};
use crate::process::parked::{ControlSockets, ParkedEvent, ParkedProcess};
use crate::process::spawner;

/// Maximum time for a zygote to start. Even a loaded machine needs only seconds.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const TIMED_OUT: StartError = StartError::TimedOut {
    waited: START_TIMEOUT,
};

/// The process that holds the base image and from which all other workers are forked.
#[derive(Debug)]
pub struct Zygote {
    /// The process, parked and waiting for fork orders.
    pub line: ParkedProcess,
    /// A second zygote for stateless runs. It maps the base image from a file and has page table entries only for the
    /// pages that every run needs, so its forks copy no others. Sessions do not use it: they would eventually touch
    /// all pages, and their deltas are computed by comparing their pages with their parent's.
    of_runs: Option<ParkedProcess>,
    ready: ZygoteReady,
}

impl Zygote {
    /// Starts a zygote and waits until it is sandboxed and has loaded the base image.
    pub async fn start(engine: &Arc<Engine>, options: Options) -> Result<Self, StartError> {
        // A node that keeps only one fork ready has few runs, so a second zygote would cost more time than it saves.
        let mapped_base = (options.runs_ready > 1 && engine.maps_files()).then(|| {
            let engine = Arc::clone(engine);
            spawn_blocking(move || engine.mapped_base())
        });
        let mut zygote = Self::start_program(engine, options).await?;
        if let Some(mapped_base) = mapped_base {
            let mapped_base = mapped_base.await.map_err(io::Error::from).flatten();
            match Box::pin(fork_mapped(&zygote.line, mapped_base)).await {
                Ok(line) => zygote.of_runs = Some(line),
                Err(error) => {
                    zygote.end().await;
                    return Err(error);
                }
            }
        }
        Ok(zygote)
    }

    async fn start_program(engine: &Arc<Engine>, options: Options) -> Result<Self, StartError> {
        let (forking, worker_channel) = PendingChild::pair().map_err(StartError::Socket)?;
        let (sockets, [worker_handoff, worker_orders]) =
            ControlSockets::pair().map_err(StartError::Socket)?;
        let pid = spawner::spawn(engine, [worker_channel, worker_handoff, worker_orders]).await?;
        let process = Process::open(pid).map_err(StartError::Spawn)?;
        let mut program = forking.started(process);
        let started = async {
            let ready = install_sandbox(&mut program, options, engine).await?;
            let line = load_base_image(&mut program, &sockets, ready.layers_active, engine).await?;
            Ok((line, ready))
        };
        let started = tokio::time::timeout(START_TIMEOUT, started).await;
        let started = started.unwrap_or(Err(TIMED_OUT));
        let process = program.into_process();
        match started {
            Ok((sockets, ready)) => Ok(Self {
                line: ParkedProcess::new(process, sockets, ready.layers_active)
                    .map_err(StartError::Socket)?,
                of_runs: None,
                ready,
            }),
            Err(error) => {
                end(process).await;
                Err(error)
            }
        }
    }

    /// Wraps a process that holds a template. It serves only stateless runs.
    pub fn of_template(line: ParkedProcess) -> Self {
        Self {
            line,
            of_runs: None,
            ready: ZygoteReady::default(),
        }
    }

    /// What the zygote reported when it became ready.
    pub fn ready(&self) -> &ZygoteReady {
        &self.ready
    }

    /// The process from which stateless runs are forked.
    pub fn stateless_parent(&self) -> &ParkedProcess {
        self.of_runs.as_ref().unwrap_or(&self.line)
    }

    /// Waits for the next event from either zygote process.
    pub async fn next_event(&self) -> (&ParkedProcess, ParkedEvent) {
        tokio::select! {
            news = self.line.next_event() => (&self.line, news),
            news = self.stateless_parent().next_event(), if self.of_runs.is_some() => (self.stateless_parent(), news),
        }
    }

    /// Kills and reaps the zygote. Its forks keep running.
    pub async fn end(self) {
        let lines = std::iter::once(self.line).chain(self.of_runs);
        join_all(lines.map(|line| end(line.into_process()))).await;
    }
}

async fn end(process: Process) {
    process.kill();
    process.wait_for_exit().await;
}

/// Forks a second zygote that maps the base image from a file.
async fn fork_mapped(
    zygote: &ParkedProcess,
    mapped_base: io::Result<(File, Vec<u8>)>,
) -> Result<ParkedProcess, StartError> {
    let (file, plan) = mapped_base.map_err(StartError::Spawn)?;
    let forking = zygote.fork_into(file.as_fd()).map_err(StartError::Socket)?;
    let mut forked = tokio::select! {
        forked = forking.ready() => forked.map_err(|_| StartError::Ended)?,
        news = zygote.next_event() => return Err(match news {
            ParkedEvent::ForkFailed(errno) => StartError::Spawn(io::Error::from_raw_os_error(errno)),
            ParkedEvent::Ended => StartError::Ended,
        }),
        () = tokio::time::sleep(START_TIMEOUT) => return Err(TIMED_OUT),
    };
    let entered = tokio::time::timeout(START_TIMEOUT, load_image(&mut forked.child, &plan)).await;
    if let Err(error) = entered.unwrap_or(Err(TIMED_OUT)) {
        end(forked.child.into_process()).await;
        return Err(error);
    }
    forked.into_parked().map_err(StartError::Socket)
}

/// Has the newly started worker install its sandbox, before it loads anything.
async fn install_sandbox(
    program: &mut Child,
    options: Options,
    engine: &Engine,
) -> Result<ZygoteReady, StartError> {
    let start = Start {
        node_pid: std::process::id(),
        layers: match options.sandbox {
            SandboxMode::Off => 0,
            SandboxMode::Require | SandboxMode::Auto => options.layers,
        },
        layers_required: options.sandbox == SandboxMode::Require,
        enter: true,
        constants_used: engine.facts().constants_used.clone(),
        more_v8_flags: String::new(),
        is_short_lived: options.is_short_lived,
    };
    // The node checks this, because a worker of any engine can only require all layers or none.
    let required = start.layers & layer::SECCOMP;
    let frame = ToWorker {
        frame: Some(to_worker::Frame::Start(start)),
    };
    program.send(&frame).await.map_err(StartError::Socket)?;
    match receive(program).await? {
        from_worker::Frame::ZygoteReady(ready) if ready.protocol_version > PROTOCOL_VERSION => {
            Err(StartError::Version {
                theirs: ready.protocol_version,
                ours: PROTOCOL_VERSION,
            })
        }
        from_worker::Frame::ZygoteReady(ready) if ready.layers_active & required != required => {
            let report = ready
                .layers
                .into_iter()
                .find(|report| report.name == "seccomp");
            Err(StartError::NoSeccomp {
                reason: report.map(|report| report.detail).unwrap_or_default(),
            })
        }
        from_worker::Frame::ZygoteReady(ready) => Ok(ready),
        from_worker::Frame::ZygoteFailed(failed) => Err(StartError::Refused {
            reason: failed.reason,
        }),
        from_worker::Frame::Fatal(fatal) => Err(StartError::Refused {
            reason: fatal.message,
        }),
        _ => Err(StartError::Protocol),
    }
}

/// Loads the base image into the newly started worker. Like a fork, the worker first receives new descriptors.
async fn load_base_image(
    program: &mut Child,
    first: &ControlSockets,
    layers: u32,
    engine: &Engine,
) -> Result<ControlSockets, StartError> {
    let (forking, channel) = PendingChild::pair().map_err(StartError::Socket)?;
    let (sockets, [handoff, orders]) = ControlSockets::pair().map_err(StartError::Socket)?;
    let descriptors = [
        channel.as_fd(),
        handoff.as_fd(),
        orders.as_fd(),
        engine.image(),
    ];
    first
        .send_descriptors(Role::Enter, layers, &descriptors)
        .map_err(StartError::Socket)?;
    drop((channel, handoff, orders));
    program
        .adopt(forking)
        .await
        .map_err(|_| StartError::Ended)?;
    load_image(program, engine.plan()).await?;
    Ok(sockets)
}

/// Sends an entry plan and waits until the process has executed it.
pub async fn load_image(child: &mut Child, plan: &[u8]) -> Result<(), StartError> {
    expect_resting(child).await?;
    child.send_bytes(plan).await.map_err(StartError::Socket)?;
    expect_resting(child).await
}

async fn expect_resting(child: &mut Child) -> Result<(), StartError> {
    match receive(child).await? {
        from_worker::Frame::Resting(_) => Ok(()),
        _ => Err(StartError::Protocol),
    }
}

async fn receive(child: &mut Child) -> Result<from_worker::Frame, StartError> {
    match child.receive().await {
        Ok(Some(frame)) => Ok(frame),
        Ok(None) | Err(ReadError::Frame(_)) => Err(StartError::Protocol),
        Err(ReadError::Closed | ReadError::Unread) => Err(StartError::Ended),
    }
}
