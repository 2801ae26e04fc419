//! A sandbox that outlives its commands, with the processes that they leave behind. `../DESIGN.md` explains it.
//!
//! * `init`: its first process; `protocol`: the node's messages to that process.
//! * `pause`: stops all other processes; `log`: what they print between commands.

mod init;
mod log;
mod pause;
mod protocol;

use std::fs::File;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base::erased::{self, boxed, spawn_blocking};
use egress::TaskLease;
use rustix::io::Errno;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest};
use tokio::net::unix::pipe;
use tokio::net::{TcpSocket, TcpStream, UnixDatagram};
use tokio::sync::{Semaphore, watch};

pub use self::init::serve_if_sandbox_init;
use self::log::{BackgroundLog, Drain};
pub use self::pause::Pause;
use self::protocol::{Program, Reply};
use super::launch::{self, InitStreams};
use super::processes::ProcessInfo;
use super::types::{CommandSpec, Exit, ExtraMount, Finished, WORKSPACE};
use super::{RunningCommand, Sandbox, SpawnError};
use crate::checkout::OpenFiles;

/// Maximum time for the first process to answer, which includes its own start, and a pause with a cgroup.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum time that a connection waits for a server whose backlog is full.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum output pipes of finished commands that stay open. Processes can pass them on, so their limit is no bound.
const DRAINED_PIPES_MAX: usize = 512;
const RELAY_BYTES: usize = 64 << 10;

/// A sandbox whose processes continue between commands. Dropping it kills them.
pub struct KeptSandbox {
    sandbox: Sandbox,
    init: RunningCommand,
    requests: UnixDatagram,
    log: BackgroundLog,
    drained_pipes: Arc<Semaphore>,
}

impl Sandbox {
    /// Starts a sandbox with the mounts and the network of `spec`, but no command. Its log is created in `directory`,
    /// which must be hidden from commands.
    ///
    /// # Errors
    /// The node lacks resources, or the user of commands cannot execute the node's program.
    #[boxed]
    pub async fn keep(
        &self,
        spec: CommandSpec,
        directory: PathBuf,
    ) -> Result<KeptSandbox, SpawnError> {
        let log = BackgroundLog::create(directory)
            .await
            .map_err(SpawnError::setup)?;
        let (requests, init_requests) = protocol::socket_pair().map_err(SpawnError::setup)?;
        let streams = InitStreams {
            requests: init_requests,
            // The link leads to the running program even after an upgrade has replaced its file.
            executable: File::open("/proc/self/exe")
                .map_err(SpawnError::setup)?
                .into(),
        };
        let mut spec = CommandSpec {
            program: InitStreams::PROGRAM.to_owned(),
            args: vec![init::ARGUMENT.to_owned()],
            env: Default::default(),
            cwd: WORKSPACE.to_owned(),
            has_report_pipe: false,
            // A task's lease ends with the task, but connections continue. The caller watches the node's own lease.
            lease: TaskLease::default(),
            ..spec
        };
        spec.extra_mounts.push(ExtraMount {
            host: log.directory().canonicalize().map_err(SpawnError::setup)?,
            guest: log::DIRECTORY.to_owned(),
            is_writable: false,
        });
        let init = self.start_process(spec, Some(streams)).await.map_err(|error| match error {
            SpawnError::NotFound { .. } | SpawnError::NotExecutable { .. } => SpawnError::setup(
                "`keep_processes` runs the node's own program in the sandbox, so an operator must make that file \
                 executable for the user of commands, and its libraries visible with `read-only-paths` of [commands]",
            ),
            other => other,
        })?;
        Ok(KeptSandbox {
            sandbox: self.clone(),
            init,
            requests: UnixDatagram::from_std(requests.into()).map_err(SpawnError::setup)?,
            log,
            drained_pipes: Arc::new(Semaphore::new(DRAINED_PIPES_MAX)),
        })
    }
}

/// A kept sandbox outlives the survey of its mounts, so this precedes and follows each command.
async fn sweep_mounts(control: Arc<super::running::Control>) {
    if control.has_mounts {
        drop(spawn_blocking(move || control.sweep_mounts()).await);
    }
}

