use std::io;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use worker_protocol::{
    Handoff, PROTOCOL_VERSION, Role, Start, ToWorker, ZygoteReady, from_worker, to_worker,
};

use super::child::{Child, Forking, ReadError};
use super::engine::Engine;
use super::line::{Line, LineSockets, News};
use super::process::Process;
use super::{Options, SandboxMode, StartError, spawner};

/// How long a zygote may take to start. A loaded machine needs seconds, not more.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const TIMED_OUT: StartError = StartError::TimedOut {
    waited: START_TIMEOUT,
};

/// The process of the base image, from which all others are forked.
#[derive(Debug)]
pub struct Zygote {
    /// The process, which waits for orders.
    pub line: Line,
    /// A fork of it that has the base image mapped from a file, and entries only for the pages that every run needs: its
    /// forks copy no others. Sessions would come to touch all, and are told from their parents by their pages.
    of_runs: Option<Line>,
    ready: ZygoteReady,
}

impl Zygote {
    /// Starts a zygote and waits until it is locked in and has become the base image.
    pub async fn start(engine: &Arc<Engine>, options: Options) -> Result<Self, StartError> {
        let mut zygote = Self::start_program(engine, options).await?;
        // Who keeps one fork ready has few runs, and would wait longer for this than it saves.
        if options.runs_ready > 1 && engine.maps_files() {
            match Box::pin(fork_mapped(&zygote.line, engine)).await {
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
        let (forking, worker_channel) = Forking::pair().map_err(StartError::Socket)?;
        let (sockets, [worker_handoff, worker_orders]) =
            LineSockets::pair().map_err(StartError::Socket)?;
        let pid = spawner::spawn(engine, [worker_channel, worker_handoff, worker_orders]).await?;
        let process = Process::open(pid).map_err(StartError::Spawn)?;
        let mut program = forking.started(process);
        let started = async {
            let ready = lock_in(&mut program, options, engine).await?;
            let line = enter(&mut program, &sockets, ready.layers_active, engine).await?;
            Ok((line, ready))
        };
        let started = tokio::time::timeout(START_TIMEOUT, started).await;
        let started = started.unwrap_or(Err(TIMED_OUT));
        let process = program.into_process();
        match started {
            Ok((sockets, ready)) => Ok(Self {
                line: Line::new(process, sockets, ready.layers_active)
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

    /// What it said of itself.
    pub fn ready(&self) -> &ZygoteReady {
        &self.ready
    }

    /// What runs without a session are forked from.
    pub fn of_runs(&self) -> &Line {
        self.of_runs.as_ref().unwrap_or(&self.line)
    }

    /// Waits for the next thing that one of its processes says.
    pub async fn news(&self) -> (&Line, News) {
        tokio::select! {
            news = self.line.news() => (&self.line, news),
            news = self.of_runs().news(), if self.of_runs.is_some() => (self.of_runs(), news),
        }
    }

    /// Kills it and reaps it. Children that it forked live on.
    pub async fn end(self) {
        let lines = std::iter::once(self.line).chain(self.of_runs);
        join_all(lines.map(|line| end(line.into_process()))).await;
    }
}

async fn end(process: Process) {
    process.kill();
    process.ended().await;
}

/// A fork of a zygote that maps the base image.
async fn fork_mapped(zygote: &Line, engine: &Arc<Engine>) -> Result<Line, StartError> {
    let engine = Arc::clone(engine);
    let mapped = tokio::task::spawn_blocking(move || engine.mapped_base()).await;
    let (file, plan) = mapped
        .map_err(io::Error::from)
        .flatten()
        .map_err(StartError::Spawn)?;
    let forking = zygote.fork_into(file.as_fd()).map_err(StartError::Socket)?;
    let mut forked = tokio::select! {
        forked = forking.ready() => forked.map_err(|_| StartError::Ended)?,
        news = zygote.news() => return Err(match news {
            News::ForkFailed(errno) => StartError::Spawn(io::Error::from_raw_os_error(errno)),
            News::Ended => StartError::Ended,
        }),
        () = tokio::time::sleep(START_TIMEOUT) => return Err(TIMED_OUT),
    };
    let entered = tokio::time::timeout(START_TIMEOUT, become_image(&mut forked.child, &plan)).await;
    if let Err(error) = entered.unwrap_or(Err(TIMED_OUT)) {
        end(forked.child.into_process()).await;
        return Err(error);
    }
    forked.into_line().map_err(StartError::Socket)
}

/// Lets the program put its sandbox in place, and nothing else yet.
async fn lock_in(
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
    };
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

/// Makes the program the process of the base image: it takes other descriptors first, as a fork does.
async fn enter(
    program: &mut Child,
    first: &LineSockets,
    layers: u32,
    engine: &Engine,
) -> Result<LineSockets, StartError> {
    let (forking, channel) = Forking::pair().map_err(StartError::Socket)?;
    let (sockets, [handoff, orders]) = LineSockets::pair().map_err(StartError::Socket)?;
    let role = Role::Enter;
    let message = Handoff {
        role,
        node_pid: std::process::id(),
        layers,
    };
    let descriptors = [
        channel.as_fd(),
        handoff.as_fd(),
        orders.as_fd(),
        engine.image(),
    ];
    first
        .hand(message, &descriptors)
        .map_err(StartError::Socket)?;
    drop((channel, handoff, orders));
    program
        .adopt(forking)
        .await
        .map_err(|_| StartError::Ended)?;
    become_image(program, engine.plan()).await?;
    Ok(sockets)
}

/// Sends the steps by which a process becomes an image, and waits until it has followed them.
async fn become_image(child: &mut Child, plan: &[u8]) -> Result<(), StartError> {
    resting(child).await?;
    child.send_bytes(plan).await.map_err(StartError::Socket)?;
    resting(child).await
}

async fn resting(child: &mut Child) -> Result<(), StartError> {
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
