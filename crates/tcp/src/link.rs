//! The tokio task that owns a socket. It completes a write or a handshake whether or not a run is still there.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::ops::ControlFlow;
use std::sync::OnceLock;

use base::erased;
use bytes::{Bytes, BytesMut};
use egress::net::Transport;
use egress::{Egress, Failure, TaskLease};
use futures::FutureExt as _;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

use crate::login::{self, ClientKind, Upstream};
use crate::target::{Target, lost};
use crate::tls::{self, TlsOptions, TlsSession};

/// Maximum size of one piece of input.
pub(crate) const READ_BYTES_MAX: usize = 128 << 10;
/// The events that a link reads ahead. Two suffice to see that a server has sent an error and closed.
const EVENTS_MAX: usize = 2;

/// What code asks of a connection.
pub(crate) enum Action {
    Write(Bytes),
    StartTls(TlsOptions),
    /// Ends the output.
    Shutdown,
}

pub(crate) struct Command {
    pub action: Action,
    pub lease: TaskLease,
    /// Dropped when the action has ended, in whichever way. The events tell of a failure.
    pub done: oneshot::Sender<Infallible>,
}

/// What happens on a connection.
#[derive(Clone)]
pub(crate) enum Event {
    Data(Bytes),
    Secured(Box<TlsSession>),
    /// The server has sent a login's password, which the node has masked.
    Masked,
    /// The last event. Without a failure, the server has closed the connection.
    End(Option<Failure>),
}

/// The handle of a link's task. Dropping it closes the socket.
pub(crate) struct Link {
    pub commands: mpsc::Sender<Command>,
    _task: AbortOnDropHandle<()>,
}

impl Link {
    pub fn start(
        egress: Egress,
        target: Target,
        stream: Transport,
    ) -> (Self, mpsc::Receiver<Event>) {
        let (commands, command_receiver) = mpsc::channel(1);
        let (event_sender, events) = mpsc::channel(EVENTS_MAX);
        let task = LinkTask {
            egress,
            target,
            events: event_sender,
            login_failure: OnceLock::new(),
        };
        let task = erased::spawn(task.run(stream, command_receiver));
        let link = Self {
            commands,
            _task: AbortOnDropHandle::new(task),
        };
        (link, events)
    }
}

struct LinkTask {
    egress: Egress,
    target: Target,
    events: mpsc::Sender<Event>,
    login_failure: OnceLock<Failure>,
}

impl LinkTask {
    async fn run(self, stream: Transport, commands: mpsc::Receiver<Command>) {
        let failure = match &self.target.login {
            None => self.pump(stream, commands).await,
            Some(login) => {
                let (near, far) = tokio::io::duplex(READ_BYTES_MAX);
                let upstream = Upstream::new(&self.egress, login, stream);
                let serving = async {
                    let has_masked = OnceLock::new();
                    let on_masked = || {
                        if has_masked.get().is_none() && self.events.try_send(Event::Masked).is_ok()
                        {
                            has_masked.get_or_init(|| ());
                        }
                    };
                    let served =
                        login::serve(Box::new(far), ClientKind::Code, upstream, &on_masked);
                    if let Err(failure) = served.await {
                        self.login_failure.get_or_init(|| failure);
                    }
                    pending().await
                };
                tokio::select! {
                    failure = self.pump(Box::new(near), commands) => failure,
                    never = serving => never,
                }
            }
        };
        let failure = self.login_failure.get().cloned().or(failure);
        let _ = self.events.send(Event::End(failure)).await;
    }

    /// Returns when the connection has ended, with the reason if the server has not closed it.
    async fn pump(
        &self,
        mut stream: Transport,
        mut commands: mpsc::Receiver<Command>,
    ) -> Option<Failure> {
        let to = &self.target.destination;
        loop {
            let (mut reader, mut writer) = tokio::io::split(stream);
            let mut timeout = None;
            let outcome = tokio::select! {
                biased;
                options = write(&mut writer, &mut commands, &mut timeout) => ControlFlow::Continue(options),
                ended = read(&mut reader, &self.events) => ControlFlow::Break(ended),
            };
            let options = match outcome {
                ControlFlow::Continue(options) => options,
                ControlFlow::Break(ended) => {
                    return timeout.or(ended.err()).map(|error| lost(to, &error));
                }
            };
            stream = reader.unsplit(writer);
            let mut session = TlsSession::pretended();
            if self.target.login.is_none() {
                match Box::pin(tls::handshake(&self.egress, stream, to, options)).await {
                    Ok(secured) => (stream, session) = secured,
                    Err(failure) => return Some(failure),
                }
            }
            self.events
                .send(Event::Secured(Box::new(session)))
                .await
                .ok()?;
        }
    }
}

/// Performs commands until one starts TLS.
///
/// The kernel reports a timeout only once. If a write gets it, the reader sees an orderly end, so it is put in `timeout`.
async fn write(
    writer: &mut (impl AsyncWrite + Unpin),
    commands: &mut mpsc::Receiver<Command>,
    timeout: &mut Option<io::Error>,
) -> TlsOptions {
    while let Some(Command {
        action,
        lease,
        done,
    }) = commands.recv().await
    {
        let mut writer = lease.guard(&mut *writer);
        // After a failed write, the reader still gets the server's last words, and then the error.
        let written = match action {
            Action::Write(bytes) => match writer.write_all(&bytes).await {
                Ok(()) => writer.flush().await,
                failed => failed,
            },
            Action::Shutdown => writer.shutdown().await,
            Action::StartTls(options) => return options,
        };
        if let Err(error) = written
            && error.kind() == io::ErrorKind::TimedOut
        {
            *timeout = Some(error);
        }
        drop(done);
    }
    pending().await
}

/// Passes input on until it ends. Cancelling this loses nothing.
async fn read(
    reader: &mut (impl AsyncRead + Unpin),
    events: &mpsc::Sender<Event>,
) -> io::Result<()> {
    let mut buffer = BytesMut::new();
    while let Ok(permit) = events.reserve().await {
        if buffer.capacity() < READ_BYTES_MAX / 4 {
            buffer.reserve(READ_BYTES_MAX);
        }
        let mut outcome = reader.read_buf(&mut buffer).await;
        // TLS gives one record at a time, and each piece costs a round trip to the worker.
        while matches!(outcome, Ok(1..))
            && buffer.len() < buffer.capacity().min(READ_BYTES_MAX)
            && let Some(next) = reader.read_buf(&mut buffer).now_or_never()
        {
            outcome = next;
        }
        if !buffer.is_empty() {
            permit.send(Event::Data(buffer.split().freeze()));
        }
        match outcome {
            Ok(1..) => {}
            // Servers often close without TLS's `close_notify`. Their protocols detect a truncated message.
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => return Err(error),
            _ => break,
        }
    }
    Ok(())
}