impl KeptSandbox {
    /// Starts the program of `spec`, whose mounts and network are ignored. One command runs at a time. It ends when
    /// its first process exits, and killing it kills the whole sandbox.
    ///
    /// # Errors
    /// The program cannot be started, or the sandbox has ended.
    #[boxed]
    pub async fn spawn(&self, spec: CommandSpec) -> Result<RunningCommand, SpawnError> {
        launch::validate(&spec)?;
        let shared = &self.sandbox.0;
        let mut env = shared
            .package_managers
            .environment(&shared.environment(), &spec);
        env.extend(spec.env);
        env.insert("PWD".to_owned(), spec.cwd.clone());
        let program = Program {
            path: spec.program,
            args: spec.args,
            env,
            cwd: spec.cwd,
        };
        spec.lease.held().await;
        sweep_mounts(self.init.control()).await;
        let started = self.start(&program, spec.has_report_pipe).await;
        started.map_err(|error| match Errno::from_io_error(&error) {
            Some(Errno::NOENT) => SpawnError::NotFound {
                program: program.path,
            },
            Some(Errno::TOOBIG) => SpawnError::Invalid {
                reason: super::error::TOO_LONG,
            },
            _ => SpawnError::setup(error),
        })
    }

    async fn start(&self, program: &Program, has_report_pipe: bool) -> io::Result<RunningCommand> {
        let (streams, ends) = launch::streams(self.sandbox.0.host_ids, has_report_pipe)?;
        let description = launch::memory_file(&serde_json::to_vec(program)?)?;
        let descriptors: Vec<_> = [&description]
            .into_iter()
            .chain(&ends)
            .map(OwnedFd::as_fd)
            .collect();
        let (replies, _) = self.request(protocol::RUN, &descriptors).await?;
        drop(ends);

        let (exit_sender, exit) = watch::channel(None);
        let mut sandbox_exit = self.init.exit_receiver();
        let control = self.init.control();
        erased::spawn(async move {
            let exit = match receive(&replies).await {
                Ok((Reply::Exited { code }, _)) if !control.is_ending() => Some(Exit::Code(code)),
                _ => {
                    control.kill();
                    let ended = sandbox_exit.wait_for(Option::is_some).await;
                    // The code of the sandbox's first process is not the command's.
                    ended
                        .ok()
                        .and_then(|exit| *exit)
                        .filter(|exit| matches!(exit, Exit::Limit(_)))
                }
            };
            sweep_mounts(control).await;
            exit_sender.send_replace(exit.or(Some(Exit::Signal(libc::SIGKILL))));
        });
        let mut command = self.init.joined(exit.clone());
        command.stdin = Some(pipe::Sender::from_owned_fd(streams.stdin)?);
        command.stdout = Some(self.relay(streams.stdout, &exit)?);
        command.stderr = Some(self.relay(streams.stderr, &exit)?);
        command.report = streams
            .report
            .map(|report| self.relay(report, &exit))
            .transpose()?;
        Ok(command)
    }

    /// Returns a pipe that ends with the command, although other processes may still hold `source`.
    fn relay(
        &self,
        source: OwnedFd,
        exit: &watch::Receiver<Option<Exit>>,
    ) -> io::Result<pipe::Receiver> {
        let (destination, output) = pipe::pipe()?;
        let source = pipe::Receiver::from_owned_fd(source)?;
        let drained_pipes = Arc::clone(&self.drained_pipes);
        erased::spawn(relay(
            source,
            destination,
            exit.clone(),
            self.log.drain(),
            drained_pipes,
        ));
        Ok(output)
    }

    /// Pauses all processes.
    ///
    /// # Errors
    /// A process does not stop in time.
    pub async fn pause(&self) -> io::Result<Pause> {
        let control = self.init.control();
        spawn_blocking(move || Pause::begin(control)).await?
    }

    /// Waits briefly for the processes that are about to execute their program or to die, so that a listing is useful.
    pub async fn settle(&self, known: Vec<u32>) {
        let control = self.init.control();
        drop(spawn_blocking(move || control.processes.settle(&known)).await);
    }

    /// The live processes, without the sandbox's own.
    pub async fn processes(&self) -> Vec<ProcessInfo> {
        let control = self.init.control();
        spawn_blocking(move || control.processes.kept())
            .await
            .unwrap_or_default()
    }

    /// What a scan must know about the paused processes. Blocks.
    pub fn open_files(&self) -> OpenFiles {
        let control = self.init.control();
        OpenFiles {
            mapped: control.processes.mapped_files(),
            mount_points: control.created_mount_points.clone(),
        }
    }

