//! A tokio runtime on a thread of its own, for work that must not wait behind users' requests.

use std::io;
use std::os::fd::AsFd as _;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};

/// A thread that runs tasks. Cheap to clone; dropping the last clone cancels the tasks and ends the thread.
#[derive(Clone, Debug)]
pub struct RuntimeThread {
    runtime: Handle,
    _stop: Arc<DropGuard>,
}

impl RuntimeThread {
    /// Starts the thread, which first calls `on_start`.
    ///
    /// # Errors
    /// The process is out of threads or file descriptors.
    pub async fn start(name: &'static str, on_start: fn()) -> io::Result<Self> {
        let stop = CancellationToken::new();
        let stopped = stop.clone().cancelled_owned();
        let stop = Arc::new(stop.drop_guard());
        let (report, reported) = oneshot::channel();
        let run = move || {
            on_start();
            let built = Builder::new_current_thread()
                .thread_name(format!("{name}-blocking"))
                .enable_all()
                .build();
            match built {
                Ok(runtime) => {
                    drop(report.send(Ok(runtime.handle().clone())));
                    runtime.block_on(stopped);
                }
                Err(error) => drop(report.send(Err(error))),
            }
        };
        std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(run)?;
        Ok(Self {
            runtime: reported.await.map_err(io::Error::other)??,
            _stop: stop,
        })
    }

    /// The runtime, on which tasks can be spawned.
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }
}

/// Moves a socket from the current runtime to another. Otherwise, each of its events would still wake the current one.
///
/// # Errors
/// The process is out of file descriptors. The socket is then unchanged.
pub fn move_socket(socket: &mut TcpStream, to: &Handle) -> io::Result<()> {
    if Handle::current().id() != to.id() {
        let duplicate = socket.as_fd().try_clone_to_owned()?;
        let _entered = to.enter();
        *socket = TcpStream::from_std(duplicate.into())?;
    }
    Ok(())
}