    /// Connects to a TCP port on the sandbox's loopback interface.
    ///
    /// # Errors
    /// Nothing accepts the connection, the port is the proxy's, or the sandbox has ended.
    #[boxed]
    pub async fn connect(&self, port: u16) -> io::Result<TcpStream> {
        if self.init.is_proxy_port(port, Some(Ipv4Addr::LOCALHOST)) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let refusal = match self
            .connect_to(protocol::SOCKET_V4, (Ipv4Addr::LOCALHOST, port).into())
            .await
        {
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => error,
            connected => return connected,
        };
        let connected = self
            .connect_to(protocol::SOCKET_V6, (Ipv6Addr::LOCALHOST, port).into())
            .await;
        connected.map_err(|_| refusal)
    }

    /// A socket belongs to the network namespace in which it was created, so this cannot reach the node's host.
    async fn connect_to(&self, kind: u8, address: SocketAddr) -> io::Result<TcpStream> {
        let (_, descriptors) = self.request(kind, &[]).await?;
        let socket = descriptors
            .into_iter()
            .next()
            .ok_or(io::ErrorKind::InvalidData)?;
        rustix::io::ioctl_fionbio(&socket, true)?;
        let connection = TcpSocket::from_std_stream(socket.into()).connect(address);
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, connection).await??;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    /// Sends a request, and waits for its first reply. Returns the socket of further replies.
    async fn request(
        &self,
        kind: u8,
        descriptors: &[BorrowedFd<'_>],
    ) -> io::Result<(UnixDatagram, Vec<OwnedFd>)> {
        let exchange = async {
            let (replies, init_replies) = protocol::socket_pair()?;
            let descriptors = [&[init_replies.as_fd()], descriptors].concat();
            let send = || protocol::send(&self.requests, &[kind], &descriptors);
            self.requests.async_io(Interest::WRITABLE, send).await?;
            drop(init_replies);
            let replies = UnixDatagram::from_std(replies.into())?;
            match receive(&replies).await? {
                (Reply::Done, descriptors) => Ok((replies, descriptors)),
                (Reply::Failed { errno }, _) => Err(io::Error::from_raw_os_error(errno)),
                (Reply::Exited { .. }, _) => Err(io::ErrorKind::InvalidData.into()),
            }
        };
        tokio::time::timeout(REPLY_TIMEOUT, exchange).await?
    }

    /// Whether a process is connected to the proxy, and so can cause side effects without asking again.
    pub fn has_open_tunnel(&self) -> bool {
        self.init.has_open_tunnel()
    }

    /// Forgets the refused connections that a command has reported.
    pub fn clear_denials(&self) {
        self.init.clear_denials();
    }

    /// The CPU time of all commands and processes so far.
    pub fn cpu_time(&self) -> Duration {
        self.init.cpu_time()
    }

    /// Kills all processes.
    pub fn kill(&self) {
        self.init.kill();
    }

    /// Whether the sandbox has been killed or has exceeded a limit.
    pub fn is_ending(&self) -> bool {
        self.init.control().is_ending()
    }

    /// Waits until all processes have exited. This is cancel safe, and may be repeated.
    pub async fn wait(&self) -> Finished {
        self.init.wait().await
    }
}

async fn receive(socket: &UnixDatagram) -> io::Result<(Reply, Vec<OwnedFd>)> {
    let (bytes, descriptors) = socket
        .async_io(Interest::READABLE, || protocol::receive(socket))
        .await?;
    if bytes.is_empty() {
        return Err(io::Error::other("the sandbox has ended"));
    }
    Ok((serde_json::from_slice(&bytes)?, descriptors))
}

/// Copies a command's output until it has exited, and what follows into the log. Ends with the sandbox at the latest.
async fn relay(
    mut source: pipe::Receiver,
    mut destination: pipe::Sender,
    mut exit: watch::Receiver<Option<Exit>>,
    drain: Drain,
    drained_pipes: Arc<Semaphore>,
) {
    let mut buffer = Vec::with_capacity(RELAY_BYTES);
    loop {
        tokio::select! {
            biased;
            _ = exit.wait_for(Option::is_some) => break,
            read = source.read_buf(&mut buffer) => if !matches!(read, Ok(1..)) {
                return;
            },
        }
        if destination.write_all(&buffer).await.is_err() {
            return;
        }
        buffer.clear();
    }
    // Everything that the command has printed is in the pipe by now.
    let pending = rustix::io::ioctl_fionread(&source).unwrap_or(0);
    drop(tokio::io::copy(&mut (&mut source).take(pending), &mut destination).await);
    drop(destination);
    if let Ok(_permit) = drained_pipes.try_acquire() {
        drain.run(source).await;
    }
}
